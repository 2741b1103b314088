-- An assumption about order: events of two senders may overtake each other.
local holt = require "holt"

local is_fixed = ... == "fixed"
local node = holt.node {}
local version, shown = 0, 0

-- n1 and n2 take turns by the clock.
if node.name ~= "n3" then
  holt.sleep(node.name == "n2" and 0.5 or 0)
  holt.every(1, function() node:emit("price", holt.now()) end)
  return
end

node:on("price", function(of)
  version = is_fixed and math.max(version, of) or of
  assert(version >= shown, "an old price has replaced a newer one")
  shown = version
end)
