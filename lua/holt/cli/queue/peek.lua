--- holt queue peek: shows the next jobs of a queue without taking them.
local asking = require("holt.cli.lib.ask")
local common = require("holt.cli.queue.common")
local json = require("holt.json")
local term = require("holt.cli.lib.term")

local verb = {
  name = "queue peek",
  usage = "holt queue peek QUEUE [options]",
  summary = "Print the ready jobs of a queue in the order in which they are taken; they stay. Exit code 1 when there is none.",
  examples = {
    { "holt queue peek mail --node n1", "id, attempts so far and body" },
    { "holt queue peek mail.dead --count 100 --node n1", "dead letters, each with where it came from and its last error" },
    { "holt queue peek mail.dead --json --node n1 | jq -r .traceback", "for programs: one object a job" },
  },
  flags = asking.remote_flags(
    { "count", value = "N", help = "at most so many (10)", kind = "integer", min = 1 },
    { "json", help = "one JSON object a job, with the traceback of its last error" }
  ),
  arguments = { min = 1, max = 1, names = "QUEUE" },
}

function verb.run(values, arguments)
  local request = { op = "object", method = "queue_peek", name = arguments[1], count = values.count or 10 }
  local list, code = asking.ask(values, request)
  if not list then
    return code
  end
  for _, job in ipairs(list) do
    term.print(values.json and assert(json.encode(job)) or common.line(job, nil, term.is_terminal(1)))
  end
  if #list == 0 then
    term.say("queue '%s' has no ready job", arguments[1])
    return 1
  end
  return 0
end

return verb
