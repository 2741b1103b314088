-- spec/orders_spec.lua
local holt = require "holt"
local test = require "holt.test"

local function mock_mail_worker()
  holt.after(1, function() -- By then the script has created its node.
    node:queue("mail"):work(function() return "mailed" end)
  end)
end

local SHOP = { topology = "topology.lua", options = { http = ":8081" }, setup = mock_mail_worker, seeds = 3, faults = "all" }

test.sim("an order that is out of stock is refunded", SHOP, function(s)
  local payments, state = {}, "open"
  local db = s:stand_in("postgres", function(sql, values)
    if sql:find "^insert into payments" then
      payments[values[1]] = values[3]
    elseif sql:find "^delete from payments" then
      payments = {}
    else
      state = values[2]
    end
    return 1
  end)
  s:always("it is charged at most once", function() return next(payments, (next(payments))) == nil end)

  db:commit(function(outbox) outbox:start("order", "o-1", { email = "ada@example.com", cents = 1990 }) end)
  s:wait_until("it is charged", function() return next(payments) end)
  db:commit(function(outbox) outbox:signal("order", "o-1", "out of stock") end)
  s:eventually("it is refunded", function() return state == "canceled" and next(payments) == nil end)
end)

describe("the mail worker", function()
  it("returns a receipt", function()
    local script = test.write("node.lua", "require('holt').node { cluster = { members = 1 } }")
    local n1 = test.run(script, { options = { http = ":" .. test.free_port(), api = true } })
    test.program { "python3", "-B", "worker.py", "http://" .. n1:http_address() }
    n1:eval(function()
      assert(node:queue("mail", { keep = 60 }):put({ to = "ada@example.com", text = "hello" }, { id = "m-1" }))
    end)
    n1:wait_for "node:queue('mail'):result('m-1')"
    assert.same({ true, "mailed to ada@example.com" }, { n1:eval(function() return node:queue("mail"):result("m-1") end) })
  end)
end)
