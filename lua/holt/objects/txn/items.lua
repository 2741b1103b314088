--- The items of queues in a transaction: the stored ones, read as far as the body needs them, with its pushes and pops.
-- @module holt.objects.txn.items
local core = require("holt.core")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local objects = require("holt.objects.txn.objects")

local Txn = {}
local M = { methods = Txn }

local OP = object.ops("queue")
local NO_REVISION = math.maxinteger -- No object has it.

---@class holt.TxnQueue
---@field handle table
---@field place integer
---@field items? any[] Nil until the queue is read or cleared.
---@field first integer The index of the first item that is not popped.
---@field behind integer Number of items with a lower priority, which come after pushed ones.
---@field pushed? any[] Pushed items that wait for the stored ones before them to be read.
---@field growth integer Number of pushes less the number of pops, since the last clear.
---@field is_cleared? boolean
---@field next_item? function Gives the stored items that are unread.
---@field view? any Holds them.

---@param t holt.TxnRun
---@param handle any
---@param method string
---@return holt.TxnQueue
local function enter(t, handle, method)
  local _, place, first = objects.enter(t, handle, method, objects.QUEUE)
  t.queues = t.queues or {}
  t.queues[place] = t.queues[place] or { handle = first, place = place, first = 1, behind = 0, growth = 0 }
  return t.queues[place]
end

---Insert a pushed item before those of a lower priority.
---@param queue holt.TxnQueue
---@param item any
local function add_item(queue, item)
  local behind = math.min(queue.behind, #queue.items - queue.first + 1)
  table.insert(queue.items, #queue.items - behind + 1, item)
end

---@param queue holt.TxnQueue
local function read_next(queue)
  local key, item = queue.next_item()
  local is_behind = key and core.priority_of_key(key) < 0
  if queue.pushed and (is_behind or not key) then
    table.move(queue.pushed, 1, #queue.pushed, #queue.items + 1, queue.items)
    queue.pushed = nil
  end
  if not key then
    queue.next_item = nil
    return
  end
  queue.items[#queue.items + 1] = item
  if is_behind then
    queue.behind = queue.behind + 1
  end
end

---@param t holt.TxnRun
---@param queue holt.TxnQueue
---@return integer count Of the expired jobs that the body passes over.
local function expired_in(t, queue)
  if queue.is_cleared or not t.expired then
    return 0
  end
  return t.expired[queue.place] or 0
end

---@param t holt.TxnRun
---@param queue holt.TxnQueue
---@param is_first_enough? boolean The items after the first may stay unread.
---@return any[]
local function items_of(t, queue, is_first_enough)
  if not queue.items then
    objects.read_all(t, queue.place, queue.handle)
    local next_item, _, _, view = must(core.object_pairs(queue.handle[1], true))
    queue.items, queue.next_item, queue.view = {}, next_item, view
    for _ = 1, expired_in(t, queue) do
      next_item()
    end
  end
  while queue.next_item and (not is_first_enough or queue.items[queue.first] == nil) do
    read_next(queue)
  end
  return queue.items
end

---@param t holt.TxnRun
function Txn.push(t, handle, ...)
  local queue, items = enter(t, handle, "push"), table.pack(...)
  if items.n > 1 then
    handle.internal.check_push("t:push", items.n, items[items.n - 1], items[items.n])
  end
  for i = 1, items.n do
    local item = items[i]
    if item == nil then
      objects.refuse_nil("push")
    end
    t.draft:operate(queue.place, OP.push, nil, must(core.object_encode(handle[1], item)))
    queue.growth = queue.growth + 1
    local is_place_read = queue.items and (not queue.next_item or queue.behind > 0)
    if is_place_read then
      add_item(queue, item)
    else
      queue.pushed = queue.pushed or {}
      table.insert(queue.pushed, item)
    end
  end
end

---@param t holt.TxnRun
function Txn.peek(t, handle)
  local queue = enter(t, handle, "peek")
  return items_of(t, queue, true)[queue.first]
end

---@param t holt.TxnRun
function Txn.pop(t, handle)
  local queue = enter(t, handle, "pop")
  local item = items_of(t, queue, true)[queue.first]
  if item ~= nil then
    queue.first, queue.growth = queue.first + 1, queue.growth - 1
    t.draft:operate(queue.place, OP.pop)
    if expired_in(t, queue) > 0 then -- The commit only ends those jobs, and the body runs again. So it cannot pop one of them instead.
      t.draft:depend_on(queue.place, object.IF.unchanged, nil, NO_REVISION)
    end
  end
  return item
end

---@param t holt.TxnRun
---@param handle table
---@return function
function M.pairs(t, handle)
  local queue = enter(t, handle, "pairs")
  local i, items, first = 0, items_of(t, queue), queue.first
  return function()
    i = i + 1
    if items[first + i - 1] ~= nil then
      return i, items[first + i - 1]
    end
  end
end

---@param t holt.TxnRun
---@param handle table
---@return integer
function M.size(t, handle)
  local queue = enter(t, handle, "size")
  if queue.is_cleared then
    return queue.growth
  end
  return objects.read_all(t, queue.place, queue.handle) + queue.growth
end

---The body has cleared the queue.
---@param t holt.TxnRun
---@param handle table
function M.forget(t, handle)
  local queue = enter(t, handle, "clear")
  queue.items, queue.first, queue.behind = {}, 1, 0
  queue.pushed, queue.next_item = nil, nil
  queue.growth, queue.is_cleared = 0, true
end

---@param t holt.TxnRun
function M.close_views(t)
  for _, queue in pairs(t.queues) do
    local _ <close> = queue.view
  end
end

return M
