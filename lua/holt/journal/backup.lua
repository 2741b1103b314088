--- The node's part of `holt backup`: a snapshot of its journals that fits one of the shared objects.
--
-- 1. The journals drop no entry and save no cursor from here on.
-- 2. A member takes the snapshot of the objects.
-- 3. It waits for the entries that groups have handled at other members, and that it still lacks.
-- 4. The snapshot of the journals is taken, and they go on as before.
--
-- Entries that no node has any more would fail every backup, so an operator can accept their loss. The place of the group then
-- records them under `ID%~AUTHOR`, like the absent entries that holt.journal.gaps has reported.
-- @module holt.journal.backup
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local files = require("holt.file")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local pending = require("holt.journal.pending")
local quota = require("holt.cluster.quota")
local reading = require("holt.objects.object.reading")
local registry = require("holt.objects.registry")
local unescape = require("holt.connector.url").unescape

local M = {}

local PLACES = "holt.places"
local WRITE_KEYS = 256 -- in one command

M.catch_up_timeout = 5 -- seconds

---@class holt.LackingEntry
---@field log table
---@field author string
---@field sequence integer
---@field absent_key string

---@class holt.JournalsSnapshot A source of pieces for holt.api.transfer.
---@field names string[]
---@field size integer About this many bytes.
---@field behind string[] The journals that lack entries which a group has handled.
---@field closed string[] The journals of groups that are not open here.
---@field package backup holt.JournalsBackup
---@field package rest string What was read from the store, and not handed on yet.
local Snapshot = {}
Snapshot.__index = Snapshot

---@param most integer
---@return string bytes Empty at the end.
---@return boolean is_beside Always false.
function Snapshot:read(most)
  if self.rest == "" then
    self.rest = must(self.backup:read())
  end
  local piece = self.rest:sub(1, most)
  self.rest = self.rest:sub(most + 1)
  return piece, false
end

---It needs nothing to stay open.
function Snapshot.keep() end

function Snapshot:close()
  self.backup:close()
end

-- Whether the entry is on the disk here, or was dropped.
---@param log table
---@param author string
---@param sequence integer
---@return boolean
local function holds(log, author, sequence)
  local tip = core.journal_tip(log[1], author)
  if not tip then
    return false
  end
  return tip.horizon >= sequence or core.journal_find_number(log[1], author, sequence) ~= nil
end

-- The open journal that a key of `holt.places` is about. A long id is a digest, so then only the author tells.
---@param node table
---@param key string
---@param author string
---@return table|nil log
---@return string|nil name If the key tells it.
local function journal_of(node, key, author)
  local escaped = key:match("^([^/#]+)/")
  if escaped then
    local name = unescape(escaped)
    return node.journals_open[name], name
  end
  for _, log in pairs(node.journals_open) do
    if core.journal_tip(log[1], author) then
      return log
    end
  end
end

-- The entries that the offsets of groups name, that this node lacks, and whose loss is not accepted.
---@param node table
---@return holt.LackingEntry[]
---@return string[] closed The journals in which it cannot look.
local function find_lacking(node)
  local lacking, closed, count = {}, {}, 0
  if not registry.find(node, PLACES, true) then
    return lacking, {}
  end
  local places = reading.own(node:map(PLACES))
  for key, record in places:pairs() do
    local id, author = key:match("^(.-)%%?#(%x+)$")
    local log, name
    if author then
      log, name = journal_of(node, key, author)
    end
    local sequence = type(record) == "table" and record[1] or record
    if log and not holds(log, author, sequence) then
      local absent_key = id .. "%~" .. author
      if sequence > (places:get(absent_key) or 0) then
        lacking[#lacking + 1] = { log = log, author = author, sequence = sequence, absent_key = absent_key }
      end
    elseif name and not log then
      closed[name] = true
    end
    count = count + 1
    pending.pace(count)
  end
  return lacking, lists.keys(closed)
end

---@param log table
---@param author string
---@param sequence integer
---@param deadline number
---@return boolean is_there
local function await(log, author, sequence, deadline)
  while not log.closed do
    if holds(log, author, sequence) then
      return true
    elseif core.now() >= deadline then
      break
    end
    local _, next_position = core.journal_bounds(log[1])
    core.journal_wait(log[1], next_position --[[@as integer]], math.max(0, deadline - core.now()))
  end
  return false
end

---@param lacking holt.LackingEntry[]
---@return holt.LackingEntry[] absent Those that have not come in time.
local function catch_up(lacking)
  local deadline = core.now() + M.catch_up_timeout
  return lists.filter(lacking, function(entry) return not await(entry.log, entry.author, entry.sequence, deadline) end)
end

---@param entries holt.LackingEntry[]
---@return string[]
local function journal_names(entries)
  local is_named = {}
  for _, entry in ipairs(entries) do
    is_named[entry.log.name] = true
  end
  return lists.keys(is_named)
end

---@param code string
---@param text string
---@param ... string
local function refuse(code, text, ...)
  error(errors.new(code, "no loss was recorded: " .. text:format(...)), 0)
end

-- Raise an error table unless another member has told that it lacks the entry too.
---@param member table
---@param entry holt.LackingEntry
local function check_member_lacks(member, entry)
  local log, name = entry.log, member.name or member.id
  if not member.linked then
    refuse("again", "the member '%s' is not connected, and may have the missing entries; start it, or remove it", name)
  elseif log.closed then
    refuse("closed", "the journal '%s' was closed", log.name)
  elseif log.settings.fetch == false then
    refuse("unsupported", "the journal '%s' has fetch = false at '%s'; use a member that fetches entries", log.name, log.node.name)
  end
  local has_more = core.journal_holder_has_more(log[1], entry.author, name)
  if has_more == nil then
    refuse("again", "the member '%s' may have the missing entries; open the journal '%s' there, if need be with fetch = false",
      name, log.name)
  elseif has_more then
    refuse("again", "the member '%s' has entries of the journal '%s' that '%s' lacks; back up there", name, log.name, log.node.name)
  end
end

---@param node holt.Node
---@param absent holt.LackingEntry[]
local function check_lost(node, absent)
  for _, member in ipairs(must(node:members())) do
    for i, entry in ipairs(member.self and {} or absent) do
      check_member_lacks(member, entry)
      pending.pace(i)
    end
  end
end

---Record that the handled entries which no member has are lost. No later backup waits for them. Raises an error table.
---@param node holt.Node
---@param timeout? number For each step in the cluster.
---@return string[] names The journals that have lost entries.
function M.accept_lost(node, timeout)
  must(node:barrier(timeout))
  local absent, lost = catch_up((find_lacking(node))), {}
  check_lost(node, absent)
  for _, entry in ipairs(absent) do
    lost[entry.absent_key] = math.max(lost[entry.absent_key] or 0, entry.sequence)
  end
  local keys = lists.keys(lost)
  local _ <close> = quota.use_reserve()
  for first = 1, #keys, WRITE_KEYS do
    local records = {}
    for i = first, math.min(first + WRITE_KEYS - 1, #keys) do
      records[keys[i]] = lost[keys[i]]
    end
    must(node:map(PLACES):set_all(records, { timeout = timeout, with_old = false }))
  end
  return journal_names(absent)
end

---@param node table
---@return boolean
local function has_journals(node)
  local has_lost_files = node._is_data_deleted or node._lacks_member_file
  if next(node.journals_open) or (has_lost_files and node._has_opened_journal) then
    return true
  end
  local data = node.cluster_settings.data
  return data ~= nil and files.stat(data .. "/journal") ~= nil
end

---@param node holt.Node
---@return boolean
function M.has_stored_journals(node)
  return node.cluster_settings.data ~= nil and has_journals(node)
end

---Take both snapshots. The caller closes them.
---@param node holt.Node
---@param copy_objects? fun(): holt.Copy Nil at a node that is no member.
---@return holt.Copy|nil objects
---@return holt.JournalsSnapshot|nil journals Nil if the node has none.
function M.begin(node, copy_objects)
  if not has_journals(node) then
    if not copy_objects then
      error(errors.new("not_found", ("node '%s' is no member, and has no journals"):format(node.name)), 0)
    end
    return copy_objects(), nil
  end
  local backup, objects, is_done = must(core.journals_backup(node)), nil, false
  local _ <close> = defer(function()
    if not is_done then
      backup:close()
    end
    if objects and not is_done then
      objects:close()
    end
  end)
  objects = copy_objects and copy_objects()
  local lacking, closed = {}, {}
  if objects then
    lacking, closed = find_lacking(node)
  end
  local behind = journal_names(catch_up(lacking))
  local snapshot = setmetatable({ backup = backup, rest = must(backup:read()), behind = behind, closed = closed, size = 0 }, Snapshot)
  snapshot.names = must(core.journal_names(node))
  local _, log = next((node --[[@as table]]).journals_open)
  if log then
    local stats = must(log:stats())
    snapshot.size = stats.bytes - stats.bytes_free
  end
  is_done = true
  return objects, snapshot
end

return M
