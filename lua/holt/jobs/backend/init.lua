--- The fields of `node.backend` for queues and jobs, at a member and at a client. The member's answers to a client are in server/.
-- Every node loads this module, so it requires the others only when it needs them.
-- @module holt.jobs.backend
local ask = require("holt.backend.client.ask")
local core = require("holt.core")

--- At a member --------------------------------------------------------------------------------------------------------

---@class holt.JobsBackend
local member = {}

---Whether the operation `declare` with these texts would change nothing.
---@type fun(queue: holt.Queue, ...: string): boolean|nil, holt.Error?
function member.has_declaration(queue, ...)
  return core.queue_has_declaration(queue.node, queue.name, ...)
end

---The stored options of a queue that still have the value which a node of this name has declared.
---@type fun(node: holt.Node, name: string): holt.QueueValues|nil, holt.Error?
function member.declared_options(node, name)
  return core.queue_declared_options(node, name, node.name)
end

---How the tasks of a handle wait for items of its queue: for jobs with the handle's rate, or 0; for `pop` without one.
---@type fun(queue: holt.Queue, rate?: integer): holt.MemberWaits|holt.ClientWaits
function member.queue_waits(queue, rate)
  return require("holt.jobs.backend.member_waits").new(queue, rate)
end

---How many tasks of this node and of its clients wait for a job of a queue. A client gives nil.
---@type fun(node: holt.Node, name: string): integer|nil
function member.idle_workers(node, name)
  return require("holt.jobs.dispatcher").idle_workers(node, name)
end

---The results of jobs, once one of them is not pending or `wait` seconds are over. A map and keys may follow the arguments: then a
---client's first result may have the `entry` under one of them.
---@type fun(queue: holt.Queue, ids: (string|integer)[], wait: number, timeout: number, ...): holt.StoredResult[]|nil, holt.Error?
function member.results(queue, ids, wait, timeout)
  local await = require("holt.jobs.results").await
  return require("holt.objects.object").caught(pcall(await, queue.node, queue.name, ids, wait, timeout, queue))
end

---The places of the leases that have ended. If none has, it waits at most `wait` seconds until any lease of the queue is revoked.
---@type fun(queue: holt.Queue, leases: holt.LeaseKey[], wait: number): integer[]|nil, holt.Error?
function member.ended_leases(queue, leases, wait)
  return require("holt.jobs.lease_watch").await(queue.node, queue.name, leases, wait)
end

---Wait at most `wait` seconds until the queue is below its `max_jobs`, or the handle is closed. False: the time is over.
---@type fun(queue: holt.Queue, wait: number): boolean|nil, holt.Error?
function member.await_room(queue, wait)
  return require("holt.jobs.room").await(queue.node, queue.name, wait, queue)
end

---The number with which a put of this id would be refused as a duplicate.
---@type fun(queue: holt.Queue, id: string, timeout: number): integer|nil, holt.Error?
function member.find_duplicate(queue, id)
  return core.queue_duplicate(queue.node, queue.name, id)
end

--- At a client --------------------------------------------------------------------------------------------------------

---A failover restarts the member's wait, so the client tracks the deadline.
---@type fun(queue: holt.Queue, wait: number): boolean|nil, holt.Error?
local function ask_for_room(queue, wait)
  local deadline = core.now() + wait
  while wait > 0 and not queue.closed do
    local has_room, err = ask.through(queue.node, queue[1], math.min(ask.ASK_AGAIN, wait), wait, "workers.await_room", queue.name)
    if has_room or err.code ~= "timeout" then
      return has_room, err
    end
    wait = deadline - core.now()
  end
  return queue.closed == true
end

---@type holt.JobsBackend
local client = {
  await_room = ask_for_room,
  find_duplicate = function(queue, id, timeout)
    return ask.call(queue.node, timeout, "workers.find_duplicate", queue.name, id)
  end,
  has_declaration = function(queue, ...)
    return ask.call(queue.node, queue.timeout, "workers.has_declaration", queue.name, ...)
  end,
  declared_options = function(node, name)
    return ask.call(node, node.cluster_settings.request_timeout, "workers.declared_options", name, node.name)
  end,
  queue_waits = function(queue, rate)
    return require("holt.jobs.backend.client_waits").new(queue, rate)
  end,
  idle_workers = function() end,
  results = function(...)
    return require("holt.jobs.backend.client_results")(...)
  end,
  ended_leases = function(queue, leases, wait)
    return ask.poll(queue.node, wait + queue.timeout, math.huge, "workers.ended_leases", queue.name, leases, wait)
  end,
}

return { member = member, client = client }
