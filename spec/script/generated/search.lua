--- Judges the program of a seed, and shrinks one that breaks a rule to a short script.
local generator = require("spec.script.generated.generator")
local judge = require("spec.script.generated.judge")
local lists = require("holt.util.lists")
local scenario = require("spec.script.generated.scenario")
local script = require("spec.script.generated.script")
local shrink = require("holt.test.sim.shrink")

local M = {}

---@param program table
---@param setup? function Runs in each node before the script.
---@return table<string, string> faults By the rule that they break.
---@return spec.Seen seen
function M.faults(program, setup)
  local seen, failure = scenario.run(program, setup)
  if failure then
    return { run_failed = failure }, seen
  end
  return judge(program, seen), seen
end

local function text_of(program)
  local lines = lists.joined({ "nodes: " .. table.concat(program.nodes, ", ") }, scenario.describe(program))
  return ("-- %s\n%s"):format(table.concat(lines, "\n-- "), script.write(program))
end

---The fewest parts of a plan that still break the rule. The shrinker of the simulation takes them for a schedule of faults.
---@param plan table
---@param rule string
---@param setup? function
---@return { text: string, program: table, failure: { message: string } }
function M.shrink(plan, rule, setup)
  local known = {} -- By the text of a program, since many parts vanish with the part around them.
  local function try(parts)
    local is_kept = lists.set(lists.pluck(parts, "part"))
    local program = generator.reduce(plan, function(part) return is_kept[part] end)
    local text = text_of(program)
    known[text] = known[text] or M.faults(program, setup)
    local message = known[text][rule]
    return { faults = parts, program = program, text = text, failure = message and { kind = rule, message = message } }
  end
  local parts = {}
  for part = 1, plan.parts do
    parts[part] = { part = part, at = 0 }
  end
  return shrink(try(parts), try)
end

---@param seed integer
---@param setup? function
---@return string|nil report The first broken rule, with the seed and a short script; nil if the program loses nothing.
function M.check(seed, setup)
  local plan = generator.draw(seed)
  local rule = lists.keys((M.faults(generator.reduce(plan), setup)))[1]
  if not rule then
    return nil
  end
  local short = M.shrink(plan, rule, setup)
  return ("seed %d breaks the rule %s: %s\n%s"):format(seed, rule, short.failure.message, short.text)
end

return M
