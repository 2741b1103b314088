--- Makes a handle equal to its deep copies.
--
-- A spy of busted keeps a deep copy of each argument, and compares it field by field unless it has `__eq`. The tables behind a handle have
-- many cycles, so that would take exponential time.
-- @module holt.util.equal_by

---@param class table The metatable of the handles.
---@param field string|integer Each handle has a userdata or a function of its own there, which its copies share.
return function(class, field)
  function class.__eq(a, b)
    local identity = getmetatable(a) == getmetatable(b) and rawget(a, field)
    return identity and rawequal(identity, rawget(b, field))
  end
end
