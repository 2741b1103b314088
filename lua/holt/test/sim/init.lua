--- holt.test.sim: the scripts of a user on a virtual clock, network and disk. See docs/use/simulation.md.
--
--   in the spec:  search (many seeds), shrink, scenario (`s`), run, faults, history, settings; the machines are virtual or real
--                 history has the checkers ledger (transactions) and jobs; outside/ has the stand-ins for outside services
--                 changes/ has what an operator does to the nodes, and the schedule that a seed draws of it
--   in a node:    agent, recorder, switch; in a simulated one also guest, seeded, sandbox;
--                 inside/ replaces the libraries that reach those services, and answers the operator
-- @module holt.test.sim
local callable = require("holt.util.callable")
local options = require("holt.util.options")
local search = require("holt.test.sim.search")
local settings = require("holt.test.sim.settings")

local M = {}

---Run the seeds, and return what came of them instead of failing.
---@param given holt.SimOptions
---@param f fun(s: holt.Scenario)
---@return holt.SimReport
function M.run(given, f)
  return search.run(settings.new(given), f)
end

---@param name string
---@return integer|nil
local function integer_variable(name)
  return math.tointeger(tonumber(os.getenv(name) or ""))
end

---HOLT_SEEDS says how many seeds run. A scenario that is written for one seed keeps it.
---@param chosen holt.test.sim.Settings
local function apply_seed_count(chosen)
  local count, own = integer_variable("HOLT_SEEDS"), search.seed_count(chosen)
  if not count or count < 1 or own == 1 then
    return
  elseif count < own then
    chosen.marks = nil -- Fewer seeds need not meet the rare paths.
  end
  chosen.seeds = count
end

local function check(name, given, f, is_real)
  local chosen, seed = settings.new(given), integer_variable("HOLT_SIM_SEED")
  apply_seed_count(chosen)
  chosen.is_real, chosen.strict = is_real, chosen.strict or os.getenv("HOLT_SIM_STRICT") == "1"
  if seed or is_real then -- one seed need not meet the rare paths
    chosen.seed, chosen.seeds, chosen.marks = seed or chosen.seed, 1, nil
  end
  local report = search.run(chosen, f)
  local failure = report.failure
  if not failure then
    return report
  end
  local path = type(f) == "function" and debug.getinfo(f, "S").source:match("^@(.*_spec%.lua)$")
  local again = failure.seed and not is_real and ("\nTo repeat it: holt test %s--seed %d"):format(path and path .. " " or "", failure.seed)
  local fail = (package.loaded.busted or {}).fail or error
  fail(("%s: %s%s"):format(name, failure.text, again or ""), 0)
end

-- Within a spec, and without busted, it runs at once.
local function define(name, given, f, is_real)
  given, f = callable.options_and_handler(given, f)
  if type(name) ~= "string" or type(given) ~= "table" or not callable.is(f) then
    error('a scenario needs a name, options and a function: test.sim("name", { script = "node.lua" }, function(s) … end)', 2)
  elseif not package.loaded.busted or require("holt.test.guard").is_in_spec() then
    return check(name, given, f, is_real)
  end
  return require("busted").it(name, function() check(name, given, f, is_real) end)
end

---The same scenario once, on real processes.
---@param name string
---@param given holt.SimOptions
---@param f fun(s: holt.Scenario)
function M.real(name, given, f)
  return define(name, given, f, true)
end

local function simulate(_, name, given, f)
  return define(name, given, f, false)
end

return setmetatable(M, { __call = options.optionless("test.sim", simulate) })
