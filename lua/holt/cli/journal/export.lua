--- holt journal export: every entry as a line of JSON.
local core = require("holt.core")
local limit = require("holt.cli.lib.terminal.limit")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local open = require("holt.cli.journal.open")
local progress_bar = require("holt.util.progress")
local readers = require("holt.journal.reader")
local stream = require("holt.cli.journal.stream")
local term = require("holt.cli.lib.term")

local verb = {
  name = "journal export",
  usage = "holt journal export --data FOLDER [options]",
  summary = "Export all entries of a journal as JSON Lines. Entries are printed in this replica's order, in the format that holt journal "
    .. "import reads. Identical entries produce identical lines.",
  examples = {
    { "holt journal export --data data > shop.ndjson", "export the whole journal" },
    { "holt journal export --data data --meta --only OrderPlaced", "export one message type, with hash, author and time" },
    { "holt journal export --data data --key order-17", "export the entries of one order" },
    { "holt journal export --data data --from 2f6a…64 digits", "export from the entry with this hash onward" },
  },
  flags = lists.joined(open.kept, {
    { "meta", help = "also print hash, author, sequence, holder, node, proven, time and position" },
    { "only", value = "NAME", help = "print only messages with this name; may be repeated", is_repeatable = true },
    { "key", value = "KEY", help = "print only entries with this key", is_single = true },
    { "from", value = "HASH", help = "start at the entry with this hash (default: the first entry)" },
    limit.flag("entries"),
  }),
}

-- The entries of a raw reader, decoded. After a rollback an entry may have fields that only an earlier schema knows.
local function whole_entries(log, reader, most)
  local count = 0
  return function()
    count = count + 1
    local entry = count <= most and reader()
    if not entry then
      return nil
    end
    local message = log.codecs:decode_earlier(entry.name, entry.payload)
    if message and not log.codecs:check(entry.name, entry.payload) then
      entry.payload = message
      return entry
    end
    return must(readers.decode(log, entry))
  end
end

local function export(log, from, values)
  local names, stats = open.names(log, values.only), log:stats()
  local total, shows = stats.next - stats.first, not core.is_terminal(1)
  local reader <close> = log:read({ from = from, filter = names, key = values.key, raw = true })
  local count = 0
  local outcome = { exit = 0 } ---@type holt.JournalOutcome
  stream.print(whole_entries(log, reader, values.limit or math.huge), values, outcome, function(entry)
    count = count + 1
    if shows and count % 1000 == 0 then
      progress_bar("exporting", (entry.position - stats.first) / total)
    end
  end)
  progress_bar("exporting", nil)
  return outcome.exit
end

function verb.run(values)
  local from = values.from or "start"
  if from ~= "start" and (#from ~= 64 or from:find("%X")) then
    term.stop(2, "--from takes a whole hash, 64 hexadecimal digits, not '%s'; holt journal export --meta shows them", from)
  end
  return open.use(open.open(values, true), export, from, values)
end

return verb
