--- Where HTTP has the fields of an operation: in the path, the query, a header or the body; and the status of each error.
-- @module holt.api.places
local Connection = require("holt.http.connection")
local schema = require("holt.api.schema")

local M = {}

local HAS_BODY = { POST = true, PUT = true, PATCH = true }

M.STATUSES = setmetatable({ codec = 400, unsupported = 501, wrong_kind = 409, option_conflict = 409, compacted = 410 },
  { __index = Connection.STATUSES })

---The fields that are headers.
M.HEADERS = { if_match = "If-Match", if_none_match = "If-None-Match", last_event_id = "Last-Event-ID" }

---@param operation holt.api.Operation
---@return string method
---@return string path With {name} for each parameter.
---@return table<string, "path"|"query"|"header"|"body"> places
function M.of(operation)
  local method, path, query = operation.route:match("^(%u+) ([^?]*)(.*)$")
  local places, rest, properties = {}, HAS_BODY[method] and "body" or "query", operation.request.properties or {}
  for name, field in pairs(properties) do
    local mark = "{" .. (field == schema.EXACT and name:sub(1, -#"_exact" - 1) or name) .. "}"
    local place = path:find(mark, 1, true) and "path" or query:find(mark, 1, true) and "query" or M.HEADERS[name] and "header" or rest
    places[name] = (field ~= schema.EXACT or place == "body") and place or nil -- a URL has percent-encoding instead
  end
  return method, path, places
end

return M
