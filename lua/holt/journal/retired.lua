--- The retired authors of a group's place: retention has dropped their entries at a member, but another holder may send them again.
--
-- They are packed into 4,096 buckets, the keys `ID%@BUCKET` of `holt.places`. A bucket is a string of records, each with a
-- fingerprint of the author and its sequence. The bucket and the fingerprint are 92 bits of the author's digest.
-- @module holt.journal.retired
local core = require("holt.core")

local M = {}

local RECORD = "<c10I6"
local RECORD_BYTES = RECORD:packsize()

---@param id string Of the place.
---@param author string
---@return string key Of the author's bucket.
function M.key(id, author)
  return id .. "%@" .. core.to_hex(core.digest("sha256", author)):sub(-3)
end

local function fingerprint(author)
  return core.digest("sha256", author):sub(1, 10)
end

---@param bucket string|nil
---@param author string
---@return integer sequence 0 if the author is not there.
---@return integer offset Where its record is, or belongs.
function M.find(bucket, author)
  bucket = bucket or ""
  local wanted = fingerprint(author)
  for offset = 1, #bucket, RECORD_BYTES do
    local found, sequence = RECORD:unpack(bucket, offset)
    if found == wanted then
      return sequence, offset
    end
  end
  return 0, #bucket + 1
end

---@param bucket string|nil
---@param author string
---@param sequence integer
---@return string bucket In which the author has at least this sequence.
function M.with(bucket, author, sequence)
  bucket = bucket or ""
  local stored, offset = M.find(bucket, author)
  local record = RECORD:pack(fingerprint(author), math.max(stored, sequence))
  return bucket:sub(1, offset - 1) .. record .. bucket:sub(offset + RECORD_BYTES)
end

return M
