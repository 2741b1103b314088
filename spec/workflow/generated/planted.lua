--- Faults for the engine, at least one for each promise of model.lua and ledger/model.lua. `plant` runs in each node before its script,
-- and wraps a function of a module. `under` names the conditions that the fault needs, and `seed` is where the search for it begins.
local tables = require("holt.util.tables")

local FAULTS = {}

local function fault(breaks, name, plant, under, seed)
  table.insert(FAULTS, { breaks = breaks, name = name, plant = plant, under = under, seed = seed })
end

-- `wrapper` gets the real function before the arguments.
local function wrap(module, name, wrapper)
  local functions = require("holt." .. module)
  local real = assert(functions[name], ("%s has no function '%s'; adapt the fault"):format(module, name))
  functions[name] = function(...) return wrapper(real, ...) end
end

-- Workers store no names of steps, as when the quota leaves no room. The names and their writes would hide some faults.
local function store_no_names()
  wrap("workflow.engine.steps.next_step", "store", function() end)
  wrap("workflow.engine.steps.next_step", "is_promised", function() return false end)
end

fault("ends", "a signal wakes no run", function()
  wrap("workflow.engine.writes", "change_head", function(real, run, changes, ...)
    return real(run, tables.merged(changes, { awaited = false }), ...)
  end)
end, nil, 2)

fault("ends", "a cancel misses the children of earlier rounds", function()
  wrap("workflow.engine.branches.canceling", "earlier", function(_, run) run.has_no_earlier = true end)
end, nil, 16)

fault("deploys", "a misfit waits for an operator", function()
  wrap("workflow.deploy.fit", "park", function(_, run, problem) return require("holt.workflow.engine.writes").stick(run, problem) end)
end)

fault("replay", "each process has its own order of keys", function()
  local is_rotated = math.random(2) == 1
  wrap("workflow.engine.replay.unsorted", "reorder", function(_, _, _, keys)
    if is_rotated and keys[1] then
      table.insert(keys, table.remove(keys, 1))
    end
    return keys
  end)
end, nil, 3)

fault("transactions", "the writes of a transaction are committed before its record", function()
  wrap("workflow.engine.actions.steps", "txn", function(real, run, call)
    local is_done, result = run.store.node:txn(call.f)
    require("holt").sleep(1)
    return real(run, is_done and tables.merged(call, { f = function() return result end }) or call)
  end)
end, "crashes", 25)

fault("steps", "a step begins without a look at the lease", function()
  wrap("workflow.engine.actions.steps", "step", function(real, run, call)
    if not run.job:is_held() then
      call.f({})
    end
    return real(run, call)
  end)
end, "freezes", 22)

fault("keys", "the key of a step is the same in each round", function()
  wrap("workflow.engine.actions.steps", "step", function(real, run, call)
    return real(run, tables.merged(call, { f = function() return call.f { key = run.id .. call.name } end }))
  end)
end, nil, 4)

fault("stops", "a worker that is told to stop begins further steps", function()
  wrap("jobs.worker", "is_draining", function() return false end)
end, nil, 2)

fault("room", "a result that finds no room is dropped", function()
  wrap("workflow.engine.steps.unrecorded", "hold", function(_, _, _, write) return write() end)
end, "quota", 22)

fault("signals", "a wait empties the inbox", function()
  wrap("workflow.engine.writes", "change_head", function(real, run, changes, ...)
    return real(run, changes.inbox and tables.merged(changes, { inbox = false }) or changes, ...)
  end)
end)

fault("deadlines", "a wait takes a late signal", function()
  wrap("workflow.engine.actions.waits", "wait", function(real, run, call)
    for _, signal in ipairs(run.head.inbox or {}) do
      signal.at = 0
    end
    return real(run, call)
  end)
end, "crashes", 10)

fault("deadlines", "a sleep ends early", function()
  wrap("workflow.engine.actions.waits", "sleep", function(real, run, call)
    return real(run, tables.merged(call, { seconds = call.seconds and call.seconds / 2 }))
  end)
end, nil, 3)

fault("children", "the failure of a job is dropped", function()
  wrap("workflow.store", "note", function(real, run, name, record)
    if record.kind == "job" then
      record.error = nil
    end
    return real(run, name, record)
  end)
end, nil, 8)

fault("turns", "a start forgets the key", function()
  wrap("workflow.store", "put_options", function(real, ...)
    local options = real(...)
    options.key = nil
    return options
  end)
end, nil, 5)

fault("cancels", "the record of a step does not look for a cancel", function()
  store_no_names()
  local commit = require("holt.workflow.engine.writes").commit
  wrap("workflow.engine.writes", "insist", function(_, run, body)
    return commit(run, false, function(t) body(t, true) end)
  end)
  wrap("workflow.engine.writes", "commit_blind", function(_, run, body, first, second)
    return commit(run, false, function(t) body(t, run, first, second) end)
  end)
end, nil, 10)

fault("undos", "the oldest undo runs first", function()
  wrap("workflow.engine.calls.steps", "undo", function(real, w, ...)
    real(w, ...)
    table.insert(w.replay.undos, 1, table.remove(w.replay.undos))
  end)
end)

fault("undos", "an undo is recorded without being called", function()
  wrap("workflow.engine.actions.steps", "undo", function(real, run, call)
    return real(run, tables.merged(call, { f = function() end }))
  end)
end)

-- The provider's ledger

fault("undone", "an attempt leaves no note", function()
  wrap("workflow.store.attempted", "add", function(_, head, run) head.version = head.version or run.version end)
end, "deploys", 19)

fault("undone", "other code goes on after a worker has died", function()
  wrap("workflow.engine.steps.recall", "replay", function(real, run)
    run.head.lost = run.head.lost and tables.merged(run.head.lost, { is_skipped = true })
    return real(run)
  end)
end, "lost leases")

fault("fits", "the name of a step is not stored", store_no_names, "harmless deploys after crashes", 3)

fault("once", "only a record fixes the version", function()
  wrap("workflow.store.attempted", "change", function(real, t, run, change)
    return real(t, run, function(head)
      local version = head.version
      change(head)
      head.version = version
    end)
  end)
end, "deploys", 3)

fault("once", "old code may pass over a step that new code has begun", function()
  wrap("workflow.engine.replay.passing", "step", function() end)
end, "rolling deploys", 62)

fault("recipes", "w:began sees only records", function()
  require("holt.workflow.engine.replay")
  local Run = require("holt.workflow.engine.calls.history").Run
  Run.began = Run.has
end, "deploys", 10)

fault("once", "the cluster forgets which code was deployed", function()
  store_no_names()
  wrap("workflow.engine.steps.recall", "note_release", function() end)
end, "lost leases", 56)

fault("once", "a start ignores key_seed", function()
  wrap("workflow.store.keys", "seed_of_option", function() end)
end, "restores")

fault("paid", "a run has the keys of the last run with its id", function()
  wrap("workflow.store.keys", "of_step", function(real, run, name)
    return real({ head = { seed = run.id, round = run.head.round } }, name)
  end)
end, "operators", 2)

return FAULTS
