-- A script for scenarios: nodes pass on the key of a write, and note in `seen` what a read of it gives, and when.
-- The first letter of a node's name is its cluster: "n" has three members and "b" has one. Other nodes are in no cluster.
-- The node "p" buffers only one event. Each run of the script subscribes to "run.*" or "run.>", in turns.
-- luacheck: globals node orders seen look store
local holt = require("holt")

local CLUSTERS = { n = { name = "shop", members = 3 }, b = { name = "bank", members = 1 } }

local cluster = CLUSTERS[os.getenv("NAME"):sub(1, 1)]
node = holt.node { cluster = cluster, buffer_max = os.getenv("NAME") == "p" and 1 or nil }
orders = cluster and node:map("orders")
seen = {}

---Returns "found", "missing", or the code of the error.
function look(key, options)
  local has_read, value = pcall(orders.get, orders, key, options)
  local result = value and "found" or "missing"
  if not has_read then
    result = value.code
  end
  seen[#seen + 1] = { key = key, result = result, at = holt.now() }
  return result
end

function store(member, key)
  assert(node:call("store." .. member, key, { wait = 5 }))
  return key
end

node:serve("store." .. node.name, function(key) return assert(orders:set(key, true)) end)
node:serve("look." .. node.name, function(key) return look(key) end)
node:serve("forward." .. node.name, function(request) return store(request.member, request.key) end)
node:on("stored." .. node.name, function(key) look(key) end)

holt.stash.is_odd_run = not holt.stash.is_odd_run
node:on(holt.stash.is_odd_run and "run.*" or "run.>", function(key) look(key) end)

local web = node:http { listen = ":8080", token = "sesame" }
web:get("/orders/:key", function(request) return look(request.params.key) end)
web:get("/plain/:key", function(request) return tostring(orders:get(request.params.key)) end)
