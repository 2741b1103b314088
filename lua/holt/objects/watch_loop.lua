--- One loop over a watch: its rounds, and its end at a reload. The rounds of a `for` loop are the calls of its record.
--
-- A reload spares a background task until its loop has reached the revision at which the new script's watch begins. The new loop waits
-- for that, so the changes stay in order. A loop over a watch in `holt.stash` only ends its round.
--
-- A task that calls the watch itself, or comes back to it after a time-out, *polls*. Nothing shows when such a loop is left, so it counts
-- as running for `drain_timeout` after each call. What no loop catches up is counted in a warning when the watch closes.
-- @module holt.objects.watch_loop
local backlog = require("holt.objects.watch_backlog")
local core = require("holt.core")
local defer = require("holt.util.defer")
local drain = require("holt.script.drain")
local indexed_list = require("holt.util.indexed_list")
local loop = require("holt.util.loop")
local options = require("holt.util.options")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local show = require("holt.util.show")
local wait_queue = require("holt.util.wait_queue")

local M = {}

-- Seconds for which a loop that is ending waits for changes at a time. Changes of other keys also bring it to its last revision, and a
-- member does not report those: it wakes only the watches that want a change.
M.ENDING_WAIT = 0.01
local OPENING_TIME = 0.01 -- seconds that the new script's tasks have to open their watches; they may read a value first
local CANCEL_WAIT = 0.5 -- seconds in which a reload cancels a task that has no other work under way
local COUNT_PERIOD = 1 -- seconds between two counts of the backlog at a client
local WEAK_KEYS = { __mode = "k" }

---@class holt.WatchLoop
---@field watch table
---@field record holt.HandlerRecord
---@field thread thread
---@field task? lightuserdata
---@field context? table Of that task.
---@field polled_at? number When its last call returned; infinite during a call. Only of a loop that polls.
---@field run? holt.Scope Only of a loop in a background task.
---@field cancel? fun() Cancels that task.
---@field change? holt.Change That of the round under way.
---@field is_recorded? boolean The round is a call of the record.
---@field is_counting? boolean A count of the backlog is planned or under way.
---@field is_ending? boolean A reload waits for it.
---@field is_stashed? boolean
---@field last? integer The revision with which it ends.
local Loop = {}
Loop.__index = Loop

---The watches and the ending loops of a node that have the same map, and the same key or prefix.
---@class holt.WatchFamily
---@field watches table<table, holt.Scope>
---@field summaries? table<holt.Scope, holt.WatchSummary> A cache, cleared when a watch joins, leaves, begins or changes its place.
---@field ending holt.IndexedList Of loops, by `run`.
---@field polling table<thread, table>
---@field changed holt.WaitQueue Woken when the opening of a watch ends, and when an ending loop is released.

---The watches that one scope has in a family.
---@class holt.WatchSummary
---@field places table<string, true>
---@field is_opening boolean One of them has not begun.
---@field latest? integer The greatest revision at which one has begun.
---@field latest_at table<string, integer> The same for each place.

local BY_RUN = { field = "run" }

local families = setmetatable({}, { __mode = "v" }) ---@type table<string, holt.WatchFamily>

-- An iterator does not learn of a `break`, so this looks for the loop on its stack.
---@param self holt.WatchLoop
---@return boolean
local function is_in_for(self)
  return loop.is_in_for(self.thread, self.watch)
end

---@param self holt.WatchLoop
---@return boolean
local function may_poll_again(self)
  if not self.polled_at or self.watch.is_over or self.watch.is_replaced then
    return false
  end
  local group = self.context and self.context.group
  if group and not group.members[self.context] then
    return false
  end
  return coroutine.status(self.thread) ~= "dead"
end

---@param self holt.WatchLoop
---@return boolean
local function is_running(self)
  if is_in_for(self) then
    return true
  elseif not may_poll_again(self) then
    return false
  elseif self.is_ending or scope.is_stashed(self.watch) then
    return true
  end
  return core.now() - self.polled_at < drain.timeout_of(self.watch.map.node)
end

--- Rounds --------------------------------------------------------------------------------------------------------------

local function backlog_of(watch)
  local has_loop = false
  for _, each in pairs(watch.loops) do
    if is_in_for(each) then
      has_loop = true
    elseif each.is_recorded then
      each:end_round()
    end
  end
  if watch.is_over or not has_loop then
    return 0
  end
  return backlog.of(watch)
end

-- A client asks its member for the backlog while the loop is too slow to fetch changes itself.
---@param self holt.WatchLoop
local function keep_counting(self)
  local watch = self.watch
  while self.change and not watch.map.closed and is_in_for(self) do
    local fetched_upto = watch.next
    core.sleep(COUNT_PERIOD)
    if self.change and watch.next == fetched_upto then
      backlog.ask(watch)
    end
  end
  self.is_counting = false
end

---@param change holt.Change
function Loop:begin_round(change)
  self.polled_at = self.polled_at and core.now()
  self.change, self.is_recorded = change, core.record_enter(self.record.counters) ~= nil
  if self.is_recorded and not (self.is_counting or self.watch.map.watches.peek) then
    self.is_counting = true
    core.go_quiet(keep_counting, self)
  end
end

function Loop:end_round()
  if self.is_recorded then
    core.record_leave(self.record.counters, self.task)
  end
  self.change, self.is_recorded = nil, false
end

---A call has ended without a change. The task may come back for more, unless the watch ends with its `for` loop.
function Loop:time_out()
  if not self.watch.ends_with_loop then
    self.polled_at = core.now()
  end
end

-- An error of the watch itself, such as `compacted`, also belongs to the record.
function Loop:__close(err)
  if err then
    self.polled_at = nil
  end
  if type(err) == "table" then
    records.blame(self.record, err)
  end
end

--- Reload --------------------------------------------------------------------------------------------------------------

---@param self holt.WatchLoop
local function release(self)
  self.is_ending = false
  self.watch.family.ending:remove(self)
  self.watch.family.changed:wake_all()
end

-- In a reload each loop of a family asks about all its watches, so they share one pass over these.
---@param family holt.WatchFamily
---@return table<holt.Scope, holt.WatchSummary>
local function summaries_of(family)
  if family.summaries then
    return family.summaries
  end
  local summaries = {}
  for watch, owner in pairs(family.watches) do
    local summary = summaries[owner] or { places = {}, is_opening = false, latest_at = {} }
    summaries[owner] = summary
    summary.places[watch.place] = true
    if watch.began then
      summary.latest = math.max(summary.latest or 0, watch.began)
      summary.latest_at[watch.place] = math.max(summary.latest_at[watch.place] or 0, watch.began)
    else
      summary.is_opening = true
    end
  end
  family.summaries = summaries
  return summaries
end

-- Wait until the watches that take the place of this one know where they begin.
---@param former table
---@param run holt.Scope That of `former`.
local function await_successors(former, run)
  local family, deadline = former.family, core.now() + OPENING_TIME
  local function has_successor(is_meant)
    for its_run, summary in pairs(summaries_of(family)) do
      if scope.precedes(run, its_run) and is_meant(summary) then
        return true
      end
    end
    return false
  end
  local function is_of_line(summary)
    return summary.places[former.place]
  end
  local function is_opening(summary)
    return summary.is_opening
  end
  core.sleep(0) -- The new script's tasks are ready to run.
  family.changed:wait_until(function() return has_successor(is_of_line) end, deadline)
  family.changed:wait_until(function() return not has_successor(is_opening) end)
end

-- The first run after this one that is not closed and has a watch of the family. Its loops handle the changes up to the run after it.
---@param family holt.WatchFamily
---@param former holt.Scope
---@return holt.Scope|nil
local function find_next_run(family, former)
  local nearest ---@type holt.Scope|nil
  for owner in pairs(summaries_of(family)) do
    local is_later = scope.precedes(former, owner) and owner.state ~= "closed"
    if is_later and (not nearest or scope.precedes(owner, nearest)) then
      nearest = scope.run_of(owner)
    end
  end
  return nearest
end

-- Where the next run's watch of the same line begins, or else its latest of the family. Without a new watch it is the present revision.
---@param self { watch: table, run?: holt.Scope }
---@return integer|nil revision nil: it is not known yet.
local function find_last(self)
  local family, latest, of_line = self.watch.family, nil, nil
  local next_run = find_next_run(family, assert(self.run))
  for owner, summary in pairs(summaries_of(family)) do
    if scope.run_of(owner) == next_run and owner.state ~= "closed" then
      if summary.is_opening then
        return nil
      end
      latest = math.max(latest or 0, assert(summary.latest))
      if summary.latest_at[self.watch.place] then
        of_line = math.max(of_line or 0, summary.latest_at[self.watch.place])
      end
    end
  end
  if latest then
    return of_line or latest
  end
  scope.note_ended_listener(self.watch.map.node, "%s", family.subject)
  local list, present = core.object_past(self.watch.map[1])
  return list and present --[[@as integer]] or nil
end

---@param self holt.WatchLoop
---@return boolean
local function has_finished(self)
  local watch = self.watch
  if self.is_stashed or watch.is_over or watch.map.closed then
    return true
  end
  self.last = self.last or find_last(self)
  local change = watch.waiting[watch.at]
  if not self.last then
    return false
  end
  local revision = change and change.revision or watch.next + 1
  return revision > self.last
end

---Between the rounds of a loop that is ending: if nothing is left to do, the reload cancels the task here.
function Loop:stop_if_finished()
  if not self.last then
    core.sleep(0) -- The new script's tasks open their watches.
  end
  if has_finished(self) then
    self.watch.is_accounted_for = true
    release(self)
    core.sleep(CANCEL_WAIT)
  end
end

-- A reload does not wait for the next call of a loop that polls, if that call would find nothing to do.
---@param self holt.WatchLoop
local function release_if_idle(self)
  await_successors(self.watch, assert(self.run))
  local is_done = self.is_stashed or backlog.upto(self.watch, self.last or find_last(self)) == 0
  if is_done and not self.change then
    self.watch.is_accounted_for = true
    release(self)
  end
end

---A reload closes the watch: warn of the changes that neither script gets. It does not wait.
---@param watch table
function M.warn_of_unread(watch)
  if not watch.began then -- Its opening has failed, or still waits for a member.
    return
  end
  local run = watch.family.watches[watch]
  local is_finished = watch.is_over or watch.ends_with_loop or watch.is_replaced
  if is_finished or watch.is_accounted_for or not run then
    return
  end
  local under_way, known = watch.interrupted or 0, backlog.of(watch)
  core.go_quiet(function()
    await_successors(watch, run)
    local ok, count = pcall(function() return backlog.upto(watch, find_last({ watch = watch, run = run })) end)
    count = ok and count
    local is_certain = count or watch.map.closed
    local total = (count or known) + under_way
    if total > 0 or not is_certain then
      local text = "the reload has closed the former script's watch of map '%s' at %s; changes that it has not handled: %d%s; "
        .. "keep the watch in holt.stash, or close it when it is no longer needed"
      core.log("warn", text:format(watch.map.name, watch.place, total, count and "" or " or more"))
    end
  end)
end

---@param self holt.WatchLoop
local function give_up(self)
  local watch = self.watch
  local title = ("drain_timeout is over after a reload, and the former script's watch of map '%s' at %s is canceled")
    :format(watch.map.name, watch.place)
  watch.is_accounted_for = true
  if not self.is_stashed then
    local text = "%s; changes that it has not handled: %s; raise --drain-timeout, or keep the watch in holt.stash"
    local under_way, known = self.change and 1 or 0, backlog.of(watch)
    core.go_quiet(function()
      if not self.last then
        await_successors(watch, assert(self.run))
      end
      local ok, count = pcall(function() return backlog.upto(watch, self.last or find_last(self)) end)
      count = ok and count
      if count == 0 and under_way == 0 then -- An outage has held the loop up, and it has missed nothing.
        return
      end
      core.log("warn", text:format(title, count and count + under_way or "about " .. known + under_way))
    end)
  elseif self.change then
    table.insert(watch.waiting, watch.at, self.change)
    core.log("warn", title .. "; the new loop receives the interrupted change again")
  end
end

local LOOP = scope.kind({
  name = "watch",
  drain = function(self, reason)
    if not self.watch.began then -- It still waits for its first listing, so it has nothing to hand over.
      return
    elseif reason == "reload" and is_running(self) then
      self.is_ending, self.is_stashed = true, scope.is_stashed(self.watch)
      self.watch.family.ending:add(self)
      self.watch.gate:open()
      if self.polled_at and not self.change then
        core.go_quiet(release_if_idle, self)
      end
    elseif self.change and may_poll_again(self) then
      self.watch.interrupted = (self.watch.interrupted or 0) + 1
    end
  end,
  work = function(self, visit)
    if self.is_ending and not is_running(self) then
      release(self)
    end
    return self.is_ending and visit(self.task, "the watch at %s", self.watch.place)
  end,
  overdue = function(self)
    if self.is_ending then
      give_up(self)
      self.cancel()
      release(self)
    end
  end,
  close = release,
})

---Wait until the loops of former runs have finished.
function Loop:await_formers()
  local function has_former()
    for run in pairs(self.watch.family.ending.by) do
      if scope.precedes(run, self.run) then
        return true
      end
    end
    return false
  end
  if self.run and has_former() then
    self.watch.family.changed:wait_until(function() return not has_former() end)
  end
end

--- Beginning -----------------------------------------------------------------------------------------------------------

---@param watch table
---@return string
local function subject_of(watch)
  local subject = ("the changes of map '%s'"):format(watch.map.name)
  if watch.key_bytes then
    return ("%s at the key %s"):format(subject, show.text(watch.key))
  elseif watch.prefix then
    return ("%s under '%s'"):format(subject, watch.prefix)
  end
  return subject
end

---Register a new watch, before it asks where it begins.
---@param watch table
---@return holt.Guard opening Close it when the watch has begun, or has failed to.
function M.register(watch)
  local filter = "prefix " .. (watch.prefix or "")
  if watch.key_bytes then
    filter = "key " .. watch.key_bytes
  end
  local key = table.concat({ watch.map.node.boot, watch.map.name, filter }, "\0")
  local family = families[key] or {
    subject = subject_of(watch),
    watches = setmetatable({}, WEAK_KEYS),
    ending = indexed_list.new(BY_RUN),
    polling = setmetatable({}, { __mode = "kv" }),
    changed = wait_queue.new(),
  }
  families[key], family.watches[watch] = family, scope.current()
  watch.family, watch.loops = family, setmetatable({}, WEAK_KEYS)
  watch.owner = scope.current()
  local caller = scope.current() and debug.getinfo(options.script_level(), "Sl")
  watch.place = caller and ("%s:%d"):format(caller.short_src, caller.currentline) or "?"
  family.summaries = nil
  return defer(function()
    if not watch.began then
      family.watches[watch] = nil
    end
    family.summaries = nil
    family.changed:wake_all()
  end)
end

---A watch whose opening met an outage takes part in reloads again once it has begun.
---@param watch table
function M.rejoin(watch)
  if watch.began then
    watch.family.watches[watch] = watch.owner
    watch.family.summaries = nil
  end
end

---The watch returns the changes after this revision.
---@param watch table
---@param revision integer
function M.set_began(watch, revision)
  watch.began = revision
  watch.family.summaries = nil
end

---@return holt.Scope|nil run That of the running background task, unless it is ending.
local function background_run()
  local context = scope.context()
  local run = context and context.role == "task" and context.scope
  if run and (run.state == "preparing" or run.state == "active") then
    return run
  end
end

---@param watch table
---@param record holt.HandlerRecord
---@return holt.WatchLoop
local function new(watch, record)
  local thread = coroutine.running()
  local left = watch.loops[thread]
  if left then
    release(left)
    scope.remove(left)
  end
  local self = setmetatable({ watch = watch, record = record, thread = thread, task = core.current(), context = scope.context() }, Loop)
  watch.loops[thread], self.run = self, background_run()
  if self.run then
    self.cancel = core.canceler()
    scope.add(LOOP, self, watch.map.node)
    scope.await_active()
  end
  return self
end

---The running coroutine calls the watch outside the head of a `for` loop.
---@param watch table
---@return holt.WatchLoop|nil loop nil outside a background task.
function M.poll(watch)
  local self = watch.loops[coroutine.running()]
  if not (self and self.run and self.context == scope.context()) then
    if not background_run() then
      return nil
    end
    self = new(watch, records.NONE)
    local before = watch.family.polling[self.thread]
    if before and before.place == watch.place then -- The task opens a watch for each round.
      before.is_replaced = true
    end
    watch.family.polling[self.thread] = watch
  end
  self.polled_at, watch.is_replaced = math.huge, false
  return self
end

---@param watch table
---@return boolean
local function is_open(watch)
  return not watch.is_over
end

---The running coroutine begins a `for` loop.
---@param watch table
---@param caller? debuginfo The function with the loop. The record is named after its line.
---@return holt.WatchLoop|nil loop nil in holt's own code.
function M.begin(watch, caller)
  if not caller or caller.currentline < 0 or options.is_own(caller.func) then
    return nil
  end
  local left = watch.loops[coroutine.running()]
  if left and left.is_ending then
    return left
  end
  watch.place = ("%s:%d"):format(caller.short_src, caller.currentline)
  watch.family.summaries = nil
  local record = records.of(watch.map.node, "watch", watch.map.name, watch.place)
  records.add_backlog(record, watch, backlog_of)
  records.tie(record, watch, is_open)
  local self = new(watch, record)
  if self.run then
    record.ends_by_error, record.has_ended = true, nil
  end
  return self
end

return M
