--- holt test: runs specs with busted, where `require "holt.test"` finds the kit and the kit finds this program.
local core = require("holt.core")
local coverage = require("holt.cli.lib.project.coverage")
local exists = require("holt.util.paths").exists
local file = require("holt.file")
local lists = require("holt.util.lists")
local quote = require("holt.util.shell").quote
local runner_notes = require("holt.test.runner_notes")
local signals = require("holt.cli.lib.launch.signals")
local term = require("holt.cli.lib.term")

-- What busted is told with the same words.
local PASSED = {
  { "filter", value = "PATTERN", help = "run only specs whose name matches this Lua pattern; may be repeated", is_repeatable = true },
  { "filter-out", value = "PATTERN", help = "skip specs whose name matches this Lua pattern; may be repeated", is_repeatable = true },
  { "tags", "t", value = "TAGS", help = "run only specs with one of these #tags; may be repeated", is_repeatable = true },
  { "exclude-tags", value = "TAGS", help = "skip specs with these #tags; may be repeated", is_repeatable = true },
  { "shuffle", help = "run files and specs in random order" },
  { "seed", value = "NUMBER", help = "rerun simulations with this seed; with --shuffle, it seeds the order instead", kind = "integer" },
  { "repeat", value = "COUNT", help = "run all specs COUNT times", kind = "integer", min = 1 },
  { "no-keep-going", help = "stop at the first failure" },
  { "list", "l", help = "list the specs without running them" },
  { "output", "o", value = "FORMAT", help = "output format: plainTerminal, utfTerminal, TAP, junit or json" },
  { "verbose", "v", help = "show where errors come from" },
}

local verb = {
  name = "test",
  usage = "holt test [PATH ...] [options] [-- options of busted]",
  summary = "Run a project's tests (specs) with busted. Each PATH is a file or a directory of *_spec.lua files. The default is the "
    .. "directory spec.",
  examples = {
    { "holt test", "run all specs of the project" },
    { "holt test spec/shop_spec.lua --filter \"sells\"", "run the matching specs in one file" },
    { "holt test --shuffle --repeat 20", "look for flaky specs" },
    { "holt test --coverage", "find the lines that no spec runs" },
  },
  flags = {
    { "strict", help = "run every simulation seed twice, and fail if the runs differ" },
    { "pedantic", help = "wait for the top level of scripts, refuse unknown node names, and fail if a spec's own service raises" },
    { "coverage", help = "report line coverage of the project's scripts and modules, and write it to lcov.info" },
    { "coverage-file", value = "FILE", help = "like --coverage, but write the LCOV report to FILE" },
    table.unpack(PASSED),
  },
  arguments = { min = 0, max = math.maxinteger, names = "PATH" },
  takes_rest = true,
}

local MISSING = 71 -- exit code of the process when it lacks a module; busted ends with 0 or 1
local STOP_TIMEOUT = 2 -- seconds from a signal until the runner is killed

-- Runs in lua5.4. Modules of this program's build come first; holt.core brings the others. The busted of the archive is used only
-- where Lua finds none, so that the libraries of two installations never mix.
local RUN = [[
local MISSING = %d
local function need(name, hint)
  local ok, problem = pcall(require, name)
  if not ok then
    io.stderr:write("holt: ", hint, "\n", os.getenv("HOLT_LOG_LEVEL") == "debug" and problem .. "\n" or "")
    os.exit(MISSING)
  end
  return package.loaded[name]
end
package.cpath = %q .. package.cpath
local bundled = %q
if bundled and not package.searchpath("busted.runner", package.path) then
  if bundled:find("[;?]") then
    io.stderr:write("holt: Lua cannot load busted from ", bundled, ": move holt to a path without ; and ?\n")
    os.exit(MISSING)
  end
  package.path = bundled .. "?.lua;" .. bundled .. "?/init.lua;" .. package.path
  package.cpath = bundled .. "?.so;" .. package.cpath
end
local run = need("busted.runner", "busted is missing, which runs the specs. Install it: apt-get install lua-busted, or "
  .. "luarocks --lua-version 5.4 install busted")
local core = need("holt.core", "the Lua module of holt is missing: holt/core.so is not in LUA_CPATH. Install the whole package of holt")
require("holt.test.repaired_modules").install()
local notes = require("holt.test.runner_notes")
notes.path = %q
local exit = os.exit
local function stop()
  local folder = package.loaded["holt.test.folder"]
  if folder then folder.remove() end
  exit(1)
end
core.on_signal("SIGINT", stop)
core.on_signal("SIGTERM", stop)
core.on_signal("SIGHUP", function() end) -- holt test gets it too, and decides
package.preload["busted.outputHandlers.junit"] = function() return require("holt.test.junit") end
local load_output = require("busted.modules.output_handler_loader")()
package.loaded["busted.modules.output_handler_loader"] = function()
  return function(busted, output, ...) -- This is busted's last step before it runs the project's helper and specs.
    notes.set("output", output)
    load_output(busted, output, ...)
    require("holt.test.early_exit").watch(require("busted"))
  end
end
local load_filters = require("busted.modules.filter_loader")()
package.loaded["busted.modules.filter_loader"] = function()
  return function(...) require("holt.test.selection").apply(load_filters, ...) end
end
if %s and not package.searchpath("luacov.runner", package.path) then -- holt measures the coverage that .busted may ask for.
  table.insert(arg, 1, "--no-coverage")
end
run({ standalone = false })
]]

-- Where the Lua module of this program may lie: beside it in a build, or in the folder that holt was installed to.
local PLACES = {
  "lib/",
  "../lib/lua/5.4/",
  "../lib64/lua/5.4/",
  "../lib/x86_64-linux-gnu/lua/5.4/",
  "../lib/aarch64-linux-gnu/lua/5.4/",
  "../lib/arm-linux-gnueabihf/lua/5.4/",
}

local function module_path()
  local folder = core.executable():match("^(.*/)")
  for _, place in ipairs(PLACES) do
    if exists(folder .. place .. "holt/core.so") then
      return folder .. place .. "?.so;"
    end
  end
  return ""
end

-- The folder in which the archive has Lua and busted; nil in other installations.
---@return string|nil
local function bundled_folder()
  local folder = core.real_path(core.executable():match("^(.*/)") .. "../lib/holt/busted")
  return folder and folder .. "/"
end

-- The program that runs Lua 5.4 here: the user's, or else that of the archive.
local function find_lua(bundled)
  for _, name in ipairs({ "lua5.4", "lua", "lua54", bundled and bundled .. "lua5.4" }) do
    local process = core.spawn({ name, "-e", "os.exit(_VERSION == 'Lua 5.4')" })
    local code, signal
    if process then
      code, signal = process:wait()
    end
    if code == 0 and not signal then
      return name
    end
  end
  return term.stop(2, "lua5.4 is missing, and is needed to run the specs. Install it: apt-get install lua5.4 lua-busted")
end

---@param values table
---@return boolean
local function wants_coverage(values)
  return values.coverage == true or values.coverage_file ~= nil
end

local function command_of(lua, code, values, paths, rest)
  -- busted's own switch to another Lua goes through a shell, which would split and expand the arguments
  local command = { lua, "-e", code, "/dev/null", "--ignore-lua" }
  for _, flag in ipairs(PASSED) do
    local given = values[flag[1]:gsub("-", "_")]
    for _, value in ipairs(type(given) == "table" and given or { given }) do
      if value ~= "" then -- An unset variable of a shell gives an empty value, with which busted may skip every spec.
        command[#command + 1] = "--" .. flag[1] .. (flag.value and "=" .. value or "")
      end
    end
  end
  return lists.joined(command, rest, paths)
end

-- A build folder has a link to the rocks that scripts/setup has installed. Make Lua look there first.
---@param command table
local function add_rocks(command)
  local rocks = core.real_path(core.executable():match("^(.*/)") .. "rocks")
  if not rocks then
    return
  end
  local path = ("%s/share/lua/5.4/?.lua;%s/share/lua/5.4/?/init.lua;"):format(rocks, rocks)
  local cpath = rocks .. "/lib/lua/5.4/?.so;"
  table.insert(command, 2, "-e")
  table.insert(command, 3, ("package.path, package.cpath = %q .. package.path, %q .. package.cpath"):format(path, cpath))
end

local function report_coverage(folder, values, paths, output)
  local files = coverage.collect(folder, paths)
  if output and not output:find("Terminal$") then -- A program reads stdout.
    io.stderr:write(coverage.table(files, 2), "\n")
  else
    term.print("\n" .. coverage.table(files, 1))
  end
  local ok, err = file.write(values.coverage_file or "lcov.info", coverage.lcov(files))
  if not ok then
    term.stop(1, "cannot write the coverage report: %s; choose another path with --coverage-file", assert(err).message)
  end
end

-- Whether these options of busted change the directory that paths are relative to.
---@param rest string[]
---@return boolean
local function changes_directory(rest)
  return lists.any(rest, function(word) return word:find("^%-%a*C") or word:find("^%-%-directory") end)
end

-- Whether a word among the options of busted may say where the specs are: it is a path, or chooses a configuration file.
---@param word string
---@return boolean
local function may_locate_specs(word)
  if word:find("^%-%a*f") or word:find("^%-%-config%-file") then
    return true
  end
  return exists(word:match("^[^,]*"))
end

---@param paths string[] busted splits each at its commas.
---@param rest string[] These options may name specs or a configuration file.
local function check_paths(paths, rest)
  if changes_directory(rest) then
    return
  end
  for _, list in ipairs(paths) do
    for path in (list .. ","):gmatch("(.-),") do
      if not exists(path) then
        term.stop(2, "there is no file or folder %s", path)
      end
    end
  end
  local is_located = #paths > 0 or lists.any(rest, may_locate_specs)
  if not is_located and not exists("spec") and not exists(".busted") then
    term.stop(2, "there is no directory spec here; give the path of your specs, or start with: holt new NAME")
  end
end

-- Wait for the runner, and end it at a signal. What the specs have started ends with it.
---@param process table
---@return integer code
---@return boolean is_interrupted
local function supervise(process)
  local killer ---@type holt.Task|nil
  local function kill()
    process:kill("KILL")
  end
  local function stop()
    process:kill("TERM")
    killer = core.go(function() -- A spec that computes or blocks does not handle signals.
      core.sleep(STOP_TIMEOUT)
      kill()
    end)
  end
  signals.on_hangup(signals.on_end(stop, kill))
  local code, signal = process:wait()
  if killer then
    killer:cancel()
  end
  return code, killer ~= nil or signal ~= nil
end

---@param notes holt.test.RunnerNotes
local function remove_folders(notes)
  if notes.folder then
    os.execute("rm -rf " .. quote(notes.folder) .. " " .. quote(notes.sockets or notes.folder))
  end
end

-- Specs must also run where /tmp is read-only.
---@return string|nil
local function temporary_file()
  local ok, path = pcall(os.tmpname)
  return ok and path or nil
end

function verb.run(values, paths, rest)
  check_paths(paths, rest)
  local bundled = bundled_folder()
  local lua = find_lua(bundled)
  local notes_path = temporary_file()
  local runner = RUN:format(MISSING, module_path(), bundled, notes_path, wants_coverage(values))
  local command = command_of(lua, runner, values, paths, rest)
  command.die_with_parent = true
  command.env = { HOLT_PROGRAM = core.executable(), HOLT_DATA = false, HOLT_SIM_STRICT = values.strict and "1" or nil,
    HOLT_SIM_SEED = values.seed and not values.shuffle and tostring(values.seed) or nil }
  command.env.HOLT_TEST_MEMORY = os.getenv("HOLT_TEST_MEMORY") or "1"
  command.env.HOLT_TEST_PEDANTIC = values.pedantic and "1" or nil
  local counters <close> = wants_coverage(values) and not values.list and coverage.folder()
  command.env.HOLT_COVERAGE = counters and counters.path or nil
  add_rocks(command)
  local process, err = core.spawn(command)
  if not process then
    runner_notes.take(notes_path)
    return term.stop(1, "cannot start %s: %s", lua, err.message)
  end
  local code, is_interrupted = supervise(process)
  local notes = runner_notes.take(notes_path)
  if is_interrupted then
    remove_folders(notes)
    code = 1
  end
  if counters and code ~= MISSING then
    report_coverage(counters.path, values, paths, notes.output or values.output)
  end
  return code == MISSING and 2 or code
end

return verb
