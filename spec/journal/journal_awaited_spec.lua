-- What a journal waits for before it confirms or drops an entry, and which peers it dials.
-- Tags: sample=3
local test = require("holt.test")

-- Its arguments are the options of the journal and of the node, as Lua, and an address for node:connect.
local SCRIPT = [[
  holt = require "holt"
  node = holt.node(load("return " .. (arg[2] or "{}"))())
  log = assert(node:journal("readings", load("return " .. arg[1])()))
  log.events:on("disk_error", function() end)
  handled = 0
  function write(count)
    for n = 1, count do assert(log:emit("Reading", tostring(n))) end
  end
  function kept()
    local count = 0
    for _ in log:read { filter = "Reading" } do count = count + 1 end
    return count
  end
  -- The handler waits while `is_blocked` is set.
  function handle(options)
    log:on("Reading", function()
      while is_blocked do holt.sleep(1) end
      handled = handled + 1
    end, options)
  end
  if arg[3] then node:connect(arg[3]) end
]]
local IN_MEMORY = "{ data = false }"
local CONFIRMED = "{ keep = { confirmed_by = 'centre' } }"

local function holder(name, options, connect, node_options)
  return { name = name, args = { options or "{}", node_options }, connect = connect or {} }
end

local function run(nodes, scenario, options)
  test.sim("awaited", { script = test.write("holder.lua", SCRIPT), nodes = nodes, seeds = 1, options = options }, function(s)
    s:run(3)
    scenario(s)
  end)
end

local function kept_after(s, seconds, name)
  s:run(seconds)
  return s:eval(name or "gateway", "return kept()")
end

describe("a replica without a data directory", function()
  local EMIT = "local hash, err = log:emit('Reading', 'x', { holders = 1, timeout = 2 }) return hash and 'held' or err.message"

  it("counts for neither holders nor unshared at an author on disk, and the timeout names it", function()
    run({ holder("tail", nil, nil, IN_MEMORY), holder("gateway", nil, { "tail" }) }, function(s)
      assert.matches("at 0 of the 1 other holders.*'tail' does not count, because it has no data directory", s:eval("gateway", EMIT))
      assert.equal(1, kept_after(s, 3, "tail"))
      assert.equal(1, s:eval("gateway", "return log:stats().unshared"))
    end)
  end)

  it("does not count after either side has opened the journal again", function()
    run({ holder("tail", nil, nil, IN_MEMORY), holder("gateway", nil, { "tail" }) }, function(s)
      for _, name in ipairs({ "tail", "gateway" }) do
        s:eval(name, "log:close() log = assert(node:journal('readings'))")
        assert.matches("'tail' does not count", s:eval("gateway", EMIT))
      end
    end)
  end)

  it("confirms nothing for keep, which is logged once, until it returns with a disk", function()
    run({ holder("centre", nil, nil, IN_MEMORY), holder("gateway", CONFIRMED, { "centre" }) }, function(s)
      s:eval("gateway", "write(100)")
      assert.equal(100, kept_after(s, 100))
      assert.equal(1, select(2, s:output("gateway"):gsub("'centre' in keep.confirmed_by has no data directory", "")))
      s:restart("centre", { args = { "{}" } })
      assert.equal(0, kept_after(s, 60))
      assert.equal(100, kept_after(s, 0, "centre"))
    end)
  end)

  it("counts for an author in memory", function()
    run({ holder("centre", nil, nil, IN_MEMORY), holder("gateway", CONFIRMED, { "centre" }, IN_MEMORY) }, function(s)
      assert.equal("held", s:eval("gateway", EMIT))
      s:eval("gateway", "write(100)")
      assert.is_true(kept_after(s, 5) < 64)
      assert.equal(0, s:eval("gateway", "return log:stats().unshared"))
    end)
  end)
end)

describe("retention with confirmed_by", function()
  local function pair(scenario, options)
    run({ holder("centre"), holder("gateway", options or CONFIRMED, { "centre" }) }, scenario)
  end

  it("waits for a new cursor that has not moved yet, and goes on when it moves", function()
    pair(function(s)
      s:eval("gateway", "is_blocked = true write(1) handle { cursor = 'printer' } write(199)")
      assert.equal(200, kept_after(s, 3600))
      assert.is_nil(s:eval("gateway", "return log:cursor('printer')"))
      s:eval("gateway", "is_blocked = false")
      assert.equal(0, kept_after(s, 5))
      assert.equal(200, s:eval("gateway", "return handled"))
    end)
  end)

  it("does not wait for a cursor that wants none of the entries", function()
    pair(function(s)
      s:eval("gateway", "log:on('Alarm', print, { cursor = 'alarms' }) write(200)")
      assert.is_true(kept_after(s, 5) < 64)
    end)
  end)

  it("waits for a stored cursor whose handler is registered late", function()
    pair(function(s)
      s:eval("gateway", "assert(log:cursor('printer', 'now')) write(200)")
      s:restart("gateway")
      assert.equal(200, kept_after(s, 50))
      s:eval("gateway", "is_blocked = true handle { cursor = 'printer' }")
      assert.equal(200, kept_after(s, 3600))
    end)
  end)

  it("waits only a minute for a stored cursor that is not used, also if its position is read", function()
    pair(function(s)
      s:eval("gateway", "assert(log:cursor('abandoned', 'now')) write(200)")
      assert.equal(200, kept_after(s, 3600))
      s:restart("gateway")
      assert.equal(200, kept_after(s, 50))
      s:eval("gateway", "assert(log:cursor('abandoned'))")
      assert.equal(0, kept_after(s, 15))
    end)
  end)

  it("waits for no cursor if it has a limit", function()
    pair(function(s)
      s:eval("gateway", "assert(log:cursor('printer', 'now')) write(200)")
      assert.equal(10, kept_after(s, 5))
    end, "{ keep = { confirmed_by = 'centre', entries = 10 } }")
  end)

  it("names the cursor in the hint for a full disk, and frees space when that moves", function()
    pair(function(s)
      s:limit_disk("gateway", 1 << 20)
      local hint = s:eval("gateway", [[
        assert(log:cursor("printer", "now"))
        while true do
          local hash, err = log:emit("Reading", ("x"):rep(10000))
          if not hash then return err.hint end
        end]])
      assert.matches("and the cursor 'printer' has moved on from position %d", hint)
      s:eval("gateway", "assert(log:cursor('printer', 'now'))")
      assert.equal(0, kept_after(s, 30))
      s:eval("gateway", "write(1)")
    end)
  end)
end)

describe("retention with confirmed_by at a member of a group", function()
  local MAJORITY = "{ keep = { confirmed_by = { majority = true } } }"

  local function members(scenario)
    run({ holder("a", MAJORITY), holder("b", MAJORITY, { "a" }) }, function(s)
      s:ready()
      scenario(s)
    end, { cluster = { members = 2 } })
  end

  it("waits for the group, whichever member has its turn", function()
    members(function(s)
      for _, name in ipairs(s.nodes) do
        s:eval(name, "is_blocked = true handle { group = 'billing' }")
      end
      s:eval("a", "write(200)")
      assert.same({ 200, 200 }, { kept_after(s, 100, "a"), kept_after(s, 0, "b") })
      for _, name in ipairs(s.nodes) do
        s:eval(name, "is_blocked = false")
      end
      assert.same({ 0, 0 }, { kept_after(s, 15, "a"), kept_after(s, 0, "b") })
      assert.equal(200, s:eval("a", "return handled") + s:eval("b", "return handled"))
    end)
  end)

  it("goes on at a member that never gets a turn", function()
    members(function(s)
      s:eval("a", "handle { group = 'billing' } holt.every(0.1, function() write(1) end)")
      s:run(1)
      s:eval("b", "handle { group = 'billing' }")
      assert.is_true(kept_after(s, 50, "b") < 200)
      assert.is_true(kept_after(s, 0, "a") < 200)
      assert.is_true(s:eval("a", "return handled") > 450)
      assert.equal(0, s:eval("b", "return handled"))
    end)
  end)

  it("waits a minute for a group of an earlier start", function()
    members(function(s)
      s:eval("a", "is_blocked = true handle { group = 'billing' } write(200)")
      s:run(3)
      s:crash("a")
      s:restart("a")
      assert.equal(200, kept_after(s, 50, "a"))
      assert.equal(0, kept_after(s, 15, "a"))
    end)
  end)

  it("goes on a minute after the handler is removed", function()
    members(function(s)
      s:eval("a", "handle { group = 'billing' }")
      s:run(3)
      s:eval("a", "log:off('Reading') write(200)")
      assert.equal(200, kept_after(s, 50, "a"))
      assert.equal(0, kept_after(s, 15, "a"))
    end)
  end)
end)

describe("a peer that a journal remembers", function()
  local trial, real

  -- Run the till with these nodes in `connect`, until its entry is at `hub`. Returns the number of its peers, and its output.
  local function run_till(connect, hub, further)
    local till = test.start { name = "till", connect = connect, flags = { "--data", test.folder() .. "/till" },
      script = 'arg = { "{}", "{}", ' .. (further and ("%q"):format(further:address()) or "") .. " }" .. SCRIPT }
    till:wait_for("#log:known_peers() == #node:peers() and log:stats().holders == #node:peers()")
    local count = till:eval("write(1) return kept()")
    hub:wait_for("kept() == " .. count)
    local peers = till:eval("return #node:peers()")
    till:stop()
    return peers, till:output()
  end

  before_each(function()
    trial = test.start { name = "trial", script = 'arg = { "{}" }' .. SCRIPT }
    real = test.start { name = "real", script = 'arg = { "{}" }' .. SCRIPT }
    run_till({ trial }, trial)
  end)

  it("is forgotten with one warning if connect has another address, and a node without connect dials the rest", function()
    local peers, output = run_till({ real }, real)
    assert.equal(1, peers)
    assert.equal(1, select(2, output:gsub("forgets its earlier peer", "")))
    assert.matches("forgets its earlier peer " .. trial:address(), output, 1, true)
    peers, output = run_till(nil, real)
    assert.equal(1, peers)
    assert.not_matches("forgets", output)
    assert.equal(1, trial:eval("return kept()"))
  end)

  it("stays without a warning if connect or the script names it", function()
    assert.not_matches("forgets", (select(2, run_till({ trial }, trial))))
    assert.not_matches("forgets", (select(2, run_till({ real }, trial, trial))))
    assert.equal(2, (run_till(nil, trial)))
  end)
end)
