-- What becomes of an error that the body of a transaction or the function of an update returns.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  map = node:map("m")
  function fails(t) t:set(map, "k", "written") return nil, "no" end
  function refuses(t) t:set(map, "k", "written") return false, "no" end
  function refuses_update() return false, "no" end
  function refuses_in_run(t) t:set(map, "k", "written") return false, "no" end
  function answers() return false, "no" end
  function finds(t) t:set(map, "k", "written") return false, 42 end
  flow = node:workflow("flow", function(w)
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

  test.sim("is not `false` in a transaction, which gets a warning only after a write and with a message", options(), function(s)
    s:ready()
    assert.equal("true false no: old", s:eval("n1", "outcome(node.txn, node, answers)"))
    assert.equal("true false 42: written", s:eval("n1", "outcome(node.txn, node, finds)"))
    assert.equal("true false nil: false", s:eval("n1", "outcome(map.update, map, 'k', function() return false, 1 end)"))
    assert.equal("true false no: written", s:eval("n1", "outcome(node.txn, node, refuses)"))
    s:stop("c1")
    assert(s:eval("n1", "flow:start('a') return flow:result('a', { wait = 5 })"))
    assert.same({ "5: node:txn", "7: w:txn" }, warnings(s, "n1"))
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
