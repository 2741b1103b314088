local holt = require("holt")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

-- Nodes of this state over memory, closed after each spec; `serial` makes each address a new one.
local made, serial = {}, 0

local function make(options)
  options.transport = options.transport or "memory"
  local node = holt.node(options)
  made[#made + 1] = node
  return node
end

local function address()
  serial = serial + 1
  return "reach-" .. serial
end

-- What `dropped` tells, each as { peer's name or false, count, code }.
local function drops_of(node)
  local told = {}
  node.events:on("dropped", function(peer, count, err)
    told[#told + 1] = { peer and (peer.name or peer.address), count, err.code }
  end)
  return told
end

local function close_all()
  for _, node in ipairs(made) do
    node:close()
  end
  made = {}
end

describe("a node that emits and closes", function()
  after_each(close_all)

  it("delivers to a peer that begins to listen only then", function()
    local where, got = address(), {}
    local a = make({ name = "a", connect = where })
    assert.is_true(a:emit("job.done", "backup"))
    local ended = holt.go(a.close, a)
    local b = make({ name = "b", listen = where })
    b:on("job.*", function(what)
      got[#got + 1] = what
    end)
    assert.is_true(ended:join())
    assert.same({ "backup" }, got)
  end)

  it("returns how many events nobody took, and tells them by dropped", function()
    local where = address()
    local a = make({ name = "a", connect = where, drain_timeout = 0.05 })
    local told = drops_of(a)
    a:emit("n", 1)
    a:emit("n", 2)
    local ok, err = a:close()
    assert.is_nil(ok)
    assert.equal("unreachable", err.code)
    assert.equal(2, err.undelivered)
    assert.is_truthy(err.message:find(where, 1, true), err.message)
    test.wait_until("the event", function()
      return #told > 0
    end)
    assert.same({ { where, 2, "closed" } }, told)
    assert.is_true(a:close()) -- it is closed; that was told once
  end)
end)

describe("node:ready outside a cluster", function()
  after_each(close_all)

  it("waits until every address in connect has been linked", function()
    local one, two = address(), address()
    make({ name = "one", listen = one })
    local node = make({ name = "n", connect = { one, two }, backoff_max = 0.1 })
    local waiting = holt.go(node.ready, node, PATIENCE)
    make({ name = "two", listen = two })
    assert.is_true(waiting:join())
    assert.equal(2, #node:peers())
  end)

  it("counts the node's own address as reached, and keeps no events for it", function()
    local list, count = { address(), address() }, 0
    local a = make({ name = "a", listen = list[1], connect = list, buffer_max = 5, overflow = "error" })
    local b = make({ name = "b", listen = list[2], connect = list })
    local drops, errors = drops_of(a), {}
    a.events:on("error", function(err)
      if err.code ~= "duplicate" then -- The two nodes may dial each other at the same time.
        errors[#errors + 1] = err
      end
    end)
    b:on("n", function() count = count + 1 end)
    assert.is_true(a:ready(PATIENCE))
    assert.is_true(b:ready(PATIENCE))
    assert.is_true(a:flush(PATIENCE))
    for _ = 1, 20 do
      assert(a:emit("n"))
    end
    test.wait_until("the events", function() return count == 20 end)
    for _, peer in ipairs(a:status().peers) do
      assert.is_true(peer.up)
    end
    assert.same({ {}, {} }, { drops, errors })
  end)

  it("names the addresses that were not, and why", function()
    local one, two = address(), address()
    make({ name = "one", listen = one })
    local node = make({ name = "n", connect = { one, two } })
    test.wait_until("one link is up, and the other has failed", function()
      local peers = node:status().peers
      return (peers[1].up or peers[2].up) and (peers[1].problem or peers[2].problem)
    end)
    local ok, err = node:ready(0.01)
    assert.is_nil(ok)
    assert.equal("timeout", err.code)
    assert.is_nil(err.message:find(one, 1, true))
    assert.is_truthy(err.message:find("no link yet to " .. two .. " (", 1, true), err.message)
  end)

  it("names an address that was given up, unless it was linked before", function()
    local here, nowhere = address(), address()
    local one = make({ name = "one", listen = here })
    local node = make({ name = "n", connect = here, backoff_min = 0.001, backoff_max = 0.01 })
    assert.is_true(node:ready(PATIENCE))
    local peer = node:connect(nowhere, { attempts = 2 })
    local ok, err = node:ready(PATIENCE)
    assert.is_nil(ok)
    assert.equal("unreachable", err.code)
    assert.is_truthy(err.message:find(nowhere .. " (", 1, true), err.message)
    assert.is_nil(err.message:find(here, 1, true))
    peer:close() -- it goes on without it
    assert.is_true(node:ready(0))
    node:connect(nowhere, { attempts = 1 })
    assert.equal("unreachable", select(2, node:ready(PATIENCE)).code)
    make({ name = "two", listen = nowhere })
    node:connect(nowhere) -- a new try counts anew
    assert.is_true(node:ready(PATIENCE))
    local is_closed = false
    node:connect(here, { attempts = 1 }):on("close", function()
      is_closed = true
    end)
    one:close()
    test.wait_until("the end of the peer", function()
      return is_closed
    end)
    assert.is_true(node:ready(0))
  end)

  it("is true at once for a node that dials nobody", function()
    assert.is_true(make({ name = "n" }):ready(0))
  end)

  it("tells a wrong time-out at the caller's line", function()
    local node = make({ name = "n" })
    local ok, message = pcall(function()
      node:ready("soon")
    end)
    assert.is_false(ok)
    assert.matches("^[^:]*reach_spec.lua:%d+: node:ready: the timeout must be", message)
  end)
end)

describe("an event that no other node is there for", function()
  after_each(close_all)

  it("is counted, and told by dropped without a peer", function()
    local node = make({ name = "n", listen = address() })
    local told = drops_of(node)
    node:emit("n", 1)
    node:emit("n", 2)
    test.wait_until("the event", function()
      return #told > 0
    end)
    assert.same({ { nil, 2, "no_peer" } }, told)
    assert.equal(2, node:stats().no_peer)
  end)

  it("is no error of a handler that reads the peer's name all the same", function()
    test.expect_error("attempt to index a nil value")
    local node = make({ name = "n", listen = address() })
    local calls, errors = 0, {}
    node.events:on("dropped", function(peer)
      calls = calls + 1
      return peer.name
    end)
    node.events:on("error", function(err)
      errors[#errors + 1] = err.message
    end)
    node:emit("n", 1)
    test.wait_until("the handler", function()
      return calls == 1
    end)
    node:close()
    assert.same({}, errors)
  end)

  it("is only counted by a node that neither listens nor dials", function()
    local node = make({ name = "n" })
    local told = drops_of(node)
    node:emit("n", 1)
    assert.equal(1, node:stats().no_peer)
    node:close()
    assert.same({}, told)
  end)
end)

describe("an emitter's event", function()
  after_each(close_all)

  it("gets to other members whatever codec the nodes have for their own events", function()
    local where, got = address(), nil
    local function member(options)
      options.codec, options.cluster = "raw", { name = "c", members = 2 }
      return make(options)
    end
    local a, b = member({ name = "a", listen = where }), member({ name = "b", connect = where })
    assert.is_true(a:ready(PATIENCE))
    assert.is_true(b:ready(PATIENCE))
    b:emitter("alerts"):subscribe("fire", function(room)
      got = room
    end)
    local alerts = a:emitter("alerts")
    test.wait_until("the subscription", function()
      return alerts:has_subscribers("fire")
    end)
    assert.same({ "b" }, (alerts:publish("fire", { room = 3 })))
    assert.same({ room = 3 }, got)
  end)
end)

describe("in programs of their own,", function()
  it("a node that SIGTERM ends delivers to a peer that it still dials", function()
    local port = test.free_port()
    local a = test.start { name = "a", connect = { "127.0.0.1:" .. port }, listen = false, flags = { "--drain-timeout=600" } }
    a:eval("node:emit('job.done', 'backup')")
    a.process:kill("TERM")
    local b = test.start { name = "b", listen = "127.0.0.1:" .. port, script = [[
      node = require("holt").node {}
      node:on("job.*", function(what) got = what end)
    ]] }
    assert.same("backup", b:wait_for("got"))
    assert.same(0, (a:wait()))
  end)

  it("events that went nowhere are logged once a minute, not each", function()
    local node = test.start { name = "n" }
    for i = 1, 5 do
      node:eval("node:emit('n')")
      node:wait_for("node:stats().no_peer == " .. i)
    end
    node:stop()
    local _, lines = node:output():gsub("went nowhere: no other node is linked", "")
    assert.same(1, lines)
  end)

  it("a node that listens on all interfaces announces the one that a link goes over", function()
    if not os.execute("unshare -rn true 2> /dev/null") then
      return pending("no network of its own can be made here: unshare -rn")
    end
    local script = test.write("open.lua", [[
      local holt = require "holt"
      local cluster = { name = "c", members = 2 }
      local a = holt.node { name = "a", listen = "0.0.0.0:7001", insecure = true, cluster = cluster }
      print("before", table.concat(a:status().advertise, " "))
      local b = holt.node { name = "b", listen = "[::]:7002", connect = "127.0.0.1:7001", insecure = true, cluster = cluster }
      assert(a:ready(60) and b:ready(60))
      local function tell(when)
        local members = {}
        for _, member in ipairs(a:members()) do members[#members + 1] = member.address end
        table.sort(members)
        print(when, a:status().advertise[1], b:status().advertise[1], table.unpack(members))
      end
      tell "local"
      local c = holt.node { name = "c", connect = "10.1.2.3:7001" }
      assert(c:ready(60))
      while a:members()[1].address ~= "10.1.2.3:7001" and a:members()[2].address ~= "10.1.2.3:7001" do holt.sleep(0.01) end
      tell "other"
      holt.exit(0)
    ]])
    local command = "ip link set lo up; ip address add 10.1.2.3/32 dev lo; exec %s run %s --control none --log-level error"
    local pipe = assert(io.popen(("unshare -rn sh -c '%s' 2>&1"):format(command:format(test.executable, script))))
    local output = pipe:read("a")
    pipe:close()
    assert.same({
      "before\t",
      "local\t127.0.0.1:7001\t127.0.0.1:7002\t127.0.0.1:7001\t127.0.0.1:7002",
      "other\t10.1.2.3:7001\t127.0.0.1:7002\t10.1.2.3:7001\t127.0.0.1:7002",
    }, { output:match("(before[^\n]*)\n(local[^\n]*)\n(other[^\n]*)") }, output)
  end)

  it("a node takes both address families, at [::] and at a name of both, whatever the system's default is", function()
    if not os.execute("unshare -rnm mount --bind /etc/hosts /etc/hosts 2> /dev/null") then
      return pending("no network and hosts file of its own can be had here: unshare -rnm")
    end
    local hosts = test.write("hosts", ":: both\n0.0.0.0 both\n")
    local script = test.write("both.lua", [[
      local holt = require "holt"
      local a = holt.node { name = "a", listen = { "[::]:7001", "both:7002" }, insecure = true }
      for i, address in ipairs { "127.0.0.1:7001", "[::1]:7001", "127.0.0.1:7002", "[::1]:7002" } do
        print(address, holt.node({ name = "b" .. i, connect = address }):ready(60))
      end
      holt.exit(0)
    ]])
    for default = 0, 1 do
      local command = "ip link set lo up; mount --bind %s /etc/hosts; echo %d > /proc/sys/net/ipv6/bindv6only; "
        .. "exec %s run %s --control none"
      command = command:format(hosts, default, test.executable, script)
      local pipe = assert(io.popen(("unshare -rnm sh -c '%s' 2>&1"):format(command)))
      local output = pipe:read("a")
      pipe:close()
      assert.equal("127.0.0.1:7001\ttrue\n[::1]:7001\ttrue\n127.0.0.1:7002\ttrue\n[::1]:7002\ttrue\n", output)
    end
  end)
end)
