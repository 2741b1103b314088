--- holt workflow check: replays all open runs against a script. The script runs in this process, and a node only reads the runs.
-- @module holt.cli.lib.workflows.check
local asking = require("holt.cli.lib.ask")
local audit = require("holt.workflow.deploy.audit")
local base64 = require("holt.base64")
local core = require("holt.core")
local digest = require("holt.script.digest")
local dry_run = require("holt.cli.lib.workflows.dry_run")
local json = require("holt.json")
local lists = require("holt.util.lists")
local print_aside = require("holt.util.print_aside")
local questions = require("holt.control.questions")
local show = require("holt.util.show")
local store = require("holt.workflow.store")
local term = require("holt.cli.lib.term")
local text = require("holt.util.text")

local SHOWN_MAX = 20 -- misfits of one workflow

local verb = {
  name = "workflow check",
  usage = "holt workflow check SCRIPT [options] [-- arguments of the script]",
  summary = "Check that a script can replay all open runs. The check executes no steps, takes no work, and writes nothing to the cluster. "
    .. "Exits with 1 if any run has a replay mismatch, or if a replay reads a clock, a random number or a shared object outside a step.",
  examples = {
    { "holt workflow check booking.lua --node n1", "check the script before you deploy it" },
    { "holt workflow check booking.lua --connect 10.0.0.1:7001 --keys ci.keys",
      "check it in CI; permission to read the workflows is enough" },
  },
  flags = asking.remote_flags({ "json", help = "print one JSON object per workflow, listing all runs with a replay mismatch" },
    { "strict", help = "report a replay mismatch if the code skips a step that a run has attempted" }),
  arguments = { min = 1, max = 1, names = "SCRIPT" },
  takes_rest = true,
}

---Calls a function of holt.workflow.deploy.audit at the node.
---@alias holt.AuditReader fun(name: string, ...: any): any

---@param client holt.ControlClient
---@param values table
---@return holt.AuditReader
local function reader(client, values)
  return function(name, ...)
    local code = questions.EXPORT:format(name, base64.encode(assert(core.msgpack_encode(...))))
    local scripts_node = rawget(_G, "node") -- With --connect the code runs in this process, and must see the verb's own node.
    rawset(_G, "node", nil)
    local answer, err = asking.request(client, values, { op = "eval", code = code })
    rawset(_G, "node", scripts_node)
    if err then
      term.stop(asking.EXIT[err.code] or 1, "the runs cannot be read: %s", tostring(err))
    end
    return store.unpack((base64.decode(answer[1])))
  end
end

---@param read holt.AuditReader
---@param name string
---@param visit fun(run: table, job: table)
local function each_run(read, name, visit)
  local is_seen = {}
  for _, state in ipairs({ "dead", false, "dead" }) do -- A run may get stuck, or go on, during the check.
    local page = {}
    repeat
      page = read("export_ids", name, state or nil, page.cursor)
      local jobs = lists.filter(page.jobs, function(job) return not is_seen[job.id] end)
      while jobs[1] do
        for _, run in ipairs(read("export_runs", name, lists.pluck(jobs, "id"))) do
          local job = table.remove(jobs, 1)
          is_seen[job.id] = true
          if run then
            visit(run, job)
          end
        end
      end
    until not page.has_more
  end
end

---@param read holt.AuditReader
---@param workflow holt.workflow.Handle
---@return { workflow: string, checked: integer, misfits: table[], warnings?: table[], new_runs_error?: string }
local function check(read, workflow)
  local report = { workflow = workflow.name, checked = 0, misfits = json.array({}), warnings = {} }
  each_run(read, workflow.name, function(run, job)
    run.store = workflow.store
    report.checked = report.checked + 1
    local _, problem, warning, new_runs_error = audit.judge(workflow, run, job)
    if new_runs_error then
      report.new_runs_error = show.utf8(new_runs_error)
    end
    if problem then
      table.insert(report.misfits, { id = show.utf8(run.id), error = show.utf8(problem) })
    elseif warning then
      table.insert(report.warnings, { id = show.utf8(run.id), warning = show.utf8(warning) })
    end
  end)
  report.warnings = report.warnings[1] and report.warnings
  return report
end

---@param report table
local function print_report(report)
  local count = #report.misfits
  for i = 1, math.min(count, SHOWN_MAX) do
    term.print(report.misfits[i].error)
  end
  for i = 1, math.min(#(report.warnings or {}), SHOWN_MAX) do
    term.print("warning: " .. report.warnings[i].warning)
  end
  if report.new_runs_error then
    term.print(report.new_runs_error)
  end
  local more = count > SHOWN_MAX and "; --json prints all runs with a replay mismatch" or ""
  if report.warnings then
    more = ("%s; in %d runs the code skips an attempted step, which --strict refuses"):format(more, #report.warnings)
  end
  term.print(("%s: %d of %d open runs fit%s"):format(report.workflow, report.checked - count, report.checked, more))
end

---@param path string
---@return function
local function load_script(path)
  local source, err = text.read_lua(path)
  if not source then
    return term.stop(2, "cannot read the script %s; give the path of a Lua file", assert(err).message)
  end
  digest.set_script(source) -- A run may wait for the very code under which its worker has died.
  local chunk, broken = load(source, "@" .. path)
  return chunk or term.stop(1, "the script is broken: %s", broken)
end

function verb.run(values, arguments, rest)
  local path, workflows = arguments[1], {}
  local chunk = load_script(path)
  values.takes_any_member = true
  local client = asking.connect(values)
  core.log_level("warn")
  rawset(_G, "print", print_aside)
  function audit.on_declared(workflow)
    workflow._is_strict = workflow._is_strict or values.strict
    table.insert(workflows, workflow)
  end
  local ok, err = dry_run.run(chunk, path, rest)
  if not ok then
    term.stop(1, "the check runs the script on an empty test cluster, and the script has failed there: %s", assert(err).message)
  elseif not workflows[1] then
    term.stop(1, "the top level of %s declares no workflow function with node:workflow, so nothing was checked", path)
  end
  local exit = 0
  for _, workflow in ipairs(workflows) do
    local report = check(reader(client, values), workflow)
    if values.json then
      term.print(assert(json.encode(report)))
    else
      print_report(report)
    end
    if report.misfits[1] or report.new_runs_error then
      exit = 1
    end
  end
  client:close()
  return exit
end

return verb
