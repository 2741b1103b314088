-- Tags: sample=7
local holt = require "holt"
local test = require "holt.test"
local waiting = require "holt.test.waiting"

local GREETER = [[
local holt = require "holt"
node, greeted = holt.node {}, {}
node:on("greet", function(text, pause)
  holt.sleep(pause or 0)
  greeted[#greeted + 1] = holt.event().origin .. ": " .. text
  print(greeted[#greeted])
end)
]]

-- Two nodes, and the script of both.
local function start()
  return test.up { script = test.write("greeter.lua", GREETER), nodes = { "ada", { name = "bob", connect = { "ada" } } } }
end

describe("nodes of a spec", function()
  it("are there by name and in order, and linked", function()
    local nodes = start()
    assert.equal(nodes.ada, nodes[1])
    assert.equal(nodes.bob, nodes[2])
    nodes.ada:emit("greet", "hello")
    nodes.bob:wait_output("ada: hello")
    assert.same({ ada = 0, bob = 1 }, nodes:eval("#greeted"))
  end)

  it("settle once all has been handled, by slow handlers too", function()
    local nodes = start()
    for i = 1, 20 do
      nodes.ada:emit("greet", tostring(i), 0.002)
    end
    nodes:settle()
    assert.equal(20, nodes.bob:eval("#greeted"))
  end)

  it("get after a cut what was emitted meanwhile", function()
    local nodes = start()
    nodes.bob:eval("assert(node:serve('ping', tostring)) assert(node:flush())")
    for _, how in ipairs { {}, { silent = true } } do
      nodes.ada:cut(nodes.bob, how)
      nodes.ada:emit("greet", "hello")
      nodes:settle() -- what is cut off is not waited for
      local asked = nodes.ada:eval("select(2, node:call('ping', 1, { timeout = 0.05 })) ~= nil") -- a later message does not pass either
      assert.same({ true, 0 }, { asked, nodes.bob:eval("#greeted") })
      nodes.ada:heal(nodes.bob)
      nodes:settle()
      assert.equal(1, nodes.bob:eval("#greeted"))
      nodes.bob:eval("greeted = {}")
    end
  end)

  it("have slow links where told", function()
    local nodes = start()
    nodes:delay(0.1)
    local began = holt.now()
    nodes.ada:emit("greet", "hello")
    nodes.bob:wait_for("#greeted == 1")
    assert.is_true(holt.now() - began >= 0.1)
  end)

  it("are killed, frozen and started again", function()
    local nodes = start()
    local address = nodes.bob:address()
    nodes.bob:kill()
    nodes.ada:emit("greet", "one")
    nodes:settle()
    nodes.bob:restart()
    assert.equal(address, nodes.bob:address())
    nodes:settle()
    assert.same({ "ada: one" }, nodes.bob:eval("greeted"))
    nodes.bob:pause()
    nodes.ada:emit("greet", "two")
    nodes:settle()
    nodes.bob:resume()
    nodes:settle()
    assert.same({ "ada: one", "ada: two" }, nodes.bob:eval("greeted"))
    assert.same({ ada = 0, bob = 0 }, nodes:stop())
  end)

  it("are started one by one, too, and may live in the process of the spec", function()
    local greeter = test.write("greeter.lua", GREETER)
    local ada = test.run(greeter)
    local bob = test.run(greeter, { name = "bob", connect = ada, options = { app_data = nil, buffer_max = 7 } })
    assert.same({ "n1", 7 }, { ada.name, bob:eval("node:settings().buffer_max.value") })
    local heard, me = {}, holt.node { name = "me", connect = bob:address() }
    me:on("greet", function(text)
      table.insert(heard, text)
    end)
    test.settle()
    ada:emit("greet", "hello")
    me:emit("greet", "hi")
    test.settle()
    assert.same({ "hello" }, heard)
    assert.same({ "me: hi" }, ada:eval("greeted"))
    bob:cut("me")
    ada:emit("greet", "you there")
    test.settle()
    assert.same({ "hello" }, heard)
  end)

  it("are found by the verbs of holt", function()
    local nodes = start()
    local status = test.holt("status", "--node", "bob")
    assert.equal(0, status:wait())
    assert.matches("bob", status:output())
    assert.equal(0, nodes.ada:holt("status"):wait())
  end)

  it("run a command that has a subcommand", function()
    local ada = test.run(test.write("member.lua", "node = require('holt').node { cluster = { members = 1 } }"))
    ada:eval("assert(node:map('stock'):set('apple', 3))")
    local put = ada:holt("queue", "put", "mail", "hello")
    assert.equal(0, put:wait(), put:output())
    assert.equal("hello", ada:eval("node:queue('mail'):pop()"))
    local get = ada:holt("get", "stock", "apple")
    assert.equal(0, get:wait(), get:output())
    assert.matches("^3%s*$", get:output())
  end)

  it("agree when a cluster of theirs has settled, whichever of them dies", function()
    local member = test.write("member.lua", ([[
      node = require("holt").node { cluster = { name = "c", members = 3, election_timeout = %g, heartbeat = 0.02 } }
    ]]):format(waiting.scaled(0.2)))
    local nodes = test.up { script = member, nodes = require("holt.topology").mesh { "a", "b", "c" } }
    nodes.a:eval("assert(node:map('stock'):set('apple', 1))")
    nodes:settle()
    assert.same({ a = 1, b = 1, c = 1 }, nodes:eval("node:map('stock'):get('apple')"))
    local leader = nodes[nodes.a:wait_for("node:leader()")]
    leader:cut()
    nodes:settle()
    local other = leader == nodes.a and nodes.b or nodes.a
    assert.not_equal(leader.name, other:eval("node:leader()"))
    other:eval("assert(node:map('stock'):set('apple', 2))")
    leader:heal()
    nodes:settle()
    assert.equal(2, leader:eval("node:map('stock'):get('apple')"))
  end)
end)

describe("a program that leaves a process behind", function()
  it("is not waited for as long as that one holds its output, and the log names it", function()
    local core, said = require "holt.core", nil
    local log = core.log
    core.log = function(_, text) said = text end
    local program = test.program { "sh", "-c", "echo one; exec 3<&0; cat <&3 & echo two", input = true }
    finally(function() core.log = log program:close_input() end)
    assert.equal(0, (program:wait()))
    assert.equal("one\ntwo", program:output())
    assert.matches("^sh has ended, and process %d+ %(cat%) still holds its output", said)
  end)
end)

describe("what is started in setup", function()
  local ada
  setup(function()
    ada = test.run(test.write("greeter.lua", GREETER), { name = "ada" })
  end)

  for i = 1, 2 do
    it("lives as long as the describe: " .. i, function()
      assert.equal("ada", ada:eval("node.name"))
    end)
  end
end)

describe("hooks of a file", function()
  it("run while the nodes of the spec are there", function()
    local program = test.holt("test", test.write("hooks_spec.lua", ([[
      local test, ada = require "holt.test", nil
      before_each(function() ada = test.run(%q, { name = "ada" }) end)
      after_each(function() print("after: " .. ada:eval("node.name")) end)
      it("passes", function() end)
      it("passes, too", function() end)]]):format(test.write("greeter.lua", GREETER))))
    assert.equal(0, (program:wait()))
    assert.matches("after: ada.*after: ada", program:output())
  end)
end)

describe("a link that is encrypted", function()
  it("is known by the process that dials", function()
    local ada = test.run(test.write("greeter.lua", GREETER), { name = "ada" })
    local bob = test.run(test.write("greeter.lua", GREETER), { name = "bob" })
    local say = ([[
      stream = assert(require("holt.core").connect(%q, 5))
      assert(stream:write("\22\3\1, then what only the other end can read"))
      return stream:read(100, %g) ~= nil]]):format(ada:address(), waiting.timeout)
    assert.is_true(bob:eval(say)) -- holt answers with its hello
    bob:cut(ada)
    assert.is_false(bob:eval(say))
  end)
end)

describe("a failure of a spec", function()
  -- What busted says about specs with this text.
  local function run(text, ...)
    local path = test.write("inner_spec.lua", ([[
      local holt, test = require "holt", require "holt.test"
      describe("inner", function()
        local nodes
        before_each(function()
          nodes = test.up { script = %q, nodes = { "ada", { name = "bob", connect = { "ada" } } } }
          nodes.ada:emit("greet", "hello")
          nodes:settle()
        end)
        %s
      end)]]):format(test.write("greeter.lua", GREETER), text))
    local program = test.holt("test", path, "--output=plainTerminal", ...)
    return program:wait(waiting.scaled(30)), program:output()
  end

  it("shows what its nodes have printed, and a spec that passes does not #slow", function()
    local code, text = run([[
      it("passes", function() end)
      it("fails", function() nodes.bob:wait_for("#greeted == 2", 0.1) end)]], "--repeat=2")
    assert.equal(1, code)
    assert.matches("inner_spec.lua:%d+: node bob: waited 0.1 s for: #greeted == 2; #greeted is 1", text)
    local _, count = text:gsub("bob printed:\n  ada: hello", "")
    assert.equal(2, count) -- once in each run
    assert.matches("1 success / 0 failures / 1 error", text)
  end)

  it("shows it also when before_each fails", function()
    local _, text = run([[
      before_each(function() error("not prepared") end)
      it("never runs", function() end)]])
    assert.matches("not prepared.*bob printed:\n  ada: hello", text)
  end)

  it("names what was left behind #slow", function()
    local file = test.write("left.txt", "")
    local code, text = run(([[
      it("leaves", function()
        holt.every(1, function() end)
        holt.go(function() holt.sleep(100) end)
        left = io.open(%q)
        require("holt.core").spawn { "sleep", "100", die_with_parent = true }
        listener = require("holt.core").listen("127.0.0.1:0")
      end)]]):format(file))
    assert.equal(1, code)
    assert.matches("inner_spec.lua:%d+: this spec left behind:", text)
    assert.matches("the file " .. file, text, 1, true)
    assert.matches("the process %d+: sleep 100", text)
    assert.matches("the socket 127.0.0.1:%d+", text)
    assert.matches("the task of %S+/inner_spec.lua:%d+", text)
    assert.matches("the timer of %S+/inner_spec.lua:%d+", text)
  end)

  it("says what is wrong in a call of the kit", function()
    local greeter = test.write("greeter.lua", GREETER)
    local nodes = start()
    for message, f in pairs {
      ["there is no node 'bop', did you mean 'bob'"] = function() return nodes.bop end,
      ["there is no script none.lua"] = function() test.run("none.lua") end,
      ["a node called 'ada' runs already"] = function() test.run(greeter, { name = "ada" }) end,
      ["unknown option 'nmae'"] = function() test.run(greeter, { nmae = "x" }) end,
      ["node 'a' connects to 'b'"] = function() test.up { script = greeter, nodes = { { name = "a", connect = { "b" } } } } end,
      ["eval in node ada: eval:1: no water"] = function() nodes.ada:eval("error('no water')") end,
      ["node x ended with exit code 0 before it was ready"] = function() test.run(test.write("x.lua", ""), { name = "x" }) end,
      ["ada: waited 0.05 s for the output \"thunder\""] = function() nodes.ada:wait_output("thunder", 0.05) end,
      ["waited 0.05 s until pigs fly"] = function() test.wait_until("pigs fly", function() end, 0.05) end,
    } do
      local ok, problem = pcall(f)
      assert.is_false(ok)
      assert.matches(message, tostring(problem), 1, true)
      assert.matches("kit_spec.lua:%d+: ", tostring(problem))
    end
  end)
end)

describe("holt test", function()
  it("says what to install where busted is missing", function()
    local copy = test.folder() .. "/holt" -- It has no rocks beside it.
    assert.equal(0, (test.program { "cp", test.executable, copy }:wait()))
    local program = test.program { copy, "test", "spec", env = { LUA_PATH = "/none/?.lua", LUA_PATH_5_4 = false } }
    assert.equal(2, (program:wait()))
    assert.matches("apt-get install lua-busted", program:output(), 1, true)
    program = test.program { "/usr/bin/env", "PATH=" .. test.folder() .. "/bin", require("holt.test.program").holt, "test" }
    assert.equal(2, (program:wait()))
    assert.matches("apt-get install lua5.4 lua-busted", program:output(), 1, true)
  end)

  it("passes options on, and says which path is wrong", function()
    local path = test.write("some_spec.lua", [[
      it("one, with spaces; $HOME", function() print("RAN one") end)
      it("two", function() print("RAN two") end)]])
    local program = test.holt("test", path, "--filter", "spaces; $HOME", "--repeat=2", "--shuffle")
    assert.equal(0, (program:wait()))
    assert.matches("RAN one.*RAN one", program:output())
    assert.not_matches("RAN two", program:output())
    program = test.holt("test", "nowhere")
    assert.equal(2, (program:wait()))
    assert.matches("there is no file or folder nowhere", program:output())
  end)
end)

describe("holt test that is interrupted", function()
  it("ends at once, and leaves no files", function()
    local program = test.holt("test", test.write("long_spec.lua", [[
      local test = require "holt.test"
      it("waits for ever", function()
        print("folder " .. test.folder())
        io.stdout:flush()
        test.wait_until("pigs fly", function() end, 1000)
      end)
      it("comes next", function() print("went on") end)]]))
    local folder = program:wait_output("folder (%S+)")
    assert.equal(1, (program:stop("INT")))
    assert.is_nil(io.open(folder))
    assert.not_matches("went on", program:output())
  end)
end)

describe("holt new", function()
  it("makes a project whose specs pass, and overwrites nothing", function()
    local program = test.holt { "new", "shop", directory = test.folder() }
    assert.equal(0, (program:wait()), program:output())
    local folder = test.folder() .. "/shop"
    program = test.holt { "test", directory = folder }
    assert.equal(0, (program:wait(waiting.scaled(30))), program:output())
    assert.matches("1 success / 0 failures / 0 errors", program:output())
    test.write("shop/node.lua", "-- mine")
    os.remove(folder .. "/README.md")
    program = test.holt { "new", folder }
    assert.equal(1, (program:wait()))
    assert.matches("shop/node.lua exists already, and nothing was written", program:output())
    assert.is_nil(io.open(folder .. "/README.md"))
  end)
end)

describe("test.start", function()
  it("runs a text as a node, which others dial directly, and counts its links", function()
    local b = test.start { name = "b", script = "node = require('holt').node {} word = arg[1]", args = { "plum" } }
    local a = test.start { name = "a", connect = { b }, listen = false }
    a:wait_links(1)
    assert.equal("plum", b:eval "word")
    assert.same({ b:address() }, b:status().listen)
    assert.same({}, a:status().listen)
    b:kill()
    a:wait_links(0)
    assert.error_matches(function() a:wait_links(2, 0.05) end, "node a: waited 0.05 s for 2 links; it has 0", 1, true)
  end)

  it("refuses what would do nothing", function()
    local b = test.start { name = "b" }
    assert.error_matches(function() test.start { name = "a", connect = b } end, "connect is a list")
    assert.error_matches(function() b:cut() end, "node b has direct links")
    assert.error_matches(function() test.group { b }:delay(1) end, "node b has direct links")
    assert.error_matches(function() test.group { b }:output() end, "'output' is a method of one node")
  end)

  it("asks for a name", function()
    assert.error_matches(function() test.start "node.lua" end, "expected a table with a name")
  end)

  it("runs what test.executable names", function()
    local before = test.executable
    finally(function() test.executable = before end)
    test.executable = test.write("other", ('#!/bin/sh\necho "another release"\nexec "%s" "$@"\n'):format(before))
    assert.equal(0, (test.program { "chmod", "+x", test.executable }:wait()))
    test.start { name = "a" }:wait_output("another release")
  end)

  it("is ended by test.stop_all, with its folder", function()
    local a = test.start { name = "a" }
    test.stop_all()
    assert.is_false(a:is_running())
    assert.is_nil(io.open(a.script))
  end)
end)

describe("a program", function()
  it("gets a terminal of its own, on which the spec types", function()
    local shell = test.program { "sh", "-c", 'test -t 0 && read -r word && echo "$word, $0"', "it's so", terminal = true }
    shell:write("typed\n")
    assert.equal(0, (shell:wait()))
    assert.matches("typed, it's so", shell:output(), 1, true)
  end)

  it("takes numbers as arguments and variables", function()
    assert.equal("7 8", test.program { "sh", "-c", 'echo "$0 $N"', 7, env = { N = 8 } }:wait_output("%d %d"))
  end)

  describe("that `setup` has started", function()
    local wrapper
    setup(function() wrapper = test.program { "sh", "-c", "read -r _; exec cat", input = true } end)

    it("is no leftover of the spec during which it calls exec", function()
      wrapper:write("go\nechoed\n")
      wrapper:wait_output("echoed")
    end)
  end)

  it("in plain Lua finds holt", function()
    local path = package.path
    finally(function() package.path = path end)
    package.path = "/nowhere/?.lua" -- as under `holt test`, where the C module carries the others
    assert.equal("[1,2]", test.lua("print(require('holt.json').encode({ 1, 2 }))"):wait_output("%b[]"))
  end)
end)

describe("test.wait_until without a name", function()
  it("returns the value, or fails with what the spec describes", function()
    assert.equal(7, test.wait_until(function() return 7 end))
    assert.error_matches(function() test.wait_until(function() end, 0.01) end, "waited 0.01 s in vain", 1, true)
    assert.error_matches(function() test.wait_until(function() end, 0.01, function() return "saw 3" end) end, "saw 3")
  end)
end)

describe("lua/holt/types/test.lua", function()
  -- What only the kit itself calls.
  local IS_INTERNAL = { ask_member = true, ended = true, handler_records = true, relaunch = true, request = true, wait_start = true }

  it("describes each function of the kit, and no other", function()
    local file <close> = assert(io.open("lua/holt/types/test.lua"))
    local described, there = {}, {}
    for _, item in ipairs((require("scripts.manual.annotations").read(file:read("a"), "test.lua"))) do
      if item.kind == "function" then
        described[item.receiver .. "." .. item.name] = true
      end
    end
    for receiver, functions in pairs({
      test = test,
      Program = require("holt.test.program").Program,
      Node = require("holt.test.node").Node,
      Group = require("holt.test.group").Group,
      TestTraces = require("holt.test.traces").Traces,
    }) do
      for name, value in pairs(functions) do
        if (type(value) == "function" or value == test.sim) and not name:find("^__") and not IS_INTERNAL[name] then
          there[receiver .. "." .. name] = true
        end
      end
    end
    assert.same(there, described)
  end)
end)

describe("docs/use/testing.md", function()
  it("has specs that pass in a new project, whose own spec comes first #slow", function()
    assert.equal(0, (test.holt { "new", "greetings", directory = test.folder() }:wait()))
    local folder, count, first = test.folder() .. "/greetings", 0, nil
    local file <close> = assert(io.open("docs/use/testing.md"))
    for text in file:read("a"):gmatch("```lua\n(.-)```") do
      first, count = first or text, count + 1
      test.write(("greetings/spec/doc%d_spec.lua"):format(count), text)
    end
    local own <close> = assert(io.open(folder .. "/spec/node_spec.lua"))
    assert.equal(own:read("a"), first)
    local program = test.holt { "test", directory = folder }
    assert.equal(0, (program:wait(waiting.scaled(60))))
    assert.matches(count + 1 .. " successes", program:output())
  end)
end)

describe("a program that a signal has ended", function()
  it("has the exit code that a shell gives, so that a crash is no success", function()
    assert.same({ 137, "SIGKILL" }, { test.program({ "sh", "-c", "kill -KILL $$" }):wait() })
  end)
end)
