--- Requests across a bridge to NATS.
--
-- - Import: a request of NATS becomes a `node:call`. An error goes back in the headers that services of NATS use.
-- - Export: this node serves the subject, and asks NATS. The header `Holt-Timeout` carries the milliseconds that the caller has left.
-- - No loops: a request that a node of this graph has exported is not imported, nor is one for a subject that this node exports.
-- @module holt.nats.requests
local arguments = require("holt.util.arguments")
local bridges = require("holt.connector.bridge")
local config = require("holt.nats.config")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local defer = require("holt.util.defer")
local echoes = require("holt.connector.echoes")
local errors = require("holt.errors")
local handlers = require("holt.script.handlers")
local mapping = require("holt.connector.mapping")
local message = require("holt.nats.message")
local show = require("holt.util.show")
local subscription = require("holt.nats.subscription")

local M = {}

local GROUP = "holt" -- a request runs once, however many nodes import it
local TEXT_MAX, TIMEOUT_MAX = 500, 3600
local STATUS = { codec = "400", invalid = "400", no_responder = "503", timeout = "504" }

---The bridges that export a subject, by node and subject. A bridge that has closed does not count.
---@type table<holt.Node, table<string, table<holt.OpenBridge, true>>>
local exported = setmetatable({}, { __mode = "k" })

---@param node holt.Node
---@param subject? string
---@return boolean
local function is_exported(node, subject)
  for bridge in pairs((exported[node] or {})[subject] or {}) do
    if not bridge.is_closed then
      return true
    end
  end
  return false
end

--- Import --------------------------------------------------------------------------------------------------------------

---@param request holt.NatsMessage
---@param err holt.Error
---@return true|nil ok
---@return holt.Error? err
local function respond_error(request, err)
  local code = err.code == "no_responder" and err.may_have_run and "unreachable" or err.code
  local text = show.cut(err.remote and err.remote.message or err.message, TEXT_MAX):gsub("%c", " ")
  local headers = { ["Nats-Service-Error"] = text:find("%S") and text or code, ["Nats-Service-Error-Code"] = STATUS[code] or "500" }
  if code == "no_responder" then
    headers.Status = "503" -- clients of NATS report this as "no responders"
  end
  return request:respond("", { headers = headers })
end

---@param bridge holt.OpenBridge
---@param subject string
---@param request holt.NatsMessage
---@return string|nil payload
---@return holt.Error? err
local function call(bridge, subject, request)
  local value, why = bridge.codec.decode(request.payload)
  if value == nil and why then
    return errors.fail("codec", errors.is(why) and why.message or tostring(why))
  end
  local left = tonumber(message.header(request.headers, "Holt-Timeout") or "")
  local limit = left and left >= 0 and { timeout = math.min(left / 1000, TIMEOUT_MAX) } or nil
  local ok, result, err = pcall(bridge.node.call, bridge.node, subject, value, limit)
  if not ok then
    return nil, errors.is(result) and result or errors.new("codec", errors.text(result))
  elseif not result and err ~= nil then
    return nil, errors.is(err) and err or errors.new("remote_error", errors.text(err))
  end
  local payload, problem = bridge.codec.encode(result)
  if type(payload) ~= "string" then
    return errors.fail("internal", "the reply cannot be encoded: " .. tostring(problem))
  end
  return payload
end

---Count a message that is no request as dropped, unless it becomes an event. It may be meant for other subscribers, so the log is silent.
---@param bridge holt.OpenBridge
---@param subject string
local function count_plain_message(bridge, subject)
  for _, import in ipairs(bridge.imports) do
    if import:translate(subject) then
      return
    end
  end
  bridge.counts.dropped = bridge.counts.dropped + 1
  bridge.stats.dropped = bridge.stats.dropped + 1
end

---@param bridge holt.OpenBridge
---@param import holt.Mapping
---@return fun(payload: string, request: holt.NatsMessage)
local function importer(bridge, import)
  local is_ours = echoes.by_origin(bridge.node)
  return function(_, request)
    local subject, problem = import:translate(request.subject)
    local origin = message.header(request.headers, "Holt-Origin")
    if message.is_status(request.payload, request.headers) then
      return
    elseif not subject and not problem then -- A reply would acknowledge it to its consumer.
      return bridge:drop("invalid", "the message of topic", request.subject, bridge.broker.uncovered)
    elseif not request.reply or config.subject_problem(request.reply) then
      if not (origin and is_ours(origin)) then
        count_plain_message(bridge, request.subject)
      end
      return
    elseif (origin and is_ours(origin)) or is_exported(bridge.node, subject) then
      bridge.counts.echoes = bridge.counts.echoes + 1
      return
    end
    local payload, err, ok = nil, errors.new("invalid", problem or ""), nil ---@type string?, holt.Error?, boolean?
    if subject then
      bridge.counts.imported = bridge.counts.imported + 1
      payload, err = call(bridge, subject, request)
    end
    if payload then
      ok, err = request:respond(payload)
    end
    if not ok then
      ok, err = respond_error(request, assert(err))
    end
    if not ok then
      bridge:drop(assert(err).code, "the reply to", request.subject, err)
    end
  end
end

--- Export --------------------------------------------------------------------------------------------------------------

---@param client holt.Nats
---@param bridge holt.OpenBridge
---@param subject string Of NATS.
---@return fun(request: any): any
local function exporter(client, bridge, subject)
  return function(request)
    local payload, why = bridge.codec.encode(request)
    if type(payload) ~= "string" then
      error(errors.new("codec", "the request cannot be encoded: " .. tostring(why)), 0)
    end
    local left = math.min(core.event().left, TIMEOUT_MAX)
    bridge.counts.exported = bridge.counts.exported + 1
    local text, err = client:request(subject, payload,
      { timeout = left, headers = { ["Holt-Origin"] = echoes.origin(bridge.node), ["Holt-Timeout"] = tostring(math.ceil(left * 1000)) } })
    if not text then -- the first is a mark for node:call, which returns it as no_responder
      error(err.code == "no_responder" and { code = "no_responder_outside", message = err.message } or err, 0)
    end
    local value, problem = bridge.codec.decode(text)
    if value == nil and problem then
      error(errors.new("codec", "the reply cannot be decoded: " .. tostring(problem)), 0)
    end
    return value
  end
end

---Set up the options `import_requests` and `export_requests` of a bridge. Misuse raises at the script's line.
---@param client holt.Nats
---@param bridge holt.OpenBridge
---@param given table
---@return true|nil ok
---@return holt.Error? err
function M.attach(client, bridge, given)
  local node, syntax, concurrency = bridge.node, bridge.broker.syntax, given.concurrency or defaults.bridge.concurrency
  local closing <close> = defer(bridge.close, bridge)
  local imports = bridges.mappings("import_requests", given.import_requests, syntax, mapping.SUBJECTS)
  for _, export in ipairs(bridges.mappings("export_requests", given.export_requests, mapping.SUBJECTS, syntax)) do
    if core.subject_problem(export.from, false) then
      arguments.refuse("node:bridge", "option 'export_requests' needs exact subjects, as node:serve does; %q has a wildcard", export.from)
    end
    local served, err = handlers.serve(node, export.from, exporter(client, bridge, assert(export:translate(export.from))), concurrency)
    if not served then
      return nil, err
    end
    exported[node] = exported[node] or {}
    exported[node][export.from] = exported[node][export.from] or setmetatable({}, { __mode = "k" })
    exported[node][export.from][bridge] = true
    table.insert(bridge.parts, { close = function() handlers.unserve(node, served) end })
  end
  for _, import in ipairs(imports) do
    local made, err = subscription.open("node:bridge", client, import.from, importer(bridge, import),
      { queue = given.group or GROUP, concurrency = concurrency }, node)
    if not made then
      return nil, err
    end
    table.insert(bridge.parts, made)
  end
  closing:dismiss()
  return true
end

return M
