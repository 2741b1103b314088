--- The command line: finds the verb, reads its arguments, runs it.
-- Exit codes: 0 done, 1 failed, 2 usage, 3 no quorum, 4 timeout, 5 schema, 6 outcome unknown,
-- 7 no responder. stdout is data, stderr is talk.
--
-- Each verb has a file here. What verbs share is in lib/, where each part requires only those before it:
--
--   term.lua, args.lua   output and arguments
--   installation.lua     finding installed files
--   no_effect.lua        warnings of ignored flags
--   data_owner.lua       root's work in another user's data directory
--   terminal/            the prompt, --limit, and jobs in words
--   ask/                 finding and asking a running node
--   objects/             the verbs of shared objects and queues
--   workflows/           the verbs of workflows
--   transfer/            export, import, backup and restore
--   launch/              starting, keeping and stopping the processes of nodes
--   project/             the files of a new project, and coverage
--   help/                the manual and completion
-- @module holt.cli
local args = require("holt.cli.lib.args")
local core = require("holt.core")
local lists = require("holt.util.lists")
local manual = require("holt.cli.lib.help.manual")
local options = require("holt.util.options")
local term = require("holt.cli.lib.term")

local M = {}

local GROUPS = {
  { title = "Get started", "demo", "new", "explain" },
  { title = "Run nodes", "run", "up", "config", "down", "ps", "reload", "restart" },
  { title = "Inspect and debug", "status", "fleet", "top", "tasks", "profile", "watch", "why", "repl", "eval" },
  { title = "Events and journals", "emit", "call", "emitter", "journal" },
  { title = "Shared objects", "get", "set", "remove", "push", "pop", "destroy", "owners" },
  { title = "Background work", "queue", "workflow", "schedules", "outbox" },
  { title = "Cluster administration", "keys", "member", "export", "import", "backup", "restore", "recover" },
  { title = "Test and benchmark", "test", "sim", "bench" },
  { title = "Shell and editor", "completion", "man", "types" },
}

-- Advice for commands that other tools have. The nearest spelling would mislead: `stop` is no typo of `top`.
local ADVICE = {
  stop = ", did you mean: holt down",
  start = "; start a script with holt run, or a topology file with holt up",
  logs = "; nodes log to standard error, which holt run and holt up show. Under systemd, use journalctl",
}

local VERBS = {}
for _, group in ipairs(GROUPS) do
  table.move(group, 1, #group, #VERBS + 1, VERBS)
end
M.VERBS = VERBS

local function inner_verb(name, word)
  local make = require("holt.cli." .. name).inner
  return make and make(word) or require("holt.cli." .. name .. "." .. word)
end

---The verbs in the order of `holt --help`, each followed by its own verbs.
---@return holt.CatalogEntry[]
function M.entries()
  local list = {}
  for _, name in ipairs(VERBS) do
    local verb = require("holt.cli." .. name)
    list[#list + 1] = { words = name, verb = verb, verbs = verb.verbs or {} }
    for _, inner in ipairs(verb.verbs or {}) do
      list[#list + 1] = { words = name .. " " .. inner, verb = inner_verb(name, inner), verbs = {} }
    end
  end
  return list
end

local function general_help()
  local lines = {
    "Run, inspect and manage holt nodes: networked processes that are scripted in Lua.",
    "",
    "Examples:",
    "  holt demo",
    "      run a short demo of a three-node cluster",
    "  holt run node.lua --name n1 --listen :7001 --connect :7002",
    "      run a script as one node",
    "  holt up topology.lua",
    "      start all nodes of a topology file",
    "",
    "Usage: holt COMMAND [options]",
  }
  for _, group in ipairs(GROUPS) do
    lines[#lines + 1] = ("\n%s:"):format(group.title)
    for _, name in ipairs(group) do
      lines[#lines + 1] = args.command_row(name, require("holt.cli." .. name))
    end
  end
  lines[#lines + 1] = ""
  lines[#lines + 1] = "Run holt COMMAND --help for details on a command, and holt --version for the version."
  lines[#lines + 1] = manual.locate("Manual: docs/README.md")
  return table.concat(lines, "\n") .. "\n"
end

local function dispatch(argv)
  local name = argv[1]
  if name == nil then
    term.put_stderr("error", general_help())
    return 2
  elseif name == "--version" or name == "-V" or name == "version" then
    term.print("holt " .. core.version .. (core.commit ~= "" and (" (%s)"):format(core.commit) or ""))
    return 0
  elseif name == "--help" or name == "-h" or (name == "help" and not argv[2]) then
    term.write(general_help())
    return 0
  elseif name == "help" then
    return dispatch({ argv[2], "--help" })
  elseif name:find("%.lua$") then
    term.stop(2, "there is no command '%s'; a script is started with: holt run %s", name, name)
  elseif ADVICE[name] then
    term.stop(2, "there is no command '%s'%s", name, ADVICE[name])
  elseif not lists.find(VERBS, name) then
    local near = options.nearest(name, name:sub(1, 1) == "-" and { "--version", "--help" } or VERBS)
    term.stop(2, "there is no command '%s'%s", name, near and (", did you mean: holt " .. near) or "; see: holt --help")
  end
  local verb = require("holt.cli." .. name)
  local inner = verb.find and verb.find(argv) or lists.find(verb.verbs or {}, argv[2]) and inner_verb(name, argv[2])
  if inner then
    verb, name = inner, inner.name
  end
  local last = #argv
  local is_group = verb.verbs and not verb.flags[1]
  if is_group and argv[2] and argv[2]:find("^%w") then -- The word is no inner verb. That is the mistake, and not the flags behind it.
    last = 2
  end
  local values, arguments, rest = args.parse(verb, table.move(argv, inner and 3 or 2, last, 1, {}))
  if not values then
    return term.stop(2, "%s: %s", name, arguments)
  elseif values.help then
    term.write(args.help(verb, function(word) return inner_verb(name, word) end))
    return 0
  end
  if values.log_format then
    core.log_format(values.log_format)
  end
  return term.guard(name, verb.run, values, arguments, rest, M.entries) -- `man` and `completion` describe all verbs
end

---Run the program. Returns the exit code, or nil when the process shall live on until nothing is left to do.
---@param ... string The arguments, without the program's name.
---@return integer|nil
function M.main(...)
  require("holt.otlp").is_left_to_command = true
  require("holt.script.loader").look_in_prefix()
  require("holt.script.loader").look_in_spec_paths()
  return term.guard("holt", dispatch, { ... })
end

return M
