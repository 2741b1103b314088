--- holt journal: a journal's peer as a tool. Without a verb of its own a prompt, or lines of JSON in and out.
local core = require("holt.core")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local no_effect = require("holt.cli.lib.no_effect")
local open = require("holt.cli.journal.open")
local options = require("holt.util.options")
local paths = require("holt.util.paths")
local signals = require("holt.cli.lib.launch.signals")
local term = require("holt.cli.lib.term")

local LEVELS = { "trace", "debug", "info", "warn", "error", "silent" }

local verb = {
  name = "journal",
  usage = "holt journal [SCHEMA] [options]\n       holt journal COMMAND [options]",
  summary = "Open a journal interactively, or stream it as JSON Lines. The command runs a replica of the journal, with a prompt or, with "
    .. "--no-repl, with JSON Lines on standard input and output. In both modes it resumes where its last run stopped.",
  examples = {
    { "holt journal shop.proto --data data --listen :7001", "open a prompt, and show entries as they arrive" },
    { "holt journal shop.proto --data copy --connect :7001 --no-repl", "replicate the journal, and read and print JSON Lines" },
    { "echo '{\"name\":\"Hello\",\"payload\":{\"from\":\"Ada\"}}' | holt journal --data data",
      "append an entry, print the new entries, and exit" },
    { "holt journal --data data --no-repl --from-scratch </dev/null | jq .payload", "print the payload of every entry" },
    { "holt journal export --data data > shop.ndjson", "run a subcommand; see holt journal export --help" },
  },
  flags = lists.joined(open.common, open.links, {
    { "no-repl", help = "use JSON Lines instead of a prompt; implied if standard input or output is not a terminal" },
    { "from-scratch", help = "start at the first entry, regardless of the cursor" },
    { "cursor", value = "NAME", help = 'name of the cursor that stores the read position (default: "holt journal")' },
    { "skip", value = "POSITION", help = "skip unreadable entries up to this position", kind = "integer", min = 1 },
    { "meta", help = "with --no-repl: also print hash, author, sequence, holder, node, time and position" },
    { "strict", help = "with --no-repl: stop at the first rejected line; such a line always gives exit code 5" },
    { "log-level", value = "LEVEL", values = LEVELS,
      help = "trace, debug, info, warn, error or silent (default: warn; env: HOLT_LOG_LEVEL)" },
    { "log-format", value = "FORMAT", values = { "text", "json" },
      help = "text, or json for one object per line (default: text; env: HOLT_LOG_FORMAT)" },
  }),
  arguments = { min = 0, max = 1, names = "SCHEMA" },
  verbs = { "tail", "export", "import", "verify", "log", "stats", "check", "compact", "release", "skip" },
}

-- SIGTERM and SIGINT: close and end; the second one ends at once.
local function watch_signals(log, outcome)
  local is_ending = false
  local function on_signal()
    if is_ending then
      core.exit(1)
    end
    is_ending = true
    core.go(function()
      core.exit(open.leave(log, outcome.exit))
    end)
  end
  signals.on_end(on_signal, on_signal)
  return on_signal
end

function verb.run(values, arguments)
  local word = arguments[1]
  if word and not word:find("[./]") and not paths.exists(word) then -- it may be a verb mistyped
    local near = options.nearest(word, verb.verbs)
    term.stop(2, "%s", near and ("there is no command '%s', did you mean: holt journal %s"):format(word, near)
      or ("there is no file and no command '%s'; the commands are: %s; any other argument must be a schema file (.proto)")
        :format(word, table.concat(verb.verbs, ", ")))
  elseif word and values.schema and word ~= values.schema then
    open.misuse(verb, "journal: two schemas, %s and --schema %s; give one", word, values.schema)
  end
  values.schema = word or values.schema
  values.cursor = values.cursor or open.DEFAULT_CURSOR
  values.is_live = true
  local level = values.log_level or os.getenv("HOLT_LOG_LEVEL") or ""
  local problem = level ~= "" and options.problem("HOLT_LOG_LEVEL", level, { "string", values = LEVELS })
  if problem then
    term.stop(2, "journal: %s", (problem:gsub("^option '(%S+)'", "%1")))
  end
  core.log_level(level ~= "" and level or "warn")
  local log = open.typed(values, verb)
  if values.from_scratch then
    log:cursor(values.cursor, "start")
  end
  if values.skip then
    local ok, err = log:skip(values.skip)
    if not ok then
      return open.leave(log, open.fail(err))
    end
  end
  local outcome = { exit = 0 } ---@type holt.JournalOutcome
  local leave = watch_signals(log, outcome)
  local is_prompt = not values.no_repl and core.is_terminal(0) and core.is_terminal(1)
  local ok, result
  if is_prompt then
    no_effect.warn(values, { "meta", "strict" }, "at the prompt; add --no-repl")
    ok, result = pcall(require("holt.cli.journal.prompt").run, log, values, leave)
  else
    ok, result = pcall(require("holt.cli.journal.stream").run, log, values, outcome)
  end
  if not ok and errors.is(result) and (result.code == "canceled" or (result.code == "closed" and log.closed)) then
    return nil -- we are ending already
  end
  return open.leave(log, ok and result or open.fail(result))
end

return verb
