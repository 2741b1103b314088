local cluster = require("spec.helper.cluster")
local lists = require("holt.util.lists")

describe("the pages of a queue's jobs", function()
  cluster.guard(before_each, after_each)

  local node, queue
  before_each(function()
    node = cluster.start(1)[1]
    queue = node:queue("mail")
    assert(queue:configure({ attempts = 1, dead = "failed" }))
  end)

  -- A body is also the id, and its first letter names the tenant.
  local function put(into, bodies, delay, priority)
    for body in bodies:gmatch("%S+") do
      assert(into:put(body, { id = body, tenant = body:sub(1, 1), delay = delay, priority = priority }))
    end
  end

  local function fail(from, bodies)
    for body in bodies:gmatch("%S+") do
      put(from, body)
      assert(from:reserve():nack({ error = "declined", delay = 3600 }))
    end
  end

  -- The bodies of all pages of two jobs.
  local function pages(state, tenant, after)
    local texts = {}
    repeat
      local page, bodies = assert(queue:page({ state = state, tenant = tenant, after = after, limit = 2 })), {}
      for i, job in ipairs(page.jobs) do
        bodies[i] = job.body
      end
      texts[#texts + 1], after = table.concat(bodies, " "), page.cursor
    until not page.has_more
    return table.concat(texts, " | ")
  end

  it("select by the beginning of the id, also among dead letters", function()
    fail(queue, "ax1 ay1 bx1")
    put(queue, "ax2 ay2 ax3 bx2")
    local function ids(selection)
      local looped = {}
      for job in queue:jobs(selection) do
        looped[#looped + 1] = job.id
      end
      assert.same(looped, lists.pluck(assert(queue:page(selection)).jobs, "id"))
      return table.concat(looped, " ")
    end
    assert.equal("ax2 ax3", ids({ prefix = "ax" }))
    assert.equal("ax1 ay1", ids({ prefix = "a", state = "dead" }))
    assert.equal("", ids({ prefix = "a", tenant = "b" }))
    assert.equal("", ids({ prefix = "x" }))
  end)

  it("end early when a prefix has passed over many jobs or bytes, and continue from there #slow", function()
    for name, sizes in pairs({ many = { count = 1000, bytes = 1 }, large = { count = 4, bytes = 1 << 18 } }) do
      local long = node:queue(name)
      assert(node:txn(function(t)
        for _ = 1, sizes.count do
          t:put(long, ("x"):rep(sizes.bytes))
        end
      end))
      put(long, "wanted")
      local first = assert(long:page({ prefix = "w" }))
      assert.same({ {}, true }, { first.jobs, first.has_more }, name)
      local second = assert(long:page({ prefix = "w", after = first.cursor }))
      assert.same({ "wanted", false }, { second.jobs[1].id, second.has_more }, name)
    end
  end)

  it("select by tenant and state", function()
    assert(queue:configure({ attempts = 5 }))
    fail(queue, "a1 b1")
    put(queue, "a2")
    assert(queue:reserve())
    put(queue, "a3 b2 a4")
    put(queue, "a5 b3", 3600)
    put(queue, "a6", nil, 1)
    assert.equal("a1 b1 | a2 a3 | b2 a4 | a5 b3 | a6", pages())
    assert.equal("a1 a2 | a3 a4 | a5 a6", pages(nil, "a"))
    assert.equal("a6 a3 | a4", pages("ready", "a"))
    assert.equal("a1 b1 | a5 b3", pages("delayed"))
    assert.same({ "a2", "", "b1", "" }, { pages("leased", "a"), pages("leased", "b"), pages("failing", "b"), pages(nil, "c") })
    assert.equal("b2", queue:jobs({ tenant = "b", state = "ready" })().body)
  end)

  it("go on after the job of their cursor has left, and at the end find the jobs that came later", function()
    put(queue, "a1 a2 a3 a4")
    local cursor = queue:page({ state = "ready", limit = 2 }).cursor
    assert(queue:cancel("a1") and queue:cancel("a2"))
    assert.equal("a3 a4", pages("ready", nil, cursor))
    local last = queue:page().cursor
    assert.same({ jobs = {}, has_more = false, cursor = last }, queue:page({ after = last }))
    put(queue, "a5")
    assert.equal("a5", pages(nil, nil, last .. "\r\n"))
  end)

  it("find the dead letters of their queue in each queue that holds some", function()
    fail(queue, "a1 b1")
    fail(node:queue("other", { attempts = 1, dead = "failed" }), "a8 a9")
    fail(queue, "a2")
    assert(queue:configure({ dead = "later" }))
    fail(queue, "a3 b2")
    assert.equal("a1 b1 | a2 a3 | b2", pages("dead"))
    assert.equal("a1 a2 | a3", pages("dead", "a"))
    local named = assert(node:queues({ prefix = "ma" }))
    assert.same({ 1, 5 }, { #named, named[1].dead })
    local cursor = queue:page({ state = "dead", limit = 1 }).cursor
    assert(node:destroy("failed", { force = true }))
    assert.equal("a3 b2", pages("dead", nil, cursor))
  end)

  it("refuse the cursor of another state, and survive damaged ones", function()
    fail(queue, "a1")
    put(queue, "a2")
    assert.equal("invalid", select(2, queue:page({ state = "ready", after = queue:page().cursor, try = true })).code)
    assert.has_error(function() queue:page({ tenant = "" }) end)
    assert.has_error(function() queue:page({ limit = 0 }) end)
    local pieces, seed = { "", ".", "f", "00", "\0", "\255", ("f"):rep(16), ("f"):rep(48) }, 1
    local function random(count)
      seed = seed * 48271 % 2147483647
      return seed % count + 1
    end
    for _, state in ipairs({ "ready", "dead" }) do
      local cursor = queue:page({ state = state }).cursor
      for _ = 1, 200 do
        local at = random(#cursor)
        local text = cursor:sub(1, at - 1) .. pieces[random(#pieces)] .. cursor:sub(at + random(3) - 1)
        local page, err = queue:page({ state = state, after = text, try = true })
        assert(page or err.code == "invalid", text)
      end
    end
  end)
end)
