--- The counts of jobs: of one queue or tenant, of all queues, and of those that the monitor shows.
-- @module holt.jobs.counts
local core = require("holt.core")
local lists = require("holt.util.lists")
local lookup = require("holt.jobs.lookup")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local show = require("holt.util.show")
local tables = require("holt.util.tables")
local tenants = require("holt.jobs.tenants")

local M = {}

local IDLE_MAX = 1000 -- queues without work that the monitor shows
local PAGE_QUEUES = 100 -- of `each_page`
local ERROR_CHARACTERS = 200 -- of the last error, in the monitor
local ALL = math.maxinteger

---The states of a job. A dead job is a dead letter in another queue.
M.STATES = { "ready", "leased", "delayed", "waiting", "dead" }

---Seconds after which ready jobs that are not reserved count as without a worker.
M.UNATTENDED = 15

local COUNTS_RULES = tables.merged(object.READ_RULES, { tenant = { "string" } })

---@param figures holt.QueueFigures
---@return holt.JobCounts
local function counts_of(figures)
  local failed = figures.failed
  local paused = lists.pluck(figures.paused_tenants or {}, "tenant")
  return {
    ready = figures.ready,
    leased = figures.leased,
    delayed = figures.delayed,
    waiting = figures.waiting,
    dead = figures.outside_letters or 0,
    failing = figures.failing,
    failures = figures.failures,
    max_jobs = figures.max_jobs,
    refusals = figures.refusals,
    finished = figures.finished,
    waits = { count = figures.waits, seconds = figures.waited_ms / 1000 },
    runs = { count = figures.runs, seconds = figures.ran_ms / 1000 },
    unattended = figures.unattended_ms / 1000,
    oldest = figures.age_ms / 1000,
    oldest_ready = lookup.seconds(figures.ready_age_ms),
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
---@param idle_max integer How many queues without jobs and dead letters to take.
---@param prefix? string
---@return holt.JobCounts[]
local function overview(node, idle_max, prefix)
  local found, list, by_name = core.queue_figures(node, idle_max, nil, prefix), {}, {}
  for i, figures in ipairs(found) do
    list[i] = counts_of(figures)
    list[i].name, list[i].letters, by_name[figures.name] = figures.name, figures.letters, list[i]
    list[i].idle_workers = node.backend.idle_workers(node, figures.name)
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
---@param prefix? string Only the queues whose names begin so.
---@return holt.JobCounts[]|nil
---@return holt.Error? err
function M.queues(node, prefix)
  return object.catch(overview, node, ALL, prefix)
end

---@param text string
---@return string
local function shortened(text)
  text = show.utf8(text)
  local past = utf8.offset(text, ERROR_CHARACTERS + 1)
  if past and past <= #text then
    return text:sub(1, past - 1) .. "…"
  end
  return text
end

---The overview for `node:status` and the monitor: every queue that has jobs or dead letters, and the idle queues that had jobs last.
---Its errors are short and UTF-8. A client holds no queues.
---@param node holt.Node
---@return holt.JobCounts[]
function M.brief(node)
  local list = node.backend.holds_state(node) and overview(node, IDLE_MAX) or {}
  for _, counts in ipairs(list) do
    counts.letters, counts.paused_tenants = nil, nil
    counts.last_error = counts.last_error and shortened(counts.last_error)
  end
  return list
end

---The queues that hold dead letters of the queue `name`, each with `name` and `letters`. Raises the error of a reader.
---@param node holt.Node
---@param name string
---@return holt.QueueFigures[]
function M.holders(node, name)
  return core.queue_figures(node, ALL, name)
end

---The number of dead letters in a queue, by their original queue. Raises the error of a reader.
---@param queue holt.Queue
---@return table<string, integer>
function M.letters(queue)
  return must(core.object_jobs(queue[1])).letters
end

---@param node holt.Node
---@param name string
---@param figures holt.QueueFigures
---@return holt.JobCounts
local function of_queue(node, name, figures)
  local counts = counts_of(figures)
  for _, holder in ipairs(M.holders(node, name)) do
    add_letters(counts, name, holder)
  end
  counts.dead = figures.dead or counts.dead -- At a client the holders are of a later moment than the figures.
  return counts
end

---@param node holt.Node
---@param name string
---@return holt.JobCounts|nil counts Nil if the queue is gone.
local function brief_of(node, name)
  local figures = core.queue_summary(node, name)
  if not figures then
    return nil
  end
  local counts = of_queue(node, name, figures)
  counts.name, counts.idle_workers = name, node.backend.idle_workers(node, name)
  counts.last_error = counts.last_error and shortened(counts.last_error)
  return counts
end

---Visit the queues of `brief` in pages, at a member. Other tasks run between two pages, and each page is read just before its visit.
---@param node holt.Node
---@param visit fun(page: holt.JobCounts[])
function M.each_page(node, visit)
  local names = core.queue_names(node, IDLE_MAX)
  table.sort(names)
  for first = 1, #names, PAGE_QUEUES do
    if first > 1 then
      core.sleep(0)
    end
    local page = {}
    for i = first, math.min(first + PAGE_QUEUES - 1, #names) do
      page[#page + 1] = brief_of(node, names[i])
    end
    visit(page)
  end
end

---@param queue holt.Queue
---@param figures holt.QueueFigures
---@param tenant string
---@return holt.JobCounts|nil
---@return holt.Error? err
local function of_tenant(queue, figures, tenant)
  local counts, err = core.queue_tenant(queue.node, queue.name, tenant)
  if not counts then
    return nil, err
  end
  counts.resumes_in, counts.pause_ms = lookup.seconds(counts.pause_ms), nil
  counts.is_queue_paused = figures.is_paused or nil
  return counts
end

---@param queue holt.Queue
---@param opts holt.CountOptions
---@return holt.JobCounts|nil
---@return holt.Error? err
local function read_counts(queue, opts)
  local figures, err = lookup.prepare(queue, opts)
  if not figures then
    return nil, err
  elseif opts.tenant then
    return of_tenant(queue, figures, opts.tenant)
  end
  return object.catch(of_queue, queue.node, queue.name, figures)
end

---@param self holt.Queue
---@param opts? holt.CountOptions
---@return holt.JobCounts|nil
---@return holt.Error? err
function M.counts(self, opts)
  opts = options.check("queue:counts", opts, COUNTS_RULES)
  if opts.tenant then
    tenants.check("queue:counts", opts.tenant)
  end
  return object.read_composed(self, "counts", opts, read_counts, self, opts)
end

return M
