--- The links between the nodes of a spec, as the spec sees them: doors, cuts, delays and bandwidth. The bytes go through a process of
-- their own, which runs lua/holt/test/network.lua.
-- @module holt.test.links
local folder = require("holt.test.folder")
local lists = require("holt.util.lists")
local literal = require("holt.test.literal")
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

-- Run a method of the network.
local function ask(method, ...)
  if network and network:is_running() then
    return network:eval(("return network:%s(%s)"):format(method, literal.list(...)))
  end
end

---@class holt.test.Door
---@field address string Where others dial the node.
---@field private name string
local Door = {}
Door.__index = Door

---A new way to the node `name`. Connections wait until it opens.
---@param name string
---@return holt.test.Door
function M.door(name)
  if not (network and network:is_running()) then
    network = node.launch({ name = "network", script = folder.write(".network.lua", SCRIPT), control = folder.path() .. "/.network",
      program = program.own })
    network.is_hidden = true
    network:wait_start()
  end
  return setmetatable({ name = name, address = ask("door", name, ports.address()) }, Door)
end

---The node listens at `target` now.
---@param target string
function Door:open(target)
  ask("aim", self.name, target)
end

---The node is about to start: connections wait for it.
function Door:expect()
  ask("aim", self.name, "expected")
end

---Say which process the node is, for links that are encrypted.
---@param pid integer
function Door:belongs_to(pid)
  ask("know", self.name, pid)
end

---The node has ended: connections are refused.
function Door:close()
  ask("aim", self.name)
end

---Cut the links between the nodes of two lists; "*" stands for all.
---@param from string[]
---@param to string[]
---@param is_silent boolean Bytes are held up; else connections end.
function M.cut(from, to, is_silent)
  ask("cut", from, to, { is_hard = not is_silent })
end

---@param from string[]
---@param to string[]
function M.heal(from, to)
  ask("heal", from, to)
end

---@param from string[]
---@param to string[]
---@param seconds number
function M.delay(from, to, seconds)
  ask("delay", from, to, seconds)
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

---@param from string[]
---@param to string[]
---@param rate integer
function M.throttle(from, to, rate)
  ask("throttle", from, to, rate)
end

---@param from string
---@param to? string Without it: the uplink of `from`.
---@param rate integer
function M.throttle_way(from, to, rate)
  ask("throttle_way", from, to or false, rate)
end

---@param from string
---@param to string
---@return integer bytes
function M.bytes(from, to)
  return ask("bytes", from, to) or 0
end

---The ways between nodes on which no bytes pass.
---@param by_name table<string, any>
---@return table<string, true> cuts By "from to".
function M.cuts(by_name)
  return lists.set(ask("cut_ways", lists.keys(by_name)) or {})
end

return M
