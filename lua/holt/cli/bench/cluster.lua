--- holt bench cluster: sets, reads and a leader's death, among three processes that the bench starts itself.
-- Callers are Lua tasks: in the leader, or with `--callers client` in a fourth process, a client node that is linked to the leader.
local bench_queue = require("holt.cli.bench.queue")
local children = require("holt.cli.lib.children")
local core = require("holt.core")
local json = require("holt.json")
local progress_bar = require("holt.util.progress")
local report = require("holt.cli.bench.report")
local term = require("holt.cli.lib.term")

local M = {}

M.WORKLOADS = {
  "cluster_mem_seq", "cluster_mem_c64", "cluster_mem_c4096", "cluster_local_read", "cluster_durable_seq",
  "cluster_durable_c64", "cluster_failover",
}
M.FAILOVERS = 5 -- leaders killed for cluster_failover, unless told otherwise

local WARM_UP = 0.3
local VALUE = ("x"):rep(64)
local CALLERS = { cluster_mem_c64 = 64, cluster_mem_c4096 = 4096, cluster_durable_c64 = 64 }

---Whether a workload needs members with directories.
function M.is_durable(name)
  return name:find("durable", 1, true) ~= nil
end

local function new_member(values)
  local holt = require("holt")
  return holt.node {
    name = values.member,
    channel = "holt-bench",
    listen = "127.0.0.1:0",
    connect = values.connect,
    data = values.directory,
    request_timeout = 30,
    cluster = { name = "bench", members = 3 },
  }
end

-- One set after the other: how long each took.
local function sequential(map, name, seconds)
  local now, times, count = core.now, {}, 0
  local warm_until = now() + WARM_UP
  while now() < warm_until do
    assert(map:set("key", VALUE))
  end
  local started = now()
  local ends = started + seconds
  while started < ends do
    assert(map:set("key" .. count % 1000, VALUE))
    local ended = now()
    count = count + 1
    times[count] = ended - started
    started = ended
  end
  report.percentiles(name, times)
end

-- Many callers at once, each with one set under way.
local function concurrent(map, name, seconds)
  local now, count, is_counting, is_over = core.now, 0, false, false
  local tasks = {}
  for caller = 1, CALLERS[name] do
    tasks[caller] = core.go_quiet(function()
      local key = "key" .. caller
      while not is_over do
        assert(map:set(key, VALUE))
        if is_counting then
          count = count + 1
        end
      end
    end)
  end
  core.sleep(WARM_UP)
  is_counting = true
  local began = now()
  core.sleep(seconds)
  is_counting, is_over = false, true
  local rate = count / (now() - began)
  report.join(tasks)
  report.result(name, "sets", math.floor(rate + 0.5), "ops/s")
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
    core.sleep(0.01)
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
  while not node:is_leader() do
    core.sleep(0.01)
  end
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

local function scratch_directory()
  local pipe = assert(io.popen("mktemp -d"))
  local path = pipe:read("l")
  pipe:close()
  return path
end

local function command_of(options, ...)
  local command = { core.executable(), "bench", "cluster", "--seconds=" .. options.seconds, ... }
  if options.address then
    table.insert(command, "--connect=" .. options.address)
  end
  return command
end

local function member_command(number, options, ...)
  local command = command_of(options, "--role=member", "--member=bench-" .. number, ...)
  if options.directory then
    table.insert(command, ("--directory=%s/%d"):format(options.directory, number))
  end
  return command
end

---Three members, until the first of them, or their client, has driven the workloads.
---@param on_result fun(result: table, group: holt.Children)
---@return boolean ok
local function run_group(workloads, options, on_result)
  local group, listening, leading = children.new(), core.gate(), core.gate()
  local function on_line(_, line, which)
    local result = which == "stdout" and json.decode(line)
    if type(result) ~= "table" then
      progress_bar("", nil)
      io.stderr:write(line, "\n")
    elseif result.listening then
      options.address = options.address or result.listening
      listening:open()
    elseif result.leading then
      leading:open()
    else
      on_result(result, group)
    end
  end
  local function on_end()
    listening:open()
    leading:open()
  end
  core.on_signal("SIGINT", function()
    group:kill()
    core.exit(1)
  end)
  options.address = nil
  local driving = "--workload=" .. table.concat(workloads, ",")
  local first = member_command(1, options, options.has_client and "--callers=client" or driving)
  local driver, err = group:start("bench-1", first, on_line, on_end)
  if not driver then
    term.say("%s", tostring(err))
    return false
  end
  listening:wait()
  for number = 2, 3 do
    group:start("bench-" .. number, member_command(number, options), on_line, on_end)
  end
  if options.has_client then
    leading:wait()
    if driver.is_running then
      driver = assert(group:start("bench-client", command_of(options, "--role=client", driving), on_line, on_end))
    end
  end
  driver.ended:wait()
  group:kill()
  group:wait()
  if driver.code ~= 0 or driver.signal then
    term.say("the node that drives the bench %s; what it said is above", children.describe_end(driver))
    return false
  end
  return true
end

-- Kills leaders under load and tells the median and the worst of the longest pauses.
local function run_failovers(count, has_client, show)
  local outages = {}
  for _ = 1, count do
    local ok = run_group({ "cluster_failover" }, { seconds = 4, has_client = has_client }, function(result, group)
      if result.outage then
        table.insert(outages, result.outage)
        return
      elseif result.metric then -- it has stalled
        return show(result)
      end
      for _, child in ipairs(group.list) do
        if child.name == result.leader then
          child.process:kill("SIGKILL")
        end
      end
    end)
    if not ok then
      return 1
    end
  end
  if #outages == 0 then
    return 0
  end
  table.sort(outages)
  for _, told in ipairs({ { "first_write", math.ceil(#outages / 2) }, { "first_write_worst", #outages } }) do
    local milliseconds = math.floor(outages[told[2]] * 1000 + 0.5)
    show { workload = "cluster_failover", metric = told[1], value = milliseconds, unit = "ms" }
  end
  return 0
end

---@param values table The flags of `holt bench`.
---@param show fun(result: table)
---@param workloads? string[] M.WORKLOADS
---@return integer exit
function M.run(values, show, workloads)
  workloads = workloads or M.WORKLOADS
  local function chosen(is_durable)
    local list = {}
    for _, name in ipairs(workloads) do
      if (not values.only or values.only == name) and name ~= "cluster_failover" and M.is_durable(name) == is_durable then
        table.insert(list, name)
      end
    end
    return list
  end
  local seconds, has_client = values.seconds or 3, values.callers == "client"
  local function on_result(result)
    progress_bar("", nil)
    if has_client then -- which reads at its member
      result.workload = result.workload:gsub("_", "_client_", 1):gsub("local_", "")
    end
    show(result)
  end
  for _, is_durable in ipairs { false, true } do
    local list = chosen(is_durable)
    local directory = is_durable and #list > 0 and scratch_directory() or nil
    local ok = #list == 0 or run_group(list, { seconds = seconds, directory = directory, has_client = has_client }, on_result)
    if directory then
      os.execute("rm -rf '" .. directory .. "'")
    end
    if not ok then
      return 1
    end
  end
  if workloads == M.WORKLOADS and (not values.only or values.only == "cluster_failover") then
    return run_failovers(values.failovers or M.FAILOVERS, has_client, on_result)
  end
  return 0
end

return M
