--- The defaults in docs/reference are the values of the source. An option whose numeric default is not compared here fails the spec.
local annotations = require("scripts.docs.annotations")
local core = require("holt.core")
local holt = require("holt")

local UNITS = { KiB = 1 << 10, MiB = 1 << 20 }

-- For each class of options, or function with options: by source file, where each default is. That is a constant, or a pattern that
-- captures an expression; for an option that is only named, the `N` of `.option or N`.
local DEFAULTS = {
  { "MapOptions", ["objects/object/handle"] = { events_max = "EVENTS_MAX", max_batch_bytes = "BATCH_BYTES" } },
  { "RecordOptions", ["objects/object/handle"] = { events_max = "EVENTS_MAX" } },
  { "QueueOptions", ["jobs/options"] = { visibility = "VISIBILITY_MS / 1000", remember = "REMEMBER_MS / 1000" },
    ["objects/object/handle"] = { events_max = "EVENTS_MAX" } },
  { "QueueOptions.backoff", ["jobs/option_values"] = { min = "M.BACKOFF_MIN", max = "M.BACKOFF_MAX" } },
  { "PutOptions", ["jobs/put"] = { "priority" } },
  { "WorkOptions", ["jobs/reserve"] = { "workers" } },
  { "JobPageOptions", ["jobs/listing"] = { limit = "PAGE_JOBS" } },
  { "ResultOptions", ["jobs/results"] = { "wait" } },
  { "LockOptions", ["objects/lock"] = { "wait", ttl = "TTL" } },
  { "RedisOptions", ["redis/init"] = { "database", timeout = "TIMEOUT", port = "PORTS.redis" } },
  { "ScheduleOptions", ["schedule/init"] = { limit = "LIMIT" } },
  { "WorkflowOptions", ["workflow/init"] = { keep = "KEEP", workers = "WORKERS", version = "%.version%) or f and (%d+)" } },
  { "EachOptions", ["workflow/actions/each"] = { limit = "LIMIT", failures = "FAILURES" } },
  { "HttpRequestOptions", ["http/client"] = { timeout = "TIMEOUT", redirects = "REDIRECTS", max_bytes = "BODY_MAX" } },
  { "ConnectOptions", ["net/init"] = { timeout = "TIMEOUT" },
    ["net/connection"] = { write_timeout = "WRITE_TIMEOUT", keepalive = "KEEPALIVE", max_bytes = "MAX_BYTES" } },
  { "ListenOptions", ["net/server"] = { max_connections = "MAX_CONNECTIONS", timeout = "TIMEOUT" },
    ["net/connection"] = { write_timeout = "WRITE_TIMEOUT", keepalive = "KEEPALIVE", max_bytes = "MAX_BYTES" } },
  { "UdpOptions", ["net/udp"] = { timeout = "TIMEOUT", max_queue = "QUEUE", max_queue_bytes = "QUEUE_BYTES" } },
  { "RunOptions", process = { max_bytes = "OUTPUT_MAX" } },
  { "MetricOptions", metric = { max_series = "SERIES_MAX", buckets = "BUCKETS[1]" } },
  { "PostgresOptions",
    ["postgres/init"] = { timeout = "TIMEOUT", pool = "POOL", max_waiting = "MAX_WAITING", max_bytes = "MAX_BYTES" } },
  { "PostgresOptions.url", ["postgres/target"] = { connect_timeout = "ATTEMPT_ONLY_HOST" } },
  { "PostgresStatement", ["postgres/transaction"] = { batch = "BATCH" } },
  { "MqttOptions", ["mqtt/init"] = { timeout = "DEFAULTS.timeout", session_expiry = "DEFAULTS.session_expiry",
    keepalive = "DEFAULTS.keepalive", buffer_max = "DEFAULTS.buffer_max", buffer_bytes = "DEFAULTS.buffer_bytes" } },
  { "BridgeOptions", ["nats/requests"] = { concurrency = "CONCURRENCY" }, ["mqtt/init"] = { "qos" } },
  { "NatsSubscribeOptions", ["nats/subscription"] = { "concurrency", buffer_bytes = "BUFFER_BYTES" } },
  { "NatsFeedOptions", ["nats/feed"] = { window = "WINDOW" } },
  { "SimOptions", ["test/sim/search"] = { "seed", seeds = "SEEDS" }, ["test/sim/settings"] = { "nodes" } },
  { "RolloutOptions", ["test/sim/scenario"] = { pause = "ROLLOUT_PAUSE" } },
  { "SimOptions.changes", ["test/sim/settings"] = { every = "EVERY" } },
  { "SimOptions.faults", ["test/sim/settings"] = { every = "EVERY" } },
  { "MqttPublishOptions", ["mqtt/init"] = { "qos" } },
  { "MqttSubscribeOptions", ["mqtt/init"] = { "qos" } },
  { "NatsOptions", ["nats/config"] = { "timeout", "keepalive", "buffer_bytes" } },
  { "TimeFormatOptions", ["time/init"] = { "digits", "offset" } },
  { "CustomCodec", codec = { id = "first_custom_id = (%d+)" } },
  { "JournalOptions", ["runtime/dag/entry.c"] = { max_entry_bytes = "%.entry_bytes = (%d.-)," } },
  { "NodeOptions", ["node/watchdog"] = { handler_warning = "HANDLER_WARNING" },
    ["cluster/settings"] = { request_timeout = "REQUEST_TIMEOUT" } },
  { "Node.on", ["runtime/binding/events/dispatch.c"] = { concurrency = "concurrency = luaL_optinteger%(L, %d, (%d+)%)" } },
  { "Files.read", file = { max_bytes = "READ_MAX" } },
  { "Shapes.tree", topology = { "branches" } },
  { "StandIn.publish", ["test/sim/outside/mqtt"] = { "qos" } },
  { "StandIn.request", ["test/sim/outside/nats"] = { "timeout" } },
}

-- Defaults that the library for Node does not write as `option = N`.
local IN_NODE = {
  wait = { "examples/languages/node/holt.mjs", "%.wait %?%? (%d+)" },
  count = { "examples/languages/node/holt.mjs", "options%.count %?%? (%d+)" },
}

-- Rows of limits.md whose constants are in Lua.
local LIMITS = {
  { "an input, a result or the value of a signal", "workflow/store", "M.VALUE_MAX" },
  { "steps of a run", "workflow/store", "M.RECORDS_MAX" },
  { "signals in the inbox of a run", "workflow/inbox", "INBOX_MAX" },
  { "name of a group; pattern of its handler", "node/pubsub", "GROUP_MAX" },
  { "key of an entry", "journal/reader", "KEY_MAX" },
  { "name of a journal handler's group", "journal/group", "GROUP_MAX" },
  { "jobs or leases in a request; entries in an answer", "api/operations/jobs", "BATCH_MAX" },
  { "Redis: commands that wait to be written to a connection", "redis/line", "UNSENT_MAX" },
  { "Redis: open transactions of a client", "redis/pool", "HELD_MAX" },
  { "NATS: subscriptions of a client", "nats/subscription", "SUBSCRIPTIONS_MAX" },
  { "PostgreSQL: parameters of a statement", "postgres/statement", "PARAMETERS_MAX" },
  { "nodes of a simulation", "test/sim/settings", "NODES_MAX" },
}

local function read(path)
  local file <close> = assert(io.open(path))
  return file:read("a")
end

-- The value of an expression that begins with a constant, which one line of the module defines.
local function constant(module, expression)
  local name = expression:match("^M%.[%u_]+") or expression:match("^[%u_]+")
  for line in read("lua/holt/" .. module .. ".lua"):gmatch("\n(%a[^\n]*)") do
    if (line:match("^(.-) = ") or ""):find("%f[%w_]" .. name .. "%f[^%w_]") then
      return assert(load(line .. "\nreturn " .. expression, module, "t", { M = {}, core = core }))()
    end
  end
  error(("%s defines no %s"):format(module, name))
end

-- The number at the beginning of "10,000" or "16 MiB".
local function number(text)
  local digits, unit = text:match("^(%d[%d,]*%.?%d*) ?(%a*)")
  return tonumber((digits:gsub(",", ""))) * (UNITS[unit] or 1)
end

-- The value of what a pattern captures in a Lua module or a C file. All its matches must agree.
local function captured(source, pattern)
  local value
  for expression in read(source:find("%.") and source or "lua/holt/" .. source .. ".lua"):gmatch(pattern) do
    local found = assert(load("return " .. expression:gsub("(%d)u", "%1")))()
    assert.equal(value or found, found, source .. ": " .. pattern)
    value = found
  end
  return assert(value, source .. " has no " .. pattern)
end

-- The numeric defaults of options in the descriptions that the reference is made of, by "Class.option" or "Class.function.option".
local function documented()
  local defaults = {}
  local function take(key, text)
    text = (text or ""):gsub("` defaults to (%d+)", "` (default %1)"):gsub("`([%l_]+)` %(default (%d.-)%)", function(option, value)
      defaults[key .. "." .. option] = number(value)
      return ""
    end)
    local value = text:match("[Dd]efaults?:? (%d.*)") or text:match("[Dd]efaults to (%d.*)")
    defaults[key] = value and number(value) or defaults[key]
    defaults[key .. ".member"] = tonumber(text:match("at a member (%d+)") or "")
  end
  for _, file in ipairs((annotations.read_folder("lua/holt/types"))) do
    for _, item in ipairs(file.is_core and {} or file.items) do
      local key = (item.class and item.class .. "." .. item.name or item.name):gsub("^holt%.", "")
      take(key, item.description)
      for _, field in ipairs(item.fields or {}) do
        take(key .. "." .. field.name, field.description)
      end
      for _, param in ipairs(item.params or {}) do
        take(key, param.name == "options" and param.description)
      end
    end
  end
  return defaults
end

-- The defaults of DEFAULTS, of the HTTP server and of a member's links, by the same keys.
local function of_sources()
  local defaults = {}
  for _, row in ipairs(DEFAULTS) do
    for source, options in pairs(row) do
      for option, place in pairs(type(options) == "table" and options or {}) do
        if math.type(option) then
          option, place = place, "%." .. place .. " or (%d[%d *]*)"
        end
        defaults[row[1] .. "." .. option] = (place:find("^%u") and constant or captured)(source, place)
      end
    end
  end
  for option, default in read("lua/holt/http/web.lua"):gmatch("\n  ([%l_]+) = {[^\n]* default = (%d[%d *]*) }") do
    defaults["WebOptions." .. option] = load("return " .. default)()
  end
  for option, default in read("runtime/link/links.c"):match("holt_links_widen_door%b() (%b{})"):gmatch("([%l_]+) = (%d+)") do
    defaults["NodeOptions." .. option .. ".member"] = tonumber(default)
  end
  local cluster = read("runtime/cluster/cluster.c"):match("holt_cluster_defaults%(void%) (%b{})")
  defaults["ClusterOptions.client_timeout"] = cluster:match("%.client_timeout_ms = (%d+)") / 1000
  defaults["ClusterOptions.priority"] = tonumber(cluster:match("%.priority = (%d+)") or 0) -- C fills the other fields with zeros
  return defaults
end

-- The defaults that a running node reports.
local function of_node()
  local node <close> = holt.node({ transport = "memory", cluster = { name = "defaults", members = 1 } })
  assert(node:ready())
  local defaults = { ["Node.counter.initial"] = node:counter("new"):get() }
  for name, limit in pairs(node:status().limits) do
    defaults["NodeOptions." .. (limit.option or "max_" .. name)] = limit.max
  end
  for class, values in pairs({ NodeOptions = core.node_defaults(), ClusterOptions = core.node_defaults().cluster }) do
    for option, value in pairs(values) do
      defaults[class .. "." .. option] = value
    end
  end
  return defaults
end

describe("docs/reference", function()
  it("has the defaults of the source, and no other numeric default of an option", function()
    local described, actual, reported = documented(), of_sources(), of_node()
    for key, value in pairs(actual) do
      assert.equal(value, described[key], key)
    end
    for key, value in pairs(described) do
      assert.equal(assert(actual[key] or reported[key], key .. " is not compared with the source: add it to DEFAULTS"), value, key)
    end
  end)

  it("has the defaults of the libraries for Python and Node", function()
    local count = 0
    for option, value in read("docs/reference/languages.md"):gmatch("`(%l+)`%s%(default%s(%d+)%)") do
      assert.equal(captured("examples/languages/python/holt/__init__.py", " " .. option .. ": %l+ = (%d+)"), number(value), option)
      local place = IN_NODE[option] or { "examples/languages/node/holt.mjs", "[{,] " .. option .. " = (%d+)" }
      assert.equal(captured(place[1], place[2]), number(value), option)
      count = count + 1
    end
    assert.is_true(count >= 6)
  end)

  it("has the limits of the Lua modules", function()
    local page = read("docs/reference/limits.md")
    for _, row in ipairs(LIMITS) do
      local _, at = page:find("\n| " .. row[1] .. " | ", 1, true)
      assert.equal(constant(row[2], row[3]), number(page:sub(assert(at, row[1]) + 1)), row[1])
    end
  end)

  it("has the variable of the dashboard's token", function()
    assert.matches("\n- `HOLT_HTTP_TOKEN`: ", read("docs/reference/settings.md"), 1, true)
  end)
end)
