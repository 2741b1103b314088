--- Starts and cancels the orders of a seed, and meanwhile deploys, rolls back or restores. An operator retries the runs that the provider
-- has made stuck, and skips the unknown step of a run whose worker has died under other code. Only a run whose deploy ignores the manual
-- gets another skip or a forced cancel.
local RECIPES = require("spec.workflow.generated.ledger.recipes")
local backups = require("spec.workflow.generated.ledger.backups")
local generate = require("spec.workflow.generated.ledger.generator")
local judge = require("spec.workflow.generated.ledger.model")
local lists = require("holt.util.lists")
local new_provider = require("spec.workflow.generated.ledger.provider")
local tables = require("holt.util.tables")

local FOLDER = "spec/workflow/generated/ledger/"
local SCRIPTS = { FOLDER .. "node.lua", FOLDER .. "deploy.lua", FOLDER .. "rollback.lua", FOLDER .. "harmless.lua" }
local HARMLESS = 4 -- The number of that script.
local POLL = 0.7 -- Seconds between two looks at a run.
local OVERLAP = 3 -- Seconds in which a rolling deploy has old and new workers.
local HASTE = 0.2 -- Seconds between a deploy and its hasty rollback.
local IN_FLIGHT = 0.1 -- Seconds in which a request that has begun ends.
local KEEP = 3 -- Seconds after which an id is free again, where ids are reused.
local TIMEOUT = 60 -- Seconds in which a run must end after the last change.

local M = {}

---With `is_rolling`, old and new workers run side by side. `has_operator` adds unguarded deploys, forced cancels and reused ids.
---With `follows_death`, the deploy comes just after a worker has crashed or frozen. With `is_harmless`, it changes no workflow.
M.CONDITIONS = {
  deploys = { members = 1 },
  ["rolling deploys"] = { members = 1, is_rolling = true },
  elections = { members = 3, is_rolling = true, faults = { "crash", "drop", every = 3 } },
  ["harmless deploys after crashes"] = { members = 1, follows_death = true, is_harmless = true },
  ["lost leases"] = { members = 1, has_operator = true, follows_death = true },
  ["lost leases in rolling deploys"] = { members = 1, has_operator = true, follows_death = true, is_rolling = true },
  operators = { members = 1, has_operator = true },
  restores = { members = 1, restores = true },
}

---The options of `test.sim` under these conditions, with `more` added.
function M.options(conditions, more)
  local env = { MEMBERS = tostring(conditions.members), KEEP = conditions.has_operator and tostring(KEEP) or nil }
  return tables.merged({ script = SCRIPTS[1], nodes = conditions.members, clients = 2, env = env, faults = conditions.faults }, more)
end

local Play = {}
Play.__index = Play

-- Ask random nodes of a list until one answers. A script sets `CODE` at its end, when it has its `workflows`.
function Play:insist(names, code, ...)
  local s = self.s
  local answer, err
  for _ = 1, 500 do
    answer, err = s:eval(names[s:random(#names)], "if CODE then " .. code .. " end", ...)
    if answer ~= nil then
      return answer
    end
    s:run(0.2)
  end
  error(("no node answers %s: %s"):format(code, err))
end

-- The callers

local REQUEST = "local name, method = ... local workflow = workflows[name] return workflow[method](workflow, select(3, ...))"

local GET = [[
  local name, id = ...
  local run, err = workflows[name]:get(id, { linearizable = true, try = true })
  if err then return nil, err end
  if not run then return {} end
  local child = require("holt.util.lists").find_by(run.steps, "is_stuck", true) or {}
  return { order = run.input.order.id, round = run.input.round, state = run.state, error = run.error, ended = run.ended,
    last_kind = (run.steps[#run.steps] or {}).kind, stuck_child = child.id, steps = require("holt.util.lists").pluck(run.steps, "name") }]]

local SKIP = [[
  local name, id, skip = ...
  local count, err = workflows[name]:retry(id, { skip = skip })
  return count or err.code == "not_found" and 0 or nil, err]]

-- The node c2 has no code, so a run that it starts gets its version from its first worker.
function Play:start(order, run)
  local starters = self.s:random(2) == 1 and { "c2" } or self.workers
  local options = { key_seed = order.has_key_seed and order.id or nil }
  run.started, run.only_script = self.s:now(), self.final_script
  self:insist(starters, REQUEST, order.workflow, "start", order.run_id, { order = order, round = 1 }, options)
end

function Play:cancel(order, run, is_forced)
  self.s:note("%s is canceled%s", order.id, is_forced and " by force" or "")
  run.is_canceled, run.is_forced = true, is_forced
  self:insist(self.members, REQUEST, order.workflow, "cancel", order.run_id, { force = is_forced })
  run.canceled = self.s:now()
end

function Play:release(order, run, workflow, id)
  self.s:note("%s gets a skip of the unknown step of %s", order.id, id)
  run.has_lost_step = true
  self:insist(self.members, SKIP, workflow, id, "unknown")
end

-- The operator checks the last request that the provider has had from this order, as the run's error says.
function Play:skip_unknown(order, run, found)
  local is_between_steps = found.last_kind == "step" and self.provider.last_fates[order.id] == "answered"
  if not is_between_steps then
    run.stuck_by_death = found.error
  end
  run.checked[self.provider.last_payments[order.id] or ""] = true
  self:release(order, run, order.workflow, order.run_id)
end

-- A skip of the changed payment is tried first.
function Play:rescue(order, run)
  if run.is_skipped then
    return self:cancel(order, run, true)
  end
  self.s:note("%s gets a skip", order.id)
  run.is_skipped = true
  self:insist(self.members, SKIP, order.workflow, order.run_id, "edited")
end

function Play:steer(order, run, found)
  local is_cancel_due = order.cancel_after and self.s:now() >= run.started + order.cancel_after
  if is_cancel_due and not run.is_canceled then
    self:cancel(order, run, order.is_forced)
  elseif found.stuck_child and self.settled then
    run.stuck_child = found.stuck_child
    self:release(order, run, "cashier", found.stuck_child)
  elseif found.state ~= "stuck" or not self.has_deployed then
    return
  elseif found.error:find("the provider has failed") and not found.error:find("^waits for code") then
    self:insist(self.members, REQUEST, order.workflow, "retry", order.run_id)
  elseif found.error:find("--skip unknown", 1, true) and self.settled then
    self:skip_unknown(order, run, found)
  elseif RECIPES[order.recipe].is_unguarded and self.settled then
    self:rescue(order, run)
  end
end

function Play:is_warned_of(order)
  local warning = ("run '%s' of workflow 'lenient' lost its lease"):format(order.run_id)
  local witnesses = lists.filter(self.workers, function(name) return self.s:output(name):find(warning, 1, true) end)
  return order.workflow == "lenient" and #witnesses > 0
end

-- See an order to its end. Like an outbox, this starts it again if a restore has forgotten it.
function Play:drive(order)
  local s, run = self.s, { checked = {} }
  self.seen.runs[order.id] = run
  while s:now() < (self.settled or math.huge) + TIMEOUT do
    local is_final = self.settled or not self.conditions.restores
    local found = self:insist(self.members, GET, order.workflow, order.run_id)
    run.error = found.error or found.state
    if self.is_restoring then
      s:wait_until("the restore is complete", function() return not self.is_restoring end)
    elseif not found.order then
      self:start(order, run)
    elseif found.order == order.id and not found.ended then
      self:steer(order, run, found)
    elseif found.order == order.id and is_final then
      s:note("%s is %s", order.id, found.state)
      run.state, run.round, run.is_warned = found.state, found.round, self:is_warned_of(order)
      return order.successor and self:drive(self.orders[order.successor])
    end
    s:run(POLL)
  end
end

-- The changes

-- The provider or a fault may crash a worker at any time, so its script is checked afterwards.
function Play:install(name, number, by)
  local s = self.s
  local _, err = s:deploy(SCRIPTS[number], { by = by, nodes = name })
  if err and err.code == "stuck" and not self.conditions.has_operator then
    self.seen.refusal = ("the reload of script %d is refused: %s"):format(number, err.message)
  end
  if s:state(name) == "down" then -- A freeze during its stop has taken it from the deploy.
    s:restart(name)
  end
  if self:insist({ name }, "return CODE") ~= number then
    self:install(name, number, "restart")
  end
end

function Play:roll_out(number)
  local s, names = self.s, lists.joined(self.workers)
  while names[1] do
    self:install(table.remove(names, s:random(#names)), number, s:random(2) == 1 and "reload" or "restart")
    if names[1] then
      s:run(OVERLAP / (#self.workers - 1))
    end
  end
end

-- The client stops first, so no two scripts work at the same time.
function Play:switch(number)
  local s = self.s
  self.provider:spare_workers()
  s:stop("c1")
  self:install("n1", number, s:random(2) == 1 and "reload" or "restart")
  assert(s:deploy(SCRIPTS[number], { by = "restart", nodes = "c1" }))
  s:restart("c1")
  self.provider.is_crashing = true
end

function Play:is_cancel_lost(order)
  local run = self.seen.runs[order.id] or {}
  return run.is_canceled and (run.canceled or math.huge) > self.backed_up
end

-- The cluster cannot know of a cancel that its backup lacks. So the operator follows "Repeat operators' changes" of docs/run/backup.md:
-- the member starts without workers, the missing runs start again, and each cancel since the backup is repeated.
function Play:repeat_cancels()
  local s = self.s
  s:restart("n1", { args = { "idle" } })
  for _, order in ipairs(self.orders) do
    local run = self.seen.runs[order.id] or {}
    run.in_backup = self:insist(self.members, GET, order.workflow, order.run_id)
    if self:is_cancel_lost(order) then
      if not run.in_backup.order then
        self:start(order, run)
      end
      self:cancel(order, run)
    end
  end
  s:restart("n1", { args = {} })
  s:restart("c1")
end

-- The same page says that a canceled run compensates only the steps of which the restored cluster knows. The operator refunds a payment
-- of such a run that was taken between the backup and the restore, if the run has not asked for its refund since.
function Play:reconcile()
  for payment, entry in pairs(self.provider.ledger) do
    local id, round = payment:match("^(.-)/(%d+)/")
    local run = self.seen.runs[id]
    local is_canceled = run.state == "canceled" and tonumber(round) >= run.round
    local is_forgotten = entry.is_standing and entry.charged > self.backed_up and entry.charged < self.restored
    local has_asked = (entry.refund_asked or 0) > self.restored
    if is_canceled and is_forgotten and not has_asked then
      self.s:note("the operator refunds %s", payment)
      entry.is_standing = false
    end
  end
end

function Play:is_in_backup(payment)
  local id, round, name = payment:match("^(.-)/(%d+)/(.*)$")
  local found = self.seen.runs[id].in_backup or {}
  if found.round == tonumber(round) then
    return found.ended or lists.find(found.steps, name)
  end
  return (found.round or 0) > tonumber(round)
end

-- Nor can a backup tell newer code what an older script has done since. So the operator follows "Workflows after a restore" of that page,
-- and takes back each payment at the changed place that the backup lacks, and whose key the run has not used again. If the provider
-- has ignored a refund there as a repeat, the operator makes it.
function Play:reconcile_deploy()
  for payment, entry in pairs(self.provider.ledger) do
    local is_doubted = self.provider.calls[payment].is_near_change and not self:is_in_backup(payment)
    local has_forgotten = false
    for _, asked in pairs(entry.keys) do
      if is_doubted and asked < self.restored then
        self.s:note("the operator takes back a charge of %s", payment)
        entry.charges, has_forgotten = entry.charges - 1, true
      end
    end
    local has_repeated_refund = (entry.refunded or math.huge) < self.restored and entry.refund_asked > self.restored
    if has_forgotten and (entry.charges == 0 or has_repeated_refund) then
      entry.is_standing = false
    end
  end
end

function Play:back_up()
  local s = self.s
  s:run(2 * s:random())
  self.backed_up = s:now() - IN_FLIGHT
  self.backup = self:insist(self.members, backups.TAKE)
  s:note("the backup is taken")
end

function Play:restore()
  local s = self.s
  if not self.backup then
    self:back_up()
  end
  s:run(0.5 + 3 * s:random())
  self.provider:spare_workers()
  self.is_restoring = true
  s:run(IN_FLIGHT)
  local has_cancels = #lists.filter(self.orders, function(order) return self:is_cancel_lost(order) end) > 0
  local starts_idle = has_cancels or self.orders.has_old_backup
  if starts_idle then
    s:stop("c1")
  end
  assert(s:eval("n1", backups.RESTORE, self.backup))
  s:note("the backup is restored")
  s:stop("n1")
  self.restored = s:now()
  if starts_idle then
    self:repeat_cancels()
  else
    s:restart("n1")
  end
  self.provider.is_crashing, self.is_restoring = true, false
end

function Play:deploy(number)
  local s = self.s
  local crashes, due = self.provider.crashes, s:now() + 0.5 + 2 * s:random()
  if number == 3 and self.orders.is_hasty then
    due = s:now() + HASTE
  end
  while s:now() < due do
    s:run(0.1)
    if self.conditions.follows_death and self.provider.crashes > crashes then
      break
    end
  end
  if self.conditions.is_rolling then
    self:roll_out(number)
  else
    self:switch(number)
  end
  self.has_deployed = true
end

function Play:change()
  local s = self.s
  if self.orders.has_old_backup then
    self:back_up()
  end
  self:deploy(self.conditions.is_harmless and HARMLESS or 2)
  if self.orders.last_script == 3 then
    self:insist(self.workers, "return node:ready()") -- As the manual says, the guards of a rollback are for code that has run.
    self:deploy(3)
  end
  self.final_script = self.orders.last_script
  if self.conditions.restores then
    self:restore()
  end
  s:calm()
  self.settled = s:now()
end

---@param s holt.Scenario
---@param conditions table One of `CONDITIONS`.
---@return table<string, string> broken See model.lua.
function M.play(s, conditions)
  local orders, busy = generate(s.seed, conditions), 0
  local play = setmetatable({ s = s, conditions = conditions, orders = orders, provider = new_provider(s, orders) }, Play)
  play.seen = { runs = {}, ledger = play.provider.ledger }
  play.members = lists.filter(s.nodes, function(name) return name:find("^n") end)
  play.workers = lists.joined(play.members, { "c1" })
  for _, order in ipairs(orders) do
    if order.starts then
      busy = busy + 1
      s:at(order.starts, function()
        play:drive(order)
        busy = busy - 1
      end)
    end
  end
  s:run(1.5)
  play:change()
  while busy > 0 do
    s:run(POLL)
  end
  if orders.has_old_backup then
    play:reconcile_deploy()
  end
  if conditions.restores then
    play:reconcile()
  end
  return judge(orders, play.seen)
end

return M
