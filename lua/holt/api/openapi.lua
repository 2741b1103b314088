--- The OpenAPI 3.1 document of the HTTP API, made from the table of operations.
-- @module holt.api.openapi
local api = require("holt.api")
local core = require("holt.core")
local json = require("holt.json")
local lists = require("holt.util.lists")
local once = require("holt.api.once")
local places = require("holt.api.places")
local schema = require("holt.api.schema")
local tables = require("holt.util.tables")

local ERROR = schema.object({ error = schema.text("What went wrong, and what to do."),
  code = schema.text("A stable word; `holt explain CODE` says more. After `unknown` the write may have happened."),
  full_queue = schema.text("With `full`: the queue whose option `max_jobs` has refused the write. A refusal by the quota lacks it."),
  position = schema.integer("Of a journal's entry that cannot be read."),
  may_have_run = schema.boolean("Of a call: whether its handler has run, or can still run. If true, do not repeat the call.") }, "error")
local FAILURE = { ["application/json"] = { schema = { ["$ref"] = "#/components/schemas/Error" } } }
local KEY_ERRORS = { invalid = 422, unknown = 409, again = 503, full = 503 } -- of a request with an Idempotency-Key
local IDEMPOTENCY_KEY = { name = "Idempotency-Key", ["in"] = "header", schema = { type = "string", minLength = 1, maxLength = 255 },
  description = "A new text for each request, such as a UUID. For an hour, a repeat with it at any member does not run again." }
local IDEMPOTENCY_TTL = { name = "Idempotency-TTL", ["in"] = "header", schema = once.TTL, description = once.TTL.description }

---A response for each status with which the operation can fail; `x-codes` lists its codes.
---@param operation holt.api.Operation
---@param method string
---@return table<string, table>
local function failures(operation, method)
  local responses, seen = { default = { description = "Another error.", content = FAILURE } }, {}
  local function add(code, status)
    local response = responses[tostring(status)] or { content = FAILURE, ["x-codes"] = {} }
    if not seen[status .. code] then
      table.insert(response["x-codes"], code)
      table.sort(response["x-codes"])
    end
    response.description = "Codes: " .. table.concat(response["x-codes"], ", ") .. "."
    responses[tostring(status)], seen[status .. code] = response, true
  end
  add("permission", 401)
  for _, code in ipairs(operation.errors) do
    add(code, operation.statuses and operation.statuses[code] or places.STATUSES[code])
  end
  if operation.name == "job_put" then -- A batch may be larger than `max_jobs`.
    add("full", 413)
  end
  for code, status in pairs(method ~= "GET" and KEY_ERRORS or {}) do
    add(code, status)
  end
  return responses
end

---@param operation holt.api.Operation
---@param method string
---@param fields table<string, string> Their places.
---@return table
local function describe(operation, method, fields)
  local is_required, names = lists.set(operation.request.required or {}), lists.keys(fields)
  table.sort(names, function(a, b) -- those of the path first, in its order
    local at_a, at_b = operation.route:find("{" .. a .. "}") or math.huge, operation.route:find("{" .. b .. "}") or math.huge
    return at_a < at_b or at_a == at_b and a < b
  end)
  local parameters, properties, required = {}, {}, {}
  for _, name in ipairs(names) do
    local field = operation.request.properties[name]
    if fields[name] == "body" then
      properties[name], required[#required + 1] = field, is_required[name] and name or nil
    else
      parameters[#parameters + 1] = { name = places.HEADERS[name] or name, ["in"] = fields[name], required = is_required[name],
        description = field.description, schema = field }
    end
  end
  parameters[#parameters + 1] = method ~= "GET" and IDEMPOTENCY_KEY or nil
  parameters[#parameters + 1] = method ~= "GET" and IDEMPOTENCY_TTL or nil
  local body = schema.object(properties, table.unpack(required))
  body.additionalProperties = false
  return {
    operationId = operation.name,
    summary = operation.summary,
    parameters = parameters,
    requestBody = next(properties) and { required = required[1] ~= nil, content = { ["application/json"] = { schema = body } } },
    ["x-rights"] = operation.rights,
    ["x-for-producers"] = operation.is_for_producers,
    responses = tables.merged(failures(operation, method), {
      ["200"] = {
        description = operation.feed and "A stream. Its first event is named `ready`; events without a name have this JSON." or "Done.",
        headers = operation.has_etag and { ETag = { description = "The revision, in quotation marks.", schema = { type = "string" } } },
        content = { [operation.feed and "text/event-stream" or "application/json"] = { schema = operation.answer } },
      },
    }),
  }
end

---@return string text
return function()
  local paths = {}
  for _, operation in ipairs(api.routes) do
    local method, path, fields = places.of(operation)
    paths[path] = paths[path] or {}
    paths[path][method:lower()] = describe(operation, method, fields)
  end
  return assert(json.encode({
    openapi = "3.1.0",
    info = { title = "holt", version = core.version,
      description = "Events, calls, maps, jobs, workflows, counters, locks and journals of a holt node." },
    servers = { { url = "/" } },
    security = { { token = json.array({}) } },
    paths = paths,
    components = { schemas = { Error = ERROR }, securitySchemes = { token = { type = "http", scheme = "bearer" } } },
  }))
end
