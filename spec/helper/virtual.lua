--- A small cluster on the virtual clock, for specs whose subject is a lease, a rate or a time-out. Call it inside `it`.
local cluster = require("spec.helper.cluster")
local test = require("holt.test")

local SCRIPT = 'holt = require "holt" node = holt.node { cluster = { members = %d } }'

---@param count integer Members.
---@param f fun(s: holt.Scenario, ...: string) Gets the names of the members; through clients, those of as many clients.
return function(count, f)
  local is_through_clients, names = cluster.is_through_clients, {}
  for i = 1, count do
    names[i] = (is_through_clients and "c" or "n") .. i
  end
  local script = test.write("virtual.lua", SCRIPT:format(count))
  test.sim("on the virtual clock", { script = script, nodes = count, clients = is_through_clients and count or nil, seeds = 1 }, function(s)
    s:ready()
    f(s, table.unpack(names))
  end)
end
