--- The option `archive`: a queue gets each ended run and round as a job, in the transaction that ends it.
--
-- A worker uses its own option. A forced cancel may come from any node, so a worker that starts also stores the queue's name in the map
-- of runs, under the key "archive".
-- @module holt.workflow.store.archive
local attempted = require("holt.workflow.store.attempted")
local backoff = require("holt.util.backoff")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local errors = require("holt.errors")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local quota = require("holt.cluster.quota")
local scope = require("holt.script.scope")
local spans = require("holt.workflow.spans")
local store = require("holt.workflow.store")
local timeline = require("holt.workflow.store.timeline")

local M = {}

M.KEY = "archive"

local MARK = "%archive" -- No escaped name of a step begins like this.
local ID_MAX = core.constants.limit.job_text
local PAUSE_MIN, PAUSE_MAX = 0.1, 60 -- seconds between two tries to store the name

--- Jobs ---------------------------------------------------------------------------------------------------------------

---Whether a job with an id below that of a run is one of these.
---@param job_id string
---@return boolean
function M.is_id(job_id)
  return job_id:match("[^/]*$"):sub(1, #MARK) == MARK
end

---@param body holt.ArchivedRun
---@return string|nil id Nil if the id of the run leaves no room.
local function id_of(body)
  local id = ("%s/%s/%s-%.0f-%d-%d"):format(body.workflow, body.id, MARK, body.started * 1000, body.reruns, body.round)
  return #id <= ID_MAX and id or nil
end

---@param run holt.workflow.Run
---@param ending holt.workflow.Ending
---@return holt.ArchivedRun
local function body_of(run, ending)
  local head, now = run.head, clock.now(run.store.node)
  local steps, inbox = store.steps(run), {}
  for _, step in ipairs(steps) do
    if not (step.ended or step.id) then
      step.ended = now
    end
  end
  for i, signal in ipairs(head.inbox or {}) do
    inbox[i] = { name = signal.name, value = store.unpack(signal.value), at = signal.at }
  end
  local body = { workflow = run.store.name, id = run.id, state = ending.state, round = head.round or 0, reruns = head.reruns or 0,
    version = run.version, tenant = ending.tenant or run.tenant, input = store.unpack(head.input), result = store.unpack(ending.value),
    error = ending.error, started = head.started, ended = now, inbox = inbox, steps = steps,
    canceled_by = store.canceled_by(run, ending), trace_id = spans.trace_id(spans.context_of(run)),
    parent = head.parent and { workflow = head.parent.workflow, id = head.parent.id } }
  timeline.complete(body, nil, now, attempted.facts(run))
  return body
end

---@param body holt.ArchivedRun
local function trim(body)
  body.is_trimmed, body.inbox = true, {}
  for _, step in ipairs(body.steps) do
    step.value = nil
  end
  if not core.msgpack_encode(body) then
    body.input, body.result = nil, nil
  end
end

---A run must be able to end, so the job lacks the run's values if they are nested too deeply for it, or do not fit into one write.
---@param t holt.Txn
---@param queue_name string
---@param run holt.workflow.Run
---@param ending holt.workflow.Ending
---@param is_too_large? boolean An earlier try has failed for its size.
function M.put(t, queue_name, run, ending, is_too_large)
  local body = body_of(run, ending)
  if is_too_large or not core.msgpack_encode(body) then
    trim(body)
  end
  local id = id_of(body)
  local queue, opts = run.store.node:queue(queue_name), { id = id, remember = id and 0, tenant = body.tenant }
  t:put(queue, body, opts)
  spans.put_in(t, spans.context_of(run), queue, opts)
end

---Call `write`, which ends a run or round. If that is too large, call it once more, for a job without the run's values.
---@param write fun(subject: any, ending: any, is_too_large?: boolean): any, any
---@param subject any
---@param ending any
---@return any result
---@return any err
function M.fitting(write, subject, ending)
  local result, err = write(subject, ending)
  if errors.has_code(err, "too_large") then
    return write(subject, ending, true)
  end
  return result, err
end

--- The stored name ----------------------------------------------------------------------------------------------------

---@param workflow holt.workflow.Handle
local function store_name(workflow)
  local runs = workflow.store.runs
  if must(runs:get(M.KEY, { linearizable = workflow.archive ~= nil })) == workflow.archive then
    return
  end
  local _ <close> = quota.use_reserve()
  if workflow.archive then
    must(runs:set(M.KEY, workflow.archive))
  else
    must(runs:remove(M.KEY))
  end
end

---@param workflow holt.workflow.Handle
local function insist(workflow)
  local pauses = backoff.new(PAUSE_MIN, PAUSE_MAX)
  while true do
    local _, err = object.caught(pcall(store_name, workflow))
    if not err or err.code == "closed" then
      return
    elseif not (errors.is_transient(err) or quota.is_refusal(err)) then
      local text = "%s: workflow '%s': the option 'archive' could not be stored, so forced cancels at other nodes ignore it: %s"
      return workflow.archive and core.log("warn", text:format(workflow.node.name, workflow.name, err))
    end
    core.sleep(pauses:next_delay())
  end
end

---@class holt.workflow.Declaration
---@field workflow holt.workflow.Handle
---@field task? holt.Task
local Declaration = {}
Declaration.__index = Declaration

function Declaration:close()
  scope.remove(self)
  if self.task then
    self.task:cancel()
  end
end

local DECLARATION = scope.kind({
  name = "worker",
  start = function(self)
    self.task = core.go_uncounted(pcall, insist, self.workflow)
  end,
  drain = Declaration.close,
})

---Store the option of a worker, or its absence, once the script is active.
---@param workflow holt.workflow.Handle
---@return holt.workflow.Declaration
function M.declare(workflow)
  local self = setmetatable({ workflow = workflow }, Declaration)
  scope.add(DECLARATION, self, workflow.node)
  return self
end

return M
