--- The reads of clients: the member runs the reader of the same name, with keys and values as bytes.
--
-- A *read* is the reader's name, a target and arguments, in MessagePack. The reads of one question see one state. For reads that must
-- fit earlier ones the member gives *stamps*, which say what was read at which revision: see holt.backend.client.snapshot.
-- @module holt.backend.server.reads
local core = require("holt.core")
local listed = require("holt.objects.listed")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local targets = require("holt.backend.server.targets")
local views = require("holt.backend.server.views")
local watches = require("holt.backend.server.watches")

local M = { now = {} }

local READS_MAX, REPLY_BYTES = 4096, 4 << 20 -- of one question; the client asks again for the rest
local JOBS_MAX = 10000
local CHANGE_FIELDS = 5 -- in a list of core.object_past

local encode, decode = core.msgpack_encode, core.msgpack_decode

---@alias holt.ServedReader fun(asker: holt.Asker, id: integer, target: holt.ServedTarget, ...: any): ...

---@type table<string, holt.ServedReader>
local READERS = {
  object_pairs = views.opener("object_pairs"),
  object_view = views.opener("object_view"),
  queue_view = views.opener("queue_view"),
  object_item = function(_, _, target, key)
    local revision, value = core.object_item(target.box, key)
    local is_turn_out = core.map_turn(target.box, key) ~= false -- An update of the client must queue.
    return revision, value, is_turn_out, revision and core.map_lasting_revision(target.box, key) == 0
  end,
  object_past = function(_, _, target, since, prefix)
    return watches.past(target, since, prefix)
  end,
  object_jobs = function(_, _, target, count, omits_letters)
    return core.object_jobs(target.box, math.min(count or 0, JOBS_MAX), omits_letters)
  end,
}
for _, name in ipairs({ "object_peek", "object_size", "object_expired", "object_number", "object_ttl", "object_ends", "object_marks",
  "object_old_keys" }) do
  local reader = core[name]
  READERS[name] = function(_, _, target, argument)
    return reader(target.box, argument)
  end
end
for _, name in ipairs({ "queue_job", "queue_first_of_key", "queue_remembers", "queue_tenant" }) do
  READERS[name] = function(asker, _, target, a, b, c)
    return core[name](asker.node, target.name, a, b, c)
  end
end

-- The first objects of a kind that the client may read. Those that it may not read do not count towards `most`.
---@param asker holt.Asker
---@param kind integer
---@param prefix? string
---@param most integer
---@return table[]
local function readable_of_kind(asker, kind, prefix, most)
  local asked = most
  while true do
    local list = must(core.cluster_objects(asker.node, nil, false, kind, prefix, asked))
    local readable = lists.filter(list, function(found)
      return asker:may_read(found.name, true)
    end)
    if #readable >= most or #list < asked then
      return table.move(readable, 1, math.min(#readable, most), 1, {})
    end
    asked = 2 * asked
  end
end

-- Readers without a target.
---@type table<string, fun(asker: holt.Asker, ...: any): table[]>
local LISTS = {
  cluster_objects = function(asker, name, is_needed, kind, prefix, most)
    if kind then
      return readable_of_kind(asker, kind, prefix, most or math.maxinteger)
    elseif name and is_needed then
      must(asker:may_read(name))
    end
    return lists.filter(must(core.cluster_objects(asker.node, name)), function(found)
      local is_wanted = found.name == name
      if not name then
        is_wanted = listed.is_listed(asker.node, found) -- A client would need a further request to tell the fleet's map from a script's.
      end
      return is_wanted and asker:may_read(found.name, true)
    end)
  end,
  queue_figures = targets.figures,
}

---@param asker holt.Asker
---@param id integer
---@param reader any
---@param text any
---@return string reply
local function run(asker, id, _, reader, text, ...)
  if LISTS[reader] then
    return must(encode(LISTS[reader](asker, ...)))
  end
  return must(encode(must(assert(READERS[reader], "not a reader")(asker, id, targets.of(asker, text), ...))))
end

--- Stamps -------------------------------------------------------------------------------------------------------------

---The revision of an entry, or without a key of the object; 0: there is none.
---@param target holt.ServedTarget
---@param key string|false
---@return integer
local function revision_of(target, key)
  if key then
    return must(core.object_item(target.box, key)) or 0
  end
  local size, revision = core.object_size(target.box) -- a reader by name takes another kind for no object
  return (size and revision or 0) --[[@as integer]]
end

---Whether the retained changes show that an absent entry was absent at revision `at`, too.
---@param target holt.ServedTarget
---@param key string
---@param at integer
---@param present integer
---@return boolean
local function was_absent(target, key, at, present)
  local changed = revision_of(target, false)
  if changed > 0 and changed <= at then
    return true
  elseif target.kind ~= "map" and target.kind ~= "record" then
    return false
  end
  local list, upto = core.object_past(target.box, at, key)
  return list and #list < CHANGE_FIELDS and upto == present or false
end

---@param asker holt.Asker
---@param at integer
---@param present integer
---@param is_alone boolean The only read of its question. For many, checking the earlier stamps is cheaper than the retained changes.
---@param reader any
---@param text any
---@param key any For a loop: whether it has the order of the bytes.
---@param ... any For a loop: prefix, after and limit.
---@return string|false stamp
---@return boolean is_old The read would have had the same result at revision `at`.
local function stamp(asker, at, present, is_alone, _, reader, text, key, ...)
  if LISTS[reader] then
    return false, at == present
  end
  local target = targets.of(asker, text)
  local is_ordered_loop = reader == "object_pairs" and not key
  key = reader == "object_item" and key
  local revision = revision_of(target, key)
  local is_old = at == present or (revision > 0 and revision <= at)
  is_old = is_old or (revision == 0 and is_alone and key and was_absent(target, key, at, present))
  if is_ordered_loop and next({ ... }) then
    return must(encode(text, key, revision, must(core.range_now(target.ordered, ...)), ...)), is_old
  end
  return must(encode(text, key, revision)), is_old
end

---@param asker holt.Asker
---@param stamps string[]
---@return boolean
local function hold(asker, stamps)
  for _, bytes in ipairs(stamps) do
    local _, text, key, revision, range, prefix, after, limit = must(decode(bytes))
    local target = targets.of(asker, text)
    local holds = revision_of(target, key) == revision
    if not holds and range then
      holds = core.range_now(target.ordered, prefix, after, limit) == range
    end
    if not holds then
      return false
    end
  end
  return true
end

--- Questions ----------------------------------------------------------------------------------------------------------

---@param asker holt.Asker
---@param id integer For a view that the read opens.
---@param read string
---@return string reply
function M.now.one(asker, id, read)
  return run(asker, id, must(decode(read)))
end

---Reads that fit the earlier ones of a snapshot read.
---@param asker holt.Asker
---@param id integer The first of one id for each read.
---@param reads string[]
---@param at integer|nil The earlier reads hold at this revision; nil: there are none.
---@param earlier string[]|nil Their stamps.
---@return integer|"stale"|"unsure" at All reads hold at this revision; an earlier one does not hold; ask again with `earlier`.
---@return string[]? replies Of the first reads, at least one.
---@return (string|false)[]? stamps
function M.now.all(asker, id, reads, at, earlier)
  local present, stamps, are_old = must(core.cluster_revision(asker.node)), {}, true
  for i = 1, math.min(#reads, READS_MAX) do
    local is_old
    stamps[i], is_old = stamp(asker, are_old and at or present, present, #reads == 1, must(decode(reads[i])))
    are_old = are_old and is_old
  end
  if not are_old and not earlier then
    return "unsure"
  elseif not are_old and not hold(asker, earlier --[[@as string[] ]]) then
    return "stale"
  end
  local replies, bytes = {}, 0
  while #replies < #stamps and bytes < REPLY_BYTES do
    local i = #replies + 1
    replies[i] = run(asker, id + i - 1, must(decode(reads[i])))
    bytes = bytes + #replies[i]
  end
  return are_old and at or present, replies, table.move(stamps, 1, #replies, 1, {})
end

return M
