--- Sending to nodes that may run release 0.4. Such a node replies with one value, and hears nothing of a batch.
--
-- So the first call of `notify` is a *probe*: later events wait in a backlog until its reply shows whether the node takes batches.
-- Nodes of every release get that probe, and a flush, a stop and an exit wait for it.
-- @module holt.emitter.send_queue.compat_0_4
local core = require("holt.core")
local errors = require("holt.errors")
local requests = require("holt.emitter.send_queue.requests")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local PROBE_WAIT = 1 -- `await_probes` skips a probe after this many seconds.
local ENDS_BACKLOG = { closed = true, denied = true, stalled = true } -- These errors of a probe hold for the events behind it.

---@alias holt.CompatSend fun(queue: holt.SendQueue, receiver: holt.Receiver, request: holt.EmitterRequest, timeout: number)

-- The probe has not shown whether the node takes batches. Assume that it does not, unless an earlier reply has told.
---@param queue holt.SendQueue
local function assume_no_batches(queue)
  if queue.takes_batches == "unknown" then
    queue.takes_batches = "no"
  end
end

-- Make a call that the pool has counted, in the form that the node is known to take.
---@type holt.CompatSend
local function dispatch(queue, receiver, request, timeout)
  if queue.takes_batches == "unknown" and request.count > 0 then
    queue.probe = request
    queue.backlog = queue.backlog or wait_queue.new()
  elseif queue.takes_batches ~= "yes" and request.count > 1 then
    M.split(queue, receiver, request, timeout)
    return queue:release(request)
  end
  queue.pool:post({ receiver }, { queue.subject }, request, timeout)
end

---Send each event of a batch by itself.
---@type holt.CompatSend
function M.split(queue, receiver, request, timeout)
  queue.takes_batches = "no"
  for _, single in ipairs(requests.singles_of(request)) do
    queue.pool:charge({ receiver }, single)
    dispatch(queue, receiver, single, timeout)
  end
end

---@type holt.CompatSend
function M.send(queue, receiver, request, timeout)
  if queue.probe and request.emitter.timeout < queue.probe.emitter.timeout then
    M.skip_probe(queue) -- The probe could outlast this request.
  end
  if not queue.backlog then
    return dispatch(queue, receiver, request, timeout)
  end
  queue.backlog:push({ receiver = receiver, request = request, deadline = core.now() + timeout })
end

---Send the backlog. If the probe has not reached the node, the next call of `notify` is the probe.
---@param queue holt.SendQueue
---@param err? holt.Error The probe has failed with it.
function M.end_probe(queue, err)
  local backlog = queue.backlog --[[@as holt.WaitQueue]]
  queue.probe = false
  if err and err.code == "remote_error" then
    assume_no_batches(queue)
  end
  while backlog.first and not queue.probe do
    local entry = backlog.first ---@cast entry -nil
    local timeout = entry.deadline - core.now()
    local fields = { node = entry.receiver.name, may_have_run = false }
    backlog:remove(entry)
    if err and ENDS_BACKLOG[err.code] then
      queue:finish(entry.receiver, entry.request, nil, errors.new(err.code, err.message, fields))
    elseif timeout <= 0 then
      local text = "an earlier event was not answered; this was not sent"
      queue:finish(entry.receiver, entry.request, nil, errors.new("timeout", text, fields))
    else
      dispatch(queue, entry.receiver, entry.request, timeout)
    end
  end
  if not queue.probe then
    queue.backlog = false
  end
end

---Do not wait for the reply to the probe: send each event by itself, which any node takes.
---@param queue holt.SendQueue
function M.skip_probe(queue)
  if queue.probe then
    assume_no_batches(queue)
    M.end_probe(queue)
  end
end

---The queues in which events wait behind a probe.
---@param node holt.Node
function M.held_back(node)
  if not node._send_pool then
    return {}
  end
  return node._send_pool:select(function(queue) return queue.probe and (queue.backlog.first or queue.batch) end)
end

---Wait until no event is held back by a probe.
---@param node holt.Node
---@param timeout number
function M.await_probes(node, timeout)
  local deadline = core.now() + math.min(timeout, PROBE_WAIT)
  for _, queue in ipairs(M.held_back(node)) do
    queue.progress:wait_until(function() return not queue.probe end, deadline)
    M.skip_probe(queue)
  end
end

return M
