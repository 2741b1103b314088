--- holt bench cluster: sets, reads and a leader's death, among three processes that the bench starts itself.
-- Callers are Lua tasks: in the leader, or with `--callers client` in a fourth process, a client node that is linked to the leader.
local bench_queue = require("holt.cli.bench.queue")
local core = require("holt.core")
local lists = require("holt.util.lists")
local report = require("holt.cli.bench.report")
local stages = require("holt.cli.bench.stage")
local tables = require("holt.util.tables")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local TRANSFER_PAUSE = 0.01 -- seconds between two attempts to hand the leadership over

M.WORKLOADS = {
  "cluster_mem_seq", "cluster_mem_c64", "cluster_mem_c4096", "cluster_local_read", "cluster_durable_seq",
  "cluster_durable_c64", "cluster_failover",
}
M.FAILOVERS = 5 -- leaders killed for cluster_failover, unless told otherwise

local VALUE = ("x"):rep(64)
local CALLERS = { cluster_mem_c64 = 64, cluster_mem_c4096 = 4096, cluster_durable_c64 = 64 }

local function new_member(values)
  local holt = require("holt")
  return holt.node {
    name = values.member,
    channel = "holt-bench",
    listen = "127.0.0.1:0",
    connect = values.connect,
    data = values.directory or false,
    request_timeout = 30,
    cluster = { name = "bench", members = 3 },
  }
end

-- One set after the other: how long each took.
local function sequential(map, name, seconds)
  report.sequential(name, seconds, function(count) assert(map:set("key" .. count % 1000, VALUE)) end)
end

-- Many callers at once, each with one set under way.
local function concurrent(map, name, seconds)
  local rate = report.concurrent(CALLERS[name], seconds, function(callers, number)
    local key = "key" .. number
    while not callers.is_over do
      assert(map:set(key, VALUE))
      callers.done = callers.done + 1
    end
  end)
  report.result(name, "sets", rate, "ops/s")
end

local function local_reads(map, name, seconds)
  local now, keys = core.now, {}
  for i = 1, 1000 do
    keys[i] = "read" .. i
    assert(map:set(keys[i], VALUE))
  end
  local get, count = map.get, 0
  local began = now()
  local ends = began + seconds
  repeat
    for i = 1, 1000 do
      get(map, keys[i])
    end
    count = count + 1000
  until now() >= ends
  report.result(name, "reads", math.floor(count / (now() - began) + 0.5), "ops/s")
end

-- Writes without pause while somebody kills the leader; the longest time without a success is told.
local function through_a_failover(node, map, seconds)
  local now = core.now
  while not node:leader() or node:is_leader() do -- somebody else is to die
    if node:is_leader() then
      node:transfer("bench-2")
    end
    core.sleep(TRANSFER_PAUSE)
  end
  assert(map:set("key", VALUE))
  report.tell { writing = true, leader = node:leader() }
  local last, longest = now(), 0
  local ends = last + seconds
  while last < ends do
    if map:set("key", VALUE, { timeout = 10 }) then
      local at = now()
      longest = math.max(longest, at - last)
      last = at
    end
  end
  report.tell { outage = longest }
end

local function lead(node)
  assert(node:ready(20))
  if not node:is_leader() then
    assert(node:transfer(node.name))
  end
  local changed = wait_queue.new()
  node.events:on("leader", function() changed:wake_all() end)
  changed:wait_until(function() return node:is_leader() end)
  assert(node:ready(20))
end

---@param node holt.Node
---@param values table The flags.
---@param prepare fun(node: holt.Node) Runs before each workload but the failover.
---@return integer exit
local function drive_all(node, values, prepare)
  local map = node:map("bench")
  local function drive_one(name)
    if name == "cluster_failover" then
      assert(node:ready(20))
      through_a_failover(node, map, values.seconds)
    elseif name:find("^queue_") then
      prepare(node)
      bench_queue.drive(node, name, values.seconds)
    else
      prepare(node)
      local drive = CALLERS[name] and concurrent or name == "cluster_local_read" and local_reads or sequential
      drive(map, name, values.seconds)
    end
  end
  for name in values.workload:gmatch("[^,]+") do
    report.attempt(name, nil, drive_one, name)
  end
  return 0
end

---What a child does: be a member; with `workload` drive it as well; with `callers` lead for a client.
---@return integer? exit Nothing: stay.
function M.be_member(values)
  local node = new_member(values)
  report.tell { listening = node:status().listen[1] }
  if values.workload then
    return drive_all(node, values, lead)
  elseif values.callers then
    lead(node)
    report.tell { leading = true }
  end
  return nil
end

---What the fourth child does.
---@param values table The flags.
---@return integer exit
function M.be_client(values)
  local node = require("holt").node {
    name = "bench-client",
    channel = "holt-bench",
    connect = values.connect,
    request_timeout = 30,
    cluster = { name = "bench", client = true },
  }
  return drive_all(node, values, function()
    assert(node:ready(20))
  end)
end

-- --- The parent -------------------------------------------------------------------------------------------------

---Three members, until the first of them, or their client, has driven the workloads.
---@param stage holt.BenchStage
---@param workloads string[]
---@param options { seconds: number, has_client: boolean, is_durable?: boolean }
local function run_group(stage, workloads, options)
  local workload, has_client = table.concat(workloads, ","), options.has_client
  local function start_member(number, flags)
    local name = "bench-" .. number
    return stage:start(name, tables.merged(flags, { role = "member", member = name, seconds = options.seconds,
      directory = options.is_durable and stage:folder() .. "/" .. number }))
  end
  local driver = start_member(1, has_client and { callers = "client" } or { workload = workload })
  local address = stage:await("listening")
  start_member(2, { connect = address })
  start_member(3, { connect = address })
  if has_client and stage:await("leading") then
    driver = stage:start("bench-client", { role = "client", workload = workload, seconds = options.seconds, connect = address })
  end
  stage:finish(driver, "node that drives the bench")
end

-- Kills leaders under load and tells the median and the worst of the longest pauses.
-- A frozen leader leaves its connections open and silent, as a failed machine does.
local function run_failovers(values, has_client, show)
  local outages, stage = {}, nil
  local workload = values.freeze and "cluster_failover_frozen" or "cluster_failover"
  for _ = 1, values.failovers or M.FAILOVERS do
    stage = stages.new("cluster", function(result)
      local leader = lists.find_by(stage.group.list, "name", result.leader)
      if result.outage then
        table.insert(outages, result.outage)
      elseif result.metric then -- it has stalled
        show(result)
      elseif leader then
        leader.process:kill(values.freeze and "SIGSTOP" or "SIGKILL")
      end
    end)
    run_group(stage, { "cluster_failover" }, { seconds = 2, has_client = has_client })
  end
  if #outages == 0 then
    return 0
  end
  table.sort(outages)
  for _, told in ipairs({ { "first_write", math.ceil(#outages / 2) }, { "first_write_worst", #outages } }) do
    local milliseconds = math.floor(outages[told[2]] * 1000 + 0.5)
    show { workload = workload, metric = told[1], value = milliseconds, unit = "ms" }
  end
  return 0
end

---@param values table The flags of `holt bench`.
---@param show fun(result: table)
---@param workloads? string[] M.WORKLOADS
---@return integer exit
function M.run(values, show, workloads)
  workloads = workloads or M.WORKLOADS
  local seconds, has_client = values.seconds or 3, values.callers == "client"
  local function on_result(result)
    if has_client then -- which reads at its member
      result.workload = result.workload:gsub("_", "_client_", 1):gsub("local_", "")
    end
    show(result)
  end
  for _, is_durable in ipairs { false, true } do
    local list = lists.filter(workloads, function(name)
      return (values.only or name) == name and name ~= "cluster_failover" and (name:find("durable") ~= nil) == is_durable
    end)
    if list[1] then
      run_group(stages.new("cluster", on_result), list, { seconds = seconds, is_durable = is_durable, has_client = has_client })
    end
  end
  if workloads == M.WORKLOADS and (not values.only or values.only == "cluster_failover") then
    return run_failovers(values, has_client, on_result)
  end
  return 0
end

return M
