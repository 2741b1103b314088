-- The scenario of workflow_promises_spec.lua notices a fault that breaks a promise. A fault replaces one text in the engine's source.
local scenario = require("spec.workflow.trips.scenario")
local test = require("holt.test")

local SEEDS_MAX = 20

-- The promise, the fault, the module, its text, and what replaces that.
local FAULTS = {
  { "ends", "a signal wakes no run", "store", "if lists.find(head.awaited or {}, signal.name) then", "if false then" },
  { "ends", "a cancel does not reach the children #slow", "actions.branches",
    "store.cancel(t, call.target.store, record.id, reason)", "true" },
  { "transactions", "the writes of a step are committed before its record", "actions.steps", "function ACTIONS.txn(run, call)",
    "function ACTIONS.txn(run, call) local ok, err = run.store.node:txn(call.f) if not ok then return nil, err end call.f = os.clock" },
  { "steps", "a run that wakes up does its first step again", "worker", "run.replay = replays.new(workflow.f, run)",
    [[local first = replays.new(workflow.f, tables.merged(run, { records = {}, count = 0 })):next()
      if first.kind == "step" then first.f() end
      run.replay = replays.new(workflow.f, run)]] },
  { "signals", "an early signal replaces the one before it", "store", "lists.joined(head.inbox or {}, { signal })", "{ signal }" },
  { "signals", "`again` drops the inbox #slow", "actions.ends", "round = (run.head.round or 0) + 1",
    "round = (run.head.round or 0) + 1, inbox = false" },
  { "undos", "the oldest undo runs first", "calls.steps", "replay.undos[#replay.undos + 1], call.label = call, nil",
    "table.insert(replay.undos, 1, call) call.label = nil" },
  { "undos", "the oldest undo is left out #slow", "replay", "return self.undos[#self.undos] or ending",
    "return self.undos[2] and self.undos[#self.undos] or ending" },
  { "children", "a child does not report its failure", "store", "{ value = ending.value, error = ending.error })",
    "{ value = ending.value })" },
  { "children", "the failure of a job is dropped #slow", "replies", '{ error = reply.error or "no reason was given" }', "{}" },
}

-- Code for `setup`, which loads the changed module in place of the real one.
local function planting(module, text, replacement)
  local path = ("lua/holt/workflow/%s.lua"):format((module:gsub("%.", "/")))
  local source = assert(require("holt.file").read(path))
  local first, last = source:find(text, 1, true)
  assert(first and not source:find(text, last + 1, true), ("%s must have this text once; adapt the fault: %s"):format(path, text))
  return ("local name = 'holt.workflow.%s' assert(not package.loaded[name]) package.preload[name] = assert(load(%q, '@%s'))")
    :format(module, source:sub(1, first - 1) .. replacement .. source:sub(last + 1), path)
end

describe("the scenario of trips", function()
  for _, fault in ipairs(FAULTS) do
    local promise = fault[1]
    it(("complains about '%s' if %s"):format(promise, fault[2]), function()
      local setup, broken = planting(table.unpack(fault, 3)), {}
      for seed = 1, SEEDS_MAX do
        local report = test.sim.run(scenario.options { setup = setup, seed = seed }, function(s)
          broken = scenario.play(s, scenario.crashes)
        end)
        assert(not report.failure, report.failure and report.failure.text)
        if broken[promise] then
          return
        end
      end
      error(("none of %d seeds breaks the promise"):format(SEEDS_MAX))
    end)
  end
end)
