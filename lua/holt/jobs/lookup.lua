--- Finding one job by its id, its number or its key, and what users see of it: `get`, `first_of` and `remembers` of a queue.
-- A reader fails when the node is closed, and at a client that no member serves. The functions of this module raise that error.
-- @module holt.jobs.lookup
local arguments = require("holt.util.arguments")
local clock = require("holt.cluster.clock")
local contents = require("holt.jobs.contents")
local core = require("holt.core")
local fields = require("holt.jobs.fields")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local tables = require("holt.util.tables")
local trace_fields = require("holt.jobs.trace_fields")

local M = {}

---@type table<string, holt.Field>
local SHOWN_BY_STORED_NAME = {}
for _, field in ipairs(fields.with(fields.JOB, "shown")) do
  SHOWN_BY_STORED_NAME[field.stored or field.name] = field
end
local NO_NUMBER = core.constants.job.none
local ID_MAX = core.constants.limit.job_text -- bytes; a longer text names no job
local ALL = math.maxinteger

M.GET_RULES = tables.merged(object.READ_RULES, { or_bytes = { "boolean" } })

-- A job is named by its number, or by a text: its id, which for a job without one is its number in digits.
---@param id string|integer
---@return integer number
---@return string id
function M.address(id)
  if type(id) ~= "string" then
    return id, ""
  end
  local number = id:find("^%d+$") and math.tointeger(tonumber(id))
  return tostring(number) == id and number or NO_NUMBER, id:sub(1, ID_MAX + 1)
end

---The dead letter in the queue `holder` of the job with this id or number in the queue `name`.
---@param node holt.Node
---@param holder string
---@param name string
---@param id string|integer
---@return holt.StoredJob|nil
function M.letter_in(node, holder, name, id)
  if type(id) ~= "string" then
    return (must(core.queue_job(node, holder, id, "", name)))
  end
  return (must(core.queue_job(node, holder, NO_NUMBER, id, name)))
end

-- The dead letter of the job with this id or number in the queue `name`, and the queue that holds it.
---@param node holt.Node
---@param name string
---@param id string|integer
---@return holt.StoredJob|nil
---@return string? holder
function M.find_letter(node, name, id)
  for _, holder in ipairs(core.queue_figures(node, ALL, name)) do
    local letter = M.letter_in(node, holder.name, name, id)
    if letter then
      return letter, holder.name
    end
  end
  return nil
end

---The job of the queue `name`; or else its dead letter, and the queue that holds it. Raises the error of a reader.
---@param node holt.Node
---@param name string
---@param id string|integer
---@return holt.StoredJob|nil
---@return string? holder
function M.locate(node, name, id)
  local job = must(core.queue_job(node, name, M.address(id)))
  if job then
    return job
  end
  return M.find_letter(node, name, id)
end

---The id under which the original queue knows a dead letter. The letter of a job without an id has none there.
---@param letter holt.StoredJob
---@return string|nil
function M.given_id(letter)
  return letter.id ~= letter.worker_id and letter.id or nil
end

---@param ms? integer
---@return number? seconds
function M.seconds(ms)
  return ms and ms / 1000
end

-- What users see of a job, but for its body. `holder`: it is a dead letter in that queue.
---@param job holt.StoredJob
---@param name string
---@param holder? string
---@param now number The cluster's time of day.
---@return holt.JobInfo
function M.info_of(job, name, holder, now)
  local last = job.history and job.history[#job.history]
  local running_at
  if last and last.is_running then
    running_at = last.node
    if last.worker then
      running_at = ("%s/%s"):format(last.node or "", last.worker)
    end
  end
  local info = { queue = holder or name, lease = M.seconds(job.lease_ms), holder = running_at,
    state = holder and "dead" or job.state, history = contents.history_of(job, now, true) }
  for stored_name, value in pairs(job) do -- A job has few of the possible fields.
    local field = SHOWN_BY_STORED_NAME[stored_name]
    if field then
      info[field.name] = field[1] == "seconds" and M.seconds(value) or value
    end
  end
  info.id = job.id or tostring(job.number)
  info.worker_id = job.worker_id ~= job.id and job.worker_id or nil
  trace_fields.add(info, job.trace_context)
  return info
end

--- Methods ------------------------------------------------------------------------------------------------------------

---@param call string For the message.
---@param id any
function M.check_id(call, id)
  if type(id) ~= "string" and math.type(id) ~= "integer" then
    local hint = type(id) == "table" and id.id and "; give its id, job.id" or ""
    error(("%s: expected the id or the number of a job, got %s%s"):format(call, math.type(id) or type(id), hint), 3)
  end
end

-- Do what `linearizable` and `timeout` ask for. Gives the queue's figures once this member has the state, or nil and the error.
---@param queue holt.Queue
---@param opts holt.ReadOptions
---@return holt.QueueFigures|nil
---@return any err
function M.prepare(queue, opts)
  local ok, err = object.prepare(queue, opts)
  if not ok then
    return nil, err
  end
  return core.object_jobs(queue[1], 0, true)
end

-- Give a job its body. Raises the error of the codec, unless the caller takes the bytes instead.
---@param queue holt.Queue
---@param opts { or_bytes?: boolean }
---@param job holt.JobInfo|nil
---@param bytes? string
---@return holt.JobInfo|nil
function M.with_body(queue, opts, job, bytes)
  if job then
    local ok, body = core.object_decode(queue[1], bytes --[[@as string]])
    if not ok then
      body = opts.or_bytes and bytes or error(body, 0)
    end
    job.body = body
  end
  return job
end

---@param self holt.Queue
---@param id string|integer
---@param opts? holt.JobReadOptions
---@return holt.JobInfo|nil
---@return holt.Error? err
function M.get(self, id, opts)
  M.check_id("queue:get", id)
  opts = options.check("queue:get", opts, M.GET_RULES)
  return object.read_composed(self, "get", opts, object.catch, function()
    must(M.prepare(self, opts))
    local job, holder = M.locate(self.node, self.name, id)
    return job and M.with_body(self, opts, M.info_of(job, self.name, holder, clock.now(self.node)), job.bytes)
  end)
end

---@param self holt.Queue
---@param key string
---@return integer|nil number
---@return holt.Error? err
function M.first_of(self, key, opts)
  arguments.expect("queue:first_of", key, "string")
  opts = options.trailing("queue:first_of", opts)
  local number, err = object.read(self, "first_of", opts, core.queue_first_of_key, self.node, self.name, key)
  return number or nil, err
end

---@param self holt.Queue
---@param id string
---@return number|nil seconds
---@return holt.Error? err
function M.remembers(self, id, opts)
  arguments.expect("queue:remembers", id, "string")
  opts = options.trailing("queue:remembers", opts)
  local left_ms, err = object.read(self, "remembers", opts, core.queue_remembers, self.node, self.name, id)
  return M.seconds(left_ms), err
end

return M
