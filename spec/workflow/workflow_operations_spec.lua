-- Open runs through what operators do: backups, exports, a full state, narrow certificates and stops.
-- Tags: timers sample=2
local carry = require("spec.helper.carry")
local test = require("holt.test")

local PATIENCE = math.ceil(require("holt.test.waiting").timeout)

local must, on = carry.must, carry.on

-- Each run of `order` books once, waits in the way that its input names, and returns what it has got.
local WORKFLOWS = [[
  booked, prints = node:counter("booked"), node:queue("prints")
  parts = node:workflow("part", function(w) return (select(2, w:wait("go"))) end)
  local WAYS = {
    sleep = function(w) w:sleep("nap", 3600) return "awake" end,
    signal = function(w) return select(2, w:wait("first", "go")) .. select(2, w:wait("second", "go")) end,
    child = function(w) return w:join(w:start("part", parts)) end,
    job = function(w) return w:job("print", prints, "page") end,
    stuck = function(w) return w:step("call", function() return assert(is_mended and "mended", "a bug") end) end,
  }
  orders = node:workflow("order", { attempts = 1 }, function(w, way)
    w:undo("release", function() return node:map("released"):set(w.id, true) end)
    w:txn("book", function(t) t:add(booked, 1) end)
    return WAYS[way](w)
  end)
]]

local function open_runs(node)
  test.expect_error("a bug")
  node:eval(WORKFLOWS)
  node:eval([[
    for _, way in ipairs { "sleep", "signal", "child", "job", "stuck" } do assert(orders:start(way, way)) end
    assert(orders:start("canceled", "child") and orders:signal("signal", "go", "a"))]])
  node:wait_for("orders:counts().waiting == 5 and orders:counts().stuck == 1 and parts:counts().waiting == 2")
  node:wait_for("#orders:get('signal').inbox == 0 and orders:get('signal').state == 'waiting'")
end

local function result_of(node, id)
  local code = ("local ok, value = orders:result(%q, { wait = %d }) return ok, tostring(value)"):format(id, PATIENCE)
  return { node:eval(code, 2 * PATIENCE) }
end

local function end_runs(node)
  node:eval([[
    is_mended = true
    assert(orders:signal("signal", "go", "b"))
    assert(parts:signal("order/child/part", "go", "a part"))
    assert(prints:reserve { wait = 60 }:ack { result = "printed" })
    assert(assert(orders:retry("stuck")) == 1)
    assert(orders:cancel("canceled"))]])
  for id, value in pairs { signal = "ab", child = "a part", job = "printed", stuck = "mended" } do
    assert.same({ true, value }, result_of(node, id))
  end
  assert.is_false(result_of(node, "canceled")[1])
  assert.is_false(node:eval("(parts:result('order/canceled/part', { wait = 60 }))"))
  assert.same({ { "canceled", true } }, node:eval("node:map('released'):export().entries"))
  assert.equal(6, node:eval("booked:get()"))
end

describe("runs that sleep, wait for a signal, a child or a job, or are stuck", function()
  local function path(name)
    return test.folder() .. "/" .. name
  end

  -- The sleeper's job is due when its sleep is: within the hour, and not at once.
  local function go_on(node, due)
    assert.same({ name = "order", running = 0, waiting = 5, stuck = 1, failing = 0 }, node:eval("node:workflow('order'):counts()"))
    node:eval(WORKFLOWS)
    assert.is_false(node:eval("orders:start('signal', 'signal')"))
    end_runs(node)
    assert.equal(due, node:eval("orders:get('sleep').steps[2].due"))
    local delay = node:eval("node:queue('workflow.order.jobs'):get('sleep').delay")
    assert.is_true(delay > 3000 and delay <= 3601, delay)
  end

  it("end after a backup and a restore", function()
    local old = carry.start("old")
    open_runs(old)
    local due = old:eval("orders:get('sleep').steps[2].due")
    must(on(old, "backup", path("backup")))
    old:stop()
    must(carry.holt("restore", path("backup"), path("new")))
    go_on(carry.start("new", path("new")), due)
  end)

  it("end after an export and an import", function()
    local old, new = carry.start("old"), carry.start("new")
    open_runs(old)
    must(on(old, "export", "--output", path("export")))
    must(on(new, "import", path("export"), "--strict"))
    go_on(new, old:eval("orders:get('sleep').steps[2].due"))
  end)

  local function fill(node)
    node:eval([[
      local ballast, count = node:map("ballast"), 0
      for _, size in ipairs { 10000, 500, 0 } do
        repeat count = count + 1 until not ballast:set(count, ("x"):rep(size))
      end]])
  end

  it("end at the quota, where a start gives `full`", function()
    local node = carry.start("a", nil, "max_state_bytes = 256 << 10")
    open_runs(node)
    fill(node)
    assert.equal("full", node:eval("select(2, orders:start('more', 'sleep')).code"))
    assert.equal("full", node:eval("select(2, node:txn(function(t) t:start(orders, 'more', 'sleep') end)).code"))
    end_runs(node)
    assert.is_true(node:eval("orders:cancel('sleep', { force = true })"))
  end)

  it("end at the quota after a step that has sent a signal", function()
    local node = carry.start("a", nil, "max_state_bytes = 256 << 10")
    node:eval([[
      orders = node:workflow("order", function(w)
        w:wait("go")
        return #w:step("tell", function() return orders:signal(w.id, "noise") and ("x"):rep(1000) end)
      end)
      assert(orders:start("o"))]])
    fill(node)
    node:eval("assert(orders:signal('o', 'go'))")
    assert.same({ true, "1000" }, result_of(node, "o"))
  end)
end)

describe("a stop in the middle of a step", function()
  local SCRIPT = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 3 }, drain_timeout = 5 }
    function work(seconds)
      node:workflow("order", { attempts = 1, visibility = 600 }, function(w)
        for _, name in ipairs { "first", "second", "third" } do
          w:step(name, function()
            print(name)
            holt.sleep(name == "second" and seconds or 0)
          end)
        end
        return "done"
      end)
    end
  ]]

  -- With one attempt and a long lease, only a run that is given back untried goes on.
  local function steps_around_stop(name, seconds)
    local printed
    test.sim("a stop", { script = test.write("stop.lua", SCRIPT), clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval(name, "work(...) assert(node:workflow('order'):start('o'))", seconds)
      s:wait_output(name, "second")
      s:stop(name)
      assert.same({ true, "done" }, { s:eval("n2", "work(0) return node:workflow('order'):result('o', { wait = 30 })") })
      printed = {}
      for step in (s:output(name) .. s:output("n2")):gmatch("%f[^\n\0](%l+)\n") do
        printed[#printed + 1] = step
      end
    end)
    return printed
  end

  for _, name in ipairs { "n1", "c1" } do
    it("lets a short step end, at " .. name, function()
      assert.same({ "first", "second", "third" }, steps_around_stop(name, 2))
    end)

    it("cuts a long step, which another node repeats at once, at " .. name, function()
      assert.same({ "first", "second", "second", "third" }, steps_around_stop(name, 500))
    end)
  end
end)

describe("a client with a narrow certificate", function()
  local MEMBER = 'node = require("holt").node { cluster = { name = "shop", members = 1 } }'
  local CLIENT = 'node = require("holt").node { cluster = { name = "shop", client = true } }'
  local hub

  local function keys(verb, name, ...)
    local words = { "keys", verb, "--dir", test.folder() .. "/keys", name }
    for _, rule in ipairs { ... } do
      table.move({ "--allow", rule }, 1, 2, #words + 1, words)
    end
    return "--keys=" .. must(carry.holt(words))
  end

  local function client(name, ...)
    local node = test.start { name = name, script = CLIENT, listen = false,
      flags = { "--connect", hub:address(), keys("issue", name, "use shop", ...) } }
    node:wait_for("node:ready(1)")
    return node
  end

  before_each(function()
    keys("init")
    hub = test.start { name = "hub", script = MEMBER, flags = { keys("issue", "hub") } }
  end)

  it("works on runs with the right to write its workflows and what their steps use", function()
    local worker = client("worker", "write workflow.order.>", "write workflow.part.>", "write booked", "write prints", "write released")
    open_runs(worker)
    end_runs(worker)
    assert.not_matches("may not", worker:output() .. hub:output())
  end)

  for right, is_settled in pairs({ ["write prints.dead"] = true, ["read prints.dead"] = false, ["read other"] = false }) do
    it(("ends a run whose job has failed, and with '%s' lets no retry repeat the job"):format(right), function()
      local worker = client("worker", "write workflow.order.>", "write prints", right)
      worker:eval("local prints = node:queue('prints') node:workflow('order', function(w) return w:job('print', prints, 1) end):start('o')")
      hub:eval("node:queue('prints'):reserve({ wait = 20 }):fail('no paper')")
      hub:wait_for("node:workflow('order'):get('o').state == 'failed'")
      assert.same({ is_settled and 0 or 1, 0 }, { hub:eval("node:queue('prints'):counts().dead, node:queue('prints'):retry()") })
      test.wait_until("the worker has warned", function() return is_settled or worker:output():find("stays delayed", 1, true) end)
    end)
  end

  it("looks at runs with the right to read, and is told which object it may not write or read", function()
    open_runs(hub)
    local reader, stranger = client("reader", "read workflow.order.>"), client("stranger")
    local function refusal(node, call)
      return node:eval("local orders = node:workflow('order') return tostring(select(2, " .. call .. "))")
    end
    assert.equal("waiting", reader:eval("node:workflow('order'):get('sleep').state"))
    assert.equal(5, reader:eval("node:workflow('order'):counts().waiting"))
    for _, call in ipairs { "start('new')", "signal('signal', 'go')", "cancel('sleep')", "retry('stuck')" } do
      assert.matches("may not write 'workflow%.order%..*%[denied%]", refusal(reader, "orders:" .. call))
    end
    for _, call in ipairs { "get('sleep', { try = true })", "result('sleep')", "counts { try = true }", "start('new')" } do
      assert.matches("may not %a+ 'workflow%.order%..*%[denied%]", refusal(stranger, "orders:" .. call))
    end
  end)

  it("shows the right that it lacks for a child as the error of the run", function()
    client("worker", "write workflow.order.>"):eval([[
      local orders = node:workflow("order", { attempts = 1 }, function(w) return w:join(w:start("part", node:workflow("part"))) end)
      assert(orders:start("o"))]])
    hub:wait_for("(node:workflow('order'):get('o') or {}).state == 'stuck'")
    assert.matches("may not %a+ 'workflow%.part%.", hub:eval("node:workflow('order'):get('o').error"))
  end)
end)
