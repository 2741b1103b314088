--- `must(f())` passes the results of a call on, or raises its error table as it is. `false`, and nil without an error, pass.
-- @module holt.util.must

---@param ... any
---@return any ...
return function(...)
  local first, err = ...
  if first == nil and err ~= nil then
    error(err, 0)
  end
  return ...
end
