-- Clients in a process whose loop turns rarely.
local test = require("holt.test")

describe("a busy process with clients", function()
  local member, fleet

  before_each(function()
    member = test.start({ name = "n1", script = "node = require('holt').node { cluster = { members = 1 } }" })
    member:wait_for("node:ready(0)")
    fleet = test.start({ name = "fleet", script = ([[
      holt, address = require "holt", %q
      node = holt.node {}
      function client(name) return holt.node { name = name, cluster = { client = true } } end
    ]]):format(member:address()) })
  end)

  it("begins only some of their dials in one turn, and all in the end", function()
    local begun = fleet:eval([[
      local function free_descriptor()
        for number = 0, math.maxinteger do
          local file <close> = io.open("/proc/self/fdinfo/" .. number)
          if not file then return number end
        end
      end
      clients = {}
      for i = 1, 150 do clients[i] = client("c" .. i) end
      local before = free_descriptor()
      for _, each in ipairs(clients) do each:connect(address) end
      local most = 0
      for _ = 1, 5 do
        holt.sleep(0)
        local after = free_descriptor()
        most, before = math.max(most, after - before), after
      end
      return most
    ]])
    assert.is_true(begun > 0)
    assert.is_true(begun < 120, begun) -- On a loaded machine the watchdog adds some turns.
    fleet:eval("for _, each in ipairs(clients) do assert(each:ready { timeout = 600 }) end")
  end)

  it("does not blame the cluster for a time-out that a task sees late", function()
    local code, message = fleet:eval([[
      local late = client("late")
      holt.go(function()
        holt.sleep(0)
        os.execute("sleep 0.2")
        late:connect(address)
        while not late:leader() do end
      end)
      local _, err = late:ready { timeout = 0.1 }
      return err.code, err.message
    ]])
    assert.equal("no_quorum", code)
    assert.matches("did not reach the leader in time", message)
  end)
end)
