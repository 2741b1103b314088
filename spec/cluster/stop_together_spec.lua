-- Members that stop together keep their quorum for the nodes that still drain.
local clusters = require("spec.helper.small_clusters")
local holt = require("holt")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")
local test = require("holt.test")

local DRAIN_TIMEOUT = 5
local WORK = 3 -- The seconds that a job takes.
local PROMPT = 0.3 -- A stop that waits for no work takes fewer seconds.

local SCRIPT = [[
  local holt = require("holt")
  node = holt.node { cluster = { members = %d }, drain_timeout = tonumber(arg[1]) }
  function work(seconds)
    node:queue("q"):work(function()
      print("working")
      holt.sleep(seconds)
      print("written", node:map("m"):set("k", seconds))
    end)
    assert(node:queue("q"):put("job"))
  end
]]

local function simulate(options, f)
  options.script = test.write("node.lua", SCRIPT:format(options.nodes))
  options.args = { tostring(DRAIN_TIMEOUT) }
  options.seeds = 1
  test.sim("stop", options, f)
end

local function occupy(s, name, seconds)
  s:eval(name, "work(...)", seconds)
  s:wait_output(name, "working")
end

-- Stop these nodes, `skew` seconds apart. Returns for how many seconds each went on.
local function stop(s, names, skew)
  local took = {}
  for i, name in ipairs(names) do
    local signalled_at = s:now() + i * (skew or 0)
    s:at(signalled_at, function()
      s:stop(name)
      took[name] = s:now() - signalled_at
    end)
  end
  s:wait_until("all have stopped", function() return #lists.keys(took) == #names end)
  return took
end

local function assert_below(limit, took)
  for name, seconds in pairs(took) do
    assert(seconds < limit, ("%s took %g s"):format(name, seconds))
  end
end

describe("nodes that stop together", function()
  local sampled = clusters.sampled(it, 83)

  local function define(outage, busy, skew, has_data)
    local title = "record the job of %s among %s, %g s apart, %s data directories"
    sampled(title:format(busy, outage.title, skew, has_data and "with" or "without"), function()
      simulate({ nodes = outage.size, clients = 1, data = has_data }, function(s)
        clusters.prepare(s, outage.down)
        occupy(s, busy, WORK)
        local took = stop(s, lists.joined(outage.up, { "c1" }), skew)
        assert.matches("written\ttrue", s:output(busy))
        if has_data then
          assert_below(DRAIN_TIMEOUT, took)
          for _, name in ipairs(outage.up) do
            s:restart(name)
          end
          s:ready()
          assert.equal(WORK, (s:eval(outage.up[1], "node:barrier() return node:map('m'):get('k')")))
          assert.equal(0, s:eval(outage.up[1], "node:queue('q'):counts().leased"))
        end
      end)
    end)
  end

  for _, outage in ipairs(clusters.outages()) do
    local has_quorum = #outage.up > outage.size / 2
    for _, busy in ipairs(has_quorum and lists.joined(outage.up, { "c1" }) or {}) do
      for _, skew in ipairs({ 0, 0.008 }) do
        define(outage, busy, skew, true)
        define(outage, busy, skew, false)
      end
    end
    sampled("do not wait while idle, among " .. outage.title, function()
      simulate({ nodes = outage.size }, function(s)
        clusters.prepare(s, outage.down)
        assert_below(PROMPT, stop(s, outage.up))
      end)
    end)
  end

  it("wait for a client that gets its signal between two members #slow", function()
    simulate({ nodes = 5, clients = 1 }, function(s)
      clusters.prepare(s, {})
      occupy(s, "c1", WORK)
      stop(s, s.nodes, 0.008)
      assert.matches("written\ttrue", s:output("c1"))
    end)
  end)

  it("do not wait while the running voters are a majority", function()
    simulate({ nodes = 5 }, function(s)
      clusters.prepare(s, {})
      occupy(s, "n3", WORK)
      assert.is_true(stop(s, { "n2", "n3" }).n2 < PROMPT)
      assert.matches("written\ttrue", s:output("n3"))
    end)
  end)

  it("do not wait for a busy node that does not stop", function()
    simulate({ nodes = 3 }, function(s)
      clusters.prepare(s, {})
      occupy(s, "n1", WORK)
      assert_below(PROMPT, stop(s, { "n2", "n3" }))
    end)
  end)

  it("do not wait when the quorum is lost already", function()
    simulate({ nodes = 4 }, function(s)
      s:ready()
      occupy(s, "n1", 60)
      clusters.prepare(s, { "n3", "n4" })
      assert.is_true(stop(s, { "n1", "n2" }).n2 < PROMPT)
    end)
  end)

  it("wait until their own drain_timeout at most, without a warning", function()
    simulate({ nodes = 2 }, function(s)
      s:ready()
      s:restart("n2", { args = { "1" } })
      clusters.prepare(s, {})
      occupy(s, "n1", WORK)
      local log_size = #s:output("n2")
      assert.near(1, stop(s, { "n1", "n2" }).n2, PROMPT)
      assert.not_matches("warn", s:output("n2"):sub(log_size + 1))
    end)
  end)

  for _, busy in ipairs({ "n3", "c1" }) do
    it(("stop waiting when the busy %s dies"):format(busy), function()
      simulate({ nodes = 3, clients = 1 }, function(s)
        clusters.prepare(s, {})
        occupy(s, busy, 60)
        s:at(s:now() + 1, function() s:go(busy, "require('holt').exit(0)") end)
        assert_below(WORK, stop(s, s.nodes))
      end)
    end)
  end

  it("wait for a job that computes when its signal comes #slow", function()
    local options = { script = SCRIPT:format(1), args = { "30" } }
    local member = test.start(tables.merged(options, { name = "m" }))
    local client = test.start(tables.merged(options, { name = "c", connect = { member }, listen = false, flags = { "--client" } }))
    client:eval([[
      node:queue("q"):work(function()
        print("working")
        local began = os.clock()
        repeat until os.clock() > began + 0.9
        print("written", node:map("m"):set("k", 1))
      end)]])
    member:eval("assert(node:queue('q'):put('job'))")
    client:wait_output("working")
    holt.go(client.stop, client)
    holt.sleep(0.3) -- On a busy machine the client needs this lead.
    member:stop()
    client:wait_output("written\ttrue")
  end)

  it("go rather than stall a node that emits much while it drains", function()
    simulate({ nodes = 3 }, function(s)
      clusters.prepare(s, {})
      s:each("node:on('picture', function() end) assert(node:flush())")
      s:eval("n1", [[require("holt").on_stop(function()
        require("holt").sleep(0.4)
        for _ = 1, 100 do assert(node:emit("picture", ("x"):rep(100000))) end
        print("all emitted")
      end)]])
      stop(s, s.nodes)
      assert.matches("all emitted", s:output("n1"))
    end)
  end)

  it("wait in node:close too, until it is called again", function()
    simulate({ nodes = 2 }, function(s)
      clusters.prepare(s, {})
      occupy(s, "n1", WORK)
      s:go("n1", "node:close()")
      s:go("n2", "require('holt').every(1, function() end) node:close()")
      s:run(1)
      assert.is_true(s:eval("n2", "node:is_open()"))
      assert.is_true(s:eval("n2", "node:close { timeout = ... }", PROMPT))
    end)
  end)
end)
