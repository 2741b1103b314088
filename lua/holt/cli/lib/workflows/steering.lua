--- The verbs of holt workflow that steer many runs: pause, resume and options, and the pages of a cancel or retry.
-- @module holt.cli.lib.workflows.steering
local asking = require("holt.cli.lib.ask")
local controls = require("holt.workflow.admin.controls")
local jobs = require("holt.cli.lib.terminal.jobs")
local lists = require("holt.util.lists")
local queue_options = require("holt.cli.lib.objects.queue_options")
local tables = require("holt.util.tables")
local term = require("holt.cli.lib.term")
local verbs = require("holt.cli.lib.objects.verbs")

local M = {}

M.TENANT = { "tenant", value = "NAME", help = "apply only to this tenant's runs" }

---Ask for the further pages of a cancel or retry, and print how many runs were changed.
---@param answer holt.workflow.Progress
---@param values table
---@param request table
---@return integer? exit
function M.show_count(answer, values, request)
  local count = answer.count
  while answer.has_more do
    local page, exit = asking.ask(values, tables.merged(request, { after = answer.cursor }), true)
    if not page and count == 0 then
      return exit
    elseif not page then
      term.say("%d runs were changed before that; repeat the command for the rest", count)
      return asking.EXIT.unknown
    end
    answer, count = page, count + page.count
  end
  verbs.print_json(values.json and { count = count } or count)
  if count == 0 and request.skip then
    term.say("no stuck run%s has a record '%s' (a step or a wait) to skip; holt workflow get shows the steps of a run",
      request.tenant and " of this tenant" or "", jobs.text(request.skip))
  end
  return 0
end

---@type holt.VerbText
M.pause = {
  summary = "Pause a workflow, so that no worker takes its runs. A run that a worker is executing continues until its next wait. Starts "
    .. "and signals are still accepted.",
  examples = {
    { "holt workflow pause booking --node n1", "pause the workflow until holt workflow resume booking" },
    { "holt workflow pause booking --tenant acme --seconds 600 --node n1", "pause one tenant's runs for ten minutes" },
  },
  flags = { { "seconds", value = "SECONDS", kind = "seconds",
    help = "resume automatically after this long; never shortens an existing pause" }, M.TENANT },
  show = verbs.silent,
}

---@type holt.VerbText
M.resume = {
  summary = "Resume a paused workflow or tenant.",
  examples = { { "holt workflow resume booking --node n1", "let workers take runs again after holt workflow pause booking" } },
  flags = { M.TENANT },
  show = function(answer, _, request)
    if answer.is_paused then
      term.say("the whole workflow stays paused; resume it without --tenant")
    elseif answer.paused_tenants and not request.tenant then
      term.say("%d tenants stay paused, such as '%s'; resume each with --tenant NAME", answer.paused_tenant_count,
        jobs.text(answer.paused_tenants[1]))
    end
  end,
}

local option_flags = {}
for _, flag in ipairs(queue_options.flags --[[@as table[] ]]) do
  if not flag.option or lists.find(controls.OPTIONS, flag.option) then
    local help = flag.help:gsub("moves to the dead%-letter queue", "is stuck"):gsub("job", "run")
    option_flags[#option_flags + 1] = tables.merged(flag, { help = help })
  end
end

---@type holt.VerbText
M.options = {
  summary = "Show or change a workflow's stored options. Each flag sets an option for all workers before the options are printed, and the "
    .. "value none removes the option. A script that sets the option overwrites the stored value only when the value in the script "
    .. "changes.",
  examples = {
    { "holt workflow options booking --node n1", "show the stored options" },
    { "holt workflow options booking --rate 10 --tenant-workers 2 --node n1", "set a rate limit and a per-tenant concurrency limit" },
  },
  flags = option_flags,
  prepare = function(request, values, arguments)
    local problem = queue_options.prepare(request, values, arguments)
    request.method = request.options and "workflow_configure" or "workflow_options"
    return problem
  end,
  show = function(answer, values, request)
    if values.json or next(answer.options) then
      return queue_options.show(answer, values, request)
    end
    term.say("workflow '%s' has no stored options", request.name)
  end,
}

return M
