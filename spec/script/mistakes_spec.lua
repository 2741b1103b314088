-- What a newcomer does wrong in the first hour, and the exact words that answer it. More in bad_input_spec.
-- Tags: sample=4
local nodes = require("holt.test")

describe("a newcomer is told what to do about", function()
  -- Run a script that ends by itself: the exit code, and what it said without times, folders and the names that nodes drew.
  local function run(script, ...)
    local path = nodes.write("s.lua", 'local holt = require "holt"\n' .. script)
    local program = nodes.holt("run", path, "--control=none", ...)
    local code = program:wait()
    local said = program:output("stderr"):gsub(path:gsub("%p", "%%%0"), "s.lua")
    said = said:gsub("[^\n]* has held the loop for [^\n]*\n", "") -- on a busy machine
    return { code, (said:gsub("%d+%-%d+%-%d+T%S+ ", ""):gsub("node%-%x+", "NODE"):gsub("127%.0%.0%.1:%d+", "PLACE")) }
  end

  for what, case in pairs({
    ["a method called with a dot"] = {
      'holt.node {}.emit("x")',
      "node:emit: call it with a colon, on a node; got string",
    },
    ["a function of holt called with a colon"] = {
      "holt:node {}",
      "holt.node: call it with a dot, not with a colon: holt.node { … }",
    },
    ["a timer made with a colon"] = {
      "holt:every(1, print)",
      "holt.every: call it with a dot, not with a colon: holt.every(seconds, f)",
    },
    ["a pause made with a colon"] = {
      "holt:sleep(1)",
      "calling 'sleep' on bad self (number expected, got table); call it with a dot: holt.sleep(…)",
    },
    ["a method that does not exist"] = {
      'local node = holt.node {} node:emitt("x")',
      "attempt to call a nil value (method 'emitt'); did you mean node:emit?",
    },
    ["a method of a shared object that does not exist"] = {
      'local node = holt.node { cluster = { members = 1 } } node:map("stock"):insrt("x", 1)',
      "attempt to call a nil value (method 'insrt'); did you mean map:insert?",
    },
    ["a function of holt that does not exist"] = {
      "holt.evry(1, print)",
      "attempt to call a nil value (field 'evry'); did you mean holt.every?",
    },
    ["a method of a node taken for one of holt"] = {
      'local node = holt.node {} holt.emit("x")',
      "attempt to call a nil value (field 'emit'); a node does that: node:emit(…)",
    },
    ["a method without its node"] = {
      'local node = holt.node {} emit("x")',
      "attempt to call a nil value (global 'emit'); a node does that: node:emit(…)",
    },
    ["a function of holt without holt"] = {
      "sleep(1)",
      "attempt to call a nil value (global 'sleep'); write holt.sleep(…)",
    },
    ["a node that was never made"] = {
      'local node = holt.node node:on("x", print)',
      "attempt to index a function value (local 'node'); holt.node makes a node when it is called: holt.node {}",
    },
    ["a handler that is called in place of given"] = {
      'holt.node {}:on("x", print())',
      "node:on: the handler must be a function, got nil; write function(…) … end there, or the name of one without brackets",
    },
    ["several values for one request"] = {
      'holt.node {}:call("add", 1, 2)',
      "node:call: takes a subject, one request and a table of options; put several values into one table",
    },
    ["a port that is a number"] = {
      "holt.node { listen = 7001 }",
      "holt.node: option 'listen' must be a string or a list of strings, but it is 7001; write for example listen = \":7001\"",
    },
    ["a subject with a wildcard"] = {
      'holt.node {}:emit("greet.*")',
      "node:emit: the subject 'greet.*' has a wildcard; wildcards are for patterns, and an event needs one subject",
    },
    ["a shared object without a cluster"] = {
      'holt.node {}:map("stock")',
      "node:map: this node is in no cluster; give holt.node { cluster = { … } }",
    },
  }) do
    it(what, function()
      assert.same({ 1, "holt: the script raised an error: s.lua:2: " .. case[2] }, run(case[1]))
    end)
  end

  it("flags for a cluster whose option is in a topology file", function()
    local said = run('holt.node {}:map("stock")', "--cluster=shop", "--join-only")[2]
    assert.matches("this node is in no cluster; .* start it with %-%-topology FILE %-%-name NAME", said)
  end)

  it("a script that forgets to require holt", function()
    local path = nodes.write("s.lua", "holt.node {}")
    local program = nodes.holt("run", path)
    assert.equal(1, (program:wait()))
    assert.equal("holt: the script raised an error: " .. path .. ":1: attempt to index a nil value (global 'holt'); "
      .. 'begin the script with: local holt = require "holt"', program:output("stderr"))
  end)

  it("a port that is none", function()
    local what = "holt: the script raised an error: '%s' is not an address: %s [bad_address]\n  s.lua:2: in main chunk"
    assert.same({ 1, what:format("7001", "write host:port, as in PLACE, [::1]:7001 or :7001") }, run("holt.node {}", "--listen", "7001"))
    assert.same({ 1, what:format(":70010", "a port is a number up to 65535") }, run("holt.node {}", "--listen", ":70010"))
  end)

  it("a port where nothing listens", function()
    local port = nodes.free_port()
    local path = nodes.write("s.lua", 'require("holt").node {}')
    local program = nodes.holt("run", path, "--name=n", "--control=none", "--connect=:" .. port)
    program:wait_output(("warning: n: cannot connect to :%d: connection refused %%[connection_refused%%]; "
      .. "start that node, or correct the address"):format(port), 10)
    program:stop()
  end)

  it("a handler that returns nothing to call", function()
    local told = "holt: warning: NODE: the handler of requests for 'add' returned nothing, and so does node:call at its caller; "
      .. "end the handler with return VALUE, or with return nil if there is nothing to tell"
    local script = [[local node = holt.node {}
      node:serve("add", function(a) %s end)
      node:call("add", 1)
      node:call("add", 1)]]
    assert.same({ 0, told }, run(script:format("local sum = a + 1")))
    assert.same({ 0, "" }, run(script:format("return nil")))
  end)

  it("a script that only waits for its own events", function()
    local script = 'local node = holt.node {%s} node:on("x", print) node:emit("x") holt.sleep(0.01) node:close()'
    local told = "holt: warning: NODE: an event went nowhere: no other node is linked, and no absent peer has a buffer; "
      .. "a node's own handlers do not hear its events"
    assert.same({ 0, told }, run(script:format('listen = ":0"')))
    told = "holt: warning: NODE neither listens nor connects, so its handlers get no events (a node does not receive its own); "
      .. "start it with --listen :7001, or --connect ADDRESS"
    assert.same({ 0, told }, run('local node = holt.node {} node:on("x", print) node:emit("x")'))
    assert.same({ 0, "" }, run('local node = holt.node {} node:emit("x")'))
    assert.same({ 0, "" }, run([[local node = holt.node {} node:on("x", print) holt.after(0.01, os.exit)
      node:bridge({ publish = print, subscribe = function() return { close = type } end }, { import = { "x" } })]]))
  end)

  it("a mistyped method in a handler, in the log and in the event", function()
    nodes.expect_error("attempt to call a nil value")
    local script = 'local node = holt.node {} %s holt.after(0, function() node:emitt("x") end)'
    local _, said = table.unpack(run(script:format("")))
    assert.matches("raised an error: s.lua:2: attempt to call a nil value (method 'emitt'); did you mean node:emit?\n", said, 1, true)
    _, said = table.unpack(run(script:format('node.events:on("error", function(err) io.stderr:write(err.message) end)')))
    assert.equal("s.lua:2: attempt to call a nil value (method 'emitt'); did you mean node:emit?", said)
  end)

  it("nothing where pairs(map) is written for map:pairs(): both do", function()
    local script = [[local node = holt.node { cluster = { members = 1 } }
      assert(node:ready())
      assert(node:map("stock"):set("apples", 10))
      for key, value in pairs(node:map("stock")) do io.stderr:write(key, " ", value) end
      node:close()]]
    assert.same({ 0, "apples 10" }, run(script))
  end)

  -- The exit code and the message of a command line.
  local function holt(...)
    local program = nodes.holt(...)
    local code = program:wait()
    return { code, program:output("stderr") }
  end

  it("a topology file given to holt run", function()
    local path = nodes.write("t.lua", 'return { script = "s.lua", base_port = 7001, nodes = { "a" } }')
    local message = "holt: %s is a topology file; add --name to run one node, or start all with: holt up %s"
    assert.same({ 2, message:format(path, path) }, holt("run", path))
  end)

  it("a script given to holt up", function()
    local path = nodes.write("s.lua", 'local holt = require "holt"\nlocal node = holt.node {}\nnode:ready(60)')
    assert.same({ 2, ("holt: %s:2: this is a script, not a topology file; start it with: holt run %s [script_error]"):format(path, path) },
      holt("up", path))
    path = nodes.write("p.lua", "local x = 1")
    assert.same({ 2, ("holt: %s: a topology file returns a table, as in: return { script = … }; if this is a script, start it with: "
      .. "holt run %s [invalid]"):format(path, path) }, holt("up", path))
  end)

  it("a script in the place of a verb", function()
    assert.same({ 2, "holt: there is no command 'chat.lua'; a script is started with: holt run chat.lua" }, holt("chat.lua"))
  end)

  it("a script without its .lua", function()
    local path = nodes.write("s.lua", "")
    path = path:sub(1, -5)
    assert.same({ 2, ("holt: cannot read the script %s: No such file or directory; give the path of a Lua file, did you mean %s.lua?")
      :format(path, path) }, holt("run", path))
  end)

  it("a project without a name", function()
    assert.same({ 2, "holt: new: the name of the folder is empty; give one, as in: holt new shop" }, holt("new", ""))
  end)

  it("a project from both a template and an example", function()
    assert.same({ 2, "holt: new: give either --template or --from" }, holt("new", "shop", "--template", "events", "--from", "booking"))
  end)

  it("a folder that cannot be made, however mkdir ends", function()
    nodes.write("mkdir", "#!/bin/sh\necho 'mkdir: no room' >&2; sleep 0.1; echo 'mkdir: none' >&2; kill -KILL $$\n")
    os.execute("chmod +x " .. nodes.folder() .. "/mkdir")
    local path = nodes.folder() .. "/shop"
    local program = nodes.holt({ env = { PATH = nodes.folder() .. ":" .. os.getenv("PATH") }, "new", path })
    assert.equal(1, (program:wait()))
    assert.equal(("holt: cannot make the folder %s: no room; none"):format(path), program:output("stderr"))
  end)

  it("one dash in the place of two", function()
    assert.same({ 2, "holt: run: write --listen, with two dashes" }, holt("run", "s.lua", "-listen", ":7001"))
  end)
end)
