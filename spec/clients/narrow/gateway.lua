-- The plain nodes of narrow_link_spec.lua.
-- luacheck: globals node readings got
node = require("holt").node({})
readings = assert(node:journal("readings", { codec = "json" }))
got = 0

readings:on("Reading", function() got = got + 1 end)
node:serve("name." .. node.name, function() return node.name end)
