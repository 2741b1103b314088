--- Draws the nodes of one seed, and the absences that its listeners go through.
local dice = require("holt.test.sim.dice")

local M = {}

local DICE_STREAM = 11
local TROUBLE_STREAM = 12
local ABSENCE_COUNT = 4
local CROWD_PERIOD = 100 -- One seed in so many has a crowd.
local CROWD_SIZE = 200
local SUBJECTS = { "a", "b" }
local INTERESTS = { { "a" }, { "b" }, SUBJECTS }
local GATEWAY_RULES = { { "hear >", "emit a", "emit b" }, { "hear a", "hear b", "emit a", "emit b" } }
local INCIDENTS = { "wait", "jobs", "jobs", "flood", "restart", "crash", "new hub", "move" }
local STYLES = { "quick", "quick", "quick", "slow", "quick and slow", "task", "channel" } -- See node.lua.
local SPLITS = { "hangs", "breaks", "is closed" } -- What happens to the links between the hubs.
local WAITS = { 0.3, 3, 20, 70 }

---A listener that stays this long has reported all its gaps, also after a wait for its former neighbours.
M.LONG_STAY = 135

M.USUAL_START = { "subscribe", "ask" }

-- The steps of a script's top level. A number is a sleep.
local WHOLE_STARTS = {
  M.USUAL_START,
  M.USUAL_START,
  { "ask", "subscribe" },
  { 3, "subscribe", "ask" },
  { "ask", 8, "subscribe" },
  { "ask", 25, "subscribe" },
  { 25, "subscribe", "ask" },
  { "subscribe", "ask", 60 },
}
local FAILED_STARTS = {
  { "raise" },
  { "ask", "raise" },
  { "ask", 7, "raise" },
  { "ask", 15, "raise" },
  { "subscribe", "ask", "raise" },
  { "subscribe", "ask", 7, "raise" },
}

local function pick(random, list)
  return list[random(#list)]
end

local function add(plan, role)
  table.insert(plan.roles, role)
  plan.roles[role.name] = role
  return role
end

local function add_hubs(plan)
  local hub_count = plan.has_members and 3 or plan.random(3)
  for index = 1, hub_count do
    local role = add(plan, { name = "hub" .. index, is_hub = true, hubs = { table.unpack(plan.hubs) } })
    role.cluster = plan.has_members and { members = hub_count } or nil
    table.insert(plan.hubs, role.name)
  end
  add(plan, { name = "spare", is_hub = true, is_absent = true, hubs = { table.unpack(plan.hubs) } })
  if plan.has_rules and plan.random(2) == 1 then
    add(plan, { name = "gateway", is_hub = true, hubs = { "hub1" }, allow = pick(plan.random, GATEWAY_RULES) })
  end
end

local function rules_of_leaf(plan, verb, subjects)
  if not plan.has_rules or plan.random(2) == 1 then
    return nil
  end
  local rules = {}
  for index, subject in ipairs(subjects) do
    rules[index] = verb .. " " .. subject
  end
  return rules
end

local function add_leaves(plan)
  local random = plan.random
  for index = 1, random(2) do
    local hubs = { pick(random, plan.hubs) }
    add(plan, { name = "pub" .. index, emits = SUBJECTS, hubs = hubs, allow = rules_of_leaf(plan, "emit", SUBJECTS) })
  end
  if plan.has_members then
    add(plan, { name = "client", emits = SUBJECTS, hubs = plan.hubs, cluster = { client = true }, is_quiet = random(2) == 1 })
  end
  for index = 1, 2 do
    add(plan, { name = "job" .. index, emits = SUBJECTS, is_absent = true, hubs = {}, allow = rules_of_leaf(plan, "emit", SUBJECTS) })
  end
  for index = 1, plan.has_crowd and CROWD_SIZE or random(3) do
    local hears = pick(random, INTERESTS)
    local role = add(plan, { name = "sub" .. index, hears = hears, hubs = { pick(random, plan.hubs) } })
    role.allow = rules_of_leaf(plan, "hear", hears)
    role.listens = not plan.has_crowd and random(4) == 1
    table.insert(plan.listeners, role.name)
  end
end

local function draw_incidents(plan)
  local random = plan.random
  local incidents = {}
  for _ = 1, random(0, 3) do
    local kind = pick(random, INCIDENTS)
    local is_too_heavy = kind == "flood" and (plan.slow_link or plan.has_crowd)
    if not is_too_heavy then
      table.insert(incidents, { kind = kind, seconds = pick(random, WAITS) })
    end
  end
  return incidents
end

local function draw_start(random)
  local ending = pick(random, { "raises", "raises", "is killed", "is stopped" })
  if ending == "raises" then
    return { steps = pick(random, FAILED_STARTS), ending = ending }
  end
  return { steps = pick(random, WHOLE_STARTS), ending = ending, after = pick(random, { 0.2, 1, 5 }) * random() }
end

local function draw_absence(plan)
  local random = plan.random
  local absence = {
    names = plan.has_crowd and plan.listeners or { pick(random, plan.listeners) },
    is_kill = random(6) == 1,
    incidents = draw_incidents(plan),
    has_cut = not plan.has_members and random(5) == 1,
    short_starts = {},
    steps = pick(random, WHOLE_STARTS),
    stay = pick(random, { 0, 0.5, 3, M.LONG_STAY, M.LONG_STAY }),
  }
  for index = 1, pick(random, { 0, 0, 1, 2 }) do
    absence.short_starts[index] = draw_start(random)
  end
  return absence
end

function M.draw(seed)
  local random = dice(seed, DICE_STREAM)
  local plan = { seed = seed, random = random, hubs = {}, roles = {}, listeners = {}, absences = {} }
  plan.has_crowd = seed % CROWD_PERIOD == 0
  plan.has_rules = random(3) == 1
  plan.has_members = not plan.has_rules and random(4) == 1
  plan.slow_link = pick(random, { false, false, false, "delay between hubs", "delay", "64 kbit/s" })
  plan.warm_up = pick(random, { 0, 3 })
  add_hubs(plan)
  add_leaves(plan)
  for index = 1, plan.has_crowd and 1 or ABSENCE_COUNT do
    plan.absences[index] = draw_absence(plan)
  end
  return plan
end

local function add_trouble(plan, absence, random)
  absence.burst = pick(random, { 0, 10, 60 })
  absence.mover = pick(random, { false, false, "listener", "publisher" })
  if plan.has_members or random(2) == 1 then
    return
  end
  absence.has_cut = false
  absence.split = { kind = pick(random, SPLITS), precedes_stop = random(3) == 1 }
  absence.short_starts = {}
  for index = 1, pick(random, { 0, 1, 1, 2 }) do
    absence.short_starts[index] = { steps = M.USUAL_START, ending = pick(random, { "is killed", "is stopped" }), after = 8 * random() }
  end
end

---The same plan with slow handlers, work that a stop cancels, slow and split hubs, and `peer:close()`.
function M.draw_with_trouble(seed)
  local plan = M.draw(seed)
  local random = dice(seed, TROUBLE_STREAM)
  if plan.has_crowd then
    return plan
  end
  if not plan.slow_link and random(2) == 1 then
    plan.slow_link = pick(random, { "long delay between hubs", "64 kbit/s between hubs" })
    plan.has_backlogs = true
  elseif plan.slow_link == "64 kbit/s" then
    plan.has_backlogs = true -- A burst delays the checkpoint or the round trip, so false is a right answer.
  end
  for _, name in ipairs(plan.listeners) do
    plan.roles[name].style = pick(random, STYLES)
  end
  for _, absence in ipairs(plan.absences) do
    add_trouble(plan, absence, random)
  end
  return plan
end

return M
