--- Warnings of what an exit drops. They are given at `os.exit`, and when the Lua state closes, whichever comes first.
--
-- Lua runs the youngest finalizer first. So a function still finds the objects intact that were made before it was set.
-- @module holt.util.at_exit
local M = {}

local guards = {} ---@type table<any, { key: any, f?: fun(key: any) }>

local Guard = {}

function Guard:__gc()
  local f = self.f
  self.f = nil
  if f then
    f(self.key)
  end
end

---Call `f(key)` once when the process ends, in place of an earlier function of this key.
---@param key any
---@param f? fun(key: any) It must not wait.
function M.set(key, f)
  if guards[key] then
    guards[key].f = nil
  end
  guards[key] = f and setmetatable({ key = key, f = f }, Guard)
end

---What `os.exit` does first; holt.node.exit replaces it. It does not return if it ends the process itself.
---@param status integer
---@return integer status To exit with.
function M.prepare(status)
  return status
end

local STATUS = { [true] = 0, [false] = 1 }
local lua_exit = os.exit

---@param code? boolean|integer
---@param ... any
local function exit(code, ...)
  local status = STATUS[code == nil or code] or math.tointeger(code)
  if not status then
    local _, problem = pcall(lua_exit, code)
    error((tostring(problem):gsub("'%?'", "'exit'")), 2) -- Lua has no name for the function that this one has replaced.
  end
  status = M.prepare(status --[[@as integer]])
  for _, guard in pairs(guards) do
    pcall(Guard.__gc, guard)
  end
  return lua_exit(status, ...)
end

os.exit = exit -- luacheck: ignore 122

return M
