--- The counts of jobs: of one queue or tenant, of all queues, and of those that the monitor shows.
-- @module holt.jobs.counts
local core = require("holt.core")
local lookup = require("holt.jobs.lookup")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local show = require("holt.util.show")
local tables = require("holt.util.tables")
local tenants = require("holt.jobs.tenants")

local M = {}

local BRIEF_QUEUES, BRIEF_CHARACTERS = 1000, 200
local ALL = math.maxinteger

---The states of a job. A dead job is a dead letter in another queue.
M.STATES = { "ready", "leased", "delayed", "waiting", "dead" }

---Seconds after which ready jobs that are not reserved count as without a worker.
M.UNATTENDED = 15

local COUNTS_RULES = tables.merged(object.READ_RULES, { tenant = { "string" } })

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
  return lookup.try(overview, node, ALL)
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

---@param self holt.Queue
---@param opts? holt.CountOptions
---@return holt.JobCounts|nil
---@return holt.Error? err
function M.counts(self, opts)
  opts = options.check("queue:counts", opts, COUNTS_RULES)
  if opts.tenant then
    tenants.check("queue:counts", opts.tenant)
  end
  local figures, err = lookup.prepare(self, "counts", opts)
  if not figures then
    return nil, err
  elseif opts.tenant and not figures.stamp then
    return object.fail(self, "wrong_version", "a member runs an older holt, which has no tenants; update that member")
  elseif opts.tenant then
    local own, failure = core.queue_tenant(self.node, self.name, opts.tenant)
    if not own then
      return nil, failure
    end
    own.resumes_in, own.pause_ms, own.is_queue_paused = lookup.seconds(own.pause_ms), nil, figures.is_paused or nil
    return own
  end
  local counts, holders, problem = counts_of(figures), lookup.try(core.queue_figures, self.node, ALL, self.name)
  if not holders then
    return nil, problem
  end
  for _, holder in ipairs(holders) do
    add_letters(counts, self.name, holder)
  end
  return counts
end

return M
