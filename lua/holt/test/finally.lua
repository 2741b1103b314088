--- busted's `finally` for code that a spec runs many times, such as a scenario. busted itself keeps only the last function of a spec.
-- @module holt.test.finally
local M = {}

local globals = {} ---@type table<string, any> What busted has defined for the latest spec.

---@param spec table The element of busted that starts now.
function M.enter(spec)
  globals = spec.env or {}
end

---Call `f(...)` as `pcall` does, and capture the last function that it gives to `finally`. The caller must run that.
---@param f function
---@param ... any
---@return function|nil finalizer
---@return boolean ok
---@return any raised
function M.capture(f, ...)
  local outer = globals.finally
  local finalizer
  function globals.finally(given)
    finalizer = given
  end
  local ok, raised = pcall(f, ...)
  globals.finally = outer
  return finalizer, ok, raised
end

return M
