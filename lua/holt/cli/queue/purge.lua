--- holt queue purge: throw away everything in a queue.
local asking = require("holt.cli.lib.ask")
local term = require("holt.cli.lib.term")

local verb = {
  name = "queue purge",
  usage = "holt queue purge QUEUE [options]",
  summary = "Throw away all jobs of a queue, also those that are leased, delayed or waiting. Prints how many there were. A worker that "
    .. "has one is told when it is done that its lease is over.",
  examples = { { "holt queue purge mail.dead --node n1", "the dead letters of 'mail'" } },
  flags = asking.remote_flags(),
  arguments = { min = 1, max = 1, names = "QUEUE" },
}

function verb.run(values, arguments)
  local count, code = asking.ask(values, { op = "object", method = "queue_purge", name = arguments[1] }, true)
  if not count then
    return code
  end
  term.print(tostring(count))
  return 0
end

return verb
