--- Lists of runs by state, tenant and prefix: the loop `workflow:runs`, and `workflow:page`.
--
-- Open runs come from the indexes of their queue, one list of jobs after the other. Ended runs come from ended.lua, where list 1
-- is sorted by id, and list 2 by time. A cursor is the state, the number of the list, and the position in that list, joined by dots.
-- A client has its member read each page (server.lua). If the member denies it a page of open runs, it reads the objects itself.
-- @module holt.workflow.admin.listing
local arguments = require("holt.util.arguments")
local ask = require("holt.backend.client.ask")
local ended = require("holt.workflow.admin.ended")
local errors = require("holt.errors")
local hex = require("holt.hex")
local job_listing = require("holt.jobs.listing")
local lists = require("holt.util.lists")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local tenants = require("holt.jobs.tenants")

local M = {}

---What a list can be limited to.
M.FILTERS = { "running", "waiting", "stuck", "failing", "done", "failed", "canceled", "ended" }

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
local PAGE_RUNS = 100
local RUNS_RULES = tables.merged(object.READ_RULES, { state = { "string", values = M.FILTERS }, tenant = { "string" },
  prefix = { "string" }, since = { "seconds" }, before = { "seconds" } })
local PAGE_RULES = tables.merged(RUNS_RULES, { after = { "string" }, limit = { "integer", min = 1 } })
local NO_CURSOR = "'after' is not the cursor of a page with this state; give the `cursor` of the previous page, and the same state"

function M.refuse_cursor()
  error(errors.new("invalid", NO_CURSOR), 0)
end

---The options that read one list of jobs.
---@param list string
---@param opts { tenant?: string, prefix?: string, linearizable?: boolean, timeout?: number }
---@return holt.JobPageOptions
function M.job_options(list, opts)
  local state = list ~= "live" and list or nil
  return { state = state, tenant = opts.tenant, prefix = opts.prefix, linearizable = opts.linearizable, timeout = opts.timeout }
end

---@param opts holt.RunListOptions
---@return boolean
function M.is_of_ended(opts)
  return ended.STATES[opts.state] ~= nil
end

---@param opts holt.RunListOptions
---@return string|nil
function M.problem(opts)
  if ended.is_by_time(opts) and not M.is_of_ended(opts) then
    return "a time selects among ended runs; also give the state ended, done, failed or canceled"
  end
end

-- Nil at a member, and if the member denies the request. Raises any other error.
---@param self holt.workflow.Store
---@param timeout? number
---@param question string
---@return any answer
---@return holt.Error? denial
local function ask_member(self, timeout, question, ...)
  if self.node.backend.reads_locally then
    return nil
  end
  local answer, err = ask.call(self.node, timeout or self.node.cluster_settings.request_timeout, question, self.name, ...)
  if err and err.code ~= "denied" then
    error(err, 0)
  end
  return answer, err
end

---@param self holt.workflow.Store
---@param id string
---@return integer|nil
local function version_of(self, id)
  local run = store.load(self, id)
  return run and run.version
end

---@param self holt.workflow.Store
---@param ids string[] Of open runs.
---@return table<string, integer> versions By id.
function M.versions(self, ids)
  local versions = ask_member(self, nil, "runs.versions", ids)
  if versions then
    return versions
  end
  versions = {}
  for _, id in ipairs(ids) do
    versions[id] = version_of(self, id)
  end
  return versions
end

---@param job holt.JobInfo
---@param version? integer
---@return holt.RunSummary
local function summary_of(job, version)
  return { id = job.id, state = M.STATES[job.state], tenant = job.tenant, started = job.body, error = job.error, version = version }
end

--- Loops --------------------------------------------------------------------------------------------------------------

---@param self holt.workflow.Store
---@param opts holt.RunListOptions
---@return fun(): holt.RunSummary|nil
local function open_runs(self, opts)
  local loops, place = {}, 1
  for i, list in ipairs(JOB_LISTS[opts.state or "open"]) do
    loops[i] = self.jobs:jobs(M.job_options(list, i == 1 and opts or { tenant = opts.tenant, prefix = opts.prefix }))
  end
  local batch_max = self.node.backend.reads_locally and 1 or PAGE_RUNS
  local batch, versions, at = {}, {}, 0
  local function read_batch()
    batch, at = {}, 0
    while loops[place] and #batch < at + batch_max do
      local asked = place
      local job = loops[asked]() -- It may wait, while another task calls this iterator.
      batch[#batch + 1] = job
      place = job and place or math.max(place, asked + 1)
    end
    versions = batch[1] and M.versions(self, lists.pluck(batch, "id")) or {}
  end
  return function()
    if at >= #batch then
      read_batch()
    end
    at = at + 1
    return batch[at] and summary_of(batch[at], versions[batch[at].id])
  end
end

---@param self holt.workflow.Store
---@param opts holt.RunListOptions
---@return fun(): holt.RunSummary|nil
local function ended_runs(self, opts)
  if self.node.backend.reads_locally then
    local next_run = ended.runs(self, opts)
    return function() return (next_run()) end
  end
  local page, at = M.read_page(self, opts --[[@as holt.RunPageOptions]], math.huge), 0
  return function()
    if at == #page.runs and page.has_more then
      page, at = M.read_page(self, tables.merged(opts, { after = page.cursor, linearizable = false }), math.huge), 0
    end
    at = at + 1
    return page.runs[at]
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
    add(filling, summary_of(job, version_of(self, job.id)))
    return is_full(filling)
  end
  for place = first, #JOB_LISTS[state] do
    local reading = M.job_options(JOB_LISTS[state][place], opts)
    reading.after, reading.limit = position, math.max(1, filling.runs_left)
    if is_full(filling) then
      local rest = job_listing.read_page(self.jobs, reading)
      page.has_more = rest.jobs[1] ~= nil or rest.has_more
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
---@param place integer
---@param digits? string Of a position.
local function fill_with_ended(self, opts, filling, place, digits)
  local after = digits and (hex.decode(digits) or M.refuse_cursor())
  local pace = loop.pacer()
  for run, position in ended.runs(self, opts, after) do
    if is_full(filling) then
      filling.page.has_more = true
      return
    end
    add(filling, run)
    filling.page.cursor = ("%s.%d.%s"):format(opts.state, place, hex.encode(position --[[@as string]]))
    pace()
  end
end

-- False: this node has to read for itself. One answer has a limited size, so a large page takes several.
---@param self holt.workflow.Store
---@param opts holt.RunPageOptions
---@param filling holt.workflow.Filling
---@return boolean
local function fill_by_member(self, opts, filling)
  if self.node.backend.reads_locally then
    return false
  end
  must(object.prepare(self.runs, opts))
  local page, selection = filling.page, tables.merged(opts, { linearizable = false })
  selection.stale = nil -- A member of 0.9.0 refuses this option and the next.
  selection.try = nil
  local is_scan = opts.prefix and not M.is_of_ended(opts) -- Its cost is bounded only for one answer.
  repeat
    selection.after, selection.limit = page.cursor, filling.runs_left
    local found, denial = ask_member(self, opts.timeout, "runs.page", selection, filling.bytes_left)
    if denial and M.is_of_ended(opts) then
      error(denial, 0)
    elseif not found then
      return page.runs[1] ~= nil
    end
    for _, run in ipairs(found.runs) do
      add(filling, run)
    end
    page.has_more, page.cursor = found.has_more, found.cursor
  until is_scan or is_full(filling) or not page.has_more
  return true
end

---Read one page, or raise an error table.
---@param self holt.workflow.Store
---@param opts holt.RunPageOptions
---@param bytes_max number The run whose id and error pass it is the last of the page.
---@return holt.RunPage
function M.read_page(self, opts, bytes_max)
  local state = opts.state or "open"
  local job_lists = JOB_LISTS[state]
  local digit, position = (opts.after or ""):match("^%s*" .. state .. "%.([12])%.(%S+)%s*$")
  local place = digit == "2" and 2 or 1
  local ended_place = ended.is_by_time(opts) and 2 or 1
  local has_list = place == ended_place
  if job_lists then
    has_list = job_lists[place] ~= nil
  end
  if opts.after and not (position and has_list) then
    M.refuse_cursor()
  end
  local page = { runs = {}, has_more = false, cursor = opts.after }
  local filling = { page = page, runs_left = opts.limit or PAGE_RUNS, bytes_left = bytes_max }
  if fill_by_member(self, opts, filling) then
    return page
  elseif job_lists then
    fill_with_open(self, opts, filling, place, position)
  else
    fill_with_ended(self, opts, filling, ended_place, position)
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
  arguments.refuse_if(call, M.problem(opts))
  return opts
end

---@param opts any
---@return holt.RunPageOptions
function M.check_page(opts)
  return M.check("workflow:page", opts, PAGE_RULES)
end

---@param self holt.workflow.Handle
---@param opts? holt.RunListOptions
---@return fun(): holt.RunSummary|nil
function M.runs(self, opts)
  opts = M.check("workflow:runs", opts, RUNS_RULES)
  local is_open = JOB_LISTS[opts.state or "open"] ~= nil
  return store.read_for_script(self.store, "runs", opts, is_open and open_runs or ended_runs)
end

---@param self holt.workflow.Handle
---@param opts? holt.RunPageOptions
---@return holt.RunPage|nil
---@return holt.Error? err
function M.page(self, opts)
  return store.read_for_script(self.store, "page", M.check_page(opts), M.read_page, math.huge)
end

return M
