--- The operations on the stored options of a queue, and on its pause. They work whatever the queue's codec.
-- @module holt.api.operations.queue_options
local calls = require("holt.api.call")
local fields = require("holt.jobs.fields")
local json = require("holt.json")
local must = require("holt.util.must")
local queue_options = require("holt.jobs.options")
local schema = require("holt.api.schema")
local values = require("holt.jobs.option_values")

local fail = calls.fail
local TYPES = { seconds = "number", number = "number", integer = "integer", string = "string" }
local NAME = schema.text("The name of the queue.", 255)

---@param options holt.QueueOption[]
---@param use? "declaration"|"change" Both take a number for `backoff`. In a change, each field may also be false.
---@return holt.api.Schema
local function schema_of(options, use)
  return schema.object(fields.by_name(options, function(option)
    local found = option.parts and schema_of(option.parts, use) or { type = TYPES[option[1]], description = option.api }
    local types = { found.type }
    if use and option[1] == "seconds|table" then
      table.insert(types, "number")
    end
    if use == "change" then
      table.insert(types, "boolean")
    end
    found.type = types[2] and types or found.type
    return found
  end))
end

local STORED = schema.object({ options = schema_of(fields.OPTIONS), is_paused = schema.boolean(""),
  paused_tenants = schema.list("Up to 20 of them.", schema.bytes("")), paused_tenant_count = schema.integer(""),
  resumes_in = { type = "number", description = "Seconds until a pause ends by itself." } }, "options", "is_paused")

---@param call holt.api.Call
---@param request table
---@return table answer
local function read(call, request)
  local queue = call:find_queue(request)
  local stored, counts = must(queue:options(call:reading(request))), must(queue:counts(call:rereading()))
  return { options = stored, is_paused = counts.is_paused, resumes_in = counts.resumes_in, paused_tenants = counts.paused_tenants,
    paused_tenant_count = counts.paused_tenant_count }
end

---The answer of an operation that has made its change.
---@param call holt.api.Call
---@param request table
---@return table answer
local function read_back(call, request)
  call.has_written = true
  return read(call, { name = request.name, stale = true })
end

---@param call holt.api.Call
---@param request table
local function check_options(call, request)
  local problem = values.problem(calls.name_of(request), request.options, true)
  if problem then
    fail("invalid", "%s", problem)
  end
  call:reach("dead_letters", request.options.dead or nil)
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function configure(call, request)
  check_options(call, request)
  must(call:find_queue(request):configure(request.options, { timeout = call.timeout }))
  return read_back(call, request)
end

---The declarer's name gets a prefix, because a node may have the name of its host, and its script has a declaration of its own.
---@param call holt.api.Call
---@param request table
---@return table answer
local function declare(call, request)
  check_options(call, request)
  local queue = call:find(request, { kinds = { "queue" }, any_codec = true, default = "queue" })
  must(queue_options.store_declared(queue, { values = values.of(request.options), by = "api " .. request.by,
    subject = ("a program on %q"):format(request.by), timeout = call.timeout or queue.timeout }))
  return read_back(call, request)
end

---In a JSON merge patch, null removes a field. In this API it stands for an absent one.
---@param request table
---@return string|nil
local function doubt_null(request)
  if type(request.options) ~= "table" then
    return nil
  end
  for _, option in ipairs(values.STORED) do
    local name = (option.whole or option).name
    local value = request.options[name]
    if option.whole and value ~= json.null and type(value) == "table" then
      name, value = name .. "." .. option.name, value[option.name]
    end
    if value == json.null then
      return ("null for the option '%s' is ignored; false removes an option"):format(name)
    end
  end
end

---@type table<string, table>
return {
  queue_options = {
    route = "GET /v1/queues/{name}/options", method = "queue_options", verb = "queue options QUEUE", rights = { name = "read" },
    errors = { "not_found" },
    audit = "never",
    summary = "Read the options that are stored with a queue, and whether it is paused.",
    request = schema.object({ name = NAME, stale = schema.STALE }, "name"), answer = STORED, run = read,
  },
  queue_configure = {
    route = "PATCH /v1/queues/{name}/options", method = "queue_configure", rights = { name = "write", dead_letters = "write" },
    aliases = { "queue_configure_more", "queue_configure_bound" }, errors = { "not_found" },
    audit = "always",
    summary = "Change stored options of a queue, all in one step. `false` removes an option, and options that are not named stay.",
    request = schema.object({ name = NAME, options = schema_of(fields.OPTIONS, "change") }, "name", "options"),
    answer = STORED, run = configure, doubt = doubt_null,
  },
  queue_declare = {
    route = "POST /v1/queues/{name}/declare", rights = { name = "write", dead_letters = "write" },
    audit = "always",
    summary = "Create a queue, and declare options as a script does: a value is stored only if it has changed since the last "
      .. "declaration. So a program can send this at each start, and an operator's change stays.",
    request = schema.object({ name = NAME, options = schema_of(fields.OPTIONS, "declaration"),
      by = schema.text("A name that the program keeps across restarts, such as that of its host.", 64) }, "name", "options", "by"),
    answer = STORED, run = declare,
  },
  queue_pause = {
    route = "POST /v1/queues/{name}/pause", method = "queue_pause_for", rights = { name = "write" }, errors = { "not_found" },
    audit = "always",
    summary = "Stop workers from reserving jobs for `seconds`, or until the queue is resumed. Never shortens a current pause.",
    request = schema.object({ name = NAME, seconds = schema.seconds("Default: until the queue is resumed.", 0) }, "name"), answer = STORED,
    run = function(call, request)
      if (request.seconds or 0) < 0 then -- the shell's fields have no limits
        fail("invalid", "'seconds' must be at least 0")
      end
      must(call:find_queue(request):pause({ seconds = request.seconds, timeout = call.timeout }))
      return read_back(call, request)
    end,
  },
  queue_resume = {
    route = "POST /v1/queues/{name}/resume", rights = { name = "write" }, errors = { "not_found" },
    audit = "always",
    summary = "End the pause of a queue.",
    request = schema.object({ name = NAME }, "name"), answer = STORED,
    run = function(call, request)
      must(call:find_queue(request):resume({ timeout = call.timeout }))
      return read_back(call, request)
    end,
  },
}
