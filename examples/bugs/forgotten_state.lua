-- State in a variable: after a restart the numbers of tickets begin again.
local holt = require "holt"

local is_fixed = ... == "fixed"
local node = holt.node {}
local log = assert(node:journal("tickets", { codec = "msgpack" }))
local issued, number = {}, 0

for entry in log:read { filter = node.name } do
  issued[entry.payload] = true
  number = is_fixed and math.max(number, entry.payload) or number
end

holt.every(1, function()
  number = number + 1
  assert(not issued[number], "a ticket was issued twice")
  assert(log:emit(node.name, number))
end)
