--- holt outbox: the SQL of the outbox, and its relay from the shell.
local jobs = require("holt.cli.lib.terminal.jobs")
local term = require("holt.cli.lib.term")
local verbs = require("holt.cli.lib.objects.verbs")

local SQL = {
  name = "outbox sql",
  usage = "holt outbox sql",
  summary = "Print the SQL that creates the table holt.outbox and the functions holt.put, holt.start and holt.signal. It is safe to run "
    .. "again.",
  examples = { { "holt outbox sql | psql --single-transaction shop", "or put it into a migration" } },
  flags = {},
  arguments = { min = 0, max = 0, names = "" },
  run = function()
    term.print((require("holt.outbox.sql").SCHEMA:gsub("\n$", "")))
    return 0
  end,
}

---@param list table[]
local function print_table(list)
  local format = "%-12s  %-12s  %10s  %7s  %6s  %7s  %s"
  term.print(format:format("outbox", "relay", "position", "waiting", "failed", "blocked", "feeds"))
  for _, one in ipairs(list) do
    term.print(format:format(one.name, jobs.text(one.relay or "-"), one.position, one.waiting, one.failed, one.blocked,
      table.concat(one.feeds, ", ")))
  end
  for _, one in ipairs(list) do
    if not one.relay then
      term.say("no node relays outbox '%s'; start one whose script calls node:outbox", one.name)
    elseif one.problem then
      term.say("outbox '%s' relays nothing: %s", one.name, one.problem:gsub("%c", " "))
    end
    if one.held[1] then
      term.say("held until the relay has caught up, or until holt outbox release %s: %s", one.name, table.concat(one.held, ", "))
    end
  end
end

---@type table<string, holt.VerbText>
local texts = {}

texts.list = {
  summary = "Print each outbox with its relay, its position, the rows that are set aside, and the workflows that it feeds.",
  examples = { { "holt outbox list --node n1", "one line an outbox, and then what needs attention" } },
  flags = { { "json", help = "one JSON object an outbox" } },
  show = function(list, values)
    if values.json then
      for _, one in ipairs(list) do
        verbs.print_json(one)
      end
    elseif list[1] then
      print_table(list)
    else
      term.say("there is no outbox; a script makes one with node:outbox")
    end
  end,
}

texts.release = {
  summary = "Lift the hold of the workflows that an outbox feeds. After a restore, their runs then go on without the signals that the "
    .. "relay has not repeated yet.",
  examples = {
    { "holt outbox release --node n1", "all members were started, nothing was restored, and the database is away" },
    { "holt outbox release billing --forget --node n1", "the outbox 'billing' is not used any more" },
  },
  flags = { { "forget", help = "do not hold them again, and raise no alert that no node relays, until the outbox is used again" } },
  show = verbs.silent,
}

texts.resume = {
  summary = "Let a relay go on that has stopped because its database lacks rows. Exit code 1 when it has not stopped for that.",
  examples = { { "holt outbox resume --node n1", "after the database was restored to an earlier time" } },
  show = function(answer)
    if not answer.was_stopped then
      term.say("the relay has not stopped for missing rows; see: holt outbox list")
      return 1
    end
  end,
}

local verb = {
  name = "outbox",
  usage = "holt outbox VERB [OUTBOX] [options]",
  summary = "Install and manage the outbox in PostgreSQL. Verbs: sql, list, release, resume; holt outbox VERB --help says more about one.",
  examples = {
    { "holt outbox sql | psql --single-transaction shop", "the table and its functions" },
    { "holt outbox list --node n1", "which node relays, how far it is, and what is held" },
  },
  flags = {},
  arguments = { min = 0, max = 1000, names = "VERB" },
  verbs = { "sql", "list", "release", "resume" },
}

---@param word string
---@return holt.Verb
function verb.inner(word)
  return word == "sql" and SQL or verbs.new("outbox " .. word, texts[word])
end

---@param _ table
---@param arguments string[]
---@return integer exit
function verb.run(_, arguments)
  return verbs.refuse("outbox", arguments[1], verb.verbs)
end

return verb
