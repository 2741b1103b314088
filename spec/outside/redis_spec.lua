-- Tags: server redis asan
local core = require("holt.core")
local holt = require("holt")
local nodes = require("holt.test")
local redis = require("spec.helper.redis")

local PATIENCE = require("holt.test.waiting").timeout

describe("a client of Redis", function()
  after_each(redis.stop_all)

  -- Something that answers like Redis: `script(stream)` runs for each connection.
  local function mock(script)
    local listener = assert(core.listen("127.0.0.1:0"))
    local task = holt.go(function()
      while true do
        local stream = listener:accept()
        if not stream then
          return
        end
        script(stream)
        stream:close()
      end
    end)
    local client = holt.redis({ port = tonumber(listener:address():match(":(%d+)$")), timeout = PATIENCE })
    return client, setmetatable({}, { __close = function()
      client:close()
      listener:close()
      task:cancel()
    end })
  end

  it("gives strings, numbers, lists and nothing as Lua values", function()
    local client = redis.start().client
    assert.equal("OK", client:call("SET", "k", "v\0\r\n"))
    assert.equal("v\0\r\n", client:call("GET", "k"))
    assert.equal(1, client:call("INCRBY", "n", 1))
    assert.is_nil(client:call("GET", "none"))
    assert.same({ "v\0\r\n", holt.null }, client:call("MGET", "k", "none"))
    assert.same({ 1, { "a", { 2 } } }, client:call("EVAL", "return {1, {'a', {2}}}", 0))
    local large = ("x"):rep(5 * 1024 * 1024)
    client:call("SET", "large", large)
    assert.is_true(large == client:call("GET", "large"))
  end)

  it("sends a float in the shortest digits that read back equal, and a whole one as an integer", function()
    local client = redis.start().client
    for text, number in pairs({ ["19.99"] = 19.99, ["0.1"] = 0.1, ["0.30000000000000004"] = 0.1 + 0.2, ["0.3333333333333333"] = 1 / 3,
      ["3"] = 3.0, ["1000000000000000000"] = 1e18, ["1e+100"] = 1e100, ["-inf"] = -math.huge }) do
      assert.equal(text, client:call("ECHO", number))
    end
    assert.equal(3, client:call("INCRBY", "n", 6 / 2))
  end)

  local function await_blocked(client, count)
    nodes.wait_until(function()
      return assert(client:call("INFO", "clients")):match("\nblocked_clients:(%d+)") == tostring(count)
    end)
  end

  it("goes on with other commands while some wait for data", function()
    local client = redis.start().client
    assert(client:call("XGROUP", "CREATE", "log", "streams", "$", "MKSTREAM"))
    local pop = holt.go(client.call, client, "blpop", "list", 0)
    local read = holt.go(client.call, client, "XREADGROUP", "GROUP", "streams", "block", "BLOCK", 0, "STREAMS", "log", ">")
    await_blocked(client, 2)
    assert(client:call("RPUSH", "list", "item"))
    assert(client:call("XADD", "log", "1-1", "field", "value"))
    assert.same({ true, { "list", "item" } }, { pop:join() })
    assert.same({ true, { { "log", { { "1-1", { "field", "value" } } } } } }, { read:join() })
  end)

  it("takes no item for a task that was canceled in its BLPOP", function()
    local client = redis.start().client
    local pop = holt.go(client.call, client, "BLPOP", "list", 0)
    await_blocked(client, 1)
    pop:cancel()
    await_blocked(client, 0)
    assert(client:call("RPUSH", "list", "item"))
    assert.equal(1, client:call("LLEN", "list"))
  end)

  it("lets a BLPOP wait for longer than the client's time-out", function()
    local client <close> = holt.redis({ port = redis.start().port, timeout = 1 })
    assert.same({}, { client:call("BLPOP", "list", 1.3) })
  end)

  it("says what the server refused, and goes on", function()
    local client = redis.start().client
    client:call("SET", "k", "v")
    local reply, err = client:call("LPUSH", "k", 1)
    assert.is_nil(reply)
    assert.equal("remote_error", err.code)
    assert.matches("WRONGTYPE", err.message)
    assert.equal("v", client:call("GET", "k"))
    assert.has_error(function()
      client:call("SET", "k", {})
    end, "redis:call: argument 3 must be a string or a number, got table")
  end)

  it("reads replies that are cut anywhere", function()
    local client <const>, ending <close> = mock(function(stream) -- luacheck: ignore 211
      stream:read()
      for byte in ("*4\r\n$5\r\nhello\r\n:-7\r\n$-1\r\n*2\r\n+OK\r\n-ERR no\r\n"):gmatch(".") do
        stream:write(byte)
        holt.sleep(0)
      end
      stream:read()
    end)
    local reply = client:call("ANY")
    assert.same({ "hello", -7, holt.null }, { reply[1], reply[2], reply[3] })
    assert.equal("OK", reply[4][1])
    assert.equal("remote_error", reply[4][2].code)
  end)

  it("sends what several tasks ask as one piece, and gives each its own answer", function()
    local first
    local client <const>, ending <close> = mock(function(stream) -- luacheck: ignore 211
      first = stream:read()
      stream:write("$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n")
      stream:read()
    end)
    client:send({}) -- it is connected
    local answers = assert(holt.all({
      function()
        return client:call("GET", "a")
      end,
      function()
        return client:call("GET", "b")
      end,
      function()
        return client:call("GET", "c")
      end,
    }))
    assert.same({ "1", "2", "3", n = 3 }, answers)
    assert.equal(3, select(2, first:gsub("GET", "")))
  end)

  it("says what something else than Redis answers", function()
    local client <const>, ending <close> = mock(function(stream) -- luacheck: ignore 211
      stream:read()
      stream:write("HTTP/1.1 400 Bad Request\r\n\r\n")
      stream:read()
    end)
    local _, err = client:call("PING")
    assert.equal("protocol", err.code)
  end)

  it("gives up when a server is silent, and comes back when it answers again", function()
    local server = redis.start()
    local client <close> = holt.redis({ port = server.port, timeout = 0.1 })
    server:pause()
    local _, err = client:call("PING")
    assert.equal("timeout", err.code)
    server:resume()
    local patient <close> = holt.redis({ port = server.port })
    assert.equal("PONG", patient:call("PING"))
    server:kill()
    nodes.wait_until("a refusal within the time-out", function()
      return select(2, client:call("PING")).code == "connection_refused"
    end)
    local waiting = holt.go(function()
      return patient:call("PING")
    end)
    server:restart()
    assert.same({ true, "PONG" }, { waiting:join() })
  end)

  it("takes its password from a file or the environment, and tells it to the server alone", function()
    local server = redis.start()
    local file = nodes.write("secret", "open sesame\n")
    server.client:call("CONFIG", "SET", "requirepass", "open sesame")
    local client <close> = holt.redis({ port = server.port, password = { file = file }, database = 3 })
    assert.equal("PONG", client:call("PING"))
    assert.is_nil(tostring(client):find("sesame"))
    nodes.write("secret", "wrong words")
    local other <close> = holt.redis({ port = server.port, password = { file = file } })
    local _, err = other:call("PING")
    assert.equal("permission", err.code)
    assert.is_nil(err.message:find("wrong words"))
    assert.has_error(function()
      holt.redis({ password = { env = "HOLT_NO_SUCH_VARIABLE" } })
    end, "holt.redis: the password cannot be read: the environment has no variable HOLT_NO_SUCH_VARIABLE")
  end)

  it("runs as a user that needs no password, and never as another", function()
    local server = redis.start()
    assert(server.client:call("ACL", "SETUSER", "reader", "on", "nopass", "+acl|whoami"))
    assert.equal("reader", holt.redis({ port = server.port, user = "reader" }):call("ACL", "WHOAMI"))
    local _, err = holt.redis({ port = server.port, user = "stranger" }):call("ACL", "WHOAMI")
    assert.equal("permission", err.code)
    assert.matches("WRONGPASS", err.message)
  end)

  it("takes a URL, and shows its password nowhere", function()
    local server = redis.start()
    assert(server.client:call("ACL", "SETUSER", "shop", "on", ">se/s@me", "~*", "+@all"))
    local client <close> = holt.redis(("redis://shop:se%%2Fs%%40me@127.0.0.1:%d/2"):format(server.port), { name = "by URL" })
    assert.is_false(client:status().connected)
    assert.matches(" db=2 .* user=shop ", client:call("CLIENT", "INFO"))
    local address = "127.0.0.1:" .. server.port
    assert.same({ connected = true, closed = false, server = address, connections = 1, waiting = 0 }, client:status())
    assert.equal("redis " .. address, tostring(client))
    client:call("NONSENSE")
    client:close()
    assert.same({ connections = 0, waiting = 0, connects = 1, failures = 0, sent = 4, received = 0, errors = 1, dropped = 0 },
      require("holt.connector.stats").of("redis", "by URL"))
    for _, url in ipairs({ "http://:sesame@host", "redis://:sesame@host/a", "redis://host?password=sesame", "redis://:sesame@host:0" }) do
      local _, problem = pcall(function() holt.redis(url) end)
      assert.matches("redis_spec.lua:%d+: holt.redis: .*URL", problem)
      assert.not_matches("sesame", problem)
    end
  end)

  it("speaks TLS for rediss://, and checks the server's authority and name", function()
    local authority, port = require("spec.helper.keys").authority(), nodes.free_port()
    local own, keys, trusted = authority:issue("localhost"), authority:issue("client"), authority.folder .. "/ca.pem"
    local folder, url = authority.folder, ("rediss://127.0.0.1:%d/1"):format(port)
    local server = redis.start("--tls-port", tostring(port), "--tls-cert-file", folder .. "/localhost.crt", "--tls-key-file", own,
      "--tls-ca-cert-file", trusted)
    local function failure(tls)
      return select(2, holt.redis(url, { tls = tls }):call("PING")).code
    end
    assert.equal("wrong_authority", failure({ keys = keys, name = "localhost" }))
    assert.equal("wrong_name", failure({ keys = keys, authority = trusted }))
    local client <close> = holt.redis(url, { tls = { keys = keys, authority = trusted, name = "localhost" } })
    local large = ("0123456789"):rep(300000)
    assert.equal("OK", client:call("SET", "k", large))
    assert.is_true(large == client:call("GET", "k"))
    server:kill()
    server:restart()
    assert.equal("PONG", client:call("PING"))
  end)

  it("names the server once when it reports a lost connection", function()
    local server, cause = redis.start(), nil
    local client <close> = holt.redis({ port = server.port, timeout = PATIENCE })
    client.events:on("disconnected", function(err) cause = err end)
    assert.equal("PONG", client:call("PING"))
    holt.go(function() client:call("SHUTDOWN", "NOSAVE") end):join()
    nodes.wait_until("the loss is reported", function() return cause end)
    assert.equal(1, select(2, cause.message:gsub(":" .. server.port, "")), cause.message)
  end)

  it("says that a command without a reply may have been done, and does not send it again", function()
    local count = 0
    local client <const>, ending <close> = mock(function(stream) -- luacheck: ignore 211
      count = count + select(2, stream:read():gsub("INCR", ""))
    end)
    local _, err = client:call("INCR", "n")
    assert.same({ "connection_reset", true }, { err.code, err.may_have_run })
    _, err = holt.redis("redis://" .. client:status().server):call("INCR", "n")
    assert.same({ "unknown", "connection_reset", true, 2 }, { err.code, err.cause, err.may_have_run, count })
  end)

  it("holds back commands that a paused server does not take, and sends all when it goes on", function()
    local server, tasks, large = redis.start(), {}, ("x"):rep(1024 * 1024)
    local client <close> = holt.redis({ port = server.port, timeout = 30 })
    assert(client:call("PING"))
    server:pause()
    for i = 1, 80 do
      tasks[i] = holt.go(client.call, client, "SET", i % 2, large)
    end
    nodes.wait_until("all calls wait", function() return tasks[80]:status() == "waiting" end)
    assert.is_true(client:status().waiting <= 48) -- 16 MiB in the system's hands, in the writer's, and queued
    server:resume()
    for _, task in ipairs(tasks) do
      assert.same({ true, "OK" }, { task:join() })
    end
  end)

  it("leaves a server that has become a replica", function()
    local connections = 0
    local client <const>, ending <close> = mock(function(stream) -- luacheck: ignore 211
      connections = connections + 1
      while stream:read() do
        stream:write(connections == 1 and "-READONLY You can't write against a read only replica.\r\n" or "+OK\r\n")
      end
    end)
    assert.equal("again", select(2, client:call("SET", "k", 1)).code)
    assert.equal("OK", client:call("SET", "k", 1))
  end)

  describe("with state on a connection", function()
    local server, client
    before_each(function()
      server = redis.start()
      client = holt.redis({ port = server.port })
    end)
    after_each(function() client:close() end)

    local function in_task(f, ...)
      return select(2, assert(holt.go(f, ...):join()))
    end

    local function cut()
      assert(server.client:call("CLIENT", "KILL", "TYPE", "normal"))
      nodes.wait_until(function() return client:status().connections == 0 end)
    end

    it("keeps WATCH while the task does something else for longer than an idle connection lasts", function()
      assert(client:call("WATCH", "stock"))
      assert(server.client:call("SET", "stock", 6))
      local idle <close> = holt.redis({ port = server.port })
      assert(idle:call("PING"))
      nodes.wait_until("a younger connection is closed as idle", function() return idle:status().connections == 0 end)
      assert.same({ "OK", "QUEUED" }, { client:call("MULTI"), client:call("SET", "stock", 9) })
      assert.same({ n = 1 }, table.pack(client:call("EXEC")))
      assert.equal("6", client:call("GET", "stock"))
    end)

    it("fails an EXEC with a failed command, and keeps the replies of the others, which have run", function()
      assert(client:call("MSET", "stock", 10, "orders", 0))
      assert(client:call("MULTI"))
      assert(client:call("DECR", "stock"))
      assert(client:call("EVAL", "return redis.error_reply('TRYAGAIN later')", 0))
      assert(client:call("RPUSH", "orders", "tea"))
      local replies, err = client:call("exec")
      assert.same({ nil, "remote_error", true, "TRYAGAIN later" }, { replies, err.code, err.may_have_run, err.cause })
      assert.matches("command 2 of 3 .* the other commands have run", err.message)
      assert.same({ 9, "WRONGTYPE" }, { err.replies[1], err.replies[3].cause:match("%u+") })
      assert.equal("9", client:call("GET", "stock"))
    end)

    it("keeps the commands of other tasks out of a transaction", function()
      assert(client:call("SET", "colour", "green"))
      assert(client:call("MULTI"))
      assert(client:call("INCR", "visits"))
      assert.equal("green", in_task(client.call, client, "GET", "colour"))
      assert.same({ 1 }, client:call("EXEC"))
    end)

    it("runs more transactions than it has connections for, and takes back those of tasks that have ended", function()
      local tasks = {}
      client = holt.redis({ port = server.port, timeout = 30 })
      for i = 1, 400 do
        tasks[i] = holt.go(function()
          assert(client:call("MULTI"))
          assert(client:call("INCR", "n"))
          assert.is_true(client:status().connections <= 129)
          if i % 2 == 0 then
            return #assert(client:call("EXEC"))
          end
          return client:call("DISCARD") and client:call("WATCH", "n") and 1
        end)
      end
      for _, task in ipairs(tasks) do
        assert.same({ true, 1 }, { task:join() })
      end
      assert.equal("200", client:call("GET", "n"))
    end)

    it("fails the EXEC of a task that has lost its WATCH, and takes the next transaction", function()
      for _, expected in ipairs({ "connection_reset", "done" }) do
        assert(client:call("WATCH", "n"))
        if expected ~= "done" then
          cut()
        end
        assert.is_nil(client:call("GET", "n"))
        assert(client:call("MULTI"))
        assert(client:call("INCR", "n"))
        local replies, err = client:call("EXEC")
        assert.equal(expected, replies and "done" or err.code)
      end
      assert.equal("1", client:call("GET", "n"))
    end)

    it("runs no command of a transaction that has lost its connection", function()
      assert(client:call("MULTI"))
      assert(client:call("INCR", "n"))
      cut()
      for _, words in ipairs({ { "INCR", "n" }, { "INCR", "n" }, { "EXEC" } }) do
        assert.equal("connection_reset", select(2, client:call(table.unpack(words))).code)
      end
      assert.equal(0, client:call("EXISTS", "n"))
    end)

    it("keeps the SELECT of the top level for all tasks, and that of a task for it alone, on every connection", function()
      local function database()
        return client:call("CLIENT", "INFO"):match(" db=(%d+)")
      end
      assert.equal("OK", client:call("SELECT", 3))
      assert.equal("remote_error", select(2, client:call("SELECT", 99)).code)
      assert.same({ "5", "3" }, { in_task(function()
        assert(client:call("SELECT", 5))
        cut()
        return database(), in_task(database)
      end) })
      assert.same({ "OK", "QUEUED", { "OK" } }, { client:call("MULTI"), client:call("SELECT", 4), client:call("EXEC") })
      assert.equal("4", database())
      assert.same({ "RESET", "0" }, { client:call("RESET"), database() })
    end)

    it("repeats the script's AUTH and name on every connection", function()
      assert(server.client:call("ACL", "SETUSER", "shop", "on", ">sesame", "+@all"))
      assert.equal("permission", select(2, client:call("AUTH", "shop", "wrong")).code)
      assert.same({ "OK", "OK" }, { client:call("AUTH", "shop", "sesame"), client:call("CLIENT", "SETNAME", "till") })
      cut()
      assert.matches(" name=till .* user=shop ", client:call("CLIENT", "INFO"))
    end)

    it("refuses a subscription, whose messages would be taken for replies", function()
      assert.equal("unsupported", select(2, client:call("subscribe", "news")).code)
    end)

    it("tells commands with one reply from those with several or none", function()
      assert.equal("OK", client:call("client", "reply", "on"))
      assert.same({ "unsubscribe", "a", 0 }, client:call("UNSUBSCRIBE", "a"))
      assert.equal("unsupported", select(2, client:call("UNSUBSCRIBE", "a", "b")).code)
      assert.equal("unsupported", select(2, client:call("CLIENT", "REPLY", "SKIP")).code)
    end)

    it("keeps its connection when a script repeats its login before each command", function()
      assert(server.client:call("ACL", "SETUSER", "shop", "on", ">sesame", "+@all"))
      local ids = {}
      for i = 1, 3 do
        assert.same({ "OK", "OK" }, { client:call("AUTH", "shop", "sesame"), client:call("CLIENT", "SETNAME", "till") })
        ids[i] = assert(client:call("CLIENT", "ID"))
      end
      assert.same({ ids[1], ids[1], ids[1] }, ids)
    end)

    it("sends WAIT on the connection of the transaction, the only one whose writes it counts", function()
      assert(client:call("MULTI"))
      assert(client:call("CLIENT", "ID"))
      assert(in_task(client.call, client, "PING"))
      local id = assert(client:call("EXEC"))[1]
      assert.equal(0, client:call("WAIT", 0, 0))
      assert.matches(" cmd=wait ", server.client:call("CLIENT", "LIST", "ID", id))
    end)

    it("sends WAIT on the connection of a waiting command that has taken an item", function()
      assert(client:call("RPUSH", "todo", "a"))
      assert.equal("a", client:call("BLMOVE", "todo", "doing", "LEFT", "RIGHT", 0))
      local id = assert(server.client:call("CLIENT", "LIST"):match("%f[%w]id=(%d+)[^\n]* cmd=blmove "))
      assert.equal(0, client:call("WAIT", 0, 0))
      assert.matches(" cmd=wait ", server.client:call("CLIENT", "LIST", "ID", id))
    end)

    it("keeps the transaction of a failed request, job or journal handler out of the next one", function()
      nodes.expect_error("the first run fails")
      nodes.holt("run", nodes.write("left.lua", ([[
        local holt = require("holt")
        local node, redis, runs = holt.node { data = %q, cluster = { name = "c", members = 1 } }, holt.redis { port = %d }, {}
        local function add(key)
          runs[key] = (runs[key] or 0) + 1
          redis:call("MULTI")
          redis:call("INCR", key)
          assert(runs[key] > 1, "the first run fails")
          redis:call("EXEC")
          redis:call("INCR", "done")
        end
        local web = node:http { listen = "127.0.0.1:0" }:get("/", function() add("request") end)
        local queue, log = node:queue("q", { backoff = 0.01 }), assert(node:journal("j", { codec = "json" }))
        queue:work(function() add("job") end)
        log:on("add", function(key) add(key) end, { retries = 1 })
        holt.go(function()
          holt.http.request(web.url)
          holt.http.request(web.url)
          assert(queue:put("job"))
          assert(log:emit("add", "entry"))
        end)
      ]]):format(nodes.folder() .. "/data", server.port)))
      nodes.wait_until(function() return client:call("GET", "done") == "3" end)
      assert.same({ "1", "1", "1" }, client:call("MGET", "request", "job", "entry"))
    end)

    it("warns once of each way to spread a transaction over tasks", function()
      local program = nodes.holt("run", nodes.write("spread.lua", ([[
        local holt = require("holt")
        local redis = holt.redis { port = %d }
        for _ = 1, 2 do
          redis:call("MULTI")
          holt.go(redis.call, redis, "INCR", "n"):join()
          redis:call("EXEC")
          holt.go(redis.call, redis, "WATCH", "n"):join()
        end
      ]]):format(server.port)))
      assert.equal(0, program:wait())
      assert.equal(1, select(2, program:output():gsub("EXEC of an empty transaction", "")))
      assert.equal(1, select(2, program:output():gsub("has left its WATCH", "")))
    end)
  end)

  it("does what docs/use/redis.md says", function()
    local server, page = redis.start(), assert(holt.file.read("docs/use/redis.md"))
    for text in page:gsub("```lua\n%-%- not run.-```", ""):gmatch("```lua\n(.-)```") do
      local environment = setmetatable({ holt = holt, print = function() end }, { __index = _G })
      assert(load((text:gsub("6379", tostring(server.port))), "=block", "t", environment))()
    end
    assert.equal("9", server.client:call("GET", "stock"))
  end)

  it("keeps no process alive that has nothing else to do", function()
    local server = redis.start()
    local script = nodes.write("once.lua", ("print(require('holt').redis { port = %d }:call('PING'))"):format(server.port))
    local program = nodes.holt("run", script)
    assert.equal(0, program:wait())
    assert.equal("PONG", program:output("stdout"))
  end)

  it("says what to install where the library is missing", function()
    local script = nodes.write("missing.lua", [[
      package.loadlib = function() return nil, "libhiredis.so.0.14: cannot open shared object file" end
      print(pcall(require("holt").redis, {}))
    ]])
    local program = nodes.holt("run", script)
    program:wait()
    assert.matches("apt%-get install libhiredis0.14", program:output())
  end)
end)
