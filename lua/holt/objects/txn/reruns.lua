--- The wait queues of transactions that have lost a conflict. If all of them ran again at once, all but one would lose again.
--
-- - A node has one queue for each key whose condition has failed. The prefix of a range counts as its key, and the other conditions
--   without a key share the queue of their object.
-- - A transaction holds at most one place, so no two wait for each other. It keeps its permit while it loses on the same key.
-- - The order is advice: the conditions alone keep the state right. So after half of its remaining time a waiter runs without a permit.
-- - If a holder ends without writing the key, all waiters run. They may only read that key, or abort, and then they do not conflict.
-- @module holt.objects.txn.reruns
local core = require("holt.core")
local semaphore = require("holt.util.semaphore")

local M = {}

---The values are weak, so a queue lasts as long as a place refers to it.
---@type table<string, holt.LocalSemaphore>
local queues = setmetatable({}, { __mode = "v" })

---What another writer has changed.
---@class holt.TxnConflict
---@field name string The name of the object.
---@field key? string As bytes.
---@field prefix? string The prefix of a range.
---@field range? string The condition on that range, as bytes.

---The place of one transaction. Close it when the transaction ends.
---@class holt.RerunPlace
---@field package node holt.Node
---@field package conflict? holt.TxnConflict The last one that the transaction has lost.
---@field package permit? holt.LocalSemaphore
---@field package has_written? boolean
local Place = {}
Place.__index = Place

---@param node holt.Node
---@param conflict holt.TxnConflict
---@return holt.LocalSemaphore
local function queue_of(node, conflict)
  local key = conflict.key or conflict.prefix or ""
  local id = ("%p %s\0"):format(node, conflict.name) .. key
  local queue = queues[id] or semaphore.new(node.backend.concurrent_reruns)
  queues[id] = queue
  return queue
end

---@param self holt.RerunPlace
local function release(self)
  if self.permit then
    self.permit:release()
    self.permit = nil
  end
end

---Wait until it is worth running again.
---@param conflict holt.TxnConflict
---@param deadline number The deadline of the transaction.
function Place:wait(conflict, deadline)
  local queue = queue_of(self.node, conflict)
  local now = core.now()
  if queue ~= self.permit and now < deadline then
    release(self)
    self.conflict = conflict
    self.permit = queue:acquire(now + (deadline - now) / 2)
  end
end

---@param draft holt.Draft It has been committed.
function Place:note_commit(draft)
  local conflict = self.conflict
  self.has_written = conflict and draft:has_write(conflict.name, conflict.key, conflict.range)
end

function Place:close()
  if self.permit and not self.has_written then
    self.permit:dismiss()
  end
  release(self)
end

---@param node holt.Node
---@return holt.RerunPlace
function M.new_place(node)
  return setmetatable({ node = node }, Place)
end

return M
