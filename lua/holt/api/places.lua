--- Where HTTP has the fields of an operation: in the path, the query, a header or the body.
-- @module holt.api.places
local M = {}

---The fields that are headers.
M.HEADERS = { if_match = "If-Match", if_none_match = "If-None-Match", last_event_id = "Last-Event-ID" }

---@param operation holt.api.Operation
---@return string method
---@return string path With {name} for each parameter.
---@return table<string, "path"|"query"|"header"|"body"> places
function M.of(operation)
  local method, path = operation.route:match("^(%u+) (.*)$")
  local places, rest = {}, (method == "POST" or method == "PUT") and "body" or "query"
  for name in pairs(operation.request.properties or {}) do
    places[name] = path:find("{" .. name .. "}", 1, true) and "path" or M.HEADERS[name] and "header" or rest
  end
  return method, path, places
end

return M
