--- A wait ends with the change that it waits for, not at the next poll. The clock is virtual.
local test = require("holt.test")

local TICK = 0.001 -- seconds; a turn of the simulated loop takes microseconds

local function simulate(name, script, options, body)
  options.script, options.seeds = test.write("node.lua", "holt = require 'holt'\n" .. script), 1
  test.sim(name, options, body)
end

describe("node:ready", function()
  for what, argument in pairs({ ["its addresses"] = "60", ["a number of peers"] = "{ peers = 1, timeout = 60 }" }) do
    it("that waits for " .. what .. " ends when the node closes", function()
      simulate("close", ([[
        node = holt.node()
        node:connect("127.0.0.1:9")
        holt.go(function()
          local _, err = node:ready(%s)
          code, ended = err.code, holt.now()
        end)
        holt.after(1.003, function()
          closed = holt.now()
          node:close()
        end)
        holt.every(99, print)
      ]]):format(argument), { nodes = { "a" } }, function(s)
        s:run(2)
        assert.equal("closed", s:eval("a", "code"))
        assert.near(0, s:eval("a", "ended - closed"), TICK)
      end)
    end)
  end

  it("ends when the link comes up", function()
    simulate("link", [[
      node = holt.node()
      node.events:on("peer_connected", function() linked = holt.now() end)
      assert(node:ready(60))
      ready = holt.now()
    ]], { nodes = { { name = "a", connect = { "b" } }, "b" } }, function(s)
      s:run(2)
      assert.near(0, s:eval("a", "ready - linked"), TICK)
    end)
  end)

  it("ends at a node whose peer has dialled it first", function()
    simulate("duplicate", "node = holt.node()", { nodes = { { name = "a", connect = { "b" } }, "b" } }, function(s)
      s:run(1)
      s:delay(0.05, "a")
      s:go("b", ("node:connect(%q) is_ready = node:ready(60)"):format(s:eval("a", "node:status().listen[1]")))
      s:run(2)
      assert.is_true(s:eval("b", "is_ready"))
    end)
  end)
end)

describe("after a reload, work begins at the moment when that of the former run ends:", function()
  -- The first piece of work outlasts the reload. Each piece notes its times.
  local PRELUDE = [[
    node = holt.node()
    holt.stash.began = holt.stash.began or {}
    local stash = holt.stash
    local function work()
      table.insert(stash.began, holt.now())
      if not stash.ended then
        holt.sleep(2.003)
        stash.ended = holt.now()
      end
    end
    local is_first = not stash.began[1]
  ]]

  for kind, script in pairs({
    ["holt.every"] = "holt.every(0.25, work)",
    ["a journal handler"] = [[
      local log = assert(node:journal("j"))
      log:on("e", work)
      holt.go(function() assert(log:emit("e", "x")) end)
    ]],
    ["on_leader"] = [[
      node:on_leader(function()
        table.insert(stash.began, holt.now())
        if is_first then
          pcall(holt.sleep, 99)
          holt.sleep(0.403)
          stash.ended = holt.now()
        end
      end)
    ]],
  }) do
    it(kind, function()
      simulate(kind, PRELUDE .. script, { nodes = { "a" }, options = { cluster = { members = 1 } } }, function(s)
        s:wait_until("the work has begun", function() return s:eval("a", "holt.stash.began[1]") end)
        s:reload("a")
        s:run(3)
        assert.near(0, s:eval("a", "holt.stash.began[2] - holt.stash.ended"), TICK)
      end)
    end)
  end
end)
