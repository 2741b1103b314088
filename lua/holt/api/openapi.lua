--- The OpenAPI 3.1 document of the HTTP API, made from the table of operations.
-- @module holt.api.openapi
local api = require("holt.api")
local core = require("holt.core")
local json = require("holt.json")
local places = require("holt.api.places")
local schema = require("holt.api.schema")

local ERROR = schema.object({ error = schema.text("What went wrong, and what to do."),
  code = schema.text("A stable word; `holt explain CODE` says more. After `unknown` the write may have happened.") }, "error")
local FAILURE = { description = "An error.",
  content = { ["application/json"] = { schema = { ["$ref"] = "#/components/schemas/Error" } } } }
local IDEMPOTENCY_KEY = { name = "Idempotency-Key", ["in"] = "header", schema = { type = "string", minLength = 1, maxLength = 255 },
  description = "A new text for each request, such as a UUID. For an hour, a repeat with it at any member does not run again." }

---@param operation holt.api.Operation
---@param method string
---@param fields table<string, string> Their places.
---@return table
local function describe(operation, method, fields)
  local is_required, names = {}, {}
  for _, name in ipairs(operation.request.required or {}) do
    is_required[name] = true
  end
  for name in pairs(fields) do
    names[#names + 1] = name
  end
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
  local body = schema.object(properties, table.unpack(required))
  body.additionalProperties = false
  return {
    operationId = operation.name,
    summary = operation.summary,
    parameters = parameters,
    requestBody = next(properties) and { required = required[1] ~= nil, content = { ["application/json"] = { schema = body } } },
    responses = {
      ["200"] = {
        description = operation.feed and "A stream. Its first event is named `ready`; the others have this JSON as their data." or "Done.",
        headers = operation.has_etag and { ETag = { description = "The revision, in quotation marks.", schema = { type = "string" } } },
        content = { [operation.feed and "text/event-stream" or "application/json"] = { schema = operation.answer } },
      },
      default = FAILURE,
    },
  }
end

---@return string text
return function()
  local paths = {}
  for _, operation in ipairs(api.list) do
    local method, path, fields = places.of(operation)
    paths[path] = paths[path] or {}
    paths[path][method:lower()] = describe(operation, method, fields)
  end
  return assert(json.encode({
    openapi = "3.1.0",
    info = { title = "holt", version = core.version, description = "Events, calls, maps, jobs, locks and journals of a holt node." },
    servers = { { url = "/" } },
    security = { { token = json.array({}) } },
    paths = paths,
    components = { schemas = { Error = ERROR }, securitySchemes = { token = { type = "http", scheme = "bearer" } } },
  }))
end
