-- A scheduler on several nodes: each run of the plan happens once, whichever nodes are up. Stop, update and start them one
-- after the other: no run is missed, and none happens twice.
--
--   holt run examples/scheduler/scheduler.lua --name a --listen :7501 --connect :7502 --data data/a     (and b, c)
local holt = require("holt")

local PLAN = { backup = 1, report = 2 } -- seconds between two runs

local node = holt.node { cluster = { name = "scheduler", members = 3 } }
local runs = node:queue("runs", { attempts = 3, visibility = 10 })
local history = node:map("history")

-- Every node puts every run into the queue. The id of a run is its name and time, and a queue accepts an id once.
local function plan(name, every)
  local at = os.time() // every * every
  while node:is_open() do
    at = at + every
    local ok, err
    repeat
      ok, err = runs:put({ name = name, at = at }, { id = name .. "@" .. at, key = name, at = at })
      if ok == nil then
        print("cannot plan: " .. tostring(err))
        holt.sleep(0.2)
      end
    until ok ~= nil or not node:is_open()
    holt.sleep(math.max(0, at - os.time()))
  end
end

assert(node:ready { timeout = 60 })
print(node.name .. " plans and takes runs; each is printed by the node that does it")
for name, every in pairs(PLAN) do
  holt.go(plan, name, every)
end

-- A run that fails is tried again. When a node stops, it gives its run back, and another node takes it at once.
runs:work({ workers = 2 }, function(run)
  print(("%s of %s"):format(run.name, os.date("%X", run.at)))
  assert(history:set(run.name .. "@" .. run.at, node.name))
end)
