-- The specs of what nodes hold under faults, and of many that wait, through clients.
-- Tags: sample=2
local again = require("spec.helper.again")

again(_ENV, "objects/held")
again(_ENV, "objects/waiting", {
  ["each watch decodes only its own part"] = "a member cannot select keys whose codec runs in the client's Lua",
  ["the calls of pop get items in their order"] = "it steers the line of a member; client_waits_spec.lua has order and unused turns",
})
