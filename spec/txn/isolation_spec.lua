-- The body of a transaction and the function of `update` neither read without `t` nor send, at a member and at a client.
local cluster = require("spec.helper.cluster")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 }, handler_warning = 0 }
  map, record, counter, queue = node:map("m"), node:record("r"), node:counter("c"), node:queue("q")
  offline, narrow = node:map("o", { offline = true }), node:map("p", { offline = true, prefix = "a" })
  written, rooms, news = node:map("written"), node:map("rooms-" .. node.name), node:emitter("news")
  log = assert(node:journal("log", { schema = 'syntax = "proto3"; message Sold { string sku = 1; }' }))
  heard = {}
  function hear(how) heard[#heard + 1] = how end

  -- Each of these runs `f` as a body or beside a write, and returns what that has raised.
  function in_txn(f) return select(2, pcall(node.txn, node, function(t) t:set(written, "k", 1) f() end)) end
  function as_body(f) return select(2, pcall(node.txn, node, f)) end
  function in_update(f) return select(2, pcall(written.update, written, "k", f)) end
]]

local READS = {
  ["map:get('a')"] = "t:get",
  ["map:get('a', { stale = true, try = true })"] = "t:get",
  ["map:get_all { 'a' }"] = "t:get_all",
  ["map:entry('a')"] = "t:entry",
  ["map:size()"] = "t:size",
  ["map:is_empty()"] = "t:size",
  ["#map"] = "t:size",
  ["map:page { limit = 1 }"] = "t:pairs",
  ["map:pairs()"] = "t:pairs",
  ["pairs(map)"] = "t:pairs",
  ["map:keys()"] = "t:pairs",
  ["map:values()"] = "t:pairs",
  ["offline:get('a')"] = "t:get",
  ["offline:pairs()"] = "t:pairs",
  ["narrow:get('b')"] = "t:get",
  ["narrow:is_empty()"] = "t:size",
  ["record:get('a')"] = "t:get",
  ["record:get_all()"] = "t:pairs",
  ["record:pairs()"] = "t:pairs",
  ["counter:get()"] = "t:get",
  ["queue:peek()"] = "t:peek",
  ["#queue"] = "t:size",
  ["ipairs(queue)"] = "t:pairs",
  ["queue:get(1)"] = "t:pairs",
  ["queue:page()"] = "t:pairs",
  ["coroutine.wrap(function() return map:get('a') end)()"] = "t:get",
}

local function simulate(f)
  test.sim("a shop", { script = test.write("shop.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1, errors = "ignore" }, f)
end

local function scenario(name, f)
  it(name, function()
    simulate(function(s)
      s:ready()
      for _, node in ipairs({ "n1", "c1" }) do
        f(function(code) return s:eval(node, code) end, s)
      end
    end)
  end)
end

describe("an isolated function", function()
  scenario("raises at each direct read, names the mend, and writes nothing", function(eval)
    for read, instead in pairs(READS) do
      for _, way in ipairs({ "in_txn", "as_body" }) do
        local raised = eval(("%s(function() return %s end)"):format(way, read))
        assert.matches("not allowed in the body of a transaction.*; use " .. instead .. "$", raised)
      end
      local raised = eval(("in_update(function() return %s end)"):format(read))
      assert.matches("not allowed in the function of update.*; read it before, or use node:txn$", raised)
    end
    assert.equal(0, eval("written:size()"))
  end)

  scenario("names the line of the read", function(eval)
    local raised = eval([[in_txn(load("local _ = 1\nlocal price = offline:get('a')", "@price.lua"))]])
    assert.matches("^price%.lua:2: map:get ", raised)
  end)

  scenario("raises before it sends", function(eval, s)
    eval("heard = {} node:on('sold', hear, { own = true }) assert(news:subscribe('sold', hear))")
    eval("assert(news:notify('sold', 'before')) holt.sleep(1)")
    for _, send in ipairs({ "node:emit", "news:notify", "news:publish" }) do
      for _, way in ipairs({ "in_txn", "as_body", "in_update" }) do
        local raised = eval(("%s(function() return %s('sold', 'inside') end)"):format(way, send))
        assert.matches("; send after the call has returned, or use t:put$", raised)
      end
    end
    assert.matches("log:emit is not allowed .* or use t:put$", eval("in_txn(function() log:emit('Sold', { sku = 'fig' }) end)"))
    eval("assert(node:emit('sold', 'after')) assert(require('holt.core').unblockable(node.emit, node, 'sold', 'unblockable'))")
    s:run(1)
    assert.same({ "before", "after", "unblockable" }, eval("heard"))
    assert.is_nil(eval("for entry in log:read { from = 'start' } do if entry.name == 'Sold' then return entry.hash end end"))
  end)

  it("sends nothing to a broker or a database", function()
    simulate(function(s)
      local seen = {}
      local function note(command)
        table.insert(seen, command)
        return 1
      end
      s:stand_in("redis://cache", note)
      s:stand_in("postgres://db", note)
      s:stand_in("nats://broker")
      s:stand_in("mqtt://broker")
      s:ready()
      s:eval("n1", [[
        redis, db = holt.redis "redis://cache", holt.postgres "postgres://db/shop"
        nats, mqtt = holt.nats "nats://broker", holt.mqtt "mqtt://broker"
        assert(redis:call("INCR", "a") and db:execute("notify before"))]])
      for _, send in ipairs({ "redis:call('PUBLISH', 'a', 'b')", "db:execute('notify inside')", "nats:publish('a', 'b')",
        "mqtt:publish('a', 'b', { wait = false })" }) do
        assert.matches(send:match("^%a*:(%a+)") .. " is not allowed", s:eval("n1", ("in_txn(function() %s end)"):format(send)))
      end
      s:run(1)
      assert.same({ "INCR", "notify before" }, seen)
    end)
  end)

  scenario("is the body of owner:txn and of w:txn too", function(eval)
    local raised = eval([[
      rooms:own(function(_, owner)
        owner:serve(function() return select(2, pcall(owner.txn, owner, function() return map:size() end)) end)
      end)
      assert(rooms:set("lobby", true))
      return rooms:call("lobby", "ask")]])
    assert.matches("map:size .* use t:size$", raised)
    local read, sent = eval([[
      local flow = node:workflow("flow-" .. node.name, function(w)
        return { w:txn("try", function() return { select(2, pcall(map.get, map, "a")), (select(2, pcall(node.emit, node, "a"))) } end) }
      end)
      assert(flow:start("run", 1))
      return table.unpack(select(2, assert(flow:result("run", { wait = 10 })))[1])]])
    assert.matches("map:get .* use t:get$", read)
    assert.matches("node:emit .* use t:put$", sent)
  end)

  scenario("stays isolated after an update in it has failed", function(eval)
    assert.matches("use t:get$", eval("in_txn(function() in_update(function() return 1 end) map:get('a') end)"))
  end)

  scenario("may list jobs, export, read a journal and log", function(eval)
    assert.same({ true, "letter", 1, "fig" }, { eval([[
      assert(queue:clear() and queue:put("letter") and map:set("a", 1))
      local hash = assert(log:emit("Sold", { sku = "fig" }))
      return node:txn(function()
        local body
        for job in queue:jobs() do body = job.body end
        holt.log.info("in a body")
        return body, #map:export().entries, log:get(hash).payload.sku
      end)]]) })
  end)

  scenario("lets other tasks read and send while it waits", function(eval)
    assert.same({ true, 7, true }, { eval([[
      assert(map:set("a", 7))
      local other
      assert(node:txn(function(t)
        other = other or holt.go(function() return map:get("a"), node:emit("seen") end)
        t:get(map, "b")
        assert(not pcall(map.get, map, "a"))
      end))
      return other:join()]]) })
  end)
end)

describe("a body that reads a handle of another node", function()
  cluster.guard(before_each, after_each)

  it("is told to read it before", function()
    local member = cluster.start(1)[1]
    local theirs = cluster.client("c"):map("m")
    assert.matches("read it before, or use node:txn$", select(2, pcall(member.txn, member, function() return theirs:get("a") end)))
  end)
end)
