-- The chain of shops where a shop may use only HTTPS: it dials one URL, and nginx passes its link to any member of the office.
-- docs/use/transports.md has the configuration of nginx. OFFICE=wss://office.example/holt holt up examples/offline/https.lua
local shape = require("holt.topology")
local shops = tonumber(os.getenv("SHOPS")) or 12
local url = os.getenv("OFFICE") or "wss://localhost/holt"
local first_port = tonumber(os.getenv("HTTP_PORT")) or 8081

local function office(number)
  return { name = "office" .. number, script = "office.lua", options = { http = ":" .. first_port + number - 1, http_links = true } }
end

return {
  base_port = 7611,
  authority = "data/keys",
  options = { data = "data/{name}", admin = "operator" },
  restart = "on-failure",
  nodes = shape.mesh({
    office(1),
    office(2),
    office(3),
    { name = "shop", count = shops, script = "shop.lua", client = true, connect = { url },
      allow = { "use chain", "read prices", "append sales", "write commands.{name}" } },
  }),
}
