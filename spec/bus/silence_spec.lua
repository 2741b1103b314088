-- Calls and groups avoid a node that has fallen silent without closing its sockets.
-- Tags: sample=3
local departures = require("spec.helper.departures")
local test = require("holt.test")

local at, sim = departures.at, departures.sim

local STAR = { nodes = { { name = "a" }, { name = "b" }, { name = "till", connect = { "a", "b" } } } }

local function silent_at(s, name)
  return s:eval(name, [[
    local names = {}
    for _, peer in ipairs(node:status().peers) do names[#names + 1] = peer.silent and peer.name or nil end
    return names]])
end

local function assert_all_go_to(s, sender, worker)
  s:eval(worker, "handled = 0")
  assert.same({ [worker] = 20 }, s:eval(sender, "send(20)"))
  assert.equal(20, s:eval(worker, "handled"))
end

describe("a silent neighbour", function()
  sim("gets no new work, keeps what was sent, and has its share again when it is heard", STAR, function(s)
    at(s, { "a", "b" }, "work()")
    s:pause("a")
    s:eval("till", "send(30)")
    assert.same({ "a" }, silent_at(s, "till"))
    local early = s:eval("b", "handled")
    assert_all_go_to(s, "till", "b")
    s:resume("a")
    s:run(1)
    assert.equal(30, early + s:eval("a", "handled"))
    assert.same({ a = 10, b = 10 }, s:eval("till", "send(20)"))
  end)

  sim("has its share again after a restart", STAR, function(s)
    at(s, { "a", "b" }, "work()")
    s:pause("a")
    s:eval("till", "send(30)")
    s:crash("a")
    s:restart("a")
    s:drop("a")
    s:run(5)
    at(s, { "a" }, "work()")
    assert.same({ a = 10, b = 10 }, s:eval("till", "send(20)"))
  end)

  sim("still gets events if all others are silent too", STAR, function(s)
    at(s, { "a", "b" }, "work()")
    s:cut("till")
    s:eval("till", "send(50)")
    s:heal()
    s:run(10)
    assert.equal(50, s:eval("a", "handled") + s:eval("b", "handled"))
  end)

  sim("is found on an idle link by the usual pings", STAR, function(s)
    s:pause("a")
    s:run(20)
    assert.same({ "a" }, silent_at(s, "till"))
  end)

  it("is shown by holt status", function()
    local member = test.start { name = "member", script = "node = require('holt').node { cluster = { members = 1 } }" }
    local peer = test.start { name = "peer", connect = { member }, script = departures.SCRIPT .. "work()" }
    local client = test.start { name = "client", flags = { "--client" }, listen = false, connect = { member },
      script = departures.SCRIPT .. "work()" }
    local function status(...)
      local command = test.holt("status", "--control", member.control, ...)
      command:wait()
      return command:output()
    end
    peer:wait_links(1)
    client:eval("assert(node:ready())")
    peer:pause()
    client:pause()
    test.wait_until(function()
      member:emit("order")
      return status():find("link +peer +up, SILENT")
    end)
    test.wait_until(function() return status("--clients"):find("client .*SILENT") end)
    peer:resume()
    client:resume()
  end)
end)

describe("a healthy neighbour is not silent", function()
  local function assert_never_silent(s, seconds)
    for _ = 1, seconds * 10 do
      s:run(0.1)
      assert.same({}, silent_at(s, "till"))
    end
  end

  sim("while its handler holds back the acknowledgements", STAR, function(s)
    at(s, { "a" }, "node:on('order', function() holt.sleep(60) end)")
    s:go("till", "send(60)")
    assert_never_silent(s, 6)
  end)

  sim("while a large event crosses a link of 64 kbit/s", STAR, function(s)
    at(s, { "a" }, "work()")
    s:throttle(8000)
    s:eval("till", "assert(node:emit('order', ('x'):rep(60000)))")
    assert_never_silent(s, 9)
    assert.equal(1, s:eval("a", "handled"))
  end)

  sim("after a pause of the observer", STAR, function(s)
    at(s, { "a" }, "work()")
    s:delay(0.2)
    s:eval("till", "assert(node:emit('order'))")
    s:pause("till", 10)
    s:run(10)
    assert_never_silent(s, 3)
  end)
end)

describe("a silent client", function()
  for what, case in pairs({
    ["another client of its member"] = { clients = { c1 = "n1", c2 = "n1" }, sender = "n1", worker = "c2" },
    ["a neighbour of its member"] = { clients = { c1 = "n1" }, sender = "n1", worker = "n2" },
    ["a client of another member"] = { clients = { c1 = "n1", c2 = "n2" }, sender = "n3", worker = "c2" },
  }) do
    sim("leaves its work to " .. what .. " until it is heard", { members = 3, clients = case.clients }, function(s)
      at(s, { "c1", case.worker }, "work()")
      s:pause("c1")
      s:run(3)
      assert_all_go_to(s, case.sender, case.worker)
      s:resume("c1")
      s:run(2)
      assert.equal(10, s:eval(case.sender, "send(20)").c1)
      assert.is_true(s:eval("c1", "handled") > 0)
    end)
  end

  sim("gets no events from the only other client of its pool", { members = 2, clients = { c1 = "n1", c2 = "n1" } }, function(s)
    at(s, { "c1", "c2", "n2" }, "work()")
    s:pause("c1")
    s:run(3)
    s:eval("c2", "send(20)")
    assert.equal(20, s:eval("n2", "handled"))
  end)

  sim("stays offered if it is the only server", { members = 2, clients = { c1 = "n1" } }, function(s)
    at(s, { "c1" }, "work()")
    s:pause("c1", 5)
    s:run(4)
    assert.equal("c1", s:eval("n2", "node:call('name')"))
  end)
end)

describe("a silent server beside a more distant one", function()
  for what, shape in pairs({
    ["the caller's own client"] = { members = 2, clients = { near = "n1", far = "n2" }, sender = "n1" },
    ["a client of the caller's member"] = { members = 2, clients = { near = "n1", far = "n2", till = "n1" }, sender = "till" },
    ["a neighbour"] = { sender = "till", nodes = { { name = "till" }, { name = "near", connect = { "till" } },
      { name = "hub", connect = { "till" } }, { name = "far", connect = { "hub" } } } },
  }) do
    sim("gets no calls while that one is heard: " .. what, shape, function(s)
      at(s, { "near", "far" }, "work()")
      s:pause("near")
      s:eval(shape.sender, "send(30)")
      assert.same({ far = 20 }, s:eval(shape.sender, "send(20)"))
      s:resume("near")
      s:run(2)
      assert.same({ near = 20 }, s:eval(shape.sender, "send(20)"))
    end)
  end

  sim("keeps its calls if that one is silent too", { members = 2, clients = { near = "n1", far = "n2" } }, function(s)
    at(s, { "near", "far" }, "work()")
    s:pause("near", 5)
    s:pause("far", 5)
    s:run(4)
    assert.equal("near", s:eval("n1", "node:call('name')"))
  end)
end)
