-- An uptime checker on three nodes. Only the leader calls the URLs; when it dies, the next one goes on.
--
--   holt run examples/uptime/uptime.lua --name a --listen :7801 --data false --http :8081 -- http://127.0.0.1:8080/health
--   holt run examples/uptime/uptime.lua --name b --listen :7802 --connect :7801 --data false -- http://127.0.0.1:8080/health
--   holt run examples/uptime/uptime.lua --name c --listen :7803 --connect :7801 --data false -- http://127.0.0.1:8080/health
--
-- The dashboard at http://127.0.0.1:8081 shows the map "sites".
local holt = require("holt")

local INTERVAL = tonumber(os.getenv("UPTIME_INTERVAL") or 10)
assert(arg[1], "name the URLs to check after --")

local node = holt.node { cluster = { name = "uptime", members = 3 } }
local sites = node:map("sites")

local function check(url)
  local response, err = holt.http.request(url, { timeout = 5, headers = { ["User-Agent"] = "uptime/" .. node.name } })
  local state = response and response.ok and "up" or "down: " .. (response and response.status or err.code)
  if sites:get(url) ~= state and sites:set(url, state) then
    print(url .. " is " .. state)
  end
end

print(node.name .. " checks the URLs while it leads")
node:on_leader(function()
  local checks = {}
  for i, url in ipairs(arg) do
    checks[i] = function() check(url) end
  end
  while true do
    assert(holt.all(checks))
    holt.sleep(INTERVAL)
  end
end)
