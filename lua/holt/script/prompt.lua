--- Tells the code of `holt eval`, the REPL and the test kit's `eval` from that of the script.
-- @module holt.script.prompt
local core = require("holt.core")
local nodes = require("holt.script.nodes")
local options = require("holt.util.options")

local M = {}

---Lua's `load`, for modules that are required after a script may have set a global of this name.
M.load = load

local sources = {} ---@type table<string, true> The chunk names of the code that prompts have run.

local function results(...)
  return ...
end

---Wait until each member of this process has passed a barrier, so that the code of a prompt sees all acknowledged writes.
function M.catch_up()
  for _, node in ipairs(nodes.all()) do
    core.hold_outside_input(node)
  end
end

---Call a function that a prompt has sent.
---@param f function
---@param ... any
---@return any ...
function M.call(f, ...)
  if not options.is_own(f) then
    sources[debug.getinfo(f, "S").source] = true
  end
  return results(f(...)) -- No tail call: `is_calling` looks for this frame.
end

---Whether the running code was called by a prompt, or by a function that a prompt has defined.
---@return boolean
function M.is_calling()
  if not next(sources) then
    return false
  end
  for level = 2, math.maxinteger do
    local frame = debug.getinfo(level, "Sf")
    if not frame then
      break
    elseif frame.func == M.call or sources[frame.source] then
      return true
    end
  end
  return false
end

return M
