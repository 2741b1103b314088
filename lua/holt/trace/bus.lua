--- The spans of events, calls and shared emitters. The runtime sends the current context with each of them.
-- @module holt.trace.bus
local context = require("holt.trace.context")
local core = require("holt.core")
local options = require("holt.util.options")
local trace = require("holt.trace")

local M = {}

local enter, current = trace.enter, trace.current

local OWN_SUBJECT = "^_holt%."

---@param bytes any From another node.
---@return string|nil context
function M.checked(bytes)
  return context.is_valid(bytes) and bytes or nil
end

---@param operation string
---@param kind "send"|"process"
---@param destination string
---@return table
local function messaging(operation, kind, destination)
  return {
    ["messaging.system"] = "holt",
    ["messaging.operation.name"] = operation,
    ["messaging.operation.type"] = kind,
    ["messaging.destination.name"] = destination,
  }
end

--- Events --------------------------------------------------------------------------------------------------------------

---@type holt.SpanDescriber
local function describe_emit(subject)
  return "emit " .. subject, "producer", messaging("emit", "send", subject)
end

---@type holt.SpanDescriber
local function describe_event(pattern, group)
  local event = assert(core.event())
  local attributes = messaging("process", "process", event.subject)
  attributes["messaging.message.id"], attributes["holt.origin"] = event.id, event.origin
  if pattern ~= event.subject then
    attributes["messaging.destination.template"] = pattern
  end
  if group ~= "" then
    attributes["messaging.consumer.group.name"] = group
  end
  return "process " .. pattern, "consumer", attributes
end

---@param send function
---@return function
local function in_producer_span(send)
  return function(node, subject, ...)
    if type(subject) ~= "string" or subject:find(OWN_SUBJECT) then
      return options.pass(send, node, subject, ...)
    end
    local span <close> = enter(current(), describe_emit, subject)
    return span:pass(options.pass(send, node, subject, ...))
  end
end

M.emit = in_producer_span(core.node_emit)
M.import = in_producer_span(core.node_import)

--- Calls ---------------------------------------------------------------------------------------------------------------

---@type holt.SpanDescriber
function M.describe_call(subject)
  return subject, "client", { ["rpc.system"] = "holt", ["rpc.method"] = subject }
end

---@type holt.SpanDescriber
local function describe_request()
  local request = assert(core.event())
  return request.subject, "server", { ["rpc.system"] = "holt", ["rpc.method"] = request.subject, ["holt.origin"] = request.origin }
end

--- Emitters ------------------------------------------------------------------------------------------------------------

---@param operation string
---@param kind "send"|"process"
---@param emitter string
---@param event string
---@return string name
---@return table attributes
local function describe_on_emitter(operation, kind, emitter, event)
  local attributes = messaging(operation, kind, emitter)
  attributes["holt.event"] = event
  return operation .. " " .. emitter, attributes
end

---@type holt.SpanDescriber
local function describe_sending(method, emitter, event)
  local name, attributes = describe_on_emitter(method, "send", emitter, event)
  return name, "producer", attributes
end

---@type holt.SpanDescriber
local function describe_subscriber(subscriber)
  local name, attributes = describe_on_emitter("process", "process", subscriber.emitter.name, subscriber.event)
  return name, "consumer", attributes
end

---@param by_node table<string, any>|nil
---@return any err That of the first node by name.
local function first_error(by_node)
  local first
  for name in pairs(by_node or {}) do
    if not first or name < first then
      first = name
    end
  end
  return by_node and by_node[first]
end

-- A `publish` also fails if a node is silent, or if a subscriber has failed.
---@param span holt.InnerSpan
---@param ... any The results of `publish` or `notify`.
---@return any ...
local function conclude_sending(span, ...)
  local _, _, silences, failures = ...
  local err = span.is_sampled and (first_error(silences) or first_error(failures))
  if err then
    span:fail(err)
  end
  return span:pass(...)
end

---@param method "publish"|"notify"
---@param send function That method of an emitter.
---@return function
function M.sending(method, send)
  return function(emitter, event, ...)
    local name = type(emitter) == "table" and emitter.name
    if type(name) ~= "string" or type(event) ~= "string" then
      return options.pass(send, emitter, event, ...)
    end
    local span <close> = enter(current(), describe_sending, method, name, event)
    return conclude_sending(span, options.pass(send, emitter, event, ...))
  end
end

---The contexts of a batch, as the context of its call: for each event a length (2), and so many bytes.
---@param contexts table<integer, string> By the number of the event.
---@param count integer
---@return string
function M.pack_contexts(contexts, count)
  local parts = {}
  for number = 1, count do
    parts[number] = string.pack("<s2", contexts[number] or "")
  end
  return table.concat(parts)
end

---The reverse. The bytes come from another node, and each context is checked when its subscriber begins.
---@param bytes string
---@param count integer
---@return table<integer, string> contexts By the number of the event.
function M.unpack_contexts(bytes, count)
  local contexts, at = {}, 1
  while #contexts < count and at < #bytes do
    local size = string.unpack("<I2", bytes, at)
    table.insert(contexts, bytes:sub(at + 2, at + 1 + size))
    at = at + 2 + size
  end
  return contexts
end

--- Handlers ------------------------------------------------------------------------------------------------------------

---For `core.trace_handlers`. The runtime has checked `parent`. `run` decodes the values and calls the handler.
M.wrappers = {}

function M.wrappers.event(parent, run, node, delivery, pattern, group)
  local span <close> = enter(parent, describe_event, pattern, group)
  return span:pass(run(node, delivery))
end

function M.wrappers.request(parent, run, request)
  local span <close> = enter(parent, describe_request)
  return span:pass(run(request))
end

function M.wrappers.subscriber(parent, run, call, subscriber)
  local span <close> = enter(parent, describe_subscriber, subscriber)
  return span:pass(run(call))
end

return M
