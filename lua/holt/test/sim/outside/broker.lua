--- What the stand-ins for MQTT and NATS share: filters, and the messages that the spec sees.
-- @module holt.test.sim.outside.broker
local json = require("holt.json")
local waiting = require("holt.test.waiting")

local M = {}

---Whether a topic matches a filter.
---@param filter string
---@param topic string
---@param syntax string Three characters: the separator, the wildcard for one level, and that for all further ones.
---@return boolean
function M.matches(filter, topic, syntax)
  local separator, one, rest = syntax:match("(.)(.)(.)")
  local pattern = "(.-)%" .. separator
  local levels = (topic .. separator):gmatch(pattern)
  for wanted in (filter .. separator):gmatch(pattern) do
    local level = levels()
    if wanted == rest then
      return level ~= nil or rest == "#" -- in MQTT it also matches the parent
    elseif not level or wanted ~= one and wanted ~= level then
      return false
    end
  end
  return levels() == nil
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
