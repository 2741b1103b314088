-- Members, clients, the API and the shell against one model of the shared objects (objects.lua) and of rights (rules.lua).
-- HOLT_SEED is the first seed, and HOLT_SEEDS says how many run.
local api = require("holt.api")
local cluster = require("spec.model.cluster")
local crowd = require("spec.model.crowd")
local endings = require("spec.model.endings")
local holt = require("holt")
local steps = require("spec.model.steps")
local story = require("spec.model.story")

local ENOUGH = 130 -- So many seeds draw every form.
local FIRST, COUNT = tonumber(os.getenv("HOLT_SEED")), tonumber(os.getenv("HOLT_SEEDS")) or ENOUGH
if not FIRST then
  FIRST, COUNT = 1, math.max(COUNT, 10) -- starting the processes costs more than ten seeds
end
local LANES = 16 -- seeds that run at a time

local OF_WORKFLOWS = "a workflow is a script on maps and queues, and its runs change by themselves"
local OF_OUTBOXES = "an outbox needs a database"
local NO_MODEL = {
  event_emit = "events are not shared objects",
  event_subscribe = "events are not shared objects",
  emitter_publish = "the events of an emitter are not in the cluster's log",
  emitter_subscribers = "only a script can subscribe",
  call_send = "calls are not shared objects",
  journal_append = "journals are not in the cluster's log",
  journal_read = "journals are not in the cluster's log",
  journal_skip = "journals are not in the cluster's log",
  object_lift_hold = "it is about the members, not about an object",
  object_scrub = "it is about the files of the members, not about an object",
  job_watch = "it only waits for the end of a lease, which `extend` shows too",
  fleet_list = "it is about the clients, not about an object",
  fleet_forget = "it is about the clients, not about an object",
  owner_list = "it is about the nodes that own a map, not about its entries",
  queue_declare = "it depends on earlier declarations, which the model lacks",
  queue_list = "it is about all queues; `queue_counts` gives the same for one",
  schedule_list = "it is about times of day",
  journal_release = OF_WORKFLOWS,
  outbox_list = OF_OUTBOXES,
  outbox_release = OF_OUTBOXES,
  outbox_resume = OF_OUTBOXES,
  workflows = OF_WORKFLOWS,
  workflow_runs = OF_WORKFLOWS,
  workflow_run = OF_WORKFLOWS,
  workflow_result = OF_WORKFLOWS,
  workflow_start = OF_WORKFLOWS,
  workflow_signal = OF_WORKFLOWS,
  workflow_cancel = OF_WORKFLOWS,
  workflow_retry = OF_WORKFLOWS,
  workflow_rerun = OF_WORKFLOWS,
  workflow_delete = OF_WORKFLOWS,
  workflow_retry_all = OF_WORKFLOWS,
  workflow_retry_page = OF_WORKFLOWS,
  workflow_cancel_page = OF_WORKFLOWS,
  workflow_pause = OF_WORKFLOWS,
  workflow_resume = OF_WORKFLOWS,
  workflow_options = OF_WORKFLOWS,
  workflow_configure = OF_WORKFLOWS,
  object_member = "it is about the membership",
  object_quota = "it is about the whole state",
  node_status = "it is about one node",
  node_tasks = "it is about one node",
  node_clients = "it is about one node",
  node_handlers = "it is about one node",
  node_digest = "it is about one node",
  node_profile = "it is about one node",
  node_reload = "it is about one node",
  cluster_backup = "it carries backups, in a form that is not public",
  object_transfer = "it carries exports and backups, in a form that is not public",
}

describe("the table of operations", function()
  it("has a model for each row, or a reason", function()
    local rows, wrong, has_model = api.by_name, {}, {}
    for _, way in ipairs(story.WAYS) do
      for _, forms in pairs(way.forms) do
        for _, form in ipairs(forms) do
          local row = rows[form.row] or api.by_method[form.method]
          has_model[row and row.name or way] = true
        end
      end
    end
    for _, row in ipairs(api.list) do
      local name = row.name
      wrong[name] = not has_model[name] and not NO_MODEL[name] and "needs a form in spec/model/ways, or a reason in NO_MODEL" or nil
    end
    for name in pairs(NO_MODEL) do
      wrong[name] = not rows[name] and "is in NO_MODEL, but not in the table"
        or has_model[name] and "has a model, and is in NO_MODEL" or nil
    end
    assert.same({}, wrong)
  end)
end)

describe("every way to a shared object", function()
  local running

  setup(function()
    local tokens = {}
    for seed = FIRST, FIRST + COUNT - 1 do
      local _, own = steps.cast(seed)
      table.move(own, 1, #own, #tokens + 1, tokens)
    end
    running = cluster.start(tokens)
  end)

  teardown(function()
    for _, node in ipairs(running.nodes) do
      node.process:kill() -- a member that stops waits an election time-out for its leave
    end
  end)

  ---Run `f(session, seed)` for each seed. Fails with the first story of each kind of fault.
  local function for_seeds(count, f)
    local next_seed, lanes, faults, seeds = FIRST, {}, {}, {}
    for i = 1, LANES do
      lanes[i] = holt.go(function()
        local session <close> = cluster.session(running)
        while next_seed < FIRST + count do
          local seed = next_seed
          next_seed = seed + 1
          local ok, kind, told = xpcall(f, debug.traceback, session, seed)
          if not ok then
            kind, told = "an error", ("HOLT_SEED=%d HOLT_SEEDS=1: %s"):format(seed, tostring(kind))
          end
          if kind then
            faults[#faults + 1] = not seeds[kind] and { kind, told } or nil
            seeds[kind] = seeds[kind] or {}
            table.insert(seeds[kind], seed)
          end
        end
      end)
    end
    for _, lane in ipairs(lanes) do
      assert(lane:join())
    end
    for i, fault in ipairs(faults) do
      local list = seeds[fault[1]]
      faults[i] = ("%s, with %d seeds (%s). %s"):format(fault[1], #list, table.concat(list, " ", 1, math.min(#list, 8)), fault[2])
    end
    if faults[1] then
      error("\n" .. table.concat(faults, "\n\n"), 0)
    end
  end

  it("gives the answers, the errors and the state of the model", function()
    local seen = {}
    for_seeds(COUNT, function(session, seed) return story.run(session, seed, seen) end)
    local unseen = {}
    for _, way in ipairs(COUNT >= ENOUGH and story.WAYS or {}) do
      for op, forms in pairs(way.forms) do
        for i, form in ipairs(forms) do
          local is_drawn = way.name ~= "verb" and op ~= "cancel_and_expire"
          if is_drawn and not seen[form] then
            table.insert(unseen, ("%s by %s, form %d"):format(op, way.name, i))
          end
        end
      end
    end
    assert.same({}, unseen, "no step of these forms was allowed")
  end)

  it("ends a job in each way and state as the model does, with and without key, tenant, result and reply #slow", function()
    local reached = {}
    for_seeds(COUNT, function(session, seed) return story.run_endings(session, seed, reached) end)
    if COUNT >= ENOUGH then
      assert.same({}, endings.missed(reached), "no job has ended like this")
    end
  end)

  it("gives callers that work at once the answers of one order #slow", function()
    for_seeds(math.min(COUNT, 10 + COUNT // 5), crowd.run)
  end)
end)
