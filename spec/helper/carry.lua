--- Nodes with data, and the verbs that carry it away: export, import, backup, restore.
local nodes = require("holt.test")
local timers = require("spec.helper.timers")

local M = {}

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "carry", members = 1, ]] .. timers.ELECTION .. [[, SETTINGS } }
]]

---A cluster of one member that is ready.
---@param name string
---@param folder? string
---@param settings? string More settings of the cluster, as Lua.
function M.start(name, folder, settings)
  local node = nodes.start({ name = name, script = SCRIPT:gsub("SETTINGS", settings or ""), flags = folder and { "--data=" .. folder } })
  node:eval("assert(node:ready(20))")
  return node
end

---Run holt: its exit code, its output, and what it said.
function M.holt(...)
  local program = nodes.holt(...)
  local code = program:wait()
  return code, program:output("stdout"), program:output("stderr")
end

---The same for a verb that asks a node.
function M.on(node, verb, ...)
  return M.holt(verb, "--control=" .. node.control, ...)
end

---The output and the words of a run that must have succeeded.
function M.must(code, out, said)
  assert(code == 0, said)
  return out, said
end

return M
