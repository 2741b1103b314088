local cluster = require("spec.helper.cluster")
local holt = require("holt")
local tables = require("holt.util.tables")
local test = require("holt.test")

-- By the method of a node that opens the handle: each read with its arguments before the options.
local READS = {
  map = { get = { "k" }, entry = { "k" }, get_all = { { "k" } }, ttl_of = { "k" }, size = {}, is_empty = {}, export = {}, page = {},
    pairs = {}, keys = {}, values = {}, owner = { "k" } },
  record = { get = { "k" }, get_all = {}, pairs = {}, size = {}, is_empty = {}, export = {} },
  counter = { get = {}, export = {} },
  queue = { peek = {}, pairs = {}, size = {}, is_empty = {}, export = {}, get = { "id" }, jobs = {}, page = {}, counts = {},
    first_of = { "k" }, remembers = { "id" }, options = {}, dead_letter_queue = {} },
  emitter = { has_subscribers = { "e" }, size = {}, is_empty = {}, export = {} },
  subscriptions = { size = {}, events = {}, pairs = {}, get = { "e" }, has = { "e", "n1" }, nodes = { "e" } },
  workflow = { get = { "id" }, counts = {}, options = {}, page = {}, runs = {} },
  node = { holders = { "door" } },
}

local function open(node, kind)
  if kind == "node" then
    return node
  elseif kind == "subscriptions" then
    return node:emitter("emitter").subscriptions
  end
  return node[kind](node, kind)
end

-- A function for each read, by name. It takes the options, and gives the results of `pcall`.
local function reads_of(node)
  local reads = {}
  for kind, methods in pairs(READS) do
    local handle = open(node, kind)
    for method, arguments in pairs(methods) do
      reads[kind .. ":" .. method] = function(opts)
        local list = tables.merged(arguments, { [#arguments + 1] = opts })
        return pcall(handle[method], handle, table.unpack(list))
      end
    end
  end
  return reads
end

describe("every read of a shared object", function()
  cluster.guard(before_each, after_each)

  it("checks its other options beside try and stale", function()
    for name, read in pairs(reads_of(cluster.start(1)[1])) do
      assert.is_true((read({ try = true, stale = true })), name)
      assert.is_false((read({ try = true, stael = true })), name)
      assert.is_false((read({ stale = 1 })), name)
    end
  end)

  it("raises when it fails, and returns the error only with try", function()
    local node = cluster.start(1)[1]
    local reads = reads_of(node)
    node:close()
    for name, read in pairs(reads) do
      for _, opts in ipairs({ false, { timeout = 1 }, { stale = true } }) do
        local has_returned, raised = read(opts or nil)
        assert.is_false(has_returned, name)
        assert.equal("closed", raised.code, name)
        assert.matches("try = true", raised.message, 1, true)
      end
      local has_returned, result, err = read({ try = true })
      assert.same({ true, nil, "closed" }, { has_returned, result, err.code }, name)
      assert.not_matches("try = true", err.message, 1, true)
    end
  end)

  it("takes stale or linearizable, but not both", function()
    for name, read in pairs(reads_of(cluster.start(1)[1])) do
      assert.is_true((read({ stale = true, try = true })), name)
      assert.is_true((read({ linearizable = true, stale = false })), name)
      local _, problem = read({ stale = true, linearizable = true, try = true })
      assert.matches("give 'stale' or 'linearizable', not both", problem, 1, true)
    end
  end)
end)

describe("the error of a read or a lock", function()
  cluster.guard(before_each, after_each)

  it("is raised by a lock or a semaphore that is taken, also after a wait", function()
    local node = cluster.start(1)[1]
    local _ <close> = node:lock("door")
    local _ <close> = node:semaphore("seats", 1)
    local _, locked = pcall(node.lock, node, "door")
    local _, late = pcall(node.semaphore, node, "seats", 1, { wait = 0.01 })
    assert.same({ "locked", "timeout" }, { locked.code, late.code })
    assert.matches("try = true", locked.message, 1, true)
    assert.equal("locked", select(2, node:lock("door", { try = true })).code)
    assert.equal("locked", select(2, node:semaphore("seats", 1, { try = true })).code)
  end)

  it("reaches the caller of a service, an owner or a subscriber as if it had been returned", function()
    local server, caller = table.unpack(cluster.start(2))
    local _ <close> = server:lock("door")
    local function raises() return server:lock("door").fence end
    local function returns() return server:lock("door", { try = true }) end
    local heard = cluster.record(server, { "error" })
    server:serve("raises", raises)
    server:serve("returns", returns)
    server:serve("inner", function() return holt.timeout(60, raises) end)
    server:serve("last", function() return true end)
    test.wait_until("the services are known", function() return caller:call("last") end)
    local expected = select(2, caller:call("returns"))
    assert.equal("locked", expected.code)
    assert.same({ nil, expected }, { caller:call("raises") })
    assert.same({ nil, expected }, { caller:call("inner") })

    local _ <close> = server:map("rooms"):own(function(_, owner) owner:serve(raises) end)
    assert(caller:map("rooms"):set("lobby", true))
    assert.same({ nil, expected }, { caller:map("rooms"):call("lobby") })
    assert.same({}, heard)

    test.expect_error("is held by")
    assert(server:emitter("news"):subscribe("sold", raises))
    assert(caller:barrier())
    assert.same(expected, select(4, caller:emitter("news"):publish("sold"))[server.name])
  end)

  it("fails a transaction or an update, which writes nothing", function()
    local node = cluster.start(1)[1]
    local stock, prices = node:map("stock"), node:map("prices")
    prices:close()
    local done, err = node:txn(function(t)
      t:set(stock, "apple", 1)
      return prices:ttl_of("apple")
    end)
    assert.same({ nil, "closed" }, { done, err.code })
    done, err = stock:update("apple", function() return prices:ttl_of("apple") or 2 end)
    assert.same({ nil, "closed" }, { done, err.code })
    assert.is_nil(stock:get("apple"))
  end)

  it("has a job retried whose transaction it has ended, although nobody looks at the result", function()
    local node = cluster.start(1)[1]
    local mail, prices = node:queue("mail", { backoff = 0.001 }), node:map("prices")
    prices:close()
    local attempts = 0
    local _ <close> = mail:work(function(_, job)
      attempts = attempts + 1
      node:txn(function(t)
        if attempts == 1 then
          prices:ttl_of("apple")
        end
        t:ack(job)
      end)
    end)
    assert(mail:put("letter"))
    test.wait_until(function() return attempts == 2 end)
  end)

  it("counts as a condition that does not hold yet while a spec waits", function()
    local node = cluster.start(1)[1]
    local prices, looks = node:map("prices"), 0
    prices:close()
    test.wait_until(function()
      looks = looks + 1
      return looks > 1 or prices:get("apple")
    end)
    assert.error_matches(function() test.wait_until(function() return prices:get("apple") end, { timeout = 0.01 }) end, "is closed")
  end)
end)

describe("without a quorum", function()
  local SCRIPT = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 3 } }
    banned, tolerant = node:map("banned", {}), node:map("banned", { stale = true })
    function outcome(handle, opts)
      local has_returned, value, err = pcall(handle.get, handle, "mallory", opts)
      return has_returned and (err and "returned " .. err.code or value) or "raised " .. value.code
    end
  ]]

  it("only a stale read answers, and a call's option overrides its handle's", function()
    local nodes = { { name = "n1" }, { name = "n2", connect = { "n1" } }, { name = "n3", connect = { "n1" } },
      { name = "c1", connect = { "n1" }, client = true } }
    test.sim("stale", { script = test.write("node.lua", SCRIPT), nodes = nodes, seeds = 1 }, function(s)
      s:run(3)
      assert(s:eval("n1", "banned:set('mallory', 'banned')"))
      s:crash("n2")
      s:crash("n3")
      s:run(3)
      for _, name in ipairs({ "n1", "c1" }) do
        assert.matches("^raised ", s:eval(name, "outcome(banned)"))
        assert.matches("^returned ", s:eval(name, "outcome(banned, { try = true })"))
        assert.matches("^raised ", s:eval(name, "outcome(tolerant, { stale = false })"))
        assert.matches("^raised ", s:eval(name, "outcome(tolerant, { linearizable = true })"))
      end
      assert.equal("banned", s:eval("n1", "outcome(banned, { stale = true })"))
      assert.equal("banned", s:eval("n1", "outcome(tolerant)"))
      assert.equal("mallory", s:eval("n1", "banned:export({ stale = true }).entries[1][1]"))
      s:wait_until("a predicate reads", function() return s:eval("n1", "banned:get('mallory')") == "banned" end, { timeout = 1 })
    end)
  end)
end)
