--- Programs in Python and Node. Specs start hundreds of them, so this leaves out what makes a start slow.
local holt = require("holt")
local seeds = require("spec.helper.seeds")
local tables = require("holt.util.tables")
local test = require("holt.test")
local waiting = require("holt.test.waiting")

local M = {}

-- With this variable, Node parses every authority of its file at each start.
M.ENV = { NODE_EXTRA_CA_CERTS = false, LD_PRELOAD = false }

local python, python_path, websocket_flag

local function output(command, input)
  local exit = assert(holt.process.run(command, { input = input, timeout = waiting.scaled(60), env = M.ENV }))
  assert(exit.ok, exit.stdout .. exit.stderr)
  return exit.stdout
end

-- A version manager's python3 is a shell script, and its Python is usually built without optimisation. So a short run prefers the
-- system's Python, if that is new enough for the library.
local FIND_PYTHON = [[
  for python; do
    "$python" -S -c 'import sys; assert sys.version_info >= (3, 11); print(sys.executable, end="")' && exit
  done]]

local function find_python()
  python = python or output({ "sh", "-c", FIND_PYTHON, "sh", seeds.sample_of("python3", "/usr/bin/python3"), "python3" })
  return python
end

---As `test.program`.
---@param command holt.test.Words
---@return holt.test.Program
function M.program(command)
  if command[1] == "python3" then
    command[1] = find_python()
    table.insert(command, 2, "-S") -- The library needs no installed package.
  end
  command.env = tables.merged(M.ENV, command.env)
  return test.program(command)
end

---A compiled copy of the library for Python. It lasts until `remove`, so several specs share it.
---@return string path For PYTHONPATH.
function M.python_path()
  if not python_path then
    python_path = output({ "mktemp", "-d" }):match("[^\n]+")
    output({ "cp", "-r", "examples/languages/python/holt", python_path })
    output({ find_python(), "-S", "-m", "compileall", "-q", python_path })
  end
  return python_path
end

---For teardown.
function M.remove()
  if python_path then
    output({ "rm", "-r", python_path })
    python_path = nil
  end
end

---Run the body of an async function in Node, and return its result.
---@param code string
---@return any
function M.javascript(code)
  websocket_flag = websocket_flag or output({ "node", "--help" }):match("%-%-experimental%-websocket") or "--no-warnings"
  return holt.json.decode(output({ "node", websocket_flag, "-" }, [[
    globalThis.WebSocket ??= require("undici").WebSocket;
    (async () => { ]] .. code .. [[ })().then(result => { console.log(JSON.stringify(result)); process.exit(0); });]]))
end

return M
