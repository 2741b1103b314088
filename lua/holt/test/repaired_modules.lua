--- Specs run in plain Lua, whose `require` does not call holt's `load`, and so skips the repair of miscompiled code.
-- @module holt.test.repaired_modules
local M = {}

local dump, getinfo, load = string.dump, debug.getinfo, load -- A spec may replace them with stubs.

---@param search fun(name: string): any, any
---@return fun(name: string): any, any
local function with_repair(search)
  return function(name)
    local ok, result, path = pcall(search, name)
    if not ok then
      error(result, 0)
    end
    local is_chunk = type(result) == "function" and getinfo(result, "S").what == "main"
    local is_holts = name:find("^holt%f[.\0]") -- The build has repaired these.
    if is_chunk and path ~= ":preload:" and not is_holts then
      return assert(load(dump(result))), path
    end
    return result, path
  end
end

---Make Lua's own searchers pass the chunk of each file through `load`.
function M.install()
  for i, search in ipairs(package.searchers) do
    if type(search) == "function" and getinfo(search, "S").what == "C" then
      package.searchers[i] = with_repair(search)
    end
  end
end

return M
