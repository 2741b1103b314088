-- The options of a journal change while its node runs.
local test = require("holt.test")

local SCRIPT = [[
holt = require("holt")
node = holt.node { cluster = { members = 3 } }
function open(given)
  given.codec = "json"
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
      s:eval("n1", "log:close() open({})")
      assert.equal(25, count_after(s, 10))
    end)
  end)
end)
