--- A `.creds` file of NATS: a user's JWT and seed, each between two lines of dashes.
-- libnats is not given the file: with other line ends than LF it would send the seed to the server as the JWT.
-- @module holt.nats.credentials
local errors = require("holt.errors")
local text_files = require("holt.util.text")

local M = {}

local SEED = "S" .. ("[A-Z2-7]"):rep(57)
local JWT = "^[%w_=-]+%.[%w_=.-]+$"

---@class holt.NatsCredentials
---@field jwt string
---@field seed string

---The text after each line of dashes, without its line ends. Lines of dashes need not come in pairs, because a comment may have one.
---@param text string
---@return string[]
local function blocks_of(text)
  local blocks = {}
  for line in text:gmatch("[^\r\n]+") do
    if line:find("^%s*%-%-%-.*%-%-%-%s*$") then
      blocks[#blocks + 1] = ""
    elseif blocks[1] then
      blocks[#blocks] = blocks[#blocks] .. line:match("^%s*(.-)%s*$")
    end
  end
  return blocks
end

---No error quotes the file.
---@param path string
---@return holt.NatsCredentials|nil
---@return holt.Error? err
function M.read(path)
  local text, err = text_files.read(path)
  if not text then
    return errors.fail("permission", "cannot read the credentials: " .. assert(err).message)
  end
  local found = {}
  for _, block in ipairs(blocks_of(text)) do
    if block:find(SEED) then -- Such a block is never sent to the server.
      found.seed = found.seed or block:match("^" .. SEED .. "$")
    elseif block:find(JWT) then
      found.jwt = found.jwt or block
    end
  end
  found.seed = found.seed or text:match("%f[%S]" .. SEED .. "%f[%s\0]") -- A seed needs no lines of dashes.
  if not (found.jwt and found.seed) then
    local advice = "the credentials file %s has no %s between lines of dashes; `nsc generate creds` writes such a file"
    return errors.fail("permission", advice:format(path, found.jwt and "seed" or "JWT"))
  end
  return found
end

return M
