-- Lookups and the monitor beside many queues. The cost of a call is the memory that it takes in Lua.
-- Tags: http
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 }, handler_warning = 0 }
  local api, ALL = require "holt.api", require("holt.monitor.privacy").ALL
  function make(prefix, count, is_idle)
    for first = 0, count - 1, 100 do
      assert(node:txn(function(t)
        for i = first + 1, first + 100 do
          local queue = node:queue(prefix .. i)
          if is_idle then
            t:push(queue, 1)
            t:pop(queue)
          else
            t:put(queue, 1)
          end
        end
      end))
    end
  end
  function fail(name, id)
    local queue = node:queue(name, { attempts = 1, dead = "failed" })
    assert(queue:put(1, { id = id, tenant = "a" }) and queue:reserve():nack { error = "declined" })
  end
  function ask(name, request)
    return api.run(node, api.by_name[name], request, { is_shell = true, timeout = 10 })
  end
  function cost(code)
    local f = assert(load(code))
    collectgarbage("stop")
    local before = collectgarbage("count")
    f()
    local kib = collectgarbage("count") - before
    collectgarbage("restart")
    return kib
  end
  function count_series(pattern)
    require("holt.core").probe_start(node, false)
    return select(2, require("holt.monitor.prometheus")(node, ALL):gsub(pattern, ""))
  end
  function complete(line)
    return require("holt.control.complete").words({ node = node }, {}, node, line).words
  end
  -- Scrape while another task calls `f` at each turn of the loop.
  function scrape_beside(f)
    require("holt.core").probe_start(node, false)
    local text
    holt.go(function()
      while not text do
        holt.sleep(0)
        f()
      end
    end)
    text = require("holt.monitor.prometheus")(node, ALL)
    return text
  end
  function search(word, readable)
    local rules = readable and { allow = function(_, _, name) return name:find(readable) end }
    return (select(2, require("holt.monitor.dashboard")(node)["/dashboard/objects"]({ query = { find = word } }, rules or ALL)))
  end
  function alerts(code)
    local list = {}
    for _, alert in ipairs(require("holt.monitor.alerts")(node, node:status(), {}, ALL)) do
      list[#list + 1] = alert.code == code and alert.message or nil
    end
    return list
  end
]]

local CALLS = {
  "node:queue('mail'):counts()",
  "node:queue('mail'):counts { tenant = 'a' }",
  "node:queue('mail'):get('absent')",
  "node:queue('mail'):cancel('absent')",
  "node:queue('mail'):retry { id = 'absent' }",
  "fail('sms') assert(node:queue('sms'):retry() == 1 and node:queue('sms'):pop())",
  "fail('sms') assert(node:queue('failed'):retry { from = 'sms' } == 1 and node:queue('sms'):pop())",
  "fail('sms') assert(ask('job_retry_all', { name = 'sms' }).count == 1 and node:queue('sms'):pop())",
  "node:queue('mail'):page { state = 'dead' }",
  "node:queue('failed'):counts()",
  "node:destroy('absent')",
  "node:workflows()",
  [[assert(complete('node:queue("ma')[1] == 'mail"')]],
  [[complete('node:map("')]],
  "node:workflow('order'):get('o-1')",
  "ask('object_queues', { name = 'mail' })",
  "ask('job_retry_all', { name = 'workflow.order.jobs' })",
}

local function sim(name, f)
  test.sim(name, { script = test.write("many.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1 }, function(s)
    s:ready()
    f(s)
  end)
end

describe("beside many queues", function()
  sim("a lookup costs no more, also if they share its dead letter queue #slow", function(s)
    local function costs()
      local found = {}
      for _, node in ipairs({ "n1", "c1" }) do
        for _, code in ipairs(CALLS) do
          s:eval(node, code)
          found[node .. ": " .. code] = s:eval(node, "return cost(...)", code)
        end
      end
      return found
    end
    s:eval("n1", "fail('mail', 'm') assert(node:workflow('order'):start('o-1'))")
    local alone = costs()
    s:eval("n1", "for i = 1, 300 do fail('customer-' .. i, 'm') end")
    for call, kib in pairs(costs()) do
      assert(kib < alone[call] + 6, ("%s took %.1f KiB, and alone %.1f"):format(call, kib, alone[call]))
    end
  end)

  sim("the sweep of stale subscriptions costs no more", function(s)
    local sweep = "require('holt.emitter.stale').withdraw(node) holt.sleep(0.1)"
    s:eval("n1", sweep)
    local alone = s:eval("n1", "return cost(...)", sweep)
    s:eval("n1", "make('busy-', 300)")
    assert.is_true(s:eval("n1", "return cost(...)", sweep) < alone + 20)
  end)

  sim("a scrape lets other tasks run, and keeps little more than its text #slow", function(s)
    local text = s:eval("n1", [[
      make("busy-", 1000)
      count_series("^")
      collectgarbage()
      collectgarbage()
      local before, turns, kib = collectgarbage("count"), 0, 0
      local text = scrape_beside(function()
        collectgarbage()
        turns, kib = turns + 1, math.max(kib, collectgarbage("count") - before)
      end)
      assert(turns >= 5, "the scrape held the loop")
      assert(kib * 1024 < 1.5 * #text, "the scrape kept its tables")
      return text:match("# HELP holt_objects .*")]])
    local seen, family = {}, nil
    for line in text:gmatch("(.-)\n") do
      assert(not seen[line], line)
      seen[line], family = true, line:match("^# HELP (%S+)") or family
      assert(line:find(family, 1, true), line)
    end
    for i = 1, 1000 do
      assert.is_true(seen[('holt_queue_jobs{queue="busy-%d",state="ready"} 1'):format(i)])
    end
  end)

  sim("a scrape passes over a queue that is destroyed meanwhile", function(s)
    local names = s:eval("n1", [[
      make("busy-", 200)
      local names = {}
      require("holt.jobs.counts").each_page(node, function(page)
        node:destroy("busy-99")
        for _, counts in ipairs(page) do
          names[#names + 1] = counts.name
        end
      end)
      return names]])
    assert.same({ 199, "busy-98" }, { #names, names[#names] })
  end)

  sim("metrics and the dashboard's search reach every object #slow", function(s)
    local queues = seeds.sample_of(10100, 2100) -- The monitor reads objects in pages of 1000.
    s:eval("n1", "make('busy-', ...) assert(node:counter('last'):add(1))", queues)
    assert.equal(queues + 1, s:eval("n1", "return count_series('holt_object_size{')"))
    local found = s:eval("n1", "return search('las')")
    assert.same({ 1, "last", queues + 1 }, { #found.list, found.list[1].name, found.count })
    found = s:eval("n1", "return search('')")
    assert.same({ 100, queues + 1 }, { #found.list, found.count })
    found = s:eval("n1", "return search('', '^last')")
    assert.same({ 1, 1 }, { #found.list, found.count })
    assert.equal(200, #s:eval("c1", "return complete(...)", 'node:queue("'))
  end)

  sim("the monitor has each queue and workflow with work, and a bounded number of idle ones #slow", function(s)
    s:eval("n1", [[
      fail("zip", "z")
      make("idle-", 1200, true)
      make("busy-", 1100)
      assert(node:workflow("order"):start("o-1"))
      assert(node:queue("idle-1"):push(1) and node:queue("idle-1"):pop())]])
    s:run(20)
    local function count_series(pattern)
      return s:eval("n1", "return count_series(...)", pattern)
    end
    assert.equal(1100, count_series('holt_queue_jobs{queue="busy%-%d+",state="ready"} 1'))
    assert.equal(1, count_series('holt_workflow_runs{workflow="order",state="running"} 1'))
    assert.equal(1, count_series('holt_queue_finished_jobs_total{queue="idle%-1"} 2'))
    assert.equal(1000 + 1100 + 3, s:eval("n1", "return #node:status().queues"))
    assert.matches("'zip'", s:eval("n1", "return alerts('dead_letters')")[1])
    local without_worker = s:eval("n1", "return alerts('no_worker')")
    assert.equal(1101, #without_worker - 1 + tonumber(without_worker[#without_worker]:match("^%d+")))
  end)
end)

describe("the listed size of a queue", function()
  it("counts its jobs in all states, and no remembered ids, in the dashboard and in a backup", function()
    local member = test.start { name = "m", script = SCRIPT }
    member:eval([[
      assert(node:ready())
      local mail = node:queue("mail", { visibility = 3600 })
      assert(mail:put(1, { id = "done" }) and mail:reserve():ack())
      assert(mail:put(2, { id = "leased", key = "k" }))
      held = assert(mail:reserve())
      assert(mail:put(3, { key = "k" }))
      assert(mail:put(4, { delay = 3600 }))
      assert(mail:push(5))]])
    assert.equal(4, member:eval("search('mail').list[1].size"))
    local path = test.write("sizes", "") .. ".backup"
    assert.equal(0, (member:holt("backup", path):wait()))
    test.holt({ "restore", path }):wait_output("queue +4  mail")
  end)
end)
