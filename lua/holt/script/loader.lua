--- A `require` whose modules may block while they load. Two tasks that require one module wait for one load;
-- a circle of modules that require each other gives a clear error. Under `holt run`, modules lie beside the script.
-- @module holt.script.loader
local core = require("holt.core")
local defer = require("holt.util.defer")
local digest = require("holt.script.digest")
local lists = require("holt.util.lists")
local modules = require("holt.script.modules")
local options = require("holt.util.options")
local paths = require("holt.util.paths")
local scope = require("holt.script.scope")
local tables = require("holt.util.tables")
local terms = require("holt.script.terms")
local text = require("holt.util.text")

local M = {}

local load = load -- A script may have a global of this name.

-- What is being loaded now: name -> { task, gate }; and which module each task waits for: task -> name.
core.loading = core.loading or {}
core.loading_waits = core.loading_waits or {}
local loading, waits = core.loading, core.loading_waits

local main = {} -- stands for the main thread

local beside = {} -- the folders of the script
local base ---@type string|nil The working directory in which these folders were named.
local spec_paths ---@type { path: string, cpath: string }|nil The search paths of the spec that has started this process.
local file_searchers = {} ---@type function[] The searchers that read package.path and package.cpath.
local loaded_beside = {} ---@type table<string, boolean> By module: whether its file was beside the script when it was loaded.

---It is called for each module beside the script that a searcher has compiled from another language.
---@type fun(path: string, source: string)|nil
M.on_compiled = nil

-- Whether package.path cannot contain a folder, because its name has the special characters of templates.
local function is_odd(folder)
  return folder:find("[;?]") ~= nil
end

local function templates_of(folder)
  return folder .. "?.lua;" .. folder .. "?/init.lua;"
end

-- The folders of the script. They become absolute once it has changed its working directory.
local function script_folders()
  if not base or core.real_path(".") == base then
    return beside
  end
  local folders = {}
  for i, folder in ipairs(beside) do
    folders[i] = paths.resolve(folder, base)
  end
  return folders
end

-- The file of a module in one of these folders.
local function find_in(folders, name, extension)
  for _, folder in ipairs(folders) do
    local path = paths.of_module(folder, name, extension)
    if path then
      return path
    end
  end
end

local function is_holts(name)
  return name:find("^holt%f[.\0]") ~= nil
end

-- Whether waiting for `name` would wait for ourselves in the end; then the modules on the way.
local function circle(name, task)
  local way = { name }
  local record = loading[name]
  while record do
    if record.task == task then
      return way
    end
    local wanted = waits[record.task]
    if not wanted then
      return nil
    end
    way[#way + 1] = wanted
    record = loading[wanted]
  end
  return nil
end

-- Search as Lua's own searchers of files do, in the paths of the spec.
local function search_spec_paths(name)
  if not spec_paths or is_holts(name) then
    return nil
  end
  local own_paths = { path = package.path, cpath = package.cpath }
  local _ <close> = defer(function()
    tables.assign(package, own_paths)
  end)
  tables.assign(package, spec_paths)
  for _, searcher in ipairs(file_searchers) do
    local loader, data = searcher(name)
    if type(loader) == "function" then
      return loader, data
    end
  end
end

local function find(name)
  if type(package.searchers) ~= "table" then
    error("'package.searchers' must be a table", 3)
  end
  local messages = {}
  for _, searcher in ipairs(package.searchers) do
    local loader, data = searcher(name)
    if type(loader) == "function" then
      return loader, data
    elseif type(loader) == "string" then
      messages[#messages + 1] = (loader:gsub("^\n\t", ""))
    end
  end
  local loader, data = search_spec_paths(name)
  if loader then
    return loader, data
  end
  error(("module '%s' not found:\n\t%s"):format(name, table.concat(messages, "\n\t")), 3)
end

-- A searcher of Fennel or Teal returns the file that it compiles. This gives that module's file beside the script, if it has one.
local function find_compiled(name, loader, data)
  local extension = type(data) == "string" and data:match("%.([^./]+)$")
  local is_c_module = extension == "so" or debug.getinfo(loader, "S").what == "C"
  if not extension or extension == "lua" or is_c_module then
    return nil
  end
  return find_in(script_folders(), name, extension)
end

local function note_compiled(name, path)
  local source = text.read_lua(path) or paths.read(path) -- The script's own searcher may take any encoding.
  if source then
    digest.add_module(name, source)
    if M.on_compiled then
      M.on_compiled(path, source)
    end
  end
end

-- Run a module. Its error is not caught here, so a traceback has the module's lines.
local function run(name, loader, data)
  local record = { task = core.current() or main, gate = core.gate() }
  loading[name] = record
  local _ <close> = defer(function()
    loading[name] = nil
    record.gate:open()
  end)
  local _ <close> = terms.enter(nil) -- A module runs once, and serves later terms too.
  local value
  if is_holts(name) then
    value = loader(name, data)
  else
    local compiled = find_compiled(name, loader, data)
    if compiled then
      note_compiled(name, compiled)
    end
    loaded_beside[name] = (compiled or find_in(script_folders(), name)) ~= nil
    value = scope.within(modules.begin(name, loader, loaded_beside[name]), core.call, loader, name, data)
  end
  if value ~= nil then
    package.loaded[name] = value
  elseif package.loaded[name] == nil then
    package.loaded[name] = true
  end
end

---Like Lua's own, but the module's top level may wait.
---@param name string
---@param surplus? any
---@return any module
---@return any? data
function M.require(name, surplus)
  if type(name) ~= "string" then
    error(("bad argument #1 to 'require' (string expected, got %s)"):format(type(name)), 2)
  elseif type(surplus) == "table" and rawget(surplus, "timeout") then
    error("require: it takes no option 'timeout'; call require within holt.timeout", options.script_level())
  elseif surplus ~= nil then
    options.surplus_options("require", surplus)
  end
  while true do
    local present = package.loaded[name]
    if present then
      modules.required(name)
      return present
    end
    local task = core.current() or main
    local record = loading[name]
    if not record then
      break
    end
    local way = circle(name, task)
    if way then
      way[#way + 1] = name
      local words = #way > 2 and table.concat(way, "' requires '") or (name .. "' requires '" .. name)
      error(("circular require: '%s'; move what both need into a third module"):format(words), 2)
    end
    waits[task] = name
    local ok, err = pcall(record.gate.wait, record.gate)
    waits[task] = nil
    if not ok then
      error(err, 0)
    end
  end
  local loader, data = find(name)
  if core.is_in_coroutine() then -- An error may end it without closing its variables.
    local ok, err = pcall(run, name, loader, data)
    if not ok then
      error(err, 0)
    end
  else
    run(name, loader, data)
  end
  return package.loaded[name], data
end

-- The same as package.path, except that each folder that has become absolute stands before its relative form.
local function search_path(folders)
  local path = package.path
  for i, folder in ipairs(folders) do
    local position = folder ~= beside[i] and (";" .. path):find(";" .. templates_of(beside[i]), 1, true)
    if position and not is_odd(folder) then
      path = path:sub(1, position - 1) .. templates_of(folder) .. path:sub(position)
    end
  end
  return path
end

-- Like Lua's own searcher, except for how it reads a file.
local function search(name)
  local folders = script_folders()
  local path, problem = find_in(lists.filter(folders, is_odd), name), nil
  if not path then
    path, problem = package.searchpath(name, search_path(folders))
  end
  if not path then
    return problem
  end
  local source, err = text.read_lua(path)
  local chunk
  if source then
    chunk, problem = load(source, "@" .. path)
  else
    problem = err.message
  end
  if not chunk then
    error(("error loading module '%s' from file '%s':\n\t%s"):format(name, path, problem), 0)
  end
  digest.add_module(name, source --[[@as string]])
  return chunk, path
end

local function folder_of(path)
  return path:match("^(.*/)[^/]*$") or "./"
end

---Find modules beside a script, NAME.lua or NAME/init.lua; if the script is a symbolic link, also beside its
---target. This replaces the folders of an earlier call.
---@param script string Its path.
function M.look_beside(script)
  for _, folder in ipairs(beside) do
    local first, last = package.path:find(templates_of(folder), 1, true)
    package.path = first and package.path:sub(1, first - 1) .. package.path:sub(last + 1) or package.path
  end
  beside = { folder_of(script) }
  base = core.real_path(".")
  local file_folder = folder_of(core.real_path(script) or script)
  if (core.real_path(beside[1]) or "") .. "/" ~= file_folder then
    beside[2] = file_folder
  end
  for i = #beside, 1, -1 do
    if not is_odd(beside[i]) then
      package.path = templates_of(beside[i]) .. package.path
    end
  end
end

---For a reload: follow the script's link again, and let the modules beside it load anew.
---@param script string Its path.
---@return fun() look_back Restores the folders.
function M.look_again(script)
  local before = { path = package.path, beside = beside, base = base, loaded_beside = tables.merged(loaded_beside) }
  local folders = script_folders()
  M.look_beside(script)
  for name in pairs(package.loaded) do
    local is_scripts = type(name) == "string" and not is_holts(name)
    if is_scripts and (loaded_beside[name] or find_in(folders, name) or find_in(beside, name)) then
      package.loaded[name] = nil
    end
  end
  return function()
    package.path = before.path
    beside = before.beside
    base = before.base
    loaded_beside = before.loaded_beside
  end
end

---The loaded modules of holt, by name. They must never be unloaded: handles and registrations refer to their state.
---@return table<string, any>
function M.own_modules()
  local own = {}
  for name, module in pairs(package.loaded) do
    if type(name) == "string" and is_holts(name) then
      own[name] = module
    end
  end
  return own
end

---After a reload: remove the templates that the script has added to the search paths once more.
function M.tidy_paths()
  for _, name in ipairs({ "path", "cpath" }) do
    if type(package[name]) == "string" then
      local seen, templates = {}, {}
      for template in package[name]:gmatch("[^;]*") do
        if not seen[template] then
          seen[template], templates[#templates + 1] = true, template
        end
      end
      package[name] = table.concat(templates, ";")
    end
  end
end

---Find C modules in the program's own prefix first, if lua-cjson is there, as in the archive and in a tree of LuaRocks.
---In a build folder, that prefix is the link to the rocks of scripts/setup.
function M.look_in_prefix()
  local here = (core.executable() or ""):match("^.*/")
  local folder = here and (here:match("^(.*/)bin/$") or (here .. "rocks/"))
  local cjson = folder and folder .. "lib/lua/5.4/cjson.so"
  if not cjson or not core.real_path(cjson) then
    return
  elseif folder:find("[;?]") then -- package.cpath cannot contain these
    package.preload.cjson = package.loadlib(cjson, "luaopen_cjson")
  else
    package.cpath = folder .. "lib/lua/5.4/?.so;" .. package.cpath
  end
end

---In a process that a spec has started, look in busted's `lpath` and `cpath` for a module that nothing else finds.
function M.look_in_spec_paths()
  local path = os.getenv("HOLT_TEST_LPATH")
  spec_paths = path and { path = path, cpath = os.getenv("HOLT_TEST_CPATH") or "" }
end

---Replace Lua's own searcher; only for the program, where package.searchers is still unchanged.
function M.install()
  _G.require = M.require
  package.searchers[#package.searchers - 2] = search -- the last two are for C modules
  file_searchers = { table.unpack(package.searchers, #package.searchers - 2) }
end

return M
