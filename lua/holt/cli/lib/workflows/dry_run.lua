--- Runs the top level of a script apart from its cluster, to learn what it declares. The process is good for nothing else afterwards.
--
-- - Each node of the script is the only member of an empty cluster in memory.
-- - The script never becomes active, so no worker, handler, timer or schedule begins.
-- - Its servers get free ports on the loopback interface, because the running node may have the real ones.
-- @module holt.cli.lib.workflows.dry_run
local config = require("holt.node.config")
local core = require("holt.core")
local holt = require("holt")
local loader = require("holt.script.loader")
local nodes = require("holt.node")
local reload = require("holt.script.reload")

local M = {}

local FREE_PORT = "127.0.0.1:0"

---@param given table
---@return table
local function isolated(given)
  return { name = given.name, codecs = given.codecs, handler_warning = 0, data = false, cluster = { members = 1 } }
end

local function divert_sockets()
  local listen, node_listen, node_connect, udp = core.listen, core.node_listen, core.node_connect, core.udp
  local mute = assert(listen(FREE_PORT)) -- It never accepts a connection.
  rawset(core, "listen", function() return listen(FREE_PORT) end)
  rawset(core, "node_listen", function(node) return node_listen(node, FREE_PORT) end)
  rawset(core, "node_connect", function(node) return node_connect(node, mute:address()) end)
  rawset(core, "udp", function(address, is_connected) return udp(is_connected and address or FREE_PORT, is_connected) end)
end

---@param chunk function
---@param path string
---@param arguments string[]
---@return boolean|nil ok
---@return holt.Error? err
function M.run(chunk, path, arguments)
  config.take()
  local made = {}
  nodes.adjust = isolated
  function nodes.on_new(node)
    table.insert(made, node)
  end
  divert_sockets()
  for _, module in ipairs({ holt, os }) do -- The script's exit code must not pass for that of the verb.
    rawset(module, "exit", function() error("the script ends the process, which is not allowed during a check", 2) end)
  end
  loader.look_beside(path)
  reload.set_arg(path, arguments)
  local ok, err = reload.prepare_only(chunk, path, arguments)
  for _, node in ipairs(made) do
    node:disconnect() -- It would warn that its peer does not answer.
  end
  return ok, err
end

return M
