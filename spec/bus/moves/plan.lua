--- Draws the nodes of one seed, and the restarts that they go through.
local dice = require("holt.test.sim.dice")

local M = {}

local DICE_STREAM = 10
local RESTART_COUNT = 6
local SUBJECTS = { "a", "b", "c" }
local INTERESTS = { { "a" }, { "b" }, { "a", "c" }, SUBJECTS }
local PAUSES = { 0.2, 1, 3, 3, 12 } -- The longest outlasts the ten seconds in which neighbours honour a former boot.
local DOWNTIMES = { 0, 0.3, 2, 2, 12 }
local START_DELAYS = { 0, 0.3, 3 }
local BACKOFFS = { 0.2, 0.5, 2 }

local function pick(random, list)
  return list[random(#list)]
end

local function add(plan, role)
  role.backoff_max = pick(plan.random, BACKOFFS)
  table.insert(plan.roles, role)
  plan.roles[role.name] = role
end

local function add_hub(plan, index, hub_count)
  local role = {
    name = "hub" .. index,
    is_hub = true,
    connect = { table.unpack(plan.hubs) },
    link_count = hub_count - 1,
  }
  if plan.has_members then
    role.cluster = { members = hub_count }
  end
  if plan.random(4) == 1 then
    role.hears = pick(plan.random, INTERESTS)
  end
  if plan.random(6) == 1 then
    role.emits = SUBJECTS
  end
  table.insert(plan.hubs, role.name)
  add(plan, role)
end

local function add_plain(plan, role)
  local has_several_links = role.hears and plan.random(4) == 1
  role.connect = { "balancer" }
  if has_several_links then
    role.connect = { table.unpack(plan.hubs, 1, math.min(#plan.hubs, plan.random(2, 3))) }
  end
  role.link_count = #role.connect
  add(plan, role)
end

local function add_client(plan, role)
  role.is_client = true
  role.cluster = { client = true }
  role.connect = pick(plan.random, { { "balancer" }, plan.hubs })
  add(plan, role)
end

local function add_leaves(plan)
  local random = plan.random
  local has_clients = plan.has_members and random(3) > 1
  for index = 1, random(2) do
    add_plain(plan, { name = "pub" .. index, emits = SUBJECTS })
  end
  for index = 1, random(3) do
    add_plain(plan, { name = "sub" .. index, hears = pick(random, INTERESTS) })
  end
  if has_clients then
    add_client(plan, { name = "cpub", emits = SUBJECTS })
    add_client(plan, { name = "csub", hears = pick(random, INTERESTS) })
  end
  local group_subjects = pick(random, INTERESTS)
  for index = 1, pick(random, { 0, 0, 2, 3 }) do
    if has_clients and random(3) == 1 then
      add_client(plan, { name = "cworker" .. index, hears = group_subjects, group = "workers" })
    else
      add_plain(plan, { name = "worker" .. index, hears = group_subjects, group = "workers" })
    end
  end
end

local function draw_restart(plan)
  local random = plan.random
  local delays = plan.has_slow_starts and START_DELAYS or { 0 }
  return {
    name = pick(random, plan.roles).name,
    pause = pick(random, PAUSES) + random() / 5,
    downtime = pick(random, DOWNTIMES),
    before_on = pick(random, delays),
    after_on = pick(random, delays),
  }
end

---`hub_count` replaces the drawn number of hubs.
function M.draw(seed, hub_count)
  local random = dice(seed, DICE_STREAM)
  local plan = {
    seed = seed,
    random = random,
    has_members = random(2) == 1,
    has_slow_starts = random(2) == 1,
    hubs = {},
    roles = {},
    restarts = {},
  }
  local drawn_count = random(2, 3)
  hub_count = hub_count or drawn_count
  for index = 1, hub_count do
    add_hub(plan, index, hub_count)
  end
  add_leaves(plan)
  for index = 1, RESTART_COUNT do
    plan.restarts[index] = draw_restart(plan)
  end
  return plan
end

return M
