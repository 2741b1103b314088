-- The members of narrow_link_spec.lua and of spec/netns/narrow.lua.
-- luacheck: globals holt node codes readings got command
holt = require("holt")
node = holt.node({ cluster = { members = tonumber(os.getenv("MEMBERS")) or 1 } })
codes = node:map("codes")
readings = assert(node:journal("readings", { codec = "json" }))
got = 0

local totals, commands = node:map("totals"), node:queue("commands")

readings:on("Reading", function() got = got + 1 end)
readings:on("Sale", function(_, entry)
  assert(node:txn(function(t)
    t:set(totals, entry.node, (t:get(totals, entry.node) or 0) + 1)
    t:ack(entry)
  end))
end, { group = "totals" })

-- Returns the result of a job at the locker, and the seconds that it took.
function command(door, timeout)
  local began = holt.now()
  local job = assert(commands:put(door, { expires = timeout }))
  return assert(commands:result(job, timeout)), holt.now() - began
end
