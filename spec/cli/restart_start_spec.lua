--- `holt restart`: how long it waits for a new script, and which program it runs.
local launcher = require("spec.helper.launcher")
local lists = require("holt.util.lists")
local shell = require("holt.test.folder").shell
local test = require("holt.test")

local eval, holt, pid = launcher.eval, launcher.holt, launcher.pid

local SHORT_START = "start_timeout = 0.05"
local LATE_ERROR = "holt.sleep(1) error 'planted'"
local ENDLESS = "while true do holt.sleep(1) end"

local function deploy(script)
  test.write("node.lua", 'holt = require "holt"\nnode = holt.node {}\n' .. script)
end

local function count(output, pattern)
  return #lists.matches(output, pattern)
end

local function kill(up, name)
  launcher.signal("KILL", pid(name))
  up:wait_output(name .. " | was ended by SIGKILL")
end

describe("holt restart with a top level that outlasts start_timeout", function()
  it("ends at the first node if the script raises, and again when the command is repeated", function()
    launcher.up("", "'a', 'b'", SHORT_START)
    local other = pid("b")
    deploy(LATE_ERROR)
    for _ = 1, 2 do
      local code, output = holt("restart", "--all")
      assert.equal(1, code, output)
      assert.matches("a | [^\n]*planted.*not restarted: b", output)
      assert.not_matches("is ready", output)
    end
    assert.equal(other, pid("b"))
  end)

  it("goes on as soon as the script calls holt.started()", function()
    launcher.up("", "'a'", SHORT_START)
    deploy("holt.sleep(0.5) has_slept = true holt.started() " .. ENDLESS)
    local code, output = holt("restart", "a")
    assert.equal(0, code, output)
    assert.not_matches("warning", output)
    assert.is_true(eval("a", "has_slept"))
  end)

  it("does not wait for a script that has never finished its start", function()
    launcher.up(ENDLESS, "'a'", SHORT_START)
    deploy(ENDLESS .. " -- edited")
    local code, output = holt("restart", "a")
    assert.equal(0, code, output)
    assert.not_matches("warning", output)
  end)

  it("warns once of a script that has become endless, and waits again for other files #slow", function()
    launcher.up("", "'a', 'b'", SHORT_START)
    deploy(ENDLESS)
    for _, warnings in ipairs({ 1, 0 }) do
      local code, output = holt("restart", "--all", "--timeout=3")
      assert.equal(0, code, output)
      assert.equal(warnings, count(output, "warning"))
    end
    deploy(LATE_ERROR)
    assert.equal(1, (holt("restart", "--all")))
  end)

  it("waits again for files that have raised an error after the timeout #slow", function()
    local up = launcher.up("", "'a', 'b'", SHORT_START)
    deploy("holt.sleep(6) error 'planted'")
    assert.equal(0, (holt("restart", "a", "--timeout=4")))
    up:wait_output("a | ended with exit code 1")
    assert.matches("not restarted: b", (select(2, holt("restart", "--all"))))
  end)

  it("waits again for files that have finished a start after the timeout #slow", function()
    launcher.up("", "'a', 'b'", SHORT_START)
    deploy("holt.sleep(6) has_slept = true assert(not io.open('broken'))")
    assert.equal(0, (holt("restart", "a", "--timeout=4")))
    test.wait_until("a has started", function() return eval("a", "has_slept == true") end)
    test.write("broken", "")
    assert.matches("not restarted: b", (select(2, holt("restart", "--all"))))
  end)

  it("fails when a node that it has restarted before ends #slow", function()
    launcher.up("", "'a', 'b'", SHORT_START)
    deploy("if node.name == 'a' then holt.after(2, function() holt.exit(1) end) else holt.sleep(30) end")
    local code, output = holt("restart", "--all")
    assert.equal(1, code, output)
    assert.matches("a ended with exit code 1", output)
  end)

  it("does not wait for the top level of a script that has not opened its node #slow", function()
    launcher.up("", "'a'")
    test.write("node.lua", "require('holt').every(10, function() end)")
    local code, output = holt("restart", "a", "--timeout=40")
    assert.equal(0, code, output)
    assert.not_matches("warning", output)
  end)

  it("starts all nodes that are down before it waits, since their top levels may need each other #slow", function()
    local options = SHORT_START .. ", data = 'data/{name}', cluster = { members = 5 }"
    local up = launcher.up("assert(node:ready(20))", "'a', 'b', 'c', 'd', 'e'", options)
    assert.equal(0, (holt("restart", "--all")))
    for _, name in ipairs({ "a", "b", "c", "d" }) do
      kill(up, name)
    end
    local code, output = holt("restart", "a", "b", "c", "d")
    assert.equal(0, code, output)
    assert.not_matches("warning", output)
  end)
end)

describe("holt up, started through a symbolic link", function()
  it("restarts a node with the link's new target, and a crashed one with its program while that exists #slow", function()
    local function run(commands)
      shell(("cd '%s' && %s"):format(test.folder(), commands))
    end
    local function release_of(name)
      return eval(name, "arg[-2]"):match("(%a+)/holt$")
    end
    launcher.write("", "'a', 'b', 'c'")
    run(("mkdir old new && cp '%s' old/holt && cp old/holt new && ln -s old/holt holt"):format(test.executable))
    local env = { HOLT_SOCKETS = test.folder() .. "/s" }
    local up = test.program({ directory = test.folder(), env = env, "sh", "-c", "exec ./holt up --restart=always" })
    up:wait_output("nodes are ready")
    run("ln -sfn new/holt holt")
    assert.equal(0, (holt("restart", "a")))
    assert.equal("new", release_of("a"))
    kill(up, "b")
    up:wait_output("b | ready again")
    assert.equal("old", release_of("b"))
    run("rm -r old")
    kill(up, "c")
    up:wait_output("c | ready again")
    assert.equal("new", release_of("c"))
    assert.equal(0, (holt("restart", "b")))
    run("ln -sfn mistyped holt")
    assert.matches("leads to no file", (select(2, holt("restart", "b"))))
  end)
end)
