--- A small cluster on the virtual clock, for specs whose subject is a lease, a rate or a time-out. Call it inside `it`.
local cluster = require("spec.helper.cluster")
local test = require("holt.test")

local SCRIPT = 'holt = require "holt" node = holt.node { cluster = { members = %d } }'
local FLEET_SETTLES = 10 -- Seconds until the members have recorded new clients, after which specs may count the entries of the log.

---@param count integer Members.
---@param f fun(s: holt.Scenario, ...: string) Gets the names of the members; through clients, those of as many clients.
---@param errors? "ignore" Errors that the nodes report do not fail the spec.
return function(count, f, errors)
  local is_through_clients, names = cluster.is_through_clients, {}
  for i = 1, count do
    names[i] = (is_through_clients and "c" or "n") .. i
  end
  local script, clients = test.write("virtual.lua", SCRIPT:format(count)), is_through_clients and count or nil
  test.sim("on the virtual clock", { script = script, nodes = count, clients = clients, errors = errors, seeds = 1 }, function(s)
    s:ready()
    if is_through_clients then
      s:run(FLEET_SETTLES)
    end
    f(s, table.unpack(names))
  end)
end
