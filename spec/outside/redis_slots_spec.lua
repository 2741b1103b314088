-- Tags: redis
-- What the client of a Redis Cluster makes of replies that a healthy cluster on loopback does not give.
local core = require("holt.core")
local fake = require("holt.test.sim.outside.redis")
local holt = require("holt")
local seeds = require("spec.helper.seeds")
local slots = require("holt.redis.cluster.slots")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

describe("the replies of a Redis Cluster", function()
  it("name a server by address or name; an empty host is the one that answers", function()
    for address, host in pairs({ ["10.0.0.2"] = "10.0.0.2", ["::1"] = "::1", ["[fe80::1%eth0]"] = "fe80::1%eth0",
      ["redis-2.example"] = "redis-2.example", [""] = "asked" }) do
      assert.same({ kind = "ASK", slot = 7, host = host, port = 7000 }, slots.parse_redirection("ASK 7 " .. address .. ":7000", "asked"))
    end
    for _, text in ipairs({ "MOVED 7 ?:7000", "MOVED 7 :0", "MOVED 16384 a:1", "MOVED 7 a:65536", "ERR 7 a:1", "MOVED 7 a:1 script: x" }) do
      assert.is_nil(slots.parse_redirection(text, "asked"), text)
    end
  end)

  it("may list servers without a usable address, and further fields", function()
    local asked, replica = { host = "asked", port = 1 }, { host = "::1", port = 2 }
    local named = { host = "asked", port = 1, id = "id", hostname = "a" }
    assert.same({
      { first = 0, last = 9, primary = named, servers = { named, asked } },
      { first = 10, last = 10, servers = { replica } },
    }, slots.parse_ranges({
      { 0, 9, { holt.null, 1, "id", { "hostname", "a" } }, { "", 1 }, { "", 0 } },
      { 10, 10, { "?", 1 }, { "::1", 2 } },
    }, "asked"))
    assert.is_nil(slots.parse_ranges({ { 0, 16383 }, { 0, 16383 } }, "asked"))
  end)

  it("are refused or give valid slots and servers, whatever they hold", function()
    math.randomseed(seeds.first)
    local ATOMS = { -1, 0, 1, 7000, 16383, 16384, 65536, math.maxinteger, "", "?", "a", "::1", "a b", "\0", "[", "]", ":", " ", "MOVED ",
      "99999999999999999999", holt.null }
    local function atom()
      return ATOMS[math.random(#ATOMS)]
    end
    local function damaged(value)
      if math.random(12) == 1 then
        return math.random(3) == 1 and { atom() } or atom()
      end
      for i, item in ipairs(type(value) == "table" and value or {}) do
        value[i] = damaged(item)
      end
      return value
    end
    local function is_within(value, min, max)
      return math.type(value) == "integer" and value >= min and value <= max
    end
    local accepted = 0
    local function check(first, last, endpoint)
      local is_valid = is_within(first, 0, last) and is_within(last, 0, 16383) and is_within(endpoint.port, 1, 65535)
      assert(is_valid and endpoint.host:find("^[^%s%c?]+$"), "seed " .. seeds.first)
      accepted = accepted + 1
    end
    for _ = 1, 5000 do
      local reply = damaged({ { 0, 99, { "a", 1, "id" }, { "", 2 } }, { 100, 16383, { "::1", 3 } } })
      for _, range in ipairs(slots.parse_ranges(reply, "asked") or {}) do
        for _, endpoint in ipairs(range.servers) do
          check(range.first, range.last, endpoint)
        end
      end
      local text = ""
      for _, part in ipairs({ "ASK", " ", 7, " ", "a", ":", 7000 }) do
        text = text .. tostring(damaged(part))
      end
      local redirection = slots.parse_redirection(text, "asked")
      if redirection then
        check(redirection.slot, redirection.slot, redirection)
      end
    end
    assert.is_true(accepted > 5000)
  end)
end)

describe("a client of a Redis Cluster that misbehaves", function()
  -- One server with all slots. `answer(name, port)` gives the reply as bytes; nil gives the usual one.
  local function mock(timeout, answer)
    local listener = assert(core.listen("127.0.0.1:0"))
    local port = tonumber(listener:address():match(":(%d+)$"))
    local server = { counts = {}, redis = holt.redis({ port = port, cluster = true, timeout = timeout }) }
    local usual = { CLUSTER = ("*1\r\n*3\r\n:0\r\n:16383\r\n*2\r\n$0\r\n\r\n:%d\r\n"):format(port) }
    local function serve(stream)
      local bytes = ""
      for piece in function() return (stream:read()) end do
        bytes = bytes .. piece
        local words, after = fake.read_command(bytes, 1)
        while after do
          server.counts[words[1]] = (server.counts[words[1]] or 0) + 1
          stream:write(answer(words[1], port) or usual[words[1]] or "+OK\r\n")
          bytes = bytes:sub(after)
          words, after = fake.read_command(bytes, 1)
        end
      end
      stream:close()
    end
    holt.go(function()
      for stream in function() return (listener:accept()) end do
        holt.go(serve, stream)
      end
    end)
    return setmetatable(server, { __close = function()
      server.redis:close()
      listener:close()
    end })
  end

  it("ends an endless redirection at its timeout, with pauses and few reloads", function()
    local server <close> = mock(0.5, function(name, port)
      return name == "GET" and ("-MOVED 1 :%d\r\n"):format(port) or nil
    end)
    local began, tasks = core.now(), {}
    for i = 1, 50 do
      tasks[i] = holt.go(server.redis.call, server.redis, "GET", "k")
    end
    for _, task in ipairs(tasks) do
      assert.equal("again", select(3, task:join()).code)
    end
    assert.is_true(server.counts.GET <= 50 * 15)
    assert.is_true(server.counts.CLUSTER <= 2 + 10 * (core.now() - began))
  end)

  it("retries through CLUSTERDOWN and a chain of ASK, with ASKING each time", function()
    local replies = { "-CLUSTERDOWN The cluster is down\r\n", "-ASK 1 :PORT\r\n", "-ASK 1 :PORT\r\n", ":7\r\n" }
    local server <close> = mock(PATIENCE, function(name, port)
      return name == "EVAL" and table.remove(replies, 1):gsub("PORT", port) or nil
    end)
    assert.equal(7, server.redis:call("EVAL", "", 1, "k"))
    assert.equal(2, server.counts.ASKING)
  end)

  it("gives the error of a server that is no cluster, or whose slots are malformed", function()
    for reply, code in pairs({ ["-ERR This instance has cluster support disabled\r\n"] = "remote_error", [":1\r\n"] = "protocol" }) do
      local server <close> = mock(600, function() return reply end)
      for _ = 1, 2 do
        assert.equal(code, select(2, server.redis:call("GET", "k")).code)
      end
      assert.is_nil(server.counts.GET)
    end
  end)

  it("runs no command outside of a transaction whose start was canceled", function()
    local gate = core.gate()
    local server <close> = mock(PATIENCE, function() gate:wait() end)
    local redis, codes = server.redis, {}
    local task = holt.go(function()
      assert(redis:call("MULTI"))
      codes[1] = select(2, pcall(redis.call, redis, "SET", "k", 1)).code
      gate:open()
      codes[2] = select(2, redis:call("SET", "k", 2)).code
      codes[3] = select(2, redis:call("EXEC")).code
    end)
    test.wait_until(function() return server.counts.CLUSTER end)
    task:cancel()
    task:join()
    assert.same({ "canceled", "connection_reset", "connection_reset" }, codes)
    assert.is_nil(server.counts.SET)
  end)

  it("believes no slots that share no node id with the known ones, and sends their server nothing until it is back", function()
    local id = "a"
    local server <close> = mock(1, function(name, port)
      return name == "CLUSTER" and ("*1\r\n*3\r\n:0\r\n:16383\r\n*3\r\n$0\r\n\r\n:%d\r\n+%s\r\n"):format(port, id) or nil
    end)
    local redis, reports = server.redis, {}
    redis.events:on("error", function(err) table.insert(reports, err.code) end)
    test.wait_until(function() return redis:call("GET", "k") end)
    id = "b"
    test.wait_until(function()
      local _, err = redis:call("SCRIPT", "FLUSH") -- It reloads the slots.
      return err.code == "unreachable" and err.message:find("another Redis Cluster")
    end)
    assert.is_nil(redis:call("SET", "k", 1))
    assert.same({ nil, nil, { "unreachable" } }, { server.counts.SCRIPT, server.counts.SET, reports })
    id = "a"
    test.wait_until(function() return redis:call("SET", "k", 1) end)
  end)

  it("refuses a list of URLs that is empty, lacks the option, or has two logins", function()
    for text, options in pairs({
      ["names no server"] = { url = {}, cluster = true },
      ["cluster = true"] = { url = { "redis://a", "redis://b" } },
      ["no 'host'"] = { url = { "redis://a", "redis://b" }, cluster = true, host = "c" },
      ["may differ only"] = { url = { "redis://a", "rediss://b" }, cluster = true },
      ["only in host and port"] = { url = { "redis://:one@a", "redis://:two@b" }, cluster = true },
    }) do
      assert.error_matches(function() holt.redis(options) end, text)
    end
  end)

  it("gives connection_refused if no server is there", function()
    local redis <close> = holt.redis({ port = test.free_port(), cluster = true, timeout = 0.3 })
    assert.equal("connection_refused", select(2, redis:call("GET", "k")).code)
    assert(redis:call("MULTI"))
    assert.equal("connection_refused", select(2, redis:call("SET", "k", 1)).code)
    assert.equal("connection_refused", select(2, redis:call("EXEC")).code)
  end)
end)
