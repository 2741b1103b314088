--- holt outbox: the SQL of the outbox, and its relay from the shell.
local jobs = require("holt.cli.lib.terminal.jobs")
local term = require("holt.cli.lib.term")
local verbs = require("holt.cli.lib.objects.verbs")

local SQL = {
  name = "outbox sql",
  usage = "holt outbox sql",
  summary = "Print the SQL that installs the outbox. It creates the table holt.outbox and the functions holt.put, holt.start and "
    .. "holt.signal, and is safe to run more than once.",
  examples = { { "holt outbox sql | psql --single-transaction shop", "install the outbox; you can also put the SQL in a migration" } },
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
      term.say("these workflows are paused: they are held until the relay has caught up, or until you run holt outbox release %s: %s",
        one.name, table.concat(one.held, ", "))
    end
  end
end

---@type table<string, holt.VerbText>
local texts = {}

texts.list = {
  summary = "List the outboxes and their status. For each outbox, it shows the relay, the position, the rows that are set aside, and the "
    .. "workflows that the outbox feeds.",
  examples = { { "holt outbox list --node n1", "list the outboxes, followed by anything that needs attention" } },
  flags = { { "json", help = "print one JSON object per outbox" } },
  show = function(list, values)
    if values.json then
      for _, one in ipairs(list) do
        verbs.print_json(one)
      end
    elseif list[1] then
      print_table(list)
    else
      term.say("there is no outbox; a script creates one with node:outbox")
    end
  end,
}

texts.release = {
  summary = "Release the workflows that wait for an outbox's relay, so that overdue waits time out. The runs then continue without "
    .. "the signals that the relay has not yet delivered.",
  examples = {
    { "holt outbox release --node n1", "lift the hold after a restart of all members, if the database is down and nothing was restored" },
    { "holt outbox release billing --forget --node n1", "stop workflows from waiting for an outbox that you no longer use" },
  },
  flags = { { "forget", help = "until the outbox is used again, do not make its workflows wait for it, and do not alert that it has no "
    .. "relay" } },
  show = verbs.silent,
}

texts.resume = {
  summary = "Resume a relay that stopped because rows are missing from its database, or because a former cluster has relayed its rows. "
    .. "Exits with 1 if the relay has not stopped for such a reason.",
  examples = {
    { "holt outbox resume --node n1", "resume after the database was restored, or go on after the rows of a former cluster" },
    { "holt outbox resume --again --node n1", "in a new cluster, repeat all jobs, runs and signals that the table keeps" },
  },
  flags = { { "again", help = "in a new cluster, relay the rows of the former one again" } },
  show = function(answer)
    if not answer.was_stopped then
      term.stop(1, "nothing to resume: the relay has not stopped for missing rows, or for those of a former cluster; see: holt outbox list")
    elseif answer.given_up then
      term.say("the relay goes on after the rows of the former cluster. Their unfinished jobs and runs are given up, and %d waiting, "
        .. "failed or blocked row(s)", answer.given_up)
    end
  end,
}

local verb = {
  name = "outbox",
  usage = "holt outbox COMMAND [OUTBOX] [options]",
  summary = "Install and manage the transactional outbox in PostgreSQL.",
  examples = {
    { "holt outbox sql | psql --single-transaction shop", "create the outbox table and its functions" },
    { "holt outbox list --node n1", "show which node is the relay, its position, and which workflows are held" },
  },
  flags = {},
  arguments = { min = 0, max = 1000, names = "COMMAND" },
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
