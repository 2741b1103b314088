--- The table of operations that a node offers to other programs. The HTTP API, its OpenAPI document, the control socket and the verbs
-- derive from it. An operation uses only the calls that scripts have.
-- @module holt.api
local audit = require("holt.audit")
local calls = require("holt.api.call")
local errors = require("holt.errors")
local jsonable = require("holt.util.jsonable")
local lists = require("holt.util.lists")
local once = require("holt.api.once")
local options = require("holt.util.options")
local schema = require("holt.api.schema")
local tables = require("holt.util.tables")

local M = {}

---@class holt.api.Operation
---@field name string The `op` at the control socket, and the operationId.
---@field summary string
---@field request holt.api.Schema All its fields, wherever HTTP has them.
---@field answer holt.api.Schema Of a stream: each event.
---@field rights table<string, string> The right to each object or subject, by its role. `name` and `subject` are fields of the request;
---`workflow` stands for all objects of the workflow in the field `name`. The operation finds the object of any other role, and passes
---its name to `call:reach`.
---@field audit "always"|"manual"|"never"|fun(request: table): holt.audit.Entry|nil Whether it writes an audit line: see docs/run/audit.md.
---`manual` is for writes of data, which are audited only if a person sends them. A function describes a request, which may be invalid.
---@field audit_names? string[] If `audit` is a function: each `operation` that its entries can have. The manual lists them.
---@field doubt? fun(request: table): string|nil A warning about a request, which is unchecked and still has its nulls. It is logged once.
---@field uncertain? table<string, true> The codes after which its change may still happen, beyond those that always mean that.
---@field errors string[] Its codes. A row names those beyond the ones that every operation has.
---@field statuses? table<string, integer> The HTTP status of a code, where it is not the usual one.
---@field route? string Method and path.
---@field query_route? string A second route, which has the key in the query: a path cannot carry every key.
---@field method? string At the control socket, `"op": "object"` with this `method` runs it.
---@field aliases? string[] Further names of `method`, which the commands of 0.9.0 send.
---@field result? string The field of the answer that the method gives. Default: the whole answer.
---@field verb? string The words and arguments of the verb that sends the method.
---@field is_remote? boolean The operators that the option `admin` names may run it over links: see holt.admin.
---@field is_polled? boolean An operator repeats it, so only the first of a session is logged at the level info.
---@field is_atomic? boolean It writes the record of a repeatable request itself, by `once.commit`.
---@field is_for_producers? boolean The right `produce` does in place of `rights`.
---@field uses_objects? boolean It reads or writes shared objects. This follows from `rights`.
---@field has_etag? boolean
---@field long_list? string The field of the answer whose list may be too long for one turn of the loop: see holt.api.long_answer.
---@field preface? fun(answer: table): table|nil Further fields, with which a long answer begins over HTTP.
---@field run fun(call: holt.api.Call, request: table): any Raises error tables. Of a stream: the checks before it begins.
---@field feed? fun(call: holt.api.Call, request: table, stream: holt.EventStream)

local COMMON_ERRORS = { "invalid", "denied", "unsupported", "too_large", "no_quorum", "timeout", "unknown", "closed", "busy" }
local OBJECT_ERRORS = {
  read = { "wrong_kind", "option_conflict", "codec" },
  write = { "wrong_kind", "option_conflict", "codec", "full", "limit", "disk_full" },
  lock = { "full", "limit", "disk_full" },
}

local REQUIRED_FIELDS = { "summary", "request", "answer", "rights", "audit", "run" }
local NEEDED_WITH = { verb = "method", aliases = "method", result = "method", query_route = "route", feed = "route" }
local AUDIT_RULES = { always = true, manual = true, never = true }

---@param row table
---@return string[]
local function required_fields(row)
  local fields = lists.joined(REQUIRED_FIELDS)
  if type(row.audit) == "function" then
    table.insert(fields, "audit_names")
  end
  for field, needed in pairs(NEEDED_WITH) do
    if row[field] then
      table.insert(fields, needed)
    end
  end
  return fields
end

---Check a row, and add the fields that follow from it. Every operation passes here as its module loads, also one outside the table.
---@param name string
---@param row table Changed.
---@return holt.api.Operation row
function M.define(name, row)
  for _, field in ipairs(required_fields(row)) do
    if not row[field] then
      error(("internal error: the operation '%s' lacks the field '%s'"):format(name, field), 2)
    end
  end
  if not AUDIT_RULES[row.audit] and type(row.audit) ~= "function" then
    error(("internal error: the operation '%s' has the unknown audit rule '%s'"):format(name, row.audit), 2)
  end
  row.name, row.errors = name, row.errors or {}
  local object_errors = OBJECT_ERRORS[row.rights.name or row.rights.workflow]
  row.uses_objects = object_errors ~= nil
  for _, codes in ipairs({ COMMON_ERRORS, object_errors }) do
    table.move(codes, 1, #codes, #row.errors + 1, row.errors)
  end
  return row
end

---@type table<string, holt.api.Operation>
M.by_name = tables.merged(require("holt.api.operations.bus"), require("holt.api.operations.maps"), require("holt.api.operations.jobs"),
  require("holt.api.operations.backlog"), require("holt.api.operations.tenants"), require("holt.api.operations.queue_options"),
  require("holt.api.operations.counters"), require("holt.api.operations.locks"), require("holt.api.operations.results"),
  require("holt.api.operations.schedules"), require("holt.api.operations.workflows"), require("holt.api.operations.leases"),
  require("holt.api.operations.journals"), require("holt.api.operations.objects"), require("holt.api.operations.node"),
  require("holt.api.operations.outboxes"), require("holt.api.operations.fleet"), require("holt.api.operations.emitters"),
  require("holt.api.operations.owners"), (require("holt.api.operations.cluster")))

---In the order of their names.
---@type holt.api.Operation[]
M.list = {}

---@type table<string, holt.api.Operation>
M.by_method = {}

for name, operation in pairs(M.by_name) do
  M.list[#M.list + 1] = M.define(name, operation)
  if operation.method then
    M.by_method[operation.method] = operation
  end
  for _, alias in ipairs(operation.aliases or {}) do
    M.by_method[alias] = operation
  end
end
table.sort(M.list, function(a, b) return a.name < b.name end)

---The operations as HTTP has them: one for each route.
---@type holt.api.Operation[]
M.routes = {}

for _, operation in ipairs(M.list) do
  M.routes[#M.routes + 1] = operation.route and operation
  if operation.query_route then
    local request = schema.object(tables.merged(operation.request.properties, { key = schema.bytes("The key: any bytes.", 4096) }),
      table.unpack(operation.request.required))
    local twin = tables.merged(operation, { name = operation.name .. "_any", route = operation.query_route, request = request })
    M.routes[#M.routes + 1], M.by_name[twin.name] = twin, twin
  end
end

---@param call holt.api.Call
---@param request table
---@return any answer
local function answer(call, request)
  local operation = call.operation
  local result = operation.run(call, request)
  if operation.long_list then
    return require("holt.api.long_answer")(result, operation.answer, operation.long_list)
  end
  return jsonable.is_encoded(result) and result or schema.render(result, operation.answer)
end

---@param call holt.api.Call
---@param request table
---@param problem? string What the schema has found wrong with the request.
---@param entry? holt.audit.Entry
---@return any answer
local function check_and_run(call, request, problem, entry)
  local operation = call.operation
  if problem then
    calls.fail("invalid", "%s", problem)
  end
  call:admit(request)
  call:check_health(request)
  if entry then
    audit.start(call.node, call.caller, entry)
  end
  local ok, result = pcall(call.caller.key and once.run or answer, call, request, answer)
  if ok then
    return result
  end
  result = errors.as_returned(result) or result -- This drops the advice to pass `try`, which is for scripts.
  if operation.statuses and errors.is(result) then
    result.http_status = result.http_status or operation.statuses[result.code]
  end
  error(result, 0)
end

-- The fields of requests that an audit line shows, with their names there. No other field reaches it.
local AUDITED_FIELDS = { name = "object", client = "object", outbox = "object", run = "item", job = "item", event = "item",
  position = "item", tenant = "tenant", state = "state", signal = "signal", force = "force", is_forced = "force" }

---@param jobs any
---@return any id Nil unless this is a list of one job.
local function id_of_only(jobs)
  local only = type(jobs) == "table" and #jobs == 1 and jobs[1]
  return type(only) == "table" and only.id or nil
end

---What the audit line says about a request; nil if it gets none.
---@param operation holt.api.Operation
---@param request table It need not be valid.
---@param is_manual? boolean
---@return holt.audit.Entry|nil
function M.audit_entry(operation, request, is_manual)
  local rule = operation.audit
  if type(rule) == "function" then
    local entry = rule(request)
    assert(not entry or lists.find(operation.audit_names, entry.operation), "internal error: the operation is missing from audit_names")
    return entry
  elseif rule == "never" then
    return nil
  elseif rule == "manual" and not is_manual then
    return nil
  end
  local entry, properties = { operation = operation.name }, operation.request.properties or {}
  for field, name in pairs(AUDITED_FIELDS) do
    if properties[field] then
      entry[name] = request[field]
    end
  end
  if properties.jobs then
    entry.item = id_of_only(request.jobs)
  end
  return entry
end

---@param result any
---@return integer|nil count Of the jobs or runs that an operation has changed, if its answer tells.
local function count_of(result)
  if type(result) ~= "table" then
    return math.type(result) and result or nil
  elseif result.is_open == false or result.is_new == false then
    return 0
  end
  return result.count
end

---@param call holt.api.Call
---@param request table
---@param problem? string
---@param entry holt.audit.Entry
---@return any answer
local function run_audited(call, request, problem, entry)
  local ok, result = pcall(check_and_run, call, request, problem, entry)
  if call.is_repeat then
    entry.outcome = "repeated"
  elseif ok and not call.failure then
    entry.outcome, entry.count = "done", call.has_changed_nothing and 0 or count_of(result)
    if entry.count == 0 and type(result) == "table" and result.has_more then -- A later page of this selection leaves the line.
      return result
    end
  elseif call.has_written then
    entry.outcome = "done"
  else
    audit.set_error(entry, call.failure or result, call.operation.uncertain)
  end
  audit.write(call.node, call.caller, entry)
  if not ok then
    error(result, 0)
  end
  return result
end

---Check a request and the caller's rights, run the operation, and write its audit line. Raises error tables.
---@param node holt.Node
---@param operation holt.api.Operation
---@param request table
---@param caller? holt.api.Caller
---@return any answer
function M.run(node, operation, request, caller)
  local call <close> = calls.new(node, operation, caller)
  local doubt = operation.doubt and operation.doubt(request)
  -- This check replaces each field by its `_exact` twin. It comes first, so that the audit line names what the operation acts on.
  local problem = schema.problem(request, operation.request, "", call.caller.is_shell)
  if doubt and not problem then
    options.warn(doubt, ("%s: %s"):format(node.name, operation.name))
  end
  local entry = operation.audit ~= "never" and M.audit_entry(operation, request, call.caller.is_manual)
  if entry then
    return run_audited(call, request, problem, entry)
  end
  return check_and_run(call, request, problem)
end

---Run an operation for a command of the node's own user, or of an operator. Raises error tables.
---@param node holt.Node
---@param name string
---@param request table
---@param origin? holt.audit.Origin
---@return any answer
function M.perform(node, name, request, origin)
  local caller = tables.merged(origin or {}, { is_shell = true, is_manual = true, timeout = request.timeout })
  return M.run(node, M.by_name[name], request, caller)
end

return M
