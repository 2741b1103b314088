--- holt bench journal: durable emits, and what a second process gets of them. A writer and a holder are processes of their own,
-- each with its folder; entries carry 64 bytes. Callers are Lua tasks.
local core = require("holt.core")
local progress_bar = require("holt.util.progress")
local report = require("holt.cli.bench.report")
local stages = require("holt.cli.bench.stage")

local M = {}

M.WORKLOADS = {
  "journal_durable_seq", "journal_durable_c64", "journal_replicated", "journal_catchup", "journal_catchup_single",
}

local PAYLOAD = ("x"):rep(64)
local CALLERS = { journal_durable_c64 = 64, journal_replicated = 512, journal_catchup = 512, journal_catchup_single = 1 }
local CATCHUP_ENTRIES = 500000 -- for journal_catchup; as many as fit into the time for journal_catchup_single

local function open(values)
  local holt = require("holt")
  local node = holt.node({
    name = "bench-" .. values.role,
    channel = "holt-bench",
    listen = values.role == "writer" and "127.0.0.1:0" or nil,
    data = values.directory or false,
  })
  return node, assert(node:journal("bench", { codec = "raw", announce = false, redial = false }))
end

--- The writer ------------------------------------------------------------------------------------------------------------

-- A caller with one emit under way, until `is_over`, or until the callers have had enough.
local function emitter(log, has_enough)
  return function(callers)
    while not (callers.is_over or has_enough and has_enough(callers.done)) do
      assert(log:emit("E", PAYLOAD))
      callers.done = callers.done + 1
    end
  end
end

local function concurrent(log, name, seconds)
  report.result(name, "emits", report.concurrent(CALLERS[name], seconds, emitter(log)), "ops/s")
  local stats = log:stats()
  report.result(name, "bytes_per_entry", math.floor(stats.bytes / math.max(stats.entries, 1) * 10 + 0.5) / 10, "bytes")
end

-- Write until somebody ends us; or so much that a newcomer has something to catch up with.
local function feed(node, log, name, seconds)
  if name == "journal_replicated" then
    report.tell({ listening = node:status().listen[1] })
    return report.join(report.start(CALLERS[name], emitter(log), { done = 0 }))
  end
  local ends = CALLERS[name] == 1 and core.now() + seconds
  local function has_enough(done)
    return ends and core.now() >= ends or done >= CATCHUP_ENTRIES
  end
  report.join(report.start(CALLERS[name], emitter(log, has_enough), { done = 0 }))
  report.tell({ listening = node:status().listen[1], next = log:stats().next })
end

---@param values table
---@return integer|nil exit Nothing: stay.
function M.be_writer(values)
  local node, log = open(values)
  if values.workload == "journal_durable_seq" then
    report.sequential(values.workload, values.seconds, function() assert(log:emit("E", PAYLOAD)) end)
  elseif values.workload == "journal_durable_c64" then
    concurrent(log, values.workload, values.seconds)
  else
    feed(node, log, values.workload, values.seconds)
    return nil
  end
  log:close()
  node:close()
  return 0
end

--- The holder ------------------------------------------------------------------------------------------------------------

local function hold(node, log, values)
  local name = values.workload
  local began = core.now()
  assert(node:connect(values.connect))
  if name == "journal_replicated" then
    while log:stats().entries == 0 do
      assert(core.journal_wait(log[1], log:stats().next, report.PATIENCE))
    end
    report.result(name, "entries", report.rate(values.seconds, function() return log:stats().entries end), "ops/s")
  else
    local wanted = values.entries
    while log:stats().next < wanted do
      assert(core.journal_wait(log[1], log:stats().next, report.PATIENCE))
    end
    report.result(name, "entries", math.floor(log:stats().entries / (core.now() - began) + 0.5), "ops/s")
  end
end

---@param values table
---@return integer
function M.be_holder(values)
  local node, log = open(values)
  report.attempt(values.workload, nil, hold, node, log, values)
  node:close()
  return 0
end

--- The parent ------------------------------------------------------------------------------------------------------------

-- One workload in processes of its own.
local function run_one(workload, seconds, show)
  local stage = stages.new("journal", show)
  local function start(role, address)
    return stage:start(role, { role = role, workload = workload, seconds = seconds, directory = stage:folder() .. "/" .. role,
      connect = address, entries = stage.told.next })
  end
  local writer = start("writer")
  local address = not workload:find("durable", 1, true) and stage:await("listening")
  local judged = address and start("holder", address) or writer
  stage:finish(judged, judged.name)
end

---@param values table The flags of `holt bench`.
---@param show fun(result: table)
---@return integer exit
function M.run(values, show)
  for i, workload in ipairs(M.WORKLOADS) do
    if not values.only or values.only == workload then
      progress_bar("holt bench journal", (i - 1) / #M.WORKLOADS)
      run_one(workload, values.seconds or 3, show)
    end
  end
  return 0
end

return M
