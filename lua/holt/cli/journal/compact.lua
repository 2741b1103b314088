--- holt journal compact: the room of deleted entries back to the disk.
local open = require("holt.cli.journal.open")
local term = require("holt.cli.lib.term")

local verb = {
  name = "journal compact",
  usage = "holt journal compact --data FOLDER [--name NAME]",
  summary = "Return the space of deleted entries to the disk. This needs room for a new file beside the old file; a kill at any point "
    .. "leaves one complete file. While a node has the folder open, call log:compact() there instead.",
  examples = {
    { "holt journal compact --data data", "says how much the disk got back" },
  },
  flags = { open.kept[1], open.kept[2] },
}

local function compact(log)
  term.print(("%d bytes given back, %d left on the disk"):format(assert(log:compact()), log:stats().bytes))
  return 0
end

function verb.run(values)
  return open.use(open.open(values, true, { locked = "let that process call log:compact(), or end it first" }), compact)
end

return verb
