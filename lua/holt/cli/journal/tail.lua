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
  summary = "Print the newest entries as lines of JSON. With --follow, keep printing the entries that linked holders send.",
  examples = {
    { "holt journal tail --data data", "the last ten" },
    { "holt journal tail shop.proto --follow --connect :7001", "watch what a holder has and gets" },
    { "holt journal tail --data data --limit 1 --meta", "the newest, with its hash" },
  },
  flags = lists.joined(open.common, open.links, {
    { "limit", "n", key = "lines", value = "COUNT", help = "how many (10)", kind = "integer" },
    { "follow", "f", help = "keep printing new entries" },
    { "only", value = "NAME", help = "messages of this name; may be repeated", is_repeatable = true },
    { "key", value = "KEY", help = "entries with this key", is_single = true },
    { "meta", help = "hash, author, sequence, holder, node, proven, time and position, too" },
  }),
  arguments = { min = 0, max = 1, names = "SCHEMA" },
}

local function tail(log, values)
  local names = open.names(log, values.only)
  local failed = open.connect(log, values)
  if failed then
    return failed
  end
  local start = open.start_of_newest(log, values.lines or 10, names, values.key)
  local reader <close> = log:read({ from = start, filter = names, key = values.key, follow = values.follow })
  return (stream.print(reader, values) or 0) > 0 and 1 or 0
end

function verb.run(values, arguments)
  values.schema = arguments[1] or values.schema
  values.is_live = values.follow
  if (values.connect or values.listen) and not values.follow and not values.db then
    term.stop(2, "the entries of other holders need --follow; without it, give --data FOLDER")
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
