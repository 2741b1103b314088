--- holt queue resume: workers take jobs of a queue again.
local asking = require("holt.cli.lib.ask")

local verb = {
  name = "queue resume",
  usage = "holt queue resume QUEUE [options]",
  summary = "Let workers take jobs of a paused queue again.",
  examples = { { "holt queue resume mail --node n1", "after holt queue pause mail" } },
  flags = asking.remote_flags(),
  arguments = { min = 1, max = 1, names = "QUEUE" },
}

function verb.run(values, arguments)
  local answer, code = asking.ask(values, { op = "object", method = "queue_pause", name = arguments[1], is_over = true }, true)
  return answer and 0 or code
end

return verb
