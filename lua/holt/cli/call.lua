--- holt call SUBJECT [VALUE…]: a request to a node that serves it, sent by a running node.
local asking = require("holt.cli.lib.ask")
local emit = require("holt.cli.emit")
local json = require("holt.json")
local term = require("holt.cli.lib.term")

local verb = {
  name = "call",
  usage = "holt call SUBJECT [VALUE...] [options]",
  summary = "Call the nearest node that serves a subject, and print the answer. A value that is not JSON is a text; several values are "
    .. "sent as a list. A text is printed as it is, and any other value as JSON. "
    .. "Exit codes: 7 no node serves it, 4 no answer in time, 1 the handler has failed.",
  examples = {
    { "holt call price apple --node n1", "ask with a text" },
    { "holt call add 1 2", "ask with the list [1, 2]" },
    { "holt call report --timeout 60", "without a value; wait up to 60 s" },
  },
  flags = asking.remote_flags({ "text", help = "values are texts, whatever they look like" }, { "json", help = "print texts as JSON too" }),
  arguments = { min = 1, max = 200, names = "SUBJECT [VALUE...]" },
}

function verb.run(values, arguments)
  local list = emit.values_of("call", values, arguments)
  local value = #list > 1 and list or list[1]
  local answer, exit = emit.send(values, { op = "call", subject = arguments[1], value = value })
  if not answer then
    return exit
  end
  for _, result in ipairs(answer) do
    term.print(type(result) == "string" and not values.json and result or assert(json.encode(result)))
  end
  return 0
end

return verb
