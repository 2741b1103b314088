-- Owners under all faults. Each owner writes its start and its calls to a ledger, with the revision of its claim.
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 }, request_timeout = 2, drain_timeout = 1 }
  rooms, ledger = node:map("rooms", { initial = { 1, 2, 3, 4, 5, 6 } }), node:map("ledger")
  writers = {}
  rooms:own(function(key, owner)
    local function write(id)
      return owner:txn(function(t) t:set(ledger, id, { key = key, claim = owner.revision }) end, { optimistic = true })
    end
    writers[key] = write
    local ok, err = write(holt.uuid.v4())
    if not ok then return nil, err end
    owner:serve(function(id)
      print("ran " .. id)
      holt.sleep(0.1)
      return write(id)
    end)
  end, { ttl = 1 })
  holt.every(0.4, function() holt.go(function() rooms:call(math.random(6), holt.uuid.v4()) end) end)
]]

local function check_calls(s)
  local has_run = {}
  for _, name in ipairs(s.nodes) do
    for id in s:output(name):gmatch("ran (%x+%-[%x-]+)") do
      assert(not has_run[id], "a call has run twice")
      has_run[id] = true
    end
  end
  assert(next(has_run), "no call has run")
end

-- Each write precedes all later claims of its key.
local function check_writes(s)
  local entries = s:eval("n1", "assert(ledger:page { linearizable = true, timeout = 60 }).entries")
  for _, write in ipairs(entries) do
    for _, other in ipairs(entries) do
      local is_later_claim = other.value.key == write.value.key and other.value.claim > write.value.claim
      if is_later_claim and write.revision > other.value.claim then
        error("a former owner has written")
      end
    end
  end
end

local function failure_of(script, given, strike)
  given.script = test.write("rooms.lua", script)
  given.clients = 1
  local report = test.sim.run(given, function(s)
    strike(s)
    s:calm()
    s:ready()
    s:run(3)
    s:eval("n1", "for key = 1, 6 do assert(rooms:call(key, holt.uuid.v4(), { timeout = 60 })) end")
    check_calls(s)
    check_writes(s)
  end)
  return report.failure and report.failure.text
end

describe("owners under faults", function()
  it("write nothing after the next claim, and run no call twice", function()
    local given = { faults = { "all", every = 1 }, seed = seeds.first, seeds = seeds.count(50) }
    assert.is_nil(failure_of(SCRIPT, given, function(s) s:run(6) end))
  end)

  it("are caught by this check if they write with node:txn #slow", function()
    local function hold_writes(s)
      s:ready()
      for _ = 1, 3 do
        s:run(2)
        s:cut("c1")
        s:go("c1", "for _, write in pairs(writers) do holt.go(write, holt.uuid.v4()) end")
        s:run(1.6)
        s:heal()
      end
    end
    assert.is_nil(failure_of(SCRIPT, { seed = 1 }, hold_writes))
    assert.matches("a former owner has written", failure_of(SCRIPT:gsub("owner:txn", "node:txn"), { seed = 1 }, hold_writes))
  end)
end)
