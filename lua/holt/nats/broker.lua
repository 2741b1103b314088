--- A NATS client as `node:bridge` sees it. The header `Holt-Origin` names the node that has exported a message.
-- @module holt.nats.broker
local config = require("holt.nats.config")
local requests = require("holt.nats.requests")
local subscription = require("holt.nats.subscription")

local M = {}

local ORIGIN = "Holt-Origin"
local HEADER_BYTES = 64

---@type holt.Syntax
local SYNTAX = { separator = ".", any = "*", rest = ">", problem = config.subject_problem }

local RULES = {
  import_requests = { "string|table", is_route = true },
  export_requests = { "string|table", is_route = true },
  concurrency = { "integer", min = 1 },
}

---@param client table
---@return holt.Broker
function M.of(client)
  local line = client.connection
  return {
    kind = "nats",
    name = line.config.name,
    syntax = SYNTAX,
    has_origin = true,
    rules = RULES,
    uncovered = "the imported pattern does not cover it; push consumers of JetStream are not supported",
    subscribe = function(filter, deliver, intake)
      return subscription.open("node:bridge", client, filter, deliver, { queue = intake.options.group, bare_header = ORIGIN }, intake.node)
    end,
    publish = function(subject, payload, origin)
      if client.is_closed then
        return nil, line:error("closed", "the client is closed")
      end
      local size = #payload + HEADER_BYTES
      if line.bytes >= line.config.buffer_bytes or size > line.max_bytes then
        local ok, err = line:admit(size)
        if not ok then
          return nil, err
        end
      end
      return line:put(subject, payload, nil, ORIGIN, origin) and true
    end,
    attach = function(bridge, given)
      return requests.attach(client, bridge, given)
    end,
  }
end

return M
