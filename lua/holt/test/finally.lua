--- busted's `finally` for a scenario, which a spec runs with many seeds.
-- busted keeps only the last function, and runs it when the spec ends. That function may close what all seeds share, so none may run
-- earlier. The other seeds are therefore checked after it: each runs again, followed by its own function.
-- @module holt.test.finally
local errors = require("holt.errors")

local M = {}

local globals = {} ---@type table<string, any> What busted has defined for the latest spec.
local pending ---@type function The function that a scenario has last given to busted.

local function nothing() end

---@param spec table The element of busted that starts now.
function M.enter(spec)
  globals = spec.env or {}
end

---Call `f(...)` as `pcall` does, and also return the last function that it gives to `finally`.
---@param f function
---@param ... any
---@return function|nil finalizer
---@return boolean ok
---@return any raised
function M.observe(f, ...)
  local outer = globals.finally
  if not outer then
    return nil, pcall(f, ...)
  end
  local finalizer
  function globals.finally(given)
    finalizer = given or nothing
    pending = finalizer
    outer(given)
  end
  local ok, raised = pcall(f, ...)
  globals.finally = outer
  return finalizer, ok, raised
end

---@param seeds integer[]
---@param replay fun(seed: integer): holt.test.sim.Result
local function check_seeds(seeds, replay)
  for i = #seeds, 1, -1 do
    local run = replay(seeds[i])
    local ok, raised = pcall(run.finalizer or nothing)
    local has_passed_before = i == #seeds
    if run.failure or (has_passed_before and not ok) then
      io.stderr:write("note: the scenario cannot run again after its finally, so that was not checked with every seed; ",
        "close what the seeds share in teardown\n")
      return
    elseif not ok then
      error(("seed %d fails in finally: %s"):format(seeds[i], errors.text(raised)), 0)
    end
  end
end

---When the spec ends, run the function of the last seed, and then check those of the others.
---@param seeds integer[] The seeds whose runs have called `finally`.
---@param replay fun(seed: integer): holt.test.sim.Result Runs the scenario again.
function M.check_at_end(seeds, replay)
  if #seeds < 2 then
    return
  end
  local last = pending
  globals.finally(function()
    last()
    check_seeds(seeds, replay)
  end)
end

return M
