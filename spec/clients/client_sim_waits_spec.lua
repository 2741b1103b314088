-- Clients that wait, in simulation: a new leader, a slow link, a pause, a restart of all.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  jobs, done = node:queue("jobs", { visibility = 60 }), 0
  if node.name:find("^c") then
    jobs:work({ workers = 5 }, function(n) print("job " .. n) done = done + 1 end)
    node:every({ interval = 2, id = "plain", missed = "all" }, function(due) print("plain " .. due) end)
    node:every({ interval = 2, id = "safe", missed = "all", retry = true }, function(due) print("safe " .. due) end)
  end
]]

local function options(seeds)
  return { script = test.write("waits.lua", SCRIPT), nodes = 3, clients = 4, seeds = seeds }
end

-- The numbers that the clients have printed behind a word, in order.
local function printed(s, word)
  local list = {}
  for i = 1, 4 do
    for number in s:output("c" .. i):gmatch(word .. " (%d+)") do
      list[#list + 1] = tonumber(number)
    end
  end
  table.sort(list)
  return list
end

local function assert_steps(list, step, least)
  assert.is_true(#list >= least, #list)
  for i = 2, #list do
    assert.equal(list[i - 1] + step, list[i])
  end
end

describe("clients in simulation", function()
  test.sim("do each job and each due time once, beside a reload, a pause, a slow link and a new leader", options(3), function(s)
    s:ready()
    local leader = s:eval("n1", "return node:leader()")
    local producer = leader == "n1" and "n2" or "n1"
    s:go(producer, "for n = 1, 100 do assert(jobs:put(n, { timeout = 30 })) holt.sleep(0.1) end")
    s:run(1.3)
    s:delay(0.15, "c1")
    s:reload("c2")
    s:pause("c3", 3)
    s:run(4)
    s:stop(leader)
    s:run(15)
    assert_steps(printed(s, "job"), 1, 100)
    assert_steps(printed(s, "plain"), 2, 8)
    assert_steps(printed(s, "safe"), 2, 8)
  end)

  test.sim("make up for the due times that all of them have missed #slow", options(1), function(s)
    s:ready()
    s:run(5)
    for i = 1, 4 do
      s:stop("c" .. i)
    end
    s:run(100)
    for i = 1, 4 do
      s:restart("c" .. i)
    end
    s:run(5)
    assert_steps(printed(s, "plain"), 2, 52)
    assert_steps(printed(s, "safe"), 2, 52)
  end)

  test.sim("get a lock whose turn came and ended during a pause, and lose one before the next has it", options(2), function(s)
    s:ready()
    s:eval("c1", "lock = assert(node:lock('door'))")
    s:go("c2", "lock = assert(node:lock('door', { wait = 300, ttl = 1 }))")
    s:run(1)
    s:pause("c2", 5)
    s:eval("c1", "lock:close()")
    s:run(8)
    assert.is_true(s:eval("c2", "return lock:is_held()"))
    s:go("c3", "lock = assert(node:lock('door', { wait = 300 }))")
    s:cut("c2")
    s:wait_until("c3 has it", function() return s:eval("c3", "return lock ~= nil") end, 10)
    assert.is_false(s:eval("c2", "return lock:is_held()"))
  end)

  test.sim("are told that they never lead", options(1), function(s)
    s:eval("c1", "node:on_leader(print) node:every({ interval = 1, id = 'led', leader = true }, print)")
    s:wait_output("c1", "a client never leads, so its function of on_leader never runs")
    s:wait_output("c1", "a client never leads, so with option 'leader'")
  end)
end)
