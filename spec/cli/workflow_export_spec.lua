-- Exports and imports of workflows beside running workers.
local test = require("holt.test")

local RUNS = 40

-- Each round of a run adds 1 in its child, and takes 1 in the parent. The rounds go on until `is_ending` is set.
local SCRIPT = [[
  node = require("holt").node { cluster = { members = 1 } }
  balance, ends = node:counter("balance"), node:counter("ends")
  part = node:workflow("part", function(w) w:txn("add", function(t) t:add(balance, 1) end) end)
  whole = node:workflow("whole", function(w)
    assert(w:join(w:start("part", part)))
    w:txn("take", function(t) t:add(balance, -1) end)
    if not w:step("ends", function() return is_ending end) then w:again() end
    w:txn("end", function(t) t:add(ends, 1) end)
  end)
  assert(node:ready(600))
  is_up = true
]]

local function start(name, script, member)
  local node = test.start { name = name, script = script, connect = { member }, listen = not member and nil }
  node:wait_for("is_up")
  return node
end

local function shell(node, verb, ...)
  local program = test.holt(verb, "--control=" .. node.control, ...)
  assert.equal(0, program:wait(), program:output("stderr"))
end

describe("an export of busy workflows #slow", function()
  for _, place in ipairs { "member", "client" } do
    it("at a " .. place .. " has every run once, also after a second import", function()
      local path = test.folder() .. "/runs.ndjson"
      local source, target = start("a", SCRIPT), start("b", "is_ending = true " .. SCRIPT)
      local client = place == "client"
        and start("c", "is_up = require('holt').node { cluster = { client = true } }:ready(600)", source)
      source:eval(("for i = 1, %d do assert(whole:start('r' .. i)) end"):format(RUNS))
      shell(client or source, "export", "workflow.whole", "workflow.part", "balance", "--output", path)
      shell(source, "export", "workflow.whole", "--output", path .. "2")
      shell(source, "export", "--output", path .. "3")
      source:eval("is_ending = true")
      target:eval("whole:start('own', nil, { delay = 9000 })")
      for _, file in ipairs { path, path .. "2" } do
        shell(target, "import", file)
        target:wait_for("whole:counts().running + whole:counts().waiting <= 1")
        assert.same({ 0, RUNS, "waiting" }, target:eval("{ balance:get(), ends:get(), whole:get('own').state }"))
      end
    end)
  end
end)

describe("an export of canceled runs #slow", function()
  it("keeps who has canceled them, whether they have ended or not", function()
    local script = 'node = require("holt").node { cluster = { members = 1 } } bill = node:workflow("bill") is_up = node:ready(600)'
    local path, source, target = test.folder() .. "/runs.ndjson", start("a", script), start("b", script)
    source:eval('assert(bill:start("open") and bill:cancel("open") and bill:start("ended") and bill:cancel("ended", { force = true }))')
    shell(source, "export", "workflow.bill", "--output", path)
    shell(target, "import", path)
    assert.same({ "node a", "node a" }, target:eval('{ bill:get("open").canceled_by, bill:get("ended").canceled_by }'))
  end)
end)

describe("an import beside an operator and new runs #slow", function()
  -- `meanwhile` is called once, just before the node writes the queue "slips".
  local script = [[
    node = require("holt").node { cluster = { members = 1 } }
    slips = node:queue("slips", { attempts = 3 })
    pay = node:workflow("pay", function(w) return w:job("slip", slips, 1) end)
    local transfer = require("holt.api.transfer")
    local answer = transfer.answer
    function transfer.answer(at, request)
      local f = request.action == "write" and request.name == "slips" and meanwhile
      if f then meanwhile = nil f() end
      return answer(at, request)
    end
    is_up = node:ready(600) and slips:options() and pay:options()]]

  it("keeps the longer pause, and ends that of an interrupted import", function()
    local path, node = test.folder() .. "/runs.ndjson", start("a", script)
    local function pause_after(code)
      node:eval(code)
      shell(node, "import", path)
      local counts = node:eval("node:queue('workflow.pay.jobs'):counts()")
      node:eval("pay:resume()")
      return counts.resumes_in and math.ceil(counts.resumes_in / 3600) or counts.is_paused
    end
    shell(node, "export", "workflow.pay", "slips", "--output", path)
    assert.is_true(pause_after("pay:pause()"))
    assert.equal(2, pause_after("pay:pause { seconds = 7000 }"))
    assert.is_true(pause_after("function meanwhile() pay:pause() end"))
    node:eval("function meanwhile() error('interrupted') end")
    assert.not_equal(0, test.holt("import", path, "--control=" .. node.control):wait())
    assert.is_false(pause_after("assert(node:queue('workflow.pay.jobs'):counts().is_paused)"))
    node:eval("pay:pause { seconds = 7000 }")
    shell(node, "export", "workflow.pay", "--output", path)
    assert.equal(2, pause_after("pay:resume()"))
    assert.is_true(pause_after("pay:pause()"))
    local entries = node:eval("node:map('workflow.pay.runs', { key_codec = 'raw' }):page().entries")
    assert.same({ "releases:" }, require("holt.util.lists").pluck(entries, "key"))
  end)

  it("keeps a job that a run puts after the check", function()
    local path, node = test.folder() .. "/slips.ndjson", start("a", script)
    shell(node, "export", "slips", "--output", path)
    node:eval("function meanwhile() pay:start('late') repeat require('holt').sleep(0.01) until slips:counts().ready == 1 end")
    local program = test.holt("import", path, "--replace", "--control=" .. node.control)
    assert.equal(1, program:wait())
    assert.matches("pay/late/slip", program:output("stderr"))
    assert.equal(1, node:eval("slips:counts().ready"))
  end)
end)

describe("an import of a timer and a reminder that the cluster has already", function()
  it("leaves no failing job", function()
    local path, node = test.folder() .. "/runs.ndjson", start("a", [[
      node = require("holt").node { cluster = { members = 1 } }
      slips, replies = node:queue("slips"), node:queue("workflow.pay.replies")
      pay = node:workflow("pay", function(w) return w:job("slip", slips, 1, { timeout = 9000 }) end)
      is_up = node:ready(600) and replies:pause() and pay:start("r")]])
    node:wait_for("pay:counts().waiting == 1")
    node:eval("assert(node:queue('workflow.pay.jobs'):clear())")
    node:wait_for("pay:counts().stuck == 1")
    shell(node, "export", "workflow.pay", "--output", path)
    shell(node, "import", path)
    node:eval("for _, job in ipairs(replies:page().jobs) do replies:promote(job.number) end replies:resume()")
    node:wait_for("#replies:page().jobs == replies:counts().failing")
    assert.equal(0, node:eval("replies:counts().failing"))
  end)
end)

describe("an imported misfit", function()
  it("stays before the later runs of its key, under the options of this cluster", function()
    local script = [[
      node, order = require("holt").node { cluster = { members = 1 } }, {}
      function deploy(name)
        if flow then flow:close() end
        flow = node:workflow("flow", function(w)
          w:step(name, function() end)
          w:wait("go")
          w:step("last", function() table.insert(order, w.id) end)
        end)
      end
      is_up = node:ready(600)]]
    local path, source, target = test.folder() .. "/runs.ndjson", start("a", script), start("b", script)
    source:eval("deploy('charge') for i = 1, 3 do flow:start('r' .. i, nil, { key = 'ada' }) end")
    source:wait_for("flow:counts().waiting == 3")
    source:eval("deploy('pay') for i = 1, 3 do flow:signal('r' .. i, 'go') end")
    source:wait_for("flow:counts().stuck == 1")
    local asked = test.holt("workflow", "result", "flow", "r1", "--control=" .. source.control)
    assert.equal(1, asked:wait())
    assert.matches("%-%-skip NAME.*%-%-force", asked:output("stderr"))
    source:eval("flow:configure { rate = 100, attempts = 7 }")
    target:eval("node:workflow('flow'):configure { rate = 500 }")
    shell(source, "export", "workflow.flow", "--output", path)
    for _ = 1, 2 do
      shell(target, "import", path)
      assert.equal("key", target:eval("node:workflow('flow'):get('r2').held_by.kind"))
    end
    assert.same({ rate = 500, attempts = 7 }, target:eval("node:workflow('flow'):options()"))
    target:eval("deploy('charge')")
    target:wait_for("#order == 3")
    assert.same({ "r1", "r2", "r3" }, target:eval("order"))
  end)
end)

describe("the shell and the jobs of runs #slow", function()
  it("fails no run by an import, and tells what is stuck, canceled or purged", function()
    local script = [[
      node = require("holt").node { cluster = { members = 1 } }
      slips = node:queue("slips")
      pay = node:workflow("pay", function(w) return w:job("slip", slips, 1) end)
      round = node:workflow("round", function(w) return w:each("all", pay, { 1 }) end)
      is_up = node:ready(600)]]
    local path, source, target = test.folder() .. "/runs.ndjson", start("a", script), start("b", script)
    local function said(node, exit, ...)
      local words = { ... }
      table.insert(words, "--control=" .. node.control)
      local program = test.holt(table.unpack(words))
      assert.equal(exit, program:wait(), program:output("stderr"))
      return program:output("stdout") .. program:output("stderr")
    end
    source:eval("round:start('r')")
    source:wait_for("pay:counts().waiting == 1")
    assert.matches("holt export workflow.round workflow.pay$", said(source, 0, "export", "workflow.round"))
    assert.matches("holt export workflow.pay slips workflow.round$", said(source, 0, "export", "workflow.pay"))
    assert.not_matches("warning", said(source, 0, "export", "workflow.round", "workflow.pay", "slips"))
    shell(source, "export", "workflow.round", "workflow.pay", "--output", path)
    shell(source, "export", "workflow.pay", "slips", "--output", path .. "2")
    shell(source, "import", path .. "2", "--replace")
    source:eval("pay:start('own')")
    source:wait_for("pay:counts().waiting == 2")
    assert.matches("pay/own/slip.*nothing was changed", said(source, 1, "import", path .. "2", "--replace"))
    assert.matches("^2.*workflow 'pay'.*fail", said(source, 0, "queue", "purge", "slips"))

    shell(target, "import", path)
    target:wait_for("pay:counts().stuck == 1 and round:counts().waiting == 1")
    assert.matches("stuck child.*holt workflow get pay", said(target, 0, "workflow", "get", "round", "r"))
    assert.matches("no stuck run has a record 'typo'", said(target, 0, "workflow", "retry", "pay", "--skip", "typo"))
    assert.equal(1, target:eval("pay:retry()"))
    target:wait_for("slips:counts().ready == 1")
    target:eval("round:cancel('r')")
    target:wait_for("round:get('r').state == 'canceled'")
    assert.matches("1 begun, 0 done, 1 failed", said(target, 0, "workflow", "get", "round", "r"))
  end)
end)

describe("an export of a run in a join with a time-out #slow", function()
  it("has the outcome of the earlier join, and the deadline", function()
    local script = [[
      node = require("holt").node { cluster = { members = 1 } }
      part = node:workflow("part", function(w) w:wait("go") end)
      whole = node:workflow("whole", function(w)
        local child = w:start("a", part)
        local _, why = w:join(child, { timeout = 0 })
        return { why.code, w:join(child, { timeout = 9000 }) }
      end)
      is_up = node:ready(600)]]
    local path, source, target = test.folder() .. "/timed.ndjson", start("a", script), start("b", script)
    source:eval("assert(whole:start('r'))")
    local due = source:wait_for("whole:get('r').steps[3]").due
    shell(source, "export", "--output", path)
    shell(target, "import", path)
    target:eval("assert(part:signal('whole/r/a', 'go'))")
    assert.same({ "timeout", true }, target:wait_for("whole:get('r').result"))
    assert.near(due, target:eval("whole:get('r').steps[3].due"), 0.001)
  end)
end)
