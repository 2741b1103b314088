--- Group commit for signals. Transactions that signal one run conflict, so a node has at most one of them under way for each run.
--
-- - A signal to a run for which nothing is under way is committed by its caller's task.
-- - Signals that come meanwhile wait. A background task then commits them together, in the order of their calls.
-- - A signal is refused: the others of its batch are not affected.
-- - The time of a caller is over before its batch begins: the signal is withdrawn. Later than that, its outcome is unknown.
-- @module holt.workflow.store.batches
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local inboxes = require("holt.workflow.store.inbox")
local quota = require("holt.cluster.quota")
local requests = require("holt.workflow.store.requests")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local BATCH_MAX = 1000

---One caller's part of the transaction. It does not abort: it returns `nil, err` before it has written anything.
---@alias holt.workflow.BatchPart fun(t: holt.Txn, inbox: holt.workflow.Inbox): any, holt.Error?

---@class holt.workflow.Batch
---@field parts holt.workflow.BatchPart[]
---@field done holt.Gate
---@field answers? table[] What each part has returned.
---@field err? holt.Error

local queues_by_node = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, table<string, holt.WaitQueue>>

---Like a cancel, a signal may use the reserve of a full state, since it lets a run end.
---@param workflow holt.workflow.Handle
---@param id string
---@param parts holt.workflow.BatchPart[]
---@param timeout number
---@return table[]|nil answers
---@return holt.Error? err
local function commit(workflow, id, parts, timeout)
  local _ <close> = quota.use_reserve()
  return requests.change(workflow, timeout, function(t)
    local inbox, answers = inboxes.open(t, workflow.store, id), {}
    for place, part in ipairs(parts) do
      answers[place] = table.pack(part(t, inbox))
    end
    inbox:save()
    return answers
  end)
end

---One caller's share of the results of `commit`, also of late ones. Each caller gets an error of its own.
---@param place integer
---@param answers table[]|nil
---@param err any
---@return any ...
local function share(place, answers, err)
  if answers then
    return table.unpack(answers[place], 1, answers[place].n)
  end
  local own = errors.new(err.code, err.message, err)
  if err.outcome then
    function own.outcome(_, seconds)
      return share(place, err:outcome(seconds))
    end
  end
  return nil, own
end

---The batch has the handle and the deadline of the caller that waits longest.
---@param id string
---@param queue holt.WaitQueue
local function commit_waiting(id, queue)
  local batch, longest = { parts = {}, done = core.gate() }, queue.first
  if not longest then
    return
  end
  local _ <close> = defer(batch.done.open, batch.done)
  while queue.first and #batch.parts < BATCH_MAX do
    local waiter = queue.first --[[@as table]]
    table.insert(batch.parts, waiter.part)
    waiter.place = #batch.parts
    if waiter.deadline > longest.deadline then
      longest = waiter
    end
    queue:wake(waiter, batch)
  end
  batch.answers, batch.err = commit(longest.workflow, id, batch.parts, math.max(0, longest.deadline - core.now()))
end

---@param workflow holt.workflow.Handle
---@param id string
---@param queue holt.WaitQueue
---@param timeout number
---@param part holt.workflow.BatchPart
---@return any ...
local function await_batch(workflow, id, queue, timeout, part)
  local waiter = { workflow = workflow, part = part, deadline = core.now() + timeout }
  local batch = queue:wait(waiter.deadline, waiter) ---@type holt.workflow.Batch|nil
  local subject = ("workflow '%s': the signal to run '%s'"):format(workflow.name, id)
  if not batch then
    return errors.fail("no_quorum", subject .. " was not sent, because the cluster has not confirmed an earlier signal in time")
  end
  local function outcome(_, seconds)
    local deadline = core.now() + (seconds or workflow.node.cluster_settings.request_timeout)
    batch.done:wait(math.max(0, deadline - core.now()))
    local err = batch.err
    if err and err.outcome then
      return share(waiter.place, err:outcome(math.max(0, deadline - core.now())))
    elseif err or batch.answers then
      return share(waiter.place, batch.answers, err)
    end
    return nil, errors.new("unknown", subject .. " was not confirmed in time, and may yet arrive", { outcome = outcome })
  end
  return outcome(nil, waiter.deadline - core.now())
end

---Commit `part`, together with those of other tasks for the same run, and give what it returns.
---@param workflow holt.workflow.Handle
---@param id string
---@param timeout? number
---@param part holt.workflow.BatchPart
---@return any value
---@return holt.Error? err
function M.commit(workflow, id, timeout, part)
  local node, key = workflow.node, workflow.name .. "/" .. id
  timeout = timeout or core.cap_timeout(node.cluster_settings.request_timeout)
  local queues = queues_by_node[node] or {}
  queues_by_node[node] = queues
  if queues[key] then
    return await_batch(workflow, id, queues[key], timeout, part)
  end
  local queue = wait_queue.new()
  queues[key] = queue
  local function pass_on()
    if not queue.first then
      queues[key] = nil
      return
    end
    core.go(function()
      local _ <close> = defer(pass_on)
      commit_waiting(id, queue)
    end)
  end
  local _ <close> = defer(pass_on)
  return share(1, commit(workflow, id, { part }, timeout))
end

return M
