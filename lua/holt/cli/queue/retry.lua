--- holt queue retry: dead letters go back into the queue they came from.
local asking = require("holt.cli.lib.ask")
local common = require("holt.cli.queue.common")
local term = require("holt.cli.lib.term")

local verb = {
  name = "queue retry",
  usage = "holt queue retry QUEUE [ID] [options]",
  summary = "Put dead letters back into the queue they came from, with all their attempts before them. QUEUE is that queue, or the "
    .. "one of the dead letters. Each of them is in exactly one queue at any time. Prints how many. With ID only that letter; "
    .. "exit code 1 when there is none.",
  examples = {
    { "holt queue retry mail --node n1", "all dead letters of 'mail'" },
    { "holt queue retry mail m-17 --node n1", "one of them" },
    { "holt queue retry failed --node n1", "all that lie in 'failed', each to where it came from" },
  },
  flags = asking.remote_flags(),
  arguments = { min = 1, max = 2, names = "QUEUE [ID]" },
}

function verb.run(values, arguments)
  local count, code
  if arguments[2] then
    count, code = common.ask_job(values, "queue_retry_job", arguments, true)
  else
    count, code = asking.ask(values, { op = "object", method = "queue_retry", name = arguments[1] }, true)
  end
  if not count then
    return code
  end
  term.print(tostring(count))
  return 0
end

return verb
