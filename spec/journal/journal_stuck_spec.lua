-- Handlers of a journal that do not get past an entry.
local test = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { cluster = { name = "shop", %s }, handler_warning = 0 }
  sales = assert(node:journal("sales", { codec = "json" }))
  sales.events:on("error", function() end)
  got = {}
  function block() os.execute("sleep 0.05") end -- This holds the loop as a computation does, and leaves the processor to others.
  function count(given)
    sales:on("Sale", function(n)
      if holt.stash.trouble then holt.stash.trouble(n) end
      got[#got + 1] = n
    end, given)
  end
]]
local SELL = "for n = 1, 3 do assert(sales:emit('Sale', n)) end"
local TROUBLE = "local holt = require 'holt' function holt.stash.trouble(n) if n == 2 then %s end end"
local MEND = "require('holt').stash.trouble = nil"

for _, kind in ipairs { "cursor", "group" } do
  for cause, code in pairs { ["has not returned"] = "holt.sleep(1e8)", ["keeps failing"] = "error('no')" } do
    local options = { script = "spec/journal/troubled.lua", args = { kind }, nodes = 1, seeds = 1, options = { cluster = { members = 1 } } }
    test.sim(("the handler of a %s that %s is reported, and a reload replaces it"):format(kind, cause), options, function(s)
      s:ready()
      s:eval("n1", TROUBLE:format(code))
      s:eval("n1", SELL)
      s:run(25)
      assert.is_nil(s:eval("n1", "sales:stats().stalls"))
      s:run(60)
      assert.matches(cause, s:eval("n1", "sales:stats().stalls[1].message"))
      assert.same(1, select(2, s:output("n1"):gsub(cause, "")))
      s:eval("n1", MEND)
      s:reload("n1")
      s:run(7)
      assert.same({ 1, 2, 3 }, s:eval("n1", "require('holt').stash.got"))
      assert.is_nil(s:eval("n1", "sales:stats().stalls"))
    end)
  end
end

-- The simulation has no watchdog, so these are real processes.
describe("a group whose Lua does not return #slow", function()
  local function start(name, cluster, connect)
    return test.start { name = name, script = SCRIPT:format(cluster), connect = connect, listen = not cluster:find("client") and nil,
      flags = { "--data=" .. test.folder() .. "/" .. name } }
  end

  for role, clusters in pairs {
    member = { "members = 2, election_timeout = 2", "members = 2, election_timeout = 2, can_lead = false" },
    client = { "members = 1", "client = true" },
  } do
    it("moves away from a " .. role, function()
      local other = start("other", clusters[1])
      local busy = start("busy", clusters[2], { other })
      busy:eval(TROUBLE:format(("print('begun') repeat block() until os.remove(%q)"):format(test.folder() .. "/go")))
      busy:eval("assert(node:ready(600)) count { group = 'totals' }")
      other:eval(SELL)
      busy:wait_output("begun")
      other:eval("count { group = 'totals' }")
      other:wait_for("got[#got] == 3 and got[#got - 1] == 2", 60)
      test.write("go", "")
      busy:wait_output("has lost its lock")
    end)
  end

  it("gets past an entry that always computes for longer than the first turn allows", function()
    local busy = start("busy", "members = 1")
    busy:eval(TROUBLE:format("local ends = holt.now() + 14 repeat block() until holt.now() > ends holt.sleep(0.1) print('done')"))
    busy:eval("assert(node:ready(600)) " .. SELL .. " count { group = 'totals' }")
    busy:wait_output("done", 120)
    busy:wait_for("got[#got] == 3")
  end)
end)
