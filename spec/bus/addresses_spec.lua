-- The addresses that nodes announce, dial and report, on machines of their own.
-- Tags: http sample=3
local lan = require("spec.helper.lan")
local lists = require("holt.util.lists")
local process = require("holt.process")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { insecure = true, backoff_min = 0.02, backoff_max = 0.1, %s }
  function peer() return node:status().peers[1] end
  function addresses()
    local by_name = {}
    for _, member in ipairs(node:members()) do by_name[member.name] = member.address end
    return by_name
  end]]
local LISTENS = "listen = '0.0.0.0:7001', "
local DIALS = "connect = 'hub.test:7001', "

local function start(machine, name, options)
  return test.start({ name = name, prefix = machine.prefix, listen = false, script = SCRIPT:format(options) })
end

local function run(machine, script)
  local result = assert(process.run(lists.joined(machine.prefix, { "sh", "-ec", script })))
  assert(result.ok, result.stderr)
end

describe("on a network,", function()
  if not lan.is_possible() then
    return pending(lan.LACK)
  end
  local network, first

  before_each(function()
    network = lan.new()
    first = network:machine()
  end)

  describe("a host name that is no longer found", function()
    -- Returns a device that has lost both its hub and the hub's name.
    local function orphan(hub_options, options)
      network:set_names({ ["hub.test"] = { first } })
      local hub = start(first, "hub", LISTENS .. hub_options)
      local device = start(first, "device", DIALS .. options)
      device:wait_for("peer().up")
      network:set_names({})
      hub:kill()
      device:wait_for("peer().attempts > 2")
      return device
    end

    it("still leads to the former peer", function()
      local device = orphan("", "")
      start(first, "hub", LISTENS)
      device:wait_for("peer().up")
    end)

    it("still leads a client to its member", function()
      local member = "advertise = 'hub.test:7001', cluster = { members = 1 }"
      local device = orphan(member, "cluster = { client = true }")
      start(first, "hub", LISTENS .. member)
      device:wait_for("peer().connects > 1")
    end)

    it("leads to no other node that has got the IP address, until the name returns", function()
      local device = orphan("", "")
      local stranger = start(first, "stranger", LISTENS)
      device:wait_for([[peer().problem:find("'stranger', not 'hub'")]])
      assert.equal(1, device:eval("peer().connects"))
      assert.equal(0, stranger:eval("#node:peers()"))
      network:set_names({ ["hub.test"] = { first } })
      device:wait_for("peer().up and peer().name == 'stranger'")
    end)

    it("leads nowhere after buffer_timeout", function()
      local device = orphan("", "buffer_timeout = 0.01")
      device:wait_for("peer().attempts > 8")
      start(first, "hub", LISTENS):wait_for("node")
      device:wait_for("peer().attempts > " .. device:eval("peer().attempts") + 2)
      assert.equal(1, device:eval("peer().connects"))
    end)
  end)

  describe("a member", function()
    -- Three founders that dial only the first. In `options`, {i} stands for a node's number, and {ip} for its machine's address.
    local function founders(options, setup)
      local machines = { first, network:machine(), network:machine() }
      local nodes = {}
      for i, machine in ipairs(machines) do
        local values = { i = i, ip = machine.ip, first = first.ip }
        if setup then
          run(machine, (setup:gsub("{(%a+)}", values)))
        end
        nodes[i] = start(machine, "n" .. i, "cluster = { members = 3 }, " .. options:gsub("{(%a+)}", values))
      end
      return nodes, machines
    end

    for _, second in ipairs({ "{ip}", "0.0.0.0" }) do
      it("announces its listener at " .. second .. " instead of loopback", function()
        local nodes, machines = founders(("listen = { '127.0.0.1:7000', '%s:7001' }, connect = '{first}:7001'"):format(second))
        nodes[3]:wait_for(("node:ready(0) and addresses().n2 == '%s:7001'"):format(machines[2].ip))
      end)
    end

    it("announces the interface of a member's link, though another node linked first", function()
      run(first, "ip address add 198.51.100.1/32 dev lo")
      local member = start(first, "n1", LISTENS .. "cluster = { members = 2 }")
      start(first, "sidecar", "connect = '198.51.100.1:7001'"):wait_for("peer().up")
      start(network:machine(), "n2", LISTENS .. ("cluster = { members = 2 }, connect = '%s:7001'"):format(first.ip))
      member:wait_for(("node:ready(0) and addresses().n1 == '%s:7001'"):format(first.ip))
    end)

    it("lists the addresses of founders that cannot reach each other", function()
      local nodes = founders(LISTENS .. "advertise = '127.0.0.1:710{i}', connect = '{first}:7001'")
      local problem = nodes[1]:wait_for("(node:status().cluster.problem or ''):match('check `advertise`.*')")
      for i = 1, 3 do
        assert.matches(("n%d at 127.0.0.1:710%d"):format(i, i), problem, 1, true)
      end
    end)

    it("joins over link-local addresses that it advertises #slow", function()
      local options = "listen = '[fe80::{i}%eth0]:7001', advertise = '[fe80::{i}%eth0]:7001', connect = '[fe80::1%eth0]:7001'"
      founders(options, "ip address add fe80::{i}/64 dev eth0 nodad")[3]:wait_for("node:ready(0)")
    end)
  end)

  -- libzmq 4588, OpenDJ 728: a redial connects to itself, and the server cannot start.
  it("a dial whose source port is the dialled port is refused, and leaves the port free", function()
    run(first, "echo 40002 40002 > /proc/sys/net/ipv4/ip_local_port_range")
    local device = start(first, "device", "connect = '127.0.0.1:40002'")
    assert.matches("refused", device:wait_for("peer() and peer().attempts > 1 and peer().problem"))
    device:stop()
    start(first, "hub", "listen = '127.0.0.1:40002'"):wait_for("node")
  end)

  it("metrics have no link for the node's own address", function()
    local node = start(first, "n1", LISTENS .. "connect = { '127.0.0.1:7001', '127.0.0.1:7002' }, http = ':8080'")
    node:wait_for("#node:status().peers == 1")
    local metrics = node:eval("assert(require('holt').http.request('http://127.0.0.1:8080/metrics')).body")
    assert.same({ "127.0.0.1:7002" }, lists.matches(metrics, 'holt_link_up{peer="(.-)"}'))
  end)

  it("holt status shows the dialled address of a link, until its node returns from another machine", function()
    local old = network:machine()
    local new = network:machine()
    local other = start(old, "n2", LISTENS)
    other:wait_for("node")
    local node = start(first, "n1", LISTENS .. ("connect = '%s:7001', backoff_min = 600, backoff_max = 600"):format(old.ip))
    node:wait_for("peer().up")
    local function links_after_restart(machine)
      other:kill()
      node:wait_for("not peer().up")
      other = start(machine, "n2", LISTENS .. ("connect = '%s:7001'"):format(first.ip))
      node:wait_for("peer().up")
      local status = test.holt("status", "--control", node.control)
      status:wait()
      return table.concat(lists.matches(status:output(), "link +n2 (%S*) up"), " ")
    end
    assert.equal(old.ip .. ":7001", links_after_restart(old))
    assert.matches("^" .. new.ip .. ":%d+$", links_after_restart(new))
  end)
end)
