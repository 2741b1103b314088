--- The dashboard's list of the jobs of a queue, and its details of one job.
-- @module holt.monitor.pages.jobs
local actions = require("holt.monitor.pages.actions")
local api = require("holt.api")
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local pauses = require("holt.monitor.pages.pauses")
local texts = require("holt.monitor.pages.texts")

local M = {}

local NUMBERS = { "priority", "attempts", "age", "delay", "at", "lease" }
local TEXTS = { "holder", "tenant", "key", "from", "error", "traceback", "trace_id" }
local NOT_KEPT = "%s. A queue shows how its jobs have ended only if it has the option `keep`."

---@param job table From an answer of the API.
---@return number|nil time When it became a dead letter, in seconds since 1970.
local function died_at(job)
  return job.from and job.age and core.wall() - job.age
end

---A dead letter is stored as a ready job of the queue that holds it.
---@param job table From an answer of the API.
---@return string
local function state_of(job)
  if job.from and job.state == "ready" then
    return "dead"
  end
  return job.state
end

---@param name string The queue that was asked.
---@param job table From an answer of the API.
---@return table
function M.row(name, job)
  local id = texts.id_of(job)
  local link = texts.job_link(name, id)
  if job.from and type(job.queue) == "string" then
    link = texts.job_link(job.queue, id, job.number)
  end
  return { id = texts.cut(id, texts.CELL), link = link, state = state_of(job), tenant = texts.text(job.tenant, texts.BRIEF),
    attempts = job.attempts, age = job.age, died = died_at(job), error = texts.text(job.error) }
end

---The number of dead letters of the queue that the query names.
---@param visit holt.Visit
---@return { count: integer }
function M.dead(visit)
  return { count = visit.ask(api.by_name.object_queues, { name = visit.query.name or "", stale = true })[1].dead }
end

---A retry of all dead letters is offered only above a list of all of them.
---@param visit holt.Visit
---@param stored table The answer of the API about the queue's options.
---@return holt.Action[]
local function list_actions(visit, stored)
  local query, list = visit.query, actions.of_list(visit, "queue", stored)
  local is_filtered = query.tenant or query.prefix
  if query.state == "dead" and not is_filtered then
    local count = M.dead(visit).count
    if count > 0 then
      table.insert(list, actions.retry_all(query.name, count))
    end
  end
  return list
end

---@param visit holt.Visit
---@return table
function M.list(visit)
  local query, rows = visit.query, json.array()
  local found = visit.ask(api.by_name.job_list, { name = query.name, state = query.state, tenant = query.tenant, prefix = query.prefix,
    after = query.after, count = texts.ROWS, stale = true })
  for i, job in ipairs(found.jobs) do
    rows[i] = M.row(query.name, job)
    rows[i].body = texts.json(job.body, texts.BRIEF)
  end
  local stored = visit.ask(api.by_name.queue_options, { name = query.name, stale = true })
  return { rows = rows, cursor = found.has_more and found.cursor or nil, options = stored.options, paused = pauses(stored),
    actions = visit.has_actions and list_actions(visit, stored) or nil }
end

---A job, or else the result that it has left. Raises `not_found` if there is neither.
---@param ask holt.AskOperation
---@param name string
---@param id string|integer
---@return table
function M.find(ask, name, id)
  local request = { name = name, job = id, stale = true }
  local is_there, job = pcall(ask, api.by_name.job_get, request)
  if is_there then
    return job
  end
  local err = jsonable.error(job)
  local ended = err.code == "not_found" and ask(api.by_name.job_result, request)
  if not ended then
    error(job, 0)
  elseif ended.state == "unknown" then
    error(ended.keep == 0 and errors.new("not_found", NOT_KEPT:format(err.message)) or job, 0)
  end
  return ended
end

---@param visit holt.Visit
---@return table
function M.one(visit)
  local query = visit.query
  local is_found, job = pcall(M.find, visit.ask, query.name, math.tointeger(tonumber(query.number or "")) or query.job or query.id)
  if not is_found then
    local err = jsonable.error(job)
    if err.code ~= "not_found" then
      error(job, 0)
    end
    return { is_absent = true, note = texts.text(err.message, texts.LONG) }
  end
  local shown = { body = texts.json(job.body, texts.LONG), result = texts.json(job.result, texts.LONG), history = json.array() }
  for _, field in ipairs(NUMBERS) do
    shown[field] = job[field]
  end
  for _, field in ipairs(TEXTS) do
    shown[field] = texts.text(job[field], texts.LONG)
  end
  shown.state = state_of(job)
  shown.died = died_at(job)
  for i, attempt in ipairs(job.history or {}) do
    shown.history[i] = { node = texts.text(attempt.node), worker = texts.text(attempt.worker), started = attempt.started,
      duration = attempt.duration, error = texts.text(attempt.error) }
  end
  return { job = shown, actions = visit.has_actions and actions.of_job(visit, job) or nil }
end

return M
