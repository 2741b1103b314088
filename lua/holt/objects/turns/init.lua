--- The turn of one `map:update`. The updates of a contended key write one after the other: see runtime/objects/collections/turns.h.
--
-- - An update asks for a turn after a conflict, or before its first try if a turn of its key is out. Otherwise it sends nothing.
-- - Its write ends the turn. If it does not write, because it fails or is canceled, a command of its own does.
-- - The updates that wait behind it on its handle when it uses the turn share that turn, for a bounded time. The last one ends it.
-- - A turn is advice. So an update that gets none tries without: after any error, after a lapse, and after half of its remaining time.
-- @module holt.objects.turns
local core = require("holt.core")
local object = require("holt.objects.object")
local txn_objects = require("holt.objects.txn.objects")

local M = {}

local OP = object.ops("map")
local LAPSE = core.constants.turn.lapse_ms / 1000 -- seconds
local SHARE_MAX = 0.05 -- Seconds after which a turn goes to no further update. Each node in the wait queue may take so long.
local NONE = {}

---Close it when the update ends.
---@class holt.UpdateTurn
---@field package map holt.Map|holt.Object
---@field package key any
---@field package state "unasked"|"refused"|"unsure"|"queued"|"ended" With "unsure" the request may have been applied.
---@field package key_bytes? string
---@field package ticket? integer
---@field package held_until? number
---@field package shared_until? number
---@field package shares_left? integer Number of further updates that it may serve.
---@field package is_shared? boolean It outlasts the present update.
local Turn = {}
Turn.__index = Turn

---@param self holt.UpdateTurn
---@param op integer
---@param deadline number
---@return boolean|nil ok
---@return any err
local function submit(self, op, deadline)
  local ops = { 1, op, false, false, { self.ticket, self.key_bytes } }
  return object.submit(self.map.node, deadline, false, { self.map[1] }, NONE, ops)
end

---Join the key's wait queue. A ticket that is there already keeps its place.
---@param self holt.UpdateTurn
---@param deadline number
---@return boolean is_queued
local function ask(self, deadline)
  self.key_bytes = self.key_bytes or core.object_encode(self.map[1], self.key, true)
  self.ticket = self.ticket or core.random()
  if not self.key_bytes then
    self.state = "refused"
    return false
  end
  local is_first = self.state == "unasked"
  self.state = "unsure"
  local ok, err = submit(self, OP.ask_turn, deadline)
  if ok then
    self.state = "queued"
  elseif is_first and not err.outcome then
    self.state = "refused"
  end
  return self.state == "queued"
end

---Whether the update must queue before it tries. Call it in the body of its transaction, after the key was read.
---@return boolean
function Turn:is_needed()
  return self.state == "unasked" and self.map.node.backend.is_turn_out(self.map, self.key)
end

---Wait until it is worth trying. A holder that a `set` or a transaction has overtaken keeps its turn.
---@param timeout number The time that the update has left.
---@return true
function Turn:ready(timeout)
  local now = core.now()
  if self.state == "refused" or now < (self.held_until or now) then
    return true
  end
  local deadline = now + timeout / 2
  if ask(self, deadline) and self.map.node.backend.await_turn(self.map, self.key_bytes, self.ticket, deadline) then
    self.held_until = core.now() + LAPSE
    self.shared_until = core.now() + SHARE_MAX
    self.shares_left = nil
  end
  return true
end

---Decide whether the next update of the handle gets this turn. If so, neither the commit nor closing ends it before `inherit`.
---@param waiting_count integer Number of the updates that wait behind the present one.
---@return boolean is_shared
function Turn:share(waiting_count)
  if not self.shared_until then
    return false
  end
  self.shares_left = math.min(self.shares_left or waiting_count, waiting_count)
  self.is_shared = self.shares_left > 0 and core.now() < self.shared_until
  return self.is_shared
end

---Take over a shared turn, and the duty to close it.
---@return holt.UpdateTurn
function Turn:inherit()
  self.is_shared = false
  self.shares_left = self.shares_left and self.shares_left - 1
  return self
end

---Let the commit of this transaction, which writes the key, end the turn.
---@param t holt.TxnRun
function Turn:end_with(t)
  if self.state == "queued" and not self.is_shared then
    local draft, place = txn_objects.enter(t, self.map, "set", txn_objects.KEYED)
    draft:operate(place, OP.end_turn, nil, nil, self.ticket, self.key_bytes)
  end
end

---The transaction of `end_with` has committed.
function Turn:note_commit()
  if self.state == "queued" and not self.is_shared then
    self.state = "ended"
  end
end

function Turn:__close()
  local may_be_queued = self.state == "queued" or self.state == "unsure"
  if may_be_queued and not self.is_shared then
    core.go_uncounted(function()
      submit(self, OP.end_turn, core.now() + self.map.timeout) -- If this fails, the turn lapses.
    end)
  end
end

---@param map holt.Map|holt.Object
---@param key any
---@return holt.UpdateTurn
function M.new(map, key)
  return setmetatable({ map = map, key = key, state = "unasked" }, Turn)
end

return M
