--- The files of an offline copy, in the folder `copies` of the data folder. All functions raise the errors of the disk.
--
-- ID.0 or ID.1 is a log of pages of entries. ID.head says which of the two counts, up to which length, and what revision that is.
-- A commit appends to the log, syncs it, and replaces the head by a rename. So a crash leaves the old revision or the new one, and a
-- wrong checksum always means damage, never a torn write. A log that is mostly outdated is written anew under the other name.
-- @module holt.backend.client.copy.files
local core = require("holt.core")
local defer = require("holt.util.defer")
local entries = require("holt.objects.entries")
local errors = require("holt.errors")
local families = require("holt.backend.client.copy.family")
local hex = require("holt.hex")
local must = require("holt.util.must")
local reserve = require("holt.backend.client.copy.reserve")
local tables = require("holt.util.tables")

local M = {}

local VERSION = 1
local FRAME, FRAME_BYTES = "<I4c8", 12 -- The length and checksum before each page, and before the head.
local ENTRY_BYTES, SPARE_BYTES = 16, 64 << 10
local READ_BYTES = 256 << 10
local STALLED = 4 -- The seconds after which an operation counts as hanging, as a commit of a journal does.
local DAMAGE = { end_of_stream = true, not_found = true, too_large = true }

---@class holt.CopyState
---@field revision integer
---@field cluster string The id of the cluster that the revision belongs to.
---@field mark? integer The mark of a leader, by which a member can tell whether its history has the revision.
---@field boot? integer Names the process of the member that has sent the revision.
---@field is_durable? boolean That member has a data directory. A copy that 0.5 has stored lacks this.
---@field stamp holt.CopyStamp

---@class holt.CopyHead: holt.CopyState
---@field version integer
---@field prefix? string
---@field codecs string
---@field log integer
---@field length integer

---@class holt.CopyFolder
---@field handle holt.Folder
---@field families table<string, holt.CopyFamily> By map.
---@field has_reserve? boolean The reserve has its whole size.

---@type table<holt.Node, holt.CopyFolder>
local folders = setmetatable({}, { __mode = "k" })

---@class holt.CopyFiles
---@field id string
---@field package copy holt.Copy
---@field package path string
---@field package family string What the ids of all copies of this map begin with.
---@field package head? holt.CopyHead
---@field package is_unsure? boolean After a failure, the disk may have a later head.
local Files = {}
Files.__index = Files

---@param bytes string
---@return string
local function checksum(bytes)
  return core.digest("sha256", bytes):sub(1, 8)
end

---@param bytes string
---@return string
local function frame(bytes)
  return FRAME:pack(#bytes, checksum(bytes)) .. bytes
end

---Whether each key with the prefix `inner` has the prefix `outer`.
---@param outer? string
---@param inner? string
---@return boolean
local function covers(outer, inner)
  if not outer then
    return true
  end
  return inner ~= nil and inner:sub(1, #outer) == outer
end

---@param a? string
---@param b? string
---@return boolean
local function overlaps(a, b)
  return covers(a, b) or covers(b, a)
end

---@return holt.CopyFolder
function Files:folder()
  local node = self.copy.node
  if not folders[node] then
    local handle, names = must(core.object_folder(self.copy.box, self.path))
    local by_map = {}
    for id, family in names:gmatch("((%x+)%-%x+)%.head/") do
      by_map[family] = by_map[family] or families.new()
      by_map[family]:add_unread(id)
    end
    folders[node] = { handle = handle, families = by_map }
  end
  return folders[node]
end

---@return holt.CopyFamily
function Files:stored()
  local by_map = self:folder().families
  by_map[self.family] = by_map[self.family] or families.new()
  return by_map[self.family]
end

---@param is_sound boolean
---@param name string
function Files:expect(is_sound, name)
  if not is_sound then
    error(errors.new("corrupt", ("%s/%s is damaged"):format(self.path, name)), 0)
  end
end

---Until the guard is closed, a disk that does not answer becomes the problem of the copy.
---@return holt.Guard
function Files:watch()
  local copy, earlier, stall = self.copy, self.copy.problem, nil
  local watcher = core.go_quiet(function()
    for _ = 1, STALLED do -- A freeze of the process counts as one second.
      core.sleep(1)
    end
    stall = errors.new("stalled", ("the disk of %s does not answer"):format(self.path))
    copy:fail(stall)
  end)
  return defer(function()
    watcher:cancel()
    if stall and copy.problem == stall then
      copy.problem = earlier
    end
  end)
end

---@param operation string
---@param name string
---@return string
function Files:run(operation, name, ...)
  local _ <close> = self:watch()
  local bytes, err = reserve.run(self:folder(), operation, name, ...)
  if err then
    self:expect(not DAMAGE[err.code], name)
    error(errors.new(err.code, ("%s/%s: %s"):format(self.path, name, err.message)), 0)
  end
  return bytes --[[@as string]]
end

--- Reading ------------------------------------------------------------------------------------------------------------

---@param id string
---@return holt.CopyHead
function Files:read_head(id)
  local name = id .. ".head"
  local length, sum = FRAME:unpack(self:run("read", name, 0, FRAME_BYTES))
  local bytes = self:run("read", name, FRAME_BYTES, length)
  self:expect(checksum(bytes) == sum, name)
  local _, head = must(core.msgpack_decode(bytes))
  if head.version ~= VERSION then
    error(errors.new("wrong_version", ("%s/%s is of a newer holt"):format(self.path, name)), 0)
  end
  return head
end

---@param name string
---@param length integer
---@param tree holt.Entries
function Files:read_log(name, length, tree)
  local buffer, at, offset = "", 1, 0
  local function take(count)
    local missing = count - (#buffer - at + 1)
    if missing > 0 then
      self:expect(missing <= length - offset, name)
      local more = self:run("read", name, offset, math.min(math.max(missing, READ_BYTES), length - offset))
      buffer, at, offset = buffer:sub(at) .. more, 1, offset + #more
    end
    at = at + count
    return buffer:sub(at - count, at - 1)
  end
  while offset < length or at <= #buffer do
    local count, sum = FRAME:unpack(take(FRAME_BYTES))
    local page = take(count)
    self:expect(checksum(page) == sum, name)
    must(tree:apply(page))
  end
end

---The readable heads of this map's other copies that share keys with this one.
---@param skipped table<string, any> The ids to leave out, among them this copy's.
---@return { id: string, head: holt.CopyHead }[]
function Files:siblings(skipped)
  local prefix, stored, list = self.copy.prefix, self:stored(), {}
  for _, id in ipairs(stored:candidates(prefix)) do
    if not skipped[id] then
      local is_read, head = pcall(self.read_head, self, id)
      if is_read and stored:has(id) then
        stored:add(id, head.prefix)
      elseif not is_read and (head --[[@as holt.Error]]).code == "canceled" then
        error(head, 0)
      end
      if is_read and overlaps(head.prefix, prefix) then
        list[#list + 1] = { id = id, head = head }
      end
    end
  end
  return list
end

---Under different marks the higher revision may be of a history that the cluster has lost, so the times must agree with that order.
---@param head holt.CopyHead
---@param other holt.CopyHead
---@return boolean
local function is_newer(head, other)
  if head.cluster ~= other.cluster or head.revision <= other.revision then
    return false
  elseif head.mark == other.mark or not (head.stamp and other.stamp) then
    return true
  end
  return head.stamp.cluster_time >= other.stamp.cluster_time
end

---Fill a tree from the copy's own files, or from a newer copy that has all of its keys.
---@param tree holt.Entries
---@return holt.CopyState|nil state Nil: there is no copy.
function Files:load(tree)
  self:run("sync_dir", "") -- An earlier process may have ended between its rename and its sync.
  local id = self.id
  local head = self:stored():has(id) and self:read_head(id) or nil
  for _, other in ipairs(self:siblings({ [id] = true })) do
    local fits = other.head.codecs == self.copy.codecs and covers(other.head.prefix, self.copy.prefix)
    if fits and (not head or is_newer(other.head, head)) then
      id, head = other.id, other.head
    end
  end
  if head then
    self:read_log(id .. "." .. head.log, head.length, tree)
    self.head = id == self.id and head or nil
  end
  return head
end

--- Writing ------------------------------------------------------------------------------------------------------------

---@param head holt.CopyHead
function Files:write_head(head)
  local name = self.id .. ".new"
  self:run("create", name)
  self:run("write", name, 0, frame(must(core.msgpack_encode(head))))
  self:run("sync", name)
  self.is_unsure = true
  self:stored():add(self.id, self.copy.prefix)
  self:run("rename", name, self.id .. ".head")
  self:run("sync_dir", "")
  self.head, self.is_unsure = head, false
end

---@param state holt.CopyState
---@param log integer
---@param offset integer
---@param pages fun(): string|nil
function Files:append(state, log, offset, pages)
  local name, length = self.id .. "." .. log, offset
  for page in pages do
    if page ~= "" then
      self:run("write", name, length, frame(page))
      length = length + FRAME_BYTES + #page
    end
  end
  if length > offset then
    self:run("sync", name)
  end
  local copy = self.copy
  self:write_head(tables.merged(state, { version = VERSION, prefix = copy.prefix, codecs = copy.codecs, log = log, length = length }))
end

---@param id string
function Files:remove(id)
  self:stored():remove(id)
  self:run("unlink", id .. ".head")
  self:run("sync_dir", "")
  for _, suffix in ipairs({ ".0", ".1", ".new" }) do
    self:run("unlink", id .. suffix)
  end
end

---@param state holt.CopyState
---@param tree holt.Entries
function Files:rewrite(state, tree)
  if not self.head then
    self:remove(self.id)
  end
  local log = self.head and 1 - self.head.log or 0
  self:run("create", self.id .. "." .. log)
  self:run("sync_dir", "")
  local is_written, err = pcall(self.append, self, state, log, 0, entries.pages(tree))
  if not self.is_unsure and not self.copy.is_closed then -- A failure to remove the unused log costs only its room.
    local _ <close> = self:watch()
    reserve.run(self:folder(), "unlink", self.id .. "." .. (is_written and 1 - log or log))
  end
  must(is_written or nil, err)
end

---Store a revision durably.
---@param state holt.CopyState
---@param tree holt.Entries All of its entries.
---@param pages fun(): string|nil What has changed since the last commit.
function Files:commit(state, tree, pages)
  local head = self.head
  if head and self.is_unsure then
    self:write_head(head)
  end
  local count, bytes = tree:size()
  if not head or head.length > 2 * (bytes + ENTRY_BYTES * count) + SPARE_BYTES then
    return self:rewrite(state, tree)
  end
  local is_written, err = pcall(self.append, self, state, head.log, head.length, pages)
  if not is_written then
    if (err --[[@as holt.Error]]).code == "corrupt" then -- The log is gone, so the next commit writes all entries.
      self.head = nil
    end
    error(err, 0)
  end
end

---Remove the copies that share keys with this one, and are not open: a rollback to them would read older values.
---@param open table<string, holt.Copy> By id.
function Files:remove_outdated(open)
  for _, other in ipairs(self:siblings(open)) do
    if not open[other.id] then
      self:remove(other.id)
    end
  end
end

---@param name string
---@param codecs string
---@param prefix? string
---@return string
function M.id(name, codecs, prefix)
  return hex.encode(checksum(name)) .. "-" .. hex.encode(checksum(must(core.msgpack_encode(codecs, prefix))))
end

---@param copy holt.Copy
---@param data string The data folder.
---@return holt.CopyFiles
function M.new(copy, data)
  return setmetatable({ copy = copy, id = copy.id, family = copy.id:match("^%x+"), path = data .. "/copies" }, Files)
end

---@param node holt.Node
function M.close(node)
  if folders[node] then
    folders[node].handle:close()
  end
end

return M
