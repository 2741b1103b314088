--- holt journal tail: the newest entries, and with --follow those that come.
local core = require("holt.core")
local lists = require("holt.util.lists")
local no_effect = require("holt.cli.lib.no_effect")
local open = require("holt.cli.journal.open")
local paths = require("holt.util.paths")
local stream = require("holt.cli.journal.stream")
local term = require("holt.cli.lib.term")

local ANNOUNCE_TIMEOUT = 2 -- seconds in which a connected node usually announces its journals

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
    { "limit", "n", key = "lines", value = "COUNT", kind = "integer",
      help = "start with the newest COUNT entries (default: 10; without a local journal, all entries)" },
    { "follow", "f", help = "keep printing new entries as they arrive" },
    { "only", value = "NAME", help = "print only messages with this name; may be repeated", is_repeatable = true },
    { "key", value = "KEY", help = "print only entries with this key", is_single = true },
    { "meta", help = "also print hash, author, sequence, holder, node, proven, time and position" },
  }),
  arguments = { min = 0, max = 1, names = "SCHEMA" },
}

---Dial the replicas. The gate opens when one has sent all its entries, when a link fails, or when none has announced the journal.
---@param log holt.Log
---@param values table
---@return holt.Gate
---@return { is_synced: boolean } outcome
local function connect(log, values)
  local decided = core.gate()
  local outcome = { is_synced = false }
  local has_connected = false
  log.events:on("synced", function()
    outcome.is_synced = true
    decided:open()
  end)
  local function check_announced()
    core.sleep(ANNOUNCE_TIMEOUT)
    if log.closed or outcome.is_synced or core.journal_holders(log[1]) > 0 then
      return
    end
    term.say("warning: no connected node has announced a journal named '%s' so far; check --name", log.name)
    decided:open()
  end
  for _, peer in ipairs(open.connect(log, values)) do
    peer:on("backoff", function() decided:open() end)
    peer:on("initialized", function()
      if not has_connected then
        has_connected = true
        core.go_quiet(check_announced)
      end
    end)
  end
  return decided, outcome
end

---@param log holt.Log
---@param values table
---@param awaits_replica boolean The newest entries are known only when a replica has sent all that it has.
---@param printed holt.JournalOutcome
---@return integer exit
local function tail(log, values, awaits_replica, printed)
  local names = open.names(log, values.only)
  local count = values.lines or 10
  local start = open.start_of_newest(log, count, names, values.key)
  if values.follow then
    local decided, outcome = connect(log, values)
    if awaits_replica then
      decided:wait()
    end
    if awaits_replica and outcome.is_synced then
      start = open.start_of_newest(log, count, names, values.key)
    end
  end
  local reader <close> = log:read({ from = start, filter = names, key = values.key, follow = values.follow })
  stream.print(reader, values, printed)
  return printed.exit
end

function verb.run(values, arguments)
  no_effect.override_file(values, "schema", arguments[1])
  values.is_live = values.follow
  local has_links = values.connect or values.listen
  if has_links and not values.follow and not values.db then
    term.stop(2, "--connect and --listen need --follow; add it, or read a local journal with --data FOLDER")
  elseif not values.follow then
    no_effect.warn(values, lists.pluck(open.links, 1), "on the output without --follow: these are the entries in the data directory")
  end
  local is_new = not (values.db and paths.exists(values.db .. "/journal"))
  -- A replica that connects to --listen may come at any time, so all its entries count as new.
  local only_dials = values.connect ~= nil and values.listen == nil
  local awaits_replica = is_new and only_dials and values.lines ~= nil
  local log = open.open(values, not values.follow, HINTS)
  local printed = { exit = 0 } ---@type holt.JournalOutcome
  local function close()
    core.go(function()
      core.exit(open.leave(log, printed.exit))
    end)
  end
  core.on_signal("SIGTERM", close)
  core.on_signal("SIGINT", close)
  local ok, result = pcall(tail, log, values, awaits_replica, printed)
  if log.closed then
    return nil -- ending already
  end
  return open.leave(log, ok and result or open.fail(result))
end

return verb
