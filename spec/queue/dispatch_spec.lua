-- The dispatcher of a member, and batches of reserves.
-- Tags: sample=4
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = %d } }
  queue, done = node:queue("q"), 0
  function count() done = done + 1 end
  function fill(jobs, body)
    for i = 1, jobs do assert(queue:put(body or i)) end
  end
  function fields(jobs, name)
    local list = {}
    for i, job in ipairs(jobs) do list[i] = job[name] end
    return list
  end
]]

local function nodes(members, clients)
  return { script = test.write(("dispatch-%d.lua"):format(members), SCRIPT:format(members)), nodes = members, clients = clients, seeds = 1 }
end

local function applied(s)
  return s:eval("n1", "assert(node:barrier(5)) return node:status().cluster.applied")
end

local function follower(s)
  return s:eval("n1", "return node:leader()") == "n2" and "n3" or "n2"
end

describe("the dispatcher", function()
  test.sim("serves the tasks of its member and its clients in the order in which they came", nodes(1, 2), function(s)
    s:ready()
    local order = { "c1", "n1", "c2", "n1" }
    for i, name in ipairs(order) do
      s:eval(name, ("holt.go(function() got%d = queue:reserve({ wait = 60 }).body end)"):format(i))
      s:run(0.3)
    end
    for i, name in ipairs(order) do
      s:eval("n1", ("fill(1, %d)"):format(i))
      s:run(0.2)
      assert.equal(i, s:eval(name, "return got" .. i))
    end
  end)

  for _, rates in ipairs({ { n1 = 0.2, c1 = 5 }, { n1 = 5, c1 = 0.2 }, { n1 = 4, c1 = 5 } }) do
    local title = "keeps the pace of a member at %g and a client at %g jobs a second, without stored options"
    test.sim(title:format(rates.n1, rates.c1), nodes(1, 1), function(s)
      s:ready()
      for _, name in ipairs({ "n1", "c1" }) do
        s:eval(name, "queue = node:queue('own', { rate = ... }) assert(queue:options())", rates[name])
      end
      s:eval("n1", "assert(queue:destroy()) fill(100)")
      local before = applied(s)
      s:eval("n1", "queue:work(count)")
      s:eval("c1", "queue:work(count)")
      s:run(10)
      local done = s:eval("n1", "done") + s:eval("c1", "done")
      assert.near(46, done, 5)
      assert.near(2 * done, applied(s) - before, 15) -- Each job takes a reserve and an ack.
    end)
  end

  test.sim("forgets the pace of a queue that is destroyed", nodes(1, 0), function(s)
    s:ready()
    s:eval("n1", "assert(queue:configure({ rate = 0.01 })) fill(2) queue:work(count)")
    s:run(1)
    s:eval("n1", "assert(queue:destroy()) assert(queue:configure({ rate = 0.01 })) fill(2)")
    s:run(1)
    assert.equal(2, s:eval("n1", "return done"))
  end)

  test.sim("shares a rate evenly, and the cluster has to refuse few reserves", nodes(1, 2), function(s)
    s:ready()
    s:eval("n1", "assert(queue:configure({ rate = 6 }))")
    s:each("queue:work(count)")
    s:eval("n1", "fill(100)")
    local before = applied(s)
    s:run(10)
    for _, done in pairs(s:each("return done")) do
      assert.near(6 * 10 / 3, done, 3)
    end
    assert.is_true(applied(s) - before <= 6 * 10 * 2.5)
  end)

  test.sim("lets the workers of its member pass clients that are frozen", nodes(1, 8), function(s)
    s:ready()
    for i = 1, 8 do
      s:eval("c" .. i, "queue:work(count)")
    end
    s:run(0.5)
    for i = 1, 8 do
      s:pause("c" .. i, 3)
    end
    s:eval("n1", "queue:work(count) fill(1)")
    s:run(0.4)
    assert.equal(1, s:eval("n1", "return done"))
  end)

  test.sim("wakes only one of the tasks that could each take all ready jobs", nodes(1), function(s)
    s:ready()
    s:eval("n1", "for _ = 1, 5 do holt.go(function() done = #queue:reserve_many(10, { wait = 60 }) end) end")
    s:run(0.2)
    local before = applied(s)
    s:eval("n1", "assert(queue:push(1, 2, 3, 4, 5))")
    s:run(0.05)
    assert.same({ 5, 2 }, { s:eval("n1", "return done"), applied(s) - before })
  end)

  test.sim("forgets a queue that nobody waits for", nodes(1, 1), function(s)
    s:ready()
    s:each("queue:reserve({ wait = 0.2 }) queue:close()")
    s:run(1)
    assert.is_true(s:eval("n1", "return require('holt.jobs.dispatcher').find(node, 'q', false) == nil"))
  end)
end)

describe("a batch of reserves", function()
  for _, name in ipairs({ "n2", "c1" }) do
    test.sim("is one entry of the log at " .. name, nodes(3, 1), function(s)
      s:ready()
      s:eval(name, "fill(5)")
      local before = applied(s)
      assert.same({ 1, 2, 3, 4 }, s:eval(name, "return fields(queue:reserve_many(4), 'body')"))
      assert.same({ 5 }, s:eval(name, "return fields(queue:reserve_many(math.maxinteger, { wait = 1 }), 'body')"))
      assert.equal(2, applied(s) - before)
    end)
  end

  test.sim("has as many large jobs as fit into 768 KiB", nodes(1), function(s)
    s:ready()
    assert.same({ 3, 2 }, { s:eval("n1", "fill(5, ('x'):rep(200 << 10)) return #queue:reserve_many(9), #queue:reserve_many(9)") })
  end)

  test.sim("leaves out a job that its codec refuses, whose attempt fails", nodes(1), function(s)
    s:ready()
    s:eval("n1", [[
      queue = node:queue("picky", { attempts = 1, codec = { encode = tostring, decode = function(bytes)
        return assert(bytes ~= "1") and bytes
      end } })
      fill(3)]])
    assert.same({ "2", "3" }, s:eval("n1", "return fields(queue:reserve_many(3), 'body')"))
    s:run(0.2)
    assert.equal(1, s:eval("n1", "return queue:counts().dead"))
  end)

  for how, code in pairs({
    ["its task is canceled"] = "local task = holt.go(queue.reserve_many, queue, 3) holt.sleep(0.02) task:cancel()",
    ["its handle is closed"] = "holt.go(function() queue:reserve_many(3) end) holt.sleep(0.02) queue:close()",
    ["its answer comes too late"] = "assert(select(2, queue:reserve_many(3, { timeout = 0.02 })).code == 'unknown')",
  }) do
    test.sim("spends no attempt if " .. how, nodes(3), function(s)
      s:ready()
      local name = follower(s)
      s:eval(name, "fill(3)")
      s:delay(0.04, name)
      s:eval(name, code)
      s:run(1)
      assert.same({ 1, 1, 1 }, s:eval("n1", "return fields(queue:reserve_many(3), 'attempts')"))
    end)
  end
end)

describe("beside an earlier release", function()
  for _, older in ipairs({ "member", "client" }) do
    releases.previous("a client gets batches, waits for jobs and follows a rate, with an older " .. older, function(old, new)
      local member = test.start({ name = "m", script = SCRIPT:format(1), program = older == "member" and old or new })
      local client = test.start({ name = "c", script = SCRIPT:gsub("members = %%d", "client = true"), listen = false, connect = { member },
        program = older == "client" and old or new })
      member:eval("assert(node:ready(60)) fill(5)")
      assert.same({ 1, 2, 3, 4 }, client:eval("assert(node:ready(60)) return fields(queue:reserve_many(4), 'body')"))
      assert.same({ 5 }, client:eval("return fields(queue:reserve_many(4, { wait = 9 }), 'body')"))
      client:eval("queue:work({ workers = 4 }, count) node:queue('slow', { rate = 50 }):work({ workers = 4 }, count)")
      member:eval("fill(20) queue = node:queue('slow') fill(20)")
      client:wait_for("done == 40")
    end)
  end
end)
