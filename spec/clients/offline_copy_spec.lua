-- The offline copy of a map, in simulation. The members run the same script as the client.
-- Tags: sample=2
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local HOUR, DAY = 3600, 86400

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = %d } }
  prices = node:map("prices", { offline = true, prefix = arg[1], codec = arg[2] })
  heard = {}
  for _, event in ipairs(node.name == "c1" and { "insert", "update", "remove", "expire", "clear", "destroy" } or {}) do
    prices:on(event, function(...) heard[#heard + 1] = table.concat({ event, ... }, " ") end)
  end
  function all(options)
    local found = {}
    for key, value in prices:pairs(options) do found[key] = value end
    return found
  end
  function code(_, err) return err and err.code end
  function alerts()
    local codes = {}
    for _, alert in ipairs(require("holt.monitor.alerts")(node, node:status(), {}, require("holt.monitor.privacy").ALL)) do
      codes[alert.code] = true
    end
    return codes
  end
  function fill(count)
    for first = 1, count, 1000 do
      local batch = {}
      for i = first, first + 999 do batch[("sku%%06d"):format(i)] = 1000 + i %% 1000 end
      assert(prices:set_all(batch))
    end
  end
]]
local FRUIT = { apple = 1, apricot = 2, fig = 3 }

local function catch_up(s)
  s:wait_until("the copy is current", function() return s:eval("c1", "return prices:copy().is_current") end, 600)
  assert(s:eval("c1", "return prices:ready(60)"))
end

local function scenario(name, options, f, script)
  it(name, function()
    options.nodes, options.clients, options.seeds = options.nodes or 1, 1, options.seeds or 1
    options.script = test.write("node.lua", (script or SCRIPT):format(options.nodes))
    local report = test.sim.run(options, function(s)
      s:ready()
      assert(s:eval("n1", "return prices:set_all(..., { timeout = 100 })", FRUIT))
      catch_up(s)
      s:eval("c1", "heard = {}")
      f(s)
    end)
    assert(not report.failure, report.failure and report.failure.text)
  end)
end

local function boot_offline(s, args)
  s:cut("c1")
  s:crash("c1")
  s:restart("c1", { args = args })
  s:run(1)
end

-- Run code at the member while the client is away, and push its changes out of the member's history.
local function behind_its_back(s, code, ...)
  s:cut("c1")
  s:run(120)
  s:eval("n1", code, ...)
  s:eval("n1", "for i = 1, 20 do assert(node:map('busy'):set('x', ('x'):rep(500000 + i))) end")
end

describe("an offline copy", function()
  scenario("follows its map on a full disk, on which other files take all space that becomes free, also after a crash", {}, function(s)
    for round = 1, 60 do -- The changes are larger than the reserve, so the log is written anew several times.
      s:limit_disk("c1", s:disk_usage("c1"))
      local value = ("x"):rep(10000) .. round
      s:eval("n1", "assert(prices:set('fig', ...))", value)
      s:run(1)
      assert.same({ value }, { s:eval("c1", "return prices:get('fig'), prices:copy().problem") })
      if round == 30 then
        boot_offline(s)
        assert.equal(value, s:eval("c1", "return prices:get('fig')"))
        s:limit_disk("c1", s:disk_usage("c1"))
        s:heal()
        catch_up(s)
      end
    end
  end)

  scenario("writes little more than a change on a full disk, also if that disk refuses a new file", {}, function(s)
    s:limit_disk("c1", s:disk_usage("c1"))
    s:eval("c1", [[
      local reserve = require("holt.backend.client.copy.reserve")
      local run, is_freed = reserve.run, false
      written = 0
      function reserve.run(folder, ...)
        local handle = folder.handle
        reserve.run, folder.handle = run, { close = function() handle:close() end }
        function folder.handle:run(operation, name, at, bytes)
          local has_room = is_freed or name == "reserve"
          is_freed = operation == "create" and name == "reserve"
          written = written + (operation == "write" and #bytes or 0)
          if operation == "create" and not has_room then
            return nil, require("holt.errors").new("disk_full", "no room for a file")
          end
          return handle:run(operation, name, at, bytes)
        end
        return run(folder, ...)
      end
    ]])
    s:eval("n1", "assert(prices:remove('fig'))")
    s:run(1)
    assert.same({}, { s:eval("c1", "return prices:get('fig'), prices:copy().problem") })
    assert.is_true(s:eval("c1", "written") < 2000)
  end)

  scenario("answers all local reads after a boot without a network, and nothing else", {}, function(s)
    boot_offline(s)
    assert.same(FRUIT, s:eval("c1", "return all()"))
    assert.same({ apricot = 2 }, s:eval("c1", "return all { prefix = 'ap', after = 'apple', limit = 1 }"))
    assert.same({ true, 1, 3, { fig = 3 }, true }, s:eval("c1", [[
      return { prices:ready(), prices:get("apple"), prices:size(), prices:get_all { "fig", "kiwi" },
        prices:page { limit = 2 }.has_more }]]))
    assert.same({}, s:eval("c1", "return { prices:get('kiwi') }"))
    for _, call in ipairs({ "prices:set('a', 1)", "prices:get('fig', { linearizable = true, try = true })",
      "prices:export({ try = true })", "node:txn(function(t) return t:get(prices, 'fig') end)" }) do
      assert.equal("no_quorum", s:eval("c1", "return code(" .. call .. ")"), call)
    end
  end)

  scenario("does not call a key absent before the first copy", {}, function(s)
    s:cut("c1")
    s:replace("c1")
    s:run(1)
    assert.equal("no_quorum", s:eval("c1", "return code(prices:get('apple', { try = true }))"))
    assert.same({ 0, true, true }, s:eval("c1", "return { prices:copy().revision, prices:copy().age == math.huge, alerts().stale_copy }"))
    s:heal()
    assert.equal(1, s:eval("c1", "return prices:get('apple', { timeout = 100 })"))
  end)

  scenario("shows the client's own writes, also of transactions and other handles", { nodes = 3 }, function(s)
    s:slow_disk("c1", 0.05)
    assert.same({ 4, 5, 6, 6, 0 }, s:eval("c1", [[
      local read = {}
      for i, write in ipairs {
        function() prices:set("fig", 4) end,
        function() node:txn(function(t) t:set(prices, "fig", t:get(prices, "fig") + 1) end) end,
        function() node:map("prices", {}):set("fig", 6) end,
        function() prices:insert("fig", 7) end,
        function() prices:clear() end,
      } do
        write()
        read[i] = assert(prices:get_all { "fig" }).fig or 0
      end
      return read]]))
  end)

  scenario("shows nothing that is not on the disk, and refuses only the key of an own write meanwhile", {}, function(s)
    s:hang_disk("c1")
    s:eval("n1", "prices:set('apple', 10)")
    s:eval("c1", "prices:set('fig', 30)")
    s:run(60)
    assert.same({ 1, "timeout", false, true }, s:eval("c1", [[
      return { prices:get("apple"), code(prices:get("fig", { try = true })), prices:copy().is_current, prices:copy().age >= 60 }]]))
    s:heal_disk("c1")
    catch_up(s)
    assert.same({ apple = 10, apricot = 2, fig = 30 }, s:eval("c1", "return all()"))
  end)

  scenario("follows expiry, clear, import and destroy, through reloads", {}, function(s)
    assert(s:reload("c1"))
    s:eval("c1", "watch = prices:watch { timeout = 1 }")
    s:eval("n1", [[
      prices:set("fig", 4, { ttl = 1 })
      holt.sleep(3)
      prices:clear()
      prices:import { kind = "map", entries = { { "kiwi", 5 } } }
      holt.sleep(1)
      prices:destroy()]])
    catch_up(s)
    assert.same({ "update fig 3 4", "expire fig 4", "clear", "insert kiwi 5", "clear", "destroy" }, s:eval("c1", "return heard"))
    assert.equal("update expire clear insert clear ", s:eval("c1", "local t = '' for c in watch do t = t .. c.type .. ' ' end return t"))
    boot_offline(s)
    assert.same({}, s:eval("c1", "return all()"))
  end)

  scenario("gets an import at once, as the watches of a member do, and plain listeners get nothing", {}, function(s)
    s:each("node:map('prices', {}):on('resync', error):on('insert', error)")
    s:go("n1", "first = prices:watch()().key")
    s:run(1)
    s:eval("n1", "prices:import { kind = 'map', entries = { { 'kiwi', 5 } } }")
    s:run(1)
    assert.same({ "kiwi", 5 }, { s:eval("n1", "return first"), s:eval("c1", "return prices:get('kiwi')") })
  end)

  scenario("tells listeners and watches the difference when the history is gone", {}, function(s)
    s:eval("c1", "watch = prices:watch()")
    behind_its_back(s, "prices:set('fig', 4) prices:set('fig', 5) prices:remove('apple') prices:set('kiwi', 6)")
    s:heal()
    catch_up(s)
    assert.same({ "insert kiwi 6", "remove apple 1", "update fig 3 5" }, s:eval("c1", "table.sort(heard) return heard"))
    assert.equal(5, s:eval("c1", "return watch().value"))
  end)

  scenario("has the same prefix at a client and a member, and asks the cluster for other keys", { args = { "ap" } }, function(s)
    for _, name in ipairs({ "n1", "c1" }) do
      assert.same({ { apple = 1, apricot = 2 }, 2, 2, 3, true, 3, false }, s:eval(name, [[
        return { all(), prices:size(), prices:size { linearizable = true }, prices:get("fig"), prices:copy().is_current,
          node:object("prices"):size(), (pcall(all, { prefix = "f" })) }]]))
    end
    boot_offline(s, { "ap" })
    assert.equal("no_quorum", s:eval("c1", "return code(prices:get('fig', { try = true }))"))
  end)

  scenario("refuses a clear with a prefix, and takes an import and a destroy", { args = { "ap" } }, function(s)
    for _, name in ipairs({ "n1", "c1" }) do
      for what, call in pairs({ ["map:clear"] = "prices:clear()", ["t:clear"] = "node:txn(function(t) t:clear(prices) end)" }) do
        local _, message = s:eval(name, ("return pcall(function() %s end)"):format(call))
        assert.matches(what .. ": this handle has the prefix 'ap'.*remove_all.*node:map%(\"prices\", {}%):clear%(%)", message)
      end
      assert.same({ 3, 0, 3, 0, 3 }, s:eval(name, [[
        local whole, export, sizes = node:map("prices", {}), prices:export(), {}
        for i, step in ipairs {
          function() return true end,
          function() return node:map("prices", { offline = true }):clear() end,
          function() return prices:import(export) end,
          function() return prices:destroy() end,
          function() return prices:import(export) end,
        } do
          assert(step())
          sizes[i] = whole:size { linearizable = true }
        end
        return sizes]]))
    end
  end)

  scenario("serves a narrower prefix at once, but no other codec, and no old values after a rollback", {}, function(s)
    boot_offline(s, { "ap", "json" })
    assert.equal("no_quorum", s:eval("c1", "return code(prices:get('apple', { try = true }))"))
    boot_offline(s, { "ap" })
    assert.same({ apple = 1, apricot = 2 }, s:eval("c1", "return all()"))
    s:eval("n1", "prices:set('apple', 10)")
    s:heal()
    catch_up(s)
    boot_offline(s, {})
    assert.equal("no_quorum", s:eval("c1", "return code(prices:get('apple', { try = true }))"))
  end)

  scenario("ends when a reload changes the prefix, and stays when a reload is refused", {}, function(s)
    local narrow = test.write("narrow.lua", (SCRIPT:format(1):gsub("arg%[1%]", "'ap'")))
    local STATE = "return { #node:status().copies, prices:size() }"
    s:cut("c1")
    assert.is_nil((s:reload("c1", { script = narrow, fail = true })))
    s:run(60)
    assert.same({ 1, 3 }, s:eval("c1", STATE))
    assert(s:reload("c1", { script = narrow }))
    s:run(60)
    assert.same({ 1, 2 }, s:eval("c1", STATE))
  end)

  scenario("has no old values after the rollback of a reload that waited for its copy", {}, function(s)
    local narrow = SCRIPT:format(1):gsub("arg%[1%]", "'ap'") .. "assert(prices:ready()) holt.sleep(1)"
    assert(s:reload("c1", { script = test.write("narrow.lua", narrow) }))
    s:run(60)
    s:eval("n1", "prices:set('apple', 10)")
    catch_up(s)
    s:run(1)
    s:cut("c1")
    s:run(120)
    assert(s:reload("c1", { script = test.write("wide.lua", SCRIPT:format(1)) }))
    assert.same({ false, "no_quorum" },
      s:eval("c1", "return { prices:get('apple', { try = true }) or false, code(prices:get('apple', { try = true })) }"))
  end)

  scenario("goes on for a second handle when the first is closed", {}, function(s)
    s:eval("c1", "local first = prices prices = node:map('prices', { offline = true, request_timeout = 7 }) first:close()")
    s:eval("n1", "prices:clear() prices:set('kiwi', 1)")
    catch_up(s)
    assert.same({ kiwi = 1 }, s:eval("c1", "return all()"))
  end)

  scenario("stays readable after an own write whose outcome is unknown", {}, function(s)
    s:eval("c1", "assert(prices:set('fig', 3)) prices:get('fig')")
    s:cut("c1")
    assert.equal("unknown", s:eval("c1", "return code(prices:set('fig', 4))"))
    assert.same(FRUIT, s:eval("c1", "return all()"))
  end)

  scenario("ends the waits for a member that has fallen silent, whatever their time-out", {}, function(s)
    s:cut("c1")
    s:go("c1", "is_ready = prices:ready(3600)")
    s:go("c1", "price = node:map('prices', { offline = true, prefix = 'f' }):get('fig', { timeout = 3600 })")
    s:run(120)
    assert.same({ true, 3 }, s:eval("c1", "return { is_ready, price }"))
  end)

  scenario("is served by a member that has got random questions about copies", {}, function(s)
    s:eval("c1", [[
      local ask, text = require("holt.backend.client.ask"), prices.kept.target.text
      local values = { 0, 1, 9, -1, 0.5, math.mininteger, math.maxinteger, "", "\xa3fig", "\xdb\xff", "\xcb", true, false, {} }
      local function any() return values[math.random(#values + 1)] end
      local function try(...)
        local _, err = ask.call(node, 5, ...)
        assert(type(err) ~= "table" or err.code ~= "timeout")
      end
      for _ = 1, 300 do
        try("copies.open", 1, text, any())
        try("copies.chunk", 1, any(), any())
        try("copies.split", 1, { { any(), any(), any() }, any() })
        try("copies.is_cheaper", text, any(), any(), { keys = any(), bytes = any() })
        try("views.page", 1, 0, "entries", any())
      end]])
    assert.equal(4, s:eval("c1", "prices:set('fig', 4) return prices:get('fig')"))
  end)

  scenario("tells each of a few missed changes, and the difference of many to one key", {}, function(s)
    local function heard_after(last)
      s:cut("c1")
      s:run(120)
      s:eval("c1", "heard = {}")
      s:eval("n1", "for price = prices:get('fig') + 1, ... do assert(prices:set('fig', price)) end", last)
      s:heal()
      catch_up(s)
      return s:eval("c1", "return heard")
    end
    assert.same({ "update fig 3 4", "update fig 4 5" }, heard_after(5))
    assert.same({ "update fig 5 400" }, heard_after(400))
  end)

  it("lets a simulation skip time, also while its map does not exist", function()
    local report = test.sim.run({ script = test.write("node.lua", SCRIPT:format(1)), nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      catch_up(s)
      s:restart("n1")
      s:run(DAY)
      assert.same({ 0, true }, s:eval("c1", "return { prices:size(), prices:copy().is_current }"))
    end)
    assert(not report.failure, report.failure and report.failure.text)
    assert(report.events < DAY / 2, report.events)
  end)

  scenario("follows a revision of 15 MB #slow", {}, function(s)
    s:eval("n1", [[
      small = {}
      for i = 1, 30 do small[i] = assert(prices:set(i, ("x"):rep(500000))) and { i, i } end]])
    catch_up(s)
    s:eval("n1", "assert(prices:import { kind = 'map', entries = small })")
    s:wait_until("it has arrived", function() return s:eval("c1", "return prices:get(30) == 30") end)
  end)

  scenario("follows another cluster, whose revisions are the same", {}, function(s)
    s:cut("c1")
    s:replace("n1")
    s:run(5)
    s:eval("n1", "assert(prices:set_all { apple = 7, apricot = 8, fig = 9 })")
    boot_offline(s)
    s:eval("c1", "watch = prices:watch { resync = true, since = prices:copy().revision }")
    s:heal()
    catch_up(s)
    assert.same({ apple = 7, apricot = 8, fig = 9 }, s:eval("c1", "return all()"))
    assert.equal("reset", s:eval("c1", "return watch().type"))
  end, (SCRIPT:gsub("members = %%d", "%0, protect_offline_maps = false")))

  scenario("tells its age with any clock", {}, function(s)
    local function copy() return s:eval("c1", "return prices:copy()") end
    s:run(DAY)
    assert.near(0, copy().age, 30)
    assert.is_nil(s:eval("c1", "return alerts().stale_copy"))
    s:cut("c1")
    s:skew("c1", 5 * DAY)
    s:run(600)
    assert.near(615, copy().age, 15)
    assert.same({ false, false, true }, { copy().is_current, copy().is_age_estimated, s:eval("c1", "return alerts().stale_copy") })
    s:set_clock("c1", 0)
    boot_offline(s)
    assert.equal(math.huge, copy().age)
    s:skew("c1", 0)
    assert.near(620, copy().age, 20)
    assert.is_true(copy().is_age_estimated)
  end)

  scenario("lives in memory without a data folder, and says so", { data = false }, function(s)
    s:cut("c1")
    s:run(120)
    assert.same(FRUIT, s:eval("c1", "return all()"))
    assert.matches("in memory only", s:output("c1"))
  end)

  scenario("costs under a byte a second while nothing changes #slow", {}, function(s)
    s:go("c1", "while true do holt.sleep(1) end") -- No time is skipped, so all bytes are counted.
    local seconds = seeds.sample_of(HOUR, 600) -- A poll for changes lasts 600 s.
    local function idle_bytes()
      s:run(120)
      local before = s:bytes()
      s:run(seconds)
      return s:bytes() - before
    end
    local with_copy = idle_bytes()
    s:eval("c1", "prices:close()")
    local cost = with_copy - idle_bytes()
    assert(cost < seconds, cost)
  end)

  local function check_cost_without_history(s)
    behind_its_back(s, [[
      for i = 1, 5 do
        prices:set(("sku%06d"):format(i * 19000), i)
        prices:remove(("sku%06d"):format(i * 19000 - 9000))
      end]])
    s:crash("c1")
    s:run(DAY)
    s:restart("n1")
    boot_offline(s)
    local before = s:bytes()
    s:heal()
    catch_up(s)
    local cost = s:bytes() - before
    assert(cost < 100000 * (10 + 3) / 100, cost)
    assert.same({ 100003 - 5, 2 }, s:eval("c1", "return { prices:size(), prices:get('sku038000'), prices:get('sku010000') }"))
  end

  local function check_cost_of_repeated_changes(s)
    for _, times in ipairs({ 1, 15, 20, 30, 1000 }) do
      s:cut("c1")
      s:run(120)
      s:eval("n1", [[
        for price = 1, ... do
          local batch = {}
          for i = 1, 10 do batch[("sku%06d"):format(i * 9000)] = price end
          assert(prices:set_all(batch))
        end]], times)
      local before = s:bytes()
      s:heal()
      catch_up(s)
      local cost = s:bytes() - before
      assert(cost < 100000 * (10 + 3) / 100, cost)
      assert.equal(times, s:eval("c1", "return prices:get('sku009000')"))
    end
  end

  scenario("fetches under 1 % however often 10 of 100,000 prices have changed, also if the history is gone #slow", {}, function(s)
    behind_its_back(s, "fill(100000)")
    s:heal()
    catch_up(s)
    check_cost_of_repeated_changes(s)
    check_cost_without_history(s)
  end)

  scenario("completes a transfer that takes longer than any connection lasts #slow", {}, function(s)
    behind_its_back(s, "fill(40000)")
    s:throttle(20000)
    s:heal()
    for _ = 1, 16 do
      s:run(20)
      s:drop()
    end
    assert.equal(40003, s:eval("c1", "return prices:size()"))
  end)

  scenario("equals the map after random changes to keys of all types #slow", { seeds = seeds.count(2) }, function(s)
    local model = { apple = 1, apricot = 2, fig = 3 }
    for _, round in ipairs(seeds.sample_of({ 1, 2, 3, 4, 5 }, { 1, 2, 5 })) do
      local set, removed = {}, {}
      for _ = 1, 6000 // round ^ 3 do
        local number = s:random(3000)
        local key = ({ number, -number, number + 0.5, ("k"):rep(number % 300) .. number, "\255" .. number })[number % 5 + 1]
        set[key] = s:random(2) == 1 and ("v"):rep(s:random(200) == 1 and 150000 or round) or nil
        model[key], removed[#removed + 1] = set[key], key
      end
      behind_its_back(s, "local set, removed = ... assert(prices:remove_all(removed)) assert(prices:set_all(set))", set, removed)
      s:heal()
      catch_up(s)
      boot_offline(s)
      assert.same(model, s:eval("c1", "return all()"))
    end
  end)

  scenario("is one revision and never goes back, whenever the power fails #slow", { nodes = 3, seeds = seeds.count(2) }, function(s)
    s:eval("n1", "prices:set_all { a = 0, b = 0 }")
    catch_up(s)
    s:go("n1", "for i = 1, math.huge do prices:set_all { a = i, pad = ('x'):rep(9000), b = i } holt.sleep(0.1) end")
    s:slow_disk("c1", 0.02)
    local latest = 0
    local function check()
      local found = s:eval("c1", "return all()")
      assert.equal(found.a, found.b)
      assert(found.a >= latest, "it went back")
      latest = found.a
    end
    for round = 1, seeds.sample_of(20, 8) do
      s:heal()
      s:cut("n" .. 2 + round % 2, { "n1", "n" .. 3 - round % 2 }) -- This member lags.
      s:run(4 * s:random())
      check()
      boot_offline(s)
      check()
    end
    assert(latest > 0)
  end)
end)

scenario("an offline copy reports a disk that hangs, and answers from its last revision", {}, function(s)
  s:hang_disk("c1")
  s:eval("n1", "prices:set('fig', 4)")
  s:run(10)
  assert.same({ "stalled", true, 3 }, { s:eval("c1", "return prices:copy().problem_code, alerts().stalled, (prices:get('fig'))") })
  s:heal_disk("c1")
  s:run(5)
  assert.is_nil(s:eval("c1", "prices:copy().problem_code"))
  assert.equal(4, (s:eval("c1", "prices:get('fig')")))
end)

scenario("get_all reads one revision of an offline copy, although a write of its client is answered meanwhile", {}, function(s)
  assert.same({ 1, 3, 30 }, s:eval("c1", [[
    local read = node.backend.with_keys(prices.nearby, { "apple", "fig" }, function(map)
      local apple = map:get("apple")
      assert(prices:set_all { apple = 10, fig = 30 })
      return { apple, map:get("fig") }
    end)
    return { read[1], read[2], prices:get("fig") }]]))
end)

scenario("local commands read an offline copy, and others say that no member serves the client", {}, function(s)
  boot_offline(s)
  local ASK = [[
    local operation, request = ...
    local began = holt.now()
    local api = require "holt.api"
    local ok, answer = pcall(api.run, node, api.by_method[operation], request, { is_shell = true, timeout = 2 })
    return ok and answer or { answer.code, holt.now() - began < 3 }]]
  assert.same({ found = true, value = 3 }, s:eval("c1", ASK, "get", { name = "prices", key = "fig", stale = true }))
  assert.same({ found = false }, s:eval("c1", ASK, "get", { name = "prices", key = "kiwi", stale = true }))
  assert.equal(3, #s:eval("c1", ASK, "get", { name = "prices", stale = true }).value)
  assert.equal(3, #s:eval("c1", ASK, "keys", { name = "prices", stale = true }))
  assert.same({ "no_quorum", true }, s:eval("c1", ASK, "get", { name = "prices", key = "fig" }))
  assert.same({ "no_quorum", true }, s:eval("c1", ASK, "get", { name = "other", key = "fig", stale = true }))
end)

describe("an offline map at a new, empty cluster", function()
  -- The price that the client has after its member has lost everything.
  local function price_after_loss(option)
    local price
    local script = test.write("node.lua", ([[
      node = require("holt").node { cluster = { members = 1, protect_offline_maps = %s } }
      prices = node:map("prices", { offline = node.name == "c1" or nil })
    ]]):format(option))
    test.sim("a loss", { script = script, nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      assert(s:eval("c1", "prices:set('tea', 2) return prices:get('tea')"))
      s:crash("c1")
      s:replace("n1")
      s:restart("c1")
      s:run(120)
      price = s:eval("c1", "prices:get('tea')")
    end)
    return price
  end

  it("keeps its entries, also after a restart", function()
    assert.equal(2, price_after_loss(nil))
  end)

  it("is erased if the client opts out", function()
    assert.is_nil(price_after_loss(false))
  end)

  it("follows a cluster without data directories", function()
    local script = test.write("node.lua", [[
      node = require("holt").node { cluster = { members = 1 } }
      prices = node:map("prices", { offline = node.name == "c1" or nil })
    ]])
    test.sim("a restart", { script = script, nodes = 1, clients = 1, seeds = 1, data = false }, function(s)
      s:ready()
      assert(s:eval("c1", "prices:set('tea', 2) return prices:get('tea')"))
      s:replace("n1")
      s:ready()
      assert(s:eval("n1", "prices:set('tea', 3)"))
      s:run(120)
      assert.equal(3, s:eval("c1", "prices:get('tea')"))
    end)
  end)
end)
