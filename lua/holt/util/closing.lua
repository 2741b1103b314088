--- For a `close` that waits. It has to end even if its caller is canceled, or cannot wait.
-- @module holt.util.closing
local core = require("holt.core")
local errors = require("holt.errors")

local M = {}

---@param f fun(): ...
---@param has_returned boolean
---@param ... any
---@return any ...
local function conclude(f, has_returned, ...)
  if has_returned then
    return ...
  end
  local raised = ...
  if errors.has_code(raised, "canceled") or errors.has_code(raised, "cannot_block") then
    core.go(f)
  end
  error(raised, 0)
end

---Call `f`. If one of its waits is refused or canceled, that error passes, and a task calls `f` again from its start.
---@param f fun(): ...
---@return any ...
function M.complete(f)
  return conclude(f, pcall(f))
end

---The `__close` of an object whose `close` goes on without its caller. When a coroutine is closed, or a function of `coroutine.wrap`
---has raised an error, Lua cannot suspend a `__close`. This one then returns early, so that the caller gets the original error.
---@param close fun(self: any): ...
---@return fun(self: any)
function M.metamethod(close)
  return function(self)
    local has_returned, raised = pcall(close, self)
    if not has_returned and not errors.has_code(raised, "cannot_block") then
      error(raised, 0)
    end
  end
end

return M
