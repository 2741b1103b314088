local test = require "holt.test"

local DAY = 86400

local function options(more, review_seconds)
  more.topology, more.env = "examples/booking/topology.lua", { REVIEW_SECONDS = review_seconds }
  return more
end

-- What the services have done: the balance of each booking, and the letter and its time for each address.
local function stand_in(s)
  local balances, letters, charge_keys = {}, {}, {}
  s:stand_in("http://127.0.0.1:8090", function(request)
    local key, body = request.headers["idempotency-key"], request:json()
    if request.path == "/charges" then
      balances[body.booking] = balances[body.booking] or body.amount
      charge_keys[body.booking] = charge_keys[body.booking] or key
      assert(charge_keys[body.booking] == key, body.booking .. " is charged twice")
    elseif request.path == "/refunds" then
      balances[body.booking] = 0
    else
      letters[body.to] = letters[body.to] or { key = key, text = body.text, at = s:now() }
      assert(letters[body.to].key == key, body.to .. " gets two letters")
    end
    return 201
  end)
  return balances, letters
end

-- Call a method of the workflow at one member after the other, until one answers.
local function call(s, ...)
  while true do
    local answer, value = s:eval("b" .. s:random(3), function(method, ...)
      local booking = node and node:workflow("booking") -- luacheck: ignore 113
      if booking then
        return booking[method](booking, ...)
      end
    end, ...)
    if answer ~= nil then
      return answer, value
    end
    s:run(0.5)
  end
end

local function book(s, id, count)
  local passengers = {}
  for i = 1, count do
    passengers[i] = { email = id .. i, seat = id .. i }
  end
  call(s, "start", id, { card = "4242", passengers = passengers })
end

-- Python does not run in a simulation: the members render tickets, until the booking has ended.
local function render(s, id)
  repeat
    s:run(0.5)
  until s:eval("b" .. s:random(3), [[
    local job = node and node:queue("tickets"):reserve()
    if job then job:ack { result = "Ticket " .. job.body.booking } end
    return node and node:workflow("booking"):result(...) ~= nil]], id)
end

local function seats(s)
  return s:eval("b1", "node:map('seats'):size { linearizable = true, timeout = 60 }")
end

test.sim("a booking waits two days for its approval, and no longer #slow", options { seeds = 1 }, function(s)
  local balances, letters = stand_in(s)
  s:ready()
  book(s, "group", 50)
  book(s, "forgotten", 2)
  s:run(2 * DAY - 60)
  assert.same({ { group = 6000, forgotten = 240 }, 52 }, { balances, seats(s) })

  call(s, "signal", "group", "approved")
  render(s, "group")
  assert.same({ true, "Ticket group" }, { call(s, "result", "group") })
  for i = 1, 50 do
    assert.equal("Ticket group", letters["group" .. i].text)
  end
  assert.is_true(letters.group50.at - letters.group1.at > 2, "50 letters at 20 a second")

  assert.same({ false, "not reviewed in time" }, { call(s, "result", "forgotten") })
  assert.same({ { group = 6000, forgotten = 0 }, 50 }, { balances, seats(s) })
end)

test.sim("a bad deploy is rolled back, and no booking is lost", options { seeds = 1 }, function(s)
  local good = "examples/booking/booking.lua"
  local file <close> = assert(io.open(good))
  local source = file:read("a"):gsub("function%(w, order%)", "%0 w:step('screen', function() end)") -- a new first step, and no new version
  local bad = test.write("bad.lua", source)
  local function deploy(script)
    assert.equal("stuck", select(2, s:reload("b1", { script = script })).code)
    for i = 1, 3 do
      assert(s:reload("b" .. i, { script = script, force = true }))
    end
  end
  local function state_after_approval(id)
    call(s, "signal", id, "approved")
    s:run(5)
    return call(s, "get", id).state
  end
  local balances = stand_in(s)
  s:ready()
  book(s, "before", 1)
  s:run(5)

  deploy(bad)
  book(s, "during", 2)
  assert.equal("stuck", state_after_approval("before"))

  deploy(good)
  render(s, "before") -- It goes on by itself.
  assert.equal("stuck", state_after_approval("during"))
  call(s, "retry", "during", { skip = "screen" })
  render(s, "during")
  assert.same({ { before = 120, during = 240 }, 3 }, { balances, seats(s) })
end)

test.sim("only the approved booking keeps its money and its seats #slow", options({ faults = "all", seeds = 5 }, "20"), function(s)
  local balances, letters = stand_in(s)
  s:at(40, s.calm)
  book(s, "group", 5)
  call(s, "signal", "group", "approved", nil, { id = "review" })
  for _, id in ipairs { "refused", "canceled", "forgotten" } do
    book(s, id, 2)
  end
  call(s, "signal", "refused", "refused", nil, { id = "review" })
  call(s, "cancel", "canceled")
  render(s, "group")
  assert.same({ true, "Ticket group" }, { call(s, "result", "group") })
  for _, id in ipairs { "refused", "canceled", "forgotten" } do
    assert.is_false((call(s, "result", id)))
    assert.equal(0, balances[id] or 0)
    assert.is_nil(letters[id .. 1])
  end
  for i = 1, 5 do
    assert.equal("Ticket group", letters["group" .. i].text)
  end
  s:calm()
  s:ready()
  assert.same({ 600, 5 }, { balances.group, seats(s) })
end)
