--- The defaults in docs/reference are the constants of the source. types_spec.lua compares the options of `holt.node`.
local UNITS = { KiB = 1 << 10, MiB = 1 << 20 }

-- For each class of options: its page, and by source file the constant behind each option.
local DEFAULTS = {
  { "collections", "MapOptions", ["collections/object/handle"] = { events_max = "EVENTS_MAX" } },
  { "collections", "QueueOptions", ["collections/queue_options"] = { visibility = "VISIBILITY_MS / 1000" } },
  { "collections", "LockOptions", ["collections/semaphore"] = { ttl = "TTL" } },
  { "collections", "RedisOptions", ["redis/init"] = { timeout = "TIMEOUT", port = "PORTS.redis" } },
  { "node", "ScheduleOptions", ["collections/schedule"] = { limit = "LIMIT" } },
  { "workflows", "WorkflowOptions", ["workflow/init"] = { keep = "KEEP", workers = "WORKERS" } },
  { "http", "HttpRequestOptions", ["http/client"] = { timeout = "TIMEOUT", redirects = "REDIRECTS", max_bytes = "BODY_MAX" } },
  { "net", "ConnectOptions", ["net/init"] = { timeout = "TIMEOUT" },
    ["net/connection"] = { write_timeout = "WRITE_TIMEOUT", keepalive = "KEEPALIVE", max_bytes = "MAX_BYTES" } },
  { "net", "ListenOptions", ["net/server"] = { max_connections = "MAX_CONNECTIONS", timeout = "TIMEOUT" },
    ["net/connection"] = { write_timeout = "WRITE_TIMEOUT", keepalive = "KEEPALIVE", max_bytes = "MAX_BYTES" } },
  { "net", "UdpOptions", ["net/udp"] = { timeout = "TIMEOUT", max_queue = "QUEUE", max_queue_bytes = "QUEUE_BYTES" } },
  { "system", "RunOptions", process = { max_bytes = "OUTPUT_MAX" } },
  { "system", "MetricOptions", metric = { max_series = "SERIES_MAX" } },
  { "postgres", "PostgresOptions",
    ["postgres/init"] = { timeout = "TIMEOUT", pool = "POOL", max_waiting = "MAX_WAITING", max_bytes = "MAX_BYTES" } },
  { "postgres", "PostgresStatement", ["postgres/transaction"] = { batch = "BATCH" } },
  { "mqtt", "MqttOptions", ["mqtt/init"] = { timeout = "DEFAULTS.timeout", session_expiry = "DEFAULTS.session_expiry",
    keepalive = "DEFAULTS.keepalive", buffer_max = "DEFAULTS.buffer_max", buffer_bytes = "DEFAULTS.buffer_bytes" } },
  { "mqtt", "BridgeOptions", ["nats/requests"] = { concurrency = "CONCURRENCY" } },
  { "nats", "NatsSubscribeOptions", ["nats/subscription"] = { buffer_bytes = "BUFFER_BYTES" } },
  { "nats", "NatsFeedOptions", ["nats/feed"] = { window = "WINDOW" } },
  { "simulation", "SimOptions", ["test/sim/search"] = { seeds = "SEEDS" } },
}

-- Rows of limits.md whose constants are in Lua.
local LIMITS = {
  { "an input, a result or the value of a signal", "workflow/store", "M.VALUE_MAX" },
  { "steps of a run", "workflow/store", "M.RECORDS_MAX" },
  { "signals in the inbox of a run", "workflow/store", "INBOX_MAX" },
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
      return assert(load(line .. "\nreturn " .. expression, module, "t", { M = {}, core = require("holt.core") }))()
    end
  end
  error(("%s defines no %s"):format(module, name))
end

-- The number at the beginning of "10,000" or "16 MiB".
local function number(text)
  local digits, unit = text:match("^(%d[%d,]*) ?(%a*)")
  return tonumber((digits:gsub(",", ""))) * (UNITS[unit] or 1)
end

local function documented(page, class, option)
  local section = (read("docs/reference/" .. page .. ".md") .. "\n## "):match("\n## " .. class .. "\n(.-)\n## ")
  return number(assert(section:match("\n%- `" .. option .. "` %(default (.-)%)"), class .. " has no default of " .. option))
end

describe("docs/reference", function()
  it("has the defaults of the source", function()
    for _, row in ipairs(DEFAULTS) do
      for module, options in pairs(row) do
        for option, expression in pairs(type(options) == "table" and options or {}) do
          assert.equal(constant(module, expression), documented(row[1], row[2], option), row[2] .. "." .. option)
        end
      end
    end
  end)

  it("has the defaults of the HTTP server", function()
    local count = 0
    for option, default in read("lua/holt/http/web.lua"):gmatch("\n  ([%l_]+) = {[^\n]* default = (%d[%d *]*) }") do
      assert.equal(load("return " .. default)(), documented("http", "WebOptions", option), option)
      count = count + 1
    end
    assert.is_true(count >= 8)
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
