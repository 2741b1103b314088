--- What a worker does for `w:each`. The record of the call has only counts. An item has a record from its start until its end is
-- counted, so the run's size depends on the limit, not on the number of items.
--
-- Each turn is one transaction. It stores the next page of items; or it counts the items that have ended and begins further ones; or
-- it waits for the end of any item.
-- @module holt.workflow.engine.actions.each
local admission = require("holt.workflow.store.admission")
local canceling = require("holt.workflow.engine.branches.canceling")
local checks = require("holt.workflow.checks")
local clock = require("holt.cluster.clock")
local deadlock = require("holt.workflow.engine.branches.deadlock")
local defaults = require("holt.util.defaults")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local items = require("holt.workflow.engine.items")
local keys = require("holt.workflow.store.keys")
local launches = require("holt.workflow.engine.branches.launch")
local links = require("holt.workflow.store.links")
local lists = require("holt.util.lists")
local missing = require("holt.workflow.store.missing")
local must = require("holt.util.must")
local quota = require("holt.cluster.quota")
local relaunch = require("holt.workflow.engine.branches.relaunch")
local replay_cache = require("holt.workflow.engine.replay.cache")
local show = require("holt.util.show")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local workers = require("holt.jobs.worker")
local writes = require("holt.workflow.engine.writes")

local TURN_ITEMS, TURN_BYTES = 100, 256 << 10 -- for the items that a turn begins, and again for those that it counts
local BRIEFLY = { timeout = 1 }
local ERRORS_MAX, ERROR_BYTES = 10, 500

---@class holt.workflow.Record
---@field errors? string[] Of a fan-out: those of the first items that have failed.
---@field is_drained? boolean The fan-out was canceled, and all its items have ended.
---@field each? string Of an item or a page: the name of its fan-out.
---@field index? integer Of an item.
---@field cursors? holt.workflow.Cursors Of a page.

---@class holt.workflow.LeasedRun
---@field turn_items? integer Replaces TURN_ITEMS, after a turn was too large for one transaction, or for a bounded queue.
---@field regrows_turn? boolean A full queue has lowered `turn_items`, so each full turn doubles it again.
---@field is_target_full? boolean The next turn begins no item, and waits for an open one to make room.

---@class holt.workflow.Turn
---@field record holt.workflow.Record Of the call, as it is after the turn.
---@field ended holt.workflow.Record[] The items that it counts.
---@field open holt.workflow.Record[] The other items that have a record.
---@field launches holt.workflow.Launch[]
---@field due? number When the next open child times out.

---@param call holt.workflow.Call
---@param index integer
---@return string
local function item_name(call, index)
  return items.prefix(call.name) .. "-" .. index
end

--- Items that have ended ----------------------------------------------------------------------------------------------

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return holt.workflow.Record copy
local function record_of(run, call)
  local record = tables.merged(run.records[call.name] or writes.new_record(run, call))
  local total = type(call.input) == "table" and #call.input or nil
  record.target = call.target.name
  record.counts = tables.merged(record.counts or { begun = 0, done = 0, failed = 0, total = total })
  record.errors = tables.merged(record.errors)
  return record
end

---@param record holt.workflow.Record
---@param item holt.workflow.Record
local function count(record, item)
  local state = item.error and "failed" or "done"
  record.counts[state] = record.counts[state] + 1
  if item.error and #record.errors < ERRORS_MAX then
    table.insert(record.errors, ("item %d: %s"):format(item.index, show.cut(item.error, ERROR_BYTES)))
  end
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return holt.workflow.Turn
local function new_turn(run, call)
  local turn, all, bytes = { record = record_of(run, call), ended = {}, open = {}, launches = {} }, {}, 0
  for _, item in pairs(run.items or {}) do
    if item.each == call.name and item.index then
      all[#all + 1] = item
    end
  end
  for _, item in ipairs(tables.sort_by(all, "index")) do
    local has_room = #turn.ended < (run.turn_items or TURN_ITEMS) and bytes < TURN_BYTES
    if has_room and (item.ended or item.lost) then
      bytes = bytes + #(item.value or "")
      count(turn.record, item)
      table.insert(turn.ended, item)
    else
      table.insert(turn.open, item)
    end
  end
  return turn
end

---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param item holt.workflow.Record
local function collect(t, run, call, item)
  t:discard(run.store.runs, run.key .. item_name(call, item.index))
  if item.kind == "job" and item.error then
    links.settle(t, store.replies(run.store), item, "cancel")
  end
  if not call.options.collect then
    return
  end
  local outcome = { index = item.index, id = item.id, error = item.error, lost = item.lost, is_taken = item.is_taken,
    may_have_run = item.may_have_run }
  outcome.item, outcome.result = store.unpack(item.input), store.unpack(item.value)
  keys.note_caller(t, run, call.name, item.id)
  local op_count = (t --[[@as holt.TxnRun]]).draft:op_count()
  local ok, why = call.options.collect(t, outcome)
  if ok == nil and why ~= nil then
    t:abort(why)
  end
  -- Two items can have one id, so the index must count. An id counts too, so that items that change places do not swap their keys.
  local own_id = call.options.id and item.id
  keys.name_puts(t, op_count, item.index, own_id)
end

--- Items that begin ---------------------------------------------------------------------------------------------------

---@param call holt.workflow.Call
---@param item any
---@param index integer
---@return table
local function options_for(call, item, index)
  local opts = tables.merged(call.options)
  for _, name in ipairs({ "id", "key", "tenant" }) do
    if type(opts[name]) == "function" then
      opts[name] = checks.name("w:each", ("the %s of item %d"):format(name, index), opts[name](item, index), checks.NEW_ID_MAX)
    end
  end
  return opts
end

-- Add items of this page to the turn, as far as there is room.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param turn holt.workflow.Turn
---@param page holt.workflow.Page
---@return string|nil problem
local function fill(run, call, turn, page)
  local counts, bytes = assert(turn.record.counts), 0
  local limit = admission.fan_out_limit(run, call.options.limit or defaults.each.limit)
  local room = math.min(run.turn_items or TURN_ITEMS, limit - #turn.open)
  if run.is_target_full and turn.open[1] then
    room = 0
  end
  run.is_target_full = nil
  local kind = call.target.kind == "queue" and "job" or "child"
  local keeps_input = call.options.collect or type(call.input) == "function" -- A missing item may begin again after its page is gone.
  for index = counts.begun + 1, math.min(counts.begun + room, page.offset + #page.list) do
    local item, name = page.list[index - page.offset], item_name(call, index)
    local packed, err = store.pack(item)
    local record = { kind = kind, each = call.name, index = index, place = turn.record.place, is_awaited = true }
    record.began, record.input = clock.now(run.store.node), keeps_input and packed or nil
    local launch = { name = name, record = record, target = call.target, input = item, options = options_for(call, item, index) }
    -- The reply of a job finds its record by the job's id. A child's head names the record, so its id can be plainer.
    local id = kind == "job" and store.branch_id(run, name) or store.branch_id(run, call.name) .. "/" .. index
    local problem = err and err.message or launches.check(run, launch, id)
    if problem then
      return ("item %d: %s"):format(index, problem)
    end
    table.insert(turn.launches, launch)
    counts.begun, bytes = index, bytes + #packed
    if bytes >= TURN_BYTES then
      break
    end
  end
end

--- Turns --------------------------------------------------------------------------------------------------------------

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param is_guarded boolean A signal or a cancel refuses the turn. Only a wait needs that at each try.
---@param body fun(t: holt.Txn)
---@return any ...
local function commit(run, call, is_guarded, body)
  local ok, err, abortion = writes.commit(run, is_guarded, function(t)
    t:discard(run.store.runs, run.key .. links.backoff_name(call.name))
    body(t)
  end)
  call.is_again = ok == false
  if abortion then
    return nil, ("fan-out '%s': %s"):format(call.name, store.text_of(abortion))
  elseif not ok or run.job.is_over then
    return ok, err
  end
  run.items = nil
  workers.restart_timeout(run.worker)
  return writes.refresh(run)
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param former holt.workflow.Page|nil
---@return any ...
local function turn_page(run, call, former)
  local outcome, text, cursors = items.fetch(run, call, former)
  if outcome == "invalid" then
    return writes.stick_at(run, call, text)
  elseif outcome == "failed" then
    return nil, ("fan-out '%s': %s"):format(call.name, text)
  end
  local record = record_of(run, call)
  local page = { kind = "each", each = call.name, place = record.place, value = text, cursors = cursors }
  return commit(run, call, false, function(t)
    writes.write(t, run, call, record)
    t:set(run.store.runs, run.key .. items.prefix(call.name), page)
  end)
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param turn holt.workflow.Turn
---@return any ...
local function advance(run, call, turn)
  local ok, err = commit(run, call, not call.is_again, function(t)
    for _, item in ipairs(turn.ended) do
      collect(t, run, call, item)
    end
    for _, launch in ipairs(turn.launches) do
      launches.begin(t, run, launch, call.is_again)
    end
    if turn.record.ended or turn.record.is_drained then
      t:discard(run.store.runs, run.key .. items.prefix(call.name))
    end
    writes.write(t, run, call, turn.record)
  end)
  local size = math.max(#turn.ended, #turn.launches)
  if size > 1 and errors.has_code(err, "too_large") then
    run.turn_items = size // 2
    return false
  elseif size > 1 and (quota.is_queue_full(err) or quota.never_fits(err)) then
    run.turn_items = size // 2
    run.regrows_turn = true
    return false
  elseif quota.is_queue_full(err) and turn.launches[1] and turn.open[1] then
    run.is_target_full = true
    return false
  elseif ok and run.regrows_turn and size == run.turn_items then
    run.turn_items = math.min(TURN_ITEMS, 2 * size)
  end
  return ok, err
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param turn holt.workflow.Turn
---@return any ...
local function await_any(run, call, turn)
  local _, due = deadlock.resolve(run, turn.open, call.reason)
  if turn.due then
    due = math.min(due or math.huge, turn.due)
  end
  local ok, err = commit(run, call, true, function(t)
    for _, item in t:pairs(run.store.runs, { prefix = run.key .. items.prefix(call.name) .. "-" }) do
      if item.ended or item.lost or item.is_missing then
        return
      end
    end
    writes.snooze(t, run, due)
  end)
  if ok and not call.reason then
    replay_cache.keep(run, call)
  end
  return ok, err
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
local function conclude(run, call, record)
  local counts = assert(record.counts)
  if call.reason then
    record.is_drained = true
    return
  elseif counts.failed > (call.options.failures or defaults.each.failures) then
    record.error = ("%s: %d of %d begun items failed; %s"):format(call.name, counts.failed, counts.begun, record.errors[1])
  end
  record.ended = clock.now(run.store.node)
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param record holt.workflow.Record
---@return any ...
local function resolve_missing(run, call, record)
  local item = store.unpack(record.input)
  if item == nil then
    item = call.input[record.index]
  end
  local options = options_for(call, item, record.index)
  local launch = { name = item_name(call, record.index), record = record, target = call.target, input = item, options = options }
  return relaunch.resolve(run, call, launch, call.reason)
end

-- When a child times out. Raises the error of a write.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param item holt.workflow.Record
---@return number|nil
local function due_of(run, call, item)
  local times = writes.restarted(item, clock.now(run.store.node))
  if not times then
    return item.due
  end
  times.due = math.max(times.due, (call.options.at or 0) + item.timeout)
  local name = item_name(call, item.index)
  must(writes.commit(run, false, function(t)
    t:set(run.store.runs, run.key .. name, tables.merged(t:get(run.store.runs, run.key .. name), times))
  end))
  run.items[name] = tables.merged(item, times)
  workers.restart_timeout(run.worker)
  return times.due
end

-- The run waits in this call for as long as an item is open, so its own job is the timer of its children.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@param turn holt.workflow.Turn
local function cancel_late(run, call, turn)
  for _, item in ipairs(turn.open) do
    local is_pending = not (item.ended or item.is_late)
    local is_timed = is_pending and item.kind == "child" and item.timeout
    local due = is_timed and due_of(run, call, item)
    if due and due <= clock.now(run.store.node) then
      canceling.late_item(run, item_name(call, item.index))
      workers.restart_timeout(run.worker)
    elseif due then
      turn.due = math.min(turn.due or math.huge, due)
    end
  end
end

---@type holt.workflow.Action
local function take_turn(run, call)
  local turn = new_turn(run, call)
  local absent = lists.filter(turn.open, missing.is_marked)[1]
  if absent then
    return resolve_missing(run, call, absent)
  elseif not call.reason then
    cancel_late(run, call, turn)
  end
  local counts = assert(turn.record.counts)
  if not call.reason and counts.failed <= (call.options.failures or defaults.each.failures) then
    local total = type(call.input) == "table" and #call.input or nil
    if total ~= counts.total then
      local text = "it began with %s items, and the code now has %s"
      return writes.stick_at(run, call, text:format(counts.total or "pages of", total or "pages"))
    end
    local page = items.page(run, call)
    if not page or (page.cursor ~= nil and counts.begun == page.offset + #page.list) then
      return turn_page(run, call, page)
    end
    local problem = fill(run, call, turn, page)
    if problem then
      return writes.stick_at(run, call, problem)
    end
    launches.choose_job_ids(run, turn.launches)
  end
  if #turn.open + #turn.launches == 0 then
    conclude(run, call, turn.record)
  elseif #turn.ended + #turn.launches == 0 then
    return await_any(run, call, turn)
  end
  return advance(run, call, turn)
end

-- This write is no progress, so it leaves the job's attempts as they are. If it fails, the next attempt may come early.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
local function note_backoff(run, call)
  local name = links.backoff_name(call.name)
  local record = run.records[call.name]
  if record and run.job:is_held() then
    run.store.node:txn(function(t)
      t:extend(run.job)
      t:set(run.store.runs, run.key .. name, { kind = "each", each = call.name, place = record.place })
    end, BRIEFLY)
  end
end

---@type holt.workflow.Action
local function each(run, call)
  local has_failed = true -- The script's functions may also raise their errors.
  local _ <close> = defer(function()
    if has_failed then
      run.job.call, call.began = call, clock.now(run.store.node)
      note_backoff(run, call)
    end
  end)
  local ok, err = take_turn(run, call)
  has_failed = err ~= nil
  return ok, err
end

return { each = each }
