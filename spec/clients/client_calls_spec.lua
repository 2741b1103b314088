-- Requests from and to clients: results, turns, what other nodes learn, and stops, moves and faults.
-- Tags: sample=4
local releases = require("spec.helper.releases")
local test = require("holt.test")
local topology = require("holt.topology")

local HELPERS = [[
  ran, ends = {}, {}
  function serve(subject, pause)
    return assert(node:serve(subject, function(request)
      ran[#ran + 1] = request
      if pause then holt.sleep(pause) end
      return node.name, holt.event().origin
    end))
  end
  function fails(...)
    local began = holt.now()
    local result, err = node:call(...)
    assert(result == nil, result)
    return { code = err.code, node = err.node, may_have_run = err.may_have_run }, holt.now() - began, err.message
  end
  -- Numbered calls, one every 10 ms; `ends` has "ok", "maybe" or the code for each.
  function pour(subject, count)
    for _ = 1, count do
      local request = ("%s/%d"):format(node.name, #ends + 1)
      local place = #ends + 1
      ends[place] = "open"
      holt.go(function()
        local result, err = node:call(subject, request, { timeout = 20 })
        ends[place] = result and "ok" or err.code == "unreachable" and err.may_have_run and "maybe" or err.code
      end)
      holt.sleep(0.01)
    end
  end
  function via() return node:status().cluster.via end
]]
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", members = 3, election_timeout = 0.3 } }
]] .. HELPERS

-- The members m1 to m3, and clients w1, w2, … that begin at m1, m2, m3, m1, …
local function fleet(name, count, f, options)
  it(name, function()
    options = options or {}
    local nodes = topology.mesh({ { name = "w", client = true, count = count }, { name = "m", count = 3 } })
    local script = test.write("node.lua", SCRIPT .. (options.script or ""))
    test.sim(name, { script = script, nodes = nodes, seeds = options.seeds or 1 }, function(s)
      s:run(3)
      f(s)
    end)
  end)
end

local function tally(list)
  local counts = {}
  for _, item in ipairs(list) do
    counts[item] = (counts[item] or 0) + 1
  end
  return counts
end

describe("requests at clients", function()
  fleet("reach members and clients anywhere, under the caller's name", 4, function(s)
    local names = { "m1", "m2", "w1", "w2", "w4" }
    for _, name in ipairs(names) do
      s:eval(name, "serve(node.name)")
    end
    s:run(0.5)
    for _, caller in ipairs(names) do
      for _, responder in ipairs(names) do
        assert.same({ responder, caller }, { s:eval(caller, "node:call(...)", responder) })
      end
    end
    s:eval("w2", "node:serve('hops', function() return holt.event().hops end)")
    s:run(0.5)
    assert.same({ 3, 2, 1 }, { s:eval("w1", "node:call 'hops'"), s:eval("m1", "node:call 'hops'"), s:eval("m2", "node:call 'hops'") })
  end)

  fleet("fail as at any node", 2, function(s)
    s:eval("w2", [[
      node.events:on("error", function() end)
      node:serve("raise", function() error({ code = "sold_out", message = "no apples" }) end)
      serve("slow", 5)
    ]])
    s:run(0.5)
    for _, caller in ipairs({ "w1", "m1", "m2" }) do
      local err, took, message = s:eval(caller, "fails 'nothing'")
      assert.same({ code = "no_responder", may_have_run = false }, err)
      assert.equal("call of 'nothing': no node that can be reached serves it with node:serve", message)
      assert.is_true(took < 0.1)
      assert.same({ code = "remote_error", node = "w2", may_have_run = true }, (s:eval(caller, "fails 'raise'")))
      assert.equal("sold_out", s:eval(caller, "select(2, node:call 'raise').remote.code"))
      err = s:eval(caller, "fails('slow', 1, { timeout = 0.2 })")
      assert.same({ "timeout", true }, { err.code, err.may_have_run })
    end
  end)

  fleet("go to the clients of a member in turn, and to the next one if a client is at its limit", 7, function(s)
    for _, name in ipairs({ "w1", "w4", "w7" }) do
      s:eval(name, "service = serve 'price'")
    end
    s:run(0.5)
    s:eval("m2", "pour('price', 30)")
    s:eval("w3", "pour('price', 30)")
    s:run(0.5)
    assert.same({ 20, 20, 20 }, { s:eval("w1", "#ran"), s:eval("w4", "#ran"), s:eval("w7", "#ran") })
    s:go("m2", "pour('price', 100)")
    s:run(0.3)
    s:eval("w1", "service:close()")
    s:run(1)
    assert.same({ ok = 130 }, tally(s:eval("m2", "ends")))
  end)

  fleet("wait in order for a responder, if they are patient", 2, function(s)
    s:go("w1", [[
      for n = 1, 50 do
        holt.go(function() ends[n] = require("holt.core").node_call_patiently(node, "late", 10, n) end)
      end
    ]])
    s:run(3)
    s:eval("w2", "serve 'late'")
    s:run(1)
    assert.same({ w2 = 50 }, tally(s:eval("w1", "ends")))
    for n, request in ipairs(s:eval("w2", "ran")) do
      assert.equal(n, request)
    end
  end)

  fleet("lose nothing when a client that serves reloads or stops", 4, function(s)
    s:go("m2", "pour('price', 200)")
    s:go("w2", "pour('price', 200)")
    s:run(0.4)
    s:reload("w1")
    s:run(0.4)
    s:stop("w4")
    s:run(3)
    assert.same({ { ok = 200 }, { ok = 200 } }, { tally(s:eval("m2", "ends")), tally(s:eval("w2", "ends")) })
  end, { script = "if node.name == 'w1' or node.name == 'w4' then serve('price', 0.1) end" })

  fleet("lose nothing when the member of the caller or of the responder stops", 2, function(s)
    s:eval("w1", "serve('price', 0.1)")
    s:run(0.5)
    s:go("m3", "pour('price', 600)")
    s:go("w2", "pour('price', 600)")
    for _, member in ipairs({ "m1", "m2" }) do
      s:run(1)
      s:restart(member)
      s:run(1)
    end
    s:run(6)
    assert.same({ { ok = 600 }, { ok = 600 } }, { tally(s:eval("m3", "ends")), tally(s:eval("w2", "ends")) })
    assert.equal(1200, s:eval("w1", "#ran"))
  end, { seeds = 3 })

  for victim, callers in pairs({ m1 = { "w2", "m3" }, m2 = { "w2" }, w1 = { "w2", "m1", "m3" } }) do
    fleet(("end soon, and may have run, when %s on their way dies"):format(victim), 2, function(s)
      s:eval("w1", "serve('slow', 60)")
      s:run(0.5)
      for _, caller in ipairs(callers) do
        s:go(caller, "pour('slow', 1)")
      end
      s:run(0.5)
      s:crash(victim)
      s:run(3)
      for _, caller in ipairs(callers) do
        assert.same({ "maybe" }, s:eval(caller, "ends"), caller)
      end
    end)
  end

  fleet("do not wait for ever for a responder while clients come and go", 1, function(s)
    s:eval("m1", "holt.go(function() holt.sleep(0.5) failure, took = fails 'nothing' end)")
    for _ = 1, 10 do
      s:restart("w1")
      s:run(0.2)
    end
    assert.same({ "no_responder", true }, { s:eval("m1", "failure and failure.code, took and took < 0.6") })
  end)

  fleet("have their subjects completed in the shell", 2, function(s)
    s:eval("m1", "serve 'price.net' node:on('price.changed', print)")
    s:eval("w2", "serve 'price.gross' serve 'stock'")
    s:run(0.5)
    local words = s:eval("w1", [[require("holt.control.complete").words(_G, {}, node, 'node:call("pri').words]])
    assert.same({ 'price.gross"', 'price.net"' }, words)
  end)

  fleet("fail when no member can be reached", 1, function(s)
    for _, member in ipairs({ "m1", "m2", "m3" }) do
      s:crash(member)
    end
    s:run(3)
    local err, took, message = s:eval("w1", "fails 'price'")
    assert.same({ "no_responder", "call of 'price': this client reaches no member of its cluster" }, { err.code, message })
    assert.is_true(took < 0.1)
  end)

  fleet("run at most once, and as their results say, under faults", 4, function(s)
    local servers, callers, members = { "w1", "w2" }, { "w3", "w4" }, { "m1", "m2", "m3" }
    for _, name in ipairs(servers) do
      s:eval(name, "serve('price', 0.02)")
    end
    for _, name in ipairs(callers) do
      s:go(name, "pour('price', 800)")
    end
    for _ = 1, 8 do
      local member, client, fault = members[s:random(3)], "w" .. s:random(4), s:random(4)
      if fault == 1 then
        s:crash(member)
      elseif fault == 2 then
        s:pause(member, 0.9)
      else
        s:drop(member, fault == 3 and client or nil)
      end
      s:run(1)
      if fault == 1 then
        s:restart(member)
      end
    end
    s:run(6)
    local ran = s:eval("w1", "ran")
    table.move(s:eval("w2", "ran"), 1, s:eval("w2", "#ran"), #ran + 1, ran)
    local runs = tally(ran)
    local allowed = { ok = { [1] = true }, maybe = { [0] = true, [1] = true }, no_responder = { [0] = true }, unreachable = { [0] = true } }
    for _, name in ipairs(callers) do
      local ends = s:eval(name, "ends")
      for n, result in ipairs(ends) do
        local count = runs[name .. "/" .. n] or 0
        assert((allowed[result] or {})[count], ("call %d of %s: %s, and it ran %d times"):format(n, name, result, count))
      end
      assert.is_true(tally(ends).ok > 400)
    end
  end, { seeds = 3 })

  releases.previous("go to and come from a node of the previous release", function(old, new)
    local function script(options)
      return ("holt = require 'holt' node = holt.node { %s } %s serve(node.name)"):format(options, HELPERS)
    end
    local member = test.start({ name = "m", script = script("cluster = { name = 'shop', members = 1 }") })
    local client = test.start({ name = "w", script = script("cluster = { name = 'shop', client = true }"),
      listen = false, connect = { member:address() } })
    test.executable = old
    local hub = test.start({ name = "hub", script = script(""), connect = { member } })
    local far = test.start({ name = "far", script = script(""), connect = { hub } })
    far:wait_for("node:call('w')")
    client:wait_for("node:call('far')")
    assert.same({ "w", "far" }, { far:eval("return node:call('w')") })
    assert.same({ "far", "w" }, { client:eval("return node:call('far')") })
  end)
end)
