-- A worker without options. With the argument "die" it is killed in the step "pay".
local holt = require "holt"

local node = holt.node { name = "keeper", cluster = { name = "shop", members = 1 } }
local done = node:map("done")
local flow = node:workflow("flow", { visibility = 1 }, function(w)
  for _, name in ipairs({ "open", "pay", "ship" }) do
    w:step(name, function()
      if arg[1] == "die" and name == "pay" then
        os.execute("kill -KILL $PPID")
      end
      assert(done:set(w.id, (done:get(w.id) or "") .. name .. ";"))
    end)
  end
end)
if arg[1] == "die" then
  assert(node:ready(60))
  assert(flow:start("r"))
end
