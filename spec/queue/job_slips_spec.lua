-- Slips with jobs, imports and values on the command line: each gets a warning, or does no harm.
local carry = require("spec.helper.carry")
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local test = require("holt.test")
local holt = require("holt")
local nodes = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

local must, on = carry.must, carry.on

describe("the shell", function()
  it("imports the claim of a schedule only if it is later", function()
    local a = carry.start("a")
    a:eval("claims = node:map('holt.schedules') for _, id in ipairs({ 'ahead', 'behind', 'gone' }) do claims:set(id, { due = 200 }) end")
    local file = nodes.write("all.ndjson", (must(on(a, "export"))))
    a:eval("assert(claims:set('ahead', { due = 300 }) and claims:set('behind', { due = 100 }) and claims:remove('gone'))")
    must(on(a, "import", file))
    assert.same({ 300, 200, 200 }, a:eval("return { claims:get('ahead').due, claims:get('behind').due, claims:get('gone').due }"))
  end)

  it("warns when an import replaces a queue that has been in use, and refuses a time in milliseconds", function()
    local a, head = carry.start("a"), '{"object":"q","kind":"queue"}\n'
    local file = nodes.write("q.ndjson", head .. '{"item":1}\n{"item":2}')
    a:eval("q = node:queue('q') assert(q:pause() and q:resume())")
    assert.not_matches("warning", (select(2, must(on(a, "import", file)))))
    a:eval("assert(q:reserve():ack())")
    assert.matches("warning: queue 'q' has been in use.*%(1 now%).*run again", (select(2, must(on(a, "import", file, "--replace")))))
    file = nodes.write("ms.ndjson", head .. '{"item":1,"at":1000000000000}')
    assert.matches("line 2: .*not milliseconds.*1 line is wrong", (select(3, carry.holt("import", file, "--check"))))
  end)

  it("imports an operator's rate, which the first start of the script then leaves", function()
    local a, b = carry.start("a"), carry.start("b")
    a:eval("assert(node:queue('q', { rate = 50 }):configure({ rate = 1 }))")
    must(on(b, "import", nodes.write("rate.ndjson", (must(on(a, "export"))))))
    assert.equal(1, b:eval("node:queue('q', { rate = 50 }):options().rate"))
  end)

  it("lists the jobs of a backup in all states, and the value of a counter", function()
    local a, file = carry.start("a"), nodes.write("a.backup", "")
    a:eval("for i = 0, 14 do assert(node:queue('inv'):put(i, { delay = 500 * i })) end assert(node:counter('stops'):set(-15))")
    must(on(a, "backup", file))
    local out = must(carry.holt("restore", file))
    assert.matches("queue +15  inv", out)
    assert.matches("counter +%-15  stops", out)
  end)

  it("warns of a text that looks like JSON #slow", function()
    local a = carry.start("a")
    for _, words in ipairs({ { "push", "q" }, { "set", "m", "k" }, { "emit", "e" }, { "call", "c", "--timeout=0.1" } }) do
      words[#words + 1] = "{id: 1}"
      assert.matches("warning: .* is not valid JSON .*%-%-text", (select(3, on(a, table.unpack(words)))))
    end
    assert.equal("{id: 1}", a:eval("return node:queue('q'):pop()"))
    assert.same({ 0, "", "" }, { on(a, "push", "q", "[1]", "a {") })
    assert.same({ 0, "", "" }, { on(a, "push", "q", "--text", "[a") })
  end)
end)

describe("a script", function()
  cluster.guard(before_each, after_each)

  local log, lines, node = core.log, nil, nil
  before_each(function()
    node, lines = cluster.start(1, { election_timeout = 1 })[1], {}
    core.log = function(_, text)
      lines[#lines + 1] = text
    end
  end)
  after_each(function()
    core.log = log
  end)

  it("is told that an option is null", function()
    local queue = node:queue("q")
    assert.error_matches(function()
      queue:put(1, { key = holt.null })
    end, "option 'key' must be a string, but it is null")
  end)

  it("learns that a job is finished though its worker failed after the acknowledgement", function()
    test.expect_error("it did not end within")
    test.expect_error("oops")
    for name, case in pairs({
      returns = { "why", function(job) job:ack() return nil, "why" end },
      raises = { "oops", function(job) node:txn(function(t) t:ack(job) end) error("oops") end },
      hangs = { "did not end within", function(job) job:ack({ timeout = PATIENCE }) holt.sleep(60) end },
    }) do
      local queue = node:queue(name, { timeout = 1 })
      assert(queue:put(1))
      local _ <close> = queue:work(function(_, job)
        return case[2](job)
      end)
      test.wait_until("the warning of " .. name, function()
        return table.concat(lines, "\n"):find(("queue '%s' is finished and is not tried again[^\n]*%s"):format(name, case[1]))
      end)
    end
  end)
end)
