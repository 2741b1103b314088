-- Shared queues: between processes, and with many tasks that wait. Jobs have specs of their own.
-- Tags: tsan
local cluster = require("spec.helper.cluster")
local test = require("holt.test")
local holt = require("holt")
local three = require("spec.helper.three")

local PATIENCE = require("holt.test.waiting").timeout

local start_with, join, told = three.start_with, three.join, three.told

describe("three processes", function()
  it("share a queue: in order, each item once, told on another, whole for a newcomer", function()
    local n1, n2, n3 = start_with("q = node:queue('q')")
    n3:eval("listen(q, { 'add', 'remove', 'empty', 'not_empty', 'close' })")
    assert.is_true(n1:eval("return q:push('a', 'b')"))
    assert.is_true(n2:eval("return q:push('c')"))
    assert.equal("a", n3:eval("return q:peek { linearizable = true }"))
    assert.equal(3, n1:eval("return q:size { linearizable = true }"))
    assert.same({ "a", "b", "c" }, n2:eval("local l = {} for _, item in q:pairs { linearizable = true } do l[#l + 1] = item end return l"))
    assert.equal("a", n2:eval("return q:pop()"))
    assert.equal("b", n3:eval("return q:pop()"))
    local fresh = join("n4", n1) -- with one item in it
    assert.equal("c", fresh:eval("return node:queue('q'):pop()"))
    assert.is_nil((n1:eval("return q:pop()")))
    assert.is_true(n1:eval("return q:is_empty { linearizable = true }"))
    n2:eval("require('holt').go(function() waited = q:pop { wait = 600 } end)")
    assert.is_true(n1:eval("return q:push('late')"))
    n2:wait_for("waited == 'late'")
    assert.is_true(n1:eval("return q:push(1, 2)"))
    assert.is_true(n3:eval("return q:clear()"))
    assert.is_true(n3:eval("q:close() return q.closed"))
    told(n3, {
      "add a", "add b", "not_empty", "add c", "remove a", "remove b", "remove c", "empty", "add late", "not_empty",
      "remove late", "empty", "add 1", "add 2", "not_empty", "empty", "close",
    })
  end)
end)

describe("odd use of queues", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  it("of many tasks that wait for an item only one asks for each", function()
    local jobs, got = node:queue("jobs"), 0
    for _ = 1, 100 do
      holt.go(function()
        if jobs:pop({ wait = 60 }) then
          got = got + 1
        end
      end)
    end
    assert(node:barrier(PATIENCE)) -- all have looked once
    local before = node:status().commit
    for i = 1, 100 do
      assert(jobs:push(i))
    end
    test.wait_until("every task has its item", function()
      return got == 100
    end)
    assert.is_true(node:status().commit - before < 400, node:status().commit - before)
  end)

  it("an item that came for a task which was canceled goes to the next", function()
    local jobs, got = node:queue("jobs"), {}
    local tasks = {}
    for i = 1, 3 do
      tasks[i] = holt.go(function()
        got[#got + 1] = jobs:pop({ wait = 60 })
      end)
    end
    assert(node:barrier(PATIENCE))
    jobs:on("add", function() -- runs as the first of them wakes
      tasks[1]:cancel()
      tasks[2]:cancel()
    end)
    assert(jobs:push("a"))
    test.wait_until("it was popped", function()
      return jobs:is_empty()
    end)
    assert(jobs:push("b"))
    test.wait_until("the third has one", function()
      return tasks[3]:status() == "done"
    end)
  end)
end)
