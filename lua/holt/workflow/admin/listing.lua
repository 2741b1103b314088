--- Lists of runs by state and tenant: the loop `workflow:runs`, and `workflow:page`.
--
-- Open runs come from the indexes of their queue, one list of jobs after the other. Ended runs come from the map, in the order of
-- their ids. A cursor is the state, the number of the list, and the position in that list, joined by dots.
-- @module holt.workflow.admin.listing
local core = require("holt.core")
local errors = require("holt.errors")
local hex = require("holt.hex")
local job_listing = require("holt.jobs.listing")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local tenants = require("holt.jobs.tenants")

local M = {}

---What a list can be limited to.
M.FILTERS = { "running", "waiting", "stuck", "failing", "done", "failed", "canceled" }

---The state of an open run, by the state of its job.
M.STATES = { ready = "running", leased = "running", delayed = "waiting", waiting = "waiting", dead = "stuck" }

-- The list "live" has all jobs but the dead letters. A job keeps its place in it when its state changes.
local JOB_LISTS = {
  open = { "dead", "live" },
  running = { "leased", "ready" },
  waiting = { "delayed", "waiting" },
  stuck = { "dead" },
  failing = { "failing" },
}
local PAGE_RUNS, READ_ENTRIES = 100, 256
local RUNS_RULES = tables.merged(object.READ_RULES, { state = { "string", values = M.FILTERS }, tenant = { "string" } })
local PAGE_RULES = tables.merged(RUNS_RULES, { after = { "string" }, limit = { "integer", min = 1 } })
local NO_CURSOR = "'after' is not the cursor of a page with this state; give the `cursor` of the previous page, and the same state"

function M.refuse_cursor()
  error(errors.new("invalid", NO_CURSOR), 0)
end

---The options that read one list of jobs.
---@param list string
---@param opts { tenant?: string, linearizable?: boolean, timeout?: number }
---@return holt.JobPageOptions
function M.job_options(list, opts)
  return { state = list ~= "live" and list or nil, tenant = opts.tenant, linearizable = opts.linearizable, timeout = opts.timeout }
end

---@param self holt.workflow.Store
---@param job holt.JobInfo
---@return holt.RunSummary
local function summary_of(self, job)
  local run = store.load(self, job.id)
  return { id = job.id, state = M.STATES[job.state], tenant = job.tenant, started = job.body, error = job.error,
    version = run and run.version }
end

--- Loops --------------------------------------------------------------------------------------------------------------

---@param self holt.workflow.Store
---@param opts holt.RunListOptions
---@return fun(): holt.RunSummary|nil
local function open_runs(self, opts)
  local loops, place = {}, 1
  for i, list in ipairs(JOB_LISTS[opts.state or "open"]) do
    loops[i] = self.jobs:jobs(M.job_options(list, i == 1 and opts or { tenant = opts.tenant }))
  end
  return function()
    while loops[place] do
      local job = loops[place]()
      if job then
        return summary_of(self, job)
      end
      place = place + 1
    end
  end
end

-- It reads the map in pages, so a loop that is left holds nothing.
---@param self holt.workflow.Store
---@param opts holt.RunListOptions
---@param after? string An id.
---@param yields? boolean Other tasks run between two pages.
---@return fun(): holt.RunSummary|nil
local function ended_runs(self, opts, after, yields)
  local prefix = store.prefix_of(opts.state)
  local range = { prefix = prefix, limit = READ_ENTRIES, after = after and prefix .. after, timeout = opts.timeout }
  local page, at = must(self.runs:page(tables.merged(range, { linearizable = opts.linearizable }))), 0
  local function next_entry()
    if at == #page.entries and page.has_more then
      if yields then
        core.sleep(0)
      end
      range.after = page.entries[at].key
      page, at = must(self.runs:page(range)), 0
    end
    at = at + 1
    return page.entries[at]
  end
  return function()
    for entry in next_entry do
      local head = entry.value
      local is_of_tenant = not opts.tenant or head.tenant == opts.tenant
      if head.state == opts.state and is_of_tenant then
        return { id = entry.key:sub(#prefix + 1), state = head.state, tenant = head.tenant, started = head.started, ended = head.ended,
          error = head.error, version = head.version }
      end
    end
  end
end

--- Pages --------------------------------------------------------------------------------------------------------------

---A page while it is filled.
---@class holt.workflow.Filling
---@field page holt.RunPage
---@field runs_left integer
---@field bytes_left number Of ids and errors.

---@param filling holt.workflow.Filling
---@return boolean
local function is_full(filling)
  return filling.runs_left <= 0 or filling.bytes_left < 0
end

---@param filling holt.workflow.Filling
---@param run holt.RunSummary
local function add(filling, run)
  table.insert(filling.page.runs, run)
  filling.runs_left = filling.runs_left - 1
  filling.bytes_left = filling.bytes_left - #run.id - #(run.error or "")
end

---@param self holt.workflow.Store
---@param opts holt.RunPageOptions
---@param filling holt.workflow.Filling
---@param first integer The list to begin with.
---@param position? string In that list.
local function fill_with_open(self, opts, filling, first, position)
  local state, page = opts.state or "open", filling.page
  local function take(job)
    add(filling, summary_of(self, job))
    return is_full(filling)
  end
  for place = first, #JOB_LISTS[state] do
    local reading = M.job_options(JOB_LISTS[state][place], opts)
    reading.after, reading.limit = position, math.max(1, filling.runs_left)
    if is_full(filling) then
      page.has_more = job_listing.read_page(self.jobs, reading).jobs[1] ~= nil
    else
      local found = job_listing.read_page(self.jobs, reading, take)
      page.has_more = found.has_more
      page.cursor = found.cursor and ("%s.%d.%s"):format(state, place, found.cursor) or page.cursor
    end
    if page.has_more then
      return
    end
    position = nil
  end
end

---@param self holt.workflow.Store
---@param opts holt.RunPageOptions
---@param filling holt.workflow.Filling
---@param position? string
local function fill_with_ended(self, opts, filling, position)
  local after = position and (hex.decode(position) or M.refuse_cursor())
  for run in ended_runs(self, opts, after, true) do
    if is_full(filling) then
      filling.page.has_more = true
      return
    end
    add(filling, run)
    filling.page.cursor = ("%s.1.%s"):format(opts.state, hex.encode(run.id))
  end
end

---Read one page, or raise an error table. A page of open runs from a member of release 0.3 has no cursor.
---@param self holt.workflow.Store
---@param opts holt.RunPageOptions
---@param bytes_max number The run whose id and error pass it is the last of the page.
---@return holt.RunPage
function M.read_page(self, opts, bytes_max)
  local state = opts.state or "open"
  local job_lists = JOB_LISTS[state]
  local digit, position = (opts.after or ""):match("^%s*" .. state .. "%.([12])%.(%S+)%s*$")
  local place = digit == "2" and 2 or 1
  local has_list = place == 1 or job_lists and job_lists[place]
  if opts.after and not (position and has_list) then
    M.refuse_cursor()
  end
  local page = { runs = {}, has_more = false, cursor = opts.after }
  local filling = { page = page, runs_left = opts.limit or PAGE_RUNS, bytes_left = bytes_max }
  if job_lists then
    fill_with_open(self, opts, filling, place, position)
  else
    fill_with_ended(self, opts, filling, position)
  end
  return page
end

--- Methods ------------------------------------------------------------------------------------------------------------

---Check options that may name a tenant.
---@param call string
---@param opts any
---@param rules table
---@return table
function M.check(call, opts, rules)
  opts = options.check(call, opts, rules)
  if opts.tenant then
    tenants.check(call, opts.tenant)
  end
  return opts
end

---@param self holt.workflow.Handle
---@param opts? holt.RunListOptions
---@return fun(): holt.RunSummary|nil
function M.runs(self, opts)
  opts = M.check("workflow:runs", opts, RUNS_RULES)
  if JOB_LISTS[opts.state or "open"] then
    return open_runs(self.store, opts)
  end
  return ended_runs(self.store, opts)
end

---@param self holt.workflow.Handle
---@param opts? holt.RunPageOptions
---@return holt.RunPage|nil
---@return holt.Error? err
function M.page(self, opts)
  opts = M.check("workflow:page", opts, PAGE_RULES)
  local page, err = object.caught(pcall(M.read_page, self.store, opts, math.huge))
  if page and page.has_more and not page.cursor then
    return errors.fail("wrong_version", job_listing.NO_PAGES)
  end
  return page, err
end

return M
