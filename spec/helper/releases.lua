--- Specs with the programs of earlier releases, which `scripts/test --slow` builds: HOLT_OLD is the last one, HOLT_OLDER the one before.
local busted = require("busted")
local test = require("holt.test")

local M = {}

---Define the spec `f(old, new)` for the release in one variable. It gets both programs, and may set `test.executable` to either.
function M.one(variable, name, f)
  busted.it(("%s (%s) #slow"):format(name, variable), function()
    local old, new = os.getenv(variable), test.executable
    if not old then
      return busted.pending(variable .. " names no program")
    end
    local _ <close> = setmetatable({}, { __close = function() test.executable = new end })
    f(old, new, variable == "HOLT_OLD")
  end)
end

---The same for each release; a third argument of `f` says whether it is the last one.
function M.each(name, f)
  M.one("HOLT_OLD", name, f)
  M.one("HOLT_OLDER", name, f)
end

return M
