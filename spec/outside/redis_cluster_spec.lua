-- Tags: server redis
local certificates = require("spec.helper.certificates")
local clusters = require("spec.helper.redis_cluster")
local holt = require("holt")
local keys = require("holt.redis.cluster.keys")
local members = require("spec.helper.cluster")
local seeds = require("spec.helper.seeds")
local shards = require("holt.redis.cluster.shards")
local slots = require("holt.redis.cluster.slots")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

describe("with a Redis Cluster", function()
  local cluster, clients

  setup(function() cluster = clusters.start() end)
  teardown(function() cluster:stop() end)
  before_each(function() clients = {} end)
  after_each(function()
    for _, client in ipairs(clients) do
      client:close()
    end
  end)

  -- A client that has loaded the slots.
  local function connect(timeout, seed)
    local client = holt.redis(clusters.url((seed or cluster.servers[1]).port, "app"), { cluster = true, timeout = timeout or PATIENCE })
    table.insert(clients, client)
    test.wait_until(function() return client:call("PING") end)
    return client
  end

  local function code_of(result, err)
    assert.is_nil(result)
    return err.code
  end

  local function errors_at(server, name)
    return server:count("errorstat_" .. name .. ":count=(%d+)")
  end

  -- Starts `f`, and returns its task once the server has turned it away.
  local function turned_away(server, name, f, ...)
    local before = errors_at(server, name)
    local task = holt.go(f, ...)
    test.wait_until(name, function() return errors_at(server, name) > before end)
    return task
  end

  local function await_blocked(server, count)
    test.wait_until(function() return server:count("\nblocked_clients:(%d+)") == count end)
  end

  describe("the client", function()
    it("computes the slots that CLUSTER KEYSLOT gives", function()
      local samples = { "", "123456789", "{a}b", "a{b}{c}", "a{}{b}", "a{{b}}", "}a{b", "{", "{}", "a{b", "{\0}", "\255\0" }
      math.randomseed(seeds.first)
      for _ = 1, 1000 do
        table.insert(samples, (("."):rep(math.random(12)):gsub(".", function()
          return ({ "{", "}", string.char(math.random(0, 255)) })[math.min(3, math.random(6))]
        end)))
      end
      for _, key in ipairs(samples) do
        assert.equal(cluster:slot_of(key), slots.of(key), ("%q"):format(key))
      end
    end)

    it("finds the first key where the server does, and takes no write for a read", function()
      local server = cluster.servers[1]
      local numbered = { "1", "2", "3", "4" }
      for _, command in ipairs(server:run("COMMAND")) do
        local name, flags, position = command[1]:upper(), table.concat(command[3], " "), command[4]
        local has_fixed_keys = not flags:find("movablekeys") and not command[10][1] and not name:find("^S%u*SUBSCRIBE$")
        if has_fixed_keys then
          assert.equal(numbered[position], keys.first(name, { name, table.unpack(numbered) }), name)
        end
        assert.is_true(keys.may_write(name) or not flags:find("write"), name)
      end
      for _, text in ipairs({ "EVAL s 1 k", "FCALL_RO f 2 k l", "XREAD COUNT 1 STREAMS k 0", "XREADGROUP GROUP streams c streams k >",
        "BLMPOP 0 1 k LEFT", "ZUNION 2 k l", "ZUNIONSTORE k 1 l", "OBJECT ENCODING k", "XINFO STREAM k", "MEMORY USAGE k",
        "MIGRATE h 1 k 0 1", "SORT k" }) do
        local words = {}
        for word in text:gmatch("%S+") do
          table.insert(words, word)
        end
        assert.equal(server:run("COMMAND", "GETKEYS", table.unpack(words))[1], keys.first(words[1], words), text)
      end
    end)

    it("sends the commands of many tasks straight to their servers, and logs in at each", function()
      local redis, tasks = connect(), {}
      local function count_moved()
        local count = 0
        for _, server in ipairs(cluster.servers) do
          count = count + errors_at(server, "MOVED")
        end
        return count
      end
      local before = count_moved()
      for i = 1, 60 do
        tasks[i] = holt.go(redis.call, redis, "incrby", "spread " .. i, i)
      end
      for i = 1, 60 do
        assert.same({ true, i }, { tasks[i]:join() })
      end
      assert.is_true(redis:status().connected) -- The connections close after an idle second.
      for i = 1, 60 do
        assert.equal(tostring(i), cluster:owner_of("spread " .. i):run("GET", "spread " .. i))
      end
      assert.equal(before, count_moved())
    end)

    it("gives a wrong or missing password at once, and repeats a later AUTH at every server", function()
      local port = cluster.servers[1].port
      local wrong <close> = holt.redis(("redis://:wrong@127.0.0.1:%d"):format(port), { cluster = true, timeout = 600 })
      assert.equal("permission", code_of(wrong:call("GET", "a")))
      local redis <close> = holt.redis({ port = port, cluster = true, timeout = 600 })
      assert.equal("permission", code_of(redis:call("GET", "a")))
      assert.equal("OK", redis:call("AUTH", clusters.PASSWORD))
      for _, key in ipairs({ "a", "b", "c" }) do
        assert.equal("OK", redis:call("SET", key, 1))
      end
    end)

    it("checks the configured name at servers that announce an address", function()
      local options = { port = cluster.servers[1].tls_port, cluster = true, tls = { authority = cluster.authority } }
      local url = clusters.url(options.port)
      local unnamed <close> = holt.redis(url, options)
      assert.equal("wrong_name", code_of(unnamed:call("GET", "a")))
      local redis <close> = holt.redis((url:gsub("127.0.0.1", certificates.NAME)), options)
      for _, key in ipairs({ "a", "b", "c" }) do
        assert.equal("OK", redis:call("SET", key, 1))
      end
    end)

    it("accepts a certificate for the name that a server announces, as its endpoint or beside its address", function()
      local seed = cluster:owner_of("a")
      local function configure(name, value)
        for _, server in ipairs(cluster.servers) do
          server:run("CONFIG", "SET", name, value)
        end
      end
      local function await_names(count)
        test.wait_until(function() return select(2, seed:run("CLUSTER", "NODES"):gsub(certificates.NAME, "")) == count end)
      end
      local function write()
        local tls = { authority = cluster.authority, name = "holt" }
        local redis <close> = holt.redis(clusters.url(seed.tls_port), { cluster = true, tls = tls, timeout = PATIENCE })
        local reply, err = redis:call("SET", "b", 1)
        return reply or err.code
      end
      local files = certificates.get() -- Only the seed has the configured name.
      seed:run("CONFIG", "SET", "tls-cert-file", files.client_keys, "tls-key-file", files.client_keys)
      local results = { write() }
      configure("cluster-announce-hostname", certificates.NAME)
      await_names(#cluster.servers)
      results[2] = write()
      configure("cluster-preferred-endpoint-type", "hostname")
      results[3] = write()
      configure("cluster-preferred-endpoint-type", "ip")
      configure("cluster-announce-hostname", "")
      seed:run("CONFIG", "SET", "tls-cert-file", files.certificate, "tls-key-file", files.key)
      assert.same({ "wrong_name", "OK", "OK" }, results)
    end)

    it("starts from a list of servers while the first is down, also with an AUTH of the script", function()
      local absent, port = test.free_port(), cluster.servers[2].port
      local redis <close> = holt.redis({ url = { clusters.url(absent), clusters.url(port) }, cluster = true, timeout = PATIENCE })
      assert.equal("OK", redis:call("SET", "a", "seeded"))
      local bare <close> = holt.redis({ url = { "redis://:" .. absent, "redis://:" .. port }, cluster = true, timeout = PATIENCE })
      assert.equal("OK", bare:call("AUTH", clusters.PASSWORD))
      assert.equal("seeded", bare:call("GET", "a"))
    end)

    it("broadcasts or refuses each command whose request_policy names several servers", function()
      local redis = connect()
      local OWN_RULE = { PING = true, INFO = true, WAIT = true, WAITAOF = true, ["CLIENT SETNAME"] = true, ["CLIENT SETINFO"] = true }
      local count = 0
      local function check(command)
        local name = command[1]:upper():gsub("|", " ")
        local policy = table.concat(command[8], " "):match("request_policy:(%S+)")
        if policy and policy ~= "multi_shard" and not OWN_RULE[name] and not shards.BROADCAST[name] then
          assert.equal("unsupported", code_of(redis:call(name:lower():match("^(%S+) ?(.*)"))), name)
          count = count + 1
        end
        for _, subcommand in ipairs(command[10]) do
          check(subcommand)
        end
      end
      for _, command in ipairs(cluster.servers[1]:run("COMMAND")) do
        check(command)
      end
      assert.is_true(count > 20)
    end)

    it("changes functions at every primary, also after an error at one", function()
      local redis = connect()
      local library = "#!lua name=shop\nredis.register_function('tax', function() return %d end)"
      local function taxes()
        return { (redis:call("FCALL", "tax", 1, "a")), (redis:call("FCALL", "tax", 1, "b")), (redis:call("FCALL", "tax", 1, "c")) }
      end
      cluster:owner_of("b"):run("FUNCTION", "LOAD", library:format(7))
      local _, err = redis:call("FUNCTION", "LOAD", library:format(16))
      assert.same({ "remote_error", true, "2 of 3" }, { err.code, err.may_have_run, err.message:match("%d of %d") })
      assert.same({ 16, 7, 16 }, taxes())
      assert.equal("shop", redis:call("function", "load", "replace", library:format(19)))
      assert.same({ 19, 19, 19 }, taxes())
      assert(redis:call("MULTI"))
      assert.equal("unsupported", code_of(redis:call("FUNCTION", "FLUSH")))
      assert(redis:call("DISCARD"))
      assert.equal("OK", redis:call("FUNCTION", "DELETE", "shop"))
      assert.same({}, taxes())
    end)

    it("says that a script exists only if every primary has it", function()
      local redis = connect()
      local everywhere = assert(redis:call("SCRIPT", "LOAD", "return 0"))
      for i, server in ipairs(cluster:primaries()) do
        assert.same({ 0, 1 }, redis:call("SCRIPT", "EXISTS", server:run("SCRIPT", "LOAD", "return " .. i), everywhere))
      end
      assert(redis:call("SCRIPT", "FLUSH"))
      for _, server in ipairs(cluster:primaries()) do
        assert.same({ 0 }, server:run("SCRIPT", "EXISTS", everywhere))
      end
    end)

    it("refuses what concerns all servers, subscriptions, other databases and keys of two slots", function()
      local redis = connect()
      for _, words in ipairs({ { "keys", "*" }, { "SCAN", 0 }, { "DBSIZE" }, { "FLUSHALL" }, { "FLUSHDB" }, { "SELECT", 1 }, { "READONLY" },
        { "SUBSCRIBE", "news" }, { "SSUBSCRIBE", "news" } }) do
        assert.equal("unsupported", code_of(redis:call(table.unpack(words))))
      end
      assert.equal(0, redis:call("PUBLISH", "news", "text"))
      assert.equal(0, redis:call("SPUBLISH", "news", "text"))
      assert.matches("^CROSSSLOT", select(2, redis:call("MGET", "a", "b")).cause)
      assert.error_matches(function() holt.redis("redis://127.0.0.1/1", { cluster = true }) end, "only database 0")
    end)

    it("sends a command without a key to a primary, also if a replica is configured", function()
      assert.equal("master", connect(PATIENCE, cluster:owner_of("a").partner):call("ROLE")[1])
    end)

    it("keeps no process alive that has nothing else to do", function()
      local script = "print(require('holt').redis(%q, { cluster = true }):call('ECHO', 'over'))"
      local program = test.holt("run", test.write("once.lua", script:format(clusters.url(cluster.servers[1].port))))
      assert.equal(0, program:wait())
      assert.matches("over", program:output())
    end)

    it("names the option in a MOVED without it", function()
      local _, err = cluster:other_than("a").client:call("GET", "a")
      assert.equal("remote_error", err.code)
      assert.equal(("MOVED %d 127.0.0.1:%d"):format(cluster:slot_of("a"), cluster:owner_of("a").port), err.cause)
      assert.matches("cluster = true", err.message)
    end)

    it("loads a script at every primary, and never repeats one that has run", function()
      local redis = connect()
      local sha = assert(redis:call("SCRIPT", "LOAD", "redis.call('INCR', KEYS[1]) return redis.error_reply('TRYAGAIN later')"))
      for _, key in ipairs({ "{a}runs", "{b}runs", "{c}runs" }) do
        assert.equal("TRYAGAIN later", select(2, redis:call("EVALSHA", sha, 1, key)).cause)
        assert.equal("1", redis:call("GET", key))
      end
    end)

    it("sends WAIT to the connection of the task's last write", function()
      local redis = connect()
      for _, pair in ipairs({ { "a", "b" }, { "b", "c" } }) do
        local server = cluster:owner_of(pair[1])
        local before = server:count("cmdstat_wait:calls=(%d+)")
        assert(redis:call("SET", pair[1], 1))
        redis:call("GET", pair[2])
        assert.equal(1, redis:call("WAIT", 1, 0))
        assert.equal(before + 1, server:count("cmdstat_wait:calls=(%d+)"))
      end
      cluster:owner_of("b"):run("CLIENT", "KILL", "USER", "app")
      test.wait_until(function() return redis:status().connections == 0 end)
      assert.equal("connection_reset", code_of(redis:call("WAIT", 1, 0)))
    end)

    it("gives the least count of WAIT at all servers that the task has written to, also when it asks again", function()
      local redis, replica = connect(), cluster:owner_of("a").partner
      replica:run("CLIENT", "PAUSE", 600000, "WRITE") -- It applies no write, but stays in the cluster.
      assert(redis:call("SET", "a", 1))
      assert(redis:call("SET", "b", 1))
      local counts = { redis:call("WAIT", 1, 100), (redis:call("WAIT", 1, 100)) }
      replica:run("CLIENT", "UNPAUSE")
      assert.same({ 0, 0 }, counts)
      assert(redis:call("MSET", "a", 2))
      assert.equal(1, redis:call("WAIT", 1, 0))
    end)

    it("fails a WAIT for a lost connection, unless an earlier WAIT or job had that write", function()
      local redis = connect()
      local function write_and_cut()
        assert(redis:call("SET", "a", 1))
        cluster:owner_of("a"):run("CLIENT", "KILL", "USER", "app")
      end
      local function write_and_wait()
        assert(redis:call("SET", "b", 1))
        local count, err = redis:call("WAIT", 1, 0)
        return count or err.code
      end
      write_and_cut()
      test.wait_until(function() return redis:status().connections == 0 end)
      assert.same({ "connection_reset", 1 }, { write_and_wait(), write_and_wait() })
      write_and_cut()
      test.wait_until(function() return redis:status().connections == 0 end)
      require("holt.script.pieces").finish()
      assert.equal(1, write_and_wait())
    end)

    it("skips no entry of a stream that moves under an XREAD after $, or under an XREADGROUP", function()
      local redis = connect()
      assert(redis:call("XADD", "{stream}1", "1-0", "order", "earlier"))
      assert(redis:call("XGROUP", "CREATE", "{stream}1", "packers", "$"))
      local read = holt.go(redis.call, redis, "XREAD", "BLOCK", 0, "STREAMS", "{stream}none", "{stream}1", "$", "$")
      local grouped = holt.go(redis.call, redis, "XREADGROUP", "GROUP", "packers", "ada", "BLOCK", 0, "STREAMS", "{stream}1", ">")
      await_blocked(cluster:owner_of("stream"), 2)
      local migration = cluster:migrate("stream")
      migration:move_keys()
      assert(redis:call("XADD", "{stream}1", "2-0", "order", "first"))
      migration:finish()
      local expected = { true, { { "{stream}1", { { "2-0", { "order", "first" } } } } } }
      assert.same(expected, { grouped:join(PATIENCE) })
      assert.same(expected, { read:join(PATIENCE) })
    end)

    it("ends a blocked XREADGROUP whose stream is deleted", function()
      local redis = connect()
      assert(redis:call("XGROUP", "CREATE", "deleted", "packers", "$", "MKSTREAM"))
      local read = holt.go(redis.call, redis, "XREADGROUP", "GROUP", "packers", "ada", "BLOCK", 0, "STREAMS", "deleted", ">")
      await_blocked(cluster:owner_of("deleted"), 1)
      assert(redis:call("DEL", "deleted"))
      assert.matches("^NOGROUP", select(3, read:join(PATIENCE)).cause)
    end)

    it("follows ASK with ASKING before each command, waits out TRYAGAIN, and then follows MOVED", function()
      local redis = connect()
      assert(redis:call("MSET", "{ask}1", 1, "{ask}2", 2))
      local migration = cluster:migrate("ask")
      migration:move_keys(1)
      local tasks = {}
      for i = 1, 10 do
        tasks[i] = holt.go(redis.call, redis, "INCR", "{ask}new")
      end
      for _, task in ipairs(tasks) do
        assert(select(2, task:join()))
      end
      local both = turned_away(migration.from, "TRYAGAIN", redis.call, redis, "MGET", "{ask}1", "{ask}2")
      migration:finish()
      assert.same({ true, { "1", "2" } }, { both:join() })
      assert.equal("10", redis:call("GET", "{ask}new"))
    end)

    it("ends a redirection at its timeout, a cancel or a close, and the command never runs", function()
      local redis, hasty = connect(), connect(0.3)
      assert(redis:call("SET", "{stuck}1", "old"))
      local migration = cluster:migrate("stuck")
      local function write(client)
        return client:call("MSET", "{stuck}1", "new", "{stuck}2", "new")
      end
      local function write_and_close()
        local closing = connect()
        local closed = turned_away(migration.from, "TRYAGAIN", write, closing)
        closing:close()
        return select(2, closed:join())
      end
      -- An end while an attempt awaits its answer is rightly "unknown", so `f` is repeated until it ends between two attempts.
      local function error_between_attempts(f, ...)
        for _ = 1, 20 do
          local result, err = f(...)
          if code_of(result, err) ~= "unknown" then
            return err
          end
        end
        error("each end was unknown")
      end
      local canceled = turned_away(migration.from, "TRYAGAIN", write, redis)
      canceled:cancel()
      assert.equal("closed", error_between_attempts(write_and_close).code)
      assert.equal("timeout", code_of(holt.timeout(0.05, write, redis)))
      local err = error_between_attempts(write, hasty)
      assert.same({ "again", "TRYAGAIN" }, { err.code, err.cause:match("%u+"), err.may_have_run })
      migration:finish()
      assert.same({ "old", holt.null }, redis:call("MGET", "{stuck}1", "{stuck}2"))
    end)

    it("takes a blocking command along with its slot", function()
      local redis = connect()
      local pop = holt.go(redis.call, redis, "BLPOP", "{jobs}1", 0)
      await_blocked(cluster:owner_of("jobs"), 1)
      local migration = cluster:migrate("jobs")
      local asked = holt.go(redis.call, redis, "BLPOP", "{jobs}2", 0)
      await_blocked(migration.to, 1)
      migration:finish()
      await_blocked(migration.to, 2)
      assert(redis:call("RPUSH", "{jobs}1", "first"))
      assert(redis:call("RPUSH", "{jobs}2", "second"))
      assert.same({ true, { "{jobs}1", "first" } }, { pop:join() })
      assert.same({ true, { "{jobs}2", "second" } }, { asked:join() })
    end)

    it("takes a blocking command along through a planned failover", function()
      local redis, primary = connect(), cluster:owner_of("planned")
      local pop = holt.go(redis.call, redis, "BLPOP", "planned", 0)
      await_blocked(primary, 1)
      clusters.await_replica(primary)
      primary.partner:run("CLUSTER", "FAILOVER")
      cluster:settle(cluster:slot_of("planned"), primary.partner)
      await_blocked(primary.partner, 1)
      assert(redis:call("RPUSH", "planned", "first"))
      assert.same({ true, { "planned", "first" } }, { pop:join() })
      clusters.await_replica(primary.partner)
    end)

    it("ends a blocking command whose frozen server is replaced, also if it has no other commands", function()
      local redis = connect()
      local pop = holt.go(redis.call, redis, "BLPOP", "frozen", 0)
      await_blocked(cluster:owner_of("frozen"), 1)
      local restore = cluster:fail_over("frozen", true)
      local _, _, err = pop:join(PATIENCE)
      restore()
      assert.is_true(err.may_have_run)
    end)

    it("closes the connections to all servers", function()
      local redis, pops = connect(), {}
      for i, key in ipairs({ "{a}none", "{b}none", "{c}none" }) do
        pops[i] = holt.go(redis.call, redis, "BLPOP", key, 0)
        await_blocked(cluster:owner_of(key), 1)
      end
      assert.is_true(redis:close())
      for _, pop in ipairs(pops) do
        assert.is_true(select(3, pop:join()).may_have_run)
      end
      for _, words in ipairs({ { "GET", "a" }, { "MULTI" }, { "WATCH", "a" }, { "PING" } }) do
        assert.equal("closed", code_of(redis:call(table.unpack(words))))
      end
      assert.same({ 0, true }, { redis:status().connections, redis:status().closed })
    end)

    it("does not repeat a command that may have run, and finds the successor of its configured server", function()
      local primary = cluster:owner_of("once")
      local redis = connect(0.5, primary)
      assert.equal(1, redis:call("INCR", "once"))
      primary:signal("STOP")
      local _, err = redis:call("INCR", "once")
      local _, unsent = redis:call("INCR", "once")
      primary:signal("CONT")
      assert.same({ "unknown", true }, { err.code, err.may_have_run })
      assert.same({ "timeout" }, { unsent.code, unsent.may_have_run })
      test.wait_until(function() return primary.client:call("GET", "once") == "2" end)
      clusters.await_replica(primary)
      local patient = connect(PATIENCE, primary)
      local restore = cluster:fail_over("once")
      assert.equal(3, patient:call("INCR", "once"))
      restore()
    end)
  end)

  describe("a transaction", function()
    it("runs at the server of its first key", function()
      local redis = connect()
      for _, key in ipairs({ "{a}count", "{b}count", "{c}count" }) do
        assert.equal("OK", redis:call("MULTI"))
        assert.equal("QUEUED", redis:call("PING"))
        assert.equal("QUEUED", redis:call("INCR", key))
        assert.same({ "PONG", 1 }, redis:call("EXEC"))
        assert.equal(1, redis:call("WAIT", 1, 0))
      end
      assert(redis:call("MULTI"))
      assert.equal("OK", redis:call("DISCARD"))
      assert(redis:call("MULTI"))
      assert(redis:call("ECHO", "no key"))
      assert.same({ "no key" }, redis:call("EXEC"))
      assert.equal("remote_error", code_of(redis:call("EXEC")))
    end)

    it("watches its key, and may read other slots meanwhile", function()
      local redis, other = connect(), connect()
      assert(redis:call("SET", "b", "elsewhere"))
      for _, is_disturbed in ipairs({ true, false }) do
        assert(redis:call("WATCH", "{a}watched"))
        assert.equal("elsewhere", redis:call("GET", "b"))
        assert(other:call("SET", is_disturbed and "{a}watched" or "{a}other", 1))
        assert(redis:call("MULTI"))
        assert(redis:call("INCR", "{a}watched"))
        assert.same(not is_disturbed and { 2 } or nil, (redis:call("EXEC")))
      end
    end)

    it("refuses a subscription or a second MULTI before its first key, and goes on", function()
      local redis = connect()
      assert(redis:call("MULTI"))
      assert.equal("unsupported", code_of(redis:call("SUBSCRIBE", "news")))
      assert.equal("remote_error", code_of(redis:call("MULTI")))
      assert(redis:call("INCR", "after a refusal"))
      assert.same({ 1 }, redis:call("EXEC"))
    end)

    it("runs nothing if it has keys of two slots", function()
      local redis = connect()
      assert(redis:call("MULTI"))
      assert(redis:call("INCR", "{a}never"))
      assert.matches("^CROSSSLOT", select(2, redis:call("INCR", "{b}never")).cause)
      assert.equal("remote_error", code_of(redis:call("INCR", "{a}never")))
      assert.equal("remote_error", code_of(redis:call("EXEC")))
      assert.same({ 0, 0 }, { redis:call("EXISTS", "{a}never"), redis:call("EXISTS", "{b}never") })
    end)

    it("follows ASK and MOVED at its first key, and no later redirection", function()
      local redis = connect()
      local function begin()
        assert(redis:call("MULTI"))
        assert(redis:call("PING"))
        assert.equal("QUEUED", redis:call("INCR", "moving"))
      end
      begin()
      cluster:migrate("moving"):finish()
      assert.equal("again", code_of(redis:call("EXEC")))
      local migration = cluster:migrate("moving")
      begin()
      assert.same({ "PONG", 1 }, redis:call("EXEC"))
      migration:finish()
      begin()
      assert.same({ "PONG", 2 }, redis:call("EXEC"))
    end)

    it("watches a key that has moved, and writes no key that has not", function()
      local redis, other = connect(), connect()
      assert(redis:call("MSET", "{half}moved", 10, "{half}left", 20))
      local migration = cluster:migrate("half")
      migration.from:run("MIGRATE", "127.0.0.1", migration.to.tls_port, "{half}moved", 0, 60000, "AUTH", clusters.PASSWORD)
      local function commit(opening, ...)
        assert(redis:call(opening, "{half}moved"))
        assert(redis:call("MULTI"))
        for _, key in ipairs({ ... }) do
          redis:call("INCR", key)
        end
        local replies, err = redis:call("EXEC")
        return replies or err.code
      end
      assert.same({ 11 }, commit("WATCH", "{half}moved"))
      assert.equal("again", commit("WATCH", "{half}left"))
      assert.equal("again", commit("GET", "{half}moved", "{half}left"))
      assert.equal("again", commit("GET", "{half}left", "{half}moved"))
      assert(redis:call("WATCH", "{half}moved"))
      assert.equal("again", code_of(redis:call("WATCH", "{half}left")))
      assert.equal(12, other:call("INCR", "{half}moved"))
      assert(redis:call("MULTI"))
      assert(redis:call("INCR", "{half}moved"))
      assert.same({}, { redis:call("EXEC") })
      migration:finish()
      assert.same({ "12", "20" }, redis:call("MGET", "{half}moved", "{half}left"))
    end)

    it("fails an EXEC with a failed command, and WAIT still covers the others", function()
      local redis = connect()
      assert(redis:call("MULTI"))
      assert(redis:call("SET", "{failed}1", "text"))
      assert(redis:call("INCR", "{failed}1"))
      local _, err = redis:call("EXEC")
      assert.same({ "remote_error", "OK" }, { err.code, err.replies[1] })
      assert.equal(1, redis:call("WAIT", 1, 0))
    end)
  end)

  describe("a remote map", function()
    local function open(name, timeout)
      local key = ("holt:{%s}"):format(name)
      local node = members.start(1)[1]
      return node:remote_map(name, { store = connect(timeout), request_timeout = PATIENCE }), key
    end

    -- Tasks that fail if an operation is done twice, or is lost. Returns functions that wait for progress, and that end them.
    local function keep_busy(map)
      local rounds, is_over, tasks = 0, false, {}
      for who = 1, 4 do
        tasks[who] = holt.go(function()
          while not is_over do
            assert.same({ true }, { map:insert(who, 1) })
            assert.same({ true }, { map:update_if(who, 2, 1) })
            assert.same({ true, 2 }, { map:remove(who) })
            rounds = rounds + 1
          end
        end)
      end
      return function()
        local before = rounds
        test.wait_until("the map works", function() return rounds > before + 8 end)
      end, function()
        is_over = true
        for _, task in ipairs(tasks) do
          assert(task:join())
        end
      end
    end

    it("is refused if its keys would have two slots", function()
      local node = members.start(1)[1]
      local prefixed <close> = holt.redis({ port = cluster.servers[1].port, cluster = true, prefix = "a{}" })
      local _, message = pcall(function() node:remote_map("users", { store = prefixed }) end)
      assert.matches("redis_cluster_spec.lua.*empty hash tag", message)
      assert.error_matches(function() node:remote_map("}x", { store = connect() }) end, "empty hash tag")
    end)

    it("does each operation once while its slot moves back and forth", function()
      local map, key = open("busy")
      local await_progress, finish = keep_busy(map)
      for _ = 1, 4 do
        await_progress()
        local migration = cluster:migrate(key)
        migration:move_keys(1)
        migration:finish()
      end
      await_progress()
      finish()
    end)

    local LAST_WRITES = {
      clear = { run = function(map) return map:clear() end, results = { true, true } },
      ["the last remove"] = { run = function(map) return map:remove("ada") end, results = { true, true, 36 } },
    }
    for name, write in pairs(LAST_WRITES) do
      it("holds " .. name .. " back in a migrating slot, and does it once", function()
        local map, key = open("migrating " .. name)
        assert(map:set("ada", 36))
        local migration = cluster:migrate(key)
        assert.equal(36, map:get("ada"))
        local task = turned_away(migration.from, "TRYAGAIN", write.run, map)
        assert.equal(1, migration.from:run("HLEN", key))
        migration:move_keys()
        assert.same(write.results, { task:join() })
        migration:finish()
        assert.equal(0, map:size())
      end)

      it("does not repeat " .. name .. " at the successor of a server whose answer was lost", function()
        local map, key = open("failing " .. name, 0.5)
        local primary = cluster:owner_of(key)
        assert(map:set("ada", 36))
        local field, value = table.unpack(primary:run("HGETALL", key))
        primary:run("ACL", "SETUSER", "app", "off") -- Its connection stays, but it gets no new one to ask for the answer.
        primary:signal("STOP")
        local is_disconnected = false
        clients[1].events:on("disconnected", function() is_disconnected = true end)
        local task = holt.go(write.run, map)
        test.wait_until(function() return is_disconnected end)
        primary:signal("CONT")
        test.wait_until(function() return primary.client:call("EXISTS", key) == 0 end)
        primary:run("HSET", key, field, value) -- A repetition would remove it again.
        clusters.await_replica(primary)
        local restore = cluster:fail_over(key)
        assert.same(write.results, { task:join() })
        assert.equal(36, map:get("ada"))
        restore()
      end)
    end

    it("does each operation once through the failover of a busy server", function()
      local map, key = open("failover")
      local primary = cluster:owner_of(key)
      local await_progress, finish = keep_busy(map)
      await_progress()
      primary:run("CLIENT", "PAUSE", 600000, "WRITE") -- The replica gets all acknowledged writes.
      clusters.await_replica(primary)
      local restore = cluster:fail_over(key)
      await_progress()
      finish()
      restore()
    end)

    it("gives store_lost until resume if a failover loses an acknowledged write", function()
      local map, key = open("lossy")
      local primary = cluster:owner_of(key)
      assert(map:set("kept", 1))
      clusters.await_replica(primary)
      primary.partner:run("CONFIG", "SET", "masterauth", "wrong")
      primary.partner:run("CLIENT", "KILL", "TYPE", "master")
      assert(map:set("lost", 2))
      local restore = cluster:fail_over(key)
      primary.partner:run("CONFIG", "SET", "masterauth", clusters.PASSWORD)
      assert.equal("store_lost", code_of(map:get("kept", { try = true })))
      assert.equal("store_lost", code_of(map:set("new", 3)))
      assert(map:resume())
      assert.same({ kept = 1 }, map:get_all({ "kept", "lost", "new" }))
      restore()
    end)
  end)
end)
