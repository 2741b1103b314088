--- The relay of the node that holds the lock, from one reading of the state until an error or the next era. If the workflows are
-- held, it first has all committed rows numbered. In each turn it:
--
-- - has the database number the next committed rows, and reads them (reading.lua); while it commits a full batch, it reads the next one;
-- - tries those rows again that are set aside and due;
-- - answers the waits that are about to time out (answers.lua);
-- - lifts the hold of the workflows, once it has reached the rows that had a number when it began;
-- - marks in the table which rows have errors or have started a run, and deletes the rows that were kept long enough.
--
-- A full state ends the turn, after the signals have gone ahead: see overtaking.lua.
--
-- The cluster alone knows what is relayed, so a mark that is lost in a crash neither repeats nor skips a row.
-- @module holt.outbox.relay
local answers = require("holt.outbox.answers")
local asks = require("holt.workflow.store.outbox_asks")
local batches = require("holt.outbox.batches")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local db_clock = require("holt.outbox.db_clock")
local defer = require("holt.util.defer")
local effects = require("holt.outbox.effects")
local errors = require("holt.errors")
local hold = require("holt.workflow.store.outbox_hold")
local json = require("holt.json")
local lanes = require("holt.outbox.lanes")
local lists = require("holt.util.lists")
local log_limit = require("holt.script.log_limit")
local must = require("holt.util.must")
local overtaking = require("holt.outbox.overtaking")
local quota = require("holt.cluster.quota")
local reading = require("holt.outbox.reading")
local sql = require("holt.outbox.sql")
local states = require("holt.outbox.state")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local trace = require("holt.trace")

local M = {}

local TRIM_INTERVAL, TRIM_ROWS = 60, 5000
local BACKLOG_ROWS = 5000
local DELAY_MAX = 1 -- seconds beyond `poll`
local PAUSE_MIN = 0.01 -- seconds between a wake-up and the second look at the table
local GATHER = 0.025 -- seconds after a batch of several rows, in which a notification does not wake the relay
local WITNESS_TIME = 1 -- seconds in which a member that has stayed up renews the marks
local NAMED_RUNS_MAX = 10
local NO_READ = { at = 0, number = 0 }
local DELAYED = "%d signal(s) were relayed up to %.0f s after they were written. In between, their workflow was not fed yet (see the "
  .. "option `feeds`), or its waits went on without the relay. A w:wait may have timed out, so check the runs "
  .. "of rows %d to %d, such as %s"
local FORGOTTEN_TIMEOUTS = "the cluster seems to have been restored, and waits may have timed out since its backup. %s can now take a "
  .. "signal that would have been too late, so check those runs. A restart of all members can look like a restore"
local FORMER_ROWS = "it has stopped, because the table has %d row(s) that another cluster has relayed, or an outbox of another name. If "
  .. "the data directory is wrong or missing, start with the right one. Otherwise `holt outbox resume %s` goes on after those rows, and "
  .. "gives up their unfinished jobs and runs, and %d waiting, failed or blocked row(s). With --again it relays all of them again"

---@class holt.outbox.Relay
---@field outbox holt.outbox.Handle
---@field node holt.Node
---@field db holt.Postgres
---@field answers holt.outbox.Answers
---@field name string
---@field map holt.Map
---@field era string
---@field state holt.outbox.State
---@field lanes holt.outbox.Lanes
---@field targets holt.outbox.Targets
---@field marks table<integer, string> By number: the errors that the table does not have yet. An empty one is to be removed.
---@field started integer[] The rows that lack their mark `has_started`.
---@field receipts table<string, true> By id: the rows after the position that are relayed already.
---@field complete_until number The position has passed each row with an earlier date.
---@field answered_at? number As the database has it. The schema of release 0.5 has none.
---@field goal? integer The hold ends at this position.
---@field has_caught_up? boolean
---@field ahead? holt.Task It reads the next batch.
---@field trim_at number
---@field is_busy? boolean The last batch had several rows.
local Relay = {}
Relay.__index = Relay

---@param level string
---@param format string
---@param ... any
function Relay:log(level, format, ...)
  core.log(level, ("%s: outbox '%s': %s"):format(self.node.name, self.name, format:format(...)))
end

---Warn of rows, within a rate limit. Each kind has its own, so that a backlog of one kind hides no other.
---@param kind "delayed signals"|"dropped signals"|"rows without effect"|"failed rows"|"deleted rows"|"the database's clock"
---@param format string
---@param ... any
function Relay:warn(kind, format, ...)
  local limits, text = self.outbox.log_limits, format:format(...)
  if not limits[kind] then
    limits[kind] = log_limit.new(self.node, ("%s: outbox '%s'"):format(self.node.name, self.name), "warnings about " .. kind)
  end
  if limits[kind]:admits(text) then
    self:log("warn", "%s", text)
  end
end

---Change fields of the state. False removes a field.
---@param fields table
---@param also? fun(t: holt.Txn) Makes further writes, which a former relay must not make.
function Relay:update(fields, also)
  local changed ---@type holt.outbox.State
  local _ <close> = quota.use_reserve()
  must(self.node:txn(function(t)
    local stored = t:get(self.map, states.key(self.name)) or {}
    if stored.stamp ~= self.state.stamp then
      return t:abort(batches.OVERTAKEN)
    end
    changed = tables.merged(self.state, { db_clock = self.outbox._db_clock })
    for field, value in pairs(fields) do
      changed[field] = value or nil
    end
    states.write(t, self.map, self.name, changed)
    if also then
      also(t)
    end
  end))
  self.state = changed
end

--- The database -------------------------------------------------------------------------------------------------------

---@return holt.outbox.Batch
function Relay:next_batch()
  local ahead = self.ahead
  if not ahead then
    return reading.batch(self, self.state.position)
  end
  local _, is_read, result = must(ahead:join())
  self.ahead = nil
  if not is_read then
    error(result, 0)
  end
  return result
end

---The last answer that a relay has noted in the database, if the cluster's time has reached it.
---@return holt.outbox.Read|nil
function Relay:last_answer()
  local answered = must(self.db:query(sql.ANSWERED))[1]
  self.answered_at = answered.at
  if not answered.at or answered.at > clock.now(self.node) then -- The schema is that of release 0.5, or the clocks were set back since.
    return nil
  end
  return answered
end

---Accept the database as it is. Rows that it numbers again are relayed again, with their former keys.
function Relay:resume()
  local found = must(self.db:query(sql.NUMBER, -1, 0, clock.now(self.node), nil, false))[1]
  local position = math.min(self.state.position, found.last)
  local read ---@type holt.outbox.Read|nil
  if states.is_new(self.state) and self.state.may_resume == "after" then
    position = found.last
    read = self:last_answer() -- Otherwise that answer would look like the sign of a restore.
  end
  for _, aside in ipairs(states.asides(self.node, self.name)) do
    if aside.number > position then
      must(self.map:remove(states.aside_key(self.name, aside.number), { with_old = false }))
    end
  end
  self:update({ position = position, skipped = found.trimmed, last_number = false, last_id = false, may_resume = false,
    is_stopped = false, is_new = false, former_asides = false, read = read or false, restore = false, resumed_at = clock.now(self.node),
    started = lists.filter(self.state.started or {}, function(number) return number <= position end) })
  self.outbox.scan = nil
  self.outbox._read = read
  self:log("warn", "an operator has resumed the outbox; relaying continues after row %d", position)
end

function Relay:write_marks()
  local numbers, texts = lists.keys(self.marks), {}
  for i, number in ipairs(numbers) do
    texts[i] = self.marks[number]
  end
  if numbers[1] then
    local count, err = self.db:execute(sql.MARK, numbers, texts)
    if err and reading.is_about_data(err) then -- The encoding of the database lacks a character.
      for i, text in ipairs(texts) do
        texts[i] = text:gsub("[\128-\255]+", "?")
      end
      count, err = self.db:execute(sql.MARK, numbers, texts)
    end
    must(count, err)
    self.marks = {}
  end
  if self.started[1] then
    must(self.db:execute(sql.MARK_STARTED, self.started))
    self.started = {}
  end
end

---A former relay may have ended between a commit and its marks.
function Relay:renew_marks()
  for number, aside in pairs(self.lanes.by_number) do
    self.marks[number] = aside.error
  end
  must(self.db:execute(sql.UNMARK_OTHERS, json.array(lists.keys(self.lanes.by_number))))
end

function Relay:trim()
  if core.now() < self.trim_at or not self.state.last_number then
    return
  end
  local keep = self.outbox.keep
  local count = must(self.db:query(sql.TRIM, self.state.last_number, keep, TRIM_ROWS))[1].count
  if count < TRIM_ROWS then
    self.trim_at = core.now() + math.min(keep, TRIM_INTERVAL)
  end
end

--- The turns ----------------------------------------------------------------------------------------------------------

---Try the due rows again, as the table has them now. An operator may have corrected or deleted them.
---@param only_signals? boolean
function Relay:retry(only_signals)
  local numbers = self.lanes:take_due(core.now(), self.outbox.limit)
  while numbers[1] do
    local rows = reading.again(self, numbers)
    numbers = table.move(numbers, #rows + 1, #numbers, 1, {})
    if only_signals then
      rows = lists.filter(rows, function(row) return row.is_gone or row.kind == "signal" end)
    end
    batches.commit(self, rows, self.state.position)
    for _, row in ipairs(rows) do
      if row.is_gone and not self.lanes.by_number[row.number] then
        self:warn("deleted rows", "row %d was deleted from the database, and is not relayed", row.number)
      end
    end
  end
end

---Stop at the rows of a former cluster. Otherwise store that there are none, before this cluster numbers a row itself.
function Relay:refuse_former_rows()
  local found = states.is_new(self.state) and must(self.db:query(sql.COUNT))[1]
  if found and found.count > 0 then
    if self.state.former_asides ~= found.asides then
      self:update({ former_asides = found.asides })
    end
    error(errors.new("compacted", FORMER_ROWS:format(found.count, self.name, found.asides)), 0)
  elseif self.state.is_new then
    self:update({ is_new = false, former_asides = false })
  end
end

---@param feeds string[]
---@return holt.Map[] maps The runs of these workflows.
function Relay:maps_of(feeds)
  local maps = {}
  for i, workflow in ipairs(feeds) do
    maps[i] = store.open(self.node, workflow).runs
  end
  return maps
end

---@param maps holt.Map[]
---@return boolean
function Relay:lacks_marks(maps)
  return lists.any(maps, function(runs) return must(runs:get(hold.PREFIX .. self.name)) ~= self.era end)
end

---Whether nothing proves that the cluster remembers all that it has done.
---@return boolean
function Relay:may_be_restored()
  local function is_held(workflow)
    return hold.holder(store.open(self.node, workflow)) ~= nil
  end
  if self.state.is_released or not self.state.feeds[1] then
    return true
  elseif not lists.filter(self.state.feeds, is_held)[1] then
    return false
  end
  core.sleep(WITNESS_TIME)
  return lists.filter(self.state.feeds, is_held)[1] ~= nil
end

---Warn of the runs for which workers cannot tell whether a new signal is late.
---@param backup_at number
function Relay:report_forgotten_timeouts(backup_at)
  local feeds_workflows = self.state.feeds[1] or self.outbox.feeds[1]
  if self.answered_at and self.answered_at > backup_at then
    self:log("warn", FORGOTTEN_TIMEOUTS, "A lost run that a script, the API or a parent run starts again")
  elseif not self.answered_at and feeds_workflows then
    self:log("warn", FORGOTTEN_TIMEOUTS, "The outbox has the schema of release 0.5, so any run that repeats a wait")
  end
end

---Note a restore. It shows in a database that has numbers or an answer which the cluster lacks, unless a member has stayed up.
---@param last integer The highest number in the database.
function Relay:detect_restore(last)
  local state = self.state
  local known_at = (state.read or NO_READ).at
  local answered = self:last_answer() or NO_READ
  local is_behind = last > state.position or answered.at > known_at
  local is_checked = state.checked_era == self.era -- The numbers that the cluster lacks were given since.
  if is_behind and not is_checked and self:may_be_restored() then
    local is_repeating = state.restore and state.position < state.restore.last
    local backup_at = is_repeating and state.restore.backup_at or known_at
    if answered.at > (self.outbox._read or NO_READ).at then
      self.outbox._read = answered
    end
    self:report_forgotten_timeouts(backup_at)
    self:update({ restore = { backup_at = backup_at, last = last, answered_at = answered.at }, read = self.outbox._read,
      is_released = false, checked_era = self.era })
  elseif state.is_released or self:lacks_marks(self:maps_of(state.feeds)) then
    self:update({ is_released = false, checked_era = self.era })
  end
end

---If the workflows are held, number all rows that were committed until now, so that the hold lasts until they are relayed.
---@param last integer The highest number in the database.
function Relay:number_backlog(last)
  local has_more = self:lacks_marks(self:maps_of(self.state.feeds))
  while has_more do
    local before = last
    last = reading.number(self, before, BACKLOG_ROWS, true)
    has_more = last - before >= BACKLOG_ROWS
  end
end

---The time until which the waits of a workflow could time out without an answer of the relay.
---@param workflow string
---@return number
function Relay:unasked_until(workflow)
  local notes = lists.find(self.state.feeds, workflow) and must(store.open(self.node, workflow).runs:get(asks.NOTES))
  local note = notes and notes[self.name]
  if not note then
    return math.huge
  end
  return math.max(note.fed_at or 0, note.passed_at or 0)
end

---Warn of the signals that may have missed a deadline, because the runs went on while their rows were not relayed.
---@param rows holt.outbox.Row[]
function Relay:report_delays(rows)
  local delayed, names, longest = {}, {}, 0
  local unasked_until = {} ---@type table<string, number> By workflow.
  for _, row in ipairs(rows) do
    local is_signal = row.kind == "signal" and not row.failure
    local is_delayed = is_signal and row.dated - row.written > self.outbox.poll + DELAY_MAX
    if is_delayed and not unasked_until[row.target] then
      unasked_until[row.target] = self:unasked_until(row.target)
    end
    if is_delayed and row.written <= unasked_until[row.target] then
      table.insert(delayed, row)
      longest = math.max(longest, row.dated - row.written)
    end
  end
  for i = 1, math.min(#delayed, NAMED_RUNS_MAX) do
    names[i] = ("%s/%s"):format(delayed[i].target, delayed[i].run)
  end
  if delayed[1] then
    self:warn("delayed signals", DELAYED, #delayed, longest, delayed[1].number, delayed[#delayed].number, table.concat(names, ", "))
  end
end

---Lift the hold, if nothing that the cluster may have forgotten is left. The workflows of the option `feeds` get their first mark here.
---@param reached integer The signals up to this number are relayed, or have to wait.
function Relay:lift_hold(reached)
  if self.has_caught_up or reached < self.goal or self.lanes:is_hurried() then
    return
  end
  local feeds = lists.joined(self.state.feeds, {})
  for _, workflow in ipairs(self.outbox.feeds) do
    if not lists.find(feeds, workflow) then
      table.insert(feeds, workflow)
    end
  end
  local maps = self:maps_of(feeds)
  if self:lacks_marks(maps) then
    self:update({ feeds = feeds }, function(t)
      for _, runs in ipairs(maps) do
        t:set(runs, hold.PREFIX .. self.name, self.era)
        asks.announce(t, runs, self.name, self.state.fence)
      end
    end)
  end
  self.has_caught_up = true
  self.outbox.marks_changed:wake_all()
end

---@param batch holt.outbox.Batch
function Relay:commit(batch)
  local outbox, after = self.outbox, self.state.position
  if batch.position > after then
    batches.commit(self, batch.rows, batch.position)
    local missing = batch.position - after - #batch.rows
    if missing > 0 then
      self:warn("deleted rows", "%d of the rows %d to %d were deleted from the database, and are not relayed", missing, after + 1,
        batch.position)
    end
    self:report_delays(batch.rows)
    outbox.limit = math.min(outbox.batch, outbox.limit + outbox.limit // 4 + 1)
  end
  self.complete_until = batch.until_time
  self:retry()
end

---Do what needs no room in a full state. A held workflow could not make room.
function Relay:relay_signals()
  repeat
    self:retry(true)
  until not self.lanes:is_hurried()
  local reached = overtaking.run(self)
  self.answers:give(self.outbox._read, reached, true)
  self:lift_hold(reached)
  self:write_marks()
end

---@return boolean is_idle
function Relay:turn()
  local is_fresh = self.has_caught_up and not self.ahead -- Otherwise the batch may end before the last committed row.
  local outbox, batch = self.outbox, self:next_batch()
  outbox.oldest, self.is_busy = batch.oldest, #batch.rows > 1
  if batch.has_more then
    self.ahead = core.go_quiet(pcall, trace.bind(reading.batch), self, batch.position)
  end
  if not self.goal then
    self.goal = batch.last
    self:renew_marks()
    self:write_marks()
  end
  local is_committed, err = pcall(self.commit, self, batch)
  if not is_committed then
    if quota.is_refusal(err) or quota.is_queue_full(err) then
      self:relay_signals()
    end
    error(err, 0)
  end
  outbox.scan = nil
  self.answers:give(batch.read, self.state.position)
  local is_settled = not self.lanes:is_hurried()
  self:lift_hold(self.state.position)
  self:write_marks()
  self:trim()
  if self.state.problem or db_clock.has_moved(self.state.db_clock, outbox._db_clock) then -- The next relay must not report that jump again.
    self:update({ problem = false, is_stopped = false })
  end
  if batch.has_more or not is_fresh then
    return false
  end
  return is_settled
end

---All committed rows are relayed or set aside, so no node needs to defer timeouts any longer: see startup.lua.
function Relay:end_startup()
  self.outbox._startup:finish()
  if not self.state.feeds[1] and self.state.idle_era ~= self.era then
    self:update({ idle_era = self.era })
  end
end

---Wait for the next turn.
---@param notification holt.Waiter It has waited since before the last turn.
---@param began number The `core.now()` at which that turn began.
function Relay:rest(notification, began)
  local outbox, ended = self.outbox, core.now()
  if self.is_busy then -- A turn for each notification would take processor time from the applications.
    core.sleep(math.min(GATHER, outbox.poll))
  end
  -- Under repeatable read, a turn can miss a silent commit that ends as the turn begins. So the pauses double from a wake-up on.
  local pause = math.max(PAUSE_MIN, ended - outbox._woken_at)
  if pause < outbox.poll then
    notification:wait(ended + pause)
  else
    notification:await_poll(outbox.poll, began, self.lanes.due)
  end
end

---Whether the state must be read again. A client's read may last through a restart of the members, so the era is compared after it.
---@return boolean
function Relay:is_outdated()
  return states.read(self.node, self.name).stamp ~= self.state.stamp or hold.era(self.node) ~= self.era
end

---Fence the former relay, and tell the waits that this one answers.
---@param fence integer
function Relay:take_over(fence)
  self:update({ fence = fence }, function(t)
    for _, runs in ipairs(self:maps_of(self.state.feeds)) do
      asks.announce(t, runs, self.name, fence)
    end
  end)
end

---The client of the database, which notes its last error in the handle.
---@param outbox holt.outbox.Handle
---@return holt.Postgres
local function observed_db(outbox)
  local db = {}
  for _, method in ipairs({ "query", "execute" }) do
    db[method] = function(_, ...)
      local result, err = outbox.db[method](outbox.db, ...)
      outbox._db_error = err or outbox._db_error
      return result, err
    end
  end
  return db
end

---Relay until the lock is lost, or the state must be read again. Raises error tables.
---@param outbox holt.outbox.Handle
---@param lock holt.Lock
function M.run(outbox, lock)
  local node, name = outbox.node, outbox.name
  must(clock.time(node))
  must(core.cluster_wait(node, "barrier", node.cluster_settings.request_timeout))
  local targets <close> = effects.targets(node)
  local self = setmetatable({ outbox = outbox, node = node, db = observed_db(outbox), name = name, map = states.map(node),
    era = hold.era(node), state = states.read(node, name), targets = targets, marks = {},
    receipts = states.receipts(node, name), complete_until = 0, trim_at = 0 }, Relay)
  self.answers = answers.new(self)
  local _ <close> = self.answers
  local _ <close> = defer(function()
    if self.ahead then
      self.ahead:cancel()
    end
  end)
  local stored_clock = self.state.db_clock
  if stored_clock and stored_clock.at > (outbox._db_clock or NO_READ).at then
    outbox._db_clock = stored_clock
  end
  if self.state.fence ~= lock.fence and lock:is_held() then
    self:take_over(lock.fence)
  end
  local stored = self.state.read
  if stored and stored.at > (outbox._read or NO_READ).at then
    outbox._read = stored
  end
  -- A member of release 0.9 drops the flag --again, so its `true` does not tell what the operator wants of a new outbox.
  local is_ambiguous = self.state.may_resume == true and states.is_new(self.state)
  if self.state.may_resume and not is_ambiguous then
    self:resume()
  end
  self.started = lists.joined(self.state.started or {}, {})
  self.lanes = lanes.new(states.asides(node, name))
  outbox.lanes = self.lanes
  self:refuse_former_rows()
  local last = reading.number(self, -1, 0) -- It numbers nothing, because the database is not verified yet.
  self:detect_restore(last)
  self:number_backlog(last)
  while not self:is_outdated() and lock:is_held() do
    local notification <close> = outbox.news:push()
    local began = core.now()
    local is_idle = self:turn()
    outbox:note_progress()
    if is_idle then
      self:end_startup()
      outbox.oldest = nil
      self:rest(notification, began)
      outbox.oldest = core.now()
    end
  end
end

return M
