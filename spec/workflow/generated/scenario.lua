--- Starts, signals and cancels the programs of a seed at random nodes, under faults and changes. Then the faults end, and each version
-- of the code gets time to work. No operator retries a run.
local generate = require("spec.workflow.generated.generator")
local judge = require("spec.workflow.generated.model")
local tables = require("holt.util.tables")

local SCRIPTS = { "spec/workflow/generated/node.lua", "spec/workflow/generated/version2.lua" }
local DISTURBED = 10 -- Seconds with faults.
local FROZEN = 4.8 -- Seconds: longer than a lease, and shorter than the time-out of a write.
local TIMEOUT = 60 -- Seconds in which fitting code must end the runs.

local M = {}

---Where no process dies and no lease ends, `repeats_break` names the promise that a repeated step breaks.
---No reloads are drawn as faults: a reload of the running script is rightly refused once a run fits only the other version.
M.CONDITIONS = {
  stops = {
    options = { changes = { "deploy", "rollback", "away", every = 0.5 } },
    repeats_break = "stops",
    forces_reloads = true,
  },
  crashes = {
    options = { faults = { "network", "crash", "pause", every = 0.7 }, changes = { "deploy", "rollback", every = 1 } },
    delay = 0.02,
  },
  freezes = {
    options = { env = { WORKERS = "^c", VISIBILITY = "2" } },
    delay = 0.02,
    freezes = true,
  },
  everything = {
    options = { faults = { "network", "crash", "pause", "skew", "stop", every = 2 }, changes = { "all", every = 1 } },
    has_wrong_clocks = true,
  },
  quota = {
    options = { env = { QUOTA = tostring(1 << 20) } },
    repeats_break = "room",
    fills_quota = true,
  },
}

---The options of `test.sim` under these conditions, with `more` added.
function M.options(conditions, more)
  local options = { script = SCRIPTS[1], nodes = 3, clients = 2 }
  options.next_script = conditions.options.changes and SCRIPTS[2]
  return tables.merged(options, conditions.options, more)
end

-- Ask random nodes until one answers.
local function insist(s, code, ...)
  local answer, err
  for _ = 1, 500 do
    answer, err = s:eval(s.nodes[s:random(#s.nodes)], "if node then " .. code .. " end", ...)
    if answer ~= nil then
      return answer
    end
    s:run(0.2)
  end
  error(("no node answers %s: %s"):format(code, err))
end

-- The callers

local REQUEST = "local name, method = ... local workflow = node:workflow(name) return workflow[method](workflow, select(3, ...))"

local function request(s, program, method, ...)
  local times = { sent = s:now() }
  if insist(s, REQUEST, program.workflow, method, program.id, ...) then
    times.accepted = s:now()
  end
  return times
end

local function drive(s, seen, program)
  local padding = ("x"):rep(program.padding)
  local input = { seed = s.seed, epoch = seen.epoch, program = program.id, round = 1, padding = padding }
  request(s, program, "start", input, { tenant = program.tenant, key = program.key })
  for _, signal in ipairs(program.signals) do
    s:run(signal.pause)
    seen.signals[signal.value] = request(s, program, "signal", signal.name, { signal.value, padding }, { id = signal.value })
  end
  if program.cancel_after then
    s:run(math.max(0, program.starts + program.cancel_after - s:now()))
    seen.cancels[program.id] = request(s, program, "cancel")
  end
end

-- The writes of a worker may use the reserve above the quota, so this leaves runs only their overdraft.
-- With `overfills`, the state first passes the ceiling of the overdraft, so no room is left at all.
local FILL = [[
  local overfills = ...
  local ballast, fillers, count = node:map("ballast"), node:queue("fillers"), 0
  fillers:work(function()
    if overfills then
      assert(node:set_quota(16 << 20))
      for key = 1, 12 do
        assert(ballast:set(-key, ("x"):rep(500000)))
      end
      assert(node:set_quota(1 << 20))
    end
    for power = 18, 0, -2 do
      repeat
        count = count + 1
      until not ballast:set(count, ("x"):rep(1 << power))
    end
  end)
  return fillers:put("fill")]]

local function fill_quota(s)
  assert(s:eval("n1", FILL, s.seed % 2 == 0))
  s:run(s:random(20))
  insist(s, "return node:map('ballast'):clear()")
end

-- Freeze a worker for longer than its lease, while it waits to hear that a step is recorded. Drawn pauses seldom hit that moment.
local function freeze(s)
  local before = s:each("steps_ended")
  while s:now() < DISTURBED do
    s:run(0.04)
    local counts = s:each("steps_ended")
    for _, name in ipairs(s.nodes) do
      if (counts[name] or 0) > (before[name] or math.huge) then
        s:pause(name, FROZEN)
        s:run(FROZEN + 0.1)
        return freeze(s)
      end
    end
  end
end

local function force_reloads(s)
  for _ = 1, 3 do
    s:run(2 * s:random())
    s:reload(s.nodes[s:random(#s.nodes)], { script = SCRIPTS[s:random(2)], force = true })
  end
end

-- The end

local COUNT = [[
  local open = 0
  for _, name in ipairs { "plain", "versioned", "child" } do
    local counts, err = node:workflow(name):counts { linearizable = true, try = true }
    if not counts then return nil, err end
    open = open + counts.running + counts.waiting + counts.stuck
  end
  return open]]

local function drains(s, seconds)
  local began = s:now()
  while insist(s, COUNT) > 0 do
    if s:now() > began + seconds then
      return false
    end
    s:run(0.5 + (s:now() - began) / 4)
  end
  return true
end

-- A node that has the version already is left alone, because its restart could hide that a run is forgotten.
local function install(s, version, names)
  for _, name in ipairs(names) do
    if s:eval(name, "CODE") ~= version then
      assert(s:deploy(SCRIPTS[version], { by = "restart", nodes = name }))
    end
  end
end

-- Each run fits one of the versions. They run side by side, or one after the other.
local function finish(s)
  if drains(s, 4) then
    return true
  elseif s:random(3) > 1 then
    install(s, 1, { "c1" })
    install(s, 2, { "c2" })
    return drains(s, TIMEOUT)
  end
  for _, version in ipairs { 2, 1, 2, 1, 2 } do -- Runs that share a key may need them in turn.
    install(s, version, s.nodes)
    if drains(s, TIMEOUT) then
      return true
    end
  end
  return false
end

-- A member that was removed keeps its output.
local function read_notes(s, offset)
  local notes, texts = {}, { s:output("c1"), s:output("c2") }
  for number = 1, 20 do
    local is_known, text = pcall(s.output, s, "n" .. number)
    if is_known then
      table.insert(texts, text)
    end
  end
  for what, id, time, value in table.concat(texts):gmatch("note|(.-)|(.-)|(.-)|(.-)\n") do
    local key = what .. " " .. id
    notes[key] = notes[key] or {}
    table.insert(notes[key], { time = tonumber(time) - offset, value = value })
  end
  for _, list in pairs(notes) do
    tables.sort_by(list, "time")
  end
  return notes
end

local GET = [[
  local name, id = ...
  local run, err = node:workflow(name):get(id, { linearizable = true, try = true })
  if err then return nil, err end
  return run or { state = "missing" }]]

local LEDGER = [[
  local ok, ledger = node:txn(function(t)
    local all = {}
    for id, count in t:pairs(node:map("ledger")) do all[id] = count end
    return all
  end)
  return ok and ledger]]

local function gather(s, seen, programs)
  seen.notes = read_notes(s, insist(s, "return holt.now()") - s:now())
  seen.ledger = insist(s, LEDGER)
  for _, program in ipairs(programs) do
    local begun = seen.notes["run " .. program.id]
    if begun or not program.parent then
      seen.runs[program.id] = insist(s, GET, program.workflow, begun and begun[1].value or program.id)
    end
  end
end

---@param s holt.Scenario
---@param conditions table One of `CONDITIONS`.
---@return table<string, string> broken See model.lua.
---@return table seen
function M.play(s, conditions)
  local programs, seen, busy = generate(s.seed), { signals = {}, cancels = {}, runs = {} }, 0
  local function at(time, f, program)
    busy = busy + 1
    s:at(math.max(time, s:now()), function()
      f(s, seen, program)
      busy = busy - 1
    end)
  end
  seen.epoch = s:eval("c1", "require('holt.core').wall()") - s:now()
  s:delay(conditions.delay or 0)
  for _, program in ipairs(programs) do
    if not program.parent then
      at(program.starts, drive, program)
    end
  end
  if conditions.fills_quota then
    at(2 + 4 * s:random(), fill_quota)
  elseif conditions.freezes then
    at(1, freeze)
  elseif conditions.forces_reloads then
    at(2, force_reloads)
  end
  s:run(DISTURBED)
  s:calm()
  while busy > 0 do
    s:run(0.5)
  end
  seen.is_drained = finish(s)
  gather(s, seen, programs)
  return judge(programs, seen, conditions), seen
end

return M
