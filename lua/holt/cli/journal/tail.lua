--- holt journal tail: the newest entries, and with --follow those that come.
local core = require("holt.core")
local lists = require("holt.util.lists")
local open = require("holt.cli.journal.open")
local stream = require("holt.cli.journal.stream")
local term = require("holt.cli.lib.term")

local HINTS = {
  locked = "to read the journal of a running node, give --connect ADDRESS --follow in place of --data, "
    .. "or use sqlite3 -readonly FOLDER/journal/journal.db",
}

local verb = {
  name = "journal tail",
  usage = "holt journal tail [--data FOLDER] [options]",
  summary = "Print a journal's newest entries as JSON Lines. With --follow, it keeps printing entries as connected replicas send them.",
  examples = {
    { "holt journal tail --data data", "print the last ten entries" },
    { "holt journal tail shop.proto --follow --connect :7001", "follow the entries of a running replica" },
    { "holt journal tail --data data --limit 1 --meta", "print the newest entry with its hash and other metadata" },
  },
  flags = lists.joined(open.common, open.links, {
    { "limit", "n", key = "lines", value = "COUNT", help = "print at most COUNT entries (default: 10)", kind = "integer" },
    { "follow", "f", help = "keep printing new entries as they arrive" },
    { "only", value = "NAME", help = "print only messages with this name; may be repeated", is_repeatable = true },
    { "key", value = "KEY", help = "print only entries with this key", is_single = true },
    { "meta", help = "also print hash, author, sequence, holder, node, proven, time and position" },
  }),
  arguments = { min = 0, max = 1, names = "SCHEMA" },
}

local function tail(log, values)
  local names = open.names(log, values.only)
  open.connect(log, values)
  local start = open.start_of_newest(log, values.lines or 10, names, values.key)
  local reader <close> = log:read({ from = start, filter = names, key = values.key, follow = values.follow })
  return (stream.print(reader, values) or 0) > 0 and 1 or 0
end

function verb.run(values, arguments)
  values.schema = arguments[1] or values.schema
  values.is_live = values.follow
  if (values.connect or values.listen) and not values.follow and not values.db then
    term.stop(2, "--connect and --listen need --follow; add it, or read a local journal with --data FOLDER")
  end
  local log = open.open(values, not values.follow, HINTS)
  local function close()
    core.go(function()
      core.exit(open.leave(log, 0))
    end)
  end
  core.on_signal("SIGTERM", close)
  core.on_signal("SIGINT", close)
  local ok, result = pcall(tail, log, values)
  if log.closed then
    return nil -- ending already
  end
  return open.leave(log, ok and result or open.fail(result))
end

return verb
