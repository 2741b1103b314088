--- Lists of the jobs of a queue.
-- @module holt.jobs.listing
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local lookup = require("holt.jobs.lookup")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local options = require("holt.util.options")
local tables = require("holt.util.tables")

local M = {}

local PAGE_BYTES = 16 * 1024
local ALL = math.maxinteger

---What a list of jobs can be limited to: a state, or the failing jobs, which can be in several states.
M.FILTERS = { "ready", "leased", "delayed", "waiting", "dead", "failing" }

local JOBS_RULES = tables.merged(lookup.GET_RULES, { state = { "string", values = M.FILTERS } })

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
        return lookup.info_of(job, name, source.holder, clock.now(node)), job.bytes
      end
    end
    return nil
  end, views
end

---@param self holt.Queue
---@param opts? holt.JobListOptions
---@return fun(): holt.JobInfo|nil iterator
---@return nil state
---@return table control
function M.jobs(self, opts)
  opts = options.check("queue:jobs", opts, JOBS_RULES)
  must(lookup.prepare(self, "jobs", opts))
  local next_job, views = walk(self.node, self.name, opts.state)
  return loop.over(function()
    return lookup.with_body(self, opts, next_job())
  end, views)
end

return M
