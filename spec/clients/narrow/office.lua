-- The members of narrow_link_spec.lua and of `scripts/bench narrow-link`.
-- luacheck: globals holt node codes got command
holt = require("holt")
node = holt.node({ cluster = { members = tonumber(os.getenv("MEMBERS")) or 1 } })
codes = node:map("codes")
got = 0

local readings = assert(node:journal("readings", { codec = "json" }))
local totals, commands = node:map("totals"), node:queue("commands", { keep = 600 })

node:serve("office.echo", function(text) return text end)
readings:on("Reading", function() got = got + 1 end)
readings:on("Sale", function(_, entry)
  assert(node:txn(function(t)
    t:set(totals, entry.node, (t:get(totals, entry.node) or 0) + 1)
    t:ack(entry)
  end))
end, { group = "totals" })

-- Returns the result of a job at the locker, or nil if it has none in time.
function command(door, seconds)
  local id = "door-" .. door
  assert(commands:put(door, { id = id, expires = seconds }))
  local is_done, result = commands:result(id, { wait = seconds })
  return is_done and result or nil
end
