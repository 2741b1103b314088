-- A worker of release 0.3 has code that does not fit, and stays beside a new worker whose code fits.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { cluster = { members = 1 } }
  function deploy(name)
    if flow then flow:close() end
    flow = node:workflow("flow", function(w)
      w:txn(name, function(t) t:add(node:counter("steps"), 1) end)
      w:wait("go")
    end)
  end
]]

describe("a misfit of the last release", function()
  for _, member_is in ipairs({ "old", "new" }) do
    releases.one("HOLT_OLD", ("goes on by itself when the member is %s"):format(member_is), function(old, new)
      local function start(executable, name, flags)
        test.executable = executable
        local node = test.start { name = name, script = SCRIPT, flags = flags, listen = flags and false }
        node:wait_for("deploy and node:ready(1)")
        return node
      end
      local member = start(member_is == "old" and old or new, "m")
      local former = start(old, "former", { "--client", "--connect", member:address() })
      former:eval("deploy('charge') for i = 1, 120 do assert(flow:start('r' .. i)) end")
      former:wait_for("flow:counts().waiting == 120")
      former:eval("deploy('pay') for i = 1, 120 do assert(flow:signal('r' .. i, 'go')) end")
      former:wait_for("flow:counts().stuck == 120")
      local fitting = start(new, "fitting", { "--client", "--connect", member:address() })
      fitting:eval("deploy('pay') assert(flow:retry())")
      fitting:wait_for("flow:counts().stuck == 120")
      fitting:eval("deploy('charge')")
      if member_is == "old" then -- That member cannot choose the worker.
        fitting:wait_for("flow:runs({ state = 'done' })() ~= nil")
        former:stop()
      end
      for i = 1, 120 do
        fitting:wait_for(("flow:result('r%d')"):format(i))
      end
      assert.equal(120, member:eval("node:counter('steps'):get()"))
    end)
  end
end)
