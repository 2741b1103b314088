--- Handlers of a journal's entries: each is a task with a reader of its own, so that a slow one holds up nobody else and
-- nothing waits in memory. With a cursor or a group an entry counts as handled when the handler has returned.
-- @module holt.journal.handlers
local acks = require("holt.journal.acks")
local arguments = require("holt.util.arguments")
local backoff = require("holt.util.backoff")
local batches = require("holt.journal.batches")
local callable = require("holt.util.callable")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local letters = require("holt.journal.letters")
local lists = require("holt.util.lists")
local log_context = require("holt.script.log_context")
local options = require("holt.util.options")
local pieces = require("holt.script.pieces")
local reader = require("holt.journal.reader")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local stalls = require("holt.journal.stalls")
local terms = require("holt.script.terms")

local M = {}

local RULES = {
  batch = { "integer", min = 1, max = batches.MAX },
  cursor = { "string" },
  dead = { "table|string" },
  from = { "string|table|integer" },
  group = { "string" },
  key = { "string" },
  retries = { "integer", min = 0 },
  retry_returned = { "boolean" },
}
local RETRY_MIN, RETRY_MAX = 0.1, 10
local BATCH = 1024 -- Entries that a handler gets before other tasks have a turn.

-- The journal's listeners hear of an error, or else the node's.
---@param log holt.Log
---@param err holt.Error
---@return boolean is_heard
---@return boolean is_contained
local function fire_error(log, err)
  if log.events:fire("error", err) then
    return true, true
  end
  return log.node.events:fire("error", err), false
end

---@param log holt.Log
---@param err holt.Error|string
local function log_error(log, err)
  core.log("error", ("%s: journal '%s': %s"):format(log.node.name, log.name, tostring(err)))
end

---Fire the event `error`; without a listener the error is logged.
---@param log holt.Log
---@param err holt.Error
function M.report(log, err)
  if not fire_error(log, err) then
    log_error(log, err)
  end
end

---Report an error of a handler's reader. If the reader has skipped an undecodable entry, the log names that entry, and it counts
---as an error of the handler.
---@param log holt.Log
---@param record holt.HandlerRecord
---@param err holt.Error|{ entry?: holt.Entry }
local function report_unreadable(log, record, err)
  local entry = err.entry
  if not entry then
    M.report(log, err)
    return
  end
  records.count_error(record, err)
  if not fire_error(log, err) then
    local text = "%s; a handler skips the entry '%s' of node '%s' at position %d. Check that both nodes use the same codec or schema"
    log_error(log, text:format(tostring(err), entry.name, entry.node, entry.position))
  end
end

-- Wait, unless the handler is taken away meanwhile.
local function pause(handler, seconds)
  handler.is_waiting = true
  core.sleep(seconds)
  handler.is_waiting = false
end

local function as_error(value)
  return invoke.as_error({ value = value })
end

-- Groups bring locks and shared objects with them, so only a node that has one loads them.
local function groups()
  return require("holt.journal.group")
end

local function has_lost_lock(handler)
  return handler.group ~= nil and groups().is_lost(handler)
end

-- Cancel a handler that is at work on an entry.
local function interrupt(handler)
  handler.is_canceled = true
  handler.task:cancel()
end

-- Run the handler once. Returns how the attempt has failed, or nothing if the entry is handled.
---@return holt.Outcome|nil
---@return any problem
local function call(handler, entry)
  local payload, subject = entry.payload, entry
  if handler.entries then
    payload, subject = batches.arguments(handler.entries)
  end
  handler.found = false
  handler.caught_loss = false
  local outcome, first, second, third = invoke.try(handler.record, handler.f, payload, subject)
  if outcome == "raised" then
    pieces.finish()
    return outcome, first
  elseif handler.is_canceled and not core.is_cancel_pending() then -- The function has caught its cancellation.
    pieces.finish()
    return "failed", errors.new("canceled", "the handler was canceled")
  elseif handler.caught_loss then
    pieces.finish()
    return "failed", handler.caught_loss
  end
  local problem = first
  local advice
  if outcome == "returned" then
    problem, advice = invoke.failure_of(first, second, third, handler.found)
  end
  if problem ~= nil and handler.lacks_run then -- The next call decides whether there is something to log.
    pieces.finish()
    return "failed", problem
  elseif problem ~= nil then
    if not acks.is_refused(entry) then -- A refusal is no fault of the handler.
      invoke.log_failure(handler.record, problem, nil, advice)
    end
    if handler.retries_returned then
      pieces.finish()
      return "failed", problem
    end
  end
end

-- One attempt. A signal first gives `not_found` for a run that does not exist, since the handler may deal with that itself. If the
-- handler fails instead, it is called again, and such signals then wait for their runs.
---@return holt.Outcome|nil
---@return any problem
local function try(handler, entry)
  handler.lacks_run = false
  handler.signals_wait = false
  local outcome, problem = call(handler, entry)
  if not (outcome and handler.lacks_run) then
    return outcome, problem
  elseif handler.is_off or has_lost_lock(handler) or acks.is_refused(entry) then
    return outcome, problem
  end
  handler.lacks_run = false
  handler.signals_wait = true
  return call(handler, entry)
end

-- The error of a failed attempt. One that was raised is also counted and reported.
---@return holt.Error
local function note_failure(handler, outcome, problem, entry, attempt)
  local log, what = handler.log, ("handler of '%s'"):format(handler.name)
  local function complete(err)
    err.handler, err.attempt, err.entry = what, attempt, entry
    return err
  end
  if outcome == "failed" then
    return complete(as_error(problem))
  end
  records.count_error(handler.record, problem.value)
  local report = invoke.announce(problem, what, function(err) return fire_error(log, complete(err)) end)
  if not report.is_heard then
    log_error(log, report.error)
  end
  return report.error
end

-- A batch of several entries has failed. The caller halves it.
local function note_batch_failure(handler, outcome, problem, entry)
  local err = outcome == "raised" and problem.value or problem
  if errors.is(err) and err.code == "too_large" then
    batches.warn_of_size(handler, err)
  else
    note_failure(handler, outcome, problem, entry, 1)
  end
end

-- Store the dead letter of an entry that is given up, however long that takes: the offset may pass the entry only after that.
---@param position integer
---@param err holt.Error
---@param entry? holt.Entry Absent if the entry cannot be read.
---@return boolean is_stored False if the handler was taken away or has lost its lock. The entry then comes again.
local function store_letter(handler, position, err, entry)
  local letter, id = letters.new(handler, position, err, entry)
  local pauses = backoff.new(RETRY_MIN, RETRY_MAX, false)
  local _ <close> = defer(function() handler.refused_letter = nil end)
  while not has_lost_lock(handler) do
    local refusal = letters.store(handler.dead, letter, id)
    if not refusal then
      return true
    elseif handler.is_off then
      break
    end
    stalls.refuse_letter(handler, position, refusal)
    pause(handler, pauses:next_delay())
  end
  return false
end

-- The handler's reader has raised an error, and may have gone past an entry that it cannot read.
---@param err holt.Error|{ entry?: holt.Entry, position?: integer }
---@return boolean may_go_on
local function note_read_error(handler, err)
  report_unreadable(handler.log, handler.record, err)
  local is_given_up = err.entry ~= nil or err.code == "corrupt"
  if handler.dead and err.position and is_given_up then
    return store_letter(handler, err.position, err)
  end
  return true
end

-- The pause before a retry. `log:skip` ends it.
local function await_retry(handler, seconds)
  handler.retry_gate = core.gate()
  handler.is_waiting = true
  handler.retry_gate:wait(seconds)
  handler.is_waiting = false
end

-- Run the handler for one entry until it succeeds, its retries are used up, or it is skipped. Whether it has succeeded.
-- With the option `batch` it gets `handler.entries`, which begin with this entry. Several entries have only one attempt.
local function handle(log, handler, entry)
  local pauses = backoff.new(RETRY_MIN, RETRY_MAX, false)
  stalls.begin_entry(handler, entry.position)
  handler.is_skipped = false
  for attempt = 1, math.huge do
    local outcome, problem = try(handler, entry)
    local ok = not outcome or acks.is_refused(entry)
    if ok or handler.is_off or has_lost_lock(handler) then
      return ok
    elseif handler.entries and handler.entries[2] then
      note_batch_failure(handler, outcome, problem, entry)
      return false
    end
    local err = note_failure(handler, outcome, problem, entry, attempt)
    handler.failure = err
    if attempt <= handler.retries and not handler.is_skipped then
      await_retry(handler, pauses:next_delay())
    end
    if has_lost_lock(handler) then
      return false
    elseif attempt > handler.retries or handler.is_skipped then
      handler.failure = nil -- There is nothing left to skip.
      if handler.dead and not store_letter(handler, handler.busy_at, err, entry) then
        return false
      elseif handler.cursor or handler.group then
        log.events:fire("skipped", entry, err)
      end
      return false
    end
  end
end

local function next_entry(handler, read)
  while true do
    handler.is_waiting = true
    local ok, entry = pcall(read or handler.reader, read and handler.reader)
    handler.is_waiting = false
    if ok then
      return entry
    elseif errors.is(entry) and entry.code == "canceled" then
      return nil
    end
    local err = as_error(entry)
    if not note_read_error(handler, err) or handler.is_off then
      return nil
    elseif err.code == "io" then
      pause(handler, 1)
    end
  end
end

local function remove(log, handler)
  handler.is_off = true
  if not handler.lock then -- a stop waits until the group's place is saved
    scope.remove(handler)
  end
  if handler.reader then
    handler.reader:close()
  end
  lists.remove(log.handlers, handler)
end

-- Handle a batch of a handler without a group, and move its cursor.
local function handle_batch(log, handler, entries)
  local last = entries[#entries]
  handler.entry, handler.entries = entries[1], entries
  local is_handled = handle(log, handler, entries[1])
  handler.entry, handler.entries = nil, nil
  if is_handled or (#entries == 1 and not handler.is_off) then
    handler.position = last.position + 1
    reader.settle(handler.reader, last)
    handler.is_off = handler.is_off or handler.is_once
    return
  end
  for _, half in ipairs({ batches.halves(entries) }) do
    if not handler.is_off then
      handle_batch(log, handler, half)
    end
  end
end

local function handle_batches(log, handler)
  while not handler.is_off do
    local entries = { next_entry(handler) }
    for count = 2, entries[1] and handler.batch or 0 do
      entries[count] = next_entry(handler, reader.gather)
      if not entries[count] then
        break
      end
    end
    if not entries[1] or handler.is_off then
      return
    end
    handle_batch(log, handler, entries)
    if not handler.is_off then
      pause(handler, 0)
    end
  end
end

local function handle_all(log, handler)
  local handled = 0
  while not handler.is_off do
    handled = handled + 1
    if handled % BATCH == 0 then
      pause(handler, 0)
    end
    local entry = next_entry(handler)
    if not entry or handler.is_off then
      break
    end
    handler.entry = entry
    local is_handled = handle(log, handler, entry)
    handler.entry = nil
    if is_handled or not handler.is_off then
      handler.position = entry.position + 1
    end
    if is_handled and handler.is_off then
      reader.settle(handler.reader, entry) -- it was taken away meanwhile, and is done with this one
    elseif handler.is_once and not handler.is_off then
      if handler.reader.cursor then
        entry:ack()
      end
      break
    end
  end
end

local function log_fields(handler)
  return "journal", handler.log.name, "position", handler.entry and handler.busy_at
end

local function run(log, handler)
  local _ <close> = defer(function()
    handler.entry, handler.entries, handler.lock = nil, nil, nil
    scope.changed:wake_all()
    stalls.forget(handler)
    remove(log, handler)
  end)
  handler.current = core.current()
  local _ <close> = handler.term and terms.enter(handler.term)
  local _ <close> = log_context.provide(log_fields, handler)
  local _ <close> = invoke.keep_answers(handler)
  if handler.group then
    scope.as_work(groups().serve, handler, handle, function(_, err) note_read_error(handler, err) end)
  else
    scope.as_work(handler.batch and handle_batches or handle_all, log, handler)
  end
end

-- A handler that runs now runs to its end; one that waits is not run again.
local function take_off(log, handler)
  remove(log, handler)
  if handler.is_waiting then
    handler.task:cancel()
  end
end

-- Make the reader, and run the handler in a task: true; or nil and an error table, or the text of a misuse.
local function begin(handler, from)
  local log = handler.log
  local wanted = { cursor = handler.cursor, from = from, follow = true, filter = handler.filter, key = handler.key }
  local ok, made = pcall(reader.new, log, wanted, handler.what)
  if not ok then
    remove(log, handler)
    return nil, made
  end
  handler.reader, handler.position, handler.is_waiting = made, made.position, false
  if made.owner then
    made.owner.is_handler = true
  end
  handler.task = core.name_task(core.go(run, log, handler), "journal", handler.f)
  return true
end

-- After a reload a handler begins where its predecessor ends.
local function succeed(handler, formers)
  scope.await_formers(formers, 0)
  local from = handler.from
  for _, former in ipairs(from == "now" and formers or {}) do
    from = former.resource.position or from
  end
  if from == "now" then
    from = handler.now
  end
  local ok, err = begin(handler, from)
  if not ok then
    M.report(handler.log, as_error(err))
  end
end

local HANDLER = scope.kind({
  name = "journal handler",
  start = function(handler)
    if handler.group then
      handler.task = core.name_task(core.go(run, handler.log, handler), "journal", handler.f)
    elseif not handler.reader then
      handler.is_waiting, handler.now = true, reader.resolve(handler.log, "now", handler.what)
      handler.task = core.go(scope.within, scope.context(), succeed, handler, scope.formers(handler))
    end
  end,
  drain = function(handler)
    handler.is_off = true -- an entry under way is finished, and the cursor is kept until then
    if handler.is_waiting or not handler.task then
      take_off(handler.log, handler)
    end
  end,
  work = function(handler, visit)
    return (handler.entry or handler.lock)
      and visit(handler.current, "the handler of '%s' in journal '%s'", handler.name, handler.log.name)
  end,
  overdue = function(handler)
    if handler.entry then
      local text = "%s: journal '%s': the old handler of '%s' is canceled, as it ran past drain_timeout; its entry stays unhandled"
      core.log("warn", text:format(handler.log.node.name, handler.log.name, handler.name))
      interrupt(handler)
    end
  end,
  cancel = function(handler, spared)
    if handler.entry and not spared[handler.current] then
      interrupt(handler)
    end
  end,
  dismiss = function(handler)
    take_off(handler.log, handler)
  end,
})

-- The entries behind the one that is being handled, of any name. A handler that waits for entries has none.
-- One that waits at an unreadable entry has that entry and all behind it.
-- A member of a group learns only in its turn which new entries are left, so until then they count as one.
local function backlog_of(handler)
  local stall = stalls.of(handler)
  if stall and not handler.entry then
    return stall.backlog
  elseif handler.is_off or not (handler.entry or handler.member) then
    return 0
  end
  local first, following = core.journal_bounds(handler.log[1])
  if not first then
    return 0
  elseif handler.entry then
    return math.max(0, following - handler.busy_at - 1)
  end
  return following > math.max(first, handler.member.position) and 1 or 0
end

---Whether a handler gets an entry again after it has returned a failure.
---@param given table Its options.
---@return boolean
local function retries_returned(given)
  if given.retry_returned ~= nil then
    return given.retry_returned
  elseif given.batch then -- One bad entry must not take the rest of its batch with it.
    return true
  end
  return given.cursor ~= nil or given.group ~= nil
end

---Add a handler; misuse is told at the line of the script.
---@param log holt.Log
---@param method "on"|"once"
---@param name string
---@param f function
---@param given table|nil
function M.add(log, method, name, f, given)
  local what = "log:" .. method
  arguments.expect(what, name, "string", "the name of a message")
  f = arguments.handler(what, f)
  given = options.check(what, given, RULES)
  reader.check_key(given.key, what)
  if given.group then
    groups().check(log, given, what)
  end
  if given.dead then
    letters.check(log, given.dead, what)
  end
  local is_kept = given.cursor or given.group
  local retries_always = is_kept or given.retry_returned
  local known, full = log.codecs:find(name)
  if not known then
    return nil, full
  end
  local handler = {
    log = log,
    what = what,
    name = name,
    filter = full,
    f = f,
    record = records.of(log.node, "journal", ("%s %s"):format(log.name, name), f),
    is_once = method == "once",
    cursor = given.cursor,
    group = given.group,
    key = given.key,
    batch = given.batch,
    dead = given.dead,
    from = given.from or (is_kept and "start" or "now"),
    retries = given.retries or (retries_always and math.huge or 0),
    retries_returned = retries_returned(given),
  }
  if handler.group then
    if log.closed then
      return errors.fail("closed", ("%s: the journal '%s' is closed"):format(what, log.name))
    end
    handler.from = reader.resolve(log, handler.from, what) or handler.from -- an entry that is not here may come
  elseif (scope.current() or {}).state ~= "preparing" then
    local ok, err = begin(handler, handler.from)
    if not ok then
      return nil, errors.is(err) and err or error(err, 0)
    end
  end
  log.handlers[#log.handlers + 1] = handler
  handler.term = terms.adopt(HANDLER, handler, f)
  records.add_backlog(handler.record, handler, backlog_of)
  records.add_stall(handler.record, handler, stalls.of)
  if handler.group then -- its lock orders it after its predecessor
    records.tie(handler.record, scope.add(HANDLER, handler, log.node))
    return log
  end
  local key = table.concat({ log.name, full, given.cursor or "", not given.cursor and given.key or "" }, "\0")
  records.tie(handler.record, scope.add(HANDLER, handler, log.node, key))
  return log
end

---Take handlers away: `f`, or all of that name. Whether there was one.
---@param log holt.Log
---@param name string
---@param f function|nil
---@return boolean
function M.remove(log, name, f)
  arguments.expect("log:off", name, "string", "the name of a message")
  f = callable.to_function(f)
  local found = false
  for _, handler in ipairs({ table.unpack(log.handlers) }) do
    if handler.name == name and (f == nil or handler.f == f) and not (found and f) then
      take_off(log, handler)
      found = true
    end
  end
  return found
end

---Let each handler give up its entry, if it is failing at this position or an earlier one. An attempt in progress ends first, and may
---still succeed. Nothing is remembered, so a slower handler gets all its retries at these entries.
---@param log holt.Log
---@param position integer
---@return integer count
function M.skip(log, position)
  local count = 0
  for _, handler in ipairs(log.handlers) do
    if handler.entry and handler.failure and handler.busy_at <= position then
      handler.is_skipped = true
      handler.retry_gate:open()
      count = count + 1
    end
  end
  return count
end

---Take all away: the journal is closed.
---@param log holt.Log
function M.close(log)
  for _, handler in ipairs({ table.unpack(log.handlers) }) do
    take_off(log, handler)
  end
end

return M
