--- The verb holt queue options: its flags and its output.
-- @module holt.cli.lib.objects.queue_options
local fields = require("holt.jobs.fields")
local jobs = require("holt.cli.lib.terminal.jobs")
local term = require("holt.cli.lib.term")
local values = require("holt.jobs.option_values")
local verbs = require("holt.cli.lib.objects.verbs")

local VALUES = { seconds = "SECONDS", string = "QUEUE" }

-- Each flag with its option, and for a table of options its field.
local FLAGS = {}
for i, row in ipairs(values.STORED) do
  FLAGS[i] = { values.flag_of(row), value = VALUES[row[1]] or "N", help = fields.text(row, "flag"),
    option = (row.whole or row).name, field = row.whole and row.name }
end

---@type fun(flag: table, text: string): string|number|false|nil False removes the option, and nil means that the text does not fit.
local function value_of(flag, text)
  if text == "none" then
    return false
  end
  return flag.value == "QUEUE" and text or tonumber(text)
end

---@param request table
---@param given table The flags.
---@return string|nil problem
local function prepare(request, given)
  local changes = {}
  for _, flag in ipairs(FLAGS) do
    local text = given[flag[1]:gsub("-", "_")]
    if text then
      local value = value_of(flag, text)
      if value == nil then
        return ("--%s takes a number, or none to remove the option; got '%s'"):format(flag[1], text)
      end
      local removes_whole = flag.field and not value and values.RULES[flag.option].is_whole
      if flag.field and not removes_whole then
        changes[flag.option] = changes[flag.option] or {}
        changes[flag.option][flag.field] = value
      else
        changes[flag.option] = value
      end
    end
  end
  if next(changes) then
    request.method, request.options = "queue_configure", changes
  end
  return values.problem(request.name, changes, true)
end

---@param answer table
---@param given table
---@param request table
local function show(answer, given, request)
  if given.json then
    return verbs.print_json(answer.options)
  elseif not next(answer.options) then
    term.say("queue '%s' has no stored options", request.name)
  end
  for _, flag in ipairs(FLAGS) do
    local value = answer.options[flag.option]
    if value and flag.field then
      value = value[flag.field]
    end
    if value then
      term.print(("%-14s %s"):format(flag[1], type(value) == "number" and value or jobs.text(value)))
    end
  end
end

---@type holt.VerbText
return {
  summary = "Show or change a queue's stored options. Each flag sets an option before the options are printed, and the value none removes "
    .. "the option. The stored rate, concurrency, max-jobs, keep and per-tenant limits always apply. For any other option, a script's own "
    .. "value wins over the stored one. A script overwrites a stored value only when the value in the script changes.",
  examples = {
    { "holt queue options mail --node n1", "show the stored options" },
    { "holt queue options mail --rate 10 --node n1", "limit the queue to ten jobs per second" },
    { "holt queue options mail --rate none --node n1", "remove the rate limit" },
  },
  flags = table.move(FLAGS, 1, #FLAGS, 2, { { "json", help = "print the options as a JSON object" } }),
  prepare = prepare,
  show = show,
}
