--- holt emit SUBJECT [VALUE…]: an event that a running node sends.
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local json = require("holt.json")
local objects = require("holt.cli.lib.objects")
local term = require("holt.cli.lib.term")

local verb = {
  name = "emit",
  usage = "holt emit SUBJECT [VALUE...] [options]",
  summary = "Publish an event from a running node to all other nodes. A VALUE that is not valid JSON is sent as a string. Exits with 1 if "
    .. "the node has no peers, or may not emit the subject. With --connect, the command publishes the event itself and waits for the "
    .. "acknowledgment.",
  examples = {
    { "holt emit order.new apple 3 --node n1", "publish an event with a string and a number" },
    { "holt emit order.new '{\"sku\": \"apple\"}'", "publish a table; --node is optional if only one node is running on this machine" },
    { "holt emit backup.done --connect 192.0.2.1:7001 --keys cron.keys", "publish from another machine" },
  },
  flags = asking.remote_flags({ "text", help = "treat values as strings, even if they are valid JSON" }),
  arguments = { min = 1, max = 200, names = "SUBJECT [VALUE...]" },
}

---The values on a command line, from the second on. Stops the verb when one cannot be taken.
---@param name string Of the verb.
---@param values table
---@param arguments string[]
---@return any[]
function verb.values_of(name, values, arguments)
  local list = json.array()
  for i = 2, #arguments do
    local value, problem = arguments[i], nil
    if not values.text then
      value, problem = objects.value_of(value, "value " .. i - 1)
    end
    if problem then
      term.stop(2, "%s: value %d: %s", name, i - 1, problem)
    end
    list[i - 1] = value
  end
  return list
end

---Ask the chosen node; prints the failure and returns nil and the exit code.
---@param values table
---@param request table
---@return any answer
---@return integer? exit
function verb.send(values, request)
  local client, problem, exit = asking.client(values, true)
  if not client then
    local is_alone = exit == 2 and not (values.connect or {})[1] and #core.control_find() == 0
    term.say(is_alone and "%s; holt emit needs a running node: `holt run` starts one" or "%s", problem)
    return nil, exit
  end
  local answer
  request.own = true
  answer, problem, exit = asking.question(client, values, request, true)
  if problem then
    term.say("%s", problem)
    return nil, exit
  end
  return answer
end

function verb.run(values, arguments)
  local list = verb.values_of("emit", values, arguments)
  -- A client node must ask its member whether anyone listens, so a timeout below a second skips that check.
  local has_time = (values.timeout or asking.TIMEOUT) >= 1
  local answer, exit = verb.send(values, { op = "emit", subject = arguments[1], args = list, check_listeners = has_time })
  local findings = type(answer) == "table" and answer or {} -- Without the check, the answer is `true`.
  if findings.is_denied then
    term.say("warning: the node's certificate does not allow 'emit %s', so its TLS peers drop the event", arguments[1])
  elseif findings.is_unheard then
    term.say("warning: no other known node listens to '%s'; check the subject, and that its subscribers are running", arguments[1])
  end
  return answer and 0 or exit
end

return verb
