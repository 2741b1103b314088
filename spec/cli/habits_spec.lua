-- What users carry over from one command or call to its siblings.
local json = require("holt.json")
local test = require("holt.test")
local urls = require("holt.link.urls")

local MEMBER = 'node = require("holt").node { cluster = { members = 1 } } assert(node:ready(600))'

describe("--connect with commas", function()
  it("links holt run with each address", function()
    local a, b = test.start({ name = "a" }), test.start({ name = "b" })
    test.start({ name = "c", flags = { "--connect", a:address() .. "," .. b:address() } }):wait_links(2)
  end)

  it("links holt journal with each address", function()
    local a, b = test.start({ name = "a" }), test.start({ name = "b" })
    local both = a:address() .. "," .. b:address()
    local journal = test.holt("journal", "--data", test.folder() .. "/copy", "--codec", "json", "--no-repl", "--connect", both)
    journal:wait_output("connected to " .. a:address())
    journal:wait_output("connected to " .. b:address())
  end)

  it("is one path if the script chooses Unix sockets", function()
    local path = test.folder() .. "/a,b"
    local script = test.write("unix.lua", [[
      local node = require("holt").node { transport = "unix" }
      node.events:on("peer_connected", function() print("is linked") end)
      print("is up")]])
    test.holt("run", script, "--listen", path):wait_output("is up")
    test.holt("run", script, "--connect", path):wait_output("is linked")
  end)

  it("is one path behind unix:", function()
    local address = "unix:" .. test.folder() .. "/a,b"
    local a = test.start({ name = "a", flags = { "--listen", address } })
    test.start({ name = "b", flags = { "--connect", address } })
    a:wait_links(1)
    assert.same({ "a:1", "unix:/x, y," }, urls.split({ "a:1,unix:/x, y," }, {}))
  end)

  it("leaves a comma in the path of a URL", function()
    assert.same({ "a:1", "[::1]:2", "wss://h/x,y", "wss://i/holt", ":3", "b:4" },
      urls.split({ "a:1, [::1]:2,", "wss://h/x,y,wss://i/holt,:3", "b:4" }, {}))
  end)
end)

describe("a command without --node", function()
  local env

  before_each(function()
    env = { HOLT_SOCKETS = test.folder() .. "/sockets" }
  end)

  local function start(name, script, ...)
    local file = test.write(name .. ".lua", script .. ' print("is up")')
    local program = test.holt({ env = env, "run", file, "--name", name, ... })
    program:wait_output("is up")
    return program
  end

  local function start_cluster()
    local address = "127.0.0.1:" .. test.free_port()
    start("m", MEMBER, "--listen", address)
    return start("c", MEMBER, "--client", "--connect", address)
  end

  local function shell(...)
    local program = test.holt({ env = env, ... })
    return program:wait(), program:output("stdout"), program:output("stderr")
  end

  local function assert_refused(...)
    local code, _, said = shell(...)
    assert.equal(2, code)
    assert.matches("which node?", said, 1, true)
    return said
  end

  it("asks a member about shared objects, and names it on standard error", function()
    start_cluster()
    assert.equal(0, (shell("set", "stock", "tea", "7")))
    assert.equal(0, (shell("workflow", "list")))
    local _, exported = shell("export")
    assert.equal(0, (shell("remove", "stock", "tea")))
    assert.equal(0, (shell("import", test.write("export", exported .. "\n"))))
    assert.equal(0, (shell("workflow", "check", test.write("ship.lua", MEMBER .. ' node:workflow("ship", function() end)'))))
    local code, printed, said = shell("get", "stock", "tea")
    assert.same({ 0, 7 }, { code, json.decode(printed) })
    assert.matches("^[^\n]*the member m;[^\n]*$", said)
  end)

  it("is refused if it concerns one node, or if HOLT_CONNECT is set", function()
    start_cluster()
    assert_refused("eval", "1")
    assert_refused("emit", "order.new")
    assert_refused("get", "stock", "tea", "--local")
    env.HOLT_CONNECT = "127.0.0.1:" .. test.free_port()
    assert_refused("workflow", "list")
  end)

  it("is refused beside a silent node, and beside another cluster of the same name", function()
    local client = start_cluster()
    client:pause()
    assert.matches("here, and .*%f[%w]c%f[%W].* ?did not answer", assert_refused("workflow", "list", "--timeout", "0.2"))
    client:resume()
    start("other", MEMBER)
    assert_refused("workflow", "list")
  end)
end)

describe("the length of a pause", function()
  it("is a number or the option seconds, for queues, workflows and workers", function()
    local script = test.write("pauses.lua", [[
      node = require("holt").node { cluster = { members = 1 } }
      mail, bills, done = node:queue("mail"), node:queue("bills"), 0
      local function count() done = done + 1 end
      ship = node:workflow("ship", function(w) w:step("pack", count) end)
      mail:work(count)
      workers = bills:work(count)]])
    test.sim("a member", { script = script, nodes = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("n1", "assert(mail:pause(5) and ship:pause(5)) workers:pause { seconds = 5 }")
      s:eval("n1", "assert(mail:put(1) and bills:put(1) and ship:start('s-1'))")
      s:run(4)
      assert.equal(0, s:eval("n1", "done"))
      s:run(3)
      assert.equal(3, s:eval("n1", "done"))
      assert.matches("'seconds' must be", s:eval("n1", "select(2, pcall(mail.pause, mail, -1))"))
      assert.matches("unknown option 'tenant'", s:eval("n1", "select(2, pcall(workers.pause, workers, { seconds = 5, tenant = 'a' }))"))
    end)
  end)
end)
