local nodes = require("holt.test")

describe("standard streams", function()
  local function shell(command, ...)
    local pipe <close> = assert(io.popen(("unset LD_PRELOAD; exec 2>&1; " .. command):format(...)))
    return (pipe:read("a"):gsub("%s+$", ""))
  end

  it("are read to their end, whatever stands behind them", function()
    local script = nodes.write("count.lua", [[
      local input, lines = assert(require("holt.core").stdio(0)), 0
      while input:read_line() do lines = lines + 1 end
      print(lines .. " lines")
      os.exit(0)]])
    local text = nodes.write("in.txt", "one\ntwo\nthree")
    for input, said in pairs {
      ["< " .. text] = "3 lines",
      ["< /dev/null"] = "0 lines",
      ["<&-"] = "0 lines",
    } do
      assert.equal(said, shell("timeout 20 %s run %s %s", nodes.executable, script, input), input)
    end
    assert.equal("3 lines", shell("cat %s | timeout 20 %s run %s", text, nodes.executable, script))
  end)

  it("make a long input wait for a script that reads slowly", function()
    local script = nodes.write("slow.lua", [[
      local core = require("holt.core")
      local input, bytes = assert(core.stdio(0)), 0
      while true do
        local text = input:read(1 << 22)
        if not text then break end
        bytes, most = bytes + #text, math.max(most or 0, #text)
        core.sleep(0.001)
      end
      print(bytes, most < 1 << 22)
      os.exit(0)]])
    assert.equal("20000000\ttrue", shell("head -c 20000000 /dev/zero | timeout 20 %s run %s", nodes.executable, script))
  end)

  it("leave the code of a long input's reader in its place when Lua unloads the module", function()
    local script = nodes.write("unload.lua", [[
      assert(assert(require("holt.core").stdio(0)):read_line())
      local loaded = debug.getregistry()._CLIBS
      getmetatable(loaded).__gc(loaded) -- as lua_close does in the end
      for line in io.lines("/proc/self/maps") do
        if line:find("holt/core.so", 1, true) then print("still there") break end
      end
      os.exit(0, false)]])
    local text = nodes.write("long.txt", ("line\n"):rep(100000))
    local command = "LUA_PATH='%s' LUA_CPATH='%s' timeout 20 lua5.4 %s < %s 2>&1"
    local pipe <close> = assert(io.popen(command:format(package.path, package.cpath, script, text)))
    assert.equal("still there\n", pipe:read("a"))
  end)

  it("take output for a file, and tell a full disk", function()
    local script = nodes.write("write.lua", [[
      local core = require("holt.core")
      local output = assert(core.stdio(1))
      output:write("one\n")
      core.sleep(0)
      local ok, err = output:write("two\n")
      io.stderr:write(ok and "written" or err.code, "\n")
      output:close()]])
    local file = nodes.folder() .. "/out.txt"
    assert.equal("written", shell("timeout 20 %s run %s > %s", nodes.executable, script, file))
    assert.equal("one\ntwo", shell("cat %s", file))
    assert.equal("disk_full", shell("timeout 20 %s run %s > /dev/full", nodes.executable, script))
  end)

  it("can be opened by path under `holt up`", function()
    nodes.write("n.lua", [[
      for _, path in ipairs { "/dev/stdout", "/dev/stderr" } do
        local file <close> = assert(io.open(path, "w"))
        file:write("to ", path, "\n")
      end]])
    local file = nodes.write("up.lua", [[return { script = "n.lua", nodes = { { name = "n", listen = "127.0.0.1:0" } } }]])
    local program = nodes.holt("up", file)
    assert.same(0, (program:wait()))
    assert.matches("to /dev/stdout", program:output("stdout"))
    assert.matches("to /dev/stderr", program:output("stderr"))
  end)
end)

describe("a signal that comes twice within milliseconds", function()
  local SCRIPT = [[
    local node = require("holt").node {}
    node.events:on("closed", function() print("closed") end)
    print("up")]]

  it("closes the node of `holt run` in good order", function()
    local program = nodes.holt("run", nodes.write("n.lua", SCRIPT), "--control=none", "--listen=127.0.0.1:0")
    program:wait_output("up")
    for _, name in ipairs({ "STOP", "TERM", "INT", "CONT" }) do
      program.process:kill(name)
    end
    assert.same(0, (program:wait()))
    assert.matches("closed", program:output("stdout"))
  end)

  it("closes the nodes of `holt up` in good order", function()
    nodes.write("n.lua", SCRIPT)
    local file = nodes.write("up.lua", [[return { script = "n.lua", nodes = { { name = "n", listen = "127.0.0.1:0" } } }]])
    local program = nodes.holt("up", file)
    program:wait_output("up")
    program.process:kill("TERM")
    program.process:kill("INT")
    assert.same(0, (program:wait()))
    assert.matches("| closed", program:output("stdout"))
  end)
end)
