-- The warning about an option that a script has stored, and that its next version does not name.
local test = require("holt.test")

local script = test.write("deleted_options.lua", [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  if arg[1] then
    assert(load(arg[1]))()
  elseif code then
    assert(load(code))()
  end
]])
local FIRST = "node:queue('mail', { attempts = 1, timeout = 1.5, max_jobs = 9, per_tenant = { rate = 2 }, rate = 5 })"

for _, name in ipairs({ "n1", "c1" }) do
  local function scenario(title, f)
    test.sim(("at %s %s"):format(name, title), { script = script, nodes = 1, clients = 2, seeds = 1 }, function(s)
      -- Run this code as the next version of the script, and return the warnings about deleted options that it has caused.
      local function deploy(code, at)
        at = at or name
        local before = #s:output(at)
        s:eval(at, "code = ...", code)
        s:reload(at)
        s:run(5)
        local warnings = {}
        for line in s:output(at):sub(before + 1):gmatch("queue '[^\n]*still has options[^\n]*") do
          warnings[#warnings + 1] = line
        end
        return warnings
      end
      s:ready()
      assert.same({}, deploy(FIRST))
      f(s, deploy)
    end)
  end

  describe("an option that is deleted from a script", function()
    scenario("stays, and gets one warning in each run, with its value and the command", function(s, deploy)
      local warnings = deploy("node:queue('mail', { rate = 5 }) holt.after(2, function() node:queue('mail', {}) end)")
      assert.equal(1, #warnings)
      assert.matches(": timeout = 1.5, attempts = 1, max_jobs = 9, per_tenant.rate = 2; to remove them, run "
        .. "`holt queue options mail --job-timeout none --attempts none --max-jobs none --tenant-rate none`", warnings[1], 1, true)
      assert.matches("--rate none", deploy("node:queue('mail')")[1], 1, true)
      assert.equal(1, s:eval(name, "node:queue('mail'):options().attempts"))
    end)

    scenario("gets a warning after a restart", function(s)
      s:stop(name)
      s:restart(name, { args = { "node:queue('mail', { timeout = 1.5, max_jobs = 9, per_tenant = { rate = 2 }, rate = 5 })" } })
      s:wait_output(name, "`holt queue options mail %-%-attempts none`")
    end)

    scenario("gets none if another handle of the run names it, also a later or closed one", function(_, deploy)
      assert.same({}, deploy("node:queue('mail', {}) holt.sleep(0.1) " .. FIRST))
      assert.same({}, deploy("local queue = " .. FIRST .. " queue:ready() queue:close() holt.after(2, function() node:queue('mail') end)"))
    end)

    scenario("gets none if an operator has changed or removed it", function(s, deploy)
      assert(s:eval("c2", "node:queue('mail'):configure { attempts = 2, timeout = false, max_jobs = 8, per_tenant = false, rate = 1 }"))
      assert.same({}, deploy("node:queue('mail')"))
    end)

    scenario("gets none at a node of another name, or if only a prompt opens the queue", function(s, deploy)
      assert.same({}, deploy("node:queue('mail')", "c2"))
      assert.same({}, deploy("require('holt.script.prompt').call(node.queue, node, 'mail')"))
      assert.equal(1, s:eval("c2", "node:queue('mail'):options().attempts"))
    end)

    scenario("is looked for without a write", function(s, deploy)
      local REVISION = "return select(3, node:map('probe'):set('k', 1, { with_revision = true }))"
      s:run(120)
      local before = s:eval("n1", REVISION)
      assert.equal(1, #deploy("node:queue('mail') node:queue('absent')"))
      assert.equal(before + 1, s:eval("n1", REVISION))
    end)
  end)
end
