-- The client of narrow_link_spec.lua and of `scripts/bench narrow-link`.
-- luacheck: globals holt node codes readings connects take_commands record
holt = require("holt")
node = holt.node({ cluster = { client = true, slow_heartbeat = os.getenv("SLOW_HEARTBEAT") and true } })
codes = node:map("codes", { offline = true })
readings = assert(node:journal("readings", { codec = "json", fetch = false }))

connects = 0
node.events:on("peer_connected", function() connects = connects + 1 end)

function take_commands()
  node:serve("echo", function(text) return text end)
  node:queue("commands"):work(function(door) return "opened " .. door end)
end

function record(count)
  for _ = 1, count do
    assert(readings:emit("Reading", { text = ("x"):rep(200) }))
  end
end
