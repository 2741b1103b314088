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

-- The lines of the script that the log warns of.
local function warned_lines(node)
  node:eval("holt.log.warn('the end')")
  node:wait_output("the end")
  local lines = {}
  for line, what in node:output():gmatch("flow%.lua:(%d+): workflow 'flow' %a+ a (%a+)") do
    lines[#lines + 1] = line .. " " .. what
  end
  return lines
end

describe("the function of a workflow", function()
  it("goes over tables in sorted order, also through local variables and coroutines, and while it removes keys", function()
    assert.same(SEEN, run(start(LOOPS), "r"))
  end)

  it("has the same order in a simulation", function()
    flows.at_member(LOOPS, function(s, at)
      assert.same(SEEN, s:eval(at, RUN, "r"))
    end)
  end)

  it("gets one warning for each line that could differ in a replay", function()
    local node = start([[local map, counter = node:map("m"), node:counter("c") flow = node:workflow("flow", function()
      time()
      os.date("%Y")
      os.clock()
      holt.now()
      holt.time.format()
      node:time()
      math.random(6)
      holt.uuid.v4()
      holt.crypto.random(1)
      map:get("key")
      counter:get()
      for _ in pairs { [{}] = 1, [{}] = 2 } do end
    end)]])
    run(node, "first")
    run(node, "second")
    assert.same({ "2 clock", "3 clock", "4 clock", "5 clock", "6 clock", "7 clock", "8 random", "9 random", "10 random", "11 shared",
      "12 shared", "13 loop" }, warned_lines(node))
  end)

  it("gets no warning for steps, the log, new handles and given times", function()
    local node = start([[node:workflow("part", function() end) flow = node:workflow("flow", function(w)
      local now = w:step("now", function() return os.time(), math.random(), node:map("m"):get("key") end)
      holt.log.warn(os.date("%Y", now), os.time { year = 2030, month = 1, day = 1 })
      holt.time.format(holt.time.add(now, { days = 1, zone = "local" }), { zone = "Asia/Tokyo" })
      w:put("job", node:queue("q", { attempts = 2 }), { node:map("other").name, node:counter("c").name }, { delay = 1 })
      w:join(w:start("part", node:workflow("part")))
      w:sleep("rest", 0)
    end)]])
    run(node, "r")
    assert.same({}, warned_lines(node))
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
