--- The backlog of a queue, for operators: `get`, `jobs`, `counts`, `cancel` and `promote` of `node:queue(name)`.
-- @module holt.jobs.admin
local arguments = require("holt.util.arguments")
local clock = require("holt.cluster.clock")
local contents = require("holt.objects.contents")
local core = require("holt.core")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local quota = require("holt.cluster.quota")
local show = require("holt.util.show")
local tables = require("holt.util.tables")
local tenants = require("holt.jobs.tenants")

local M = {}

local OP = object.ops("queue")
local RAW = require("holt.objects.codecs").raw.core
local NO_NUMBER = core.constants.job.none
local ID_MAX = core.constants.limit.job_text -- bytes; a longer text names no job
local PAGE_BYTES = 16 * 1024
local BRIEF_QUEUES, BRIEF_CHARACTERS = 1000, 200
local ALL = math.maxinteger

---The states of a job. A dead job is a dead letter in another queue.
M.STATES = { "ready", "leased", "delayed", "waiting", "dead" }

---What a list of jobs can be limited to: a state, or the failing jobs, which can be in several states.
M.FILTERS = { "ready", "leased", "delayed", "waiting", "dead", "failing" }

---Seconds after which ready jobs that are not reserved count as without a worker.
M.UNATTENDED = 15

local GET_RULES = { or_bytes = { "boolean" }, linearizable = { "boolean" }, timeout = { "seconds" } }
local JOBS_RULES = tables.merged(GET_RULES, { state = { "string", values = M.FILTERS } })
local COUNTS_RULES = tables.merged(object.READ_RULES, { tenant = { "string" } })
local STEER_RULES = { promote = { timeout = { "seconds" } }, cancel = { timeout = { "seconds" }, keep_origin = { "boolean" } } }
local NOT_FOR_ORIGIN = { denied = true, wrong_kind = true, limit = true } -- a letter is canceled all the same

-- A reader fails when the node is closed, and at a client that no member serves. The functions of this module raise that error.
-- Call `f`, and return the error of a reader that it raises.
---@param f function
---@return any ...
local function try(f, ...)
  return object.caught(pcall(f, ...))
end

--- Counts -------------------------------------------------------------------------------------------------------------

---@param figures holt.QueueFigures
---@return holt.JobCounts
local function counts_of(figures)
  local failed, paused = figures.failed, {}
  for i, pause in ipairs(figures.paused_tenants or {}) do
    paused[i] = pause.tenant
  end
  return {
    ready = figures.ready,
    leased = figures.leased,
    delayed = figures.delayed,
    waiting = figures.waiting,
    dead = 0,
    failing = figures.failing,
    failures = figures.failures,
    finished = figures.finished,
    waits = figures.finished and { count = figures.waits, seconds = figures.waited_ms / 1000 },
    runs = figures.finished and { count = figures.runs, seconds = figures.ran_ms / 1000 },
    unattended = figures.finished and figures.unattended_ms / 1000,
    oldest = figures.age_ms / 1000,
    is_paused = figures.is_paused,
    resumes_in = figures.pause_ms and figures.pause_ms / 1000,
    paused_tenants = paused[1] and paused,
    paused_tenant_count = figures.paused_tenant_count,
    last_error = failed and (failed.error or ""),
  }
end

---@param counts holt.JobCounts
---@return boolean
function M.lacks_worker(counts)
  return (counts.unattended or 0) >= M.UNATTENDED
end

-- Count the dead letters that `holder` has of the queue `name`. After a restart they are all that tells its last error.
---@param counts holt.JobCounts
---@param name string
---@param holder holt.QueueFigures
local function add_letters(counts, name, holder)
  counts.dead = counts.dead + holder.letters[name]
  local is_only_origin = next(holder.letters, (next(holder.letters))) == nil
  if not counts.last_error and holder.failed and is_only_origin then
    counts.last_error = holder.failed.error
  end
end

---The counts of the queues, each with its `name`, in the order of the names.
---@param node holt.Node
---@param most integer Take the first so many queues, and as many more of those that had a failure.
---@return holt.JobCounts[]
local function overview(node, most)
  local found, list, by_name = core.queue_figures(node, most), {}, {}
  local idle = found[1] and node.backend.idle_workers(node)
  for i, figures in ipairs(found) do
    list[i] = counts_of(figures)
    list[i].name, list[i].letters, by_name[figures.name] = figures.name, figures.letters, list[i]
    list[i].idle_workers = idle and (idle[figures.name] or 0)
  end
  for _, holder in ipairs(found) do
    for name in pairs(holder.letters) do
      if by_name[name] then
        add_letters(by_name[name], name, holder)
      end
    end
  end
  return tables.sort_by(list, "name")
end

---@param node holt.Node
---@return holt.JobCounts[]|nil
---@return holt.Error? err
function M.queues(node)
  return try(overview, node, ALL)
end

---The overview for `node:status` and the monitor: it has a bound, and its errors are short and UTF-8. A client holds no queues.
---@param node holt.Node
---@return holt.JobCounts[]
function M.brief(node)
  local list = node.backend.holds_state(node) and overview(node, BRIEF_QUEUES) or {}
  for _, counts in ipairs(list) do
    local text = counts.last_error and show.utf8(counts.last_error)
    local past = text and utf8.offset(text, BRIEF_CHARACTERS + 1)
    counts.letters, counts.paused_tenants = nil, nil
    counts.last_error = text and past and past <= #text and text:sub(1, past - 1) .. "…" or text
  end
  return list
end

--- Jobs ---------------------------------------------------------------------------------------------------------------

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

-- The oldest dead letter of the queue `name` with this id in `holder`, whose index leads to another job with the same id.
---@param node holt.Node
---@param holder string
---@param name string
---@param id string|integer
---@return holt.StoredJob|nil
local function scan_letters(node, holder, name, id)
  local view <close> = must(core.queue_view(node, holder))
  repeat
    local page = view and view:jobs(PAGE_BYTES)
    for _, job in ipairs(page or {}) do
      if job.id == id and job.from == name then
        return job
      end
    end
  until not page
end

-- The dead letter of the queue `name` that has this id, and the queue that holds it. Letters have numbers of that queue.
---@param node holt.Node
---@param name string
---@param id string|integer
---@return holt.StoredJob|nil
---@return string? holder
local function find_letter(node, name, id)
  for _, holder in ipairs(type(id) == "string" and core.queue_figures(node, ALL, name) or {}) do
    local letter = must(core.queue_job(node, holder.name, NO_NUMBER, id --[[@as string]]))
    if letter and letter.from ~= name then
      letter = scan_letters(node, holder.name, name, id)
    end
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
  return find_letter(node, name, id)
end

---@param ms? integer
---@return number? seconds
local function seconds(ms)
  return ms and ms / 1000
end

-- What users see of a job, but for its body. `holder`: it is a dead letter in that queue.
---@param job holt.StoredJob
---@param name string
---@param holder? string
---@param now number The cluster's time of day.
---@return holt.JobInfo
local function info_of(job, name, holder, now)
  local last = job.history and job.history[#job.history]
  return {
    id = job.id or tostring(job.number),
    number = job.number,
    queue = holder or name,
    state = holder and "dead" or job.state,
    priority = job.priority,
    attempts = job.attempts,
    key = job.key,
    tenant = job.tenant,
    reply = job.reply,
    error = job.error,
    traceback = job.traceback,
    from = job.from,
    age = seconds(job.age_ms),
    delay = seconds(job.delay_ms),
    at = seconds(job.at_ms),
    lease = seconds(job.lease_ms),
    holder = last and last.is_running and (last.worker and ("%s/%s"):format(last.node or "", last.worker) or last.node) or nil,
    history = contents.history_of(job, now, true),
  }
end

-- As `failing` of the counts.
---@param job holt.StoredJob
---@return boolean
local function is_failing(job)
  return not job.from and (job.error ~= nil or job.attempts > (job.state == "leased" and 1 or 0))
end

local Views = {}

---@param views { view: holt.QueueView, holder?: string }[]
function Views.__close(views)
  for _, source in ipairs(views) do
    source.view:close()
  end
end

---The jobs in a state, or those that are in the queue, as they are now.
---@param node holt.Node
---@param name string
---@param state? string
---@return fun(): holt.JobInfo|nil, string|nil next_job Gives a job and its encoded body.
---@return table views A value to be closed.
local function walk(node, name, state)
  local views = setmetatable({}, Views)
  if state == "dead" then
    for _, holder in ipairs(core.queue_figures(node, ALL, name)) do
      local view = must(core.queue_view(node, holder.name))
      views[#views + 1] = view and { view = view, holder = holder.name }
    end
  else
    local view = must(core.queue_view(node, name, state ~= "failing" and state or nil))
    views[1] = view and { view = view }
  end
  local place, page, at = 1, {}, 0
  return function()
    while views[place] do
      local source, job = views[place], page[at + 1]
      at = at + 1
      if not job then
        local more = source.view:jobs(PAGE_BYTES)
        if not more then
          source.view:close()
          place = place + 1
        end
        page, at = more or {}, 0
      elseif (not source.holder or job.from == name) and (state ~= "failing" or is_failing(job)) then
        return info_of(job, name, source.holder, clock.now(node)), job.bytes
      end
    end
    return nil
  end, views
end

--- Steering -----------------------------------------------------------------------------------------------------------

---@param node holt.Node
---@param name string
---@param deadline number
---@return holt.Box
local function raw_box(node, name, deadline)
  return core.object_new(node, object.number("queue"), name, "", RAW, RAW, math.max(0, deadline - core.now()))
end

-- Remove a dead letter from the queue `holder`, and free its id in its original queue if this node may write to that.
---@param node holt.Node
---@param holder string
---@param letter holt.StoredJob
---@param deadline number
---@param keeps_id? boolean
---@return boolean|nil done
---@return holt.Error? err
local function cancel_letter(node, holder, letter, deadline, keeps_id)
  local boxes, ops = { raw_box(node, holder, deadline) }, { 1, OP.cancel, false, false, { letter.number, "" } }
  if letter.id and letter.from ~= holder and not keeps_id then
    boxes[2], ops = raw_box(node, letter.from, deadline), lists.joined(ops, { 2, OP.remember, false, false, { 0, 0, letter.id } })
  end
  local ok, done = object.submit(node, deadline, false, boxes, {}, ops)
  if not ok and boxes[2] and NOT_FOR_ORIGIN[done.code] then
    return cancel_letter(node, holder, letter, deadline, true)
  end
  return object.applied(function(_, _, all)
    return all[1]
  end, nil, ok, done)
end

-- Run `cancel` or `promote` on the queue `name`, whatever its codec. A cancel that finds no job removes its dead letter.
---@param node holt.Node
---@param name string
---@param op integer
---@param id string|integer
---@param timeout number
---@param keeps_id? boolean
---@return boolean|nil done
---@return holt.Error? err
local function steer(node, name, op, id, timeout, keeps_id)
  local deadline = core.now() + timeout
  local function shape(_, _, done)
    if done[1] or op ~= OP.cancel then
      return done[1]
    end
    local letter, holder = try(find_letter, node, name, id)
    if letter then
      return cancel_letter(node, holder, letter, core.now() + timeout, keeps_id)
    elseif holder then
      return nil, holder
    end
    return false
  end
  local job
  if op == OP.cancel and not keeps_id then
    node.backend.limit_read(name, timeout)
    job = core.queue_job(node, name, M.address(id))
  end
  if job and job.from then
    return cancel_letter(node, name, job, deadline, keeps_id)
  end
  local ok, done = object.submit(node, deadline, false, { raw_box(node, name, deadline) }, {}, { 1, op, false, false, { M.address(id) } })
  return object.applied(shape, nil, ok, done)
end

-- Move a letter from the queue `name` to its origin in one command, unless `name` has changed since `revision`.
---@param node holt.Node
---@param name string
---@param revision integer
---@param letter holt.StoredJob
---@param deadline number
---@return integer|nil count
---@return holt.Error? err
local function send_back(node, name, revision, letter, deadline)
  local _ <close> = quota.use_reserve() -- to the quota, the move looks like a new job
  local boxes = { raw_box(node, name, deadline), raw_box(node, letter.from, deadline) }
  local job = { priority = letter.priority, key = letter.key, id = letter.id, error = letter.error, traceback = letter.traceback,
    tenant = letter.tenant }
  local now = clock.now(node)
  local put_back, args = contents.put_back(job, 4, now)
  local ops = { 1, OP.cancel, false, false, { letter.number, "" }, 2, put_back, false, letter.bytes, args }
  for _, attempt in ipairs(contents.history_of(letter, now) or {}) do
    table.move({ 2, OP.recall, false, false, contents.recall(attempt, now) }, 1, 5, #ops + 1, ops)
  end
  local ok, done = object.submit(node, deadline, false, boxes, { 1, object.IF.unchanged, false, false, revision }, ops)
  return object.applied(function(_, is_moved)
    return is_moved and 1 or 0
  end, nil, ok, done)
end

---Put one dead letter back into its original queue: one that is in the queue `name`, or from it. Gives 1; or 0 if there is no such
---letter, a worker has it, or its original queue does not exist. Raises the error of a reader.
---@param node holt.Node
---@param name string
---@param id string|integer
---@param from table<string, true>|nil Only if it is from one of these queues.
---@param timeout number
---@return integer|nil count
---@return holt.Error? err
function M.retry(node, name, id, from, timeout)
  local deadline = core.now() + timeout
  repeat
    must(core.cluster_wait(node, "barrier", math.max(0, deadline - core.now())))
    local revisions = {} -- first: the letter must be no older than its queue's revision
    for _, found in ipairs(must(core.cluster_objects(node))) do
      revisions[found.name] = found.kind == "queue" and found.revision or nil
    end
    local letter, holder = M.locate(node, name, id)
    holder = holder or name
    if letter and letter.from and not revisions[letter.from] then
      must(core.cluster_objects(node, letter.from, true)) -- a client is told if it may not read the origin
    end
    if not (letter and letter.state == "ready" and revisions[letter.from] and revisions[holder]) or letter.from == holder
      or from and not from[letter.from] then
      return 0
    end
    local count, problem = send_back(node, holder, revisions[holder], letter, deadline)
    if count ~= 0 then
      return count, problem
    end
  until core.now() >= deadline
  return errors.fail("contended", ("queue '%s' changed during each attempt to move the dead letter; try again"):format(name))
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

-- Do what the options of a read ask for. Gives the queue's figures once this member has the state, or nil and the error.
---@param queue holt.Queue
---@param method string
---@param opts? table
---@return holt.QueueFigures|nil
---@return any err
local function prepare(queue, method, opts)
  return object.read(queue, method, opts, core.object_jobs, queue[1])
end

-- Give a job its body. Raises the error of the codec, unless the caller takes the bytes instead.
---@param queue holt.Queue
---@param opts { or_bytes?: boolean }
---@param job holt.JobInfo|nil
---@param bytes? string
---@return holt.JobInfo|nil
local function with_body(queue, opts, job, bytes)
  if job then
    local ok, body = core.object_decode(queue[1], bytes --[[@as string]])
    if not ok then
      body = opts.or_bytes and bytes or error(body, 0)
    end
    job.body = body
  end
  return job
end

---Add these methods to a class of queues.
---@param Queue table
function M.extend(Queue)
  ---@param id string|integer
  ---@param opts? holt.JobReadOptions
  ---@return holt.JobInfo|nil
  ---@return holt.Error? err
  function Queue:get(id, opts)
    M.check_id("queue:get", id)
    opts = options.check("queue:get", opts, GET_RULES)
    local figures, err = prepare(self, "get", { linearizable = opts.linearizable, timeout = opts.timeout })
    if not figures then
      return nil, err
    end
    return try(function()
      local job, holder = M.locate(self.node, self.name, id)
      return job and with_body(self, opts, info_of(job, self.name, holder, clock.now(self.node)), job.bytes)
    end)
  end

  ---@param opts? holt.JobListOptions
  ---@return fun(): holt.JobInfo|nil iterator
  ---@return nil state
  ---@return table control
  function Queue:jobs(opts)
    opts = options.check("queue:jobs", opts, JOBS_RULES)
    must(prepare(self, "jobs", { linearizable = opts.linearizable, timeout = opts.timeout }))
    local next_job, views = walk(self.node, self.name, opts.state)
    return loop.over(function()
      return with_body(self, opts, next_job())
    end, views)
  end

  ---@param key string
  ---@return integer|nil number
  ---@return holt.Error? err
  function Queue:first_of(key)
    arguments.expect("queue:first_of", key, "string")
    local number, err = core.queue_first_of_key(self.node, self.name, key)
    return number or nil, err
  end

  ---@param id string
  ---@return number|nil seconds
  ---@return holt.Error? err
  function Queue:remembers(id)
    arguments.expect("queue:remembers", id, "string")
    local left_ms, err = core.queue_remembers(self.node, self.name, id)
    return seconds(left_ms), err
  end

  ---@param opts? holt.CountOptions
  ---@return holt.JobCounts|nil
  ---@return holt.Error? err
  function Queue:counts(opts)
    opts = options.check("queue:counts", opts, COUNTS_RULES)
    if opts.tenant then
      tenants.check("queue:counts", opts.tenant)
    end
    local figures, err = prepare(self, "counts", { linearizable = opts.linearizable, timeout = opts.timeout })
    if not figures then
      return nil, err
    elseif opts.tenant and not figures.stamp then
      return object.fail(self, "wrong_version", "a member runs an older holt, which has no tenants; update that member")
    elseif opts.tenant then
      local own, failure = core.queue_tenant(self.node, self.name, opts.tenant)
      if not own then
        return nil, failure
      end
      own.resumes_in, own.pause_ms, own.is_queue_paused = seconds(own.pause_ms), nil, figures.is_paused or nil
      return own
    end
    local counts, holders, problem = counts_of(figures), try(core.queue_figures, self.node, ALL, self.name)
    if not holders then
      return nil, problem
    end
    for _, holder in ipairs(holders) do
      add_letters(counts, self.name, holder)
    end
    return counts
  end

  for _, method in ipairs({ "cancel", "promote" }) do
    Queue[method] = function(self, id, opts)
      M.check_id("queue:" .. method, id)
      opts = options.check("queue:" .. method, opts, STEER_RULES[method])
      if self.closed then
        return object.fail(self, "closed", "this handle is closed")
      end
      return steer(self.node, self.name, OP[method], id, opts.timeout or core.patience(self.timeout), opts.keep_origin)
    end
  end
end

return M
