-- Options of a job that no script can mean raise an error in a script's call. A job that holt relays is still accepted.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  queue, SECONDS, MILLISECONDS = node:queue("q"), 4102444800, 1800000000000
  function raised(f, ...) return tostring(select(2, pcall(f, ...))) end
]]

local function at_each_node(f)
  test.sim("slips", { script = test.write("node.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1 }, function(s)
    s:ready()
    f(s, "n1")
    f(s, "c1")
  end)
end

describe("a slip in the options of a job", function()
  it("raises in put and t:put, also as a task's tail call, names the mend, and writes nothing", function()
    at_each_node(function(s, name)
      for given, mend in pairs({
        ["{ at = MILLISECONDS }"] = "'at' .* give seconds",
        ["{ at = 1e13 }"] = "'at' .* give seconds",
        ["{ expires_at = MILLISECONDS }"] = "'expires_at' .* give seconds",
        ["{ expires = SECONDS }"] = "use 'expires_at'",
        ["{ remember = 60 }"] = "give the job an id",
      }) do
        for _, call in ipairs({
          "queue:put(1, %s)",
          "assert(node:txn(function(t) t:push(queue, 1) return t:put(queue, 1, %s) end))",
          "assert(holt.all { function() return queue:put(1, %s) end })",
        }) do
          assert.matches(mend, s:eval(name, ("raised(function() %s end)"):format(call:format(given))))
        end
      end
      assert.same({ 0, 0 }, s:eval(name, "{ queue:counts().ready, queue:counts().delayed }"))
    end)
  end)

  it("raises in snooze, and the job stays leased", function()
    at_each_node(function(s, name)
      s:eval(name, "assert(queue:put(1)) job = assert(queue:reserve())")
      assert.matches("job:snooze: .* give seconds", s:eval(name, "raised(job.snooze, job, { at = MILLISECONDS })"))
      assert.matches("t:snooze: .* give seconds",
        s:eval(name, "raised(function() assert(node:txn(function(t) t:snooze(job, { at = MILLISECONDS }) end)) end)"))
      assert.is_true(s:eval(name, "job:ack()"))
    end)
  end)

  it("raises in the start of a run, and in a run's own calls", function()
    at_each_node(function(s, name)
      s:eval(name, [[flow = node:workflow(node.name, function(w)
        return {
          raised(w.put, w, "put", queue, 1, { at = MILLISECONDS }),
          raised(w.start, w, "start", flow, 1, { at = MILLISECONDS }),
          raised(w.job, w, "job", queue, 1, { expires = SECONDS }),
        }
      end)]])
      assert.matches("workflow:start: .* give seconds", s:eval(name, "raised(flow.start, flow, 'a', 1, { at = MILLISECONDS })"))
      assert.is_true(s:eval(name, "flow:start('a')"))
      local texts = s:eval(name, "select(2, flow:result('a', { wait = 30 }))")
      assert.matches("w:put: .* give seconds.*w:start: .* give seconds.*w:job: .*'expires_at'", table.concat(texts))
    end)
  end)
end)

describe("options that only resemble a slip", function()
  it("are accepted without a warning", function()
    at_each_node(function(s, name)
      s:eval(name, [[queue = node:queue(node.name, { remember = 9 })
        assert(queue:put(1, { at = math.huge, id = "parked" }))
        assert(queue:put(1, { at = queue:get("parked").at }))
        assert(queue:put(1, { at = 253402300799, expires_at = math.huge }))
        assert(queue:put(1, { expires = math.huge, remember = 0 }))
        assert(queue:put(1, { id = "a", remember = 60 }))]])
      assert.same({ 2, 3 }, s:eval(name, "{ queue:counts().ready, queue:counts().delayed }"))
      assert.not_matches("warning", s:output(name))
    end)
  end)

  it("get one warning if the time is too large even for milliseconds", function()
    at_each_node(function(s, name)
      s:eval(name, "for _ = 1, 2 do assert(queue:put(1, { at = 1000 * MILLISECONDS })) end")
      assert.equal(1, select(2, s:output(name):gsub("thousands of years ahead", "")))
    end)
  end)

  it("let a run sleep, and wait for a job, for thousands of years", function()
    at_each_node(function(s, name)
      s:eval(name, [[flow = node:workflow(node.name, function(w)
        w:put("job", queue, 1, { at = SECONDS, timeout = 2e12 })
        w:sleep("long", 2e12)
      end)
      assert(flow:start("a"))]])
      s:run(5)
      assert.equal("waiting", s:eval(name, "flow:get('a').state"))
      assert.not_matches("error", s:output(name))
    end)
  end)
end)

describe("a slip that holt relays", function()
  it("is replayed if the run has recorded its call", function()
    at_each_node(function(s, name)
      s:eval(name, [[local child = node:workflow(node.name .. "-child", function() end)
        local done = node:queue(node.name .. "-done")
        done:work(function() end)
        function work()
          flow = node:workflow(node.name, function(w)
            w:put("put", queue, 1, { at = at })
            w:start("start", child, 1, { at = at })
            w:job("job", done, 1, { at = at })
            w:each("each", done, { 1 }, { at = at })
            w:wait("go")
            return at
          end)
        end
        work()
        assert(flow:start("a"))]])
      s:run(5)
      s:eval(name, "flow:close() at = MILLISECONDS work() assert(flow:signal('a', 'go'))")
      assert.equal(1800000000000, s:eval(name, "select(2, flow:result('a', { wait = 30 }))"))
    end)
  end)

  it("is accepted from the rows of an outbox", function()
    local script = SCRIPT .. "flow = node:workflow('flow', function() end) node:outbox(holt.postgres('postgres://db'))"
    test.sim("rows", { script = test.write("node.lua", script), nodes = 1, seeds = 1 }, function(s)
      local db = s:stand_in("postgres")
      s:ready()
      db:commit(function(outbox)
        outbox:put("q", 1, { id = "a", at = 1.8e12 })
        outbox:start("flow", "a", 1, { at = 1.8e12 })
      end)
      s:wait_until("both are relayed", function() return s:eval("n1", "queue:get('a') ~= nil and flow:get('a') ~= nil") end)
      assert.equal(1, s:eval("n1", "queue:counts().delayed"))
      assert.matches("queue 'q': t:put: option 'at' is thousands of years ahead", s:output("n1"))
    end)
  end)
end)
