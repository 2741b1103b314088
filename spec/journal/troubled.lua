-- Gathers sales with a cursor or a group, as its argument says. A spec puts `trouble` into the stash.
-- luacheck: globals node sales
local holt = require("holt")

local stash = holt.stash
stash.got = stash.got or {}
node = holt.node()
sales = assert(node:journal("sales", { codec = "json" }))
sales.events:on("error", function() end)
sales:on("Sale", function(n)
  if stash.trouble then
    stash.trouble(n)
  end
  table.insert(stash.got, n)
end, { [arg[1]] = "totals" })
