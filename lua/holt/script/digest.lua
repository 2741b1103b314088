--- The digest of what runs: the texts of the script and its modules as they were loaded, and its schemas. No path is part of it.
-- @module holt.script.digest
local core = require("holt.core")
local script_modules = require("holt.script.modules")

local M = {}

local DIGITS = 16

---@class holt.LoadedCode
---@field script? string
---@field modules table<string, string> Texts by the name that `require` got.
---@field schemas table<string, string[]> By their bytes: the modules that were loading when each was read.

local running = { modules = {}, schemas = {} } ---@type holt.LoadedCode
local loading = running -- They differ while a reload prepares.
local cached ---@type string|nil

---@param source string
function M.set_script(source)
  loading.script, cached = source, nil
end

---@param name string
---@param source string
function M.add_module(name, source)
  if not name:find("^holt%f[.\0]") then
    loading.modules[name], cached = source, nil
  end
end

---@param bytes string
function M.add_schema(bytes)
  local modules = loading.schemas[bytes] or {}
  for name, record in pairs(rawget(core, "loading") or {}) do
    if record.task == core.current() then
      modules[#modules + 1] = name
    end
  end
  loading.schemas[bytes], cached = modules, nil
end

---A reload begins, and has unloaded the modules that it reads again.
---@param source string
function M.prepare(source)
  loading = { script = source, modules = {}, schemas = {} }
  for name, text in pairs(running.modules) do
    loading.modules[name] = package.loaded[name] and text or nil
  end
  for bytes, modules in pairs(running.schemas) do
    for _, name in ipairs(modules) do
      if loading.modules[name] then
        loading.schemas[bytes] = { name }
      end
    end
  end
end

---@param is_accepted boolean|nil Whether the reload has succeeded.
function M.conclude(is_accepted)
  running = is_accepted and loading or running
  loading, cached = running, nil
end

---@param code holt.LoadedCode
---@param left_out table<string, true> Names of modules. Their schemas are left out too.
---@return string
local function compute(code, left_out)
  local sha256 = core.sha256_hex
  local lines = { "script " .. sha256(code.script or "") }
  for name, text in pairs(code.modules) do
    if not left_out[name] then
      lines[#lines + 1] = ("module %s %s"):format(sha256(text), name)
    end
  end
  for bytes, modules in pairs(code.schemas) do
    if not left_out[modules[1]] then
      lines[#lines + 1] = "schema " .. sha256(bytes)
    end
  end
  table.sort(lines)
  return sha256(table.concat(lines, "\n")):sub(1, DIGITS)
end

---@return { digest: string }|nil status Nothing in a process without a script.
function M.status()
  if not running.script then
    return nil
  end
  cached = cached or compute(running, {})
  return { digest = cached }
end

local quoted = { texts = {} } ---@type { digest?: string, texts: table<string, true> }

---@param source string
local function add_quoted(source)
  for _, pattern in ipairs({ '"([^"\n]+)%f["]', "'([^'\n]+)%f[']" }) do
    for text in source:gmatch(pattern) do
      quoted.texts[text] = true
    end
  end
end

---Whether the running script or one of its modules has exactly this text between two quotes.
---@param text string
---@return boolean
function M.has_quoted(text)
  cached = cached or compute(running, {})
  if quoted.digest ~= cached then
    quoted = { digest = cached, texts = {} }
    add_quoted(running.script or "")
    for _, source in pairs(running.modules) do
      add_quoted(source)
    end
  end
  return quoted.texts[text] == true
end

---The digest of a function, with the script and the modules that are loaded so far. While a reload prepares, those are the ones
---that the new script has required, as after a start of that script.
---@param f function It may come from `holt eval`, and is then part of no script.
---@return string
function M.of_function(f)
  local is_lua, bytecode = pcall(string.dump, f, true)
  return core.sha256_hex(compute(loading, script_modules.unrequired()) .. (is_lua and bytecode or ""))
end

return M
