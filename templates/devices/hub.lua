-- hub.lua
local holt = require "holt"

local node = holt.node { defaults = "0.6", cluster = { name = "fridges", members = 3 } }
local readings = assert(node:journal("readings", { codec = "json", keep = { time = 30 * 86400 } }))
local latest, counts = node:map("latest"), node:map("counts")

readings:on("Reading", function(batch, entries)
  assert(node:txn(function(t)
    for i, reading in ipairs(batch) do
      local device = entries[i].node
      t:set(latest, device, reading)
      t:set(counts, device, (t:get(counts, device) or 0) + 1)
    end
    t:ack(entries)
  end))
end, { group = "summary", batch = 500 })

node:serve("command", function(request)
  local commands, id = node:queue("commands." .. request.device, { keep = 3600, attempts = 3 }), holt.uuid.v4()
  assert(commands:put(request.command, { id = id, expires = 30 }))
  local is_done, result, reason = commands:result(id, { wait = 60 })
  if is_done then
    return "done", result
  elseif is_done == nil then
    return "unknown", result.message
  elseif reason == "expired" then
    return "expired"
  end
  return "failed", result
end)
