--- Runs a topology file, which finds the modules beside it from any folder.
-- @module holt.topology.file
local core = require("holt.core")
local digest = require("holt.script.digest")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local nodes = require("holt.node")
local options = require("holt.util.options")
local paths = require("holt.util.paths")
local plan = require("holt.topology.plan")
local text = require("holt.util.text")

local M = {}

local modules = {} ---@type table<string, string> The files of the modules beside it that the last run has loaded, by name.

---pcall(chunk), during which os.getenv finds `env` in front of the environment.
---@param env table<string, string|false>
---@param chunk function
---@param read? table<string, string|false> Gets the variables that were asked for, with the answers.
---@return boolean ok
---@return any result
function M.call_with(env, chunk, read)
  local getenv = os.getenv
  local function overlaid(name)
    local value = getenv(name)
    if env[name] ~= nil then
      value = env[name] and tostring(env[name]) or nil
    end
    if read then
      read[name] = value or false
    end
    return value
  end
  rawset(os, "getenv", overlaid)
  local ok, result = pcall(chunk)
  rawset(os, "getenv", getenv)
  return ok, result
end

---@param path string
---@return string
local function folder_of(path)
  return path:match("^(.*/)[^/]*$") or "./"
end

---A searcher for the modules beside a file. It belongs behind Lua's own.
---@param path string
---@return function
function M.searcher(path)
  local folder = folder_of(path)
  return function(name)
    local file = paths.of_module(folder, name)
    if not file then
      return ("no file '%s%s.lua'"):format(folder, (name:gsub("%.", "/")))
    end
    local source, err = text.read_lua(file)
    if not source then
      error(assert(err).message, 0)
    end
    local chunk, broken = load(source, "@" .. file)
    if not chunk then
      error(broken, 0)
    end
    digest.add_module(name, source)
    return chunk, file
  end
end

-- Remember the modules beside the file that have been loaded since `before`, and warn of those that another file hides.
---@param path string
---@param before table<string, true>
local function note_modules(path, before)
  for name in pairs(package.loaded) do
    local beside = not before[name] and type(name) == "string" and paths.of_module(folder_of(path), name)
    if beside and not name:find("^holt%f[.\0]") then
      modules[name] = package.searchpath(name, package.path) or beside
      if core.real_path(modules[name]) ~= core.real_path(beside) then
        options.warn(("require \"%s\" resolves to %s instead of %s; rename one of the two"):format(name, modules[name], beside), path)
      end
    end
  end
end

---Unload the modules of the last run that have another file beside a script.
---@param script string
function M.make_way_for(script)
  for name, file in pairs(modules) do
    local own = paths.of_module(folder_of(script), name)
    if own and core.real_path(own) ~= core.real_path(file) then
      package.loaded[name] = nil
    end
  end
end

---@param path string
---@param chunk function
---@param env table<string, string|false>
---@param read? table
---@return boolean ok
---@return any result
local function run(path, chunk, env, read)
  for name in pairs(modules) do -- They may have changed, or read other variables this time.
    package.loaded[name], modules[name] = nil, nil
  end
  local before, searcher = {}, M.searcher(path)
  for name in pairs(package.loaded) do
    before[name] = true
  end
  local refusal = nodes.refusal -- A script is no topology file, and must not begin its work here.
  nodes.refusal = ("this is a script, not a topology file; start it with: holt run %s"):format(path)
  table.insert(package.searchers, searcher)
  local ok, result = M.call_with(env, chunk, read)
  lists.remove(package.searchers, searcher)
  nodes.refusal = refusal
  note_modules(path, before)
  return ok, result
end

---Run a file once, and make its plan.
---@param path string
---@param env? table<string, string|false> Variables that the file sees besides those of the process; false hides one.
---@param read? table<string, string|false> Gets the variables that the file has read.
---@return holt.Plan|nil
---@return holt.Error?
function M.evaluate(path, env, read)
  local source, err = text.read_lua(path)
  if not source and assert(err).code == "not_found" then
    local message = "cannot read the topology file %s; give the path of a Lua file that returns one"
    return errors.fail("not_found", message:format(assert(err).message))
  elseif not source then
    return nil, err
  end
  local chunk, broken = load(source, "@" .. path, "t")
  local ok, result = false, broken --[[@as any]]
  if chunk then
    ok, result = run(path, chunk, env or {}, read)
  end
  if not ok then
    local message = errors.text(result)
    return errors.fail("script_error", message:find(path, 1, true) and message or (path .. ": " .. message))
  end
  local planned, wrong = plan.of(result, path)
  for _, node in ipairs(planned and planned.nodes or {}) do
    for name, value in pairs(node.env) do
      node.env[name] = tostring(value)
    end
  end
  return planned, wrong
end

return M
