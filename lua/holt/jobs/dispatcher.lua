--- The dispatcher of a member. For each queue it has one wait queue, in which the member's workers, the long polls of its API and its
-- clients wait for a turn, oldest first. A turn allows one reserve. Turns are advice: the log decides each reserve, and enforces limits.
--
-- - There are at most as many turns as ready jobs. The jobs of a tenant at its limit do not count.
-- - The queue is paused, the quota holds its runs, or this member is stalled or has failed: there is no turn.
-- - The queue has a rate: turns are an interval apart. A client gets several at once, with the interval at which to use them.
-- - The queue has no stored options: as in the cluster, each waiter's own interval counts from the last turn of any waiter with a rate.
-- - The cluster has throttled a reserve, because other members share the rate: the next turn comes later, and goes to the same party.
-- - A turn is not used: it passes on. After a client's turn has lapsed, the member's own tasks come first.
-- - A job came while Lua computed: the member's own tasks get one turn at a time, and one more with each job.
--
-- Calls of `pop` have a second wait queue, to which no pause and no rate applies. Handles wait through holt.jobs.backend.member_waits,
-- and clients through holt.jobs.backend.server.queues.
-- @module holt.jobs.dispatcher
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local grants = require("holt.backend.server.grants")
local object = require("holt.objects.object")
local values = require("holt.jobs.option_values")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local POLL = 0.25 -- seconds between two checks for what no change announces: a resume, a new rate, more room, better health
local IN_FLIGHT = 0.25 -- seconds of a rate for which the member's own reserves may be under way
local GRANT_SPAN = 0.1 -- seconds of a rate that one grant to a client may cover
local SLACK = core.constants.job.rate_slack_ms / 2000 -- seconds: half of what the cluster lets a job be early
local PLENTY = math.maxinteger // 2
local OWN = "own" -- the party of the member's own tasks

local now, queue_supply = core.now, core.queue_supply

---@class holt.DispatchWaiter: holt.Waiter
---@field party "own"|holt.Asker
---@field wanted integer The most items that it takes.
---@field rate integer Jobs in a thousand seconds by its handle. It holds while the queue has no stored options.
---@field key? string Of a client's grant.
---@field interval? number Seconds between the turns of that grant.

---@class holt.Dispatcher
---@field waiters holt.WaitQueue Each is woken with the number of items that its turn covers.
---@field idle integer Tasks of this member and of its clients that wait.
---@field interval number Seconds between two turns; 0: there is no rate.
---@field package node holt.Node
---@field package name string
---@field package box holt.Box
---@field package is_pop boolean
---@field package users integer Handles, and open questions of clients.
---@field package grants holt.Grants
---@field package turns integer Of the member's own tasks.
---@field package covered integer The items that these turns cover.
---@field package window number The most turns of the member's own tasks at a time.
---@field package rate integer
---@field package next_slot number When the rate allows the next turn.
---@field package last_slot? number Of the last turn with a rate, as it was when `rate` changed.
---@field package has_own_rates? boolean The queue has no stored options, so `rate` is that of one waiter.
---@field package has_leased? boolean The last turn of a task of this member has got an item.
---@field package favored? "own"|holt.Asker The party that gets the next turn.
---@field package alarm? holt.Gate It wakes the timer task, while that runs.
local Dispatcher = {}
Dispatcher.__index = Dispatcher

---@type table<holt.Node, table<boolean, table<string, holt.Dispatcher>>> By node, by `is_pop`, and by name.
local dispatchers = setmetatable({}, { __mode = "k" })

--- Giving turns -------------------------------------------------------------------------------------------------------

---@param self holt.Dispatcher
---@param rate integer
local function set_rate(self, rate)
  if not self.has_own_rates then
    self.last_slot = nil
  elseif self.rate > 0 then
    self.last_slot = self.next_slot > 0 and self.next_slot - self.interval or nil
  end
  self.rate, self.interval, self.next_slot = rate, values.interval(rate), 0
  if rate > 0 and self.last_slot then
    self.next_slot = self.last_slot + self.interval
  end
end

---The oldest waiter whose own rate is above the present one, or who has none.
---@param self holt.Dispatcher
---@return holt.DispatchWaiter|nil
local function find_faster(self)
  local waiter = self.waiters.first --[[@as holt.DispatchWaiter?]]
  while waiter and values.interval(waiter.rate) >= self.interval do
    waiter = waiter.after --[[@as holt.DispatchWaiter?]]
  end
  return waiter
end

---@param self holt.Dispatcher
---@return holt.DispatchWaiter
local function next_waiter(self)
  local waiter = self.favored and self.waiters.first
  while waiter and waiter.party ~= self.favored do
    waiter = waiter.after
  end
  return waiter or self.waiters.first --[[@as holt.DispatchWaiter]]
end

---Book slots of the rate for up to `count` turns; returns for how many.
---@param self holt.Dispatcher
---@param waiter holt.DispatchWaiter
---@param count integer
---@return integer
local function book_slots(self, waiter, count)
  local interval, time = self.interval, now()
  if self.next_slot > time then
    return 0
  elseif interval == 0 then -- The cluster had throttled a reserve.
    self.next_slot = 0
    return count
  end
  count = waiter.party == OWN and 1 or math.min(count, math.ceil(GRANT_SPAN / interval))
  self.next_slot = math.max(self.next_slot, time - SLACK) + count * interval
  self.window = math.min(self.window, math.ceil(IN_FLIGHT / interval))
  return count
end

---@param self holt.Dispatcher
---@param waiter holt.DispatchWaiter
---@param count integer
local function give_turn(self, waiter, count)
  if waiter.party == OWN then
    self.turns, self.covered = self.turns + 1, self.covered + count
  else
    self.grants:add(waiter.key, count)
    waiter.interval = self.interval
  end
  self.favored = nil
  self.waiters:wake(waiter, count)
end

---Give all turns that may begin now. Returns what the remaining waiters wait for: a change of the queue or the end of a turn, the next
---slot of the rate, or something that has to be polled.
---@param self holt.Dispatcher
---@return "change"|"slot"|"poll"
local function give_turns(self)
  local waiters, granted = self.waiters, self.grants
  if not waiters.first then
    return "change"
  end
  local state, supply, stored_rate = queue_supply(self.box, self.is_pop)
  if state == "conflict" then -- The command of each waiter will say what is wrong.
    supply = PLENTY
  elseif state ~= "open" then
    return "poll"
  elseif supply == 0 then
    granted.lapses = 0
    return "change"
  elseif granted.lapses > 0 then
    supply = supply + granted:extra()
  end
  self.has_own_rates = not stored_rate
  local faster ---@type holt.DispatchWaiter? It passes a waiter whose slot has not come.
  while waiters.first do
    local room = supply - self.covered - granted.turns
    if room <= 0 then
      break
    end
    local waiter = faster or next_waiter(self)
    if waiter.party == OWN and self.turns >= self.window then
      return faster and "slot" or "change"
    end
    local count, rate = math.min(waiter.wanted, room), stored_rate or waiter.rate
    if rate ~= self.rate then
      set_rate(self, rate)
    end
    if rate > 0 or self.next_slot > 0 then
      count = book_slots(self, waiter, count)
    end
    if count > 0 then
      faster = nil
      give_turn(self, waiter, count)
    else
      faster = self.has_own_rates and find_faster(self) or nil
      if not faster then
        return "slot"
      end
    end
  end
  return "change"
end

---The timer task runs while something is due at a time. It removes a wait queue that nobody uses.
---@param self holt.Dispatcher
---@param alarm holt.Gate
local function run_timer(self, alarm)
  while self.node:is_open() do
    if self.grants:lapse(self.node) then
      self.next_slot, self.favored = 0, OWN
    end
    alarm:shut()
    local awaited = give_turns(self)
    local due = self.grants:next_due()
    if awaited == "slot" or (self.users == 0 and self.next_slot > now()) then
      due = math.min(due, self.next_slot)
    end
    if due == math.huge and awaited == "change" then
      break
    end
    core.doze(POLL, math.max(0, due - now()), alarm)
  end
  self.alarm = nil
  if self.users == 0 then
    dispatchers[self.node][self.is_pop][self.name] = nil
    core.object_close(self.box)
  end
end

---@param self holt.Dispatcher
local function wake_timer(self)
  if self.alarm then
    self.alarm:open()
  else
    self.alarm = core.gate()
    core.go_uncounted(run_timer, self, self.alarm)
  end
end

---Something has changed: give the turns that are possible now.
function Dispatcher:dispatch()
  if give_turns(self) ~= "change" or (self.grants.turns > 0 and not self.alarm) then
    wake_timer(self)
  end
end

---@param self holt.Dispatcher
---@param type string
local function on_change(self, type)
  if type == "clear" then -- The queue may have been destroyed, and its pace with it.
    self.next_slot, self.last_slot = 0, nil
  end
  if type ~= "remove" then
    self:dispatch()
  end
end

--- The member's own tasks ---------------------------------------------------------------------------------------------

---Begin a turn without a wait, if no pause, rate or older waiter stands against it.
---@param box holt.Box Of the task's handle. If that cannot read the queue, the task may ask: the cluster says what is wrong.
---@param rate integer Of that handle.
---@param wanted integer
---@param is_eager? boolean The task also asks if this member sees no item.
---@return "turn"|"empty"|"queued" verdict Without a turn the task must wait; with "empty" at least until the queue changes.
---@return integer? covered
function Dispatcher:try(box, rate, wanted, is_eager)
  local state, supply, stored_rate = queue_supply(box, self.is_pop)
  local count = 0
  if state == "stopped" then
    return "queued"
  elseif state == "open" and supply == 0 then
    if not is_eager then
      return "empty"
    elseif self.has_leased and self.waiters.first then -- The last turn went well, and the next item is for an older waiter.
      self.has_leased = false
      return "empty"
    end
  elseif state == "open" then
    local room = supply - self.covered - self.grants.turns
    count = wanted < room and wanted or room
    local is_paced = (stored_rate or rate) > 0 or self.next_slot > 0
    local has_room = count > 0 and self.turns < self.window
    if is_paced or not has_room or self.waiters.first then
      return "queued"
    end
  end
  self.turns, self.covered = self.turns + 1, self.covered + count
  return "turn", count
end

---A turn of one of the member's own tasks has ended.
---@param rate integer Of its handle.
---@param covered integer
---@param outcome holt.ReserveOutcome|"unused"
---@param taken integer How many items it has got.
---@param retry_after? number
function Dispatcher:end_turn(rate, covered, outcome, taken, retry_after)
  local turns, still_covered = self.turns - 1, self.covered - covered
  if turns < 0 or still_covered < 0 then
    error("internal error: the dispatcher's turn was ended twice")
  end
  self.turns, self.covered = turns, still_covered
  if rate ~= self.rate and self.has_own_rates then
    set_rate(self, rate)
  end
  self.has_leased = outcome == "leased"
  if self.has_leased then
    self.window = self.window + 1
    self.next_slot = self.next_slot + (taken - 1) * self.interval
  elseif outcome == "throttled" then
    self.next_slot, self.window, self.favored = now() + retry_after, 1, OWN
  elseif outcome == "recalled" then
    self.window = 1
  elseif covered > 0 then
    self.next_slot = 0
  end
  self:dispatch()
end

--- Clients ------------------------------------------------------------------------------------------------------------

---A client has used these turns, or does not need them.
---@param asker holt.Asker
---@param rate integer Of its handle.
---@param id any
---@param retry_after? number Seconds for which the cluster holds the next job back; nil: the turns have got jobs.
function Dispatcher:end_grant(asker, rate, id, retry_after)
  if self.grants:remove(grants.key(asker, id)) and retry_after then
    if rate ~= self.rate and self.has_own_rates then
      set_rate(self, rate)
    end
    self.next_slot = now() + math.min(retry_after, self.interval)
    if retry_after > 0 then
      self.favored = asker
    end
  end
  self.grants.lapses = 0
  self:dispatch()
end

--- Finding the wait queues --------------------------------------------------------------------------------------------

---The caller of `open` is done.
function Dispatcher:release()
  assert(self.users > 0, "internal error: the wait queue was released twice")
  self.users = self.users - 1
  if self.users == 0 and self.node:is_open() then
    wake_timer(self)
  elseif self.users == 0 then
    core.object_close(self.box)
  end
end

---@param node holt.Node
---@param name string
---@param is_pop boolean
---@return holt.Dispatcher|nil
function M.find(node, name, is_pop)
  return dispatchers[node] and dispatchers[node][is_pop][name]
end

---Find or make the wait queue of a queue. It stays until the caller releases it.
---@param node holt.Node
---@param name string
---@param is_pop boolean
---@return holt.Dispatcher
function M.open(node, name, is_pop)
  local self = M.find(node, name, is_pop)
  if not self then
    local box = core.object_new(node, object.number("queue"), name, "", codecs.raw.core, codecs.raw.core, 0)
    local waiters = wait_queue.new(nil, function(covered, waiter)
      assert(self):end_turn(waiter.rate, covered, "unused", 0)
    end)
    self = setmetatable({ node = node, name = name, box = box, is_pop = is_pop, waiters = waiters, grants = grants.new(),
      users = 0, idle = 0, turns = 0, covered = 0, window = math.huge, rate = 0, interval = 0, next_slot = 0 }, Dispatcher)
    dispatchers[node] = dispatchers[node] or { [true] = {}, [false] = {} }
    dispatchers[node][is_pop][name] = self
    core.object_watch(box, self, on_change, 1) -- All further changes of a turn of the loop come as one "resync".
  end
  self.users = self.users + 1
  return self
end

---How many tasks of this member and of its clients wait for a job of a queue, or ask for one.
---@param node holt.Node
---@param name string
---@return integer
function M.idle_workers(node, name)
  local self = dispatchers[node] and dispatchers[node][false][name]
  return self and self.idle + self.turns or 0
end

return M
