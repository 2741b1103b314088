--- How `holt up` stops its nodes, and when `--watch` goes on to the next.
-- Tags: sample=3
local control = require("holt.control")
local core = require("holt.core")
local nodes = require("holt.test")
local program = require("holt.test.program")

-- `note` leaves a line in a file, which outlasts the terminal. `await` waits until the spec has made a file.
local PRELUDE = [[
local holt = require "holt"
node = holt.node {}
function note(text)
  local file <close> = assert(io.open("notes", "a"))
  file:write(node.name, " ", text, "\n")
end
function await(name)
  while not io.open(name) do holt.sleep(0.02) end
end
holt.on_stop(function() note("hook") end)
]]

local function write(script, names, options)
  nodes.write("node.lua", PRELUDE .. script)
  nodes.write("notes", "")
  nodes.write("topology.lua", ([[
    return { script = "node.lua", base_port = %d, nodes = require("holt.topology").mesh { %s }, options = { %s } }
  ]]):format(nodes.free_ports(3), names, options or ""))
end

local function command(...)
  return { directory = nodes.folder(), env = { XDG_RUNTIME_DIR = nodes.folder() }, ... }
end

local function start(...)
  local up = nodes.holt(command("up", "topology.lua", ...))
  up:wait_output("nodes are ready")
  return up
end

local function ask(name, request)
  local client = assert(control.connect(("%s/holt/%s.sock"):format(nodes.folder(), name)))
  local value, err = client:request(request)
  client:close()
  return value, err
end

local function eval(name, code)
  return assert(ask(name, { op = "eval", code = code }))[1]
end

local function signal(name, pid)
  assert(os.execute(("kill -%s %d"):format(name, pid)))
end

local function notes()
  local file <close> = assert(io.open(nodes.folder() .. "/notes"))
  return file:read("a")
end

local function wait_note(text)
  nodes.wait_until(function() return notes():find(text, 1, true) end, nil, notes)
end

local function wait_started(...)
  for _, name in ipairs({ ... }) do
    nodes.wait_until(function() return assert(ask(name, { op = "status" })).started end)
  end
end

local function wait_draining(...)
  for _, name in ipairs({ ... }) do
    nodes.wait_until(function() return eval(name, "require('holt.script.drain').is_draining(node)") end)
  end
end

-- A signal within half a second counts as an echo of the first.
local function outlast_echo()
  core.sleep(0.6)
end

describe("the stop of holt up", function()
  local CLUSTER = "drain_timeout = 60, data = 'data/{name}', cluster = { members = 3 }"
  local SHOP = [[
    orders = node:queue("orders")
    if node.name == "b" then
      node:serve("price", function() return 7 end)
    elseif node.name == "a" then
      orders:work(function()
        note("begun")
        await("go")
        local price = assert(node:call("price"))
        assert(node:txn(function(t) t:set(node:map("paid"), "apple", price) end))
        note("done")
      end)
    end
  ]]

  local function start_job()
    write(SHOP, "'a', 'b', 'c'", CLUSTER)
    local up = start()
    wait_started("a", "b", "c")
    eval("c", "assert(node:ready()) assert(orders:put('apple'))")
    wait_note("a begun")
    return up
  end

  it("lets a job call, write and be acknowledged while the other members have nothing left to do", function()
    local up = start_job()
    local down = nodes.holt(command("down", "topology.lua"))
    wait_draining("a", "b", "c")
    nodes.write("go", "")
    assert.equal(0, (down:wait()))
    assert.equal(0, (up:wait()))
    assert.matches("^a begun\na done\n. hook\n. hook\n. hook\n$", notes())
    up = start()
    wait_started("c")
    eval("c", "assert(node:ready()) assert(node:barrier())")
    local counts = eval("c", "orders:counts()")
    assert.same({ 7, 0, 0, 0 }, { eval("c", "node:map('paid'):get('apple')"), counts.ready, counts.leased, counts.delayed })
    assert.equal(0, (up:stop()))
  end)

  it("lets an HTTP request in flight end", function()
    write([[
      web = node:http { listen = "127.0.0.1:0" }
      web:get("/", function() note("begun") await("go") return "page" end)
    ]], "'a', 'b'", "drain_timeout = 60")
    local up = start()
    wait_started("a", "b")
    local request = core.go(require("holt").http.request, eval("a", "web.url") .. "/", { proxy = "" })
    wait_note("a begun")
    local down = nodes.holt(command("down", "topology.lua"))
    wait_draining("a", "b")
    nodes.write("go", "")
    assert.equal("page", select(2, request:join()).body)
    assert.same({ 0, 0 }, { (down:wait()), (up:wait()) })
    assert.not_matches("error", up:output())
  end)

  it("does not wait for a stream of calls to end", function()
    write([[
      if node.name == "a" then
        node:serve("price", function() holt.sleep(0.2) served = true end)
      else
        for _ = 1, 20 do
          holt.go(function()
            while true do
              local _, err = node:call("price")
              if err then holt.sleep(0.02) end
            end
          end)
        end
      end
    ]], "'a', 'b'", "drain_timeout = 600")
    local up = start()
    nodes.wait_until(function() return eval("a", "served == true") end)
    assert.equal(0, (up:stop()))
    assert.matches("^. hook\n. hook\n$", notes())
  end)

  it("ends at once with a second signal", function()
    local up = start_job()
    up.process:kill("INT")
    wait_draining("a", "b", "c")
    outlast_echo()
    up.process:kill("INT")
    assert.equal(1, (up:wait()))
    assert.equal("a begun\n", notes())
    assert.matches("a | was ended by SIGKILL: holt killed it, because it had to stop at once", up:output(), 1, true)
  end)

  it("is not needed for a signal to one node", function()
    write("", "'a', 'b'")
    local up = start()
    wait_started("a")
    signal("TERM", assert(ask("a", { op = "status" })).pid)
    up:wait_output("a | ended")
    assert.equal("a hook\n", notes())
    assert.equal(0, (up:stop()))
  end)

  it("sends no second signal to a node that is stopping already", function()
    write("holt.on_stop(function() note('waits') await('go') end)", "'a', 'b'", "drain_timeout = 60")
    local up = start()
    wait_started("a", "b")
    signal("TERM", assert(ask("a", { op = "status" })).pid)
    wait_note("a waits")
    outlast_echo()
    up.process:kill("TERM")
    wait_note("b waits")
    nodes.write("go", "")
    assert.equal(0, (up:wait()))
    assert.matches("a hook", notes())
  end)

  it("goes on without a frozen node, which takes no time from the hooks of the others", function()
    write("holt.on_stop(function() holt.sleep(1.2) note('saved') end)", "'a', 'b'", "drain_timeout = 2")
    local up = start()
    wait_started("a", "b")
    local frozen = assert(ask("b", { op = "status" })).pid
    signal("STOP", frozen)
    up.process:kill("TERM")
    up:wait_output("b | was ended by SIGKILL: holt killed it, because it did not stop within 10 s")
    assert.equal(1, (up:wait()))
    assert.matches("1 of 2 nodes failed", up:output())
    assert.equal("a saved\na hook\n", notes())
  end)

  it("leaves a node the time for its owners' cleanups, after work that has used up drain_timeout #slow", function()
    write([[
      local rooms, mail = node:map("rooms"), node:queue("mail")
      rooms:own(function(_, owner)
        local _ <close> = setmetatable({}, { __close = function() holt.sleep(6.5) note("saved") end })
        owner:serve(function() return true end)
        holt.sleep(math.huge)
      end)
      mail:work(function() rooms:call("hall") note("works") holt.sleep(math.huge) end)
      assert(node:ready(30) and rooms:insert("hall", true) and mail:put(true))
    ]], "'a'", "drain_timeout = 7, cluster = { members = 1 }")
    local up = start()
    wait_note("a works")
    up.process:kill("TERM")
    assert.equal(0, (up:wait(30)), up:output())
    assert.equal("a works\na saved\na hook\n", notes())
  end)

  for _, file in ipairs({ false, "topology.lua" }) do
    it("counts a frozen node under holt down " .. (file or "without a file"), function()
      write("", "'a', 'b'", "drain_timeout = 1")
      local up = start()
      wait_started("a", "b")
      local frozen = assert(ask("b", { op = "status" })).pid
      signal("STOP", frozen)
      local down = nodes.holt(command("down", "--timeout=1", file or nil))
      up:wait_output("stopping 2 nodes")
      signal("KILL", frozen)
      assert.equal(0, (down:wait()))
      assert.matches("stopped 2 nodes", down:output())
      assert.not_matches("left out", down:output())
      up:wait()
      assert.not_matches("holt killed it", up:output())
    end)
  end

  it("begins after the time that the help of holt down gives a node", function()
    local launched, timeout = require("holt.cli.lib.launch.launched"), nil
    local list = launched.list
    finally(function() launched.list = list end)
    launched.list = function(values)
      timeout = values.timeout
      error("far enough")
    end
    assert.error_matches(function() require("holt.cli.down").run({ sockets = nodes.folder() }, {}) end, "far enough")
    assert.equal(5, timeout)
  end)

  it("does not hold a node for longer than it has said, and refuses an unknown step", function()
    local node = nodes.start { name = "a" }
    local client = assert(control.connect(node.control))
    assert.equal("invalid", select(2, client:request({ op = "stop_step", step = "rest", timeout = 1 })).code)
    assert.is_true(client:request({ op = "stop_step", step = "prepare", timeout = 0.3 }))
    client:close()
    assert.equal(0, (node:stop()))
  end)
end)

describe("a hang-up", function()
  -- A shell leads the session. When the terminal closes it dies, and the kernel signals all processes of `holt up`.
  local function on_terminal(prefix)
    local line = ("%s %s up topology.lua; true"):format(prefix, core.real_path(nodes.executable))
    local terminal = program.start(program.on_terminal(command("sh", "-c", line)))
    nodes.wait_until(function() return pcall(wait_started, "a", "b") end)
    return terminal, math.tointeger(eval("a", "os.getenv('HOLT_UP')"))
  end

  local function wait_ended(pid)
    nodes.wait_until(function() return not require("holt.cli.lib.launch.launched").is_running(pid) end)
  end

  it("stops holt up as Ctrl-C does, though nothing can be printed", function()
    write([[
      node:serve("name." .. node.name, function() return node.name end)
      node:serve("slow." .. node.name, function()
        note("begun")
        await("go")
        print("into the void")
        note("heard " .. tostring(node:call("name.b")))
      end)
    ]], "'a', 'b'", "drain_timeout = 60")
    local terminal, pid = on_terminal("")
    nodes.wait_until(function() return eval("a", "node:call('name.b')") == "b" end)
    eval("a", "require('holt').go(node.call, node, 'slow.a')")
    wait_note("a begun")
    terminal:kill()
    wait_draining("a", "b")
    nodes.write("go", "")
    wait_ended(pid)
    assert.matches("^a begun\na heard b\n. hook\n. hook\n$", notes())
  end)

  it("leaves holt up and its nodes running under nohup", function()
    write("note('loaded')", "'a', 'b'")
    local terminal, pid = on_terminal("nohup")
    terminal:kill()
    nodes.wait_until(function() -- A later SIGHUP reloads a node.
      signal("HUP", assert(ask("a", { op = "status" })).pid)
      return notes():find("a loaded.*a loaded")
    end)
    assert.is_false(eval("b", "require('holt.script.drain').is_draining(node)"))
    signal("TERM", pid)
    wait_ended(pid)
    assert.matches("b hook", notes())
  end)

  it("lets holt bench remove its folder", function()
    local function has_folder()
      return require("holt.file").list(nodes.folder() .. "/scratch")[1] ~= nil
    end
    assert(os.execute("mkdir " .. nodes.folder() .. "/scratch"))
    local bench = nodes.holt({ env = { TMPDIR = nodes.folder() .. "/scratch" }, "bench", "journal", "--seconds=100" })
    nodes.wait_until(has_folder)
    assert.equal(1, (bench:stop("HUP")))
    assert.is_false(has_folder())
  end)

  it("lets holt test remove the folder of its spec", function()
    nodes.write("waits_spec.lua", [[
      it("waits", function()
        io.stderr:write("in ", require("holt.test").folder(), ";\n")
        require("holt").sleep(600)
      end)
    ]])
    local test = nodes.holt(command("test", "waits_spec.lua"))
    local folder = test:wait_output("in /[^\n]+;"):match("(/.+);")
    assert.equal(1, (test:stop("HUP")))
    assert.is_nil((io.open(folder)))
  end)

  it("is no second request to stop", function()
    write("holt.on_stop(function() note('waits') await('go') end)", "'a'", "drain_timeout = 60")
    local up = start()
    wait_started("a")
    up.process:kill("HUP")
    wait_note("a waits")
    outlast_echo()
    up.process:kill("HUP")
    nodes.write("go", "")
    assert.equal(0, (up:wait()))
    assert.equal("a waits\na hook\n", notes())
  end)
end)

describe("holt up --watch", function()
  it("waits until the script has started, and keeps one that raises before from the other nodes", function()
    write("", "'a', 'b'")
    local up = start("--watch")
    nodes.write("node.lua", PRELUDE .. "await('go') error('no water')")
    up:wait_output("a | ready again")
    assert.is_false(assert(ask("a", { op = "status" })).started)
    nodes.write("go", "")
    up:wait_output("a failed to restart")
    assert.not_matches("b: its script changed", up:output())
    nodes.write("node.lua", PRELUDE .. "holt.started() await('never')")
    up:wait_output("b | ready again")
    up:stop()
  end)

  it("keeps a broken module from the other scripts that share it", function()
    write("require 'shared'", "'a', { name = 'b', script = 'b.lua' }, { name = 'c', script = 'c.lua' }")
    nodes.write("b.lua", PRELUDE .. "version = require 'shared'")
    nodes.write("c.lua", PRELUDE)
    nodes.write("shared.lua", "return 1")
    local up = start("--watch")
    wait_started("a", "b")
    nodes.write("shared.lua", "error('no water')")
    up:wait_output("a failed to restart")
    nodes.write("c.lua", PRELUDE .. "print('unrelated')")
    up:wait_output("c | unrelated")
    assert.not_matches("b: its script changed", up:output())
    assert.equal(1, eval("b", "version"))
    nodes.write("node.lua", PRELUDE .. "error('no fire') require 'shared'")
    nodes.write("shared.lua", "return 2")
    up:wait_output("a failed to restart.*a failed to restart")
    nodes.write("node.lua", PRELUDE .. "require 'shared'")
    up:wait_output("b | ready again")
    wait_started("b")
    assert.equal(2, eval("b", "version"))
    up:stop()
  end)

  it("tries the next script on the node that is down", function()
    write("", "'a', 'b'")
    local up = start("--watch")
    nodes.write("node.lua", PRELUDE .. "assert(node.name == 'a')")
    up:wait_output("b failed to restart")
    nodes.write("node.lua", PRELUDE .. "error('no water')")
    up:wait_output("b failed to restart.*b failed to restart")
    assert.equal("a", eval("a", "node.name"))
    up:stop()
  end)
end)
