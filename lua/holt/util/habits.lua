--- What `#`, `ipairs` and `pairs` do with a handle that is no collection: they warn, once for each line.
--
-- They raise no error, because libraries that print or compare tables try them on every value. Lua 5.4 has no metamethod for `ipairs`,
-- so holt's `ipairs` looks for `__holt_ipairs`.
-- @module holt.util.habits
local options = require("holt.util.options")

local M = {}

local function nothing() end

---@param handle any
---@param advice string What to write instead.
---@return integer
function M.no_length(handle, advice)
  options.warn(("#: %s has no length; %s"):format(tostring(handle), advice), options.script_line())
  return 0
end

---@param handle any
---@param advice string
---@return function
function M.no_items(handle, advice)
  options.warn(("ipairs: %s is not a list; %s"):format(tostring(handle), advice), options.script_line())
  return nothing
end

---The handles of this class are not lists.
---@param class table
---@param advice string
function M.no_list(class, advice)
  function class:__len()
    return M.no_length(self, advice)
  end
  function class:__holt_ipairs()
    return M.no_items(self, advice)
  end
end

---The handles of this class have contents that neither `ipairs` nor `pairs` shows.
---@param class table
---@param advice string
function M.no_table(class, advice)
  M.no_list(class, advice)
  function class:__pairs()
    options.warn(("pairs: this iterates only over the internal fields of %s; %s"):format(tostring(self), advice), options.script_line())
    return next, self
  end
end

return M
