-- What a node does when the system gives it less than it needs: files it may not open, descriptors, the size of a file.
local nodes = require("holt.test")

local MEMBER = [[
  local holt = require "holt"
  node = holt.node { data = "FOLDER", cluster = { members = 1, snapshot_threshold = 50 } }
  told = {}
  node.events:on("disk_error", function(err) told[#told + 1] = tostring(err) end)
  map = node:map("m")
]]

local function member(given)
  given.name = given.name or "n1"
  given.script = MEMBER:gsub("FOLDER", nodes.folder() .. "/data") .. (given.script or "")
  return nodes.start(given)
end

local function output_of(command)
  local pipe <close> = assert(io.popen("unset LD_PRELOAD; " .. command))
  return (pipe:read("a"):gsub("%s+$", ""))
end

local BARRED = "--bounding-set=-dac_override,-dac_read_search"

local function pid_of(node)
  return node:eval("return require('holt.core').pid()")
end

describe("a member's folder that belongs to another user #slow", function()
  it("keeps it from starting, in words, and from changing anything; then it is the same member", function()
    local node = member {}
    assert.is_true(node:eval("assert(node:ready(600)) for i = 1, 120 do assert(map:set(i, i)) end return true"))
    local id = node:eval("return node:status().cluster.member")
    node:stop()
    local data = nodes.folder() .. "/data"
    local executable, program = nodes.executable, nodes.executable
    if output_of("id -u") == "0" then -- root without its right to open any file
      program = nodes.write("barred.sh", ('#!/bin/sh\nexec setpriv %s "%s" "$@"\n'):format(BARRED, executable))
      os.execute("chmod +x " .. program)
    end
    local function checksum()
      return output_of(("cd '%s' && find . -type f | sort | xargs cksum"):format(data))
    end
    local before = checksum()
    for _, path in ipairs { "identity", "snapshot-" .. id .. "*", "log-" .. id .. "/*.wal", "log-" .. id } do
      local mode = output_of(("stat -c %%a %s/%s"):format(data, path))
      os.execute(("chmod 000 %s/%s"):format(data, path))
      nodes.executable = program
      local refused = nodes.holt("run", node.script, "--name=n1", "--control=none")
      nodes.executable = executable
      assert.equal(1, (refused:wait()))
      os.execute(("chmod %s %s/%s"):format(mode:match("%d+"), data, path))
      local words = refused:output("stderr")
      assert.matches(path:match("[%w%-]+$") or path:match("^%l+%-"), words, 1, true)
      assert.matches("Permission denied; give it to the user who runs this node (chown, chmod)", words, 1, true)
    end
    assert.equal(before, checksum())
    node:restart()
    assert.equal(120, node:eval("assert(node:ready(600)) return map:size()"))
    assert.equal(id, node:eval("return node:status().cluster.member"))
    assert.equal(0, node:eval("return #told"))
  end)
end)

describe("a process without another descriptor #slow", function()
  it("still writes its log, new segments and snapshots included", function()
    local node = member {
      prefix = { "prlimit", "--nofile=64:64" },
      script = [[
        function crowd()
          files = {}
          local file, why
          repeat
            file, why = io.open("/dev/null")
            files[#files + 1] = file
          until not file
          return why
        end
      ]],
    }
    assert.matches("Too many open files", node:eval("assert(node:ready(600)) return crowd()"))
    local segments = "ls " .. nodes.folder() .. "/data/log-*"
    local before = output_of(segments)
    assert.is_true(node:eval([[
      local value = ("x"):rep(1 << 19)
      for i = 1, 60 do assert(map:set(i % 3, value)) end
      return true]]))
    assert.is_not.equal(before, output_of(segments))
    assert.same({ disk = "ok", told = 0 }, node:eval("return { disk = node:status().cluster.disk, told = #told }"))
    node:kill()
    node:restart()
    assert.equal(3, node:eval("assert(node:ready(600)) return map:size()"))
  end)
end)

describe("a limit on the size of files", function()
  it("is told, kills nothing, and once it is raised the member goes on by itself", function()
    local node = member { prefix = { "prlimit", "--fsize=1000000:unlimited" } }
    node:wait_for("#told == 1")
    assert.matches("may not become that large; raise the limit (ulimit -f, LimitFSIZE=)", node:eval("return told[1]"), 1, true)
    local shell = nodes.holt("status", "--control", node.control)
    assert.equal(0, (shell:wait()))
    assert.matches("problem  [^\n]*raise the limit %(ulimit %-f", shell:output("stdout"))
    assert.is_true(os.execute(("unset LD_PRELOAD; prlimit --pid %d --fsize=unlimited"):format(pid_of(node))))
    assert.is_true(node:eval("return (node:ready(600)) and map:set('a', 1)"))
    assert.equal(1, node:eval("return #told"))
  end)
end)

-- The descriptors that a shell has, and its limit of open files.
local LOOK = "cd /proc/$$/fd && echo * limit $(ulimit -S -n)"

describe("a child process", function()
  it("inherits the standard streams only, and the limit of open files as it was", function()
    local other = nodes.start { name = "other" }
    local node = member {
      prefix = { "prlimit", "--nofile=200:5000" },
      connect = { other },
      flags = { "--log-level=debug" },
      script = [[
        local core = require "holt.core"
        function spawned(...)
          local child = assert(core.spawn { "sh", "-c", LOOK, stdout = "pipe" })
          local text = child.stdout:read_line()
          child:wait()
          child.stdout:close()
          return text
        end
        function executed()
          local name = os.tmpname()
          os.execute("exec sh -c '" .. LOOK .. "' > " .. name)
          local file <close> = io.open(name)
          os.remove(name)
          return file:read("l")
        end
        function opened()
          local pipe <close> = io.popen(LOOK)
          return pipe:read("l")
        end
        kept = { io.open("/dev/null"), io.tmpfile(), io.input("/dev/null"), io.output("/dev/null"), io.popen("true"),
          io.lines("/dev/null") }
        LOOK = [=[]] .. LOOK .. [[]=]
        log = node:journal("j")
      ]],
    }
    assert.is_true(node:eval("assert(node:ready(600)) assert(map:set(1, 1)) assert(log:emit('a', 'b')) return true"))
    node:wait_for("#node:peers() == 1")
    -- what a child has that knows nothing of holt: the standard streams, and what this spec was started with
    local expected = output_of(LOOK):gsub("limit %d+", "limit 200")
    for _, way in ipairs { "spawned", "executed", "opened" } do
      local got = node:eval("return " .. way .. "()")
      if got ~= "0 1 2 3 limit 200" then -- from Linux 5.11 on, the node itself does not get what this spec was started with
        assert.equal(expected, got, way)
      end
    end
    assert.matches("Max open files%s+5000%s+5000", output_of("cat /proc/" .. pid_of(node) .. "/limits"))
    assert.matches("limit of open files: raised from 200 to 5000", node:output("stderr"), 1, true)
  end)
end)
