-- `map:call` while its owner reloads, stops or fails, and the calls that owners make.
-- Tags: sample=3
-- luacheck: globals holt node rooms states owners outcome runs
local scenario = require("spec.owners.scenario")

-- These keys hash to one partition.
local FROM, TO = "account-1", "account-657"

-- A request is a list: the seconds to sleep, and then a key to call with the rest of the list.
local CHAINS = [[
  if node.name ~= "n1" then
    owners = rooms:own(function(key, owner)
      owner:serve(function(steps)
        holt.sleep(steps[1] or 0)
        if not steps[2] then return key .. " at " .. node.name end
        local function call() return rooms:call(steps[2], { table.unpack(steps, 3) }) end
        if steps.in_branch then return holt.timeout(4, call) end
        return call()
      end)
    end)
  end
]]

local function begin_call(s, steps, timeout)
  local place = s:eval("n1", function(from, to)
    assert(rooms:set_all { [from] = true, [to] = true })
    assert(rooms:call(from, {}))
    return rooms:owner(from)
  end, FROM, TO)
  s:go("n1", function(key)
    local answer, err = rooms:call(key, steps, { timeout = timeout })
    outcome = answer or err.code
  end, FROM)
  s:run(0.1)
  return place
end

local function outcome_of(s)
  return s:wait_until("the call ends", function() return s:eval("n1", "outcome") end)
end

describe("a handler that calls a key of its own partition", function()
  scenario("is answered while its node stops", { script = CHAINS, clients = 2 }, function(s)
    local place = begin_call(s, { 1, TO }, 20)
    s:stop(place)
    assert.equal(TO .. " at " .. place, outcome_of(s))
    assert.not_matches("warning", s:output(place))
  end)

  scenario("is answered from a branch too", { script = CHAINS, clients = 2 }, function(s)
    local place = begin_call(s, { 1, TO, in_branch = true }, 20)
    s:eval(place, "owners:close()")
    assert.equal(TO .. " at " .. place, outcome_of(s))
  end)

  scenario("is answered if a reload has ended that key's owner before the stop", { script = CHAINS, clients = 2 }, function(s)
    local place = begin_call(s, { 1, TO }, 20)
    s:eval(place, "owners:close { timeout = 0 }")
    assert(s:reload(place))
    assert.equal(TO .. " at " .. place, outcome_of(s))
  end)

  scenario("obeys its caller's deadline", {}, function(s)
    assert.equal(0, s:eval("n1", function(from, to)
      runs = 0
      rooms:own(function(key, owner)
        holt.sleep(key == to and 2 or 0)
        owner:serve(function()
          if key == from then return rooms:call(to) end
          runs = runs + 1
        end)
      end)
      assert(rooms:set_all { [from] = true, [to] = true })
      rooms:call(from, nil, { timeout = 1 })
      holt.sleep(5)
      return runs
    end, FROM, TO))
  end)

  scenario("keeps that key from other callers until the next owner has it", { script = CHAINS, clients = 2 }, function(s)
    local place = begin_call(s, { 0, TO, 2 }, 20)
    s:eval(place, "owners:close { timeout = 0 }")
    local other = place == "c1" and "c2" or "c1"
    assert.equal(TO .. " at " .. other, s:eval("n1", "assert(rooms:call(..., {}))", TO))
    assert.equal(TO .. " at " .. place, outcome_of(s))
  end)
end)

describe("a call in flight at a reload", function()
  scenario("runs beyond drain_timeout while its caller waits", { script = CHAINS, clients = 1 }, function(s)
    begin_call(s, { 7 }, 20)
    assert(s:reload("c1"))
    assert.equal(TO .. " at c1", s:eval("n1", "assert(rooms:call(..., {}, { timeout = 1 }))", TO))
    assert.equal(FROM .. " at c1", outcome_of(s))
  end)

  for _, case in ipairs { { timeout = 1, freed_after = 5 }, { timeout = 12, freed_after = 12 } } do
    local name = ("that hangs frees its key after %d s, if its timeout is %d s"):format(case.freed_after, case.timeout)
    scenario(name, { script = CHAINS, clients = 1 }, function(s)
      begin_call(s, { 1e9 }, case.timeout)
      local began = s:now()
      assert(s:reload("c1"))
      s:eval("n1", "assert(rooms:call(..., {}, { timeout = 60 }))", FROM)
      assert.near(case.freed_after, s:now() - began, 0.5)
    end)
  end
end)

describe("map:call", function()
  for _, delay in ipairs { 0.001, 0.05 } do
    local name = ("has certainly not run if the owner is in backoff, %g s away"):format(delay)
    scenario(name, { script = "if node.name == 'c1' then rooms:own(function() return nil, 'down' end) end", clients = 2 }, function(s)
      s:eval("n1", "assert(rooms:set(1, true))")
      s:delay(delay)
      s:run(7)
      for _ = 1, 10 do
        local err = s:eval("c2", "select(2, rooms:call(1, nil, { timeout = 1 + math.random() }))")
        assert.same({ "no_responder", false }, { err.code, err.may_have_run })
      end
    end)
  end

  scenario("ends before the deadline of the request that it serves", {}, function(s)
    assert.same({ "no_responder", 0 }, s:eval("n1", function()
      runs = 0
      node:serve("say", function() return rooms:call(1) end)
      assert(rooms:set(1, true))
      local _, err = node:call("say", nil, { timeout = 2 })
      rooms:own(function(_, owner) owner:serve(function() runs = runs + 1 end) end)
      holt.sleep(5)
      return { err.code, runs }
    end))
  end)
end)
