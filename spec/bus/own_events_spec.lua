--- Handlers that hear their own node's events, and subscriptions that can be closed.
local holt = require("holt")
local test = require("holt.test")

local OWN = { own = true }

local function simulate(script, f)
  local path = test.write("node.lua", "holt = require 'holt' node, heard = holt.node {}, {}\n" .. script)
  test.sim("own events", { seeds = 1, script = path, nodes = { "a" } }, f)
end

describe("a node's", function()
  local a, b, heard

  local function note(value)
    heard[#heard + 1] = value
  end

  -- The events that `node` has emitted so far have been handled at `a`.
  local function settle(node)
    local is_done = false
    local _ <close> = a:subscribe("marker", function() is_done = true end, OWN)
    assert(a:flush())
    assert(node:emit("marker"))
    test.wait_until("the marker", function() return is_done end)
  end

  before_each(function()
    local address = "127.0.0.1:" .. test.free_port()
    a, b, heard = holt.node({ name = "a", listen = address }), holt.node({ name = "b", connect = address }), {}
    assert(b:ready({ timeout = 10 }))
  end)

  after_each(function()
    b:close()
    a:close()
  end)

  describe("handler with own = true", function()
    it("gets copies of the node's events later and in order, while other handlers get none", function()
      a:on("n", note, OWN):on("n", function() note("other") end)
      local value = {}
      for n = 1, 3 do
        value.n = n
        assert(a:emit("n", value))
      end
      assert.same({}, heard)
      settle(a)
      assert.same({ { n = 1 }, { n = 2 }, { n = 3 } }, heard)
    end)

    it("sees the event that another node sees, and hears other nodes too", function()
      local there
      a:on("n.*", function() note(holt.event()) end, OWN)
      b:on("n.*", function() there = holt.event() end)
      assert(a:emit("n.one"))
      test.wait_until("both handlers", function() return there and heard[1] end)
      assert(b:emit("n.two"))
      settle(b)
      assert.same({ there.id, "n.one", "a", 0 }, { heard[1].id, heard[1].subject, heard[1].origin, heard[1].hops })
      assert.same({ 2, "b" }, { #heard, heard[2].origin })
    end)

    it("lets timers run while it keeps emitting to itself", function()
      local has_slept = false
      a:on("again", function()
        if not has_slept then
          a:emit("again")
        end
      end, OWN)
      assert(a:emit("again"))
      has_slept = holt.go(holt.sleep, 0):join()
      assert.is_true(has_slept)
    end)

    it("cannot have a group", function()
      assert.error_matches(function() a:on("n", note, { own = true, group = "g" }) end, "'own' does not go with 'group'")
    end)
  end)

  describe("subscription", function()
    it("ends with its block, and leaves the node and the same function's other handler", function()
      a:on("n", note)
      do
        local subscription <close> = a:subscribe("n", note, OWN)
        assert.equal("holt.subscription (n)", tostring(subscription))
        assert(a:emit("n", "own"))
        settle(a)
      end
      assert(a:emit("n", "own again"))
      assert(b:emit("n", "far"))
      settle(b)
      assert.same({ "own", "far" }, heard)
    end)

    it("closes once, and not after off or the close of its node", function()
      local first, second, third = a:subscribe("n", note), a:subscribe("m", note), a:subscribe("k", note)
      assert.same({ true, false }, { first:close(), first:close() })
      assert.same({ true, false }, { a:off("m", note), second:close() })
      a:close()
      assert.is_false(third:close())
      assert.equal("closed", select(2, a:subscribe("n", note)).code)
    end)

    it("takes anything callable, which off finds again", function()
      local callable = setmetatable({}, { __call = function(_, value) note(value) end })
      a:subscribe("n", callable, OWN)
      assert(a:emit("n", 1))
      settle(a)
      assert.same({ 1 }, heard)
      assert.is_true(a:off("n", callable))
    end)
  end)
end)

describe("the backlog of own events", function()
  it("slows a fast emitter down to its handler, and loses nothing #slow", function()
    simulate([[
      ahead, handled = 0, 0
      node:on("n", function() holt.sleep(0.1) handled = handled + 1 end, { own = true })
      for n = 1, 30 do
        assert(node:emit("n", ("x"):rep(1 << 20)))
        ahead = math.max(ahead, n - handled)
      end
      holt.sleep(99)
    ]], function(s)
      s:run(10)
      assert.equal(30, s:eval("a", "handled"))
      assert.equal(5, s:eval("a", "ahead")) -- 4 MiB wait behind the running handler
    end)
  end)

  it("stalls, and reports a gap, where a handler would wait for itself", function()
    simulate([[
      node.events:on("gap", function(origin, count) gap = { origin, count } end)
      node:on("n", function(n)
        if n > 0 then return end
        for i = 1, 5 do
          local _, err = node:emit("n", i, ("x"):rep(1 << 20))
          heard[i] = err and err.code or "sent"
        end
      end, { own = true })
      node:emit("n", 0)
      holt.sleep(99)
    ]], function(s)
      s:run(10)
      assert.same({ "sent", "sent", "sent", "sent", "stalled" }, s:eval("a", "heard"))
      assert.same({ "a", 1 }, s:eval("a", "gap"))
    end)
  end)

  it("is handled while the node stops", function()
    simulate([[
      node:on("bye", function(n) holt.sleep(0.01) print("heard " .. n) end, { own = true })
      holt.on_stop(function() node:emit("bye", 1) node:emit("bye", 2) holt.sleep(0.1) end)
      holt.every(99, print)
    ]], function(s)
      s:run(1)
      s:stop("a")
      assert.matches("heard 1.*heard 2", s:output("a"))
      assert.no.matches("neither listens", s:output("a"))
    end)
  end)
end)

describe("a reload", function()
  it("passes a subscription on, out of reach of the former handle, and follows a change of the option own", function()
    simulate([[
      holt.stash.runs = (holt.stash.runs or 0) + 1
      local run = holt.stash.runs
      former, subscription = subscription, node:subscribe("n", function(n) heard[#heard + 1] = n end, { own = run < 3 })
      node:subscribe("n", function() heard[#heard + 1] = "closed" end, { own = true }):close()
      holt.every(99, print)
    ]], function(s)
      for _, expected in ipairs({ { 7 }, {} }) do
        s:run(1)
        s:reload("a")
        assert.is_false(s:eval("a", "former:close()"))
        s:eval("a", "node:emit('n', 7)")
        s:run(1)
        assert.same(expected, s:eval("a", "heard"))
      end
    end)
  end)
end)
