-- A port that the kit gives stays the spec's own.
local core = require "holt.core"
local holt = require "holt"
local test = require "holt.test"

local function port_of(address)
  return tonumber(address:match("%d+$"))
end

-- A process that draws `port` first, and prints the port that it gets.
local function rival(port)
  return test.lua(([[
    local core, test = require "holt.core", require "holt.test"
    local random = core.random
    function core.random() core.random = random return %d - 15000 end
    print(test.free_port())
    io.stdout:flush()
    core.sleep(1000)]]):format(port))
end

local function got(program)
  return tonumber(program:wait_output("^%d+"))
end

describe("a port of the kit", function()
  it("lies outside the range from which the system chooses", function()
    local file <close> = assert(io.open("/proc/sys/net/ipv4/ip_local_port_range"))
    local low, high = file:read("n", "n")
    local direct, behind = test.start { name = "a" }, test.run(test.write("b.lua", 'require("holt").node {}'))
    local row = test.free_ports(5)
    for _, port in ipairs { test.free_port(), row, row + 4, port_of(direct:address()), port_of(behind:address()),
      port_of(behind:status().listen[1]) } do
      assert.is_true(port < low or port > high or low <= 15000, port)
    end
  end)

  it("is not given to another process while its node is down", function()
    local a = test.start { name = "a" }
    local address = a:address()
    a:kill()
    assert.not_equal(port_of(address), got(rival(port_of(address))))
    a:restart()
    assert.equal(address, a:address())
  end)

  it("is free again after its owner has crashed", function()
    local owner = rival(test.free_port())
    local port = got(owner)
    owner:kill()
    assert.equal(port, got(rival(port)))
  end)

  it("is not one at which a stranger listens", function()
    local owner = rival(test.free_port())
    local port = got(owner)
    local stranger <close> = assert(holt.net.listen("127.0.0.1:" .. port)) -- luacheck: ignore 211
    owner:kill()
    assert.not_equal(port, got(rival(port)))
  end)

  it("leaves TCP and UDP to the spec", function()
    local address = "127.0.0.1:" .. test.free_port()
    assert(core.listen(address)):close()
    assert(require("holt.net.udp").listen(address)):close()
  end)

  it("is asked for by count", function()
    assert.error_matches(function() test.free_ports(0) end, "expected how many ports")
  end)
end)
