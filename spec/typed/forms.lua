-- Right programs that lua/holt/types must accept, in forms that the examples lack. `scripts/check "Lua types"` reads this; nothing runs it.
local holt = require("holt")

local node = holt.node { cluster = { name = "forms", members = 1 } }
local queue = node:queue("mail")

local function send(body, job)
  if job.attempts > 3 then
    return nil, "given up"
  end
  print(body)
end

queue:work(send):close()
queue:work(send, { workers = 2 }):close()
queue:work({ workers = 2 }, send):close()

node:every("@daily", print)
node:every("@daily", { id = "daily" }, print)
node:every({ id = "often", interval = 60 }, print)
node:every("@daily", print, { id = "last" })
node:every(print, { id = "first", interval = 60 })

local web = node:http { listen = ":0" }
web:before(function()
  return 401, "who are you?"
end)
web:get("/nothing", function() end)
web:get("/body", function()
  return { ok = true }
end)
web:post("/status", function()
  return 201, { id = 7 }
end)
web:any("/headers", function()
  return 302, "", { location = "/" }
end)
