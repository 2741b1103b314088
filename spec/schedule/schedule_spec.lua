local core = require("holt.core")
local holt = require("holt")
local nodes = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

local SCRIPT = [[
  local holt = require "holt"
  local others = {}
  for address in (arg[1] or ""):gmatch("[^,]+") do others[#others + 1] = address end
  node = holt.node { connect = others, cluster = { name = "clock", members = 3, election_timeout = 0.3, heartbeat = 0.03 } }
  runs = node:map("runs")
  local function run(due) runs:set(("%d %s"):format(due, node.name), true) end
  node:every({ interval = 1, id = "led", leader = true, missed = "all" }, run)
  node:every({ interval = 1, id = "leased", missed = "all", retry = 1 }, function(due)
    if hangs then
      hung = due
      holt.sleep(1000)
    end
    run(-due)
  end)
]]

local function start()
  local list, addresses = {}, {}
  for i = 1, 3 do
    list[i] = nodes.start({ name = "n" .. i, script = SCRIPT, args = { table.concat(addresses, ",") } })
    addresses[i] = list[i]:address()
  end
  for _, node in ipairs(list) do
    assert.is_true(node:eval("assert(node:ready(600))"))
  end
  return list
end

-- How often each due time was run, by both schedules: the leased one has negative times.
local function counts(node)
  local found, first, last = { led = {}, leased = {} }, {}, {}
  local keys = node:eval("local l = {} for key in runs:keys({ linearizable = true }) do l[#l + 1] = key end return table.concat(l, '\\n')")
  for due in keys:gmatch("(%-?%d+) %S+") do
    local which = tonumber(due) < 0 and "leased" or "led"
    local time = math.abs(tonumber(due))
    found[which][time] = (found[which][time] or 0) + 1
    first[which], last[which] = math.min(first[which] or time, time), math.max(last[which] or time, time)
  end
  return found, first, last
end

local function holes(times, first, last)
  local missing = 0
  for time = first, last do
    missing = missing + (times[time] and 0 or 1)
  end
  return missing
end

-- What is left out is told in the log.
local function quiet()
  local before = core.log_level("error")
  return setmetatable({}, { __close = function()
    core.log_level(before)
  end })
end

describe("a schedule", function()
  it("runs once for each due time in the whole cluster, also when the leader dies", function()
    local list = start()
    local found, first, last
    list[1]:wait_for(function(node)
      found, first, last = counts(node)
      return found.led and last.led and last.leased
    end)
    for _, node in ipairs(list) do
      node:eval("hangs = true")
    end
    local victim = nodes.wait_until(function() -- one at a time has a job
      for i, node in ipairs(list) do
        if node:eval("return hung") then
          return i
        end
      end
    end)
    local hung = list[victim]:eval("return hung")
    local left = {}
    for i, node in ipairs(list) do
      left[#left + 1] = i ~= victim and node or nil
      node:eval("hangs = false")
    end
    if left[1]:eval("return node:leader()") ~= list[victim].name then
      left[1]:eval(("assert(node:transfer(%q))"):format(list[victim].name))
    end
    list[victim]:kill()
    local before = last.led
    left[1]:wait_for(function(node)
      found, first, last = counts(node)
      return last.led >= before + 3 and last.leased >= before + 3
    end)
    for time, count in pairs(found.led) do
      assert.equal(1, count, "run twice: " .. time)
    end
    assert.is_true(holes(found.led, first.led, last.led) <= 1) -- the one that was claimed by the node that died
    left[2]:wait_for(function(node)
      found = counts(node)
      return found.leased[hung] and holes(found.leased, first.leased, last.leased) == 0
    end)
  end)

  it("makes up for what was missed as it is told, and at most so many", function()
    local node <close> = holt.node({ transport = "memory", cluster = { name = "missed", members = 1 } })
    assert(node:ready(PATIENCE))
    local level <close> = quiet() -- luacheck: ignore 211
    local map, step, runs = node:map("holt.schedules"), 1000000, {}
    local now = os.time()
    local newest = now // step * step
    for _, id in ipairs({ "skip", "once", "all" }) do
      runs[id] = {}
      assert(map:set(id, { due = newest - 4 * step, node = "before" }))
      node:every({ interval = step, id = id, missed = id, limit = 3 }, function(due)
        table.insert(runs[id], due)
      end)
    end
    nodes.wait_until(function()
      return #runs.all == 3 and #runs.once == 1
    end)
    assert.same({ skip = {}, once = { newest }, all = { newest - 2 * step, newest - step, newest } }, runs)
    assert.equal(newest, map:get("all").due)
    assert.equal("before", map:get("skip").node)
  end)

  it("runs at a node that is in no cluster, until it is closed", function()
    local node <close> = holt.node({ transport = "memory" })
    local gate, runs = core.gate(), 0
    local schedule = node:every({ interval = 1 }, function(due)
      runs = runs + 1
      assert(due <= os.time() + 1) -- whose clock ticks less often
      gate:open()
    end)
    assert.is_true(gate:wait(PATIENCE))
    assert.equal(1, runs)
    assert.is_true(schedule:close())
    assert.is_false(schedule:close())
  end)

  it("takes its options before the function, after it, or in both places", function()
    local node <close> = holt.node({ transport = "memory" })
    local object = setmetatable({}, { __call = print })
    local STEP = 1000003
    for _, f in ipairs({ print, object }) do
      for _, schedule in ipairs({
        node:every(f, { interval = STEP, id = "given" }),
        node:every({ interval = STEP }, f, { id = "given" }),
        node:every(nil, f, { interval = STEP, id = "given" }),
        (node:every(nil, { interval = STEP }, f, { id = "given" })),
      }) do
        assert.same({ "given", 0 }, { schedule.id, schedule:next() % STEP })
      end
      assert.equal("00:00", os.date("!%R", node:every("0 9 * * *", f, { zone = "Asia/Tokyo" }):next()))
    end
  end)

  it("refuses what makes no sense, in words", function()
    local node <close> = holt.node({ transport = "memory" })
    for words, try in pairs({
      ["has 2 fields, not 5"] = function()
        node:every("0 3", print)
      end,
      ["never comes"] = function()
        node:every("0 0 30 2 *", print)
      end,
      ["need a cluster"] = function()
        node:every("@daily", { leader = true }, print)
      end,
      ["expected a function"] = function()
        node:every("@daily", {})
      end,
      ["zome"] = function()
        node:every("@daily", print, { zome = "utc" })
      end,
      ["option 'interval' stands both before and after"] = function()
        node:every({ interval = 1 }, print, { interval = 2 })
      end,
      ["option 'missed' is"] = function()
        node:every("@daily", { missed = "twice" }, print)
      end,
    }) do
      local ok, err = pcall(try)
      assert.is_false(ok)
      assert.truthy(tostring(err):find(words, 1, true), tostring(err))
      assert.matches("^spec/schedule/schedule_spec.lua:", tostring(err))
    end
  end)
end)
