--- The verb holt queue options: its flags and its output.
-- @module holt.cli.lib.objects.queue_options
local jobs = require("holt.cli.lib.terminal.jobs")
local term = require("holt.cli.lib.term")
local values = require("holt.jobs.option_values")
local verbs = require("holt.cli.lib.objects.verbs")

-- Each flag with its option, and for a table of options its field.
local FLAGS = {
  { "visibility", value = "SECONDS", help = "for how long a job is leased", option = "visibility" },
  { "job-timeout", value = "SECONDS", help = "the option timeout: when the function of a worker is canceled", option = "timeout" },
  { "attempts", value = "N", help = "failed attempts until a job becomes a dead letter", option = "attempts" },
  { "backoff-min", value = "SECONDS", help = "the wait before the second attempt (1)", option = "backoff", field = "min" },
  { "backoff-max", value = "SECONDS", help = "the longest wait (300); the two are set together", option = "backoff", field = "max" },
  { "dead", value = "QUEUE", help = "the queue for dead letters", option = "dead" },
  { "rate", value = "N", help = "the most jobs that are reserved in a second", option = "rate" },
  { "concurrency", value = "N", help = "the most jobs that are leased at once", option = "concurrency" },
  { "remember", value = "SECONDS", help = "for how long an id is remembered", option = "remember" },
  { "keep", value = "SECONDS", help = "for how long the result of a job is kept", option = "keep" },
  { "tenant-workers", value = "N", help = "the most leased jobs of one tenant", option = "per_tenant", field = "workers" },
  { "tenant-rate", value = "N", help = "the most jobs of one tenant in a second", option = "per_tenant", field = "rate" },
}

---@param request table
---@param given table The flags.
---@return string|nil problem
local function prepare(request, given)
  local changes = {}
  for _, flag in ipairs(FLAGS) do
    local text = given[flag[1]:gsub("-", "_")]
    local value = text ~= "none" and (flag.option == "dead" and text or tonumber(text or ""))
    if text and value == nil then
      return ("--%s takes a number, or none to remove the option; got '%s'"):format(flag[1], text)
    elseif text and flag.field and (value or flag.option ~= "backoff") then
      changes[flag.option] = changes[flag.option] or {}
      changes[flag.option][flag.field] = value
    elseif text then
      changes[flag.option] = value
    end
  end
  if next(changes) then
    request.method, request.options = "queue_configure", changes
  end
  if changes.concurrency ~= nil then
    request.method = "queue_configure_more" -- An older node refuses this method.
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
  summary = "Print a queue's stored options. A flag first changes its option; the value none removes it. The rate, concurrency, keep and "
    .. "the limits of tenants hold for all workers. For any other option, a script that names it goes on using its own value. A script "
    .. "stores its value again only when that value changes.",
  examples = {
    { "holt queue options mail --node n1", "one option a line" },
    { "holt queue options mail --rate 10 --node n1", "at most ten jobs a second from now on" },
    { "holt queue options mail --rate none --node n1", "no limit" },
  },
  flags = table.move(FLAGS, 1, #FLAGS, 2, { { "json", help = "print them as a JSON object" } }),
  prepare = prepare,
  show = show,
}
