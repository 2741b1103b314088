local flows = require("spec.helper.flows")
local test = require("holt.test")

local PRELUDE = [[
local pairs, next, time = pairs, next, os.time holt = require "holt" node = holt.node { cluster = { members = 1 } } ]]
local RUN = "assert(flow:start(...)) return select(2, assert(flow:result(..., { wait = 60 })))"

local LOOPS = [[
  flow = node:workflow("flow", function()
    local t, seen = { "x", zed = 1, ada = 1, Bob = 1, [1001] = 1, [-2.5] = 1, [true] = 1, [false] = 1, mia = 1 }, { {}, {}, {}, {}, {} }
    for key in pairs(t) do table.insert(seen[1], key) end
    for key in next, t do table.insert(seen[2], key) end
    for key in coroutine.wrap(function() for each in pairs(t) do coroutine.yield(each) end end) do table.insert(seen[3], key) end
    for key in next, t do table.insert(seen[4], key) t[key], t.mia = nil, nil next(t) end
    for _, value in pairs(setmetatable({}, { __pairs = function() return ipairs { "b", "a" } end })) do table.insert(seen[5], value) end
    return seen
  end)]]
local SORTED = { -2.5, 1, 1001, "Bob", "ada", "mia", "zed", false, true }
local SEEN = { SORTED, SORTED, SORTED, { -2.5, 1, 1001, "Bob", "ada", "zed", false, true }, { "b", "a" } }

local function start(code)
  local node = test.start { name = "flow", script = PRELUDE .. code }
  node:wait_for("flow and node:ready(1)")
  return node
end

local function run(node, id)
  return node:eval((RUN:gsub("%.%.%.", ("%q"):format(id))))
end

local function stuck(node, id)
  node:wait_for(("flow:get(%q).state == 'stuck'"):format(id))
  return node:eval(("flow:get(%q)"):format(id))
end

-- `reads` has a function for each line from the second on.
local READS = [[local map, counter = node:map("m"), node:counter("c") local reads = {
  function() time() end,
  function() os.date("%Y") end,
  function() os.clock() end,
  function() holt.now() end,
  function() holt.time.format() end,
  function() node:time() end,
  function() math.random(6) end,
  function() holt.uuid.v4() end,
  function() holt.crypto.random(1) end,
  function() map:get("key") end,
  function() counter:get() end,
  function() for _ in pairs { [{}] = 1, [{}] = 2 } do end end,
  function() repeat until pcall(time) end,
  function() coroutine.resume(coroutine.create(function() time() end)) end,
}
flow = node:workflow("flow", { attempts = 1 }, function(w, line)
  w:undo("refund", function() print "refunded" end)
  w:step("charge", function() end)
  READ
  return w:step("ship", function() return "shipped" end)
end)]]

describe("the function of a workflow", function()
  it("goes over tables in sorted order, also through local variables and coroutines, and while it removes keys", function()
    assert.same(SEEN, run(start(LOOPS), "r"))
  end)

  it("has the same order in a simulation", function()
    flows.at_member(LOOPS, function(s, at)
      assert.same(SEEN, s:eval(at, RUN, "r"))
    end)
  end)

  it("is stuck at each line that could differ in a replay, without an undo, and goes on by itself when that is in a step", function()
    local node, found = start((READS:gsub("READ", "reads[line - 1]()"))), {}
    node:eval("for line = 2, 15 do assert(flow:start(tostring(line), line)) end")
    for line = 2, 15 do
      local info = stuck(node, tostring(line))
      found[#found + 1] = table.concat({ info.error:match("flow%.lua:(%d+): the code %a+ a (%a+).* w:step") }, " ")
      assert.equal(1, #info.steps)
    end
    assert.same({ "2 clock", "3 clock", "4 clock", "5 clock", "6 clock", "7 clock", "8 random", "9 random", "10 random", "11 shared",
      "12 shared", "13 loop", "14 clock", "15 clock" }, found)
    test.write("flow.lua", PRELUDE .. READS:gsub("READ", "w:step('read', reads[line - 1])"))
    assert.equal(0, node:holt("reload"):wait())
    node:wait_for("flow:counts().stuck + flow:counts().running == 0 and flow:get('15').result == 'shipped'")
    assert.not_matches("refunded", node:output())
  end)

  it("waits for any mended code if it reads before its first step, and fails the check until then", function()
    local code = "flow = node:workflow('flow', function(w) local now = %s return now > 0 end)"
    local node = start(code:format("time()"))
    node:eval("assert(flow:start 'r')")
    stuck(node, "r")
    local check = node:holt("workflow", "check", test.write("next.lua", PRELUDE .. code:format("time()")))
    assert.equal(1, check:wait())
    assert.matches("next.lua:1: run 'r' of workflow 'flow' would be stuck: the code reads a clock", check:output(), 1, true)
    test.write("flow.lua", PRELUDE .. code:format("w:step('now', function() return time() end)"))
    assert.equal(0, node:holt("reload"):wait())
    node:wait_for("flow:get('r').result == true")
  end)

  it("is refused by a reload if an open run would come to a read", function()
    local code = "flow = node:workflow('flow', function(w) %s w:wait 'go' end)"
    local node = start(code:format(""))
    node:eval("assert(flow:start 'r')")
    node:wait_for("flow:get('r').state == 'waiting'")
    test.write("flow.lua", PRELUDE .. code:format("time()"))
    local reload = node:holt("reload")
    assert.equal(1, reload:wait())
    assert.matches("use what the step returns. holt reload --force", reload:output(), 1, true)
  end)

  it("is not stuck for a finalizer that runs in the middle of it", function()
    local node = start([[flow = node:workflow("flow", function()
      local has_run = false
      setmetatable({}, { __gc = function() has_run = time() > 0 end })
      collectgarbage()
      return has_run
    end)]])
    assert.is_true(run(node, "r"))
  end)

  it("is stuck in a simulation too, which reports that as an error", function()
    flows.at_member("flow = node:workflow('flow', function() math.random() end)", function(s, at)
      test.expect_error("is not repeatable")
      s:eval(at, "assert(flow:start 'r')")
      assert.matches("draws a random number", flows.await(s, at, "r", "stuck").error)
    end)
  end)

  it("may use steps, the log, new handles and given times", function()
    local node = start([[node:workflow("part", function() end) flow = node:workflow("flow", function(w)
      local now = w:step("now", function() return os.time(), math.random(), node:map("m"):get("key") end)
      holt.log.warn(os.date("%Y", now), os.time { year = 2030, month = 1, day = 1 })
      holt.time.format(holt.time.add(now, { days = 1, zone = "local" }), { zone = "Asia/Tokyo" })
      w:put("job", node:queue("q", { attempts = 2 }), { node:map("other").name, node:counter("c").name }, { delay = 1 })
      w:join(w:start("part", node:workflow("part")))
      w:sleep("rest", 0)
      return "done"
    end)]])
    assert.equal("done", run(node, "r"))
  end)
end)

describe("Lua's functions outside a workflow", function()
  it("give what they give without holt", function()
    local probe = test.write("probe.lua", [[
      math.randomseed(7)
      print(math.random(1000), pairs {} == next, next {}, os.date("!%F", 0))
      print(coroutine.wrap(function() return pairs(setmetatable({}, { __pairs = function() coroutine.yield "yields" end })) end)())
      for _, slip in ipairs { "pairs()", "for _ in pairs(nil) do end", "next(1)", "next({}, 1)", "math.random(2, 1)", "os.time {}" } do
        print(pcall(load(slip)))
      end]])
    local function output_of(command)
      local pipe <close> = assert(io.popen(command .. " " .. probe))
      return pipe:read("a")
    end
    assert.equal(output_of("lua5.4"), output_of(test.executable .. " run --control none"))
  end)
end)
