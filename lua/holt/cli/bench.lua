--- holt bench: how fast, between two processes that it starts itself. Handlers and emits are Lua.
-- The parent starts a sink and a source (`holt bench bus --role …`); the source drives one workload after the other and
-- prints a line for each result, the sink measures what it receives.
local bench_cluster = require("holt.cli.bench.cluster")
local bench_fanout = require("holt.cli.bench.fanout")
local bench_journal = require("holt.cli.bench.journal")
local bench_queue = require("holt.cli.bench.queue")
local bench_subjects = require("holt.cli.bench.subjects")
local core = require("holt.core")
local json = require("holt.json")
local lists = require("holt.util.lists")
local no_effect = require("holt.cli.lib.no_effect")
local progress_bar = require("holt.util.progress")
local report = require("holt.cli.bench.report")
local stages = require("holt.cli.bench.stage")
local term = require("holt.cli.lib.term")

local SINGLE = { "bus_raw_64B", "bus_raw_1KiB", "bus_msgpack_5f", "bus_rtt_64B", "bus_call_64B" } -- workloads of one round

local WORKLOADS = {
  bus = lists.joined(SINGLE, { "bus_subjects" }, bench_fanout.WORKLOADS),
  cluster = bench_cluster.WORKLOADS,
  queue = bench_queue.WORKLOADS,
  journal = bench_journal.WORKLOADS,
}

local verb = {
  name = "bench",
  usage = "holt bench bus|cluster|queue|journal [--json] [--seconds N] [--transport NAME] [--relay] [--callers PLACE]"
    .. " [--failovers N] [--freeze]",
  summary = "Benchmark holt on this machine. The suites measure events and round trips between two processes (bus), a three-member "
    .. "cluster, job queues and journals.",
  examples = {
    { "holt bench bus", "run all event bus workloads, for 3 seconds each" },
    { "holt bench bus --transport tls", "run them over TLS, with keys that the benchmark generates" },
    { "holt bench bus --relay", "run them over two hops, as if through a broker" },
    { "holt bench cluster", "measure writes in memory and on disk, local reads, and leader failover" },
    { "holt bench queue", "measure how fast jobs are enqueued, leased and acknowledged" },
    { "holt bench queue --callers client", "run the queue workloads from a client node in a fourth process" },
    { "holt bench journal", "measure durable appends, replication and catch-up" },
    { "holt bench bus --json --seconds 10", "print one JSON object per line, with workload, metric, value and unit" },
  },
  flags = {
    { "json", help = "print one JSON object per line" },
    { "seconds", "s", value = "N", help = "duration of each workload (default: 3)", kind = "seconds", min = 0.1 },
    { "only", value = "WORKLOAD", help = "run only this workload",
      values = lists.joined(WORKLOADS.bus, WORKLOADS.cluster, WORKLOADS.queue, WORKLOADS.journal) },
    { "transport", value = "NAME", help = "transport for the bus suite: tcp or tls (default: tcp)", values = { "tcp", "tls" } },
    { "relay", help = "for the bus suite: send everything through a relay node in a third process" },
    { "callers", value = "PLACE",
      help = "where the callers of the cluster and queue suites run: in a member, or in a separate client (default: member)",
      values = { "member", "client" } },
    { "failovers", value = "N", kind = "integer", min = 1,
      help = "number of leaders that the cluster_failover workload kills (default: 5)" },
    { "freeze", help = "for cluster_failover: freeze the leader instead of killing it, to simulate a machine failure" },
    { "role", is_hidden = true, value = "ROLE", help = "run as one process of a benchmark",
      values = { "sink", "relay", "source", "member", "client", "writer", "holder" } },
    { "keys", is_hidden = true, value = "FILE", help = "TLS keys of this process" },
    { "connect", is_hidden = true, value = "ADDRESS", help = "address of the receiving node or of a member" },
    { "member", is_hidden = true, value = "NAME", help = "with --role member" },
    { "workload", is_hidden = true, value = "LIST", help = "with --role member or client: the workloads to run" },
    { "directory", is_hidden = true, value = "DIR", help = "with --role member: its data directory" },
    { "entries", is_hidden = true, value = "N", help = "with --role holder: the position to reach", kind = "integer" },
  },
  arguments = { min = 1, max = 1, names = "what to measure (bus, cluster, queue, journal)" },
}

local SUBJECTS = { bus_raw_64B = "flow.raw.a", bus_raw_1KiB = "flow.raw.b", bus_msgpack_5f = "flow.fields" }
local ROUNDS = { bus_subjects = 4, bus_uninterested_100 = 2 }
local PATTERN_OF_RAW = "raw.>"
local RETRY_PAUSE = 0.01 -- seconds
local WARM_UP = report.WARM_UP

local function new_node(values, name)
  local holt = require("holt")
  local node = holt.node {
    name = name or "bench-" .. values.role,
    channel = "holt-bench",
    listen = values.role ~= "source" and "127.0.0.1:0" or nil,
    connect = values.connect,
    keys = values.keys,
    overflow = "wait",
    max_subscriptions = 200000,
    subjects = { ["flow.raw.>"] = "raw", [PATTERN_OF_RAW] = "raw" },
  }
  holt.started() -- A command has no top level that ends the start, and a starting node examines each event for later handlers.
  return node
end

-- Counts what comes; the clock starts with the first event after the warm-up and stops with the last.
local function be_sink(values)
  local node = new_node(values)
  local count, first, last = 0, nil, nil
  node:on("control.begin", function()
    count, first, last = 0, nil, nil
  end)
  local function take()
    count = count + 1
    if count == 1 then
      first = core.now()
    elseif count % 256 == 0 then
      last = core.now()
    end
  end
  node:on("flow.raw.*", take)
  node:on("flow.fields", take)
  bench_subjects.be_sink(node, take)
  bench_fanout.be_sink(node, take, function(name) return new_node(values, name) end)
  node:on("raw.ping", function(text)
    node:emit("raw.pong", text)
  end)
  assert(node:serve("raw.ask", function(text)
    return text
  end))
  node:on("control.end", function()
    local counted = count // 256 * 256
    node:emit("control.result", counted, first and last and (counted - 1) / (last - first) or 0)
  end)
  report.tell { listening = node:status().listen[1] }
  return nil
end

local function wait_for_peer(node)
  local linked = core.gate()
  node.events:once("peer_connected", function()
    linked:open()
  end)
  linked:wait()
end

-- The relay subscribes to nothing. It only forwards between the source and the sink.
local function be_relay(values)
  local node = new_node(values)
  wait_for_peer(node)
  report.tell { relaying = node:status().listen[1] }
  return nil
end

local function flow(node, name, seconds, metric, subjects)
  local subject, at = SUBJECTS[name] or SUBJECTS.bus_raw_64B, 0
  local payload = name == "bus_raw_1KiB" and ("x"):rep(1024) or ("x"):rep(64)
  local emit, now = node.emit, core.now
  local is_fields = name == "bus_msgpack_5f"
  local function burst(until_when)
    while true do
      for i = 1, 256 do
        if is_fields then
          assert(emit(node, subject, { id = i, name = "sensor", value = 21.5, ok = true, tags = "a,b" }))
        elseif subjects then
          at = at % #subjects + 1
          assert(emit(node, subjects[at], payload))
        else
          assert(emit(node, subject, payload))
        end
      end
      if now() >= until_when then
        return
      end
    end
  end
  burst(now() + WARM_UP)
  assert(node:emit("control.begin"))
  burst(now() + seconds)
  local gate, rate = core.gate(), nil
  node:once("control.result", function(_, value)
    rate = value
    gate:open()
  end)
  assert(node:emit("control.end"))
  gate:wait()
  report.result(name, metric or "received", math.floor(rate + 0.5), "events/s")
end

local function round_trips(node, name, seconds)
  local payload, now = ("x"):rep(64), core.now
  local times, count = {}, 0
  local gate, failure = core.gate(), nil
  local began, started, warm = now(), 0, false
  local function ping()
    started = now()
    local ok, err = node:emit("raw.ping", payload)
    if not ok then
      failure = err
      gate:open()
    end
  end
  node:on("raw.pong", function()
    local ended = now()
    if warm then
      count = count + 1
      times[count] = ended - started
    elseif ended - began > WARM_UP then
      warm = true
    end
    if ended - began > seconds + WARM_UP then
      gate:open()
      return
    end
    ping()
  end)
  ping()
  gate:wait()
  assert(not failure, failure)
  report.percentiles(name, times)
end

-- One call after the other; the first ones, until the sink is known as the responder, are not counted.
local function calls(node, name, seconds)
  local payload, call = ("x"):rep(64), node.call
  report.sequential(name, seconds, function()
    assert(call(node, "raw.ask", payload))
  end, function()
    local answer, err = call(node, "raw.ask", payload)
    if not answer and err.code ~= "no_responder" then
      error(err, 0)
    end
  end)
end

-- Behind a relay, the route to the sink becomes known later than the link is up.
local function wait_for_sink(node)
  local deadline = core.now() + report.PATIENCE
  while not node:call("raw.ask", "") do
    assert(core.now() < deadline, "the receiving node does not answer through the relay")
    core.sleep(RETRY_PAUSE)
  end
end

local function be_source(values)
  local node = new_node(values)
  wait_for_peer(node)
  if values.relay then
    wait_for_sink(node)
  end
  local seconds = values.seconds or 3
  local function measure(name, drive, ...)
    report.attempt(name, seconds, drive, node, name, seconds, ...)
  end
  for _, name in ipairs(SINGLE) do
    if not values.only or values.only == name then
      measure(name, name == "bus_rtt_64B" and round_trips or name == "bus_call_64B" and calls or flow)
    end
  end
  if not values.keys and not values.relay then
    report.attempt(values.only or "bus_fanout_100", nil, bench_fanout.be_source, node, values.only, function(name, metric)
      measure(name, flow, metric)
    end)
  end
  if not values.only or values.only == "bus_subjects" then
    report.attempt("bus_subjects", nil, bench_subjects.be_source, node, function(...) measure("bus_subjects", flow, ...) end)
  end
  node:close()
  return 0
end

-- --- The parent -------------------------------------------------------------------------------------------------

-- Keys for all parts, from an authority made for this run.
local function make_keys(folder)
  local files <close> = assert(core.keys_folder(folder))
  local certificate, key = core.keys_authority()
  for _, role in ipairs { "sink", "relay", "source" } do
    assert(files:write(role .. ".keys", assert(core.keys_issue(certificate .. key, "bench-" .. role, "", 365)) .. certificate))
  end
end

local function show(values, result)
  if values.json then
    term.print(("{\"workload\":%q,\"metric\":%q,\"value\":%s,\"unit\":%q}"):format(result.workload, result.metric,
      json.encode(result.value), result.unit))
    return
  end
  local number = (result.unit == "us" or result.unit == "bytes") and ("%.1f"):format(result.value) or ("%d"):format(result.value)
  term.print(("%-26s %-15s %12s %s"):format(result.workload, result.metric, number, result.unit))
end

local function run_bus(values, on_result)
  local is_tls, seconds = values.transport == "tls", values.seconds or 3
  local is_fanout = values.only and values.only:find("_100$")
  if is_fanout and is_tls then
    term.stop(2, "%s is measured over tcp only; leave out --transport", values.only)
  elseif is_fanout and values.relay then
    term.stop(2, "%s is measured over direct links only; leave out --relay", values.only)
  end
  local stage = stages.new("bus", function(result)
    if values.relay then
      result.workload = result.workload:gsub("^bus_", "bus_relay_")
    end
    result.workload = is_tls and result.workload:gsub("^bus_", "bus_tls_") or result.workload
    on_result(result)
  end)
  if is_tls then
    make_keys(stage:folder())
  end
  stage:start("sink", { role = "sink", keys = is_tls and stage:folder() .. "/sink.keys" })
  local address = tostring(stage:await("listening"))
  if values.relay then
    stage:start("relay", { role = "relay", keys = is_tls and stage:folder() .. "/relay.keys", connect = address })
    address = tostring(stage:await("relaying"))
  end
  local source = stage:start("source", { role = "source", keys = is_tls and stage:folder() .. "/source.keys",
    connect = address, seconds = seconds, only = values.only, relay = values.relay })
  local rounds = #SINGLE + 7
  if values.only then
    rounds = ROUNDS[values.only] or 1
  elseif is_tls or values.relay then
    rounds = #SINGLE + 4
  end
  local total = rounds * (seconds + WARM_UP)
  local began = core.now()
  repeat
    progress_bar("holt bench bus", math.min(1, (core.now() - began) / total))
  until source.ended:wait(0.1)
  progress_bar("", nil)
  stage:finish(source, "source")
  return 0
end

local ROLES = { sink = be_sink, relay = be_relay, source = be_source, member = bench_cluster.be_member, client = bench_cluster.be_client,
  writer = bench_journal.be_writer, holder = bench_journal.be_holder }

function verb.run(values, arguments)
  local what = arguments[1]
  local run = ({ bus = run_bus, cluster = bench_cluster.run, queue = bench_cluster.run, journal = bench_journal.run })[what]
  if values.role then
    return ROLES[values.role](values)
  elseif values.callers and (what == "bus" or what == "journal") then
    term.stop(2, "--callers is for holt bench cluster and queue; leave it out")
  elseif run and values.relay and what ~= "bus" then
    term.stop(2, "--relay is for holt bench bus; leave it out")
  elseif run and values.freeze and what ~= "cluster" then
    term.stop(2, "--freeze is for holt bench cluster; leave it out")
  elseif not run then
    term.stop(2, "there is no benchmark suite '%s'; there are: holt bench bus, cluster, queue, journal", what)
  end
  if what ~= "bus" then
    no_effect.warn(values, { "transport" }, "outside holt bench bus")
  end
  if values.only and not lists.find(WORKLOADS[what], values.only) then
    term.stop(2, "holt bench %s has no workload %s; there are: %s", what, values.only, table.concat(WORKLOADS[what], ", "))
  end
  local has_failovers = what == "cluster" and (values.only or "cluster_failover") == "cluster_failover"
  if not has_failovers then
    no_effect.warn(values, { "failovers", "freeze" }, "without the workload cluster_failover")
  end
  return run(values, function(result) show(values, result) end, what == "queue" and bench_queue.WORKLOADS or nil)
end

return verb
