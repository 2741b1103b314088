-- Prints the events of webhook.lua.
local holt = require("holt")

holt.node {}:on("hook.*", function(body)
  print(holt.event().subject .. " " .. holt.json.encode(body))
end)
print("waits for hooks")
