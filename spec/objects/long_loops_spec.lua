-- Loops that pass over many jobs, runs or entries let other tasks run, wherever the caller can wait.
local test = require("holt.test")

local SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = { members = 1 } }
  mail, flow = node:queue("mail"), node:workflow("bill")

  -- It puts the jobs "x1", "x2" and so on, and then one job for each further id.
  function fill(queue, count, body, ...)
    assert(node:txn(function(t)
      for i = 1, count do t:put(queue, body, { id = "x" .. i }) end
    end))
    for _, id in ipairs { ... } do assert(queue:put(body, { id = id })) end
  end

  function ids(...)
    local list = {}
    for item in ... do list[#list + 1] = item.id end
    return table.concat(list, " ")
  end

  function wanted() return ids(mail:jobs { prefix = "w" }) end

  -- What `f` returns, and whether another task has run meanwhile.
  function watched(f)
    local has_run = false
    holt.go(function() has_run = true end)
    return { f(), has_run }
  end]]

local function scenario(f)
  test.sim("long loops", { script = test.write("loops.lua", SCRIPT), nodes = 1, seeds = 1 }, function(s)
    s:ready()
    f(function(code) return s:eval("n1", code, 60) end)
  end)
end

describe("a loop over jobs", function()
  it("lets other tasks run when its prefix has passed over many jobs, and reads one snapshot", function()
    scenario(function(eval)
      eval("fill(mail, 1500, 1, 'w1', 'w2')")
      assert.same({ "w1 w2", true }, eval("holt.go(mail.clear, mail) return watched(wanted)"))
    end)
  end)

  it("lets other tasks run when its prefix has passed over a few large jobs", function()
    scenario(function(eval)
      eval("fill(mail, 5, ('x'):rep(1 << 18), 'w1')")
      assert.same({ "w1", true }, eval("return watched(wanted)"))
    end)
  end)

  it("does not wait if it passes over few jobs, or where the caller cannot wait", function()
    scenario(function(eval)
      eval("fill(mail, 1500, 1, 'w1')")
      assert.same({ "x1500", false }, eval("return watched(function() return ids(mail:jobs { prefix = 'x' }):match('%S+$') end)"))
      for _, body in ipairs {
        "coroutine.wrap(look)()",
        "table.sort({ 1, 2 }, look)",
        "string.gsub('.', '.', look)",
        "node:txn(look)",
        "setmetatable({}, { __gc = look }) collectgarbage()",
      } do
        local code = "local found local function look() found = watched(wanted) end %s return found"
        assert.same({ "w1", false }, eval(code:format(body)), body)
      end
    end)
  end)

  it("can be canceled while it passes over jobs, and then goes on where it was", function()
    scenario(function(eval)
      eval("fill(mail, 999, 1, 'y', 'w1')")
      assert.same({ "canceled", "w1" }, eval([[
        local next_job = mail:jobs { prefix = "w" }
        local task
        task = holt.go(function()
          task:cancel() -- It takes effect at the next wait.
          return select(2, pcall(next_job)).code
        end)
        return { select(2, task:join()), ids(next_job) }]]))
    end)
  end)
end)

describe("a loop over runs", function()
  it("lets other tasks run while it passes over open runs, and gives each run to one of the tasks that share it", function()
    scenario(function(eval)
      eval("fill(flow.store.jobs, 2500, 1, 'w1', 'w2', 'w3')")
      assert.same({ "w1 w2 w3", true }, eval("return watched(function() return ids(flow:runs { prefix = 'w' }) end)"))
      eval("for _ = 1, 1500 do assert(flow.store.jobs:reserve()) end")
      assert.same({ "w1", "w2", "w3" }, eval([[
        local next_run, found = flow:runs { state = "running", prefix = "w" }, {}
        local function take()
          local run = assert(next_run(), "the loop has ended early")
          table.insert(found, run.id)
        end
        assert(holt.all { take, take, take })
        table.sort(found)
        return found]]))
    end)
  end)

  it("lets other tasks run while it passes over ended runs, as a page does, and both work where the caller cannot wait", function()
    scenario(function(eval)
      eval([[
        local heads = { ["done:w1"] = { state = "done", started = 1, ended = 5000 } }
        for i = 1, 1500 do heads["done:x" .. i] = { state = "done", started = 1, ended = i } end
        assert(flow.store.runs:set_all(heads))
        function looped() return ids(flow:runs { state = "done", since = 0, prefix = "w" }) end
        function paged() return flow:page({ state = "done", since = 0, prefix = "w" }).runs[1].id end]])
      for _, name in ipairs { "looped", "paged" } do
        assert.same({ "w1", true }, eval(("return watched(%s)"):format(name)), name)
        assert.equal("w1", eval(("return (('.'):gsub('.', %s))"):format(name)), name)
      end
      assert.same({ 1501, true }, eval("return watched(function() return #flow:page({ state = 'done', limit = 2000 }).runs end)"))
    end)
  end)

  it("lets other tasks run while a delete searches the replies that no worker has taken", function()
    scenario(function(eval)
      assert.same({ 1, true }, eval([[
        local replies = require("holt.workflow.store").replies(flow.store)
        fill(replies, 1500, 1)
        assert(replies:put({ id = "bill/gone/send" }))
        return watched(function() return #require("holt.workflow.admin.remains").search(flow.store, "gone").jobs[replies.name] end)]]))
    end)
  end)
end)

describe("a command that lists a long map", function()
  it("lets other tasks run, and gives the map as it was", function()
    scenario(function(eval)
      local keys, entries = {}, {}
      for i = 1, 1000 do
        keys[i], entries[i] = i, { i, { n = i } }
      end
      entries[600][2] = { ["$type"] = "bytes", text = "\\xff" }
      eval([[
        function ask(method)
          local map, content = node:map("stock"), {}
          for i = 1, 1000 do content[i] = i == 600 and "\255" or { n = i } end
          assert(map:set_all(content))
          holt.go(map.clear, map)
          local line = ('{"op":"object","method":"%s","name":"stock","is_local":true}'):format(method)
          return watched(function() return require("holt.control").answer({ nodes = { node } }, line) end)
        end]])
      for method, expected in pairs { keys = keys, key_range = keys, get = { found = true, value = entries } } do
        local text, has_run = table.unpack(eval(("return ask(%q)"):format(method)))
        assert.same(expected, require("holt.json").decode(text).value)
        assert.is_true(has_run, method)
      end
    end)
  end)
end)

describe("set_all", function()
  it("writes keys in the order of their texts, and asks each key for its text once", function()
    local keys = require("holt.util.tables").keys
    assert.same({ 10, 9, "a", false, "g" }, keys { g = 1, a = 1, [9] = 1, [10] = 1, [false] = 1 })
    local twins = keys { [1] = 1, ["1"] = 1, ["0"] = 1 }
    assert.same({ "0", 3, true }, { twins[1], #twins, twins[2] ~= twins[3] })
    local set, asked = {}, 0
    local Key = { __tostring = function(key)
      asked = asked + 1
      return key.text
    end }
    for i = 1, 100 do
      set[setmetatable({ text = tostring(i) }, Key)] = true
    end
    assert.equal("99", keys(set)[100].text)
    assert.equal(100, asked)
  end)
end)
