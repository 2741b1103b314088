--- Incidents: what goes wrong beside the code of a spec. These are failed matchers and unhandled errors in its tasks and handlers,
--- unhandled errors in its nodes, and exits of nodes that it has not asked for.
--
-- - A failed matcher fails the spec.
-- - Any other incident is dropped if the spec expects it. Otherwise it fails the spec; after `test.pedantic(false)` it is only printed.
-- - A service in the spec's own process may be a fake that raises on purpose. Its error fails only a pedantic spec.
-- - Nodes append their errors to a file in the spec's folder (holt.node.under_test), which outlasts a kill.
-- @module holt.test.incidents
local arguments = require("holt.util.arguments")
local folder = require("holt.test.folder")
local invoke = require("holt.script.invoke")
local json_reader = require("holt.util.json_reader")
local lists = require("holt.util.lists")
local matchers = require("holt.test.matchers")
local options = require("holt.util.options")
local under_test = require("holt.node.under_test")
local waiting = require("holt.test.waiting")

local M = {}

local SHOWN_MAX = 10 -- different incidents in one report
local EXPECT_RULES = { node = { "string" }, optional = { "boolean" } }

---The codes of errors that faults cause in correct scripts.
M.FAULTS = lists.set({ "timeout", "no_quorum", "unknown", "no_responder", "unreachable", "closed", "canceled", "stalled", "busy" })

---@class holt.test.Incident
---@field text string
---@field node? string Absent in the spec's own process.
---@field is_matcher? boolean
---@field is_of_own_service? boolean

---@class holt.test.Expectation
---@field pattern string
---@field node? string
---@field is_met boolean

---What a helper, a file, a describe or a spec has set; the outermost first.
---@type { is_pedantic?: boolean, expectations: holt.test.Expectation[] }[]
local scopes = { { expectations = {} } }

local noted = {} ---@type holt.test.Incident[]
local is_tearing_down = false
local file_path, bytes_read

-- --- What the spec says -----------------------------------------------------------------------------------------

function M.enter()
  table.insert(scopes, { expectations = {} })
end

function M.leave()
  table.remove(scopes)
  scopes[1] = scopes[1] or { expectations = {} }
  matchers.forget()
end

---Set the innermost scopes aside, so that what is said meanwhile holds for the scope around them.
---@param count integer
---@return fun() resume
function M.suspend(count)
  local all = scopes
  scopes = table.move(all, 1, #all - count, 1, {})
  return function()
    scopes = all
  end
end

---@param is_on? boolean
function M.pedantic(is_on)
  if is_on ~= nil then
    arguments.expect("test.pedantic", is_on, "boolean")
  end
  scopes[#scopes].is_pedantic = is_on ~= false
end

---@return "pedantic"|"default"|"lenient"
local function mode()
  for i = #scopes, 1, -1 do
    if scopes[i].is_pedantic ~= nil then
      return scopes[i].is_pedantic and "pedantic" or "lenient"
    end
  end
  return os.getenv("HOLT_TEST_PEDANTIC") == "1" and "pedantic" or "default"
end

---@return boolean
function M.is_pedantic()
  return mode() == "pedantic"
end

---@param pattern string
---@param opts? { node?: string, optional?: boolean }
function M.expect(pattern, opts)
  arguments.expect("test.expect_error", pattern, "string", "a Lua pattern")
  opts = options.check("test.expect_error", opts, EXPECT_RULES)
  local expectations = scopes[#scopes].expectations
  for _, earlier in ipairs(expectations) do
    if earlier.pattern == pattern and earlier.node == opts.node then
      return -- A scenario says the same for each seed.
    end
  end
  table.insert(expectations, { pattern = pattern, node = opts.node, is_met = opts.optional == true })
end

---Whether the spec expects this incident. Those expectations are met then.
---@param incident holt.test.Incident
---@return boolean
function M.meet(incident)
  local is_expected = false
  for _, scope in ipairs(scopes) do
    for _, expectation in ipairs(scope.expectations) do
      local is_its_node = expectation.node == nil or expectation.node == incident.node
      if is_its_node and incident.text:find(expectation.pattern) then
        expectation.is_met, is_expected = true, true
      end
    end
  end
  return is_expected
end

-- --- What happens -----------------------------------------------------------------------------------------------

---@param incident holt.test.Incident
function M.note(incident)
  table.insert(noted, incident)
end

---@param report holt.Report
local function observe(report)
  local failure = matchers.failure_in(report.value)
  if failure then
    return M.note({ text = ("a matcher has failed in the %s: %s"):format(under_test.handler_of(report), failure), is_matcher = true })
  end
  local text = under_test.unhandled(report)
  if text and not (is_tearing_down and M.FAULTS[text:match("%[([%l_]+)%]")]) then
    M.note({ text = text, is_of_own_service = under_test.is_of_service(report) })
  end
end

---Note what the handlers and tasks of this process raise.
function M.watch()
  invoke.observe(observe)
end

---The file to which the nodes of this spec append their errors.
---@return string
function M.path()
  return folder.path() .. "/.errors"
end

---@return holt.test.Incident[] incidents Those that nodes have added since the last call.
local function read_file()
  local list = {}
  local file <close> = folder.exists() and io.open(M.path(), "rb") or nil
  if not file then
    return list
  elseif file_path ~= M.path() then
    file_path, bytes_read = M.path(), 0
  end
  file:seek("set", bytes_read)
  for line in file:read("a"):gmatch("[^\n]*\n") do
    bytes_read = bytes_read + #line
    list[#list + 1] = json_reader.decode(line)
  end
  return list
end

---Note what the nodes have reported.
function M.gather()
  for _, incident in ipairs(read_file()) do
    M.note(incident)
  end
end

---Run `f(...)`, which ends nodes. The errors that this causes in those that end later are no incidents.
---@param f function
---@param ... any
function M.tear_down(f, ...)
  M.gather()
  is_tearing_down = true
  f(...)
  read_file()
end

---The nodes have ended, and so have the tasks that have waited for them.
function M.torn_down()
  is_tearing_down = false
end

-- --- The verdict ------------------------------------------------------------------------------------------------

local function drop_expected()
  noted = lists.filter(noted, function(incident)
    return incident.is_matcher or not M.meet(incident)
  end)
end

---Wait for the errors that the innermost scope expects. One that does not come is a failure.
---@param look fun() Notes what has happened meanwhile.
---@param timeout? number
---@return string|nil failure
function M.await_expected(look, timeout)
  local expectations = scopes[#scopes].expectations
  local function first_unmet()
    look()
    drop_expected()
    return lists.find_by(expectations, "is_met", false)
  end
  waiting.until_or_deadline(function() return not first_unmet() end, timeout)
  local unmet = lists.find_by(expectations, "is_met", false)
  M.waive_expected()
  if unmet then
    return ("no error%s has matched the expected %q"):format(unmet.node and " of node " .. unmet.node or "", unmet.pattern)
  end
end

---The innermost scope still accepts the errors that it expects, but does not need them.
function M.waive_expected()
  for _, expectation in ipairs(scopes[#scopes].expectations) do
    expectation.is_met = true
  end
end

---@param incidents holt.test.Incident[]
---@return string
local function describe(incidents)
  local texts, counts = {}, {}
  for _, incident in ipairs(incidents) do
    local text = incident.node and ("node %s: %s"):format(incident.node, incident.text) or incident.text
    if not counts[text] then
      texts[#texts + 1] = text
    end
    counts[text] = (counts[text] or 0) + 1
  end
  local lines = {}
  for i = 1, math.min(#texts, SHOWN_MAX) do
    local times = counts[texts[i]] > 1 and ("%d times: "):format(counts[texts[i]]) or ""
    lines[i] = "\n  " .. times .. texts[i]:gsub("\n", "\n    ")
  end
  if #texts > SHOWN_MAX then
    lines[#lines + 1] = ("\n  and %d more"):format(#texts - SHOWN_MAX)
  end
  return table.concat(lines)
end

---@param incident holt.test.Incident Not a failed matcher, which fails the spec in every mode.
---@return boolean
local function fails_spec(incident)
  if incident.is_of_own_service then
    return mode() == "pedantic"
  end
  return mode() ~= "lenient"
end

---Forget the incidents so far, and tell those that the spec does not expect.
---@return string|nil text
---@return boolean is_failure
function M.take()
  drop_expected()
  local failures = lists.filter(noted, function(incident) return incident.is_matcher end)
  local others = lists.filter(noted, function(incident) return not incident.is_matcher end)
  noted = {}
  if failures[1] then
    return "failures outside the spec's own code:" .. describe(lists.joined(failures, others)), true
  elseif others[1] then
    return "errors that the spec does not expect (see test.expect_error):" .. describe(others), lists.any(others, fails_spec)
  end
  return nil, false
end

return M
