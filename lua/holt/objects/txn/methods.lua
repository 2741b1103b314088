--- The class of `t`: the methods of the files beside this one, those that take objects of several kinds, and those of higher layers.
-- lua/holt/types/txn.lua describes them.
-- @module holt.objects.txn.methods
local core = require("holt.core")
local counters = require("holt.objects.txn.counters")
local entries = require("holt.objects.txn.entries")
local extensions = require("holt.objects.txn.extensions")
local items = require("holt.objects.txn.items")
local object = require("holt.objects.object")
local objects = require("holt.objects.txn.objects")
local options = require("holt.util.options")
local ranges = require("holt.objects.range")
local scans = require("holt.objects.txn.scans")
local tables = require("holt.util.tables")

local Txn = extensions.class
tables.assign(Txn, tables.merged(entries.methods, items.methods, { add = counters.add }))
Txn.__index = Txn
Txn.__name = "holt.txn"
Txn.series = {} -- The first run at a member has no series of its own, and only reads this one.

---@param t holt.TxnRun
function Txn.pairs(t, handle, opts)
  local _, place, first = objects.enter(t, handle, "pairs", objects.COLLECTION)
  local has_range = opts ~= nil and next(options.check_trailing("t:pairs", opts, ranges.RULES)) ~= nil
  if handle.kind ~= "queue" and has_range then
    return scans.pairs(t, place, first, ranges.new(handle, "t:pairs", opts))
  elseif handle.kind ~= "queue" then
    return (ranges.over(handle, {}, scans.pairs(t, place, first), nil, false, type(opts) == "table" and opts or nil))
  elseif has_range then
    local text = "t:pairs: queue '%s' takes no 'prefix', 'after' or 'limit'; leave the loop with break"
    error(text:format(handle.name), options.script_level())
  end
  return items.pairs(t, handle)
end

---@param t holt.TxnRun
function Txn.size(t, handle)
  local _, place, first = objects.enter(t, handle, "size", objects.COLLECTION)
  if handle.kind == "queue" then
    return items.size(t, handle)
  end
  return scans.size(t, place, first)
end

---@param t holt.TxnRun
function Txn.clear(t, handle)
  local draft, place = objects.enter(t, handle, "clear", objects.COLLECTION)
  if handle.kind == "map" and handle.prefix then
    require("holt.objects.offline").refuse_clear(handle, "t:clear")
  end
  draft:operate(place, object.ops(handle.kind).clear)
  if handle.kind == "queue" then
    items.forget(t, handle)
  end
end

---@param t holt.TxnRun
function Txn.fence(t, handle, fence)
  if math.type(fence) ~= "integer" or fence < 1 then
    objects.misuse("fence", "expected the fencing token of a lock or a job, got %s", tostring(fence))
  elseif counters.is_counter(handle) then
    local counter = counters.enter(t, handle, "fence", 0)
    t.draft:fence(counter.place, fence)
  else
    local draft, place = objects.enter(t, handle, "fence", objects.COLLECTION)
    draft:fence(place, fence)
  end
end

---@param t holt.TxnRun
function Txn.abort(t, err)
  objects.check_open(t, "abort")
  if not err then
    objects.misuse("abort", "expected an argument: the error that node:txn should return, such as 'sold out'")
  end
  t.abortion = t.abortion or err
  error(err, 0)
end

options.count_arguments(Txn, "t")

-- Calls of these begin in C, and come here only if there is something to check: see runtime/scripting/binding/objects/txn_methods.c.
for _, name in ipairs({ "get", "set", "expect", "discard" }) do
  Txn[name] = core.txn_method(name, Txn[name])
  options.count_as_own(Txn[name])
end

return Txn
