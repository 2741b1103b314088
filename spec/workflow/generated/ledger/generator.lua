--- Draws the orders of one seed. An order is data: node.lua executes it, provider.lua takes its payments, and model.lua judges them.
--
-- An order has one run, with `rounds` of calls. A call is a sleep or a payment, which a step, a job or a child makes. One payment of each
-- order has a `recipe`, by which the deploy changes it. The `fate` of a payment is what happens to its first requests:
--
--   refused   The provider does nothing, and answers with an error.
--   lost      It takes the payment, and answers with an error.
--   stuck     The same, and the step has only one attempt.
--   crash     It takes the payment, and the worker crashes.
--   freeze    It takes the payment, and the worker freezes until its lease has ended.
--
-- With an `undo_death`, the worker crashes or freezes at the first request for the refund.
local RECIPES = require("spec.workflow.generated.ledger.recipes")
local dice = require("holt.test.sim.dice")
local lists = require("holt.util.lists")

local RUN_IDS = 6
local FATES = { "refused", "lost", "lost", "stuck", "stuck", "crash" }
local DEATHS = { "crash", "crash", "freeze" }

local Draw = {}
Draw.__index = Draw

function Draw:any(list)
  return list[self.random(#list)]
end

function Draw:one_in(times)
  return self.random(times) == 1
end

function Draw:seconds(most)
  return self.random(most * 100) / 100
end

function Draw:call(order, kind, name)
  local call = { kind = kind, name = name, id = ("%s/%d/%s"):format(order.id, #order.rounds + 1, name) }
  if kind == "sleep" then
    call.seconds = self:seconds(2)
  else
    call.failures, call.undo_failures = self.random(4), self:any { 0, 0, 1, 4 }
    call.fate = self:one_in(5) and self:any(FATES) or nil
    if self.conditions.is_harmless and self:one_in(2) then
      call.undo_death = self:any(DEATHS)
    end
  end
  return call
end

-- A deploy is hardest for a run that is at the changed payment, or at the call after it.
function Draw:edit(order, calls)
  local call = self:call(order, self:any { "step", "step", "step", "step", "job", "child" }, "edited")
  local place = order.recipe == "append" and #calls + 1 or self.random(#calls)
  call.recipe, call.following = order.recipe, calls[place] and calls[place].name
  if call.recipe == "change_key" then
    call.kind = "step"
  end
  table.insert(calls, place, call)
  for _, near in ipairs { call, calls[place + 1] } do
    near.is_near_change = true
    if not self:one_in(3) then
      near.fate = self:any((self.conditions.follows_death or self.orders.is_hasty) and DEATHS or FATES)
    end
  end
end

function Draw:rounds(order)
  local count = self:any { 1, 1, 1, 2 }
  local edited = self.random(count)
  for round = 1, count do
    local calls = {}
    for place = 1, self.random(3) do
      calls[place] = self:call(order, self:any { "step", "step", "step", "step", "job", "child", "sleep" }, "call " .. place)
    end
    if round == edited then
      self:edit(order, calls)
    end
    order.rounds[round] = calls
  end
end

-- A renamed step has the most to lose when old and new workers take turns. In a hasty rollback, so has each step with `w:began`.
function Draw:recipe()
  if self.orders.is_hasty and self:one_in(2) then
    return self:any { "insert", "remove", "rename" }
  elseif self.conditions.is_harmless then
    return "rename" -- The first script makes this payment like any other.
  elseif self.conditions.follows_death and self:one_in(2) then
    return self:any { "insert_unguarded", "remove_unguarded" }
  elseif self.conditions.is_rolling and self:one_in(3) then
    return "rename"
  end
  local names = lists.filter(lists.keys(RECIPES), function(name)
    return self.conditions.has_operator or not RECIPES[name].is_unguarded
  end)
  return self:any(names)
end

-- No step can be appended to a run that has recorded an undo.
function Draw:ending(order)
  order.ending = order.recipe == "append" and "done" or self:any { "done", "failed" }
  if self:one_in(2) then
    order.cancel_after = self:seconds(4)
    order.is_forced = self.conditions.has_operator and self:one_in(4)
  end
end

function Draw:order(run_id, workflow)
  local order = { id = "o" .. #self.orders + 1, run_id = run_id, workflow = workflow, recipe = self:recipe(), rounds = {} }
  table.insert(self.orders, order)
  self.orders[order.id] = order
  if RECIPES[order.recipe].is_versioned then
    order.workflow = "versioned"
  end
  order.has_key_seed = self.conditions.restores or self:one_in(2)
  self:rounds(order)
  self:ending(order)
  return order
end

---@param seed integer
---@param conditions table One of the `CONDITIONS` of scenario.lua.
---@return table orders A list, and also by id. An order has a time at which it `starts`, or is the `successor` of one with its run id.
--- `last_script` is 3 if the deploy is rolled back, 1 if it is harmless, and else 2.
--- With `has_old_backup`, a restore's backup is older than the deploy.
--- With `is_hasty`, the rollback follows the deploy before a lost lease can end.
return function(seed, conditions)
  local draw = setmetatable({ random = dice(seed, 101), conditions = conditions, orders = {} }, Draw)
  local rolls_back = not conditions.is_harmless and draw:one_in(3)
  draw.orders.last_script = rolls_back and 3 or 2
  if conditions.is_harmless then
    draw.orders.last_script = 1
  end
  draw.orders.is_hasty = rolls_back and draw:one_in(2)
  local span = conditions.is_rolling and 5 or 3 -- Seconds in which orders start.
  if conditions.restores or rolls_back and not draw.orders.is_hasty then
    span = span + 5
  end
  for number = 1, RUN_IDS do
    local order = draw:order("r" .. number, draw:any { "plain", "lenient", "versioned" })
    order.starts = 1 + draw:seconds(span)
    if conditions.has_operator and draw:one_in(3) then
      order.successor = draw:order(order.run_id, order.workflow).id
    end
  end
  draw.orders.has_old_backup = conditions.restores and draw:one_in(2)
  return draw.orders
end
