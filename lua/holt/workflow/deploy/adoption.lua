--- Takes the misfits (fit.lua) that this node's code fits.
--
-- - One task hears of new dead letters, and replays each misfit once. That writes nothing.
-- - The code fits: the next free worker moves the letter back and leases its job in one command, so no other code gets the run.
-- - A pause or a limit refuses that: the job goes back as an ordinary one, and waits there for its turn.
-- - Other code has then parked it again: the letter stays, and the letters of its tenant are tried with a back-off.
-- - The run waits for a version that this code has, but does not fit it: a worker takes it once, and parks it with the true reason.
-- - The replay raises an error, perhaps because the script is still loading its settings: it is repeated at doubling intervals.
-- @module holt.workflow.deploy.adoption
local audit = require("holt.workflow.deploy.audit")
local backoff = require("holt.util.backoff")
local command = require("holt.jobs.reserve_command")
local core = require("holt.core")
local defer = require("holt.util.defer")
local emitter = require("holt.script.emitter")
local errors = require("holt.errors")
local fit = require("holt.workflow.deploy.fit")
local jobs = require("holt.jobs.job")
local must = require("holt.util.must")
local revival = require("holt.workflow.store.revival")
local scope = require("holt.script.scope")
local steering = require("holt.jobs.steering")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local DELAY_MIN, DELAY_MAX = 0.05, 30 -- seconds
local FORGET_AFTER = 600 -- seconds without a fitting letter
local IS_MISFIT = { misfit = true, passes = true, impure = true } -- by verdict

---A list from which items leave in the order in which they came.
---@alias holt.workflow.Fifo { first: integer, last: integer, [integer]: any }

---@class holt.workflow.Letter
---@field id string
---@field number integer
---@field queue string

---The fitting letters of one tenant.
---@class holt.workflow.Lane
---@field state "empty"|"due"|"asking"|"delayed"
---@field is_limited? boolean The cluster has refused one of its letters, so one worker asks at a time.
---@field letters holt.workflow.Fifo
---@field backoff holt.Backoff
---@field is_listed? boolean It is in `turns`.

---@class holt.workflow.Adoption: holt.JobSupplier
---@field workflow holt.workflow.Handle
---@field news holt.WaitQueue
---@field closing holt.Gate
---@field cursor? string The letters up to this one were replayed.
---@field lanes table<string, holt.workflow.Lane>
---@field turns holt.workflow.Fifo Of lanes.
---@field returned table<string, true> The ids of the runs that it has sent back without a lease.
---@field rejected table<string, string> By id: the position at which a run has proved a misfit, although its replay had fitted.
---@field raised holt.JobInfo[] The letters whose replay has raised an error.
---@field found_at number
---@field task? holt.Task
---@field is_closed? boolean
local Adoption = {}
Adoption.__index = Adoption

---@return holt.workflow.Fifo
local function new_fifo()
  return { first = 1, last = 0 }
end

---@param fifo holt.workflow.Fifo
---@param item any
local function push(fifo, item)
  fifo.last = fifo.last + 1
  fifo[fifo.last] = item
end

---@param fifo holt.workflow.Fifo
---@return any
local function pop(fifo)
  local item = assert(fifo[fifo.first])
  fifo[fifo.first] = nil
  fifo.first = fifo.first + 1
  return item
end

---@param run holt.workflow.Run
---@return string
local function position_of(run)
  return ("%d:%d"):format(run.revision, run.count)
end

--- Taking letters -----------------------------------------------------------------------------------------------------

---Give a lane that is not delayed the last turn, if it has a letter.
---@param lane holt.workflow.Lane
function Adoption:schedule(lane)
  lane.state = lane.letters[lane.letters.first] and "due" or "empty"
  if lane.state == "due" and not lane.is_listed then
    lane.is_listed = true
    push(self.turns, lane)
    self.is_due = true
    self.workflow.store.jobs.job_waits:wake_all()
  end
end

---Try a letter again later. The others of its lane wait with it.
---@param lane holt.workflow.Lane
---@param letter holt.workflow.Letter
---@param at_least? number Seconds.
function Adoption:delay(lane, letter, at_least)
  push(lane.letters, letter)
  if lane.state == "delayed" then
    return
  end
  lane.state = "delayed"
  core.go_uncounted(function()
    self.closing:wait(math.max(at_least or 0, lane.backoff:next_delay()))
    self:schedule(lane)
  end)
end

---@param lane holt.workflow.Lane
---@param letter holt.workflow.Letter
function Adoption:send_back(lane, letter)
  self.returned[letter.id] = true
  if not self.workflow.node:txn(function(t) revival.revive(t, self.workflow.store, letter.id) end) then
    self:delay(lane, letter)
  end
end

---@param lane holt.workflow.Lane
---@param letter holt.workflow.Letter
---@param answer holt.ReserveAnswer It has no job.
function Adoption:on_refusal(lane, letter, answer)
  local err = answer.err
  if err then
    command.abandon(self.workflow.store.jobs, err)
    self:delay(lane, letter)
  elseif not answer.is_acknowledged then -- Another worker has taken the letter.
    return
  elseif not self.returned[letter.id] then
    self:send_back(lane, letter)
  else
    self:delay(lane, letter, answer.retry_after)
  end
  lane.is_limited = true
end

---Lease the job of the next fitting letter. A worker calls this while `is_due`.
---@param request holt.ReserveRequest
---@return holt.Job|nil
function Adoption:take(request)
  local lane = pop(self.turns)
  lane.is_listed = false
  self.is_due = self.turns.first <= self.turns.last
  if lane.state ~= "due" then
    return nil
  end
  local letter = pop(lane.letters)
  if lane.is_limited then
    lane.state = "asking"
  else
    self:schedule(lane)
  end
  local answer = command.send(self.workflow.store.jobs, tables.merged(request, { letter = letter }), false)
  local job = answer[1] --[[@as table?]]
  if job then
    job.is_adopted = true
    lane.backoff:reset()
  else
    self:on_refusal(lane, letter, answer)
  end
  if lane.state == "asking" then
    self:schedule(lane)
  end
  return job
end

---A worker of this node parks a run. A replay does not see the calls inside an undo, so it may have found that the run fits.
---@param run table
function Adoption:note_misfit(run)
  if run.job.is_adopted then
    self.rejected[run.id] = position_of(run)
  end
end

--- Finding letters ----------------------------------------------------------------------------------------------------

---@param job holt.JobInfo
function Adoption:add(job)
  if core.now() > self.found_at + FORGET_AFTER then
    self.lanes, self.returned = {}, {}
  end
  self.found_at = core.now()
  local tenant = job.tenant or ""
  local lane = self.lanes[tenant] or { state = "empty", letters = new_fifo(), backoff = backoff.new(DELAY_MIN, DELAY_MAX) }
  self.lanes[tenant] = lane
  push(lane.letters, { id = job.id, number = job.number, queue = job.queue })
  if lane.state == "empty" then
    self:schedule(lane)
  end
end

---Raises the error of a read.
---@param job holt.JobInfo
function Adoption:examine(job)
  local run = fit.is_misfit(job) and must(store.load(self.workflow.store, job.id))
  if not run or self.rejected[job.id] == position_of(run) then
    return
  end
  local verdict = audit.judge(self.workflow, run, job)
  local has_stale_reason = IS_MISFIT[verdict] and fit.awaited(job.error) == "version"
  if verdict == "fits" or has_stale_reason then
    self:add(job)
  elseif verdict == "raises" then
    table.insert(self.raised, job)
  end
  core.sleep(0)
end

---Examine the new letters. Raises the error of a read.
function Adoption:scan()
  repeat
    local after = self.cursor
    local page = must(self.workflow.store.jobs:page({ state = "dead", after = after }))
    for _, job in ipairs(page.jobs) do
      self:examine(job)
    end
    if self.cursor == after then -- Otherwise the list has begun anew meanwhile.
      self.cursor = page.cursor or after
    end
    core.sleep(0)
  until not page.has_more
end

---Examine each letter as it comes. It ends only by an error.
---@param retries holt.Backoff
function Adoption:follow(retries)
  local queue = self.workflow.store.jobs
  steering.find_dead_letter_queue(queue) -- The handle learns the stored options.
  local letters = queue.node:queue(jobs.letters_of(queue)) ---@type any Its emitter is private.
  local function on_add()
    self.news:wake_all()
  end
  local function on_resync() -- An import may have brought letters with lower numbers.
    self.cursor = nil
    self.news:wake_all()
  end
  emitter.add_own(letters.events, "add", on_add)
  emitter.add_own(letters.events, "resync", on_resync)
  emitter.add_own(letters.events, "empty", on_resync)
  local _ <close> = defer(function()
    letters:off("add", on_add)
    letters:off("resync", on_resync)
    letters:off("empty", on_resync)
  end)
  local interval, again_at = 1, core.now() + 1
  while true do
    local news <close> = self.news:push()
    self:scan()
    retries:reset()
    if self.raised[1] and core.now() >= again_at then
      local raised = self.raised
      self.raised, interval = {}, 2 * interval
      again_at = core.now() + interval
      for _, job in ipairs(raised) do
        self:examine(job)
      end
    end
    news:wait(self.raised[1] and again_at)
  end
end

function Adoption:run()
  local node, retries = self.workflow.node, backoff.new(DELAY_MIN, DELAY_MAX)
  local has_warned = false
  while not self.is_closed and audit.await_ready(node) do
    local _, err = pcall(self.follow, self, retries) ---@type boolean, any
    if self.is_closed then
      return
    elseif not has_warned and not errors.is_transient(err, "closed") then
      has_warned = true
      core.log("warn", ("%s: workflow '%s': cannot look for stuck runs that this code can resume: %s")
        :format(node.name, self.workflow.name, err))
    end
    self.cursor, self.raised = nil, {}
    self.closing:wait(retries:next_delay())
  end
end

function Adoption:close()
  self.is_closed = true
  self.closing:open()
  scope.remove(self)
  if self.task then
    self.task:cancel()
  end
end

local ADOPTION = scope.kind({
  name = "worker",
  start = function(self)
    self.task = core.go_uncounted(pcall, self.run, self)
  end,
  drain = function(self)
    self:close()
  end,
})

---It begins when the script becomes active.
---@param workflow holt.workflow.Handle
---@return holt.workflow.Adoption
function M.new(workflow)
  local self = setmetatable({ workflow = workflow, news = wait_queue.new(), closing = core.gate(), lanes = {}, turns = new_fifo(),
    returned = {}, rejected = {}, raised = {}, found_at = 0, is_due = false }, Adoption)
  scope.add(ADOPTION, self, workflow.node)
  return self
end

return M
