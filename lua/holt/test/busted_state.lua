--- Reads the state that busted has no API for. Each result is empty if a release of busted keeps it elsewhere.
-- @module holt.test.busted_state
local M = {}

---busted merges `.busted`, the chosen task and its flags into a local variable of its runner, and publishes them nowhere.
---@return { lpath?: string, cpath?: string, output?: string }
function M.settings()
  local main_thread = debug.getregistry()[1]
  local level = 0
  while debug.getinfo(main_thread, level, "l") do
    for index = 1, math.maxinteger do
      local name, value = debug.getlocal(main_thread, level, index)
      if not name then
        break
      elseif name == "cliArgs" and type(value) == "table" then
        return value
      end
    end
    level = level + 1
  end
  return {}
end

---@param busted table
---@param channel string[]
---@return { fn: function }[]
function M.subscribers(busted, channel)
  local name, mediator = debug.getupvalue(busted.subscribe, 1)
  return name == "mediator" and mediator:getChannel(channel).callbacks or {}
end

return M
