-- holt repl: a prompt in a running node, at a terminal and from a pipe; and holt.show, which it shows values with.
-- Tags: sample=3
local nodes = require("holt.test")
local show = require("holt.util.show")

describe("holt repl", function()
  local node

  before_each(function()
    node = nodes.start({ name = "n1", script = [[
      local holt = require("holt")
      local hidden = holt.node { cluster = { members = 1 } }
      assert(hidden:ready(600))
      hidden:map("stock"):insert("apples", 10)
      hidden:serve("price", function() end)
      global = { inner = { value = 7 } }
      function wait(seconds) started = true holt.sleep(seconds) return "waited" end
      function raise() error("from the script") end
    ]] })
    node:wait_for("wait")
  end)

  describe("at a terminal", function()
    local program

    local function open()
      program = nodes.holt({ terminal = true, env = { HOME = nodes.folder(), NO_COLOR = "1" }, "repl", "--control", node.control })
      program:wait_output("Lua inside n1")
    end

    local function type_in(keys)
      program.process.stdin:write(keys)
    end

    -- Wait for a line of output: what is printed takes the place of the prompt.
    local function shows(pattern)
      return program:wait_output("\27%[J" .. pattern)
    end

    local function leave()
      type_in("\4")
      local code = program:wait()
      program.process.stdin:close()
      return code
    end

    before_each(open)

    it("shows values, keeps locals, and takes a chunk of several lines", function()
      type_in("node.name\r")
      shows('"n1"')
      type_in("local x = 6\r")
      type_in("for i = 1, 2 do\r\rprint('line ' .. i * x)\rend\r")
      shows("line 6.*\nline 12")
      type_in("1 +\r2 * x\r")
      shows("13")
      type_in("print(raise())\r")
      program:wait_output("n1.lua:%d+: from the script.*in function 'raise'")
      type_in("local a\rlocal b = a.x\r")
      program:wait_output("attempt to index a nil value")
      assert.same(0, leave())
    end)

    it("answers help, and leaves by exit, where these are no names of the script", function()
      type_in("help\r")
      program:wait_output("Lua runs inside the node.*Ctrl%-D or exit leaves")
      type_in("exit = 5\rexit\r")
      shows("5")
      type_in("exit = nil\rexit\r")
      assert.same(0, (program:wait()))
      program.process.stdin:close()
    end)

    it("completes fields, methods, shared objects and subjects", function()
      type_in("=glo\t.inn\t.v\t\r")
      shows("7")
      type_in('node:map("st\t):get("apples")\r')
      shows("10")
      type_in('node:call("pr\t, nil, { timeout = 3 }) == nil\r')
      shows("true")
      type_in("node:m\t")
      program:wait_output("\nmap%( +members%(")
      type_in("\21")
      assert.same(0, leave())
    end)

    it("Ctrl-C ends a call that waits, and code that holds the node", function()
      type_in("function tick() print('tick') end wait(1000)\r")
      node:wait_for("started")
      nodes.wait_until(function()
        node:eval("tick()")
        return program:output():find("waiting; Ctrl-C", 1, true)
      end)
      type_in("\3")
      program:wait_output("interrupted")
      type_in("print('be' .. 'gun') holt.sleep(0) while true do end\r")
      program:wait_output("begun")
      type_in("\3")
      program:wait_output("interrupted.*interrupted")
      type_in("6 * 7\r")
      shows("42")
      assert.same(0, leave())
    end)

    it("prints what a handler gets that was made at the prompt, while a line is typed", function()
      type_in('node:on("greet", print)\r')
      program:wait_output("holt.node %(n1%)")
      local other = nodes.start({ name = "n2", connect = { node } })
      other:wait_links(1)
      type_in("6 *")
      other:eval("node:emit('greet', 'hello there')")
      program:wait_output("hello there")
      type_in(" 7\r")
      shows("42")
      assert.same(0, leave())
    end)

    it("takes pasted lines as one chunk, in which no key is a command", function()
      type_in("\27[200~local function f(x)\n\tlocal y = x\n\n\treturn y * 2 -- \1\4\nend\nprint('twice ' .. f(21))\n\27[201~")
      shows("twice 42")
      type_in("\27[200~f(\27[201~4)\r")
      shows("8")
      assert.same(0, leave())
    end)

    it("tells that the node has ended, and goes on when it is there again", function()
      node:kill()
      program:wait_output("n1 has ended")
      type_in("node.name\r")
      program:wait_output("n1 is not there")
      node:restart()
      node:wait_for("wait")
      program:wait_output("n1 is back")
      type_in("global.inner.value\r")
      shows("7")
      assert.same(0, leave())
    end)

    it("keeps its history for the next one, for this user alone", function()
      type_in("'kept ' .. 'line'\r")
      program:wait_output('"kept line"')
      leave()
      local pipe <close> = assert(io.popen("stat -c %a " .. nodes.folder() .. "/.holt_history"))
      assert.same("600", pipe:read("l"))
      open()
      type_in("\27[A\r")
      program:wait_output('"kept line"')
      assert.same(0, leave())
    end)
  end)

  describe("from a pipe", function()
    local function run(input)
      local program = nodes.holt({ input = true, "repl", "--control", node.control })
      program.process.stdin:write(input)
      program.process.stdin:close()
      local code = program:wait()
      return code, program:output("stdout"), program:output("stderr")
    end

    it("runs each chunk and prints values, without a prompt", function()
      assert.same({ 0, "n1\n14\n{ 1, 2 }\nhi", "" }, { run("=node.name\nlocal m = 7\nm * 2\n{\n1, 2 }\nprint('hi')") })
    end)

    it("tells that a name may be a local of the script", function()
      local _, _, err = run("hidden:map('stock')")
      assert.equal("holt: stdin:1: attempt to index a nil value (global 'hidden'); no global is called 'hidden', "
        .. "and locals of the script are not visible here", err)
    end)

    it("ends at the first error, with its line in the input", function()
      local code, out, err = run("1\n\nfunction f()\n  local x = nil\n  x()\nend\nf()\n2\n")
      assert.same({ 1, "1" }, { code, out })
      assert.matches("stdin:5: attempt to call a nil value", err)
      code, out, err = run("for i = 1, 2 do\n")
      assert.same({ 1, "" }, { code, out })
      assert.matches("'end' expected", err)
    end)
  end)
end)

describe("holt.show", function()
  it("writes a table on one line if it fits, else an item a line, in the order of keys", function()
    local value = { 1, 2, b = "x", a = { deep = true } }
    assert.same('{ 1, 2, a = { deep = true }, b = "x" }', show.text(value))
    assert.same('{\n  1, 2,\n  a = { deep = true },\n  b = "x"\n}', show.text(value, { width = 24 }))
  end)

  it("names cycles, and cuts what is long", function()
    local value = { list = {} }
    value.list.up = value
    assert.same("{ list = { up = (top again) } }", show.text(value))
    local long = {}
    for i = 1, 1000 do
      long[i] = i
    end
    assert.matches("^{ 1, 2, .* 40, … 960 more }$", show.text(long))
    assert.same('{ "' .. ("ü"):rep(100) .. '"… 100 more bytes }', show.text({ ("ü"):rep(150) }))
  end)

  it("leaves nothing in a text that a terminal obeys, but colours", function()
    assert.same([["\027[2J\n\xff"]], show.text("\27[2J\n\255"))
    assert.same("\27[31mred\27[0m\\27[2J\\1[5m\n\\u{9b}", show.harmless("\27[31mred\27[0m\27[2J\1[5m\n\xC2\x9B"))
  end)

  it("lets no colour hide text, or last beyond its text", function()
    for given, shown in pairs({
      ["a\27[8mb"] = "ab",
      ["\27[1;08;31ma\n"] = "\27[1;31ma\27[0m\n",
      ["\27[38;5;8;8;48;2;8;8;8ma\27[m"] = "\27[38;5;8;48;2;8;8;8ma\27[m",
      ["\27[1;38;38;5;8ma"] = "\27[1ma\27[0m",
      ["\27[\27[8m8ma"] = "\\27[8ma",
    }) do
      assert.equal(shown, show.harmless(given))
    end
  end)

  it("shows what raises in its own metamethods", function()
    local value = setmetatable({}, { __tostring = error, __index = error, __len = error, __pairs = error })
    assert.same("{ a table whose __tostring raises }", show.text({ value }))
  end)
end)
