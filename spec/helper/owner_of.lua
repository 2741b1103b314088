--- Own the key "a" of a map. Returns its owner, and the result of `map:own`.
local core = require("holt.core")

return function(map)
  local started = core.gate()
  local found
  assert(map:set("a", 1, { timeout = 60 }))
  local owners = assert(map:own(function(_, owner)
    found = owner
    started:open()
  end, { ttl = 86400 }))
  assert(started:wait(60))
  return found, owners
end
