--- busted's `finally` for code that a spec runs many times, such as a scenario. busted itself keeps only the last function of a spec.
-- @module holt.test.finally
local M = {}

local globals = {} ---@type table<string, any> What busted has defined for the latest spec.

---@param spec table The element of busted that starts now.
function M.enter(spec)
  globals = spec.env or {}
end

---Call `f(...)` as `pcall` does, and collect the functions that it gives to `finally`. The caller must run them.
---@param f function
---@param ... any
---@return function[] finalizers The last one comes first.
---@return boolean ok
---@return any raised
function M.collect(f, ...)
  local finalizers, outer = {}, globals.finally
  function globals.finally(finalizer)
    if finalizer then
      table.insert(finalizers, 1, finalizer)
    end
  end
  local ok, raised = pcall(f, ...)
  globals.finally = outer
  return finalizers, ok, raised
end

return M
