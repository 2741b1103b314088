--- The operations on jobs. Each takes a batch, and no member remembers a lease that it has handed out.
-- @module holt.api.operations.jobs
local calls = require("holt.api.call")
local core = require("holt.core")
local job_class = require("holt.collections.job")
local jobs = require("holt.collections.jobs")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local leases = require("holt.api.leases")
local object = require("holt.collections.object")
local once = require("holt.api.once")
local schema = require("holt.api.schema")
local uuid = require("holt.uuid")

local fail, must, ms, as_json = calls.fail, calls.must, job_class.ms, jsonable.value
local OP = object.ops("queue")
local BATCH_MAX = 1000
local BATCH_BYTES = 512 * 1024 -- of the jobs that one reserve adds to its first; the log keeps an answer of up to 1 MiB
local BY_BACKOFF = 1 -- enum holt_nack

local NAME = schema.text("The name of the queue.", 255)
local BODY, ID = { description = "Any JSON value but null." }, schema.text("The id that it was put with, else its number.")
local LEASES = schema.list("The leases, as reserve gave them.", schema.text("", 64), 1, BATCH_MAX)
local VISIBILITY = schema.seconds("Seconds from now until the lease ends. Default: as the script has opened the queue, else 30.", 0.05)
local LOST = schema.object({ lost = schema.list("The leases that had ended. If all had, the status is 409.", schema.text("")) }, "lost")

---@param call holt.api.Call
---@param request table
---@return table answer
local function put(call, request)
  local queue, ops, ids = call:open("queue", request.name), {}, {}
  for i, job in ipairs(request.jobs) do
    ids[i] = job.id or call.caller.key and uuid.v7() or false -- a repeat cannot learn a job's number
    local args = { ms(job.delay or 0), job.priority or 0, job.id and ms(queue.policy.remember) or 0, job.key or "", ids[i] or "" }
    local at = #ops
    ops[at + 1], ops[at + 2], ops[at + 3], ops[at + 4], ops[at + 5] = 1, OP.put, false, must(core.object_encode(queue[1], job.body)), args
  end
  local _, bytes = once.commit(call, queue, {}, ops, { ids = ids })
  for i, id in ipairs(ids) do
    ids[i] = id or tostring((string.unpack("<I8", bytes[i])))
  end
  return { ids = ids }
end

---How many more jobs to ask for: those that are ready here, as far as they fit into an answer.
---@param queue any
---@param most integer
---@return integer
local function count_ready(queue, most)
  local counts, ready = core.object_jobs(queue[1], most)
  local bytes = 0
  for i, job in ipairs(counts and ready or {}) do
    bytes = bytes + #job.bytes + #(job.key or "") + #(job.id or "") + #(job.from or "") + #(job.error or "") + #(job.traceback or "")
    if bytes > BATCH_BYTES then
      return i - 1
    end
  end
  return counts and #ready or 0
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function reserve(call, request)
  local queue, answer = call:open("queue", request.name), { jobs = json.array({}) }
  local taken = { call:wait(request.wait, function(seconds)
    return (must(queue:reserve({ wait = seconds, visibility = request.visibility })))
  end) }
  local more = taken[1] and not call.has_left and count_ready(queue, (request.count or 1) - 1) or 0
  if more > 0 then
    table.move(jobs.reserve_many(queue, more, request.visibility or queue.policy.visibility), 1, more, 2, taken)
  end
  local seal = leases.seal(call, "queue", queue.name)
  for i, job in ipairs(taken) do
    if call.has_left then
      job_class.give_back(job)
    else
      queue.leases[job] = nil -- a stop of this member does not give it back
      answer.jobs[i] = { lease = leases.write(seal, job.number, job.fence), id = as_json(job.id), key = job.key and as_json(job.key),
        body = as_json(job.body), attempts = job.attempts, fence = job.fence, error = job.error and as_json(job.error) }
    end
  end
  return answer
end

---@param lease { [1]: integer, [2]: integer } The job and its fence.
---@return any[] condition
local function is_leased(lease)
  return { 1, object.IF.leased, string.pack("<I8", lease[1]), false, lease[2] }
end

---A command names only its first condition that fails. Ask the log about each later lease, all at once.
---@param call holt.api.Call
---@param queue any
---@param held table[]
---@param failed integer
---@param lost string[] Gets the leases that have ended.
---@return table[] others
local function sift(call, queue, held, failed, lost)
  local others, questions, deadline = table.move(held, 1, failed - 1, 1, {}), {}, core.now() + queue.timeout
  for i = failed + 1, #held do
    questions[i] = core.go_quiet(function()
      held[i].has_ended = object.submit(call.node, deadline, false, { queue[1] }, is_leased(held[i]), {}) == false
    end)
  end
  lost[#lost + 1] = held[failed].text
  for i = failed + 1, #held do
    questions[i]:join()
    table.insert(held[i].has_ended and lost or others, held[i].has_ended and held[i].text or held[i])
  end
  return others
end

---Do one operation with each lease. A record of the request must have the answer, so with one the leases are conditions.
---@param call holt.api.Call
---@param request table
---@param op integer
---@param arguments fun(queue: any): any[] Those behind the job and its fence.
---@return table answer
local function finish(call, request, op, arguments)
  local queue = call:open("queue", request.name)
  local seal, what, held, lost = leases.seal(call, "queue", queue.name), ("queue '%s'"):format(queue.name), {}, json.array({})
  for i, text in ipairs(request.leases) do
    held[i] = { text = text, leases.read(seal, text, what) }
  end
  while held[1] do
    local conditions, ops, more = {}, {}, arguments(queue)
    for _, lease in ipairs(held) do
      local at = #ops
      ops[at + 1], ops[at + 2], ops[at + 3], ops[at + 4], ops[at + 5] = 1, op, false, false, { lease[1], lease[2], table.unpack(more) }
      if call.caller.key then
        table.move(is_leased(lease), 1, 5, #conditions + 1, conditions)
      end
    end
    local done, failed = once.commit(call, queue, conditions, ops, { lost = lost })
    if done then
      for i, lease in ipairs(held) do
        lost[#lost + 1] = not done[i] and lease.text or nil
      end
      break
    end
    held = sift(call, queue, held, failed, lost)
  end
  if #lost == #request.leases then
    fail("fenced", "%s: the lease has ended: it has expired, or the job was finished or canceled. Another worker may have the job", what)
  end
  return { lost = lost }
end

---@type holt.api.Operation[]
return {
  {
    name = "job_put", route = "POST /v1/queues/{name}/jobs", right = "write", is_atomic = true,
    summary = "Put jobs into a queue, all in one step.",
    request = schema.object({ name = NAME, jobs = schema.list("", schema.object({
      body = BODY,
      id = schema.text("A job whose id the queue has, or remembers, is not put again.", 1024),
      key = schema.text("Jobs of one key run one at a time, in order.", 1024),
      delay = schema.seconds("Seconds until it is ready.", 0),
      priority = schema.integer("The highest go first. Default 0.", -100, 100),
    }, "body"), 1, BATCH_MAX) }, "name", "jobs"),
    answer = schema.object({ ids = schema.list("The id of each job.", ID) }, "ids"),
    run = put,
  },
  {
    name = "job_reserve", route = "POST /v1/queues/{name}/reserve", right = "write",
    summary = "Lease the next jobs. With `wait` it is a long poll, which ends with the first job.",
    request = schema.object({ name = NAME, count = schema.integer("At most so many. Default 1.", 1, BATCH_MAX), visibility = VISIBILITY,
      wait = schema.seconds("Seconds to wait for a job. Default 0.", 0, 20) }, "name"),
    answer = schema.object({ jobs = schema.list("Empty if there is none.", schema.object({
      lease = schema.text("For ack, nack and extend, at any member."), id = ID, key = schema.text(""), body = BODY,
      attempts = schema.integer("This one included."), fence = schema.integer("Rises with each lease."),
      error = schema.text("Why the last attempt failed."),
    }, "lease", "id", "body", "attempts", "fence")) }, "jobs"),
    run = reserve,
  },
  {
    name = "job_ack", route = "POST /v1/queues/{name}/ack", right = "write", is_atomic = true,
    summary = "Finish jobs.",
    request = schema.object({ name = NAME, leases = LEASES }, "name", "leases"),
    answer = LOST,
    run = function(call, request)
      return finish(call, request, OP.ack, function() return {} end)
    end,
  },
  {
    name = "job_nack", route = "POST /v1/queues/{name}/nack", right = "write", is_atomic = true,
    summary = "Report that jobs have failed. Each is tried again, or becomes a dead letter after its last attempt.",
    request = schema.object({ name = NAME, leases = LEASES, error = schema.text("Why; the first 4,000 bytes are kept."),
      delay = schema.seconds("Seconds until the next attempt. Default: the queue's back-off.", 0) }, "name", "leases"),
    answer = LOST,
    run = function(call, request)
      return finish(call, request, OP.nack, function()
        return { ms(request.delay or 0), request.delay and 0 or BY_BACKOFF, (request.error or ""):sub(1, 4000), "" }
      end)
    end,
  },
  {
    name = "job_extend", route = "POST /v1/queues/{name}/extend", right = "write", is_atomic = true,
    summary = "Set a new end for leases.",
    request = schema.object({ name = NAME, leases = LEASES, visibility = VISIBILITY }, "name", "leases"),
    answer = LOST,
    run = function(call, request)
      return finish(call, request, OP.extend, function(queue) return { ms(request.visibility or queue.policy.visibility) } end)
    end,
  },
}
