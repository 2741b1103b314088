--- holt queue pause: stops workers from taking jobs of a queue.
local asking = require("holt.cli.lib.ask")

local verb = {
  name = "queue pause",
  usage = "holt queue pause QUEUE [options]",
  summary = "Let no worker of any node take a job of the queue. Jobs at work go on, new ones are accepted, `pop` still takes.",
  examples = { { "holt queue pause mail --node n1", "until holt queue resume mail" } },
  flags = asking.remote_flags(),
  arguments = { min = 1, max = 1, names = "QUEUE" },
}

function verb.run(values, arguments)
  local answer, code = asking.ask(values, { op = "object", method = "queue_pause", name = arguments[1] }, true)
  return answer and 0 or code
end

return verb
