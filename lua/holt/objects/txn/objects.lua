--- The objects of a transaction: the checks before one enters the draft, and what all kinds have in common.
-- @module holt.objects.txn.objects
local core = require("holt.core")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")

local M = {}

local OBJECTS_MAX = core.constants.limit.command_objects
local READING = lists.set({ "get", "get_all", "entry", "insert", "remove", "peek", "pop", "pairs", "size" })

---The `t` of one run of a body. Optional fields are made when they are needed.
---@class holt.TxnRun
---@field node holt.Node
---@field deadline number
---@field series holt.TxnSeries
---@field draft any Its holt.Draft; false once the body has ended.
---@field results? table What the body has returned, packed; nil if that is nothing.
---@field _wrapped? function The caller's body, if an owner, a workflow or a simulation has put a function around it.
---@field revision? integer
---@field abortion? any The error of `t:abort`.
---@field unready? any What the body must wait for: a handle whose option `initial` has not taken effect, a turn, or the node's lease.
---@field _last_lease? integer The fence of the lease that the body has used last, which has a condition already.
---@field _raised? any What the body has raised, at `_traceback`.
---@field _traceback? string
---@field _found? any The present value that `t:insert` has last returned with `false`.
---@field _conflict? holt.TxnConflict Why its commit was refused.
---@field _turn? holt.UpdateTurn An update waits for it after a conflict.
---@field sizes? table<integer, integer> By place, the stored sizes of the objects that must not change.
---@field expired? table<integer, integer> By place, the number of expired jobs at the front of a queue. The body does not see them.
---@field ranges? table<string, true> The ranges that have a condition.
---@field copies? table<integer, table|false> By place, a client's copies of maps.
---@field counters? table<integer, holt.TxnCounter> By place.
---@field queues? table<integer, holt.TxnQueue> By place.
---@field ended? any[] The jobs whose leases the commit ends.
---@field spans? holt.InnerSpan[] They end with the commit. Those of a run that is not committed are dropped.
---@field is_nacked? table<any, true> Those of them that it does not acknowledge.

local names_of = {} ---@type table<integer, table<string, true>>

---@param names string[]
---@return integer kinds A bit for each kind.
local function kinds_of(names)
  local kinds = 0
  for _, name in ipairs(names) do
    kinds = kinds | 1 << object.number(name)
  end
  names_of[kinds] = lists.set(names)
  return kinds
end

M.KEYED, M.QUEUE, M.COUNTER = kinds_of(object.kinds_of("entries")), kinds_of(object.kinds_of("items")), kinds_of({ "counter" })
M.COLLECTION = kinds_of(lists.joined(object.kinds_of("entries"), object.kinds_of("items")))

---Raise at the script's line.
---@param method string
---@param format string
---@param ... any
function M.misuse(method, format, ...)
  error(("t:%s: %s"):format(method, format:format(...)), options.script_level())
end

---@param method string
function M.refuse_nil(method)
  M.misuse(method, "the value is nil; to store an empty value, pass holt.null")
end

---@param t holt.TxnRun
---@param method string
function M.check_open(t, method)
  if t.draft == false then
    M.misuse(method, "this transaction is over; use `t` only inside the transaction's function")
  end
end

---@param handle table
---@return any
local function must_begin_first(handle)
  return handle.initial or (handle.kind == "queue" and handle.settings.own.max_jobs)
end

---The option `initial` of a counter or queue, and `max_jobs`, take effect first: the body runs again after that.
---@param t holt.TxnRun
---@param handle table
---@param method string
function M.check_ready(t, handle, method)
  local is_awaited = t.series.awaited and t.series.awaited[handle]
  if handle.is_beginning and not is_awaited and must_begin_first(handle) then
    t.unready = handle
    error(errors.new("again", ("t:%s: %s '%s' is not ready; the body runs again"):format(method, handle.kind, handle.name)), 0)
  end
end

---Raise if the transaction cannot use this handle. At a client that may ask the member.
---@param t holt.TxnRun
---@param handle any
---@param method string
---@param kinds integer
local function check(t, handle, method, kinds)
  M.check_open(t, method)
  local kind = type(handle) == "table" and handle.kind
  if type(handle) == "string" then
    M.misuse(method, "expected the handle of an object, got a string; write t:%s(handle, …), with a colon", method)
  elseif not names_of[kinds][kind] then
    M.misuse(method, "expected %s, got %s", object.a(table.concat(lists.keys(names_of[kinds]), " or ")), object.a(kind or type(handle)))
  elseif handle.node ~= t.node then
    local text = "%s '%s' is a handle of node '%s', but this transaction belongs to '%s'"
    M.misuse(method, text, kind, handle.name, handle.node.name, t.node.name)
  elseif not READING[method] then -- A read finds an object of another kind by itself.
    t.node.backend.check(handle[1])
  end
  if kind == "queue" then
    M.check_ready(t, handle, method)
  end
end

---Make an object a part of the transaction.
---@param t holt.TxnRun
---@param handle any
---@param method string For messages.
---@param kinds integer Those that the method takes.
---@return holt.Draft draft
---@return integer place
---@return any handle The first one that the body has used for this object. The command names its codecs.
function M.enter(t, handle, method, kinds)
  local draft, place, first = t.draft, nil, nil
  if draft then
    place, first = draft:enter(handle, kinds)
  end
  if not place then
    check(t, handle, method, kinds)
    place, first = draft:enter(handle, kinds, true)
  end
  if not place then
    M.misuse(method, "a transaction takes at most %d objects; split it into several", OBJECTS_MAX)
  end
  return draft, place, first
end

---Require that nothing of the object changes.
---@param t holt.TxnRun
---@param place integer
---@param handle table
---@return integer size As it is stored, less the expired jobs at the front of a queue.
function M.read_all(t, place, handle)
  t.sizes = t.sizes or {}
  if not t.sizes[place] then
    local size, revision, _, _, has_expired = must(core.object_size(handle[1]))
    if has_expired then
      t.expired = t.expired or {}
      t.expired[place] = must(core.object_expired(handle[1]))
      size = size - t.expired[place]
    end
    t.sizes[place] = size
    t.draft:depend_on(place, object.IF.unchanged, nil, revision)
  end
  return t.sizes[place]
end

return M
