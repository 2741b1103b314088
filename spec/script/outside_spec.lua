local core = require("holt.core")
local holt = require("holt")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

describe("streams in Lua", function()
  local listener, address

  before_each(function()
    listener = assert(core.listen("127.0.0.1:0"))
    address = listener:address()
  end)
  after_each(function()
    listener:close()
    collectgarbage()
    assert.same(0, core.handles().streams)
  end)

  local function pair()
    local near = assert(core.connect(address))
    return near, assert(listener:accept())
  end

  it("carry lines both ways, and what has no newline at the end", function()
    local near, far = pair()
    assert(near:write("one\ntwo"))
    assert.same("one", far:read_line())
    assert(far:write("answer\n"))
    assert.same("answer", near:read_line())
    near:close()
    assert.same("two", far:read_line())
    local line, err = far:read_line()
    assert.is_nil(line)
    assert.same("end_of_stream", err.code)
    far:close()
  end)

  it("carry megabytes while both sides park", function()
    local near, far = pair()
    local piece = ("x"):rep(1 << 16)
    local writer = holt.go(function()
      for _ = 1, 160 do
        assert(near:write(piece))
      end
      near:close()
    end)
    local total = 0
    for data in function() return (far:read()) end do
      total = total + #data
    end
    assert.same(160 << 16, total)
    assert(writer:join())
    far:close()
  end)

  it("read no more than asked for", function()
    local near, far = pair()
    near:write("abcdef")
    assert.same("ab", far:read(2))
    assert.same("cdef", far:read(10))
    near:close()
    far:close()
  end)

  it("say timeout when nothing comes in time", function()
    local near, far = pair()
    local line, err = far:read_line(0.02)
    assert.is_nil(line)
    assert.same("timeout", err.code)
    assert.same("timeout", select(2, listener:accept(0.01)).code)
    near:close()
    far:close()
  end)

  it("say closed to who reads while another task closes", function()
    local near, far = pair()
    holt.after(0.01, function() far:close() end)
    local line, err = far:read_line()
    assert.is_nil(line)
    assert.same("closed", err.code)
    assert.same("closed", select(2, far:write("x")).code)
    near:close()
  end)

  it("tell why a connection was not possible", function()
    local gone = assert(core.listen("127.0.0.1:0"))
    local nowhere = gone:address()
    gone:close()
    local stream, err = core.connect(nowhere)
    assert.is_nil(stream)
    assert.same("connection_refused", err.code)
    stream, err = core.connect("no address")
    assert.is_nil(stream)
    assert.same("bad_address", err.code)
  end)

  it("may be canceled with the task that reads", function()
    local near, far = pair()
    local task = holt.go(function() far:read_line() end)
    test.wait_until("the task reads", function() return task:status() == "waiting" end)
    task:cancel()
    local ok = task:join()
    assert.is_falsy(ok)
    near:close()
    far:close()
  end)
end)

describe("child processes", function()
  after_each(function()
    collectgarbage()
    assert.same(0, core.handles().processes)
    assert.same(0, core.handles().streams)
  end)

  it("end with an exit code", function()
    local child = assert(core.spawn { "sh", "-c", "exit 7" })
    assert.same(7, (child:wait()))
  end)

  it("end with a signal, by its name", function()
    local child = assert(core.spawn { "sleep", "100" })
    assert.is_true(child:is_running())
    assert(child:kill("KILL"))
    local code, signal = child:wait()
    assert.same(0, code)
    assert.same("SIGKILL", signal)
    assert.same("closed", select(2, child:kill()).code)
  end)

  it("read our pipe and write into another", function()
    local child = assert(core.spawn { "cat", stdin = "pipe", stdout = "pipe" })
    child.stdin:write("hello\n")
    assert.same("hello", child.stdout:read_line())
    child.stdin:close()
    assert.same("end_of_stream", select(2, child.stdout:read_line()).code)
    child.stdout:close()
    assert.same(0, (child:wait()))
  end)

  it("have our environment with changes", function()
    local child = assert(core.spawn { "sh", "-c", "echo $HOLT_ONE-$HOME-$PATH", stdout = "pipe",
      env = { HOLT_ONE = "1", HOME = false } })
    assert.same("1--" .. os.getenv("PATH"), child.stdout:read_line())
    child.stdout:close()
    child:wait()
  end)

  it("that cannot be started give an error with the name", function()
    local child, err = core.spawn { "/nowhere/holt-no-such-program" }
    assert.is_nil(child)
    assert.matches("no%-such%-program", err.message)
  end)

  it("are searched in the PATH of their own environment, and do not start in a missing directory", function()
    assert.same("not_found", select(2, core.spawn { "sh", env = { PATH = "/nowhere" } }).code)
    assert.same("not_found", select(2, core.spawn { "sh", directory = "/nowhere" }).code)
    assert.same("permission", select(2, core.spawn { "/etc/passwd" }).code)
  end)

  it("begin with no blocked signal, and with the default action of SIGPIPE", function()
    local child = assert(core.spawn { "grep", "-E", "^Sig(Blk|Ign)", "/proc/self/status", stdout = "pipe" })
    assert.matches("^SigBlk:%s+0+$", child.stdout:read_line())
    assert.same(0, tonumber(child.stdout:read_line():match("%x+$"), 16) & 0x7fffffff)
    child.stdout:close()
    child:wait()
  end)

  it("that end together each report their own exit code", function()
    local children = {}
    for code = 1, 20 do
      children[code] = assert(core.spawn { "sh", "-c", "exit " .. code })
    end
    assert.same(21, select(3, os.execute("exit 21")))
    for code, child in ipairs(children) do
      assert.same(code, (child:wait(PATIENCE)))
    end
  end)

  it("can be waited for with a limit", function()
    local child = assert(core.spawn { "sleep", "100", die_with_parent = true })
    assert.same("timeout", select(2, child:wait(0.02)).code)
    child:kill("KILL")
    assert.same("SIGKILL", select(2, child:wait(PATIENCE)))
  end)
end)
