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

describe("the hooks of a reload run at the moment when the work ends:", function()
  local PRELUDE = [[
    node = holt.node()
    local stash = holt.stash
    holt.on_stop(function() stash.hooked = stash.hooked or holt.now() end)
    local function work()
      if not stash.began then
        stash.began = holt.now()
        holt.sleep(%g)
        stash.ended = holt.now()
      end
    end
  ]]

  for kind, script in pairs({
    ["a timer"] = "holt.after(0.1, work)",
    ["a job, whose worker goes on"] = [[
      local queue = node:queue("q")
      queue:work(work)
      holt.go(function() assert(queue:put("x")) end)
    ]],
  }) do
    it(kind, function()
      for _, seconds in ipairs({ 2.003, 2.028 }) do -- A poll may hit one of these by chance.
        simulate(kind, PRELUDE:format(seconds) .. script, { nodes = { "a" }, options = { cluster = { members = 1 } } }, function(s)
          s:wait_until("the work has begun", function() return s:eval("a", "holt.stash.began") end)
          s:reload("a")
          s:run(3)
          assert.near(0, s:eval("a", "holt.stash.hooked - holt.stash.ended"), 15 * TICK) -- A job is first acknowledged on the disk.
        end)
      end
    end)
  end
end)

describe("a task that polls a watch", function()
  it("handles the changes that come while its successor writes before it opens its watch", function()
    simulate("successor", [[
      node = holt.node()
      local map, stash = node:map("m"), holt.stash
      local is_successor = stash.seen ~= nil
      stash.seen = stash.seen or {}
      holt.go(function()
        if is_successor then
          assert(map:set("between", 1))
        end
        local watch = map:watch { timeout = 0 }
        while true do
          for change in watch do
            table.insert(stash.seen, change.key)
          end
          holt.sleep(1)
        end
      end)
    ]], { nodes = { "a" }, options = { cluster = { members = 1 } } }, function(s)
      s:ready()
      s:run(2.5)
      assert(s:reload("a"))
      s:run(3)
      assert.same({ "between" }, s:eval("a", "holt.stash.seen"))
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
