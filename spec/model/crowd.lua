--- One seed of callers that work at once, each through a way and a node of its own. What they were told must fit one order of their steps.
local cluster = require("spec.model.cluster")
local core = require("holt.core")
local holt = require("holt")
local steps = require("spec.model.steps")
local values = require("spec.model.values")

local api, script, shell = require("spec.model.ways.api"), require("spec.model.ways.script"), require("spec.model.ways.shell")

local M = {}

local CALLERS, ROUNDS = 6, 12

local function second(got) return got[2] end
local function first(got) return got[1] end
local function shell_value(got) return got[1].value end
local function unseen() return "any" end

---What a step found, as the history checker wants it (runtime/scripting/history/history.h), from the answer of each way.
local FOUND = {
  [script] = { get = first, set = second, insert = second, remove = second, push = unseen, pop = first },
  [shell] = { get = shell_value, set = shell_value, remove = shell_value, push = unseen, pop = shell_value },
  [api] = { get = function(got) return got[2].value end, set = unseen, remove = unseen, push = unseen,
    insert = function(got) return got[1] == 412 and "other" or nil end },
}

local function twice_in(numbers, what)
  table.sort(numbers)
  for i, number in ipairs(numbers) do
    if number == numbers[i + 1] then
      return ("two writes were told %s %d"):format(what, number)
    end
  end
end

---Callers repeat the `round` of a trial, which may set `run.problem`. Its `judge` returns a problem at the end.
local TRIALS = {}

TRIALS["a history"] = {
  round = function(caller, run)
    local op = run.dice:pick({ "get", "get", "set", "set", "insert", "remove", "push", "pop" })
    local found, key, id = FOUND[caller.way][op], run.dice:roll(2), run.tick()
    if found then
      local value, is_queue = (op == "set" or op == "insert" or op == "push") and id or nil, op == "push" or op == "pop"
      table.insert(run.notes, ("call %d %d %s %d %d%s"):format(id, caller.number, op, is_queue and 1 or key, id, value and " " .. id or ""))
      local got = caller.ask(op, is_queue and "queue" or "map", { key = "k" .. key, value = value, jobs = { { body = id } } })
      table.insert(run.notes, ("ok %d %d %s"):format(id, run.tick(), found(got)))
    end
  end,
  judge = function(run)
    local verdict, why = core.sim_judge(table.concat(run.notes, "\n") .. "\n")
    return verdict ~= "ok" and ("%s: %s"):format(verdict, why)
  end,
}

TRIALS["the revision of a write"] = {
  ways = { api },
  round = function(caller, run)
    table.insert(run.notes, caller.ask("set", "map", { key = "k", value = "the same" })[2].revision or 0)
  end,
  judge = function(run) return twice_in(run.notes, "the revision") end,
}

TRIALS["the moment of a list"] = {
  ways = { api, script },
  round = function(caller, run)
    if caller.way == script then
      local n = run.tick()
      caller.send(("map(%q):set_all(%s)"):format(run.names.map, values.text({ a = n, b = n, c = n, d = n })))
    else
      local page = caller.ask("list", "map", { limit = 4 })[2]
      for _, entry in ipairs(page.entries) do
        if entry.value ~= page.entries[1].value or entry.revision > page.revision then
          run.problem = ("a list at %s: %s"):format(caller.node.name, values.text(page))
        end
      end
    end
  end,
}

TRIALS["a counter"] = {
  ways = { api, script },
  round = function(caller, run)
    if caller.way == script and run.dice:roll(2) == 1 then
      caller.send(("node:txn(function(t) t:add(counter(%q)) end)"):format(run.names.counter))
    else
      local got = caller.ask("add", "counter", { amount = 1 })
      table.insert(run.notes, caller.way == api and got[2].value or got[1])
    end
  end,
  judge = function(run, host)
    local sum = host.ask("sum", "counter", {})[1]
    return sum ~= CALLERS * ROUNDS and ("the sum is %d"):format(sum) or twice_in(run.notes, "the sum")
  end,
}

TRIALS["a lock"] = {
  ways = { api, script },
  round = function(caller, run)
    local lease = { slot = run.tick() }
    local got = caller.ask("lock", "lock", {}, { lease = lease })
    local told = caller.way == api and got[2] or got[1] or {}
    if told.fence then
      if run.holder or told.fence <= (run.fence or 0) then
        run.problem = ("two holders at once, or in the wrong order: the fence %d after %d"):format(told.fence, run.fence)
      end
      run.holder, run.fence, lease.text = caller, told.fence, { value = told.lease }
      caller.ask("get", "map", { key = "k" })
      run.holder = nil
      caller.ask("unlock", "lock", { lease = lease })
    end
  end,
}

TRIALS["jobs"] = {
  ways = { api, script },
  round = function(caller, run)
    local lease = { slot = run.tick() }
    caller.ask("put", "queue", { jobs = { { body = lease.slot } } })
    local got = caller.ask("reserve", "queue", { count = 1 }, { jobs = { { lease = lease } } })
    local job = caller.way == api and got[2].jobs[1] or caller.way == script and got[1]
    if not job or run.notes[job.body] then
      run.problem = job and ("the job %d came twice"):format(job.body) or ("no job at %s, behind its own put"):format(caller.node.name)
    else
      run.notes[job.body], lease.text = true, { value = job.lease }
      caller.ask("ack", "queue", { lease = lease })
    end
  end,
}

local NAMES = {}
for name in pairs(TRIALS) do
  NAMES[#NAMES + 1] = name
end
table.sort(NAMES)

local ANSWERS = { locked = true, exists = true, not_found = true } -- other errors are faults

local function new_caller(session, run, number, way, node)
  local caller, call = { number = number, way = way, node = node }, { node = node, scope = run.scope, token = run.token }
  function caller.send(request)
    local got = way.send(session, call, request)
    local code = got.error or way == api and got[1] ~= 200 and (got[2].code or got[1])
    assert(not code or ANSWERS[code], ("%s at %s: %s --> %s"):format(way.name, node.name, way.tell(request), values.text(got)))
    return got
  end
  function caller.ask(op, kind, step, outcome)
    step.name, step.kind = run.names[kind], kind
    return caller.send(way.forms[op][1].ask(step, outcome or {}))
  end
  return caller
end

---@return string|nil kind Of the fault.
---@return string? story
function M.run(session, seed)
  local name, nodes, time = NAMES[seed % #NAMES + 1], session.cluster.nodes, 0
  local trial, _, tokens = TRIALS[name], steps.cast(seed)
  local run = { dice = steps.dice(seed), scope = "crowd " .. seed, token = tokens[1], notes = {}, names = {} }
  for _, kind in ipairs({ "map", "queue", "counter", "lock" }) do
    run.names[kind] = ("crowd-%d.%s"):format(seed, kind)
  end
  function run.tick()
    time = time + 1
    return time
  end
  local host, tasks, ways = new_caller(session, run, 0, script, nodes[1]), {}, trial.ways or { script, api, shell }
  host.send(("map(%q):clear(), queue(%q):resume()"):format(run.names.map, run.names.queue))
  for number = 1, CALLERS do
    local way, node = ways[number % #ways + 1], nodes[run.dice:roll(3)]
    tasks[number] = holt.go(pcall, function()
      local own <close> = cluster.session(session.cluster)
      local caller = new_caller(own, run, number, way, node)
      for _ = 1, ROUNDS do
        trial.round(caller, run)
      end
    end)
  end
  local problem
  for _, task in ipairs(tasks) do
    local _, _, err = task:join()
    problem = problem or err
  end
  problem = problem or run.problem or trial.judge and trial.judge(run, host)
  host.send(("map(%q):destroy(), queue(%q):destroy(), counter(%q):destroy()"):format(run.names.map, run.names.queue, run.names.counter))
  for i = 1, 3 do
    script.send(session, { node = nodes[i], scope = run.scope }, "finish()")
  end
  return problem and name, problem and ("HOLT_SEED=%d HOLT_SEEDS=1:\n  %s"):format(seed, tostring(problem))
end

return M
