-- hub.lua
local holt = require "holt"

local node = holt.node { cluster = { name = "fridges", members = 3 } }
local readings = assert(node:journal("readings", {
  codec = "json",
  keep = { confirmed_by = { majority = true }, time = 30 * 86400 },
}))
local latest, counts, rejected = node:map("latest"), node:map("counts"), node:map("rejected")

local function check(reading)
  assert(type(reading.celsius) == "number", "it has no temperature")
  assert(#assert(holt.json.encode(reading)) <= 1024, "it is too large")
end

readings:on("Reading", function(batch, entries)
  assert(node:txn(function(t)
    for i, entry in ipairs(entries) do
      local is_valid, problem = pcall(check, batch[i])
      if is_valid then
        t:set(latest, entry.node, batch[i])
        t:set(counts, entry.node, (t:get(counts, entry.node) or 0) + 1)
      else
        t:set(rejected, entry.node, { hash = entry.hash, problem = tostring(problem) })
      end
    end
    t:ack(entries)
  end))
end, { group = "summary", batch = 500 })

node:serve("command", function(request)
  local commands, id = node:queue("commands." .. request.device, { keep = 3600, attempts = 3 }), holt.uuid.v4()
  local is_put, err = commands:put(request.command, { id = id, expires = 30 })
  if not is_put then
    return "unknown", err.message
  end
  local results = commands:results({ id }, { wait = 60 })
  local job = results and results[1] or {}
  if job.state == "done" then
    return "done", job.result
  elseif job.state ~= "failed" or job.may_have_run then
    return "unknown"
  elseif job.reason == "expired" then
    return "expired"
  end
  return "failed", job.error
end)
