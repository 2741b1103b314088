--- Which handle the name of a shared object gives.
local test = require("holt.test")

-- `which` tells the ttl of the handle that a handler of the script gets by the name alone.
local SCRIPT = [[
  node = require("holt").node { cluster = { members = 1 } }
  node:serve("which", function() return node:map("m").ttl or "plain" end)
  function configure(ttl) node:map("m", { ttl = ttl }) end
]]
local AT_PROMPT = "node:map('m').ttl or 'plain'"

describe("the name alone", function()
  for name, row in pairs({
    ["gives the handle without options, although another is newer"] = { "node:map 'm' configure(5)", "plain" },
    ["gives the handle without options, although another is older"] = { "configure(5) node:map('m', {})", "plain" },
    ["gives the newest handle if all have options"] = { "configure(5) configure(6)", 6 },
    ["gives a script no handle of a prompt"] = { "", "plain", prompt = "node:map('m', { ttl = 7 })", later = 7 },
    ["gives a script its own handle, and a prompt its newer one"] = { "configure(5)", 5, prompt = "configure(7)", later = 7 },
    ["gives a prompt the script's handle without options"] = { "node:map 'm'", "plain", prompt = "configure(7)", later = "plain" },
  }) do
    it(name, function()
      local nodes = { { name = "a", script = test.write("a.lua", SCRIPT .. row[1]) } }
      test.sim("handles", { nodes = nodes, seeds = 1 }, function(s)
        s:ready()
        if row.prompt then
          s:eval("a", row.prompt .. " return")
          assert.equal(row.later, s:eval("a", AT_PROMPT))
        end
        assert.equal(row[2], s:eval("a", "node:call('which')"))
      end)
    end)
  end

  it("gives a handle of holt eval to the kit's eval and its handlers, and not to the script #slow", function()
    local a = test.start({ name = "a", script = SCRIPT .. "configure(5)" })
    assert.equal(0, (a:holt("eval", "configure(7)"):wait()))
    a:eval(("node:serve('mine', function() return %s end) return"):format(AT_PROMPT))
    assert.same({ 7, 7, 5 }, { a:eval(AT_PROMPT), a:eval("node:call('mine')"), (a:eval("node:call('which')")) })
  end)
end)
