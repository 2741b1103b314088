-- The option `timeout` of calls that close something, loop, or wait for the disk.
local core = require("holt.core")
local holt = require("holt")
local net = require("holt.net")
local test = require("holt.test")

local SHORT, LONG = { timeout = 0.01 }, { timeout = 600 }

local function code_of(result, err)
  assert.is_falsy(result)
  return err.code
end

describe("a disk that hangs", function()
  local fs, disk = core.fs, nil
  before_each(function()
    disk = core.gate()
    disk:open()
    core.fs = function(...)
      disk:wait()
      return fs(...)
    end
  end)
  after_each(function()
    disk:open()
    core.fs = fs
  end)

  it("ends each read with `timeout`", function()
    local path = test.write("a", "text")
    disk:shut()
    for _, name in ipairs { "read", "stat", "list", "open" } do
      assert.equal("timeout", code_of(holt.file[name](path, SHORT)))
    end
    disk:open()
    assert.equal("text", holt.file.read(path, LONG))
  end)

  it("keeps the order of writes, and drops one that has not begun", function()
    local path = test.write("a", "")
    disk:shut()
    assert.equal("unknown", code_of(holt.file.write(path, "1", SHORT)))
    assert.equal("timeout", code_of(holt.file.append(path, "2", SHORT)))
    disk:open()
    assert(holt.file.append(path, "3", LONG))
    assert.equal("13", holt.file.read(path))
  end)

  for name, change in pairs {
    remove = function(path) return holt.file.remove(path, SHORT) end,
    rename = function(path) return holt.file.rename(test.write("b", "old"), path, SHORT) end,
    open = function(path) return holt.file.open(path, "w", SHORT) end,
  } do
    it("lets no late " .. name .. " undo a later write", function()
      local path = test.write("a", "")
      disk:shut()
      assert.equal("unknown", code_of(change(path)))
      core.fs = fs
      assert.equal("timeout", code_of(holt.file.write(path, "early", SHORT)))
      assert(holt.file.write(path .. ".other", "free"))
      holt.after(0.01, function() disk:open() end)
      assert(holt.file.write(path, "new"))
      assert.equal("new", holt.file.read(path))
    end)
  end

  for name, change in pairs {
    write = function(path) return holt.file.write(path, "old") end,
    remove = holt.file.remove,
    rename = function(path) return holt.file.rename(test.write("b", "old"), path) end,
    open = function(path) return holt.file.open(path, "w") end,
  } do
    it("lets no canceled " .. name .. " undo a later write", function()
      local path, hanging, begun, worker = test.write("a", ""), core.fs, core.gate(), nil
      core.fs = function(...) -- Like a worker thread, it outlives a cancel.
        core.fs, worker = fs, holt.go(hanging, ...)
        begun:open()
        return select(2, worker:join())
      end
      disk:shut()
      local task = holt.go(change, path)
      begun:wait()
      task:cancel()
      task:join()
      local later = holt.go(holt.file.write, path, "new")
      later:join(0.1)
      disk:open()
      assert(worker:join() and later:join())
      assert.equal("new", holt.file.read(path))
    end)
  end

  it("lets no append overtake a canceled write", function()
    local path, hanging, begun, worker = test.write("a", ""), core.fs, core.gate(), nil
    local file <close> = assert(holt.file.open(path, "a"))
    core.fs = function(...)
      core.fs, worker = fs, holt.go(hanging, ...)
      begun:open()
      return select(2, worker:join())
    end
    disk:shut()
    local task = holt.go(file.write, file, "1")
    begun:wait()
    task:cancel()
    task:join()
    local later = holt.go(holt.file.append, path, "2")
    later:join(0.1)
    disk:open()
    assert(worker:join() and later:join())
    assert.equal("12", holt.file.read(path))
  end)

  it("closes a file behind a write that waits for a late one", function()
    local path = test.write("a", "")
    local file = assert(holt.file.open(path, "a"))
    disk:shut()
    assert.equal("unknown", code_of(file:write("1", SHORT)))
    local second = holt.go(file.write, file, "2")
    holt.sleep(0.01)
    file:close()
    holt.sleep(0.01)
    disk:open()
    second:join()
    assert.equal("12", holt.file.read(path))
  end)

  it("loses no part of a line", function()
    local long = ("x"):rep(100000)
    local file <close> = assert(holt.file.open(test.write("a", "first\n" .. long .. "\nlast"), LONG))
    assert.equal("first", file:read_line())
    disk:shut()
    assert.equal("timeout", code_of(file:read_line(SHORT)))
    assert.equal("timeout", code_of(pcall(file:lines(SHORT))))
    disk:open()
    assert.same({ long, "last" }, { file:read_line(LONG), (file:read(LONG)) })
  end)
end)

describe("with a time-out", function()
  it("a wrong argument names the script's line", function()
    local _, text = pcall(function() holt.file.stat(7, LONG) end)
    assert.matches("timed_calls_spec.lua:%d+: holt.file.stat: the path", text)
  end)

  it("node:close returns, and the handler under way still ends", function()
    local node = holt.node { transport = "memory", drain_timeout = 600 }
    local begun, allowed, ended = core.gate(), core.gate(), core.gate()
    node:serve("work", function()
      begun:open()
      allowed:wait()
      ended:open()
      return true
    end)
    holt.go(node.call, node, "work")
    begun:wait()
    assert.equal("timeout", code_of(node:close(SHORT)))
    allowed:open()
    assert(ended:wait(60))
    assert(node:close(LONG))
  end)

  it("web:close cancels a request", function()
    local node <close> = holt.node { transport = "memory", drain_timeout = 600 }
    local web, begun = node:http { listen = "127.0.0.1:0" }, core.gate()
    web:get("/", function()
      begun:open()
      holt.sleep(600)
    end)
    local asking = holt.go(holt.http.request, web.url, { proxy = "" })
    begun:wait()
    web:close(SHORT)
    assert.equal(503, select(2, asking:join()).status)
  end)

  it("a WebSocket gives up on a peer that neither sends nor reads", function()
    local node <close> = holt.node { transport = "memory" }
    local web, ended, codes = node:http { listen = "127.0.0.1:0" }, core.gate(), {}
    web:websocket("/", function(socket)
      codes.messages = code_of(pcall(socket:messages(SHORT)))
      local sender = holt.go(socket.send, socket, ("x"):rep(16 << 20), true)
      holt.sleep(0.01)
      codes.send = code_of(socket:send("behind", SHORT))
      socket:close(SHORT)
      codes.sender = code_of(select(2, sender:join()))
      ended:open()
    end)
    local peer <close> = assert(net.connect(web.url:match("//([^/]+)")))
    assert(peer:write("GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
      .. "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"))
    ended:wait(20)
    assert.same({ messages = "timeout", send = "timeout", sender = "closed" }, codes)
  end)

  it("a connection gives up behind another task's write", function()
    local server <close> = assert(net.listen("127.0.0.1:0"))
    local connection <close> = assert(net.connect(server.address))
    holt.go(connection.write, connection, ("x"):rep(16 << 20), 20)
    holt.sleep(0.01)
    assert.equal("timeout", code_of(connection:shutdown(SHORT)))
    assert.equal("timeout", code_of(connection:write("behind", SHORT)))
  end)

  it("connectors close although their server is silent", function()
    local server <close> = assert(net.listen("127.0.0.1:0"))
    local mqtt = holt.mqtt { url = "mqtt://" .. server.address, timeout = 600 }
    local nats = holt.nats { url = "nats://" .. server.address, timeout = 600 }
    assert(mqtt:publish("a", "1", { wait = false }))
    assert(nats:publish("a", "1"))
    assert.is_true(mqtt:close(SHORT))
    assert.equal("unknown", code_of(nats:close(SHORT)))
  end)

  it("loops raise `timeout`", function()
    local node <close> = holt.node { transport = "memory" }
    local server <close> = assert(net.listen("127.0.0.1:0"))
    local connection <close> = assert(net.connect(server.address))
    local child <close> = assert(holt.process.spawn { "sleep", "600" })
    local reader = node:journal("j"):read { follow = true, timeout = 0.01 }
    for _, step in ipairs { connection:lines(SHORT), child.stdout:lines(SHORT), reader } do
      assert.equal("timeout", code_of(pcall(step)))
    end
    assert(connection:shutdown(LONG))
  end)

  it("a journal is opened, verified, compacted and closed", function()
    local node <close> = holt.node { transport = "memory", data = test.folder() .. "/data" }
    local log = assert(node:journal("j", LONG))
    assert.equal(log, node:journal("j", SHORT))
    assert(log:emit("a", "1"))
    assert(log:verify(LONG))
    assert(log:compact(LONG))
    assert.is_true(log:close(LONG))
  end)

  it("a compaction that fails later says so in the log", function()
    local node = test.start { name = "a", script = [[
      local holt = require("holt")
      require("holt.core").journal_compact = function()
        holt.sleep(0.05)
        return require("holt.errors").fail("disk_full", "no room")
      end
      holt.node():journal("j"):compact { timeout = 0.001 }
    ]] }
    node:wait_output("log:compact has failed after its time")
  end)

  it("workflow:close returns while a step runs", function()
    local node <close> = holt.node { transport = "memory", cluster = { name = "timeouts", members = 1 } }
    local begun, allowed = core.gate(), core.gate()
    local workflow = node:workflow("w", function(w)
      w:step("s", function()
        begun:open()
        allowed:wait()
      end)
    end)
    assert(node:ready(LONG) and workflow:start("r"))
    begun:wait()
    assert.equal("timeout", code_of(workflow:close(SHORT)))
    allowed:open()
    assert.is_nil((select(2, workflow:close(LONG))))
  end)
end)
