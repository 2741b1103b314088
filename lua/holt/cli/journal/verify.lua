--- holt journal verify: every entry's bytes, hash, links and signatures.
local open = require("holt.cli.journal.open")
local progress_bar = require("holt.util.progress")
local term = require("holt.cli.lib.term")

local verb = {
  name = "journal verify",
  usage = "holt journal verify --data FOLDER [--name NAME]",
  summary = "Verify the integrity of a journal. The command checks the bytes, hash, links and signatures of every entry, and exits with 1 "
    .. "if an entry is corrupt. The next run on this directory fetches that entry from connected replicas.",
  examples = {
    { "holt journal verify --data data", "verify the journal, and print how many entries are intact" },
    { "holt journal verify --data data && echo sound", "use the exit code in a script" },
  },
  flags = open.kept,
}

function verb.run(values)
  local log = open.open(values, true)
  local ok, result = log:verify({
    progress = function(done, total)
      progress_bar("verifying", done / math.max(total, 1))
    end,
  })
  progress_bar("verifying", nil)
  local damaged = ok and log:stats().damaged or 0
  if damaged > 0 then -- the file was made anew at the opening, which was told
    term.print(("%d entries are in order; others were lost because the file was damaged"):format(result))
    return open.leave(log, 1)
  elseif ok then
    term.print(("%d entries are in order"):format(result))
    return open.leave(log, 0)
  end
  for _, position in ipairs(result.damaged or {}) do
    term.print(("position %d is damaged"):format(position))
  end
  return open.leave(log, open.fail(result))
end

return verb
