--- A collector of OTLP/HTTP on this machine. It decodes with OpenTelemetry's own definitions, in Node: see collector.mjs.
--
-- It has the methods of `test.trace()`, for the spans that it has accepted. A span also has `resource`, `service`, `scope` and the names
-- of its `events`.
local core = require("holt.core")
local json = require("holt.json")
local languages = require("spec.helper.languages")
local tables = require("holt.util.tables")
local traces = require("holt.test.traces")

local M = {}

local MODULES = "build/tools/opentelemetry/node_modules"
local FLOATS = { NaN = 0 / 0, Infinity = math.huge, ["-Infinity"] = -math.huge }

local function value_of(tagged)
  if tagged.list then
    local list = {}
    for i, item in ipairs(tagged.list) do
      list[i] = value_of(item)
    end
    return list
  elseif tagged.integer then
    return math.tointeger(tonumber(tagged.integer))
  elseif tagged.float then
    return FLOATS[tagged.float] or tonumber(tagged.float) + 0.0
  end
  return tagged.plain
end

local function restore(span)
  for _, attributes in ipairs({ span.attributes, span.resource }) do
    for key, tagged in pairs(attributes) do
      attributes[key] = value_of(tagged)
    end
  end
  span.start_ns, span.end_ns = tonumber(span.start_ns), tonumber(span.end_ns)
  span.node, span.service = span.resource["service.instance.id"], span.resource["service.name"]
  if span.error then
    span.error.type = span.attributes["error.type"]
  end
end

---An answer is { status?, headers?, body? }, a partial success { rejected, message }, or { fault = "hang"|"reset" }.
---@param opts? table `answers`: for the first requests. `then_answer`: for all others (200). `port`. `keys` and `authority`: mutual TLS.
---@return table collector With `url`, and `env` for a node. `collector:requests()` lists `path`, `headers`, `bytes`, `status` and `spans`.
function M.start(opts)
  local modules = core.real_path(MODULES)
  if not modules then
    require("busted").pending("OpenTelemetry is not installed: scripts/setup --otel")
  end
  local settings = tables.merged(opts, { modules = modules })
  local program = languages.program({ "node", "spec/helper/collector.mjs", json.encode(settings), name = "collector" })
  local port = program:wait_output('"port":(%d+)')
  local requests, spans, lines_read = {}, {}, 0

  local function take(request)
    table.insert(requests, request)
    for _, span in ipairs(request.spans) do
      restore(span)
      if request.status == 200 then
        table.insert(spans, span)
      end
    end
  end

  local function read()
    for i = lines_read + 1, #program.lines do
      local line = program.lines[i]
      if line.which == "stdout" and line.text:find('^{"path"') then
        take(json.decode(line.text))
        line.text = line.text:sub(1, 200) -- A failure shows the output of each program.
      end
      lines_read = i
    end
    return spans
  end

  local collector = traces.new({ read = read })
  collector.url = ("%s://127.0.0.1:%s"):format(settings.keys and "https" or "http", port)
  collector.env = { OTEL_EXPORTER_OTLP_ENDPOINT = collector.url, OTEL_BSP_SCHEDULE_DELAY = "20" }
  function collector.kill()
    program:kill()
  end
  function collector.requests()
    read()
    return requests
  end
  return collector
end

return M
