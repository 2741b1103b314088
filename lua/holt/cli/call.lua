--- holt call SUBJECT [VALUE…]: a request to a node that serves it, sent by a running node.
local asking = require("holt.cli.lib.ask")
local emit = require("holt.cli.emit")
local json = require("holt.json")
local term = require("holt.cli.lib.term")

local verb = {
  name = "call",
  usage = "holt call SUBJECT [VALUE...] [options]",
  summary = "Send a request to a subject and print the reply. The nearest node that serves the subject handles the request. A VALUE that "
    .. "is not valid JSON is sent as a string, and several values are sent as a list. A string reply is printed as is, and any other reply "
    .. "as JSON. Exits with 7 if no node serves the subject, and with 4 on timeout. Exits with 1 if the handler raises an error, or "
    .. "returns nil followed by a string or a holt error. For nil and a string, both values are printed.",
  examples = {
    { "holt call price apple --node n1", 'send the string "apple" as the request' },
    { "holt call add 1 2", "send the list [1, 2]" },
    { "holt call report --timeout 60", "send an empty request, and wait up to 60 seconds for the reply" },
  },
  flags = asking.remote_flags({ "text", help = "treat values as strings, even if they are valid JSON" }, { "json",
    help = "print string replies as JSON too" }),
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
  if answer[1] == json.null and type(answer[2]) == "string" then
    term.say("the handler of '%s' returned an error: %s", arguments[1], answer[2])
    return 1
  end
  return 0
end

return verb
