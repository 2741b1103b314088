--- What the cluster stores for an outbox, and what operators do to it. The map "holt.outbox" has:
--
--   "state:" NAME                 the position of the relay
--   "aside:" NAME ":" NUMBER      each row up to that position that is not relayed yet
--   "receipt:" NAME ":" ID        each row after that position that is relayed already: see overtaking.lua
--
-- Each change gives the state a new stamp, and requires the stamp that its writer has read. That fences a former relay, and settles a
-- write whose outcome is unknown.
-- @module holt.outbox.state
local asks = require("holt.workflow.store.outbox_asks")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local errors = require("holt.errors")
local hold = require("holt.workflow.store.outbox_hold")
local lists = require("holt.util.lists")
local maps = require("holt.objects.map")
local must = require("holt.util.must")
local quota = require("holt.cluster.quota")
local reading = require("holt.objects.object.reading")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")

local M = {}

M.MAP = "holt.outbox"

local MAP_OPTIONS = { key_codec = "raw" }
local NOT_NEW = "--again is only for an outbox that has stopped in a new cluster, but '%s' lacks rows; see: holt outbox list"

---@class holt.outbox.State
---@field stamp? integer Absent until it is stored.
---@field fence? integer Of the lock of the last relay. Absent once an operator has given the outbox up.
---@field position integer Each row up to this number is relayed, or set aside.
---@field last_number? integer Of the last row that was relayed.
---@field last_id? string Of that row.
---@field skipped? integer An operator has accepted that the rows up to this number are deleted.
---@field started? integer[] The rows that have started a run, and may lack their mark `has_started`.
---@field feeds string[] The workflows that have a mark of this outbox.
---@field problem? string Why the relay does not go on.
---@field is_stopped? boolean The problem needs `resume`.
---@field may_resume? true|"after"|"again" The words are for a new outbox.
---@field is_new? boolean No relay has made sure yet that the table lacks the rows of a former cluster.
---@field former_asides? integer Of a new outbox that has stopped: the rows that the former cluster has set aside.
---@field resumed_at? number The rows that were written before this time may have been relayed under lost numbers.
---@field read? holt.outbox.Read
---@field db_clock? holt.outbox.DbClock
---@field restore? holt.outbox.Restore The last one.
---@field checked_era? string The last era in which a relay has looked for a restore while the workflows were held.
---@field idle_era? string The last era in which a relay has caught up while it fed no workflow, and so had no mark to show that.
---@field released_at? number The time of the last `holt outbox release`.
---@field is_released? boolean An operator has renewed the marks, so they do not prove that nothing was restored.

---@class holt.outbox.Aside
---@field number integer
---@field id string
---@field lane string
---@field state "waiting"|"failed"|"blocked"
---@field error string
---@field dated number

---@param node holt.Node
---@return holt.Map
function M.map(node)
  return reading.own(node:map(M.MAP, MAP_OPTIONS))
end

---@param name string
---@return string
function M.lock_name(name)
  return ("%s.%s"):format(M.MAP, name)
end

---@param name string
---@return string
function M.key(name)
  return "state:" .. name
end

---@param name string
---@param number? integer Without it, the prefix of all such keys.
---@return string
function M.aside_key(name, number)
  return ("aside:%s:%s"):format(name, number and ("%016x"):format(number) or "")
end

---@param name string
---@param id string Of the row. Unlike its number, it outlasts a restore of the database.
---@return string
function M.receipt_key(name, id)
  return ("receipt:%s:%s"):format(name, id)
end

---Raises error tables, as do the functions below.
---@param node holt.Node
---@param name string
---@return holt.outbox.State
function M.read(node, name)
  return must(M.map(node):get(M.key(name))) or { position = 0, feeds = {}, is_new = true }
end

---@param node holt.Node
---@param name string
---@return holt.outbox.Aside[] rows In the order of their numbers.
function M.asides(node, name)
  local rows = {}
  for _, row in M.map(node):pairs({ prefix = M.aside_key(name) }) do
    rows[#rows + 1] = row
  end
  return rows
end

---@param node holt.Node
---@param name string
---@return table<string, true> ids
function M.receipts(node, name)
  local ids, prefix = {}, M.receipt_key(name, "")
  for key in M.map(node):pairs({ prefix = prefix }) do
    ids[key:sub(#prefix + 1)] = true
  end
  return ids
end

---@param t holt.Txn
---@param map holt.Map
---@param name string
---@param state holt.outbox.State A copy, which gets its new stamp.
function M.write(t, map, name, state)
  state.stamp = core.random()
  t:set(map, M.key(name), state)
end

---Change the stored state, also when the quota is used up. `change` gets a copy.
---@param node holt.Node
---@param name string
---@param change fun(state: holt.outbox.State, t: holt.Txn): boolean Returns whether to write it.
function M.change(node, name, change)
  local map <close> = maps.new(node, M.MAP, MAP_OPTIONS, 2)
  local _ <close> = quota.use_reserve()
  must(node:txn(function(t)
    local stored = t:get(map, M.key(name))
    if not stored then
      return t:abort(errors.new("not_found", ("there is no outbox '%s'; holt outbox list shows the outboxes"):format(name)))
    end
    local state = tables.merged(stored)
    if change(state, t) then
      M.write(t, map, name, state)
    end
  end))
end

---Whether the numbered rows of the table, if it has any, are those of a former cluster. A position of 0 does not prove that: a backup from
---before the first row has it too. A relay of release 0.9 moves the position, and leaves the mark.
---@param state holt.outbox.State
---@return boolean
function M.is_new(state)
  return state.is_new == true and state.position == 0
end

--- Operators ----------------------------------------------------------------------------------------------------------

---@param node holt.Node
---@param name string
---@param state holt.outbox.State
---@return table
local function describe(node, name, state)
  local relay = must(node:holders(M.lock_name(name), reading.OWN_READ))[1]
  local about = { name = name, relay = relay, position = state.position, problem = state.problem,
    waiting = 0, failed = 0, blocked = 0, feeds = state.feeds }
  for _, row in ipairs(M.asides(node, name)) do
    about[row.state] = about[row.state] + 1
  end
  about.held = lists.filter(state.feeds, function(workflow) return hold.holder(store.open(node, workflow)) ~= nil end)
  return about
end

---All outboxes, in the order of their names.
---@param node holt.Node
---@return table[]
function M.list(node)
  local list = {}
  local map <close> = maps.new(node, M.MAP, MAP_OPTIONS, 2) -- Without an outbox, a script may use the name, and would get a shared handle.
  for i, entry in ipairs(must(map:page({ prefix = M.key(""), linearizable = true })).entries) do
    list[i] = describe(node, entry.key:sub(#M.key("") + 1), entry.value)
  end
  return list
end

---Lift the hold of the workflows that an outbox feeds, and let their waits time out that are due.
---@param node holt.Node
---@param name string
---@param forgets? boolean They are not held again, until the outbox relays another row to them. No relay is missed either.
---@return string[] workflows
function M.release(node, name, forgets)
  local feeds, now = {}, must(clock.time(node))
  M.change(node, name, function(state, t)
    feeds = state.feeds
    state.released_at = now
    for _, workflow in ipairs(feeds) do
      local runs = store.open(node, workflow).runs
      if forgets then
        t:discard(runs, hold.PREFIX .. name)
        asks.withdraw(t, runs, name)
      else
        state.is_released = state.is_released or t:get(runs, hold.PREFIX .. name) ~= hold.era(node)
        t:set(runs, hold.PREFIX .. name, hold.era(node))
        asks.note(t, runs, name, { passed_at = now })
      end
    end
    if forgets then
      state.feeds, state.fence = {}, nil
    end
    return true
  end)
  for _, workflow in ipairs(feeds) do
    pcall(asks.wake, store.open(node, workflow), name, math.huge) -- If this fails, the runs look again by themselves.
  end
  return feeds
end

---Let a stopped relay go on with the rows that its database has.
---@param node holt.Node
---@param name string
---@param again? boolean A new outbox relays the rows of the former cluster too.
---@return boolean was_stopped
---@return integer? given_up Of a new outbox without `again`: the rows that the former cluster has set aside.
function M.resume(node, name, again)
  local was_stopped = false
  local given_up ---@type integer|nil
  M.change(node, name, function(state, t)
    was_stopped = state.is_stopped == true
    if was_stopped and again and not M.is_new(state) then
      t:abort(errors.new("invalid", NOT_NEW:format(name)))
      return false
    end
    if not M.is_new(state) then
      state.may_resume = true
    elseif again then
      state.may_resume = "again"
    else
      state.may_resume = "after"
      given_up = state.former_asides
    end
    return was_stopped
  end)
  return was_stopped, given_up
end

return M
