-- The options of a journal change while its node runs.
-- Tags: sample=4
local test = require("holt.test")

local SCRIPT = [[
holt = require("holt")
node = holt.node { cluster = { members = 3 } }
function open(given)
  given.codec = given.codec or "json"
  log = assert(node:journal("j", given))
  log.events:on("refused", function() end)
end
function write(count) for n = 1, count do assert(log:emit("E", n)) end end
function count()
  local found = 0
  for _ in log:read { filter = "E" } do found = found + 1 end
  return found
end
open(holt.stash.given or {})
]]

local function simulate(scenario)
  test.sim("settings", { script = test.write("node.lua", SCRIPT), seeds = 1 }, function(s)
    s:ready()
    scenario(s)
  end)
end

local function reload(s, given, how)
  s:eval("n1", "holt.stash.given = ...", given)
  s:reload("n1", how)
end

-- The number of entries at n1 after each of the other two nodes has written so many.
local function count_after(s, count)
  s:eval("n2", "write(...)", count)
  s:eval("n3", "write(...)", count)
  s:run(4)
  return s:eval("n1", "count()")
end

describe("the options of a journal", function()
  it("keep and max_entry_bytes follow a reload that succeeds", function()
    simulate(function(s)
      reload(s, { keep = { entries = 5 } }, { fail = true })
      assert.equal(20, count_after(s, 10))
      reload(s, { keep = { entries = 5 }, max_entry_bytes = 8192 })
      assert.equal(5, count_after(s, 0))
      assert.equal("too_large", s:eval("n1", "select(2, log:emit('E', ('x'):rep(9000))).code"))
      assert.is_false(s:eval("n1", "(pcall(open, { keep = { entries = 1 } }))"))
      reload(s, {})
      assert.equal(25, count_after(s, 10))
      reload(s, { keep = { time = 2 } })
      assert.equal(0, count_after(s, 0))
    end)
  end)

  it("fetch and authors follow a reload, and the entries that were left out come", function()
    simulate(function(s)
      assert.equal(2, count_after(s, 1))
      reload(s, { fetch = false })
      assert.equal(2, count_after(s, 10))
      reload(s, { authors = { s:eval("n2", "log.id") } })
      assert.equal(13, count_after(s, 1))
      reload(s, {})
      assert.equal(24, count_after(s, 0))
      reload(s, { fetch = false })
      assert.equal(24, count_after(s, 1))
      reload(s, {})
      assert.equal(26, count_after(s, 0))
    end)
  end)

  it("are those of the new opening after a close", function()
    simulate(function(s)
      s:eval("n1", "log:close() open({ keep = { entries = 5 } })")
      assert.equal(5, count_after(s, 10))
      s:eval("n1", "log:close() open({ keep = {} })")
      assert.equal(25, count_after(s, 10))
    end)
  end)

  it("stay if an opening after a close leaves them out", function()
    simulate(function(s)
      reload(s, { fetch = false })
      s:eval("n1", "log:close() open({})")
      assert.equal(0, count_after(s, 1))
      s:eval("n1", "log:close() open({ authors = { ... } })", s:eval("n2", "log.id"))
      s:eval("n1", "log:close() open({})")
      assert.equal(2, count_after(s, 1))
      s:eval("n1", "log:close() open({ authors = {} })")
      assert.equal(4, count_after(s, 0))
    end)
  end)

  it("stay if an opening fails", function()
    simulate(function(s)
      assert.equal(20, count_after(s, 10))
      s:eval("n1", "log:close() pcall(node.journal, node, 'j', { schema = 'message {', keep = { entries = 1 } })")
      s:run(4)
      s:eval("n1", "open({})")
      assert.equal(20, count_after(s, 0))
    end)
  end)

  it("stay if a reload opens the closed journal and then fails", function()
    simulate(function(s)
      assert.equal(20, count_after(s, 10))
      s:eval("n1", "log:close()")
      reload(s, { keep = { entries = 5 } }, { fail = true })
      s:eval("n1", "log = node:journal('j')")
      assert.equal(20, count_after(s, 0))
      reload(s, { keep = { entries = 5 } })
      assert.equal(5, count_after(s, 0))
    end)
  end)

  it("that a failed reload has opened again are those that the old script gives", function()
    simulate(function(s)
      s:eval("n1", "log:close()")
      reload(s, { keep = { entries = 1 } }, { fail = true })
      s:eval("n1", "open({ keep = { entries = 5 } })")
      assert.equal(5, count_after(s, 10))
    end)
  end)
end)

describe("the first opening of a journal in a process", function()
  local function after_restart(scenario)
    local script = test.write("late.lua", (SCRIPT:gsub("open%(holt.stash.given or {}%)", "if holt.stash.given then %0 end")))
    test.sim("late", { script = script, seeds = 1 }, function(s)
      s:ready()
      s:eval("n1", "open({}) write(20)")
      s:restart("n1")
      s:ready()
      scenario(s, function()
        s:run(4)
        return s:eval("n1", "log = node:journal('j') return count()")
      end)
    end)
  end

  it("drops nothing if its reload fails", function()
    after_restart(function(s, count)
      reload(s, { keep = { entries = 5 } }, { fail = true })
      assert.equal(20, count())
    end)
  end)

  it("leaves the options to the next reload if its own fails", function()
    after_restart(function(s, count)
      reload(s, { keep = { entries = 1 } }, { fail = true })
      reload(s, { keep = { entries = 5 } })
      assert.equal(5, count())
      reload(s, {})
      s:eval("n1", "write(20)")
      assert.equal(25, count())
    end)
  end)

  it("leaves the options to the old script if its reload fails", function()
    after_restart(function(s, count)
      reload(s, { keep = { entries = 5 } }, { fail = true })
      s:eval("n1", "open({ keep = { entries = 5 } })")
      assert.equal(5, count())
    end)
  end)

  for name, value in pairs({ fetch = false, authors = { ("0"):rep(64) } }) do
    it(("does not pass on the option %s of a failed reload"):format(name), function()
      for _, opening in ipairs({ "open({})", "node:journal('j')" }) do
        after_restart(function(s, count)
          reload(s, { [name] = value }, { fail = true })
          s:eval("n1", opening .. " return true")
          s:eval("n2", "open({}) write(3)")
          assert.equal(23, count(), opening)
        end)
      end
    end)
  end

  it("does not pass on the codec of a failed reload", function()
    local script = test.write("codec.lua", [[
      holt = require("holt")
      node = holt.node {}
      for name, codec in pairs(holt.stash.given or {}) do assert(node:journal(name, { codec = codec })) end
      function stored(log)
        assert(log:emit("E", "fig"))
        return log:read { filter = "E", raw = true }:next().payload
      end]])
    test.sim("codec", { script = script, seeds = 1, nodes = 1 }, function(s)
      s:run(1)
      reload(s, { a = "msgpack", b = "msgpack", c = "msgpack" }, { fail = true })
      assert.equal("fig", s:eval("n1", "stored(node:journal('a'))"))
      assert.equal('"fig"', s:eval("n1", "stored(node:journal('b', { codec = 'json' }))"))
      reload(s, { c = "json" })
      assert.equal('"fig"', s:eval("n1", "stored(node:journal('c'))"))
    end)
  end)

  it("drops nothing if it fails itself", function()
    after_restart(function(s, count)
      s:eval("n1", "pcall(node.journal, node, 'j', { schema = 'message {', keep = { entries = 1 } })")
      assert.equal(20, count())
    end)
  end)

  it("applies keep if its reload succeeds", function()
    after_restart(function(s, count)
      reload(s, { keep = { entries = 5 } })
      assert.equal(5, count())
    end)
  end)
end)

describe("a reload of a node with a journal", function()
  local function simulate_pair(scenario)
    local script = test.write("pair.lua", [[
      holt = require("holt")
      node = holt.node {}
      log = assert(node:journal("j", holt.stash.given or { announce = false, redial = false }))]])
    test.sim("pair", { script = script, seeds = 1, nodes = { { name = "n1", connect = {} }, { name = "n2", connect = {} } } }, function(s)
      s:run(1)
      scenario(s, function(given)
        s:eval("n1", "holt.stash.given = ...", given)
        return table.concat(s:eval("n1", "assert(require('holt.script.reload').run())"))
      end)
    end)
  end

  it("reports that it lifts authors, and that a call without options lifts nothing", function()
    simulate_pair(function(s, notes_of)
      assert.equal("", notes_of({ authors = { s:eval("n2", "log.id") } }))
      assert.matches("'j' takes the entries of all authors", notes_of({ keep = { entries = 5 } }))
      assert.matches("'j' still has the option 'keep'", notes_of({}))
    end)
  end)

  it("changes announce and redial", function()
    simulate_pair(function(s)
      local ANNOUNCED = "local entry = log:read { filter = 'EventPeer' }:next() return entry and entry.payload.addresses[1]"
      assert.is_nil(s:eval("n2", ANNOUNCED))
      s:eval("n2", "holt.stash.given = { announce = true }")
      s:reload("n2")
      reload(s, { redial = true })
      s:run(1)
      local announced = s:eval("n2", ANNOUNCED)
      local address = announced.ip .. ":" .. announced.port
      s:eval("n1", "node:connect(...)", address)
      s:run(1)
      assert.same({ address }, s:eval("n1", "log:known_peers()"))
      s:restart("n1")
      s:run(5)
      assert.equal(0, s:eval("n1", "#node:peers()"))
      reload(s, { redial = true })
      s:run(1)
      assert.equal(1, s:eval("n1", "#node:peers()"))
    end)
  end)
end)
