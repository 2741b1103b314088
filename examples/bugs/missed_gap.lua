-- A missed gap: a copy that is kept up by changes goes wrong when some of them are dropped.
local holt = require "holt"

local is_fixed = ... == "fixed"
local node = holt.node { buffer_max = 20, timeout = 2 }
local total = 0

if node.name == "n1" then
  holt.every(0.1, function()
    total = total + 1
    node:emit("added", 1, total)
  end)
end

local heard, latest = 0, 0
node:on("added", function(amount, truth)
  heard, latest = heard + amount, truth
end)

if is_fixed then
  node.events:on("gap", function(_, count) heard = heard + count end)
end

holt.every(1, function()
  assert(heard >= latest, "the copy has fallen behind for good")
end)
