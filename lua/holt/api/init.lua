--- The table of operations that a node offers to other programs. The HTTP API, its OpenAPI document, the control socket and the
-- shell read it. Those of holt.collections.shell have no route: only the node's user and verbs with --connect reach them.
-- @module holt.api
local calls = require("holt.api.call")
local once = require("holt.api.once")
local schema = require("holt.api.schema")
local shell = require("holt.collections.shell")

local M = {}

---@class holt.api.Operation
---@field name string The `op` at the control socket, and the operationId.
---@field route string Method and path.
---@field summary string
---@field right string What a token needs for the request's `name` or `subject`.
---@field request holt.api.Schema All its fields, wherever HTTP has them.
---@field answer holt.api.Schema Of a stream: each event.
---@field is_atomic? boolean It writes the record of a repeatable request itself, by `once.commit`.
---@field has_etag? boolean
---@field run fun(call: holt.api.Call, request: table): table Raises error tables. Of a stream: the checks before it begins.
---@field feed? fun(call: holt.api.Call, request: table, stream: holt.EventStream)

---Those with a route.
---@type holt.api.Operation[]
M.list = {}

---@type table<string, holt.api.Operation>
M.by_name = {}

for _, group in ipairs({ (require("holt.api.operations.bus")), (require("holt.api.operations.maps")),
  (require("holt.api.operations.jobs")), (require("holt.api.operations.locks")), (require("holt.api.operations.journals")) }) do
  for _, operation in ipairs(group) do
    M.list[#M.list + 1], M.by_name[operation.name] = operation, operation
  end
end

---@param call holt.api.Call
---@param request table
---@return any answer
local function run_method(call, request)
  return shell.answer(call.node, request, M.perform)
end

for method in pairs(shell.methods) do
  local name = "object_" .. method
  local operation = { name = name, run = run_method } ---@type table
  M.by_name[name] = operation
end

---Run an operation for the shell, which checks its own requests and is not bound to the limits of HTTP. Raises error tables.
---@param node holt.Node
---@param name string
---@param request table
---@param handle? any Of the object that the request names, if that is open.
---@return any answer
function M.perform(node, name, request, handle)
  local call <close> = calls.new(node)
  call.is_shell, call.handle, call.timeout = true, handle, request.timeout
  return M.by_name[name].run(call, request)
end

---Check a request and the caller's right, and run the operation. Raises error tables.
---@param node holt.Node
---@param operation holt.api.Operation
---@param request table
---@param caller? holt.api.Caller
---@return table answer
function M.run(node, operation, request, caller)
  local problem = schema.problem(request, operation.request)
  if problem then
    calls.fail("invalid", "%s", problem)
  end
  local name = request.subject or request.name
  if request.subject and name:find("^_holt%.") or request.name and (name:find("^holt%.") or name:find("^lock:")) then
    calls.fail("denied", "'%s' is one of holt's own names", name)
  elseif caller and caller.may and not caller.may(operation.right, name) then
    calls.fail("denied", "this token lacks the right '%s %s'", operation.right, name)
  end
  local call <close> = calls.new(node, caller)
  if call.caller.key then
    return once.run(call, operation, request)
  end
  return operation.run(call, request)
end

return M
