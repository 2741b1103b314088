-- holt top: once, and live on a terminal.
local json = require("holt.json")
local lists = require("holt.util.lists")
local live = require("holt.cli.top.live")
local program = require("holt.test.program")
local test = require("holt.test")

local SCRIPT = [[
node = require("holt").node {}
node:serve("good", function() end)
node:serve("bad", function() error("a\27[31m\27]0;b\7\nc\xff\u{202e}", 0) end)
node:serve(("注文"):rep(15), function() end)
for i = 1, 5 do node:call("good") if i <= 3 then node:call("bad") end end
is_done = true
]]
local ESCAPED = [[a\27[31m\27]0;b\7\nc\xff\u{202e}]]

describe("holt top", function()
  local node

  local function start(...)
    node = test.start({ name = "n1", script = SCRIPT, flags = { ... } })
    node:wait_for("is_done")
  end

  local function holt(...)
    local verb = test.holt(...)
    assert.equal(0, verb:wait(), verb:output("stderr"))
    return (verb:output("stdout"))
  end

  it("gives no backlog for the jobs of a client, and neither do its status and metrics", function()
    test.expect_error("a bug")
    local member = test.start({ name = "n1", script = "node = require('holt').node { cluster = { members = 1 } }" })
    local client = test.start({ name = "c1", listen = false, connect = { member }, script = [[
      holt = require "holt"
      node = holt.node { client = true, trace = true }
      node:queue("q"):work(function() error("a bug") end)
      node:serve("s", function() end)
      for i = 1, 3 do assert(node:queue("q"):put(i)) end]] })
    client:wait_for("(node.error_count or 0) >= 3")
    assert.matches("\nservice [^\n]* 0\njob [^\n]* %?\n", holt("top", "--control", client.control, "--sort", "backlog"))
    assert.matches("handler  job q", holt("status", "--control", client.control))
    local metrics = client:eval("require('holt.monitor.prometheus')(node, require('holt.core').rules_read(''))")
    assert.matches('holt_handler_backlog{kind="service"', metrics)
    assert.not_matches('holt_handler_backlog{kind="job"', metrics)
  end)

  -- The shell prints "restored" if the verb succeeds and leaves the modes of the terminal as they were.
  local function open(columns, ...)
    local script = 'stty cols $0 rows 20; tty; before=$(stty -g); "$@" && [ "$before" = "$(stty -g)" ] && echo restored'
    local pace = lists.find({ ... }, "--once") and "--once" or "--interval=0.1"
    return test.program({ terminal = true, env = { NO_COLOR = "1" }, "bash", "-c", script, tostring(columns), program.holt, "top",
      pace, ... })
  end

  local function quit(top, key)
    top.process.stdin:write(key)
    top:wait_output("\27%[%?25h\27%[%?1049lrestored")
  end

  after_each(test.stop_all)

  it("prints the records once, sorted, as JSON or into a pipe", function()
    start()
    local first = json.decode(holt("top", "--control", node.control, "--json", "--sort=errors")).handlers[1]
    assert.same({ "service", "bad", 3, 3 }, { first.kind, first.name, first.calls, first.errors })
    assert.matches("^KIND[^\n]*\nservice +good +%S+:2 +5 +0 ", holt("top", "--control", node.control, "--sort=calls"))
  end)

  it("shows errors as text, as the status does", function()
    start()
    assert.matches(ESCAPED, holt("top", "--control", node.control), 1, true)
    assert.matches(ESCAPED, holt("status", "--control", node.control), 1, true)
  end)

  it("refuses wrong flags", function()
    for _, flag in ipairs({ "--sort=size", "--interval=0.01", "--interval=31", "--keys=k" }) do
      assert.equal(2, (test.holt("top", "n1", flag):wait()))
    end
  end)

  it("fits narrow terminals, with two columns for a wide character", function()
    start()
    for _, columns in ipairs({ 1, 20, 41, 80 }) do
      local top = open(columns, "--control", node.control, "--once")
      top:wait_output("restored")
      local lines = lists.matches(top:output("stdout"), "[^\r\n]+")
      assert.is_true(#lines >= 7)
      for i = 2, #lines - 1 do
        assert.is_true(utf8.len((lines[i]:gsub("注", "xx"):gsub("文", "xx"))) <= columns, lines[i])
      end
    end
  end)

  it("sorts by a key, follows a resize, and restores the terminal", function()
    start()
    for _, key in ipairs({ "q", "\3", "\28" }) do
      local top = open(60, "--control", node.control)
      top:wait_output("PLACE")
      test.program({ "stty", "-F", top:output("stdout"):match("/dev/pts/%d+"), "cols", "200" }):wait()
      top:wait_output("ALLOC")
      top.process.stdin:write("e")
      top:wait_output("BACKLOG%s+\27%[Kservice +bad")
      quit(top, key)
    end
  end)

  it("follows a node through a reload and a restart, and quits while it hangs #slow", function()
    start()
    local top = open(200, "--control", node.control, "--timeout=2")
    top:wait_output("good")
    local function add_service(name)
      assert(assert(io.open(node.script, "a")):write(("node:serve(%q, function() end)\n"):format(name))):close()
    end
    add_service("reloaded")
    holt("reload", "--control", node.control)
    top:wait_output("reloaded")
    node:kill()
    top:wait_output("STALE: no node answers")
    add_service("restarted")
    node:restart()
    top:wait_output("restarted")
    node:pause()
    top:wait_output("STALE: the node is busy or paused")
    quit(top, "q")
    node:resume()
  end)

  it("works with --connect for an operator only, and logs a session once #slow", function()
    local folder = test.folder() .. "/keys"
    holt("keys", "init", "--dir", folder)
    for _, name in ipairs({ "n1", "ops", "other" }) do
      holt("keys", "issue", name, "--dir", folder)
    end
    start("--keys", folder .. "/n1.keys", "--admin=ops", "--log-level=info")
    local refused = test.holt("top", "--connect", node:address(), "--keys", folder .. "/other.keys", "--timeout=30")
    assert.equal(1, (refused:wait()))
    assert.matches("[denied]", refused:output("stderr"), 1, true)
    local top = open(200, "--connect", node:address(), "--keys", folder .. "/ops.keys", "--timeout=30")
    for i = 1, 4 do
      node:eval(("node:serve('late%d', function() end) return true"):format(i))
      top:wait_output("late" .. i)
    end
    assert.equal(2, #lists.matches(node:output("stderr"), "runs node_handlers"))
    node:kill()
    assert(assert(io.open(node.script, "a")):write("node:serve('restarted', function() end)")):close()
    node:restart()
    top:wait_output("restarted")
    quit(top, "\3")
  end)

  it("computes rates from two readings, also when the counters start again", function()
    local function reading(boot, now, calls, seconds)
      return { boot = boot, now = now, handlers = { { kind = "event", name = "a", place = "a.lua:1", calls = calls, seconds = seconds } } }
    end
    local function rates(later)
      live.add_rates(later, reading("a", 10, 100, 5))
      return { later.handlers[1].rate, later.handlers[1].load }
    end
    assert.same({ 10, 0.5 }, rates(reading("a", 12, 120, 6)))
    assert.same({ 2, 0.25 }, rates(reading("a", 12, 4, 0.5)))
    assert.same({ 0, 0 }, rates(reading("b", 12, 900, 9)))
  end)
end)
