--- Echoes: how a bridge recognises a message that its own side has exported.
-- @module holt.connector.echoes
local core = require("holt.core")

local M = {}

local GRAPH_AGE = 0.01 -- seconds for which a look at the graph stands
local KEPT_MAX, KEPT_SECONDS = 100000, 60 -- of each of two generations

---Whether an origin, the boot of the exporting node, is this node or one of its graph.
---@param node holt.Node
---@return fun(origin: string): boolean
function M.by_origin(node)
  local known, count, looked = { [node.boot] = true }, 0, -math.huge
  local function note(boot)
    known[boot], count = true, count + (known[boot] and 0 or 1)
  end
  return function(origin)
    if not known[origin] and core.now() >= looked + GRAPH_AGE then
      if count > KEPT_MAX then
        known, count = { [node.boot] = true }, 0
      end
      for boot, neighbours in pairs(core.probe_graph(node)) do
        note(("%016x"):format(boot))
        for _, neighbour in ipairs(neighbours) do
          note(("%016x"):format(neighbour))
        end
      end
      for _, peer in ipairs(core.node_peers(node)) do -- events cross a new link before the graph has it
        note(peer.boot or node.boot)
      end
      looked = core.now()
    end
    return known[origin] == true
  end
end

---For a protocol whose messages carry no origin: the messages that were exported and have not come back.
---@class holt.EchoMemory
---@field private young table<string, integer>
---@field private old table<string, integer>
---@field private count integer Of `young`.
---@field private since number
local Memory = {}
Memory.__index = Memory

---@return holt.EchoMemory
function M.memory()
  return setmetatable({ young = {}, old = {}, count = 0, since = core.now() }, Memory)
end

---@private
---@param topic string
---@param payload string
---@return string key
function Memory:age_and_key(topic, payload)
  local age = core.now() - self.since
  if self.count >= KEPT_MAX or age >= KEPT_SECONDS then
    self.old, self.young, self.count, self.since = age < 2 * KEPT_SECONDS and self.young or {}, {}, 0, core.now()
  end
  return string.pack("I4I4", core.checksum(0, payload), #payload) .. topic
end

---@param topic string
---@param payload string
function Memory:add(topic, payload)
  local key = self:age_and_key(topic, payload)
  self.young[key], self.count = (self.young[key] or 0) + 1, self.count + 1
end

---Forget one such message.
---@param topic string
---@param payload string
---@return boolean was_known
function Memory:take(topic, payload)
  local key = self:age_and_key(topic, payload)
  local counts = self.old[key] and self.old or self.young
  local count = counts[key]
  counts[key] = count and count > 1 and count - 1 or nil
  return count ~= nil
end

return M
