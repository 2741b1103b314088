--- holt.mark: names a path of a script, so that a simulation can tell whether it was taken.
-- @module holt.script.marks
local arguments = require("holt.util.arguments")

local M = {}

---Set within the nodes of a simulation.
---@type nil|fun(name: string)
M.on_mark = nil

---@param name string
function M.mark(name)
  arguments.string("holt.mark", "name", name)
  if M.on_mark then
    M.on_mark(name)
  end
end

return M
