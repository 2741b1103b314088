--- How much a spec tries. Both tiers set HOLT_SEEDS=1. Without it, as in `scripts/test --long`, a file runs all that it has.
-- `test.sim` reads HOLT_SEEDS by itself. spec/unit/seeds.h is the same for C.
local SHORT_RUN_BELOW = 10

local asked = math.tointeger(tonumber(os.getenv("HOLT_SEEDS") or ""))

local M = {}

M.first = math.tointeger(tonumber(os.getenv("HOLT_SEED") or "")) or 1
M.is_short_run = asked ~= nil and asked < SHORT_RUN_BELOW

---The number of seeds.
function M.count(usual)
  return asked or usual
end

---The size of a test, or its list of cases: `all`, or `few` in a short run.
function M.sample_of(all, few)
  return M.is_short_run and few or all
end

return M
