--- The defaults in docs/reference are those of holt.util.defaults and of the runtime.
local annotations = require("scripts.manual.annotations")
local core = require("holt.core")
local fields = require("holt.jobs.fields")
local holt = require("holt")

local UNITS = { KiB = 1 << 10, MiB = 1 << 20 }

-- For each row of holt.util.defaults, the classes of options or the functions that describe it.
local DESCRIBED_BY = {
  node = { "NodeOptions" },
  ready = { "ReadyOptions" },
  scrub = { "ScrubOptions" },
  on = { "Node.on" },
  journal = { "JournalOptions" },
  codec = { "CustomCodec" },
  tree = { "Shapes.tree" },
  metric = { "MetricOptions" },
  file_read = { "Files.read" },
  process_run = { "RunOptions" },
  time_format = { "TimeFormatOptions" },
  object = { "MapOptions", "RecordOptions", "QueueOptions", "EmitterOptions" },
  own = { "OwnOptions" },
  lock = { "LockOptions" },
  work = { "WorkOptions" },
  channel_work = { "ChannelWorkOptions" },
  job_page = { "JobPageOptions" },
  result = { "ResultOptions" },
  schedule = { "ScheduleOptions" },
  workflow = { "WorkflowOptions" },
  each = { "EachOptions" },
  outbox = { "OutboxOptions" },
  http_request = { "HttpRequestOptions" },
  websocket = { "WebSocketOptions" },
  web = { "WebOptions" },
  tcp = { "ConnectOptions", "ListenOptions" },
  udp = { "UdpOptions" },
  redis = { "RedisOptions" },
  postgres = { "PostgresOptions", "PostgresOptions.url", "PostgresStatement" },
  mqtt = { "MqttOptions" },
  mqtt_message = { "MqttPublishOptions", "MqttSubscribeOptions", "StandIn.publish" },
  nats = { "NatsOptions", "StandIn.request" },
  nats_subscribe = { "NatsSubscribeOptions" },
  nats_feed = { "NatsFeedOptions" },
  bridge = { "BridgeOptions" },
  sim = { "SimOptions", "SimOptions.changes", "SimOptions.faults" },
  rollout = { "RolloutOptions" },
}

-- Defaults that the library for Node does not write as `option = N`.
local IN_NODE = {
  wait = { "examples/languages/node/holt.mjs", "%.wait %?%? (%d+)" },
  count = { "examples/languages/node/holt.mjs", "options%.count %?%? (%d+)" },
}

-- Rows of limits.md whose constants are in Lua.
local LIMITS = {
  { "an input, a result or the value of a signal", "workflow/store/init", "M.VALUE_MAX" },
  { "steps of a run", "workflow/store/init", "M.RECORDS_MAX" },
  { "signals in the inbox of a run", "workflow/store/layout", "M.INBOX_MAX" },
  { "name of a group; pattern of its handler", "node/pubsub", "GROUP_MAX" },
  { "key or `id` of an entry", "journal/reader", "KEY_MAX" },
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

-- The value of what a pattern captures in a library for another language. All its matches must agree.
local function captured(source, pattern)
  local value
  for expression in read(source):gmatch(pattern) do
    local found = tonumber(expression)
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

local function add_rows(defaults, described, class, rows)
  for _, row in ipairs(rows) do
    local key = class .. "." .. row.name
    assert.equal(row.default, described[key], key)
    defaults[key] = row.default
    add_rows(defaults, described, key, row.parts or {})
  end
end

-- The values of holt.util.defaults and holt.jobs.fields, by the same keys. Each of them must be described somewhere.
local function of_table(described)
  local defaults = {}
  add_rows(defaults, described, "QueueOptions", fields.OPTIONS)
  add_rows(defaults, described, "PutOptions", fields.with(fields.JOB, "is_option"))
  for row, values in pairs(require("holt.util.defaults")) do
    for option, value in pairs(values) do
      local is_described = false
      for _, class in ipairs((assert(DESCRIBED_BY[row], row .. " is not in DESCRIBED_BY"))) do
        local key = class .. "." .. option
        defaults[key] = type(value) == "table" and value[1] or value
        is_described = is_described or described[key] ~= nil
      end
      assert.is_true(is_described, ("the reference lacks the default %s.%s"):format(row, option))
    end
  end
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
  local in_c = core.node_defaults()
  defaults["QueueOptions.remember"] = core.constants.job.remember_ms / 1000
  for option, value in pairs(in_c.member) do
    defaults["NodeOptions." .. option .. ".member"] = value
  end
  for class, values in pairs({ NodeOptions = in_c, ClusterOptions = in_c.cluster }) do
    for option, value in pairs(values) do
      defaults[class .. "." .. option] = value
    end
  end
  return defaults
end

describe("docs/reference", function()
  it("has the defaults of the program, and no other numeric default of an option", function()
    local described = documented()
    local actual, reported = of_table(described), of_node()
    for key, value in pairs(described) do
      assert.equal(assert(actual[key] or reported[key], key .. " is not in holt.util.defaults"), value, key)
    end
  end)

  it("has the defaults of the libraries for Python and Node", function()
    local count = 0
    for option, value in read("docs/use/languages.md"):gmatch("`(%l+)`%s%(default%s(%d+)%)") do
      local module = ({ timeout = "_members.py", count = "_workflow.py" })[option] or "_queue.py"
      assert.equal(captured("examples/languages/python/holt/" .. module, " " .. option .. ": %a+ = (%d+)"), number(value), option)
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
