local test = require("holt.test")

-- The tasks of a copy do its work, so each of them gets the hook that counts.
local SCRIPT = [[
  local core = require "holt.core"
  node = require("holt").node { cluster = { members = 1 } }
  local opened, count = 0, 0
  local function hook() count = count + 10 end
  function open(is_by_prefix)
    opened = opened + 1
    local name = ("shop %04d/"):format(opened)
    local map <close> = node:map(is_by_prefix and "prices" or name, { offline = true, prefix = is_by_prefix and name or nil })
    assert(map:ready(20))
  end
  function instructions(is_by_prefix)
    local go = core.go_uncounted
    function core.go_uncounted(f, ...)
      return go(function(...)
        debug.sethook(hook, "", 10)
        return f(...)
      end, ...)
    end
    count = 0
    debug.sethook(hook, "", 10)
    open(is_by_prefix)
    debug.sethook()
    core.go_uncounted = go
    return count
  end
]]

describe("opening an offline copy", function()
  for _, others in ipairs({ "maps", "prefixes of its map" }) do
    local tag = others == "maps" and "" or " #slow"
    it("takes no more instructions after 300 copies of other " .. others .. " were opened and closed" .. tag, function()
      local report = test.sim.run({ script = test.write("node.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1 }, function(s)
        s:ready()
        local first = s:eval("c1", "open(...) return instructions(...)", others ~= "maps")
        for _ = 1, 6 do
          s:eval("c1", "for _ = 1, 50 do open(...) end", others ~= "maps")
        end
        local later = s:eval("c1", "return instructions(...)", others ~= "maps")
        assert(later < 1.1 * first, ("%d instructions at first, and %d later"):format(first, later))
      end)
      assert(not report.failure, report.failure and report.failure.text)
    end)
  end
end)
