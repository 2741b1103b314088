--- `map:update(key, f)`: read a value, and write what `f` makes of it, unless another writer has come between; then begin again.
--
-- - The updates of one key through one handle run one after the other, so that they do not make each other begin again.
-- - Those of different handles and nodes take turns after a conflict: see holt.objects.turns.
-- - Without turns, as in a remote map, the node that has written last reads the new value first, and so would win each
--   race for as long as it has updates. So after a time slice of updates without a break a node pauses.
-- @module holt.objects.update
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local expiry = require("holt.objects.expiry")
local invoke = require("holt.script.invoke")
local isolation = require("holt.objects.object.isolation")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local semaphore = require("holt.util.semaphore")
local tables = require("holt.util.tables")

local M = {}

local SLICE = 0.25 -- seconds
local PAUSE_MIN = 0.02 -- seconds
local PAUSE_FACTOR = 4 -- times the duration of an update here: another node needs several trips to the leader.
local NO_TTL = { ttl = 0 }
local HAS_EXPIRY = {} -- It aborts the transaction, so that the update raises outside of it, at the script's line.

local turns -- The module is loaded by the first update of a map.

---The options of one update, and its function.
---@class holt.Update
---@field node holt.Node
---@field what string For messages.
---@field f fun(value: any): any, any
---@field deadline number
---@field fence? integer
---@field ttl? number
---@field lease? table
---@field keep_ttl? boolean

---The updates of one key.
---@class holt.KeyUpdates
---@field key any
---@field mutex holt.LocalSemaphore
---@field count integer Number of those that run or wait.
---@field slice_began number
---@field last_ended number
---@field last_took number
---@field shared_turn? holt.UpdateTurn The turn that an update leaves to the next one.

---By handle: the keys with updates in progress, and the one that has become idle last, because a loop comes back to that.
---@type table<table, { by_key: table<any, holt.KeyUpdates>, idle?: holt.KeyUpdates }>
local of_handles = setmetatable({}, { __mode = "k" })

---@param updates holt.KeyUpdates It has a shared turn.
---@return holt.UpdateTurn turn The caller closes it.
local function inherit_turn(updates)
  local turn = assert(updates.shared_turn)
  updates.shared_turn = nil
  return turn:inherit()
end

---@param map table
---@param key any
---@return holt.KeyUpdates
---@return any guard Closing it ends this update's part in them.
local function join(map, key)
  of_handles[map] = of_handles[map] or { by_key = {} }
  local own = of_handles[map]
  local updates = own.by_key[key]
  if not updates then
    updates = { key = key, mutex = semaphore.new(1), count = 0, slice_began = 0, last_ended = -math.huge, last_took = 0 }
    own.by_key[key] = updates
  elseif updates == own.idle then
    own.idle = nil
  end
  updates.count = updates.count + 1
  return updates, defer(function()
    updates.count = updates.count - 1
    if updates.count == 0 then
      if own.idle then
        own.by_key[own.idle.key] = nil
      end
      own.idle = updates
      if updates.shared_turn then -- The updates that it was left to were canceled or have timed out.
        local _ <close> = inherit_turn(updates)
      end
    end
  end)
end

---Pause if the time slice is over. The pause takes at most half of the time that is left.
---@param updates holt.KeyUpdates
---@param deadline number
local function give_way(updates, deadline)
  local now = core.now()
  if now - updates.last_ended >= PAUSE_MIN then
    updates.slice_began = now
  elseif now - updates.slice_began >= SLICE then
    local pause = math.min(math.max(PAUSE_MIN, PAUSE_FACTOR * updates.last_took), SLICE)
    core.sleep(math.max(0, math.min(pause, (deadline - now) / 2)))
    updates.slice_began = core.now()
  end
end

---The function has returned `false` and a second value.
---@param update holt.Update
---@param reason any
---@return boolean is_failure
local function is_refusal(update, reason)
  return invoke.is_reason(reason) and not options.is_own(update.f)
end

---@param update holt.Update
---@param ... any What its function has returned.
---@return "set"|"remove"|"keep"|"fail"
---@return any
local function decision(update, ...)
  local value, err = ...
  if value == false and err and is_refusal(update, err) then
    return "fail", err
  elseif value ~= nil then
    return "set", value
  elseif err then
    return "fail", err
  elseif select("#", ...) == 0 then
    return "keep"
  end
  return "remove"
end

---What the function of an update wants for the present value. With "set" comes the new value, and with "fail" an error.
---@param update holt.Update
---@param present any
---@return "set"|"remove"|"keep"|"fail"
---@return any
function M.decide(update, present)
  return decision(update, isolation.call(update.f, present))
end

---Whether two decoded values have the same contents. A codec may make cycles, and new functions or userdata for each value.
---@param a any
---@param b any
---@param seen table<table, table> The pairs of tables whose comparison has begun.
---@return boolean
local function is_alike(a, b, seen)
  local kind = type(a)
  if kind ~= type(b) then
    return false
  elseif kind == "table" and seen[a] ~= b then
    seen[a] = b
    return tables.equal(a, b, is_alike, seen)
  elseif kind == "number" and a ~= a then
    return b ~= b
  elseif kind == "number" or kind == "string" or kind == "boolean" then
    return a == b
  end
  return true
end

---The function has returned nothing. Raise an error if it has changed its table, since that change would be lost.
---The contents and the encodings must both differ: a codec may cache fields in the table, or give other bytes each time.
---@param update holt.Update
---@param box holt.Box It has the codec of the values.
---@param given table What the function has got.
---@param stored any The same value, decoded again.
function M.check_unchanged(update, box, given, stored)
  if options.is_own(update.f) or is_alike(given, stored, {}) then
    return
  elseif core.object_encode(box, given) ~= core.object_encode(box, stored) then
    local text = "%s: %s: the function has changed its table and returned nothing, so nothing is written; "
      .. "return the table, or nil and a reason"
    error(text:format(core.place_of(update.f), update.what), 0)
  end
end

---Run `write(map, key, update, updates)` when the earlier updates of this key have ended.
---@param map table
---@param key any
---@param f any
---@param opts { timeout?: number, fence?: integer, ttl?: number, lease?: table, keep_ttl?: boolean } Checked.
---@param write fun(map: table, key: any, update: holt.Update, updates: holt.KeyUpdates): ...
---@return boolean|nil is_done
---@return any value Or the error.
function M.run(map, key, f, opts, write)
  local what = map.kind .. ":update"
  local deadline = core.now() + (opts.timeout or core.cap_timeout(map.timeout))
  local update = { node = map.node, what = what, f = arguments.handler(what, f), deadline = deadline, fence = opts.fence, ttl = opts.ttl,
    lease = opts.lease, keep_ttl = opts.keep_ttl }
  local updates, _ <close> = join(map, key)
  local permit <close> = updates.mutex:acquire(deadline)
  if not permit then
    return object.fail(map, "contended", "earlier updates of this key have not ended before the deadline; nothing was written")
  end
  if not updates.shared_turn then
    give_way(updates, deadline)
  end
  local began = core.now()
  local is_done, value = write(map, key, update, updates)
  updates.last_ended = core.now()
  updates.last_took = updates.last_ended - began
  return is_done, value
end

---A transaction raises the errors of its steps, which a method of a map returns.
---@param t holt.Txn
---@param ok boolean
---@param result any
---@return any result
local function or_abort(t, ok, result)
  if ok then
    return result
  elseif errors.is(result) and result.code ~= "canceled" then
    t:abort(result)
  end
  error(result, 0)
end

---The `write` of a map in the cluster's state: an optimistic transaction.
---@param map holt.Map|holt.Object
---@param key any
---@param update holt.Update
---@param updates holt.KeyUpdates
---@return boolean|nil is_done
---@return any value Or the error.
function M.in_txn(map, key, update, updates)
  turns = turns or require("holt.objects.turns")
  local turn <close> = updates.shared_turn and inherit_turn(updates) or turns.new(map, key)
  local is_kept, has_written
  local rule = expiry.rule_of(map, update)
  local function body(t)
    t._turn = turn
    local present = or_abort(t, pcall(t.get, t, map, key))
    if turn:is_needed() then
      t.unready = turn
      return
    end
    local wish, value = M.decide(update, present)
    if wish == "keep" and type(present) == "table" then
      M.check_unchanged(update, map[1], present, or_abort(t, pcall(t.get, t, map, key)))
    end
    if updates.count > 1 or updates.shared_turn then
      updates.shared_turn = turn:share(updates.count - 1) and turn or nil
    end
    has_written = wish == "set"
    local entry_rule = present ~= nil and rule or "replace"
    if wish == "set" and entry_rule == "refuse" then
      entry_rule = or_abort(t, pcall(must, expiry.rule_of_entry(map, key)))
    end
    if wish == "fail" then
      t:abort(value)
    elseif wish == "set" and entry_rule == "refuse" then
      t:abort(HAS_EXPIRY)
    elseif wish == "set" and update.lease then
      or_abort(t, pcall(t.set, t, map, key, value, { lease = update.lease, keep_ttl = update.keep_ttl }))
    elseif wish == "set" and entry_rule == "keep" then
      or_abort(t, pcall(t.set, t, map, key, value, NO_TTL))
      t.draft:keep_ttl()
    elseif wish == "set" then
      or_abort(t, pcall(t.set, t, map, key, value, update.ttl and { ttl = update.ttl }))
    elseif wish == "remove" then
      has_written = t:remove(map, key)
    end
    if has_written then
      turn:end_with(t)
    end
    is_kept = wish == "keep"
    return value
  end
  local timeout = math.max(0, update.deadline - core.now())
  local ok, value = map.node:txn(body, { timeout = timeout, fence = update.fence, optimistic = true })
  if ok and has_written then
    turn:note_commit()
  end
  if ok and is_kept then
    return false
  elseif rawequal(value, HAS_EXPIRY) then
    expiry.refuse(update.what, map)
  elseif not ok and errors.is_own(value) then
    value.message = value.message:gsub("^node:txn", update.what)
  end
  return ok, value
end

return M
