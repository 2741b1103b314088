--- The parts of holt in C that need further libraries: Lua modules of their own, loaded on first use.
-- @module holt.util.native
local core = require("holt.core")

local loaded = {}

-- From the program: a build tree, a copied holt, and installations under the names that systems give their libraries.
local FOLDERS = {
  "lib",
  "../lib",
  "../lib/lua/5.4",
  "../lib64/lua/5.4",
  "../lib/x86_64-linux-gnu/lua/5.4",
  "../lib/aarch64-linux-gnu/lua/5.4",
  "../lib/arm-linux-gnueabihf/lua/5.4",
}

-- The path of the module, beside the program or where Lua finds C modules; or nil and the reason.
local function find(file_name)
  local program = (core.executable() or ""):match("^(.*)/") or "."
  local paths = {}
  for _, folder in ipairs(FOLDERS) do
    paths[#paths + 1] = ("%s/%s/%s"):format(program, folder, file_name)
  end
  for template in package.cpath:gmatch("[^;]*%?[^;]*") do
    paths[#paths + 1] = template:gsub("%?", (file_name:gsub("%.so$", "")))
  end
  for _, path in ipairs(paths) do
    local file <close> = io.open(path)
    if file then
      return path
    end
    local note <close> = io.open(path .. ".missing") -- the build left the part out, and says what to do
    if note then
      return nil, note:read("l")
    end
  end
  return nil, ("%s, a part of holt, was not found as: %s"):format(file_name, table.concat(paths, ", "))
end

---The module; raises with what to install if it cannot be loaded.
---@param name string "holt.http.wire"
---@param what string The function that needs it, for messages.
---@param level integer As for `error`, seen from the caller.
---@return any
return function(name, what, level)
  if loaded[name] then
    return loaded[name]
  end
  local path, reason = find(name:gsub("%.", "/") .. ".so")
  if not path then
    error(("%s: %s"):format(what, reason), level + 1)
  end
  local open, why = package.loadlib(path, "luaopen_" .. name:gsub("%.", "_"))
  if not open then
    local library, version = why:match("^(lib%a+)%.so%.([%d.]+): cannot open") -- Debian names a package after these two
    local advice = library and ("it needs %s: apt-get install %s%s"):format(library, library, version)
    error(("%s: %s (%s)"):format(what, advice or "it cannot be loaded", why), level + 1)
  end
  loaded[name] = open()
  return loaded[name]
end
