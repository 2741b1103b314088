--- holt queue counts: the figures of one queue.
local asking = require("holt.cli.lib.ask")
local common = require("holt.cli.queue.common")
local json = require("holt.json")
local term = require("holt.cli.lib.term")

local verb = {
  name = "queue counts",
  usage = "holt queue counts QUEUE [options]",
  summary = "Print how many jobs a queue has in each state, how many are failing, the age of the oldest, and the last error.",
  examples = {
    { "holt queue counts mail --node n1", "one figure a line" },
    { "holt queue counts mail --json --node n1 | jq .oldest", "for programs; the age is in seconds" },
  },
  flags = asking.remote_flags({ "json", help = "print them as a JSON object" }, { "local", help = "as far as this node knows" }),
  arguments = { min = 1, max = 1, names = "QUEUE" },
}

local FIELDS = { "ready", "leased", "delayed", "waiting", "dead", "failing", "oldest", "paused", "error" }

---@param values table
---@param arguments string[]
---@return integer? exit_code
function verb.run(values, arguments)
  local list, code = asking.ask(values, { op = "object", method = "queues", name = arguments[1], is_local = values["local"] })
  if not list then
    return code
  end
  local counts = list[1]
  if values.json then
    term.print(assert(json.encode(counts)))
    return 0
  end
  local oldest = counts.oldest --[[@as number|nil]]
  counts.oldest, counts.paused = oldest and common.span(oldest), counts.is_paused and "yes" or "no"
  counts.error = counts.last_error and common.text(counts.last_error)
  for _, field in ipairs(FIELDS) do
    if counts[field] then
      term.print(("%-8s %s"):format(field, counts[field]))
    end
  end
  return 0
end

return verb
