--- What the stand-ins for MQTT and NATS share: the messages that the spec publishes and sees.
-- @module holt.test.sim.outside.broker
local json = require("holt.json")
local options = require("holt.util.options")
local waiting = require("holt.test.waiting")

local M = {}

local ANY = { "any" }
local PUBLISH_RULES = { qos = ANY, retain = ANY, headers = ANY }

---@param given any
---@return { qos?: integer, retain?: boolean, headers?: table }
function M.publish_options(given)
  return options.check_trailing("stand_in:publish", given, PUBLISH_RULES)
end

---Check what the spec publishes.
---@param topic any
---@param payload any A table becomes JSON.
---@return string payload
function M.payload_of(topic, payload)
  if type(topic) ~= "string" or payload == nil then
    waiting.fail(("publish takes a topic and a payload, got %s and %s"):format(type(topic), type(payload)))
  end
  return type(payload) == "table" and assert(json.encode(payload)) or tostring(payload)
end

---A node has published: the spec's list and its function get the message.
---@param line holt.test.sim.ServedLine
---@param message holt.StandInMessage
---@return any ... What the function returns.
function M.show(line, message)
  message.node = line.node.name
  table.insert(line.service.face.messages, message)
  return line.service.f and line.service.f(message)
end

return M
