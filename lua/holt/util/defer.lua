--- A scope guard: `local _ <close> = defer(f, x)` calls `f(x)` when the block ends, also by an error or a cancel.
-- @module holt.util.defer

---@class holt.Guard
---@field package [1] function|false
---@field package [2] any
local Guard = {}
Guard.__index = Guard

---The block has succeeded: do not call the function.
function Guard:dismiss()
  self[1] = false
end

function Guard:__close()
  return self[1] and self[1](self[2])
end

---@param f function
---@param argument? any
---@return holt.Guard
return function(f, argument)
  return setmetatable({ f, argument }, Guard)
end
