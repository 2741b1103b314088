--- holt queue jobs: lists the jobs of a queue.
local asking = require("holt.cli.lib.ask")
local common = require("holt.cli.queue.common")
local json = require("holt.json")
local term = require("holt.cli.lib.term")

local verb = {
  name = "queue jobs",
  usage = "holt queue jobs QUEUE [options]",
  summary = "Print the jobs of a queue, in the order in which they were put: id, state, attempts, body and last error. "
    .. "Exit code 1 when there is none.",
  examples = {
    { "holt queue jobs mail --state delayed --node n1", "jobs that wait for their time or their next attempt" },
    { "holt queue jobs mail --state failing --node n1", "jobs whose last attempt failed, and that get another one" },
    { "holt queue jobs mail --state dead --json --node n1 | jq -r .error", "for programs: one object a job" },
  },
  flags = asking.remote_flags(
    { "state", value = "STATE", values = require("holt.collections.backlog").FILTERS, help = "only jobs in this state" },
    { "count", value = "N", help = "at most so many (100)", kind = "integer", min = 1 },
    { "json", help = "one JSON object a job" },
    { "local", help = "as far as this node knows" }
  ),
  arguments = { min = 1, max = 1, names = "QUEUE" },
}

---@param values table
---@param arguments string[]
---@return integer? exit_code
function verb.run(values, arguments)
  local answer, code = asking.ask(values, { op = "object", method = "queue_jobs", name = arguments[1], state = values.state,
    count = values.count, is_local = values["local"] })
  if not answer then
    return code
  end
  for _, job in ipairs(answer.jobs) do
    term.print(values.json and assert(json.encode(job)) or common.line(job, common.state(job), true))
  end
  if #answer.jobs == 0 then
    term.say("queue '%s' has no %sjob", arguments[1], values.state and values.state .. " " or "")
    return 1
  elseif answer.has_more then
    local way = #answer.jobs < (values.count or 0) and "one answer holds no more; holt export writes all" or "--count N prints more"
    term.say("these are the first %d jobs; %s", #answer.jobs, way)
  end
  return 0
end

return verb
