--- What the provider's ledger may hold once the orders of generator.lua have ended. Each complaint names a promise:
--
--   once      No payment is taken twice, whatever an operator does.
--   paid      A round that has ended well has its payments, and none of them is refunded.
--   undone    A run that has failed, or was canceled without force, leaves no payment of its last round. A skip excuses only its own.
--             Without `strict`, a warning that names the run excuses a payment whose worker has died before a deploy without a guard.
--   recipes   A run needs no skip of a step and no forced cancel, and no reload is refused, if the deploy follows the manual.
--             A run that starts after a deploy makes just the payments of the new script, and no crash makes it stuck.
--   fits      The death of a worker leaves no run stuck if the deploy is harmless or follows the manual. A worker that has died between
--             two steps is excused, because the record of the first may name another step than the run would have taken.
local RECIPES = require("spec.workflow.generated.ledger.recipes")

local UNTOUCHED = { charges = 0, is_standing = false }

local Model = {}
Model.__index = Model

function Model:expect(is_true, promise, order, text, ...)
  if not is_true and not self.broken[promise] then
    self.broken[promise] = ("%s, %s in '%s': "):format(order.id, order.recipe, order.workflow) .. text:format(...)
  end
end

-- Whether a round that ends well makes this payment: "yes", "no", or "maybe" if that depends on when the run has met the deploy.
local function is_due(call, run)
  local is_paid = call.recipe and RECIPES[call.recipe].is_paid
  if not is_paid or is_paid[1] and is_paid[2] then
    return "yes"
  elseif not run.only_script then
    return "maybe"
  end
  return is_paid[run.only_script] and "yes" or "no"
end

-- If newer code does not reach the step in which a worker has died, the operator is told to check its effect.
local function is_excused(order, run, call)
  if run.is_forced then
    return true
  elseif RECIPES[order.recipe].is_unguarded and (run.is_warned or run.checked[call.id]) then
    return true
  end
  return call.recipe and run.is_skipped
end

local function check_payment(model, order, run, call, round)
  local entry, due = model.ledger[call.id] or UNTOUCHED, is_due(call, run)
  model:expect(entry.charges <= 1, "once", order, "%s is charged %d times", call.id, entry.charges)
  model:expect(due ~= "no" or entry.charges == 0, "recipes", order, "%s is charged, though script %s lacks it", call.id, run.only_script)
  if not run.state then
    return
  elseif round < run.round or run.state == "done" then
    model:expect(due ~= "yes" or entry.charges > 0, "paid", order, "%s is not charged", call.id)
    model:expect(entry.charges == 0 or entry.is_standing, "paid", order, "%s is refunded", call.id)
  elseif not is_excused(order, run, call) then
    model:expect(not entry.is_standing, "undone", order, "%s is not refunded, and the run is %s", call.id, run.state)
  end
end

local function check_order(model, order, run)
  model:expect(run.state, "recipes", order, "the run has not ended: %s", run.error)
  local is_rightly_canceled = run.state == "canceled" and (run.is_canceled or run.is_forced)
  model:expect(not run.state or run.state == order.ending or is_rightly_canceled, "recipes", order, "the run is %s", run.state)
  local has_known_one_script = run.only_script ~= nil
  model:expect(not (has_known_one_script and run.has_lost_step), "recipes", order, "a crash without a deploy has made the run stuck")
  model:expect(not run.stuck_child, "fits", order, "the child %s is stuck, although its workflow has not changed", run.stuck_child)
  if not RECIPES[order.recipe].is_unguarded then
    model:expect(not run.stuck_by_death, "fits", order, "the run is stuck, although its code fits: %s", run.stuck_by_death)
  end
  for round, calls in ipairs(order.rounds) do
    for _, call in ipairs(calls) do
      if call.kind ~= "sleep" then
        check_payment(model, order, run, call, round)
      end
    end
  end
end

---@param orders table
---@param seen table What scenario.lua has gathered.
---@return table<string, string> broken The first complaint about each promise.
return function(orders, seen)
  local model = setmetatable({ ledger = seen.ledger, broken = {} }, Model)
  for _, order in ipairs(orders) do
    if seen.runs[order.id] then -- A successor does not start while its id is taken.
      check_order(model, order, seen.runs[order.id])
    end
  end
  model.broken.recipes = model.broken.recipes or seen.refusal
  return model.broken
end
