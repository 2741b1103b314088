--- holt journal skip: let the handlers of a running node give up an entry.
local asking = require("holt.cli.lib.ask")
local term = require("holt.cli.lib.term")

local verb = {
  name = "journal skip",
  usage = "holt journal skip JOURNAL POSITION [options]",
  summary = "Skip entries that a running node's handlers are failing on or cannot read, up to POSITION. A handler with the option dead "
    .. "stores a dead letter. Positions differ between nodes; holt status shows the position of a stall. Exits with 1 if no handler was "
    .. "waiting.",
  examples = {
    { "holt journal skip scans 31 --node hub", "give up the entry at which a handler of the node hub keeps failing" },
    { "holt journal skip scans 31 --node depot7 --connect hub:7001 --keys ada.pem", "do that at a remote node that runs with --admin ada" },
  },
  flags = asking.operator_flags(),
  arguments = { min = 2, max = 2, names = "JOURNAL POSITION" },
}

---@param values table
---@param arguments string[]
---@return integer exit
function verb.run(values, arguments)
  local name = arguments[1]
  local position = math.tointeger(tonumber(arguments[2]:match("^%d+$") or ""))
  if not position or position < 1 then
    term.stop(2, "journal skip: a position is a whole number of 1 or more, not '%s'", arguments[2])
  end
  asking.check_operator(values)
  local answer, exit = asking.ask(values, { op = "object", method = "journal_skip", name = name, position = position }, true)
  if not answer then
    return exit or 1
  elseif answer.count == 0 then
    term.stop(1, "nothing to skip: no handler of this node is failing or waiting at position %d of journal '%s', or before it; "
      .. "holt status shows each stall", position, name)
  end
  term.say(answer.count == 1 and "%d handler gives up its entry" or "%d handlers give up their entries", answer.count)
  return 0
end

return verb
