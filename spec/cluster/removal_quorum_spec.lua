-- No removal of a member costs the cluster its quorum.
local clusters = require("spec.helper.small_clusters")
local lists = require("holt.util.lists")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { cluster = { members = %d } }
  function outcome(ok, err)
    return ok and "done" or err.code, err and err.message
  end
  function remove(name, timeout)
    return outcome(node:remove_member(name, { timeout = timeout or 3 }))
  end
  function leave()
    return outcome(node:leave(3))
  end
  function writes()
    return node:map("m"):set("k", 1) == true
  end
]]

local function simulate(size, f, options)
  options = options or {}
  options.script = test.write("node.lua", SCRIPT:format(size))
  options.nodes = size
  options.seeds = 1
  test.sim("removal", options, f)
end

-- A removed member that runs joins again under its name, but with a new id.
local function ids_at(s, name)
  local ids = {}
  for _, member in ipairs(s:eval(name, "node:members()")) do
    ids[member.name] = member.id
  end
  return ids
end

describe("a removal", function()
  local sampled = clusters.sampled(it, 101)

  local function check_refusal(s, outage, ids, message)
    for _, name in ipairs(outage.down) do
      assert.matches("not %a+: [^;]*" .. name, message)
    end
    if #outage.up > outage.size / 2 then
      assert.equal(#outage.up, s:count("writes()"))
    end
    for _, name in ipairs(outage.down) do
      s:restart(name)
    end
    s:run(5)
    assert.same(ids, ids_at(s, "n1"))
    assert.is_true(s:eval("n1", "writes()"))
  end

  local function define(outage, caller, call, target)
    local remaining = lists.filter(outage.up, function(name) return name ~= target end)
    local is_safe = #outage.up > outage.size / 2 and #remaining > (outage.size - 1) / 2
    sampled(("%s among %s: %s at %s"):format(is_safe and "succeeds" or "changes nothing", outage.title, call, caller), function()
      simulate(outage.size, function(s)
        clusters.prepare(s, outage.down)
        local ids = ids_at(s, caller)
        local code, message = s:eval(caller, call)
        if outage.size == 1 then
          assert.equal("timeout", code)
        else
          assert.equal(is_safe and "done" or "no_quorum", code, message)
        end
        if is_safe then
          assert.is_true(s:eval(remaining[1], "writes()"))
          assert.not_equal(ids[target], ids_at(s, remaining[1])[target])
        else
          check_refusal(s, outage, ids, message)
        end
      end)
    end)
  end

  for _, outage in ipairs(clusters.outages()) do
    for _, caller in ipairs(outage.up) do
      for i = 1, outage.size do
        define(outage, caller, ("remove('n%d')"):format(i), "n" .. i)
      end
      if outage.size > 1 then
        define(outage, caller, "leave()", caller)
      end
    end
  end

  it("of the only member by `leave` needs no consent", function()
    simulate(1, function(s)
      s:ready()
      assert.equal("done", (s:eval("n1", "leave()")))
    end)
  end)

  it("waits for the absent member", function()
    simulate(3, function(s)
      clusters.prepare(s, { "n3" })
      s:go("n1", "code = remove('n2', 30)")
      s:run(5)
      assert.is_true(s:eval("n1", "writes()"))
      s:restart("n3")
      assert.equal("done", s:wait_until("it ends", function() return s:eval("n1", "code") end))
    end)
  end)

  it("of a member that has only just died succeeds", function()
    simulate(3, function(s)
      clusters.prepare(s, {})
      s:crash("n3")
      assert.equal("done", (s:eval("n1", "remove('n3', 0.4)")))
    end)
  end)

  it("does not count on a frozen member that a new leader is still linked to", function()
    simulate(3, function(s)
      clusters.prepare(s, {})
      s:pause("n3")
      assert.equal("no_quorum", (s:eval("n2", "assert(node:transfer('n2')) return remove('n1')")))
      assert.is_true(s:eval("n2", "writes()"))
    end)
  end)

  it("that is in the log does not claim to have changed nothing", function()
    simulate(3, function(s)
      clusters.prepare(s, {})
      s:pause("n3")
      local code, message = s:eval("n1", "remove('n2')")
      assert.equal("timeout", code)
      assert.matches("may still take effect", message)
    end)
  end)

  it("by `leave` is not forced by a stop of a member with a data directory", function()
    simulate(3, function(s)
      clusters.prepare(s, { "n3" })
      s:go("n1", "leave()")
      s:restart("n1")
      assert.is_true(s:eval("n2", "writes()"))
    end)
  end)

  it("of a closing member without a data directory does not wait", function()
    simulate(3, function(s)
      clusters.prepare(s, {})
      s:cut("n3")
      s:run(3)
      s:stop("n2")
      s:heal()
      s:wait_until("two members are left", function() return s:count("#node:members() == 2") == 2 end)
    end, { data = false })
  end)

  it("is unsupported at a client", function()
    simulate(3, function(s)
      clusters.prepare(s, { "n3" })
      assert.equal("unsupported", (s:eval("c1", "remove('n2')")))
    end, { clients = 1 })
  end)

  it("by the shell names the absent member #slow", function()
    local script = SCRIPT:format(3)
    local n3 = test.start { name = "n3", script = script }
    local n2 = test.start { name = "n2", script = script }
    local n1 = test.start { name = "n1", script = script, connect = { n2, n3 } }
    n1:eval("assert(node:ready(20)) assert(node:transfer('n1', { timeout = 20 }))", 50)
    n3:kill()
    n1:wait_for("not require('holt.util.lists').find_by(node:members(), 'name', 'n3').linked")
    for _, asked in ipairs({ n1, n2 }) do
      local shell = test.holt("member", "remove", "n2", "--control", asked.control, "--timeout", "1")
      assert.equal(3, (shell:wait()))
      assert.matches("not %a+: n3", shell:output())
    end
    assert.equal(0, (test.holt("member", "remove", "n3", "--control", n1.control, "--timeout", "20"):wait()))
  end)
end)
