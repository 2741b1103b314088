--- The file of a backup with journals: a magic text, then frames.
--
-- A frame is a byte for its kind, its content behind a length (u32), and the SHA-256 of all kinds, lengths and contents so far. The kinds
-- come in this order: `H`, the description in MessagePack; any number of `O`, the bytes of a backup of the shared objects; any number of
-- `J`, those of the journals; `E`, the end.
-- @module holt.cli.lib.transfer.archive
local core = require("holt.core")
local term = require("holt.cli.lib.term")
local transfer = require("holt.cli.lib.transfer")

local M = {}

M.MAGIC = "holtfull"
M.HEAD, M.OBJECTS, M.JOURNALS = "H", "O", "J"

local END = "E"
local VERSION = 1
local FRAME_MAX = 16 << 20
local DIGEST_BYTES = 32

---@class holt.ArchiveHead
---@field version integer
---@field node string
---@field time integer
---@field has_objects boolean
---@field is_unasked? boolean No flag asked for the journals, so a restore does not replace those of a directory.
---@field journals? string[] Nil if the node had no store of journals.
---@field behind? string[] The journals that lack entries which a group has handled.
---@field closed? string[] The journals of groups that the node had not opened.

---"the shared objects and the journals of n1 (orders, sales)"
---@param head holt.ArchiveHead
---@return string
function M.describe(head)
  local journals = ("the journals of %s (%s)"):format(head.node, table.concat(head.journals or {}, ", "))
  if not head.journals or #head.journals == 0 then
    journals = ("no journals (%s has none)"):format(head.node)
  end
  return head.has_objects and ("the shared objects and " .. journals) or journals
end

---Say which journals may not fit the objects.
---@param verb string
---@param head holt.ArchiveHead
function M.warn(verb, head)
  local ADVICE = "The backup is usable: its shared objects include the effects of those entries. To back up the entries, try another member"
  local LOST = "If every member lacks them, as after a restore without journals, they are lost: run holt backup once with --accept-lost"
  for _, name in ipairs(head.behind or {}) do
    term.say("%s: warning: the journal '%s' of %s lacks entries that a consumer group has handled. %s. %s",
      verb, name, head.node, ADVICE, LOST)
  end
  for _, name in ipairs(head.closed or {}) do
    term.say("%s: warning: the journal '%s' was not open at %s, so the backup may lack entries that a consumer group has handled. %s",
      verb, name, head.node, ADVICE)
  end
end

---@class holt.ArchiveWriter
---@field package file holt.Aside
---@field package hash holt.CoreHash
---@field size integer
local Writer = {}
Writer.__index = Writer

---@param kind string
---@param content string
function Writer:write(kind, content)
  local frame = string.pack("<c1s4", kind, content)
  self.hash:update(frame)
  transfer.must(self.file:write(frame .. self.hash:digest()))
  self.size = self.size + #frame + DIGEST_BYTES
end

function Writer:finish()
  self:write(END, "")
  transfer.must(self.file:finish())
end

---@param file holt.Aside
---@param head table A holt.ArchiveHead without its version.
---@return holt.ArchiveWriter
function M.writer(file, head)
  local self = setmetatable({ file = file, hash = core.hash("sha256"), size = #M.MAGIC }, Writer)
  head.version = VERSION
  transfer.must(file:write(M.MAGIC))
  self:write(M.HEAD, transfer.must(core.msgpack_encode(head)))
  return self
end

---Read a file behind its magic text. Each frame is checked before it is given, and a damaged or incomplete file stops the command.
---@param file file*
---@param path string
---@return holt.ArchiveHead
---@return fun(): string|nil, string|nil next_frame Its kind and its content.
function M.reader(file, path)
  local hash = core.hash("sha256")
  local function refuse(why)
    transfer.fail("%s: %s; nothing was changed", path, why)
  end
  local function read(count)
    local bytes, why = file:read(count)
    if why then
      refuse(why)
    elseif count > 0 and #(bytes or "") < count then
      refuse("the backup is truncated")
    end
    return bytes or ""
  end
  local function next_frame()
    local start = read(5)
    local kind, length = string.unpack("<c1I4", start)
    if length > FRAME_MAX then
      refuse("the backup is damaged")
    end
    local content = read(length)
    hash:update(start)
    hash:update(content)
    if read(DIGEST_BYTES) ~= hash:digest() then
      refuse("the backup is damaged")
    elseif kind ~= END then
      return kind, content
    elseif file:read(1) then
      refuse("there are extra bytes after the end of the backup")
    end
  end
  local _, content = next_frame()
  local is_read, head = core.msgpack_decode(content or "")
  if not is_read or type(head) ~= "table" then
    refuse("the backup is damaged")
  elseif head.version ~= VERSION then
    refuse("the backup was written by a newer holt")
  end
  return head, next_frame
end

return M
