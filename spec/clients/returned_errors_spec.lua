-- What becomes of an error that the body of a transaction or the function of an update returns, and of its worker's job.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  map = node:map("m")
  function fails(t) t:set(map, "k", "written") return nil, "no" end
  function refuses(t) t:set(map, "k", "written") return false, "no" end
  function refuses_update() return false, "no" end
  function refuses_in_run(t) t:set(map, "run", "written") return false, "no" end
  function answers() return false, "no" end
  function finds(t) t:set(map, "k", "written") return false, 42 end
  function inserts(t) t:set(map, "k", "written") return t:insert(map, "k", "new") end
  function commits(t) t:set(map, "k", "written") return true, false, "no" end
  flow = node:workflow("flow", { attempts = 1 }, function(w)
    w:txn("insert", inserts)
    w:txn("answer", answers)
    w:txn("refuse", refuses_in_run)
  end)

  -- The first three results of the last of two calls, and the entry after them.
  function outcome(call, ...)
    assert(map:set("k", "old"))
    call(...)
    local ok, first, second = call(...)
    return ("%s %s %s: %s"):format(ok, first, second, map:get("k", { linearizable = true }))
  end
]]

local function options()
  return { script = test.write("bodies.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1 }
end

-- The line and the call of each warning.
local function warnings(s, name)
  local list = {}
  for warning in s:output(name):gmatch("bodies%.lua:(%d+: %S+):") do
    list[#list + 1] = warning
  end
  return list
end

describe("a returned error", function()
  for _, has_history in ipairs { false, true } do
    test.sim("writes nothing" .. (has_history and ", in a history #slow" or ""), options(), function(s)
      if has_history then
        s:history("m")
      end
      s:ready()
      for _, name in ipairs { "n1", "c1" } do
        assert.equal("nil no nil: old", s:eval(name, "outcome(node.txn, node, fails)"))
        assert.equal("nil no nil: old", s:eval(name, "outcome(node.txn, node, fails, { optimistic = true })"))
        assert.equal("nil no nil: old", s:eval(name, "outcome(node.txn, node, function() return nil, 'no' end)"))
        assert.equal("nil no nil: old", s:eval(name, "outcome(map.update, map, 'k', refuses_update)"))
        assert.same({}, warnings(s, name))
      end
    end)
  end

  test.sim("is not `false` in a transaction, which raises only after a write and with a reason", options(), function(s)
    test.expect_error("transaction 'refuse'")
    s:ready()
    assert.equal("true false no: old", s:eval("n1", "outcome(node.txn, node, answers)"))
    assert.equal("true false 42: written", s:eval("n1", "outcome(node.txn, node, finds)"))
    assert.equal("true false nil: false", s:eval("n1", "outcome(map.update, map, 'k', function() return false, 1 end)"))
    for _, name in ipairs { "n1", "c1" } do
      assert.equal("true false written: written", s:eval(name, "outcome(node.txn, node, inserts)"))
      assert.equal("true true false: written", s:eval(name, "outcome(node.txn, node, commits)"))
      for _, given in ipairs { "nil", "{ optimistic = true }" } do
        local seen = s:eval(name, ("outcome(pcall, node.txn, node, refuses, %s)"):format(given))
        assert.matches("^false .*bodies%.lua:5: node:txn: .*%(no%).*nil and the reason to abort, or true first to commit nil: old$", seen)
      end
    end
    assert.same({}, warnings(s, "n1"))

    local _, err = s:eval("n1", "flow:start('a') return flow:result('a', { wait = 5 })")
    assert.equal("stuck", err.code)
    assert.matches("bodies%.lua:7: .*%(no%).*t:abort%(reason%) to abort, or return true first", err.message)
    assert.equal("written", s:eval("n1", "map:get('k')"))
    assert.is_nil(s:eval("n1", "map:get('run')"))
  end)

  test.sim("of holt's own transaction is committed in silence #slow", options(), function(s)
    s:history("m") -- It puts a function of its own around each body.
    s:ready()
    local own = [[load('local map = ... return function(t) t:set(map, "k", "written") return nil, "no" end',
      debug.getinfo(node.txn, "S").source)(map)]]
    assert.equal("true nil no: written", s:eval("n1", "outcome(node.txn, node, " .. own .. ")"))
    assert.is_nil(s:output("n1"):find("node:txn"))
  end)

  test.sim("has a job tried again, although the body has acknowledged it #slow", options(), function(s)
    s:ready()
    s:eval("c1", [[node:queue("q", { backoff = 0.1 }):work(function(_, job)
      return node:txn(function(t)
        t:ack(job)
        t:add(node:counter("done"), job.attempts)
        return nil, job.attempts == 1 and "no" or nil
      end)
    end)
    assert(node:queue("q"):put(1))]])
    s:wait_until("the second attempt has committed", function() return s:eval("n1", "node:counter('done'):get()") == 2 end)
  end)
end)

-- Put the job "j" into a new queue, and let a function with this body work on it. Returns its state after `seconds`, and its error.
local function fate(s, name, queue, body, seconds)
  s:eval(name, ([[queue = node:queue(%q, { backoff = 3600 })
    assert(queue:put(1, { id = "j" }))
    queue:work(function(_, job) %s end)]]):format(queue, body))
  s:run(seconds or 2)
  local job = s:eval(name, "queue:get('j')") or { state = "done" }
  return job.state, job.error
end

describe("the job of a worker", function()
  test.sim("is done after the answer of a conditional write, but not after its own equal text", options(), function(s)
    s:ready()
    s:eval("n1", "assert(map:set('k', 'taken') and node:record('r'):set('k', 'taken'))")
    for _, name in ipairs { "n1", "c1" } do
      for i, call in ipairs {
        "map:insert('k', 1)",
        "map:insert('k', 1, { ttl = 5 })",
        "map:update_if('k', 1, 2)",
        "map:update_if('k', 1, 2, { ttl = 0 })",
        "map:remove_if('k', 2)",
        "node:record('r'):insert('k', 1)",
        "node:record('r'):update_if('k', 1, 2)",
        "holt.timeout(5, map.insert, map, 'k', 1)",
        "select(2, node:txn(function(t) return t:insert(map, 'k', 1) end))",
      } do
        assert.equal("done", (fate(s, name, name .. i, "return " .. call)), call)
      end
      assert.not_matches("warning", s:output(name))
      fate(s, name, name .. "next", "if job.id == 'j' then return map:insert('k', 1) end return false, 'taken'")
      s:eval(name, "assert(queue:put(1, { id = 'next' }))")
      s:wait_output(name, "job next of queue '%w+' failed: taken; .*if it is none, return true")
    end
  end)

  test.sim("becomes a dead letter if the worker returns nothing after its last transaction has failed", options(), function(s)
    local ABORTS = "node:txn(function(t) t:abort('sold out') end) "
    s:ready()
    for _, name in ipairs { "n1", "c1" } do
      local state, why = fate(s, name, name, ABORTS)
      assert.equal("dead", state)
      assert.matches("%(sold out%); return the results of node:txn, or call job:ack%(%)", why)
      assert.equal("delayed", (fate(s, name, name .. "returned", "return " .. ABORTS)))
      assert.equal("delayed", (fate(s, name, name .. "late", "node:txn(function(t) t:ack(job) t:abort('no') end)")))
      assert.equal("done", (fate(s, name, name .. "acked", ABORTS .. "job:ack()")))
      assert.equal("done", (fate(s, name, name .. "second", ABORTS .. "node:txn(function() end)")))
      assert.equal("done", (fate(s, name, name .. "update", "map:update('k', function() return nil, 'no' end)")))
      assert.not_matches("acknowledged although", s:output(name))
      assert.equal("done", (fate(s, name, name .. "value", ABORTS .. "return 'sold out'")))
      assert.matches("acknowledged although", s:output(name))
    end
  end)

  test.sim("becomes a dead letter in a history too #slow", options(), function(s)
    s:history("m") -- It puts a function of its own around each body.
    s:ready()
    assert.equal("dead", (fate(s, "n1", "q", "node:txn(fails)")))
    assert.equal("done", (fate(s, "n1", "again", "node:txn(fails) node:txn(commits)")))
  end)

  test.sim("is done if err:outcome confirms its transaction, and else a dead letter", options(), function(s)
    local UNKNOWN = [[local _, err = node:txn(function(t) t:add(node:counter("c")) end, { timeout = 0.1, optimistic = true })
      assert(err.code == "unknown", err) ]]
    s:ready()
    s:eval("c1", "assert(node:txn(function(t) t:add(node:counter('c')) end))")
    s:delay(0.08)
    assert.equal("done", (fate(s, "c1", "asked", UNKNOWN .. "assert(err:outcome(5))", 4)))
    assert.equal("dead", (fate(s, "c1", "unasked", UNKNOWN, 4)))
    assert.not_matches("acknowledged although", s:output("c1"))
  end)

  test.sim("has failed if the worker catches the cancellation of its timeout, unless it acknowledges", options(), function(s)
    test.expect_error("did not end within")
    s:ready()
    local function after_timeout(name, queue, rest)
      s:eval(name, ("assert(node:queue(%q):configure { timeout = 0.5 })"):format(queue))
      return fate(s, name, queue, "pcall(holt.sleep, 60) " .. rest, 3)
    end
    for _, name in ipairs { "n1", "c1" } do
      assert.equal("done", (after_timeout(name, name .. "acked", "job:ack()")))
      assert.not_matches("warning", s:output(name))
      assert.same({ "delayed", "it did not end within 0.5 s (option 'timeout')" }, { after_timeout(name, name, "return 'fallback'") })
      assert.matches(":3: the worker of queue '%w+' caught its cancellation .*`canceled` again, or call job:ack%(%)", s:output(name))
    end
  end)

  test.sim("is done if the cancellation comes too late for the worker", options(), function(s)
    s:ready()
    -- After the pause both timers are due in one turn of the loop, so the sleep has ended when the timeout cancels the task.
    s:eval("n1", "assert(node:queue('q'):configure { timeout = 0.5 })")
    s:at(s:now() + 0.3, function() s:pause("n1", 0.6) end)
    assert.equal("done", (fate(s, "n1", "q", "holt.sleep(0.6) was_late = require('holt.core').is_cancel_pending()")))
    assert.is_true(s:eval("n1", "was_late"))
  end)

  test.sim("returns to its queue untried if the worker catches the cancellation of a stop", options(), function(s)
    s:ready()
    fate(s, "c1", "q", "pcall(holt.sleep, 600)")
    s:stop("c1")
    assert.same({ "ready", 0 }, s:eval("n1", "local job = node:queue('q'):get('j') return { job.state, job.attempts }"))
    assert.matches("caught its cancellation", s:output("c1"))
  end)
end)
