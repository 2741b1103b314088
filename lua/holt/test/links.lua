--- The links between the nodes of a spec, as the spec sees them: doors, cuts, delays and bandwidth. The bytes go through a process of
-- their own, which runs lua/holt/test/network.lua.
-- @module holt.test.links
local folder = require("holt.test.folder")
local literal = require("holt.util.literal")
local node = require("holt.test.node")
local ports = require("holt.test.ports")
local program = require("holt.test.program")
local waiting = require("holt.test.waiting")

local M = {}

local SCRIPT = [[
network = require("holt.test.network").new()
node = require("holt").node { transport = "memory" }
]]

---@type holt.test.Node|nil
local network
local socket_count = 0

---Run a method of holt.test.Network, if a node has needed the network.
---@param timeout number|nil
---@param method string
---@param ... any
---@return any
function M.ask_within(timeout, method, ...)
  if network and network:is_running() then
    return network:eval(("return network:%s(%s)"):format(method, literal.list(...)), timeout)
  end
end

---As `ask_within`, with the kit's default time-out.
---@param method string
---@param ... any
---@return any
function M.ask(method, ...)
  return M.ask_within(nil, method, ...)
end

---@class holt.test.Door
---@field address string Where others dial the node.
---@field private name string
local Door = {}
Door.__index = Door

---An address that is the spec's own.
---@param is_unix? boolean
---@return string
function M.free_address(is_unix)
  if not is_unix then
    return ports.address()
  end
  socket_count = socket_count + 1
  return ("unix:%s/.link%d"):format(folder.sockets(), socket_count)
end

---A new way to the node `name`. Connections wait until it opens.
---@param name string
---@param is_unix? boolean
---@return holt.test.Door
function M.door(name, is_unix)
  if not (network and network:is_running()) then
    network = node.launch({ name = "network", script = folder.write(".network.lua", SCRIPT), control = folder.sockets() .. "/.network",
      program = program.own })
    network.is_hidden = true
    network:wait_start()
  end
  return setmetatable({ name = name, address = M.ask("door", name, M.free_address(is_unix)) }, Door)
end

---The node listens at `target` now.
---@param target string
function Door:open(target)
  M.ask("aim", self.name, target)
end

---The node is about to start: connections wait for it.
function Door:expect()
  M.ask("expect", self.name)
end

---Say which process the node is, for links that are encrypted.
---@param pid integer
function Door:belongs_to(pid)
  M.ask("know", self.name, pid)
end

---The node has ended: connections are refused.
function Door:close()
  M.ask("aim", self.name)
end

---Check a bandwidth that a spec has given.
---@param rate any
---@return integer rate Bytes a second; 0: no limit.
function M.rate(rate)
  if type(rate) ~= "number" or not (rate == 0 or rate >= 1000 and rate <= 1e12) then
    waiting.fail(("expected bytes a second, from 1000 to 1e12, or 0 for no limit; got %s"):format(tostring(rate)))
  end
  return math.floor(rate)
end

return M
