-- Tags: asan sample=3
local cluster = require("spec.helper.cluster")
local test = require("holt.test")
local holt = require("holt")

local PATIENCE = require("holt.test.waiting").timeout

-- One member alone holds objects like three do: what is shown here is their meaning.
describe("a shared", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  describe("queue", function()
    local queue
    before_each(function()
      queue = node:queue("jobs")
    end)

    it("gives items in the order of push, each once", function()
      assert.is_true(queue:push("a", "b"))
      assert.is_true(queue:push("c"))
      assert.equal("a", queue:peek())
      assert.equal(3, queue:size())
      local seen = {}
      for i, item in queue:pairs() do
        seen[i] = item
      end
      assert.same({ "a", "b", "c" }, seen)
      assert.equal("a", queue:pop())
      assert.equal("b", queue:pop())
      assert.equal("c", queue:pop())
      assert.is_nil(queue:pop())
      assert.is_nil(queue:peek())
    end)

    it("waits for an item where it is asked to", function()
      holt.after(0.02, function()
        queue:push("late")
      end)
      assert.equal("late", queue:pop({ wait = PATIENCE }))
      assert.is_nil(queue:pop({ wait = 0.02 }))
    end)

    it("gives each of many waiting consumers its own item", function()
      local got, tasks = {}, {}
      for i = 1, 8 do
        tasks[i] = holt.go(function()
          local item = queue:pop({ wait = PATIENCE })
          got[#got + 1] = item
        end)
      end
      test.wait_until("all wait", function() return cluster.waiting_pops(queue) == 8 end)
      for i = 1, 8 do
        queue:push(i)
      end
      for _, task in ipairs(tasks) do
        task:join(PATIENCE)
      end
      table.sort(got)
      assert.same({ 1, 2, 3, 4, 5, 6, 7, 8 }, got)
    end)

    it("tells add, remove, empty, and not_empty after the adds", function()
      local told = cluster.record(queue, { "add", "remove", "empty", "not_empty" })
      queue:push(1, 2)
      queue:pop()
      queue:pop()
      queue:push(3)
      queue:clear()
      queue:clear()
      cluster.expect({
        "add 1",
        "add 2",
        "not_empty",
        "remove 1",
        "remove 2",
        "empty",
        "add 3",
        "not_empty",
        "empty",
      }, told)
    end)

    it("exports its items and imports them in place of what it held", function()
      queue:push("a", "b")
      local copy = queue:export()
      assert.same({ "a", "b" }, copy.items)
      queue:pop()
      queue:push("x")
      assert.is_true(queue:import(copy))
      assert.equal("a", queue:pop())
      assert.equal("b", queue:pop())
      assert.is_nil(queue:pop())
    end)
  end)
end)
