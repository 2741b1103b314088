--- A spec that runs one script in a simulation. The script has the globals `holt`, `node`, `rooms` and `states`.
local busted = require("busted")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local OPENING = [[
  holt = require "holt"
  node = holt.node { cluster = { members = %d, snapshot_threshold = %s } }
  rooms, states = node:map("rooms"), node:map("states")
  function on_close(f) return setmetatable({}, { __close = f }) end
]]

---`shape` has the `script`, and may have `members`, `clients`, `errors`, `snapshot_threshold` and `prepare(s)`, which runs
---before the nodes do.
return function(name, shape, body)
  busted.it(name, function()
    local members = shape.members or 1
    local script = OPENING:format(members, shape.snapshot_threshold) .. (shape.script or "")
    local given = { script = test.write("rooms.lua", script), nodes = members, clients = shape.clients, errors = shape.errors }
    given.seeds = seeds.count(3)
    local report = test.sim.run(given, function(s)
      local prepared = shape.prepare and shape.prepare(s)
      s:ready()
      s:run(1)
      body(s, prepared)
    end)
    assert(not report.failure, report.failure and report.failure.text)
  end)
end
