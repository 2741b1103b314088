-- scripts/packaging/arm64 runs this file. HOLT_ARM64 names the program for arm64, under its emulator.
local nodes = require("holt.test")

local ARM64, NATIVE = assert(os.getenv("HOLT_ARM64"), "run scripts/packaging/arm64"), nodes.executable
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { connect = { %s }, request_timeout = 30, cluster = { name = "mixed", members = 3 } }
  map = node:map("values")
]]
-- What depends on the width, order or sign of bytes.
local VALUE = [[{ math.mininteger, math.maxinteger, -1, 0.1, -1e300, "\0\127\128\255", ("é"):rep(40000), { ["\255"] = 1, a = 2 } }]]
local SAME = ([[local got, put = assert(map:get(%%q)), %s
  for i = 1, 7 do assert(got[i] == put[i], i) end
  return got[8]["\255"] == 1 and got[8].a == 2]]):format(VALUE)

describe("a member on arm64 among two on x86-64", function()
  after_each(function()
    nodes.executable = NATIVE
  end)

  it("reads what they write, makes a majority with one of them, and leaves data that they can read", function()
    local port, members = nodes.free_ports(3), {}
    for i, name in ipairs({ "x1", "x2", "arm" }) do
      local others = ('"127.0.0.1:%d", "127.0.0.1:%d"'):format(port + i % 3, port + (i + 1) % 3)
      nodes.executable = name == "arm" and ARM64 or NATIVE
      members[name] = nodes.start({
        name = name,
        listen = "127.0.0.1:" .. port + i - 1,
        script = SCRIPT:format(others),
        flags = { "--data=" .. nodes.folder() .. "/" .. name },
      })
    end
    local function write(name, key)
      members[name]:eval(("assert(node:ready(30)) assert(map:set(%q, %s))"):format(key, VALUE), 60)
    end
    local function holds(name, ...)
      for _, key in ipairs({ ... }) do
        assert.is_true(members[name]:eval("assert(node:ready(30)) assert(node:barrier(30)) " .. SAME:format(key), 60))
      end
    end
    assert.equal(183, members.arm:eval([[ -- the machine in the header of its program: EM_AARCH64
      local program <close> = assert(io.open(require("holt.core").executable()))
      return (string.unpack("<I2", program:read(20), 19))]]))

    write("x1", "from x86")
    write("arm", "from arm")
    holds("arm", "from x86")
    holds("x2", "from arm")

    members.x1:kill()
    write("arm", "with x2")
    holds("x2", "with x2")

    -- Only the folder that arm64 wrote has the last value, and x86-64 opens it.
    members.x2:kill()
    members.arm:kill()
    nodes.executable = NATIVE
    members.arm:restart()
    members.x1:restart()
    holds("x1", "from x86", "from arm", "with x2")
  end)
end)
