-- Tags: asan
local holt = require("holt")
local nodes = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

-- luacheck: ignore 512
describe("a loop that is left", function()
  local function member(more)
    local node = holt.node({ transport = "memory", cluster = { members = 1 }, max_subscriptions = more })
    assert(node:ready(PATIENCE))
    return node
  end

  for face, start in pairs({
    ["holt run"] = function() return nodes.holt("run", "spec/helper/loops.lua") end,
    ["plain Lua"] = function() return nodes.lua("dofile 'spec/helper/loops.lua'") end,
  }) do
    it("by break, goto, return or an error goes on behind its end, for each iterator, in " .. face, function()
      local program = start()
      assert.same({ 0, "done" }, { program:wait(), program:output() })
    end)
  end

  it("gives its cursor to the next reader at once, without the collector", function()
    local node <close> = member()
    local log, got = assert(node:journal("log", { codec = "json" })), {}
    assert(log:emit("Sold", 1) and log:emit("Sold", 2))
    local collect = stub(_G, "collectgarbage")
    finally(function() collect:revert() end)
    for round = 1, 3 do
      for entry in log:read({ cursor = "c" }) do
        got[round] = entry.payload
        if round == 2 then
          entry:ack()
        end
        break
      end
    end
    assert.same({ 1, 1, 2 }, got)
    assert.stub(collect).was_not_called()
    for _ in log:read({ cursor = "c" }) do
      assert.error_matches(function() log:read({ cursor = "c" }) end, "is moved by log:read already")
    end
  end)

  it("leaves room for other subscriptions", function()
    local node <close> = member(3)
    local map = node:map("map")
    assert(map:set("a", 1))
    for _ = 1, 10 do
      for _ in map:watch({ resync = true }) do
        break
      end
    end
    for i = 1, 3 do
      assert(node:on("subject." .. i, print))
    end
  end)

  it("releases what it held without the collector, also in a task that was canceled; other loops go on", function()
    local loop, closed = require("holt.util.loop"), {}
    local function over(name)
      return loop.over(function() return name end, setmetatable({}, { __close = function() closed[name] = true end }))
    end
    collectgarbage("stop")
    finally(function() collectgarbage("restart") end)
    local function stay(name)
      for _ in over(name) do
        holt.sleep(1000)
      end
    end
    local waiting, canceled = holt.go(stay, "waiting"), holt.go(stay, "canceled")
    local kept, state, control = over("kept")
    for _ in kept, state, control do
      break
    end
    for _ in over("outer") do
      for _ in over("inner") do
        break
      end
      holt.sleep(0)
      canceled:cancel()
      nodes.wait_until(function() return closed.inner and closed.canceled end)
      assert.same({ inner = true, canceled = true }, closed)
      break
    end
    waiting:cancel()
    waiting:join()
  end)

  it("holds few views, however many loops are left within one turn", function()
    local loop, open, most = require("holt.util.loop"), 0, 0
    local held = { __close = function() open = open - 1 end }
    for _ = 1, 1000 do
      open = open + 1
      for _ in loop.over(os.clock, setmetatable({}, held)) do
        most = math.max(most, open)
        break
      end
    end
    assert.is_true(most < 20, most)
  end)

  it("does not close a reader or a watch that the script holds", function()
    local node <close> = member()
    local log, map = assert(node:journal("log", { codec = "json" })), node:map("map")
    assert(log:emit("Sold", 1) and log:emit("Sold", 2) and map:set("a", 1) and map:set("b", 2))
    local held = { log:read({}), (map:watch({ resync = true })) }
    for i = 1, 2 do
      for _ in held[i] do
        break
      end
    end
    require("holt.util.loop").sweep()
    assert.same({ 2, 2 }, { held[1]().payload, held[2]().value })
  end)
end)
