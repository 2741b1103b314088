-- Tags: asan sample=2
local core = require("holt.core")
local holt = require("holt")
local test = require("holt.test")

local udp = require("holt.net.udp")

local PATIENCE = require("holt.test.waiting").timeout

local function code_of(result, err)
  assert.is_nil(result)
  return err.code
end

local function echo(data, from, socket)
  assert(socket:send(data, from))
end

describe("UDP", function()
  it("carries empty, binary and the largest datagrams, one by one, to a name too", function()
    local server <close> = assert(udp.listen(":0", echo))
    local client <close> = assert(udp.connect("localhost" .. server.address:match(":%d+$")))
    for _, data in ipairs { "", "a\0\xff", ("x"):rep(65507) } do
      assert(client:send(data))
      assert.same({ data, server.address }, { client:receive(PATIENCE) })
    end
    assert.equal("too_large", code_of(client:send(("x"):rep(65508))))
    assert.same({ is_open = true, sent = 3, received = 3, waiting = 0, dropped = 0 }, client:status())
  end)

  it("talks with another program", function()
    local server <close> = assert(udp.listen("127.0.0.1:0", function(data, from, socket) socket:send(data:upper(), from) end))
    local command = ("exec 3<>/dev/udp/%s; printf ping >&3; head -c4 <&3"):format(server.address:gsub(":", "/"))
    assert.equal("PING", assert(holt.process.run({ "bash", "-c", command }, { timeout = PATIENCE })).stdout)
  end)

  it("speaks IPv6", function()
    local server <close> = udp.listen("[::1]:0", echo)
    if not server then
      return pending("this machine has no IPv6")
    end
    local client <close> = assert(udp.connect(server.address))
    assert(client:send("six"))
    assert.same({ "six", server.address }, { client:receive(PATIENCE) })
    local four <close> = assert(udp.listen(":0"))
    assert.equal("bad_address", code_of(four:send("x", server.address)))
  end)

  it("answers from the address that was asked, if it listens on all", function()
    local network = "ip link set lo up && ip address add 10.1.2.3/32 dev lo && ip address add fd00::2/128 dev lo nodad"
      .. " && ip address add fe80::2/64 dev lo nodad"
    if not os.execute(("unshare -rn sh -c '%s' 2> /dev/null"):format(network)) then
      return pending("no network of its own with IPv6 can be made here: unshare -rn")
    end
    local script = test.write("all.lua", [[
      local udp, patience = require "holt.net.udp", tonumber(arg[1])
      local function ask(own, at, hosts, meanwhile)
        local server <close> = assert(udp.listen(at .. ":7001", { insecure = true }))
        local client <close> = assert(udp.listen(own .. ":0"))
        for _, host in ipairs(hosts) do assert(client:send(host, host .. ":7001")) end
        for _ in ipairs(hosts) do
          local data, from = assert(server:receive(patience))
          assert(not meanwhile or os.execute(meanwhile))
          assert(server:send(data, from))
          print(assert(client:receive(patience)))
        end
      end
      ask("127.0.0.1", "0.0.0.0", { "10.1.2.3", "127.0.0.2", "127.0.0.1" })
      ask("127.0.0.1", "[::]", { "10.1.2.3", "127.0.0.1" })
      ask("[::1]", "[::]", { "[fd00::2]", "[fe80::2%lo]", "[::1]" })
      ask("127.0.0.1", "0.0.0.0", { "10.1.2.3" }, "ip address delete 10.1.2.3/32 dev lo")
    ]])
    local command = ("unset LD_PRELOAD; %s && exec %s run %s -- %s"):format(network, test.executable, script, PATIENCE)
    local result = assert(holt.process.run({ "unshare", "-rn", "sh", "-c", command }, { timeout = 2 * PATIENCE }))
    local expected = ("10.1.2.3 127.0.0.2 127.0.0.1 10.1.2.3 127.0.0.1 [fd00::2] [fe80::2%lo] [::1] "):gsub("(%S+) ", "%1\t%1:7001\n")
    assert.equal(expected .. "10.1.2.3\t127.0.0.1:7001\n", result.stdout, result.stderr)
  end)

  it("tells a client of a time-out and of a refusal, and takes nothing from a third socket", function()
    local server, third <close> = assert(udp.listen(":" .. test.free_port())), assert(udp.listen(":0"))
    local client <close> = assert(udp.connect(server.address))
    assert(third:send("stray", client.address))
    assert.equal("timeout", code_of(client:receive(0.02)))
    server:close()
    assert(client:send("one") and client:send("two"))
    assert.equal("connection_refused", code_of(client:receive(PATIENCE)))
    local again <close> = assert(udp.listen(server.address, echo)) -- luacheck: ignore 211
    assert(client:send("three"))
    assert.equal("three", (client:receive(PATIENCE)))
  end)

  it("refuses wrong addresses, a port in use, and other machines unless allowed", function()
    local server <close> = assert(udp.listen(":0"))
    assert.equal("address_in_use", code_of(udp.listen(server.address)))
    assert.equal("insecure", code_of(udp.listen("0.0.0.0:0")))
    assert.equal("insecure", code_of(udp.listen("[::]:0")))
    for _, address in ipairs { "", "9000", "udp://localhost:1", "unix:1", ":70000", "::1:1", "[x]:1", "127.0.0.1:0", ":1\0:1" } do
      assert.equal("bad_address", code_of(udp.connect(address)), address)
    end
    assert.matches("udp_spec.lua:%d+: socket:send: the address to send to must be", select(2, pcall(function() server:send("x") end)))
  end)

  it("keeps the oldest datagrams of a full queue, and counts the others, on /metrics too", function()
    local level = core.log_level("error")
    finally(function() core.log_level(level) end)
    for name, limits in pairs { few = { max_queue = 3 }, small = { max_queue_bytes = 65536 } } do
      limits.name = name
      local server <close> = assert(udp.listen(":0", limits))
      local client <close> = assert(udp.connect(server.address))
      for i = 1, 5 do
        assert(client:send(i .. ("x"):rep(20000)))
      end
      test.wait_until("two are dropped", function() return server:status().dropped == 2 end)
      local lines = {}
      require("holt.connector.stats").put_all(lines)
      assert.matches(('holt_connector_dropped_total{kind="udp",name="%s"} 2'):format(name), table.concat(lines), 1, true)
      for i = 1, 3 do
        assert.equal(tostring(i), server:receive(0):sub(1, 1))
      end
    end
  end)

  it("counts what the system drops while the loop does not turn", function()
    local server <close> = assert(udp.listen(":0", { max_queue_bytes = 1 << 30 }))
    local client <close> = assert(udp.connect(server.address))
    for _ = 1, 300 do
      assert(client:send(("x"):rep(60000)))
    end
    test.wait_until("all are counted", function() return server:status().received + server:status().dropped == 300 end)
    assert.is_true(server:status().dropped > 0)
  end)

  for ending, code in pairs({ ["holt.exit"] = "holt.exit(0)", ["os.exit"] = "os.exit(0)" }) do
    it(("warns of what the system drops, and of what %s leaves unread"):format(ending), function()
      local child = test.lua([[
        local holt, udp = require "holt", require "holt.net.udp"
        local server = assert(udp.listen("127.0.0.1:0", { max_queue_bytes = 1 << 30 }))
        local client = assert(udp.connect(server.address))
        for _ = 1, 300 do assert(client:send(("x"):rep(60000))) end
        repeat holt.sleep(0.01) until server:status().waiting > 1
      ]] .. code)
      assert.equal(0, (child:wait()))
      assert.matches("the system's receive buffer was full", child:output(), 1, true)
      assert.matches("drops %d+ datagrams that the script has not read", child:output())
    end)
  end

  it("wakes a receiver at a close", function()
    local server = assert(udp.listen(":0"))
    holt.after(0, server.close, server)
    assert.equal("closed", code_of(server:receive()))
    assert.equal("closed", code_of(server:send("x", server.address)))
  end)

  it("keeps a process alive only while a task waits for it", function()
    local child = test.holt("run", test.write("ends.lua", [[
      local holt, udp = require "holt", require "holt.net.udp"
      server = assert(udp.listen(":0"))
      client = assert(udp.connect(server.address))
      holt.race { function() client:receive() end, function() holt.sleep(0.01) end }
      udp.listen(":0", function(data, _, socket) print(data) socket:close() end):close()
      server:send("last", udp.listen(":0", function(data, _, socket) print(data) socket:close() end).address)]]))
    assert.same({ 0, "last" }, { child:wait(), (child:output():gsub("%s+$", "")) })
  end)
end)

describe("UDP in a simulation", function()
  local HEAD = 'holt = require "holt" udp = require "holt.net.udp" holt.node {} '

  local function scenario(server, options, f)
    options.seeds, options.nodes = options.seeds or 1, {
      { name = "a", script = test.write("a.lua", HEAD .. server) },
      { name = "b", script = test.write("b.lua", HEAD .. [[
        client = assert(udp.connect("a:9000"))
        function send(first, last, pause)
          for i = first, last do assert(client:send(tostring(i))) holt.sleep(pause) end
        end]]), connect = { "a" } },
    }
    test.sim("udp", options, function(s)
      s:ready()
      f(s)
    end)
  end

  local function numbers(s)
    local list = {}
    for number in s:output("a"):gmatch("got (%d+)") do
      list[#list + 1] = tonumber(number)
    end
    return list
  end

  local function range(last)
    local list = {}
    for i = 1, last do
      list[i] = i
    end
    return list
  end

  local function server(body)
    return ('socket = assert(udp.listen("0.0.0.0:9000", { insecure = true, max_queue = 10 }, function(n) %s print("got " .. n) end))')
      :format(body)
  end

  it("loses nothing on a sound network; a cut loses all; after a drop some are lost, repeated and reordered", function()
    scenario(server(""), {}, function(s)
      s:eval("b", "send(1, 20, 0.05)")
      s:cut("a")
      s:eval("b", "send(21, 30, 0.05)")
      s:heal()
      s:run(1)
      assert.same(range(20), numbers(s))
      s:drop("a", "b")
      s:eval("b", "send(21, 120, 0.03)")
      s:run(5)
      local got, seen, distinct, is_reordered = numbers(s), {}, 0, false
      for i, n in ipairs(got) do
        is_reordered = is_reordered or not seen[n] and n < (got[i - 1] or 0)
        seen[n], distinct = true, distinct + (seen[n] and 0 or 1)
      end
      assert.same({ true, true, true }, { distinct < 120, #got > distinct, is_reordered })
    end)
  end)

  it("knows names, refusals and crashes", function()
    scenario(server(""), {}, function(s)
      assert.equal("unknown_host", s:eval("b", 'select(2, udp.connect("nowhere.invalid:1")).code'))
      assert.equal("connection_refused", s:eval("b", 'local c = udp.connect("a:1") c:send("") return select(2, c:receive(1)).code'))
      s:pause("a")
      s:eval("b", "send(7, 9, 0.1)")
      s:crash("a")
      s:restart("a")
      s:ready()
      s:eval("b", "send(1, 2, 0.1)")
      assert.same({ 1, 2 }, numbers(s))
    end)
  end)

  it("works off the queue at a stop, and warns of drops", function()
    scenario(server("holt.sleep(0.4)"), {}, function(s)
      s:eval("b", "send(1, 13, 0.025)")
      s:stop("a")
      assert.same(range(11), numbers(s))
      assert.matches("drops datagrams", s:output("a"))
    end)
  end)

  it("names what a stop cuts off", function()
    scenario(server("holt.sleep(60)"), {}, function(s)
      s:eval("b", "send(1, 3, 0.1)")
      s:stop("a")
      assert.matches("the handler of UDP a:9000 (2 datagrams wait)", s:output("a"), 1, true)
    end)
  end)

  it("counts what a stop leaves to a loop of receive", function()
    local code = 'socket = udp.listen("0.0.0.0:9000", { insecure = true }) '
      .. "holt.go(function() while socket:receive() do holt.sleep(60) end end)"
    scenario(code, {}, function(s)
      s:eval("b", "send(1, 3, 0.1)")
      s:stop("a")
      assert.equal(1, select(2, s:output("a"):gsub("UDP a:9000 closes, and drops 2 datagrams", "")))
    end)
  end)

  it("goes on after a handler has raised", function()
    local script = 'require("holt.core").set_error_sink(function() print("got 2") end) ' .. server('assert(n ~= "2")')
    scenario(script, {}, function(s)
      s:eval("b", "send(1, 3, 0.1)")
      assert.same(range(3), numbers(s))
    end)
  end)

  local LOOP = [[
    local socket = assert(udp.listen("0.0.0.0:9000", { insecure = true }))
    holt.go(function() while true do print("got " .. assert(socket:receive())) end end)]]
  for name, script in pairs {
    ["a handler"] = server("holt.sleep(0.01)"),
    ["a loop"] = LOOP,
    ["each in turn"] = ("holt.stash.odd = not holt.stash.odd if holt.stash.odd then %s else %s end"):format(server(""), LOOP),
    ["a socket in the stash"] = ("holt.stash.socket = holt.stash.socket or %s"):format(server(""):match("= (.*)")),
  } do
    it("loses nothing in reloads, with " .. name, function()
      scenario(script .. " holt.sleep(0.1)", {}, function(s)
        s:run(1)
        s:eval("b", "holt.go(send, 1, 100, 0.05)")
        for i = 1, 5 do
          s:run(0.5)
          assert.equal(i ~= 3, s:reload("a", { fail = i == 3 }) ~= nil)
        end
        s:run(5)
        assert.same(range(100), numbers(s))
      end)
    end)
  end

  it("frees the port that the next run does not ask for", function()
    scenario("if not holt.stash.is_later then holt.stash.is_later = true " .. server("") .. " end", {}, function(s)
      assert(s:reload("a"))
      s:run(1)
      assert.equal("connection_refused", s:eval("b", 'client:send("1") return select(2, client:receive(1)).code'))
    end)
  end)
end)
