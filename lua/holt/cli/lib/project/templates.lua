--- The files that `holt new` writes. PROJECT stands for the name of the folder.
-- @module holt.cli.lib.project.templates

local NODE = [[
-- What each node of PROJECT does.
local holt = require "holt"

local node = holt.node {}

node:on("greet", function(text)
  print(("%s says: %s"):format(holt.event().origin, text))
end)

node.events:on("peer_connected", function(peer)
  node:emit("greet", "hello, " .. peer.name)
end)
]]

local TOPOLOGY = [[
-- The nodes of PROJECT, and which connects to which.
return {
  script = "node.lua",
  base_port = 7001,
  nodes = { "ada", { name = "bob", connect = { "ada" } } },
}
]]

local SPEC = [[
local test = require "holt.test"

describe("a greeting", function()
  it("reaches the other node", function()
    local nodes = test.up "topology.lua"
    nodes.ada:emit("greet", "good morning")
    nodes.bob:wait_output("ada says: good morning")
  end)
end)
]]

local BUSTED = [[
-- The settings of busted, for `holt test` and for plain `busted`.
return {
  _all = {
    lua = _VERSION ~= "Lua 5.4" and "lua5.4" or nil,
    helper = "spec/holt_helper.lua",
  },
}
]]

local HELPER = [[
-- busted runs this before the specs.
if not pcall(require, "holt.core") then
  io.stderr:write("busted cannot load holt: run `holt test`, or set LUA_CPATH='DIR/?.so;;' for the DIR that has holt/core.so\n")
  os.exit(2)
end

-- Specs wait until the script of each node has started, and may name only nodes that exist.
require("holt.test").pedantic()
]]

local README = [[
# PROJECT

Nodes that greet each other, written for holt.

    holt test                run the specs in spec/
    holt up topology.lua     run all nodes, until Ctrl-C

`node.lua` is what a node does, `topology.lua` which nodes there are.
]]

local GITIGNORE = [[
# Private keys and other secrets
/keys/
*.keys
authority.key
*.secret
/tokens

# The nodes' data directories
/data/

# Python's bytecode
__pycache__/
]]

return {
  gitignore = { path = ".gitignore", text = GITIGNORE },
  project = {
    { path = "README.md", text = README },
    { path = "node.lua", text = NODE },
    { path = "topology.lua", text = TOPOLOGY },
    { path = "spec/node_spec.lua", text = SPEC },
  },
  busted = {
    { path = ".busted", text = BUSTED },
    { path = "spec/holt_helper.lua", text = HELPER },
  },
}
