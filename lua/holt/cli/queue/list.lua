--- holt queue list: the shared queues and how many jobs each has.
local asking = require("holt.cli.lib.ask")
local common = require("holt.cli.queue.common")
local json = require("holt.json")
local term = require("holt.cli.lib.term")

local verb = {
  name = "queue list",
  usage = "holt queue list [QUEUE] [options]",
  summary = "Print the queues. ready: a worker may take it; leased: a worker has it; delayed: its time has not come; waiting: behind an "
    .. "earlier job of its key; dead: its dead letters, which lie in another queue.",
  examples = {
    { "holt queue list --node n1", "one line a queue" },
    { "holt queue list mail --json --node n1 | jq .dead", "for programs: one object a queue" },
  },
  flags = asking.remote_flags({ "json", help = "one JSON object a queue" }, { "local", help = "as far as this node knows" }),
  arguments = { min = 0, max = 1, names = "[QUEUE]" },
}

function verb.run(values, arguments)
  local list, code = asking.ask(values, { op = "object", method = "queues", name = arguments[1], is_local = values["local"] })
  if not list then
    return code
  end
  if not values.json and #list > 0 then
    term.print(("%8s %8s %8s %8s %8s  %s"):format("ready", "leased", "delayed", "waiting", "dead", "queue"))
  end
  for _, queue in ipairs(list) do
    local notes = table.concat(common.notes(queue), ", ")
    notes = notes ~= "" and " (" .. notes .. ")" or ""
    term.print(values.json and assert(json.encode(queue)) or ("%8d %8d %8d %8d %8d  %s%s"):format(
      queue.ready, queue.leased, queue.delayed, queue.waiting, queue.dead, common.text(queue.name), notes))
  end
  return 0
end

return verb
