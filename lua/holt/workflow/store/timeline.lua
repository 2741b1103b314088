--- The attempts of a run as users see them, and where its time has gone. Pure.
-- @module holt.workflow.store.timeline
local attempted = require("holt.workflow.store.attempted")
local lists = require("holt.util.lists")

local M = {}

local NONE = {}
local GAP_MIN = 0.05 -- seconds; a shorter gap between two steps is the write of a record
local IS_WORK = attempted.IS_WORK

---@param steps holt.StepInfo[]
---@param workers string|table<integer, string>
---@param notes holt.workflow.Note[]
---@return holt.AttemptedStep[]
local function attempted_steps(steps, workers, notes)
  local list, by_name = {}, {}
  for place, step in ipairs(steps) do
    if IS_WORK[step.kind] then
      local version, worker = attempted.signer(type(workers) == "string" and workers or workers[place])
      by_name[step.name] = { name = step.name, kind = step.kind, began = step.began, attempts = 1, version = version, worker = worker }
      table.insert(list, by_name[step.name])
    end
  end
  for _, note in ipairs(notes) do
    local entry = by_name[note.name]
    if entry then
      entry.attempts = note.count + 1
    else
      local version, worker = attempted.signer(note.by)
      entry = { name = note.name, kind = note.kind, attempts = math.max(1, note.count), version = version, worker = worker }
      table.insert(list, entry)
    end
    entry.began, entry.error = note.began, note.error
  end
  return list
end

-- Sort by `began`. Items that begin together keep their order.
---@generic T
---@param list T[]
---@return T[]
local function in_order(list)
  local places = {}
  for place, item in ipairs(list) do
    places[item] = place
  end
  table.sort(list, function(a, b)
    if a.began == b.began then
      return places[a] < places[b]
    end
    return a.began < b.began
  end)
  return list
end

---A time in which the run has worked, or without `state` has waited for something else than a worker.
---@class holt.workflow.Stretch
---@field state? "working"|"retrying"
---@field step? string
---@field began number
---@field ended number
---@field failure? holt.workflow.Span

---@param steps holt.StepInfo[]
---@param notes holt.workflow.Note[]
---@return holt.workflow.Stretch[]
local function stretches_of(steps, notes)
  local list = {}
  for _, note in ipairs(notes) do
    local spans = note.spans or NONE
    local name = note.name ~= "" and note.name or nil
    if note.count > #spans then
      local following = spans[1] or lists.find_by(steps, "name", note.name) or note
      table.insert(list, { state = "retrying", step = name, began = note.began, ended = following.began })
    end
    for _, span in ipairs(spans) do
      table.insert(list, { state = "working", step = name, began = span.began, ended = span.ended, failure = span })
    end
  end
  for _, step in ipairs(steps) do
    local ended = math.max(step.began, math.min(step.ended or math.huge, step.due or math.huge))
    table.insert(list, { state = IS_WORK[step.kind] and "working" or nil, step = step.name, began = step.began, ended = ended })
  end
  return in_order(list)
end

-- The work of the lease under way. It begins after all that the run has stored.
---@param stretches holt.workflow.Stretch[]
---@param job holt.JobInfo
---@param now number
---@return holt.workflow.Stretch
local function under_way(stretches, job, now)
  local lease = job.history and job.history[#job.history]
  local began = lease and lease.started or now
  for _, stretch in ipairs(stretches) do
    began = math.max(began, stretch.ended <= now and stretch.ended or stretch.began)
  end
  return { state = "working", began = began, ended = math.huge }
end

---@param stretches holt.workflow.Stretch[]
---@param since number
---@param last number The end of the run, or the present.
---@param is_queued boolean The run has waited for a worker until then.
---@return holt.RunPhase[]
local function phases_of(stretches, since, last, is_queued)
  local phases, reached = {}, since
  local function add(state, step, began, ended, has_failed)
    table.insert(phases, { state = state, step = step, began = began, ended = ended, has_failed = has_failed })
  end
  for i, stretch in ipairs(stretches) do
    if stretch.began > reached + GAP_MIN then
      add("queued", stretch.step, reached, stretch.began)
    end
    local ended, failure = stretch.ended, stretch.failure
    if stretch.state then
      add(stretch.state, stretch.step, stretch.began, ended, failure and true)
    end
    if failure then
      local next_began = (stretches[i + 1] or NONE).began or math.huge
      local resumed = math.min(failure.due or math.huge, next_began)
      if resumed > ended then
        add(failure.due and "backoff" or "stuck", stretch.step, ended, resumed)
        ended = resumed
      end
    end
    reached = math.max(reached, ended)
  end
  if is_queued and last > reached + GAP_MIN then
    add("queued", nil, reached, math.huge)
  end
  return phases
end

---Give a run its fields `attempted` and `timeline`. The last three arguments are the results of `attempted.facts`.
---@param info holt.RunInfo
---@param job holt.JobInfo|nil
---@param now number
---@param workers? string|table<integer, string>
---@param notes? holt.workflow.Note[]
---@param since? number
function M.complete(info, job, now, workers, notes, since)
  local stretches, state = stretches_of(info.steps, notes or NONE), job and job.state
  if job and state == "leased" then
    table.insert(stretches, under_way(stretches, job, now))
  end
  if since == math.huge or not workers then -- A run that is trimmed, or stored by 0.4, does not tell when it was first ready.
    since = stretches[1] and stretches[1].began or math.huge
  end
  local last = info.ended or now
  local is_queued = state == "ready" or info.state == "done"
  info.attempted = in_order(attempted_steps(info.steps, workers or NONE, notes or NONE))
  info.timeline = phases_of(stretches, math.max(since or 0, info.started), last, is_queued)
  for _, phase in ipairs(info.timeline) do
    if phase.ended > last + GAP_MIN then
      phase.ended = info.ended
    end
  end
end

return M
