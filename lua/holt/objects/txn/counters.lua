--- Counters in a transaction. All additions to one become one operation, which reads nothing.
-- @module holt.objects.txn.counters
local core = require("holt.core")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local objects = require("holt.objects.txn.objects")

local M = {}

local OP = object.ops("counter")

---@class holt.TxnCounter
---@field handle table
---@field place integer
---@field number? integer Once it is read or set.
---@field sum? integer What is added to that.
---@field addition? integer The id of the operation that adds it.

---@param handle any
---@return boolean
function M.is_counter(handle)
  return type(handle) == "table" and handle.kind == "counter"
end

---@param handle table
---@return holt.Error
function M.too_large(handle)
  local _, err = object.fail(handle, "too_large", "the sum does not fit into 64 bits")
  return err
end

---@param t holt.TxnRun
---@param handle any
---@param method string
---@param given any The argument that must be a whole number.
---@return holt.TxnCounter counter
---@return integer number
function M.enter(t, handle, method, given)
  local _, place, first = objects.enter(t, handle, method, objects.COUNTER)
  local number = math.tointeger(given)
  if not number then
    objects.misuse(method, "expected a whole number, got %s", tostring(given))
  end
  objects.check_ready(t, handle, method)
  t.counters = t.counters or {}
  t.counters[place] = t.counters[place] or { handle = first, place = place }
  return t.counters[place], number --[[@as integer]]
end

---A sum that does not fit ends the transaction, as it does at the commit.
---@param t any
---@param counter holt.TxnCounter
---@param a integer
---@param b integer
---@return integer
local function plus(t, counter, a, b)
  if (b < 0) ~= (a + b < a) then
    t:abort(M.too_large(counter.handle))
  end
  return a + b
end

---@param t holt.TxnRun
---@param counter holt.TxnCounter
---@return integer
local function read(t, counter)
  if not counter.number then
    objects.read_all(t, counter.place, counter.handle)
    counter.number = must(core.object_number(counter.handle[1], core.constants.place.count))
  end
  return plus(t, counter, counter.number, counter.sum or 0)
end

---@param t holt.TxnRun
---@param handle table
---@return integer
function M.get(t, handle)
  return read(t, (M.enter(t, handle, "get", 0)))
end

---@param t holt.TxnRun
---@param handle any
---@param amount any
function M.add(t, handle, amount)
  local counter, number = M.enter(t, handle, "add", amount == nil and 1 or amount)
  counter.addition = counter.addition or t.draft:operate(counter.place, OP.add)
  counter.sum = plus(t, counter, counter.sum or 0, number)
  t.draft:amend(counter.addition, counter.sum)
  if counter.number then
    read(t, counter)
  end
end

---@param t holt.TxnRun
---@param handle table
---@param given any
function M.set(t, handle, given)
  local counter, number = M.enter(t, handle, "set", given)
  if counter.addition then -- Nothing may depend on the number that is replaced.
    t.draft:amend(counter.addition, 0)
  end
  counter.number, counter.sum, counter.addition = number, nil, nil
  t.draft:operate(counter.place, OP.set, nil, nil, number)
end

---A sum that is added to an unread counter must fit, or nothing is done.
---@param t holt.TxnRun
---@param draft holt.Draft
function M.require_room(t, draft)
  for place, counter in pairs(t.counters) do
    if counter.sum and not counter.number then
      draft:depend_on(place, object.IF.fits, nil, counter.sum)
    end
  end
end

return M
