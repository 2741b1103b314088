-- Tags: server
local cluster = require("spec.helper.cluster")
local test = require("holt.test")
local holt = require("holt")
local redis = require("spec.helper.redis")

local PATIENCE = require("holt.test.waiting").timeout

describe("a remote map", function()
  after_each(redis.stop_all)
  cluster.guard(before_each, after_each)

  -- The same for every store: Redis, and a table of functions with and without its atomic index.
  local function table_store(is_atomic)
    local entries, kept = {}, nil
    local store = {}
    function store.get(key)
      return entries[key]
    end
    function store.set(key, value)
      entries[key] = value
    end
    function store.remove(key)
      entries[key] = nil
    end
    function store.clear()
      entries = {}
    end
    function store.size()
      return #store.keys()
    end
    function store.keys()
      local keys = {}
      for key in pairs(entries) do
        keys[#keys + 1] = key
      end
      return keys
    end
    store.atomic = is_atomic and function(change)
      kept = change(kept)
    end or nil
    return store
  end

  it("returns the error of an outage that hides whether a key with a whole float is stored", function()
    local store = table_store()
    function store.get()
      require("holt").sleep(0.5)
    end
    local seats = cluster.start(1)[1]:remote_map("seats", { store = store, request_timeout = 0.02 })
    local key = { "hall", 2.0 }
    for method, arguments in pairs { get = { key, { try = true } }, set = { key, 1 }, set_all = { { [key] = 1 } } } do
      local _, err = seats[method](seats, table.unpack(arguments))
      assert.equal("timeout", err.code, method)
    end
  end)

  it("refuses a whole float inside a table that is a key, unless that key is stored", function()
    local store = table_store()
    function store.get(key)
      return key[1] == "old" and "ada" or nil
    end
    local seats = cluster.start(1)[1]:remote_map("seats", { store = store })
    local key = { "new", 2.0 }
    for method, arguments in pairs { get = { key }, set = { key, 1 }, get_all = { { key } }, set_all = { { [key] = 1 } } } do
      local _, err = pcall(seats[method], seats, table.unpack(arguments))
      assert.matches("remote_map:" .. method .. ": the key contains the float 2.0", err, 1, true)
    end
    assert.same({ true, "ada" }, { seats:set({ "old", 2.0 }, "bob") })
  end)

  for name, make in pairs({
    ["in Redis"] = function()
      return redis.start().client
    end,
    ["in a table of functions"] = table_store,
    ["in a table of functions with an atomic index"] = function()
      return table_store(true)
    end,
  }) do
    it(name .. " reads and writes as a map does", function()
      local node = cluster.start(1)[1]
      local users = node:remote_map("users", { store = make() })
      assert.same({ true }, { users:set("ada", { age = 36 }) })
      assert.same({ true, { age = 36 } }, { users:set("ada", 37) })
      assert.equal(37, users:get("ada"))
      assert.is_nil(users:get("bob"))
      assert.same({ false, 37 }, { users:insert("ada", 1) })
      assert.same({ true }, { users:insert("bob", false) })
      assert.same({ false, 37 }, { users:update_if("ada", 38, 36) })
      assert.same({ true }, { users:update_if("ada", 38, 37) })
      assert.same({ false }, { users:update_if("eve", 1, 1) })
      assert.same({ false, 38 }, { users:remove_if("ada", 1) })
      assert.same({ true }, { users:remove_if("ada", 38) })
      assert.same({ true, false }, { users:remove("bob") })
      assert.same({ false }, { users:remove("bob") })
      assert.is_true(users:is_empty())
      assert.same({ true, {} }, { users:set_all({ a = 1, b = 2 }) })
      assert.same({ false, { b = 2 } }, { users:insert_all({ b = 3, c = 3 }) })
      assert.same({ a = 1, c = 3 }, users:get_all({ "a", "c", "d" }))
      assert.same({ true, { a = 1 } }, { users:remove_all({ "a", "d" }) })
      assert.equal(2, users:size())
      assert.is_true(users:sync(2))
      assert.is_true(users:clear())
      assert.equal(0, users:size())
    end)

    it(name .. " gives each entry once in a loop, page by page", function()
      local node = cluster.start(1)[1]
      local users, expected, count = node:remote_map("users", { store = make() }), {}, 0
      for i = 1, 700 do
        expected[i] = ("value %d"):format(i)
      end
      assert.is_true(users:set_all(expected))
      for key, value in users:pairs() do
        assert.equal(expected[key], value)
        expected[key], count = nil, count + 1
      end
      assert.equal(700, count)
      for _ in users:keys() do
        count = count - 1
      end
      assert.equal(0, count)
    end)
  end

  it("raises its events on every member, unless it is told not to", function()
    local list = cluster.start(3)
    local client = redis.start().client
    local told, maps = {}, {}
    for i, node in ipairs(list) do
      maps[i] = node:remote_map("users", { store = client })
      told[i] = cluster.record(maps[i], { "insert", "update", "remove", "clear" })
    end
    list[1]:remote_map("users", { store = client, no_events = true }):set("quiet", 0)
    maps[1]:set("ada", 1)
    maps[2]:set("ada", 2)
    maps[3]:update_if("ada", 3, 2)
    maps[1]:remove("ada")
    maps[2]:clear()
    for i = 1, 3 do
      cluster.expect({ "insert ada 1", "update ada 1 2", "update ada 2 3", "remove ada 3", "clear" }, told[i])
    end
  end)

  it("reads in smaller steps what is too large for one entry of the log", function()
    local node = cluster.start(1, { max_entry_bytes = 32768 })[1]
    local client = redis.start().client
    local users, text, count = node:remote_map("users", { store = client, codec = "raw", max_batch_bytes = 16384 }), ("x"):rep(3000), 0
    local tasks = {}
    for i = 1, 40 do
      tasks[i] = function()
        return assert(users:set(i, text .. i))
      end
    end
    assert(holt.all(tasks))
    assert(holt.all(tasks)) -- each answer holds what was there
    for key, value in users:pairs() do
      assert.equal(text .. key, value)
      count = count + 1
    end
    assert.equal(40, count)
    client:call("HSET", "holt:{users}", "\1", ("x"):rep(100000)) -- by another program
    local _, err = users:get(1, { try = true })
    assert.equal("too_large", err.code)
    assert.same({ true }, { users:set(1, "small") }) -- done, though what was there cannot be told
    assert.equal("small", users:get(1))
  end)

  it("waits for a leader that has its store", function()
    local node = cluster.start(1)[1]
    local users = node:remote_map("users")
    local _, err = users:set("ada", 1, { timeout = 0.05 })
    assert.equal("unknown", err.code)
    local other <close> = node:remote_map("users", { store = table_store() })
    assert.is_true(err:outcome(PATIENCE))
    assert.equal(1, other:get("ada"))
  end)

  it("compares by a function where it is given one", function()
    local node = cluster.start(1)[1]
    local names = node:remote_map("names", {
      store = redis.start().client,
      equal = function(a, b)
        return a:lower() == b:lower()
      end,
    })
    names:set(1, "Ada")
    assert.is_true(names:update_if(1, "Bob", "ada"))
    assert.same({ false, "Bob" }, { names:remove_if(1, "ada") })
    assert.is_true(names:remove_if(1, "BOB"))
  end)

  it("refuses what bears the fence of a lock that another one holds meanwhile", function()
    local node = cluster.start(1)[1]
    local users = node:remote_map("users", { store = table_store(true) })
    local old = node:lock("door", { ttl = 600 })
    old:close()
    local lock <close> = node:lock("door", { ttl = 600 })
    assert.is_true(users:set("ada", 1, { fence = lock.fence }))
    local _, err = users:set("ada", 2, { fence = old.fence })
    assert.equal("fenced", err.code)
    assert.equal(1, users:get("ada"))
  end)

  it("does what docs/use/remote-map.md says", function()
    local node, server, count = cluster.start(1)[1], redis.start(), 0
    local file <close> = assert(io.open("docs/use/remote-map.md"))
    for text in file:read("a"):gmatch("```lua\n(.-)```") do
      if not text:find("^%-%- not run") then
        text = text:gsub("6379", tostring(server.port)):gsub(", password = %b{}", "")
        local environment = setmetatable({ node = node, holt = holt, print = function() end }, { __index = _G })
        assert(load(text, "=block", "t", environment))()
        count = count + 1
      end
    end
    assert.equal(2, count)
    assert.equal(37, node:remote_map("users"):get("ada"))
  end)

  it("lets operations wait for a store that is away, and tells what became of them", function()
    local server = redis.start("--appendonly", "yes", "--appendfsync", "always")
    local node = cluster.start(1)[1]
    local store <close> = holt.redis({ port = server.port, timeout = 0.2 })
    local users = node:remote_map("users", { store = store })
    users:set("n", 1)
    server:kill()
    local _, late = users:get("n", { timeout = 0.05, try = true })
    assert.equal("timeout", late.code)
    local _, err = users:update_if("n", 2, 1, { timeout = 0.05 })
    assert.equal("unknown", err.code)
    server:restart()
    assert.is_true(err:outcome(PATIENCE))
    assert.equal(2, users:get("n"))
    server:pause()
    _, err = users:update_if("n", 3, 2, { timeout = 0.3 }) -- it lies in the server's buffer, and is sent again
    assert.equal("unknown", err.code)
    server:resume()
    assert.is_true(err:outcome(PATIENCE))
    assert.equal(3, users:get("n"))
  end)

  it("stops with store_lost when the store has forgotten what was done, until it is cleared", function()
    local server = redis.start()
    local node = cluster.start(1)[1]
    local users = node:remote_map("users", { store = server.client })
    users:set("ada", 1)
    for _, loss in ipairs({ { "FLUSHALL" }, { "DEL", "holt:{users}" }, { "DEL", "holt:{users}:steps" } }) do
      server.client:call(table.unpack(loss))
      for _ = 1, 2 do
        local _, err = users:get("ada", { try = true })
        assert.equal("store_lost", err.code)
        _, err = users:set("ada", 2)
        assert.equal("store_lost", err.code)
      end
      assert.is_true(users:clear())
      assert.same({ true }, { users:set("ada", 3) })
      assert.equal(3, users:get("ada"))
    end
  end)

  it("goes on with the entries of an older copy after resume, and tells its listeners", function()
    local client = redis.start().client
    local users, resyncs = cluster.start(1)[1]:remote_map("users", { store = client }), 0
    users:on("resync", function() resyncs = resyncs + 1 end)
    users:set("ada", 1)
    assert.is_true(users:resume()) -- nothing is lost
    for round, is_noticed in ipairs({ true, false }) do
      local entries, steps = client:call("DUMP", "holt:{users}"), client:call("DUMP", "holt:{users}:steps")
      users:set("bob", 2)
      assert(client:call("RESTORE", "holt:{users}", 0, entries, "REPLACE"))
      assert(client:call("RESTORE", "holt:{users}:steps", 0, steps, "REPLACE"))
      if is_noticed then
        assert.equal("store_lost", select(2, users:get("ada", { try = true })).code)
      end
      assert.is_true(users:resume())
      assert.same({ ada = round }, users:get_all({ "ada", "bob" }))
      assert.same({ true, round }, { users:set("ada", round + 1) })
      assert.equal(round, resyncs)
    end
  end)

  it("goes on after resume with a store of functions that has lost its index", function()
    local store, kept = table_store(), nil
    function store.atomic(change)
      kept = change(kept)
    end
    local users = cluster.start(1)[1]:remote_map("users", { store = store })
    users:set("ada", 1)
    kept = nil
    assert.equal("store_lost", select(2, users:set("bob", 2)).code)
    assert.is_true(users:resume())
    assert.same({ true, 1 }, { users:set("ada", 2) })
  end)

  for _, denied in ipairs({ "del", "hdel", "exists" }) do
    it("runs an operation once if its Redis user may not run " .. denied .. " at first", function()
      local server = redis.start()
      assert(server.client:call("ACL", "SETUSER", "shop", "on", "nopass", "~*", "+@all", "-" .. denied))
      local store <close> = holt.redis({ port = server.port, user = "shop" })
      local seats = cluster.start(1)[1]:remote_map("seats", { store = store })
      local inserting = holt.go(seats.insert, seats, "12a", "guest", { timeout = PATIENCE })
      test.wait_until(function() return server.client:call("INFO", "commandstats"):find("cmdstat_eval") end)
      assert(server.client:call("ACL", "SETUSER", "shop", "+@all"))
      assert.same({ true, true }, { inserting:join() })
    end)
  end

  it("is taken over with its entries by a new cluster, and the one before is told", function()
    local client = redis.start().client
    local before = cluster.start(1)[1]:remote_map("users", { store = client })
    before:set("ada", 1)
    local after = cluster.start(1)[1]:remote_map("users", { store = client })
    assert.same({ true, 1 }, { after:set("ada", 2) })
    local _, err = before:set("ada", 3)
    assert.equal("store_lost", err.code)
    assert.equal(2, after:get("ada"))
  end)

  it("says so when the store is full, and still takes out what is there", function()
    local server = redis.start("--maxmemory-policy", "noeviction")
    local node = cluster.start(1)[1]
    local users = node:remote_map("users", { store = server.client, codec = "raw" })
    users:set("ada", "1")
    server.client:call("CONFIG", "SET", "maxmemory", 1)
    local _, err = users:set("bob", "2")
    assert.equal("no_memory", err.code)
    assert.same({ true, "1" }, { users:remove("ada") })
    server.client:call("CONFIG", "SET", "maxmemory", 0)
    assert.same({ true }, { users:set("bob", "2") })
    assert.equal(1, users:size())
  end)

  it("takes no more than it can keep while the store is away", function()
    local node = cluster.start(1)[1]
    local server = redis.start()
    local store <close> = holt.redis({ port = server.port, timeout = 0.2 })
    local users = node:remote_map("users", { store = store })
    server:kill()
    local codes, tasks = {}, {}
    for i = 1, 1100 do
      tasks[i] = holt.go(function()
        local _, err = users:set(i, i, { timeout = 3 })
        codes[err.code] = (codes[err.code] or 0) + 1
      end)
    end
    for _, task in ipairs(tasks) do
      task:join()
    end
    assert.same({ unknown = 1000, busy = 100 }, codes)
    server:restart() -- nothing was in it
    test.wait_until("all that waited", function()
      return users:size() == 1000
    end)
  end)

  it("tells the caller what a function of its store raised, and goes on", function()
    local node = cluster.start(1)[1]
    for _, is_atomic in ipairs({ false, true }) do
      local store = table_store(is_atomic)
      local users = node:remote_map("users" .. tostring(is_atomic), { store = store })
      local set = store.set
      store.set = function(key, value)
        return key == "bad" and error("no such column") or set(key, value)
      end
      local _, err = users:set("bad", 1)
      assert.matches("no such column", err.message)
      assert.is_true(users:set("good", 1))
    end
  end)

  it("says what a store lacks", function()
    local node = cluster.start(1)[1]
    assert.has_error(function()
      node:remote_map("users", { store = { get = print } })
    end, "node:remote_map: option 'store' needs the function set; a store is holt.redis { … }, or a table of the functions "
      .. "get, set, remove, clear, size, keys, and atomic")
  end)

  it("says that a remote map is no map", function()
    local node = cluster.start(1)[1]
    node:map("users"):set(1, 1)
    local _, err = node:remote_map("users", { store = redis.start().client }):get(1, { try = true })
    assert.equal("wrong_kind", err.code)
    test.wait_until("the node", function()
      return node:is_open()
    end)
  end)
end)
