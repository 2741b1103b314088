-- What is special about the reads of clients: pages, moves, moments and long polls. again_*_spec.lua has what is the same.
-- Tags: asan sample=4
local ask = require("holt.backend.client.ask")
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local holt = require("holt")
local served_views = require("holt.backend.server.views")
local targets = require("holt.backend.client.target")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

local function numbered(count)
  local all = {}
  for i = 1, count do
    all[("key %05d"):format(i)] = i
  end
  return all
end

local function collect(into, next_entry, most)
  for _ = 1, most or math.maxinteger do
    local key, value = next_entry()
    if key == nil then
      break
    end
    into[key] = into[key] and "twice" or value
  end
  return into
end

-- The names of the questions that are asked while `f` runs.
local function questions_during(f)
  local client_ask, names = core.client_ask, {}
  local _ <close> = setmetatable({}, { __close = function() core.client_ask = client_ask end })
  function core.client_ask(node, timeout, question, is_linearizable, slack, is_passive, box)
    if not is_passive then
      names[#names + 1] = select(2, core.msgpack_decode(question))
    end
    return client_ask(node, timeout, question, is_linearizable, slack, is_passive, box)
  end
  f()
  return names
end

describe("a client", function()
  local members, client
  cluster.guard(before_each, after_each)

  local function start(count)
    members = cluster.start(count)
    client = cluster.client("c", count)
    return client:map("m"), members[1]:map("m")
  end

  -- The client's member is never the first.
  local function move()
    local via = core.cluster_status(client).via
    members[tonumber(via:sub(2))]:close()
  end

  local function await_tasks(count)
    test.wait_until("the member to let go", function()
      collectgarbage()
      return client:map("m"):size() and core.task_count() == count
    end)
  end

  describe("that loops", function()
    it("sees one state, in a few pages, while the map changes", function()
      local map, all = start(1), numbered(20000)
      assert(map:set_all(all))
      local next_entry = map:pairs()
      assert(map:clear())
      assert.is_true(#questions_during(function() assert.same(all, collect({}, next_entry)) end) < 10)
    end)

    it("gets a range, many keys and a small export's parts with one question each", function()
      local map = start(1)
      assert(map:set_all(numbered(20000)) and client:counter("n"):set(7))
      assert.equal(3, #questions_during(function()
        local range = map:pairs({ prefix = "key 19", after = "key 19500", limit = 2 })
        assert.same({ ["key 19501"] = 19501, ["key 19502"] = 19502 }, collect({}, range))
        assert.same({ ["key 00001"] = 1, ["key 00002"] = 2 }, map:get_all({ "key 00001", "key 00002", "none" }))
        assert.equal(7, client:counter("n"):export().number)
      end))
    end)

    it("goes on at the next member over what is unchanged, and raises over what has changed", function()
      local map, all, queue = start(3), numbered(9000), client:queue("q")
      local other = client:map("other")
      assert(map:set_all(all) and other:set_all(all) and queue:push(("x"):rep(1000):byte(1, -1)))
      local same, changed, next_job, numbers = map:pairs(), other:pairs(), queue:jobs(), {}
      local got = collect({}, same, 3000)
      for i = 1, 500 do
        numbers[i] = next_job().number
      end
      assert(other:set("more", 1))
      move()
      assert.same(all, collect(got, same))
      for job in next_job do
        assert.equal(numbers[#numbers] + 1, job.number)
        numbers[#numbers + 1] = job.number
      end
      assert.equal(1000, #numbers)
      local _, err = pcall(collect, {}, changed)
      assert.equal("compacted", err.code)
      assert.matches("map 'other' has changed", err.message, 1, true)
    end)

    it("leaves nothing at its member after a break, a collection, a long pause, or its own end", function()
      local map, idle = start(1), served_views.IDLE
      finally(function() served_views.IDLE = idle end)
      assert(map:set_all(numbered(2000)))
      local before = core.task_count()
      for key in map:pairs() do
        if key then
          break
        end
      end
      map:pairs()
      assert.equal(before + 1, core.task_count()) -- it runs while the member holds a view
      require("holt.util.loop").sweep()
      await_tasks(before)
      served_views.IDLE = 0.02
      local paused = map:pairs()
      await_tasks(before)
      assert.same(numbered(2000), collect({}, paused))
      served_views.IDLE = idle
      local open = map:pairs()
      client:close()
      test.wait_until("the end of the view", function() return open and core.task_count() <= before end)
    end)

    it("loses its oldest loop when it has too many", function()
      local map, loops = start(1), {}
      assert(map:set_all(numbered(2000)))
      for i = 1, served_views.VIEWS_MAX + 1 do
        loops[i] = map:pairs()
      end
      assert(map:clear())
      assert.equal("compacted", select(2, pcall(collect, {}, loops[1])).code)
      assert.same(numbered(2000), collect({}, loops[2]))
    end)

    it("exports one state of a map that changes all the time", function()
      local map, theirs = start(1)
      assert(map:set_all(numbered(5000)))
      local writer = holt.go(function()
        for i = 1, math.maxinteger do
          assert(theirs:set(i, true, { ttl = 100 }))
        end
      end)
      test.wait_until("a write", function() return theirs:get(1) end)
      local exported = assert(map:export())
      writer:cancel()
      assert.equal(#exported.entries - 5000, #exported.ttls)
    end)
  end)

  describe("that watches", function()
    local function follow(watch)
      local keys = {}
      holt.go(function()
        for change in watch do
          keys[#keys + 1] = change.key
        end
      end)
      return keys
    end

    it("gets each change once and in order across a move, and no others", function()
      local map, theirs = start(3)
      local wanted, keys = {}, follow((map:watch({ prefix = "a" })))
      for i = 1, 200 do
        wanted[i] = "a" .. i
        assert(theirs:set_all({ ["a" .. i] = i, ["b" .. i] = i }, { timeout = PATIENCE }))
        if i == 100 then
          move()
        end
      end
      cluster.expect(wanted, keys)
      assert.is_true(#questions_during(function()
        for i = 1, 50 do
          assert(theirs:set("b", i))
        end
      end) <= 1)
    end)

    it("keeps its place beside more changes than are retained, also across a move", function()
      start(3)
      local theirs, large = members[1]:map("raw", { codec = "raw" }), ("x"):rep(1 << 19)
      local keys = follow((client:map("raw", { codec = "raw" }):watch({ prefix = "a" })))
      for _ = 1, 20 do
        assert(theirs:set("b", large, { timeout = PATIENCE }))
      end
      move()
      assert(theirs:set("a", "new", { timeout = PATIENCE }))
      cluster.expect({ "a" }, keys)
    end)

    it("lists a map for resync without a question for each key, and withdraws its poll when it is closed", function()
      local map, watch = start(1), nil
      assert(map:set_all(numbered(5000)))
      local before = core.task_count()
      assert.is_true(#questions_during(function() watch = map:watch({ resync = true }) end) < 10)
      local keys = follow(watch)
      test.wait_until("the poll at the member", function() return #keys == 5000 and core.task_count() == before + 3 end)
      watch:close()
      await_tasks(before)
    end)
  end)

  describe("in a transaction", function()
    it("never sees a mix of two states, and loses no write", function()
      local map, theirs = start(1)
      assert(map:set_all({ a = 100, b = 0 }))
      local function transfer(node, handle)
        for _ = 1, 25 do
          assert(node:txn(function(t)
            local a = t:get(handle, "a")
            assert.equal(100, a + t:get(handle, "b"))
            assert.equal(a % 2 == 1 or nil, t:get(handle, "odd"))
            t:set(handle, "a", a - 1)
            t:set(handle, "b", 101 - a)
            if not t:remove(handle, "odd") then
              t:set(handle, "odd", true)
            end
          end, { timeout = PATIENCE }))
          holt.sleep(0)
        end
      end
      local tasks = { holt.go(transfer, members[1], theirs), holt.go(transfer, client, map), holt.go(transfer, client, map) }
      for _, task in ipairs(tasks) do
        assert(task:join(30))
      end
      assert.same({ a = 25, b = 75, odd = true }, map:get_all({ "a", "b", "odd" }))
    end)

    -- A transaction with `meanwhile` between the reads of its first run: how often it ran, and what it read last.
    local function interrupted(map, second, meanwhile)
      local call, runs, questions = ask.call, 0, 0
      local _ <close> = setmetatable({}, { __close = function() ask.call = call end })
      function ask.call(...)
        questions = questions + 1
        if questions == 20 then -- The first read is a lookup, which does not pass here.
          meanwhile()
        end
        return call(...)
      end
      local _, first, found = assert(client:txn(function(t)
        runs = runs + 1
        for i = 2, 20 do
          t:get(map, i)
        end
        local a = t:get(map, "a")
        return a, select(2, pcall(t.get, t, map, second)) -- which must not hide that the body has to run again
      end, { timeout = PATIENCE }))
      return { runs, first, found }
    end

    it("runs again only if a newer read does not fit the earlier ones, also at the next member", function()
      local map, theirs = start(3)
      local function writing(entries)
        return function()
          assert(theirs:set_all(entries) and client:barrier())
        end
      end
      assert(map:set_all({ a = 1, b = 1 }))
      assert.same({ 1, 1, 2 }, interrupted(map, "b", writing({ b = 2 })))
      assert.same({ 2, 3, 3 }, interrupted(map, "b", writing({ a = 3, b = 3 })))
      assert.same({ 2, 4 }, interrupted(map, "b", function()
        assert(theirs:set("a", 4) and theirs:remove("b") and client:barrier())
      end))
      assert.same({ 1, 4 }, interrupted(map, "b", move))
    end)

    it("loops without a question for each key, and reads inside coroutines of the body", function()
      local map = start(1)
      assert(map:set_all(numbered(3000)))
      assert.is_true(#questions_during(function()
        assert.same({ true, numbered(3000), 3000 }, { client:txn(function(t)
          return collect({}, t:pairs(map)), coroutine.wrap(t.size)(t, map)
        end) })
      end) < 10)
    end)

    it("pops from a long queue without reading all of it, and pushes behind all that it has not read", function()
      start(1)
      local queue, items = client:queue("q"), {}
      for i = 1, 5000 do
        items[i] = i
      end
      assert(queue:push(table.unpack(items)))
      local questions = questions_during(function()
        assert.same({ true, 1, 2 }, { client:txn(function(t) return t:pop(queue), t:peek(queue) end) })
      end)
      assert.same({ "reads.all", "reads.all" }, questions)
      assert.same({ true, 4999, 5000, "last" }, { client:txn(function(t)
        t:pop(queue)
        t:push(queue, "last")
        local left = collect({}, t:pairs(queue))
        return t:size(queue), left[4998], left[4999]
      end) })
    end)

    it("may wait again after a body that was canceled in a read, or has yielded", function()
      local map, is_reading = start(1), core.gate()
      local task = holt.go(client.txn, client, function(t)
        is_reading:open()
        t:set(map, "a", t:get(map, "a") or 1)
      end)
      assert(is_reading:wait(PATIENCE))
      task:cancel()
      assert.equal("canceled", select(2, task:join(PATIENCE)).code)
      assert.has_error(function() client:txn(coroutine.yield) end)
      assert.same({ 0 }, { map:size({ linearizable = true }) })
    end)
  end)

  it("sets initial values once, and again after destroy", function()
    local map, given = start(1), { initial = { a = 5, b = 6 } }
    assert(map:set("a", 1) and client:map("m", given):ready() and map:remove("b") and client:map("m", given):ready())
    assert.same({ a = 1 }, collect({}, map:pairs()))
    assert(map:destroy() and client:map("m", given):ready())
    assert.same({ a = 5, b = 6 }, collect({}, map:pairs()))
  end)

  it("exports and imports objects of each kind, state and codec", function()
    local kept = dofile("spec/helper/kept.lua")
    kept.folder = test.folder()
    local function start_with_stores()
      start(1)
      assert.same({}, kept.each(members[1], function() end))
      return client
    end
    local first = start_with_stores()
    assert.same({}, kept.fill(first))
    start_with_stores()
    assert.same({}, kept.move(first, client))
    assert.same({}, kept.check(client, { is_export = true }))
  end)

  it("without a member gets an error that names the object from each read, and never an empty result", function()
    start(1)
    local brief = { request_timeout = 0.02 }
    local map, queue, record = client:map("m", brief), client:queue("q", brief), client:record("r", brief)
    members[1]:close()
    test.wait_until("the loss", function() return not core.cluster_status(client).via end)
    for i, read in ipairs({
      function() return map:get("a") end,
      function() return map:get_all({ "a" }) end,
      function() return map:is_empty() end,
      function() return map:ttl_of("a") end,
      function() return map:export() end,
      function() return map:pairs() end,
      function() return queue:peek() end,
      function() return queue:get("id") end,
      function() return queue:counts() end,
      function() return record:get_all() end,
      function() return client:counter("n", { request_timeout = 600 }):get({ timeout = 0.02 }) end,
    }) do
      local has_returned, err = pcall(read)
      assert.same({ i, false, "no_quorum" }, { i, has_returned, err.code })
      assert.matches("^%l+ '%l': ", err.message)
    end
    assert.equal("connecting", client:status().cluster.state)
  end)

  it("with wrong questions does its member no harm", function()
    local map, queue = start(1), client:queue("q")
    assert(map:set_all(numbered(2000)) and queue:push(1, 2, 3))
    local before, random = core.task_count(), math.random
    local names = { "reads.one", "reads.all", "views.page", "views.resume", "views.keep", "views.close", "watches.poll" }
    local readers = { "queue_view", "queue_job", "queue_first_of_key", "queue_remembers", "queue_figures", "cluster_objects", "sleep" }
    for name in ("item peek size number ttl ends past marks old_keys jobs pairs view"):gmatch("%S+") do
      readers[#readers + 1] = "object_" .. name
    end
    local texts = { targets.of(map[1]).text, targets.of(queue[1]).text, targets.named(client, "object", "q").text, "\3map\1m\0\0\9" }
    local values = { 0, 1, 2, -1, 0.001, 0 / 0, math.mininteger, math.maxinteger, "", "key", "jobs", "entries", "read", true, false, {} }
    local function any(list)
      return list[random(#list + 1)]
    end
    local function read()
      return core.msgpack_encode(any(readers), any(texts), any(values), any(values), any(values), any(values))
    end
    math.randomseed(19)
    finally(math.randomseed)
    for _ = 1, 3000 do
      local name = any(names)
      local first = name == "watches.poll" and any(texts) or any(values)
      local second = ({ read(), { read(), read() }, any(values) })[random(3)]
      local last = name == "watches.poll" and 0 or any({ { read() }, { "entries", 100 }, 100, "x" })
      local _, err = ask.call(client, 5, name, first, second, any(values), last)
      assert.not_equal("timeout", type(err) == "table" and err.code)
    end
    assert.same(numbered(2000), collect({}, map:pairs()))
    client:close()
    test.wait_until("the end of all that it has left", function() return core.task_count() <= before end)
  end)
end)

describe("a client in a process of its own", function()
  it("reads over a slow link, and keeps its watch and loop while its member reloads; both stop at once", function()
    local script = test.write("node.lua", [[
      holt = require "holt"
      node = holt.node { cluster = { name = "shop", members = 1, election_timeout = 1 } }
      map = node:map "m"
    ]])
    local member = test.run(script, { name = "m" })
    local client = test.run(script, { name = "c", client = true, connect = member })
    member:eval("local all = {} for i = 1, 6000 do all[i] = i end assert(map:set_all(all))")
    client:delay(0.02)
    client:throttle(400000)
    client:eval([[
      heard, loop, open = {}, map:pairs(), map:pairs()
      local watch = map:watch()
      holt.go(function() for change in watch do heard[#heard + 1] = change.key end end)]])
    member:holt("reload"):wait_output("reloaded")
    member:eval("assert(map:set('new', 1))")
    assert.equal(6000 * 6001 // 2, client:eval("local sum = 0 for _, value in loop do sum = sum + value end return sum"))
    client:wait_for("heard[1] == 'new'")
    client:holt("reload"):wait_output("reloaded")
    assert.equal(1, client:eval("open = map:pairs() holt.go(function() map:watch()() end) return map:get('new')"))
    member:stop()
    client:stop()
    assert.not_matches("error", member:output() .. client:output())
  end)
end)
