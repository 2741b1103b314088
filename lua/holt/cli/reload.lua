--- holt reload NODE: a running node takes its script anew, without dropping links.
local asking = require("holt.cli.lib.ask")
local term = require("holt.cli.lib.term")

local verb = {
  name = "reload",
  usage = "holt reload [NODE] [options]",
  summary = "Run a node's script again in the same process, keeping its links. A script with an error changes nothing.",
  examples = {
    { "holt reload n1", "the node n1 takes its changed script" },
    { "kill -HUP PID", "the same, by a signal; the node logs an error" },
  },
  flags = asking.flags(),
  arguments = { min = 0, max = 1, names = "NODE" },
}

function verb.run(values, arguments)
  if arguments[1] then
    values.node = arguments[1]
  end
  values.timeout = values.timeout or 35 -- the script's top level has 30 seconds
  local answer, code = asking.ask(values, { op = "eval", code = 'assert(require("holt.reload").run())' }, true)
  if not answer then
    return code
  end
  for _, note in ipairs(type(answer[1]) == "table" and answer[1] or {}) do
    term.note("%s", note)
  end
  term.note("reloaded")
  return 0
end

return verb
