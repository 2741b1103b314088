--- Specs with the programs of earlier releases, which `scripts/test --slow` builds.
-- HOLT_PREVIOUS is the last release, 0.8. HOLT_0_7 is 0.7, HOLT_0_6 0.6, HOLT_0_5 0.5, HOLT_0_4 0.4, HOLT_OLD 0.3, HOLT_OLDER 0.2,
-- and HOLT_OLDEST 0.1.
local busted = require("busted")
local test = require("holt.test")

local M = {}

-- The newest version of the shared objects that each release supports.
local VERSIONS = { HOLT_PREVIOUS = 8, HOLT_0_7 = 7, HOLT_0_6 = 7, HOLT_0_5 = 6, HOLT_0_4 = 5,
  HOLT_OLD = 4, HOLT_OLDER = 3, HOLT_OLDEST = 2 }
M.NEWEST = 8 -- that of today's program
M.HOLD_AT_6 = 'require("holt.cluster.settings").barred_version = 7 ' -- Before a script, it makes a hold bootstrap at version 6.

---Define the spec `f(old, new, version)` for the release in one variable. It gets both programs, and may set `test.executable` to either.
function M.one(variable, name, f)
  busted.it(("%s (%s) #slow"):format(name, variable), function()
    local old, new = os.getenv(variable), test.executable
    if not old then
      return busted.pending(variable .. " names no program")
    end
    local _ <close> = setmetatable({}, { __close = function() test.executable = new end })
    f(old, new, VERSIONS[variable])
  end)
end

---The same for the two oldest releases to which a hold keeps the way back.
function M.held(name, f)
  M.one("HOLT_0_5", name, f)
  M.one("HOLT_0_4", name, f)
end

---The same for the last release, and for 0.5, the last with version 6 of the shared objects.
function M.recent(name, f)
  M.one("HOLT_PREVIOUS", name, f)
  M.one("HOLT_0_5", name, f)
end

---The same for those and release 0.2, the first that serves clients. To save time, the other releases have only the specs that name them.
function M.each(name, f)
  M.recent(name, f)
  M.one("HOLT_OLDER", name, f)
end

---The same for those and release 0.1.
function M.all(name, f)
  M.each(name, f)
  M.one("HOLT_OLDEST", name, f)
end

return M
