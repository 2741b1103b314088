--- holt queue get: shows one job.
local asking = require("holt.cli.lib.ask")
local common = require("holt.cli.queue.common")
local json = require("holt.json")
local term = require("holt.cli.lib.term")

local verb = {
  name = "queue get",
  usage = "holt queue get QUEUE ID [options]",
  summary = "Print one job, in any state. ID is the id that it was put with; a job without one has its number as its id. "
    .. "Exit code 1 when there is none.",
  examples = {
    { "holt queue get mail m-17 --node n1", "its state, body, attempts and last error" },
    { "holt queue get mail m-17 --json --node n1 | jq -r .state", "for programs" },
  },
  flags = asking.remote_flags({ "json", help = "print it as a JSON object" }, { "local", help = "as far as this node knows" }),
  arguments = { min = 2, max = 2, names = "QUEUE ID" },
}

local FIELDS = { "id", "number", "state", "priority", "key", "attempts", "age", "from", "body", "error" }

---@param values table
---@param arguments string[]
---@return integer? exit_code
function verb.run(values, arguments)
  local job, code = common.ask_job(values, "queue_get", arguments)
  if not job then
    return code
  elseif values.json then
    term.print(assert(json.encode(job)))
    return 0
  end
  local age = job.age --[[@as number|nil]]
  job.state, job.body, job.age = common.state(job), assert(json.encode(job.body)), age and common.span(age)
  for _, field in ipairs(FIELDS) do
    local value = job[field]
    if value then
      term.print(("%-9s %s"):format(field, type(value) == "number" and value or common.text(value)))
    end
  end
  for line in (type(job.traceback) == "string" and job.traceback or ""):gmatch("[^\n]+") do
    term.print(common.text(line))
  end
  return 0
end

return verb
