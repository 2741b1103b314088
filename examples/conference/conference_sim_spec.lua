-- luacheck: read globals node
local test = require "holt.test"

local OPTIONS = { topology = "examples/conference/topology.lua", seeds = 2 }

local function seated(s)
  return s:eval("m1", function()
    local users = {}
    for person in node:map("people"):values() do
      if person.is_admitted then
        table.insert(users, person.user)
      end
    end
    return table.concat(users, " ")
  end)
end

test.sim("the conference gives the seats of a dead server's guests to those who wait", OPTIONS, function(s)
  s:wait_output("guests", "cyd waits")
  s:eval("guests", "assert(node:map('people'):clear())")
  for _, guest in ipairs { { "ada", "media1" }, { "bob", "media2" }, { "cyd", "media2" }, { "dan", "media2" } } do
    s:eval(guest[2], "assert(node:call('room.join', { room = 'lobby', user = ... }))", guest[1])
    s:run(1)
  end
  assert.equal("ada bob", seated(s))
  s:crash("media1")
  s:run(15)
  assert.equal("bob cyd", seated(s))
  assert.equal("heard at 1 servers", s:eval("guests", "node:call('say', { user = 'cyd', text = 'at last' })"))
end)

test.sim("the conference slows a speaker down to the pace of its recorders", OPTIONS, function(s)
  s:wait_output("guests", "ada has a seat")
  for said = 1, 40 do
    assert.equal("heard at 2 servers", s:eval("guests", "node:call('say', { user = 'ada', text = 'and more' })"))
    assert.is_true(said - s:eval("guests", "node:map('recorded'):get('lobby', { linearizable = true }) or 0") <= 20)
  end
  s:run(5)
  assert.equal(40, s:eval("m1", "node:map('recorded'):get('lobby')"))
end)
