-- Release 0.3 has left runs in the middle of a loop over `pairs`, in the order of its own process.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local PEOPLE = 16
local SCRIPT = ([[
  node = require("holt").node { cluster = { members = 1 } }
  payroll = node:workflow("payroll", function(w)
    local wages, round = {}, 0
    for i = 1, %d do
      wages[w.id == "numbers" and i * 7919 or "person-" .. i] = 100
    end
    for person in pairs(wages) do
      round = round + 1
      w:txn("pay " .. (w.id == "named" and person or round), function(t)
        local paid = node:map(w.id)
        t:set(paid, person, (t:get(paid, person) or 0) + 1)
      end)
      if round == 8 and w.id ~= "finished" then w:wait("funds") end
      if round == 12 then w:sleep("replay", 0.01) end
    end
    if w.id == "finished" then w:wait("funds") end
  end)
  function paid_once(id)
    local count = 0
    for _, times in node:map(id):pairs() do count = count + assert(times == 1 and 1, "somebody was paid twice") end
    return count
  end
]]):format(PEOPLE)

describe("a loop that the last release has begun", function()
  releases.one("HOLT_OLD", "pays each person once, or is stuck if nobody can know who was paid", function(old, new)
    local expected = { named = "done", numbers = "done", finished = "done", counted = "stuck" }
    test.executable = old
    local node = test.start { name = "a", script = SCRIPT, flags = { "--data", test.folder() .. "/data" } }
    node:wait_for("paid_once and node:ready(1)")
    for id in pairs(expected) do
      node:eval(("assert(payroll:start(%q))"):format(id))
      node:wait_for(("(table.remove(payroll:get(%q).steps) or {}).name == 'funds'"):format(id))
    end
    node:stop()
    test.executable = new
    node:restart()
    node:wait_for("paid_once and node:ready(1)")
    for id, state in pairs(expected) do
      node:eval(("assert(payroll:signal(%q, 'funds'))"):format(id))
      node:wait_for(("payroll:get(%q).state == %q"):format(id, state))
      assert.equal(state == "done" and PEOPLE or 8, node:eval(("paid_once(%q)"):format(id)))
    end
  end)
end)
