--- Schedules: `node:every("0 3 * * *", { id = "nightly" }, f)` runs f once for each due time in the whole cluster.
--
-- - Due times depend only on the schedule, and come by the cluster's time of day.
-- - A node claims a due time before it runs it: the shared map `holt.schedules` has the claims under the schedule's id (claims.lua),
--   and an entry is replaced only if it is as the node has read it.
-- - Runs do not overlap: a claim leaves a mark in the entry, and other nodes claim nothing while that is alive (unfinished.lua).
-- - The node dies during a run: the due time is not run again, and a node warns of it (unfinished.lua). With `retry` the due time is
--   a job of the queue `holt.schedule.ID`, which is tried again. The job is put before the claim, with the due time as its id, so it is
--   neither lost between the two steps nor queued twice.
-- - Missed due times (no member was running, or none claimed it within LATE seconds): skipped, run once, or all run, by `missed`.
-- - The map also has the plan (text and zone, or interval) and when it last changed: a plan misses nothing from before that.
--   `is_new` marks an entry whose `due` is the first start, and no claim.
-- @module holt.schedule
local arguments = require("holt.util.arguments")
local callable = require("holt.util.callable")
local claims = require("holt.schedule.claims")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local cron = require("holt.schedule.cron")
local defaults = require("holt.util.defaults")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local health = require("holt.cluster.health")
local invoke = require("holt.script.invoke")
local lists = require("holt.util.lists")
local log_limit = require("holt.script.log_limit")
local offices = require("holt.cluster.office")
local options = require("holt.util.options")
local quota = require("holt.cluster.quota")
local reading = require("holt.objects.object.reading")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local tables = require("holt.util.tables")
local terms = require("holt.script.terms")
local trace = require("holt.trace")
local unfinished = require("holt.schedule.unfinished")
local wait_queue = require("holt.util.wait_queue")
local zone = require("holt.time.zone")

local M = {}

local MAP, QUEUE = claims.MAP, "holt.schedule."
M.MAP = MAP
local LATE = 60 -- seconds after which an unclaimed due time counts as missed
local LOOK = 30 -- seconds between two checks of the clock, which may have been set
local AGAIN = 0.5 -- seconds after a failure
local SAME = 0.05 -- seconds within which two clocks count as equal
local END_WAIT = 1 -- seconds for which a stop waits for the cluster to store the end of a run
local POSTPONE = 20 -- seconds for which the removal of a mark is left to this node's next claim
-- A node that waits for the run of another reads the entry again after this share of the time that it has waited. A watch would send the
-- claims of all schedules to every node, and the node of a run usually takes the next due time itself.
local OVERRUN_POLL = 0.1
local NEAR_CLAIMS = 4 -- A due time is near if it comes within the duration of so many claims.
local ATTEMPTS = 10

local RULES = {
  id = { "string" },
  interval = { "integer", min = 1 },
  leader = { "boolean" },
  zone = { "string" },
  missed = { "string" },
  limit = { "integer", min = 1, max = 10000 },
  retry = { "boolean|seconds" },
}
local MISSED = { skip = true, once = true, all = true }

-- The open schedules of each node, by id.
---@type table<holt.Node, table<string, holt.Schedule[]>>
local opened = setmetatable({}, { __mode = "k" })

---@class holt.Schedule
---@field id string
---@field private node holt.Node
---@field private due holt.Due
---@field package record holt.HandlerRecord
---@field private plan string What decides the due times, as a text.
---@field private rival? string The other plan of its id that the log has named.
---@field private began number When the script made it, by `core.now`.
---@field private warned? integer The claim in the future that the log has named.
---@field private _first_skipped? integer The skipped due time that the log has named last.
---@field private runs table<table, true> The claim and the run under way, and the removals of marks.
---@field private run_ended holt.WaitQueue Woken when one of `runs` ends, and when the schedule is closed.
---@field private owner any The run of the script that made it.
---@field private claimed? { entry: holt.Claims } Outside a cluster: its claims.
---@field private _marks? holt.RunMarks In a cluster.
---@field private _delayed_at? number The cluster's time at which the run of another node has last delayed a claim.
---@field private _claims_next? boolean This node has run last, and is going to claim the next due time.
---@field private ran? { from: integer, to: number } The due time and the end of the last run at this node.
local Schedule = {}
Schedule.__index = Schedule

--- Claimed due times -------------------------------------------------------------------------------------------------

-- The time of day. os.time reads a coarser clock, which begins each second a few milliseconds later: no second begins before that.
local function time_of_day(self)
  local now = clock.now(self.node)
  local second = math.floor(now)
  local is_own_clock = math.abs(core.wall() - now) < SAME
  if is_own_clock and os.time() == second - 1 then
    return second - 0.001
  end
  return now
end

local function began_at(self)
  return math.floor(clock.now(self.node) - (core.now() - self.began))
end

-- See claims.position. Claims in the future are passed over only by a time that all members agree on.
local function position_of(node, entry, now)
  if clock.state(node) ~= "agreed" then
    return entry.due
  end
  return claims.position(entry, now)
end

-- The time after which due times count. A change of the plan in the future was dated by a wrong clock.
local function counts_from(position, since, now)
  if math.type(since) == "integer" and since <= now + claims.NEAR then
    return math.max(position, since)
  end
  return position
end

-- Write `entry` in place of `found`, and return it; nil if that has failed.
local function replace(self, found, entry)
  if not self.map then
    self.claimed.entry = entry
    return entry
  elseif self.node.backend.await_schedule(self.map, self.id, found) and self.map:update_if(self.id, entry, found) then
    return entry
  end
end

-- Write this plan into the map, once: members with different plans, as during a deploy, do not overwrite each other for ever.
-- An entry stored by an early release has no plan.
local function announce(self, found)
  if self.is_announced or found.plan == self.plan then
    return found
  end
  return replace(self, found, tables.merged(found, { plan = self.plan, since = found.plan and began_at(self) }))
end

-- Another plan was written after this one, so both are in use. Warn once for each.
---@param self holt.Schedule
---@param found { plan?: string }
local function warn_of_rival(self, found)
  if self.is_announced and not self.is_closed and found.plan and found.plan ~= self.plan and found.plan ~= self.rival then
    self.rival = found.plan
    core.log("warn", ("%s: schedule '%s' is '%s' here, but '%s' at another node, and only one of them runs at a due time; unless a "
      .. "deploy is changing it, give each its own id"):format(self.node.name, self.id, self.plan, found.plan))
  end
end

-- Say once that the schedule has a claim in the future, and whether it waits for that time.
local function warn_of_future(self, found, position, now)
  local is_waiting = position > now + LATE
  local ahead = is_waiting and position or claims.last(found)
  if ahead <= now + LATE or ahead == self.warned then
    return
  end
  self.warned = ahead
  core.log("warn", ("%s: schedule '%s' has reached a time %.0f s in the future, so a clock is or was wrong; it %s (docs/run/failures.md)")
    :format(self.node.name, self.id, ahead - now, is_waiting and "waits until then, so that no run repeats" or "continues in the present"))
end

-- The entry of the schedule. At the first start it has the present, so that no earlier due time counts as missed.
local function read_entry(self)
  if not self.map then
    return self.claimed.entry
  end
  local found, err = self.map:get(self.id, { linearizable = true })
  if err or clock.state(self.node) == "unknown" then
    return nil
  elseif not found and not self.node.backend.await_schedule(self.map, self.id, {}) then
    return nil
  elseif not found then
    local first = { due = math.floor(clock.now(self.node)), node = self.node.name, plan = self.plan, is_new = true }
    local done, there = self.map:insert(self.id, first)
    if done == nil then
      return nil
    end
    found = done and first or there
  end
  warn_of_rival(self, found)
  found = announce(self, found)
  self.is_announced = self.is_announced or found ~= nil
  return found
end

-- Read the entry into `found`. Returns the time after which due times count, and the present; nothing after a failure.
local function last_of(self)
  local found = read_entry(self)
  if not found then
    return nil
  end
  local now = time_of_day(self)
  local position = position_of(self.node, found, now)
  warn_of_future(self, found, position or now, now)
  if not position then
    found, position = replace(self, found, claims.restart(found, now)), math.floor(now)
  end
  if not found then
    return nil
  end
  self.found = found
  local is_other = found.plan and found.plan ~= self.plan
  local was_clock_unset = position < clock.EARLIEST and now >= clock.EARLIEST
  local since = found.since
  if is_other or was_clock_unset then
    since = began_at(self)
  end
  return counts_from(position, since, now), now
end

-- The first due time after `time`; infinity if none comes.
---@param self holt.Schedule
---@param time number
---@return number
local function due_after(self, time)
  return cron.next(self.due, time, self.offset_of) or math.huge
end

-- Claim the due time that runs next after `last`. True: only this node has claimed it. False: another node was faster, or is running.
local function claim(self, last, due)
  local leaves_gap = due - last > claims.NEAR and cron.next(self.due, last, self.offset_of) ~= due
  local claimed = claims.add(self.found, leaves_gap and due or last + 1, due)
  claimed.node, claimed.plan = self.node.name, self.plan
  if not self.map then
    local is_first = self.claimed.entry == self.found
    if is_first then
      self.claimed.entry, self.found = claimed, claimed
    end
    return is_first
  end
  if self.queue then
    claimed.running = self.found.running
  else
    claimed.running = self._marks:added(self.found, due)
  end
  local done, err = self.map:update_if(self.id, claimed, self.found)
  if done == nil and err.outcome then
    done, err = err:outcome(LATE)
  end
  if done then
    self._marks:warn_of_overlap(self.found)
    self.found = claimed
  elseif done == false and unfinished.differ_in_marks(self.found, err) then
    self.found = err -- After `false` this is the current entry.
    return self._marks:alive_for(self.found) == 0 and claim(self, last, due)
  elseif done == nil then
    core.log("warn", ("%s: schedule '%s': the run that was due at %s is skipped here, because this node could not claim it: %s"):format(
      self.node.name, self.id, os.date("!%Y-%m-%d %H:%M:%S UTC", due), tostring(err)))
  end
  return done
end

--- Running -----------------------------------------------------------------------------------------------------------

local function end_run(self, own)
  self.runs[own] = nil
  self.run_ended:wake_all()
  scope.changed:wake_all()
end

-- Count the due times that come during a run, and warn at the first. They are the backlog of the schedule's record.
local function watch_run(self, own, due, gate)
  local following = self:next()
  while following and self.runs[own] and self.node:is_open() do
    local left = following - clock.now(self.node)
    if left > 0 then
      core.doze(LOOK, math.max(left, SAME), gate)
    else
      own.overrun = own.overrun + 1
      if own.overrun == 1 and log_limit.is_due(self, "overrun") then
        local text = "%s: schedule '%s' is due again, but its run of %s has not ended, and no node starts another run until then; "
          .. "holt tasks shows where it waits. If runs must overlap, let the function put a job: jobs run side by side"
        core.log("warn", text:format(self.node.name, self.id, os.date("!%Y-%m-%d %H:%M:%S UTC", due)))
      end
      following = self:next()
    end
  end
end

local function backlog_of(self)
  local count = 0
  for own in pairs(self.runs) do
    count = count + (own.overrun or 0)
  end
  return count
end

local function describe_firing(self, due)
  return "schedule " .. self.id, "internal", { ["holt.schedule.id"] = self.id, ["holt.schedule.due"] = due }
end

-- Each firing begins a trace.
local function call_traced(self, due)
  local span <close> = trace.enter(nil, describe_firing, self, due)
  invoke.call(self.record, function()
    return span:pass(self.f(due))
  end)
end

-- This node does not claim the next due time, so the mark of its last run must not wait for that claim: it would delay other nodes.
---@param self holt.Schedule
local function stop_postponing(self)
  self._claims_next = false
  self.run_ended:wake_all()
end

-- Keep the mark of a run until the result is closed. Its removal counts as work for a moment, so that a stop waits for it.
-- A write shortly before a due time would delay its claim. So the removal is then left to this node's next claim, where it costs nothing.
local function keep_mark(self, due, claim_seconds)
  local may_remove, removed = core.gate(), core.gate()
  core.go_quiet(function()
    self._marks:keep(function() return self.found end, due, may_remove)
    removed:open()
  end)
  local function await_removal(own)
    own.current = core.current()
    local _ <close> = defer(function() end_run(self, own) end)
    self.run_ended:wait_until(function()
      local may_claim = self._claims_next and not self.is_closed
      return not may_claim or not unfinished.find(self.found, due)
    end, own.postponed_until)
    may_remove:open()
    removed:wait(END_WAIT)
  end
  return defer(function()
    local left = due_after(self, due) - clock.now(self.node)
    local own = { current = core.current(), is_removal = true, postponed_until = core.now() }
    if left < NEAR_CLAIMS * claim_seconds then
      own.postponed_until = core.now() + POSTPONE
    else
      may_remove:open() -- The write then precedes an exit that the end of the run has caused.
    end
    self.runs[own] = true
    core.go_quiet(await_removal, own)
  end)
end

-- Run in a separate task: its errors are reported, and it continues if this node loses leadership.
local function run(self, due, claim_seconds)
  local ended = core.gate()
  self._claims_next = true
  core.name_task(core.go(function()
    local own = { current = core.current(), cancel = core.canceler(), overrun = 0 }
    local _ <close> = defer(function()
      self.ran = { from = due, to = clock.now(self.node) }
      quota.schedule_tasks[own.current] = nil
      end_run(self, own)
      ended:open()
    end)
    local _ <close> = self.term and terms.enter(self.term)
    quota.schedule_tasks[own.current] = true
    self.runs[own] = true
    core.go_quiet(watch_run, self, own, due, ended)
    local _ <close> = self._marks and keep_mark(self, due, claim_seconds)
    if trace.is_on then
      scope.as_work(call_traced, self, due)
    else
      scope.as_work(invoke.call, self.record, self.f, due)
    end
  end), "schedule", self.f)
  ended:wait()
end

-- The due time is the job's id, so the job is accepted once, even if the claim after it fails and is repeated.
local function hand_over(self, due)
  local span <close> = trace.is_on and trace.enter(nil, describe_firing, self, due)
  local done, err = self.queue:put(due, { id = tostring(due), key = "run" })
  if span then
    span:pass(done, err)
  end
  return done ~= nil, err
end

---Warn once for each outage. The caller skips the first due time after `last`.
---@param last integer
local function warn_of_missed(self, last)
  local first = cron.next(self.due, last, self.offset_of)
  local is_overrun = self.ran and first <= self.ran.to -- That has its own warning.
  if first ~= self._first_skipped and not is_overrun then
    self._first_skipped = first
    log_limit.note(self, "skipped")
    local text = "%s: schedule '%s' skips the runs that it has missed, of which the first was due at %s; missed = 'all' would run each"
    core.log("warn", text:format(self.node.name, self.id, os.date("!%Y-%m-%d %H:%M:%S UTC", first)))
  end
end

-- The due times after `last` that must run.
local function pending(self, last, now)
  local list, has_more = cron.past(self.due, last, now, self.missed == "all" and self.limit or 1, self.offset_of)
  local newest = list[#list]
  if not newest then
    return list
  end
  local ran = self.ran -- a due time that came during a run of this node is late only from the end of that run
  local waiting_since = ran and newest > ran.from and math.max(newest, ran.to) or newest
  waiting_since = math.max(waiting_since, self._delayed_at or waiting_since) -- The same holds for the run of another node.
  if self.missed == "skip" and now - waiting_since > LATE then
    warn_of_missed(self, last)
    return {}
  elseif has_more and self.missed == "all" then
    local text = "%s: schedule '%s' missed more than %d runs; the oldest are skipped (raise the option 'limit' to run more)"
    core.log("warn", text:format(self.node.name, self.id, self.limit))
  end
  return list
end

-- Warn if due times lie between `last` and `due`. A claim is a write, so a slow cluster cannot keep up with a short interval.
local function warn_of_gap(self, last, due)
  local first = cron.next(self.due, last, self.offset_of)
  if self.missed == "all" or first == due then
    return
  end
  local is_recent = clock.now(self.node) - first <= LATE
  if is_recent and log_limit.is_quiet(self, "skipped") then
    return
  end
  local sickness = self.map and health.describe(core.cluster_status(self.node) or {})
  local is_first_start = is_recent and self.found.is_new
  if sickness and log_limit.is_due(self, "skipped") then
    local text = "%s: schedule '%s' skips due times, and %s; missed = 'all' would catch up on every skipped run"
    core.log("warn", text:format(self.node.name, self.id, sickness))
  elseif self.missed == "skip" and not is_first_start then
    warn_of_missed(self, last)
  end
end

-- Run the due times after `last` and up to `now`; false: some of them could not run, try again soon.
local function catch_up(self, last, now)
  for _, due in ipairs(pending(self, last, now)) do
    if due > clock.now(self.node) + claims.NEAR then -- the clocks were set back during a run
      return false
    end
    if not self.node.backend.await_schedule(self.map, self.id, self.found) then
      return (last_of(self) or last) >= due
    elseif self.is_closed or (self.queue and not hand_over(self, due)) then
      return false
    end
    local own = { current = core.current() } -- a due time that is claimed must run
    local _ <close> = defer(function() end_run(self, own) end)
    self.runs[own] = true
    warn_of_gap(self, last, due)
    local began = core.now()
    local is_ours = claim(self, last, due)
    if not is_ours then
      return is_ours == false and (last_of(self) or last) >= due -- the entry also changes when a member announces a plan
    elseif not self.queue then
      run(self, due, core.now() - began)
    end
    last = due
  end
  return true
end

-- Run the due times after `last`, unless the run of another node delays them. Returns the seconds until the entry is read again.
---@param self holt.Schedule
---@param last integer
---@param now number
---@return number
local function advance(self, last, now)
  local overdue = now - due_after(self, last)
  local alive_for = 0
  if self._marks and overdue >= 0 then
    alive_for = self._marks:alive_for(self.found)
  end
  if alive_for > 0 then
    self._delayed_at = now
    stop_postponing(self)
    return math.min(alive_for, math.max(AGAIN, overdue * OVERRUN_POLL))
  elseif catch_up(self, last, now) then
    return due_after(self, now) - clock.now(self.node) -- The due time after `now` may have passed meanwhile.
  end
  return AGAIN
end

local function has_run(self)
  for own in pairs(self.runs) do
    if not own.is_removal then
      return true
    end
  end
  return false
end

local function serve(self)
  local _ <close> = quota.use_reserve()
  scope.await_formers(self.formers or {}, 0)
  self.formers = nil
  self.run_ended:wait_until(function() return not has_run(self) end) -- It is of this node's last term as leader.
  local _ <close> = self.term and terms.enter(self.term) -- The jobs of its workers run in that term.
  local context = { role = "work", scope = self.owner }
  local workers = self.queue and not self.is_closed and scope.within(context, self.queue.work, self.queue, self.f)
  local _ <close> = defer(function()
    stop_postponing(self)
    if workers then
      core.go_quiet(workers.close, workers) -- close waits for a run under way
    end
  end)
  while not self.is_closed and self.node:is_open() do
    local last, now = last_of(self)
    local review_at = math.huge
    if self._marks then
      review_at = self._marks:review(last and self.found)
    end
    local pause = AGAIN
    if last and now then
      pause = advance(self, last, now)
    end
    core.doze(LOOK, math.max(0.01, math.min(pause, review_at - core.now())), self.gate)
  end
end

--- Schedules with one id ---------------------------------------------------------------------------------------------

-- Whether the first schedule belongs to a later run of the script than the second.
local function replaces(self, other)
  return self.owner and other.owner and scope.precedes(other.owner, self.owner)
end

-- Outside a cluster a reloaded schedule shares the claimed due time of the one that it replaces, so that none runs in both.
local function inherit(self, namesakes)
  local taken = {}
  for _, other in ipairs(namesakes) do
    taken[other.claimed] = taken[other.claimed] or not replaces(self, other)
  end
  for _, other in ipairs(namesakes) do
    if self.owner and other.plan == self.plan and not taken[other.claimed] then
      return other.claimed
    end
  end
  return { entry = { due = began_at(self), plan = self.plan, is_new = true } }
end

-- Whether the node has another open schedule with this id, which no reload separates from this one. In a cluster both would compete for
-- the same due times.
---@param self holt.Schedule
---@return boolean
local function has_twin(self)
  local by_id = opened[self.node] or {}
  for _, other in ipairs(by_id[self.id] or {}) do
    if other ~= self and not replaces(self, other) and not replaces(other, self) then
      return true
    end
  end
  return false
end

-- A top level must not repeat an id. A handler may, to make sure that its schedule exists, and gets a warning.
---@param self holt.Schedule
local function refuse_twin(self)
  if not self.is_closed and has_twin(self) then
    arguments.refuse("node:every", "another open schedule of this node has the id '%s', and only one of them would run at a due time; "
      .. "give each its own id, or close the other first", self.id)
  end
end

local function register(self)
  local by_id = opened[self.node] or {}
  local namesakes = by_id[self.id] or {}
  opened[self.node], by_id[self.id] = by_id, namesakes
  if not self.map then
    self.claimed = inherit(self, namesakes)
  end
  namesakes[#namesakes + 1] = self
end

local function unregister(self)
  local namesakes = opened[self.node][self.id]
  lists.remove(namesakes, self)
  opened[self.node][self.id] = namesakes[1] and namesakes
end

--- The handle --------------------------------------------------------------------------------------------------------

---The next due time, in seconds since 1970.
---@return integer
function Schedule:next()
  return cron.next(self.due, clock.now(self.node), self.offset_of)
end

local function stop_claiming(self)
  if not self.is_closed then
    self.is_closed = true
    self.gate:open()
    self.run_ended:wake_all()
    unregister(self)
  end
end

---Stop claiming due times at this node; a run under way continues to its end. False if it was already closed.
---@return boolean
function Schedule:close()
  local was_open = not self.is_closed
  stop_claiming(self)
  if self.office then
    self.office:close()
  end
  if not next(self.runs) then
    scope.remove(self)
  end
  return was_open
end

Schedule.__close = Schedule.close

local SCHEDULE = scope.kind({
  name = "schedule",
  start = function(self)
    self.formers = scope.formers(self)
    if self.office then
      offices.open(self.office)
    else
      core.name_task(core.go(serve, self), "schedule", self.f)
    end
  end,
  drain = stop_claiming,
  work = function(self, visit)
    local found
    for own in pairs(self.runs) do
      found = found and found.cancel and found or own -- the run, rather than the task that waits for it
    end
    return found and visit(found.current, "a run of schedule '%s'", self.id)
  end,
  cancel = function(self, spared, reason)
    for own in pairs(reason ~= "reload" and self.runs or {}) do
      if own.cancel and not spared[own.current] then
        own.cancel()
      end
    end
  end,
  close = Schedule.close,
  dismiss = Schedule.close,
})

function Schedule:__tostring()
  return ("holt.schedule (%s)"):format(self.id)
end

-- Sort the arguments of node:every. The text may be left out, and options may stand before the function, after it, or in both places.
---@param first any
---@param second any
---@param third any
---@param fourth any
---@return any text
---@return table options
---@return any f
local function sort_arguments(first, second, third, fourth)
  local text, before, f, after = first, second, third, fourth
  if callable.is(first) and not callable.is(second) then
    text, before, f, after = nil, nil, first, second
    options.surplus("node:every", third)
  elseif type(first) == "table" then
    text, before, f, after = nil, first, second, third
    options.surplus("node:every", fourth)
  elseif callable.is_handler_first(second, third) then
    before, f, after = nil, second, third
    options.surplus("node:every", fourth)
  end
  before = options.check("node:every", before, RULES)
  after = options.check_trailing("node:every", after, RULES)
  for _, name in ipairs(tables.keys(after)) do
    if before[name] ~= nil then
      arguments.refuse("node:every", "option '%s' stands both before and after the function; give it once", name)
    end
  end
  return text, tables.merged(before, after), f
end

-- Parse the text and the options; an error points at the line of the script.
local function due_of(text, given, level)
  local function refuse(format, ...)
    error("node:every: " .. format:format(...), level + 2)
  end
  if (text == nil) == (given.interval == nil) then
    refuse('give a cron expression such as "0 3 * * *", or the option interval, a number of seconds')
  elseif given.missed and not MISSED[given.missed] then
    refuse("option 'missed' is '%s', but it must be \"skip\", \"once\" or \"all\"", given.missed)
  elseif type(given.retry) == "number" and given.retry < 1 then
    refuse("option 'retry' must be true, or at least 1 second, not %s", given.retry)
  elseif given.interval then
    return { interval = given.interval }
  elseif type(text) ~= "string" then
    refuse('expected a cron expression such as "0 3 * * *", got %s; for a period in seconds, pass { interval = 60 }', type(text))
  end
  local due, problem = cron.parse(text)
  if not due then
    refuse("%s", problem)
  elseif not cron.next(due, os.time()) then
    refuse("'%s' never comes", text)
  end
  return due
end

-- The function that gives the offset of the zone; nil for UTC.
local function zone_of(name, level)
  local offset_of, problem = zone.find(name or "utc")
  if offset_of == zone.utc then
    return nil
  end
  return offset_of or error("node:every: option 'zone': " .. problem, level + 1)
end

-- Warn about what is valid but probably not meant.
local function warn_of_slips(self, given, level)
  local function warn(text)
    local place = debug.getinfo(level + 2, "Sl") or { short_src = "?", currentline = 0 }
    core.log("warn", ("%s:%d: schedule '%s': %s"):format(place.short_src, place.currentline, self.id, text))
  end
  for _, text in ipairs(self.due.warnings or {}) do
    warn(text)
  end
  if given.leader and not self.node.backend.may_lead then
    warn("a client never leads, so with option 'leader' it never runs this schedule; remove the option, or run the schedule at the members")
  end
  if self.map and has_twin(self) then
    warn("another schedule of this node has the same id, and only one of them runs at a due time; give each its own id")
  end
  if self.missed ~= "skip" and not self.map then
    warn("outside a cluster, option 'missed' does not cover the time that the node is stopped; to catch up after a restart, "
      .. "use a one-member cluster with a data directory")
  end
end

--- Listing -----------------------------------------------------------------------------------------------------------

---@class holt.ScheduleInfo Times are in seconds since 1970.
---@field id string
---@field plan? string
---@field last? integer The due time that was claimed last.
---@field node? string The node that claimed it.
---@field next? integer
---@field missed? integer The first due time since then, if no node has claimed it in time.

-- The reverse of the field `plan`. Gives nothing for a plan or a zone that this node cannot read.
---@param plan string
---@return holt.Due|nil
---@return function? offset_of
local function read_plan(plan)
  local interval = math.tointeger(tonumber(plan:match("^every ([1-9]%d*) s$")) or 0.5)
  if interval then
    return { interval = interval }
  end
  local text, name = plan:match("^(.*) (%S+)$")
  local is_known, offset_of = pcall(zone_of, name, 0)
  return text and is_known and cron.parse(text) or nil, offset_of
end

---What an entry of the map says about its schedule.
---@param node holt.Node
---@param id string
---@param entry holt.Claims
---@return holt.ScheduleInfo
function M.describe(node, id, entry)
  local plan = type(entry.plan) == "string" and entry.plan or nil
  local info, now, due, offset_of = { id = id, plan = plan }, clock.now(node), read_plan(plan or "")
  local last = claims.last(entry)
  local is_off_plan = due and not entry.since and cron.next(due, last - 1, offset_of) ~= last -- An old entry lacks `is_new`.
  if not (entry.is_new or is_off_plan) then
    info.last, info.node = last, entry.node
  end
  if due then
    local position = position_of(node, entry, now) or now
    local first = cron.next(due, counts_from(position, entry.since, now), offset_of)
    info.next = cron.next(due, math.max(now, position), offset_of)
    info.missed = first and now - first > LATE and first or nil
  end
  return info
end

---The open schedules of a node that is in no cluster.
---@param node holt.Node
---@return holt.ScheduleInfo[]
function M.of_node(node)
  local list = {}
  for id, namesakes in pairs(opened[node] or {}) do
    for _, one in ipairs(namesakes --[[@as table[] ]]) do
      list[#list + 1] = M.describe(node, id, one.claimed.entry)
    end
  end
  return list
end

---See node:every.
---@param node holt.Node
---@param level integer
---@param ... any The arguments of node:every.
---@return holt.Schedule|nil
---@return holt.Error? err
function M.new(node, level, ...)
  local text, given, f = sort_arguments(...)
  f = arguments.callable("node:every", f, "a function to run")
  local due = due_of(text, given, level)
  local offset_of = zone_of(given.zone, level)
  if given.interval and offset_of then
    arguments.refuse("node:every", "option 'zone' has no effect on an interval, which counts from 1970 in UTC; "
      .. 'give a cron expression such as "0 0 * * *"')
  end
  local has_cluster = node.cluster_settings.has_cluster
  local id = given.id
  if has_cluster and not id then
    error("node:every: in a cluster a schedule needs an id, the same on every member: { id = 'nightly' }", level)
  elseif id and (id == "" or #id > 200 or id:find("\0", 1, true)) then
    error("node:every: option 'id' must have 1 to 200 bytes and no zero byte", level)
  elseif not has_cluster and (given.leader or given.retry) then
    error("node:every: the options leader and retry need a cluster: holt.node { cluster = { … } }", level)
  end
  if not node:is_open() then
    return errors.fail("closed", "node:every: the node is closed")
  end
  local self = setmetatable({
    node = node,
    id = id or text or ("every %d s"):format(given.interval),
    due = due,
    f = f,
    missed = given.missed or "skip",
    limit = given.limit or defaults.schedule.limit,
    offset_of = offset_of,
    plan = due.text and due.text .. " " .. (offset_of and given.zone or "utc") or ("every %d s"):format(due.interval),
    owner = scope.current(),
    runs = {},
    run_ended = wait_queue.new(),
    gate = core.gate(),
    began = core.now(),
  }, Schedule)
  if has_cluster and (scope.context() or {}).role == "top" then
    refuse_twin(self)
    scope.before_active(function() refuse_twin(self) end) -- A kept module with that id passes to a reload only at its `require`.
  end
  if has_cluster then
    self.map = reading.own(node:map(MAP))
    self._marks = unfinished.new(self.map, id, function(time) return due_after(self, time) end)
    self.queue = given.retry and node:queue(QUEUE .. id, { attempts = ATTEMPTS, visibility = tonumber(given.retry) }) or nil
  end
  if self.queue then
    self.queue.job_waits.is_rarely_used = true
  end
  self.record = self.queue and records.NONE or records.of(node, "schedule", self.id, f) -- With a queue its runs are jobs.
  records.add_backlog(self.record, self, backlog_of)
  register(self)
  warn_of_slips(self, given, level)
  self.office = given.leader and offices.new(node, function()
    serve(self)
  end) or nil
  self.term = terms.adopt(SCHEDULE, self, f)
  records.tie(self.record, scope.add(SCHEDULE, self, node, self.id))
  return self
end

options.count_arguments(Schedule, "schedule")
options.check_self(Schedule, "schedule", "next close")

return M
