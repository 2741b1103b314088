--- The operations on events and calls.
-- @module holt.api.operations.bus
local calls = require("holt.api.call")
local core = require("holt.core")
local emit_rules = require("holt.api.emit_rules")
local errors = require("holt.errors")
local json = require("holt.json")
local places = require("holt.api.places")
local schema = require("holt.api.schema")
local trace = require("holt.trace")

local fail = calls.fail
local VALUES_MAX = core.constants.limit.values
local SUBJECT = schema.text("Words with dots between them, such as order.new.", 255)

---@param subject string
---@param is_pattern boolean
local function check_subject(subject, is_pattern)
  local problem = core.subject_problem(subject, is_pattern)
  if problem then
    fail("invalid", "%s", problem)
  end
end

---What the codec of a subject raises is the caller's mistake.
---@param ok boolean
---@param ... any
---@return any ...
local function encoded(ok, ...)
  if ok then
    return ...
  elseif type(...) == "string" then
    fail("codec", "%s", ((...):gsub("^[^\n]-%.lua:%d+: ", "")))
  end
  error((...), 0)
end

---Emit or call. The shell gets errors as a script does.
---@param call holt.api.Call
---@param method function
---@param subject string
---@param ... any
---@return any ...
local function send(call, method, subject, ...)
  if call.caller.is_shell then
    return method(call.node, subject, ...)
  end
  check_subject(subject, false)
  return encoded(pcall(method, call.node, subject, ...))
end

---The error of a call, for a program. One that the handler has returned says that the handler has run, and has no status that asks for a
---repeat.
---@param err holt.Error|table
---@return holt.Error
local function for_program(err)
  if errors.is_marked(err) and not err.may_have_run then
    return err
  end
  local status = err.http_status or places.STATUSES[err.code]
  if not status or status == 503 then
    status = 502
  end
  return errors.new(err.code, err.message, { may_have_run = true, http_status = status })
end

---@type table<string, table>
return {
  event_emit = {
    route = "POST /v1/events/{subject}", rights = { subject = "emit" }, errors = { "codec", "schema", "buffer_full" },
    audit = "never",
    summary = "Emit an event. The handlers of the node that takes the request receive it too.",
    request = schema.object({ subject = SUBJECT, values = schema.list("The arguments of the event.", {}, 0, VALUES_MAX) }, "subject"),
    answer = schema.object({}),
    run = function(call, request)
      if not call.caller.is_shell then -- The control socket checks the events of holt emit itself.
        check_subject(request.subject, false)
        emit_rules.check(call.node, request.subject, true)
      end
      local import = trace.is_on and require("holt.trace.bus").import or core.node_import
      local method = call.caller.is_shell and call.node.emit or import -- the shell emits as the node's script does
      local ok, err = send(call, method, request.subject, calls.unpack(request.values))
      if not ok and (call.caller.is_shell or err.code ~= "stalled") then -- a stalled peer is told by a gap
        error(err, 0)
      end
      return {}
    end,
  },
  event_subscribe = {
    route = "GET /v1/events/{subject}", rights = { subject = "hear" }, errors = { "limit" },
    audit = "never",
    summary = "Follow events from now on, as server-sent events. A slow client gets a `gap` with the number of missed events.",
    request = schema.object({ subject = schema.text("A pattern: * is one word, > one or more at the end.", 255) }, "subject"),
    answer = schema.object({ subject = SUBJECT, origin = schema.text("The node that emitted it."),
      values = schema.list("Its arguments.", {}), gap = schema.integer("Instead of the other fields: the number of missed events.") }),
    run = function(_, request)
      check_subject(request.subject, true)
      return {}
    end,
    feed = function(call, request, stream)
      local events = assert(require("holt.http.bridge")(call.node, { hear = request.subject }))
      function events.is_wanted(subject)
        return not subject:find("^_holt%.") and call:may("subject", subject)
      end
      events:feed(stream, function() stream:send({}, { event = "ready" }) end)
    end,
  },
  call_send = {
    route = "POST /v1/calls/{subject}", rights = { subject = "call" },
    errors = { "codec", "schema", "buffer_full", "no_responder", "remote_error", "unreachable" },
    audit = "never",
    summary = "Call the nearest node that serves a subject.",
    request = schema.object({ subject = SUBJECT, value = { description = "What its handler gets." },
      timeout = schema.seconds("Seconds. Default: the node's request_timeout.", 0.001, 20) }, "subject"),
    answer = schema.object({ values = schema.list("What the handler returns.", {}) }, "values"),
    run = function(call, request)
      local results = table.pack(send(call, call.node.call, request.subject, request.value, { timeout = request.timeout }))
      if results[1] == nil and errors.is(results[2]) then
        error(call.caller.is_shell and results[2] or for_program(results[2]), 0)
      end
      local values = json.array({})
      for i = 1, results.n do
        values[i] = results[i] == nil and json.null or results[i]
      end
      return { values = values }
    end,
  },
}
