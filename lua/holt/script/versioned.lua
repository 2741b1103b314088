--- A value that each run of the script brings anew, such as a schema, inside something that outlives the runs.
--
-- - A run that prepares sees its own value, while all other code sees the current one.
-- - The run becomes active: its value is the current one. The former value is at hand until the former run has ended.
-- - The run is refused: nothing has changed.
-- @module holt.script.versioned
local scope = require("holt.script.scope")

local M = {}

---@class holt.Versioned
---@field private value any
---@field private proposed? { run: holt.Scope, value: any }
---@field private replaced? { run: holt.Scope|nil, value: any }
local Versioned = {}
Versioned.__index = Versioned

local CHANGE = scope.kind({
  name = "codec",
  is_passive = true,
  start = function(change)
    change.commit()
  end,
})

---Call `commit` when the run of the calling code becomes active; at once if that run is not preparing.
---@param commit fun()
function M.when_active(commit)
  local run = scope.current()
  if run and run.state == "preparing" then
    scope.add(CHANGE, { commit = commit })
  else
    commit()
  end
end

---@param value any
---@return holt.Versioned
function M.new(value)
  return setmetatable({ value = value }, Versioned)
end

---The value for the calling code.
---@return any
function Versioned:get()
  local proposed = self.proposed
  if proposed and proposed.run == scope.current_run() then
    return proposed.value
  end
  return self.value
end

---The value of the former run while that run finishes its work; else nil.
---@return any
function Versioned:former()
  local replaced = self.replaced
  if replaced and replaced.run and replaced.run.state == "draining" then
    return replaced.value
  end
  return nil
end

---Give the run of the calling code another value.
---@param value any
function Versioned:set(value)
  local run, former_run = scope.current_run(), scope.latest
  self.proposed = run and { run = run, value = value }
  M.when_active(function()
    self.replaced = { run = former_run, value = self.value }
    self.value, self.proposed = value, nil
  end)
end

return M
