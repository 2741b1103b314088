--- Acting on all open runs of a tenant or a state, page by page. Each run changes in a transaction of its own.
--
-- A pass reads the dead letters, and then the other jobs in the order of their numbers, which no change of state disturbs. It takes only
-- as many jobs from a list as the list had at first. So it ends although new runs start, and retried runs get stuck again.
-- A cancel first takes the runs that wait for their keys, because the end of the run before them would let them begin.
-- A cursor is the list, the number of jobs that are left to take, and the position, joined by dots.
-- @module holt.workflow.admin.selection
local concurrent = require("holt.script.concurrent")
local core = require("holt.core")
local errors = require("holt.errors")
local job_listing = require("holt.jobs.listing")
local listing = require("holt.workflow.admin.listing")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")

local M = {}

M.STATES = { "open", "running", "waiting", "stuck", "failing" }

local FIRST_LIST = { open = "dead", stuck = "dead", running = "live", waiting = "live", failing = "failing" }
local PAGE_JOBS, AT_ONCE = 256, 32
local CHECK_SECONDS = 2

---@class holt.workflow.Selection
---@field state string
---@field tenant? string
---@field timeout? number For each run.
---@field frees_keys? boolean `act` ends runs.
---@field check? fun(id: string) It may raise to refuse a run. It sees all runs of a call before any of them is changed. The first call of a
---pass by pages also shows it later pages: see `check_ahead`.
---@field act fun(id: string): boolean|nil, holt.Error? Returns whether it has changed the run.

---@class holt.workflow.Progress
---@field count integer Of the runs that were changed.
---@field has_more boolean
---@field cursor? string

---@param self holt.workflow.Store
---@param selection holt.workflow.Selection
---@param list string
---@return string cursor
local function start_of(self, selection, list)
  local counts = must(self.jobs:counts({ tenant = selection.tenant, linearizable = true, timeout = selection.timeout }))
  local size = counts[list] or counts.ready + counts.leased + counts.delayed + counts.waiting
  return ("%s.%d."):format(list, size)
end

-- The lists of a pass, in their order.
---@param selection holt.workflow.Selection
---@return string[]
local function lists_of(selection)
  local names = { FIRST_LIST[selection.state] }
  if selection.state == "open" then
    table.insert(names, "live")
  end
  if selection.frees_keys and (selection.state == "open" or selection.state == "waiting") then
    table.insert(names, 1, "waiting")
  end
  return names
end

-- The jobs after a cursor, and the cursor of the next page if there is one.
---@param self holt.workflow.Store
---@param selection holt.workflow.Selection
---@param cursor string
---@return holt.JobInfo[] jobs
---@return string? cursor
local function read(self, selection, cursor)
  local list, digits, position = cursor:match("^(%l+)%.(%d+)%.(.*)$")
  local left = digits and math.tointeger(tonumber(digits))
  local names = lists_of(selection)
  local place = lists.find(names, list)
  if not (left and place) then
    listing.refuse_cursor()
  end
  ---@cast left integer
  local reading = listing.job_options(list, selection)
  reading.after = position ~= "" and position or nil
  reading.limit = math.min(left, PAGE_JOBS)
  local page = left > 0 and job_listing.read_page(self.jobs, reading) or { jobs = {} }
  if page.has_more and left > #page.jobs then
    return page.jobs, ("%s.%d.%s"):format(list, left - #page.jobs, page.cursor)
  elseif list == "waiting" and not page.jobs[1] then
    return read(self, selection, start_of(self, selection, names[place + 1]))
  end
  return page.jobs, names[place + 1]
end

---@param state string
---@param job holt.JobInfo
---@return boolean
local function is_selected(state, job)
  return FIRST_LIST[state] ~= "live" or listing.STATES[job.state] == state
end

-- Call `f` for the selected runs among the jobs, several at once. After an error no further run is begun, and the error is raised.
---@param state string
---@param jobs holt.JobInfo[]
---@param f fun(id: string): boolean|nil, holt.Error?
---@param progress holt.workflow.Progress It counts the runs that `f` has changed.
local function for_each(state, jobs, f, progress)
  local at, failure = 0, nil
  local function act(id)
    local is_changed, err = object.caught(pcall(f, id))
    if is_changed then
      progress.count = progress.count + 1
    elseif err and err.code == "unknown" then
      failure = err
    elseif err and err.code ~= "not_found" then
      failure = failure or err
    end
  end
  local function work()
    while at < #jobs and not failure do
      at = at + 1
      if is_selected(state, jobs[at]) then
        act(jobs[at].id)
      end
    end
  end
  local workers = {}
  for i = 1, AT_ONCE do
    workers[i] = work
  end
  must(concurrent.all_own(workers))
  if failure then
    error(failure, 0)
  end
end

-- As `read`, but the cursor may also be the name of a list, or nil for the first list.
---@param self holt.workflow.Store
---@param selection holt.workflow.Selection
---@param cursor? string
---@return holt.JobInfo[] jobs
---@return string? cursor
local function page_at(self, selection, cursor)
  local names = lists_of(selection)
  cursor = cursor or names[1]
  if lists.find(names, cursor) then
    cursor = start_of(self, selection, cursor)
  end
  return read(self, selection, cursor)
end

-- Call `check` for all pages. A pass by pages must answer in time, so after a while it checks only the first page of each later list.
-- Raises error tables.
---@param self holt.workflow.Store
---@param selection holt.workflow.Selection
---@param progress holt.workflow.Progress
---@param is_whole? boolean
local function check_ahead(self, selection, progress, is_whole)
  local names, cursor = lists_of(selection), nil
  local deadline = core.now() + math.min(CHECK_SECONDS, (selection.timeout or math.huge) / 4)
  repeat
    local jobs
    jobs, cursor = page_at(self, selection, cursor)
    for_each(selection.state, jobs, selection.check, progress)
    local unfinished_list = cursor and cursor:match("^(%l+)%.")
    if unfinished_list and not is_whole and core.now() >= deadline then
      cursor = names[lists.find(names, unfinished_list) + 1]
    end
  until not cursor
end

-- Do one page, and note it in `progress`. Raises error tables.
---@param self holt.workflow.Store
---@param selection holt.workflow.Selection
---@param progress holt.workflow.Progress
---@param is_whole? boolean
local function advance(self, selection, progress, is_whole)
  if selection.check and not progress.cursor then
    check_ahead(self, selection, progress, is_whole)
  end
  local jobs, following = page_at(self, selection, progress.cursor)
  if selection.check and progress.cursor and not is_whole then
    for_each(selection.state, jobs, selection.check, progress)
  end
  for_each(selection.state, jobs, selection.act, progress)
  progress.cursor, progress.has_more = following, following ~= nil
end

---Act on the page after a cursor, or with `is_whole` on all pages. An error after the first change has the code `unknown`.
---@param self holt.workflow.Store
---@param selection holt.workflow.Selection
---@param how { after?: string, is_whole?: boolean }
---@return holt.workflow.Progress|nil
---@return holt.Error? err
function M.apply(self, selection, how)
  local progress = { count = 0, has_more = true, cursor = how.after }
  repeat
    local _, err = object.caught(pcall(advance, self, selection, progress, how.is_whole))
    if err and progress.count == 0 and err.code ~= "unknown" then
      return nil, err
    elseif err then
      local text = "workflow '%s': at least %d of the runs were changed, and then: %s; call again for the rest"
      return nil, errors.new("unknown", text:format(self.name, progress.count, err.message), { cause = err })
    end
  until not (how.is_whole and progress.has_more)
  return progress
end

return M
