--- The parts of holt in C that need further libraries: Lua modules of their own, loaded on first use.
-- @module holt.native
local core = require("holt.core")

local PACKAGES = { libhiredis = "libhiredis0.14", libcurl = "libcurl4", libwslay = "libwslay1" }
local loaded = {}

-- Beside the program, or where Lua finds C modules.
local function find(name, file_name)
  local folder = (core.executable() or ""):match("^(.*)/") or "."
  for _, below in ipairs({ "/lib/", "/../lib/", "/../lib/lua/5.4/" }) do -- a build tree, a copied and an installed holt
    local file <close> = io.open(folder .. below .. file_name)
    if file then
      return folder .. below .. file_name
    end
  end
  return package.searchpath(name, package.cpath)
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
  local file_name = name:gsub("%.", "/") .. ".so"
  local path, tried = find(name, file_name)
  if not path then
    error(("%s: %s, a part of holt, was not found: %s"):format(what, file_name, tried), level + 1)
  end
  local open, why = package.loadlib(path, "luaopen_" .. name:gsub("%.", "_"))
  if not open then
    local library = why:match("lib%a+%f[.]")
    local advice = PACKAGES[library] and ("it needs %s: apt-get install %s"):format(library, PACKAGES[library])
    error(("%s: %s (%s)"):format(what, advice or "it cannot be loaded", why), level + 1)
  end
  loaded[name] = open()
  return loaded[name]
end
