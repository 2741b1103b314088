-- holt eval, emit, call and watch: through a running node.
-- Tags: sample=3
local core = require("holt.core")
local emit = require("holt.cli.emit")
local json = require("holt.json")
local nodes = require("holt.test")
local term = require("holt.cli.lib.term")

describe("the shell", function()
  local a, b

  before_each(function()
    a = nodes.start({ name = "a", script = [[
      local holt = require("holt")
      node = holt.node { cluster = { members = 1 } }
      assert(node:ready(600))
      stock = node:map("stock")
      stock:insert("apples", 10)
      function wait() waits = true holt.sleep(1000) end
    ]] })
    a:wait_for("wait")
  end)

  -- A second node, which serves and listens.
  local function start_b()
    b = nodes.start({ name = "b", connect = { a }, script = [[
      local holt = require("holt")
      node = holt.node {}
      got = {}
      node:on("order.*", function(...) got[#got + 1] = table.pack(...) end)
      node:serve("add", function(list) return list[1] + list[2] end)
      node:serve("echo", function(value) return value end)
      node:serve("fail", function() error("no such thing") end)
      node:serve("decline", function(reason) return nil, reason end)
      node:serve("sleep", function() holt.sleep(1000) end)
    ]] })
    b:wait_links(1)
  end

  local function run(verb, ...)
    local program = nodes.holt(verb, "--control", a.control, ...)
    local code = program:wait()
    return code, program:output("stdout"), program:output("stderr")
  end

  describe("eval", function()
    it("prints values and what the code prints", function()
      assert.same({ 0, "a", "" }, { run("eval", "node.name") })
      assert.same({ 0, "hi\t1", "" }, { run("eval", "for i = 1, 1 do print('hi', i) end") })
      local code = "(function() print('hi') return { x = { 1, holt.null } }, nil end)()"
      assert.same({ 0, '{"x":[1,null]}\nnull', "hi" }, { run("eval", "--json", code) })
    end)

    it("tells errors, also those that are returned, by its exit code", function()
      local code, out, err = run("eval", "error('no')")
      assert.same({ 1, "", "holt: eval:1: no" }, { code, out, err })
      code, out, err = run("eval", "node:call('nobody')")
      assert.same({ 7, "" }, { code, out })
      assert.matches("no_responder", err)
      assert.same({ 4, "", "holt: canceled after 2 s [timeout]" }, { run("eval", "--timeout", "2", "while true do end") })
    end)

    it("exits with 1 for nil and a string, and still prints both", function()
      local said = "holt: the code returned an error: no stock"
      assert.same({ 1, "nil\nno stock", said }, { run("eval", "nil, 'no stock'") })
      assert.same({ 1, 'null\n"no stock"', said }, { run("eval", "--json", "nil, 'no stock'") })
      for _, code in ipairs({ "nil", "nil, 3", "false, 'taken'", "1, 'apple'" }) do
        assert.equal(0, (run("eval", code)), code)
      end
    end)

    it("ends in time though the node is too busy to cancel it", function()
      local code, _, err = run("eval", "--timeout", "2", "os.execute('kill -STOP $PPID')")
      assert.same({ 6, "holt: not canceled yet: the node is busy or paused [timeout]" }, { code, err })
      a:resume()
    end)

    it("that is killed does not go on in the node", function()
      local program = nodes.holt("eval", "--control", a.control, "(function() local x <close> = setmetatable({}, "
        .. "{ __close = function() ended = true end }) wait() end)()")
      a:wait_for("waits")
      program:kill()
      a:wait_for("ended")
    end)

    it("is within the node that was asked, where a process has several", function()
      local code = "other = other or holt.node { name = 'other' }"
      assert.same(0, (run("eval", code)))
      assert.same({ 0, "a", "" }, { run("eval", "node.name") })
      a:eval("other:close()")
    end)
  end)

  it("emits values as they are written, and says when there is nobody to hear them", function()
    local code, out, err = run("emit", "order.new", "apple")
    assert.same({ 1, "" }, { code, out })
    assert.matches("node a has no peer.*%[no_peer%]", err)
    start_b()
    assert.same({ 0, "", "" }, { run("emit", "order.new", "apple", "3", '{"x":[1]}', "null", "true") })
    b:wait_for("got[1]")
    assert.same({ "apple", 3, { x = { 1 } } }, { b:eval("got[1][1], got[1][2], got[1][3]") })
    assert.same({ 5, true }, { b:eval("got[1].n, got[1][5]") })
    assert.same({ 0, "", "" }, { run("emit", "--text", "order.new", "3") })
    assert.same("3", b:wait_for("got[2] and got[2][1]"))
    assert.matches("empty word", (select(3, run("emit", "order..new"))))
  end)

  it("without a running node says that one is needed", function()
    local program = nodes.holt("emit", "--control", nodes.folder() .. "/nowhere.sock", "a.b")
    assert.same(1, (program:wait()))
    assert.matches("no node answers at .*; is it started%?", program:output("stderr"))
    local said
    local stubs = { -- in this process, so that only nodes of this spec are found
      stub(core, "control_find", {}),
      stub(os, "getenv"),
      stub(term, "say", function(format, ...)
        said = format:format(...)
      end),
    }
    local code = emit.run({}, { "a.b" })
    for _, one in ipairs(stubs) do
      one:revert()
    end
    assert.same(2, code)
    assert.matches("none of your nodes was found running here.*`holt run` starts one$", said)
  end)

  it("calls, and tells by its exit code why there is no answer", function()
    nodes.expect_error("no such thing")
    start_b()
    a:wait_for("node:call('echo', 1)")
    assert.same({ 0, "3", "" }, { run("call", "add", "1", "2") })
    assert.same({ 0, "a text", "" }, { run("call", "echo", "a text") })
    assert.same({ 0, '{"x":1}', "" }, { run("call", "echo", '{"x":1}') })
    assert.same({ 0, '"3"', "" }, { run("call", "echo", "--text", "--json", "3") })
    assert.same({ 1, "null\nno card", "holt: the handler of 'decline' returned an error: no card" }, { run("call", "decline", "no card") })
    assert.same({ 0, "null\n3", "" }, { run("call", "decline", "3") })
    assert.same(7, (run("call", "nobody")))
    assert.same(4, (run("call", "sleep", "--timeout", "0.1")))
    local code, _, err = run("call", "fail")
    assert.same(1, code)
    assert.matches("no such thing", err)
  end)

  it("lets no answer control the terminal, but for colours", function()
    start_b()
    a:wait_for("node:call('echo', 1)")
    local answer = "a\27]0;title\7 \27[31mred\27[0m\r\nb\27[2J"
    local function shown(...)
      local program = nodes.holt({ terminal = true, ... })
      assert.same(0, (program:wait()))
      return (program:output("stdout"):gsub("\r", "")) -- of the terminal
    end
    assert.same("a\\27]0;title\\7 \27[31mred\27[0m\nb\\27[2J", shown("call", "--control", a.control, "--text", "echo", answer))
    a:eval(("node:map('stock'):set('evil', %q)"):format(answer))
    assert.same("a\\27]0;title\\7 \27[31mred\27[0m\nb\\27[2J", shown("get", "--control", a.control, "stock", "evil"))
    assert.same({ 0, answer, "" }, { run("get", "stock", "evil") }) -- for a program it stays as it is
    a:eval("node:map('visitors'):set('eve\\27[31m\\nadmin', true)")
    assert.same("eve\\27[31m\\nadmin", shown("keys", "--control", a.control, "visitors"))
    assert.same({ 0, "eve\27[31m\nadmin", "" }, { run("keys", "visitors") })
  end)

  describe("watches", function()
    local function watch(...)
      local program = nodes.holt("watch", "--control", a.control, ...)
      program:wait_output("watching")
      return program
    end

    it("events of others and of the node itself, and leaves the node as it was", function()
      start_b()
      local subscriptions = a:eval("node:status().limits.subscriptions.used")
      local program = watch("greet.*", "--limit", "2")
      b:eval("node:emit('greet.a', 'hi', { 1 })")
      program:wait_output('greet.a from b: "hi", { 1 }')
      assert.is_true(a:eval("rawget(node, 'emit') == nil and node:emit('other') and node:emit('greet.b')"))
      assert.same(0, (program:wait()))
      assert.matches("\ngreet.b from a$", program:output("stdout"))
      a:wait_for("node:status().limits.subscriptions.used == " .. subscriptions)
    end)

    it("changes of an object, and events of its name when asked to", function()
      local program = watch("stock", "--limit", "3")
      a:eval("stock:set('apples', 9), stock:insert('pears', { 1 }), stock:remove('pears')")
      assert.same(0, (program:wait()))
      assert.same('update "apples" = 9 (was 10)\ninsert "pears" = { 1 }\nremove "pears" (was { 1 })', program:output("stdout"))
      program = watch("stock", "--json")
      a:eval("stock:set('apples', 8)")
      program:wait_output("{")
      assert.same({ change = "update", key = "apples", old = 9, value = 8 }, json.decode(program:output("stdout")))
      assert.same(0, program:stop("INT"))
      program = watch("stock", "--events", "--json", "--limit", "1")
      a:eval("node:emit('stock', 1)")
      assert.same(0, (program:wait()))
      assert.same({ subject = "stock", origin = "a", args = { 1 } }, json.decode(program:output("stdout")))
    end)

    it("nothing that cannot be a pattern, and ends with the node", function()
      local code, _, err = run("watch", "a..b")
      assert.same(1, code)
      assert.matches("empty word", err)
      local program = watch(">")
      a:kill()
      assert.same(1, (program:wait()))
      assert.matches("the node has ended", program:output("stderr"))
    end)
  end)
end)
