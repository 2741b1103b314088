-- What the members record about their clients, and what node:fleet makes of it.
-- Tags: sample=3
local test = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { cluster = { members = 3, max_state_bytes = tonumber(os.getenv("QUOTA")) } }
  prices = node:map("prices", { offline = true })
  if node.name:find("^c") then
    sales = assert(node:journal("sales", { codec = "msgpack" }))
  elseif not os.getenv("NO_REPLICA") then
    assert(node:journal("sales", { codec = "msgpack" }))
  end
  -- A client without a data directory, in the process of another one.
  function visit(name, address)
    local guest = holt.node { name = name, connect = { address }, cluster = { client = true } }
    assert(guest:ready(60))
    return guest
  end
]]

local function simulate(given, scenario)
  given.script, given.clients, given.seeds = test.write("till.lua", SCRIPT), given.clients or 2, 1
  test.sim("the fleet", given, function(s)
    s:ready()
    s:run(12)
    scenario(s)
  end)
end

local function fleet(s, at, opts)
  return s:eval(at or "n1", "(assert(node:fleet(...)))", opts)
end

local function names(s, opts)
  return require("holt.util.lists").pluck(fleet(s, "n1", opts).clients, "name")
end

local function client(s, name, at)
  return fleet(s, at, { prefix = name }).clients[1]
end

local function member_of(s, name)
  return s:eval(name, "node:status().cluster.via")
end

local function revision(s)
  return s:eval("n1", "node:map('holt.clients'):export().revision")
end

local function count_warnings(s)
  return select(2, (s:output("n1") .. s:output("n2") .. s:output("n3")):gsub("live clients have the name", ""))
end

describe("a handler of a client", function()
  it("is a problem while its calls fail, also after the client has stopped", function()
    test.expect_error("no scale")
    simulate({}, function(s)
      s:eval("c1", "is_broken = true require('holt').every(1, function() assert(not is_broken, 'no scale') end)")
      s:run(20)
      assert.equal("failing", client(s, "c1").state)
      assert.matches("^the handler .* keeps failing", client(s, "c1").problem)
      s:eval("c1", "is_broken = false")
      s:run(90)
      assert.equal("ok", client(s, "c1").state)
      s:eval("c1", "is_broken = true")
      s:run(90)
      s:stop("c1")
      s:run(10)
      assert.matches("keeps failing", client(s, "c1").problem)
    end)
  end)

  it("is no problem after a reload with other code, although it has not run again", function()
    test.expect_error("no scale")
    simulate({}, function(s)
      local faulty = SCRIPT .. "node:on('weigh', function() error 'no scale' end)"
      assert(s:reload("c1", { script = test.write("next.lua", faulty) }))
      s:run(20)
      s:eval("n1", "for _ = 1, 3 do node:emit('weigh') end")
      s:run(70)
      assert.equal("failing", client(s, "c1").state)
      assert(s:reload("c1", { script = test.write("next.lua", (faulty:gsub("error 'no scale'", ""))) }))
      s:run(90)
      assert.equal("ok", client(s, "c1").state)
    end)
  end)

  it("is a problem at its third error, however rarely it runs", function()
    test.expect_error("no scale")
    simulate({}, function(s)
      s:eval("c1", "require('holt').every(100, function() error 'no scale' end)")
      s:run(280)
      assert.equal("ok", client(s, "c1").state)
      s:run(50)
      assert.equal("failing", client(s, "c1").state)
    end)
  end)

  it("is no problem if most of its calls succeed, or if it is a service that refuses", function()
    test.expect_error("no scale")
    test.expect_error("refused", { optional = true })
    simulate({}, function(s)
      s:eval("c1", "local n = 0 require('holt').every(0.5, function() n = n + 1 assert(n % 4 > 0, 'no scale') end)")
      s:eval("c1", "node:serve('pay', function() error 'refused' end)")
      s:run(1)
      assert.matches("refused", s:eval("n1", "for _ = 1, 5 do node:call('pay') end return tostring(select(2, node:call('pay')))"))
      s:run(40)
      assert.equal("ok", client(s, "c1").state)
    end)
  end)
end)

describe("the fleet", function()
  it("shows at each node what a client runs, and follows a rollout", function()
    simulate({}, function(s)
      local digest = s:eval("c1", "node:status().script.digest")
      for _, at in ipairs({ "n1", "n2", "n3", "c2" }) do
        local found = client(s, "c1", at)
        assert.same({ "ok", true, 0, member_of(s, "c1") }, { found.state, found.online, found.silence, found.member })
        assert.same({ "till.lua", digest, require("holt").version }, { found.script, found.digest, found.release })
        assert.same({ "current", 0, 0 }, { found.copies, found.copy_age, found.unsent })
      end
      s:reload("c2", { script = test.write("till2.lua", SCRIPT .. "-- The next version.") })
      s:run(20)
      assert.same({ "c1" }, names(s, { digest = digest:sub(1, 6) }))
      assert.same({ "c2" }, names(s, { digest = s:eval("c2", "node:status().script.digest") }))
      assert.equal(2, #fleet(s).versions)
      assert.same({}, require("holt.util.lists").filter(s:eval("n1", "node:objects()"), function(o) return o.name == "holt.clients" end))
    end)
  end)

  it("keeps an absent client, with its last report, through the loss of its member and a restart of all", function()
    simulate({ env = { NO_REPLICA = "1" }, clients = 3 }, function(s)
      s:eval("c2", "for i = 1, 7 do assert(sales:emit('Sale', i)) end")
      s:run(30)
      assert.same({ "behind", 7 }, { client(s, "c2").state, client(s, "c2").unsent })
      local member, cut_at = member_of(s, "c2"), s:eval("n1", "os.time()")
      s:crash("c3")
      s:run(10)
      s:cut("c2")
      s:run(100)
      s:crash(member)
      s:replace(member)
      s:run(20)
      for _, name in ipairs({ "n1", "n2", "n3" }) do
        s:crash(name)
      end
      for _, name in ipairs({ "n1", "n2", "n3" }) do
        s:restart(name)
      end
      s:run(40)
      local away = client(s, "c2", member)
      assert.same({ "away", 7, "behind", away.silence }, { away.state, away.unsent, away.copies, away.copy_age })
      assert.is_true(away.last_contact >= cut_at - 12 and away.last_contact <= cut_at + 10) -- An idle client pings once in 12 s.
      assert.same({ "c2", "c3", "c1" }, names(s))
      assert.same({ duplicate = 0, failing = 0, away = 2, behind = 0, ok = 1 }, fleet(s, "n1", { limit = 1 }).counts)

      assert.equal("name_in_use", s:eval("n2", "select(2, node:forget_client('c1')).code"))
      assert.is_true(s:eval("c1", "node:forget_client('c2')"))
      assert.is_false(s:eval("n2", "node:forget_client('c2')"))
      assert.same({ "c3", "c1" }, names(s))
    end)
  end)

  it("puts a client with a full disk first, and says what fails until that ends", function()
    simulate({ clients = 3 }, function(s)
      s:crash("c1")
      s:limit_disk("c3", s:disk_usage("c3"))
      s:eval("c3", "repeat until not sales:emit('Sale', ('x'):rep(10000))")
      s:run(80)
      assert.same({ "c3", "c1", "c2" }, names(s))
      assert.same({ "failing", "journal 'sales' is not writable (disk_full)" }, { client(s, "c3").state, client(s, "c3").problem })
      local before = revision(s)
      s:run(300)
      assert.equal(before, revision(s))
      s:limit_disk("c3")
      s:run(80)
      assert.same({ "ok" }, { client(s, "c3").state, client(s, "c3").problem })

      s:limit_disk("c2", s:disk_usage("c2"))
      s:eval("n1", "assert(prices:set('tea', ('x'):rep(500000)))") -- It exceeds the reserve of the copies.
      s:run(80)
      assert.matches("^the copy of 'prices' cannot be updated", client(s, "c2").problem)
      s:stop("c2")
      s:run(20)
      assert.same({ "c2", "c1" }, names(s, { state = "away" }))
    end)
  end)

  it("shows a client as away that has died with its member", function()
    simulate({}, function(s)
      local member = member_of(s, "c1")
      s:crash(member)
      s:crash("c1")
      s:run(40)
      local other = member == "n1" and "n2" or "n1"
      assert.same({ "away", true }, { client(s, "c1", other).state, client(s, "c1", other).is_estimated })
      assert.equal("ok", client(s, "c2", other).state)
    end)
  end)

  it("writes nothing for sales or idle days, or without clients, and lets the simulation skip time", function()
    simulate({}, function(s)
      local before = revision(s)
      for i = 1, 30 do
        s:eval("c1", "assert(sales:emit('Sale', ...))", i)
        s:run(1)
      end
      s:run(30 * 86400)
      assert.equal(before, revision(s))
    end)
    simulate({ clients = 0 }, function(s)
      s:crash("n3")
      s:run(30)
      assert.equal(0, s:eval("n1", "node:status().cluster.objects"))
    end)
  end)

  it("has the last report of a client that stops", function()
    simulate({ env = { NO_REPLICA = "1" } }, function(s)
      s:eval("c1", "for i = 1, 3 do assert(sales:emit('Sale', i)) end")
      s:stop("c1")
      s:run(10)
      assert.same({ "away", 3 }, { client(s, "c1").state, client(s, "c1").unsent })
    end)
  end)

  it("does not pile up one-off clients, and keeps a device for a year", function()
    simulate({}, function(s)
      local before = revision(s)
      s:eval("c1", "brief = visit('brief', ...)", s:address("n1"))
      s:run(50)
      s:eval("c1", "brief:close()")
      s:run(20)
      assert.equal(before, revision(s))
      s:eval("c1", "guests = { visit('job-17', ...), visit('worker#0123abcd', ...) }", s:address("n1"))
      s:run(70)
      assert.same({ "c1", "c2", "job-17", "worker#0123abcd" }, names(s))
      s:eval("c1", "guests[1]:close() guests[2]:close()")
      s:stop("c2")
      s:run(10)
      assert.same({ 2, "c1" }, { fleet(s).counts.away, names(s)[3] })
      s:run(365 * 86400)
      assert.same({ "c2", "c1" }, names(s))
      s:restart("c2")
      s:run(20)
      assert.equal(2, s:eval("n1", "node:map('holt.clients'):size()"))
    end)
  end)

  it("stays within its share of the quota, says so, and gives up absent clients first", function()
    simulate({ env = { QUOTA = "65536" } }, function(s) -- That is room for 8 records.
      s:eval("c1", "guests = {} for i = 1, 9 do guests[i] = visit('guest' .. i, ...) end", s:address("n1"))
      s:run(70)
      assert.equal(8, fleet(s).count)
      assert.matches("limit of 8 clients", fleet(s).warnings[1])
      s:stop("c2")
      s:eval("c1", "for i = 1, 4 do guests[i]:close() end")
      s:run(200)
      assert.same({ "guest5", "guest6", "guest7", "guest8", "guest9" }, names(s, { prefix = "guest", state = "ok" }))
      assert.equal("away", client(s, "c2").state)
    end)
  end)

  it("gives the worst of thousands first, and counts all", function()
    simulate({ clients = 0 }, function(s)
      s:eval("n1", [[
        local all = {}
        for i = 1, 2000 do
          local report = { has_data = true, unsent = i * 7 % 2003 }
          all["client/till" .. i] = { first = 0, links = {}, last = { member = "n1", boot = "", since = 0, seen = 0, report = report } }
        end
        assert(node:map("holt.clients"):set_all(all))]])
      local found = fleet(s, "n2", { limit = 3 })
      assert.same({ 2002, 2001, 2000 }, require("holt.util.lists").pluck(found.clients, "unsent"))
      assert.same({ 2000, 2000 }, { found.count, found.counts.away })
    end)
  end)

  it("takes a report only for its sender, whatever it contains, and outlasts a damaged map", function()
    simulate({}, function(s)
      s:eval("c1", [[require("holt.backend.client.ask").call(node, 5, "fleet.report",
        { name = "c2", has_data = true, script = ("\255x"):rep(1000), digest = {},
          unsent = 0 / 0, copies = "behind", copy_age = -1e300 })]])
      s:run(7)
      assert.is_true(#client(s, "c1").script <= 64)
      assert.same({ nil, nil, "till.lua" }, { client(s, "c1").digest, client(s, "c1").unsent, client(s, "c2").script })
      s:eval("n2", "assert(node:map('holt.clients'):set_all({ ['client/c2'] = 7, ['client/x'] = { links = { 1 } }, [3] = true }))")
      assert.same({ "c1" }, names(s))
      s:eval("n2", "assert(node:destroy('holt.clients'))")
      s:run(10)
      assert.equal(2, fleet(s).count)
    end)
  end)

  it("leaves a script's counter of its name in the list of objects, and warns once", function()
    simulate({ clients = 1 }, function(s)
      s:stop("c1")
      s:run(10)
      s:eval("n1", "assert(node:destroy('holt.clients')) assert(node:counter('holt.clients'):add(1))")
      s:restart("c1")
      s:run(200)
      local objects = s:eval("c1", "node:objects()")
      assert.equal("counter", require("holt.util.lists").find_by(objects, "name", "holt.clients").kind)
      assert.equal(1, select(2, s:output(member_of(s, "c1")):gsub("the fleet is not recorded", "")))
    end)
  end)

  it("leaves a script's map of its name alone and listed, warns once, and begins when that map has gone", function()
    simulate({ clients = 1 }, function(s)
      local own = { ["client/ada"] = "gold", ["client/c1"] = { links = { "home" } }, ["duplicate/ada"] = { "bob" } }
      s:stop("c1")
      s:run(10)
      s:eval("n1", "assert(node:destroy('holt.clients')) assert(node:map('holt.clients'):set_all(...))", own)
      s:restart("c1")
      s:run(200)
      assert.same(own, s:eval("n2", "local all = {} for key, value in node:map('holt.clients'):pairs() do all[key] = value end return all"))
      for _, at in ipairs({ "n2", "c1" }) do
        assert.equal(3, require("holt.util.lists").find_by(s:eval(at, "node:objects()"), "name", "holt.clients").size)
      end
      assert.equal(1, select(2, s:output(member_of(s, "c1")):gsub("the fleet is not recorded", "")))
      assert.matches("a script uses the name", fleet(s).warnings[1])
      assert.same({ 0 }, { count_warnings(s), s:eval("n1", "node:status().duplicate_clients") })
      s:eval("n1", "assert(node:destroy('holt.clients'))")
      s:run(80)
      assert.same({ "c1" }, names(s))
    end)
  end)

  it("keeps a script's entry among many records, and lists a map that has other keys after them", function()
    simulate({ clients = 0 }, function(s)
      local is_listed = "require('holt.util.lists').find_by(node:objects(), 'name', 'holt.clients') ~= nil"
      s:eval("n1", [[
        local all = { ["client/zoe"] = "gold" }
        for i = 1, 50 do
          all["client/till" .. i] = { first = 0, links = {}, last = { member = "n1", report = { has_data = true } } }
        end
        assert(node:map("holt.clients"):set_all(all))]])
      s:crash("n3")
      s:run(30)
      assert.equal("gold", s:eval("n1", "node:map('holt.clients'):get('client/zoe')"))
      s:eval("n1", "assert(node:map('holt.clients'):set('total', 1))")
      assert.is_true(s:eval("n1", is_listed))
    end)
  end)

  it("is not written by a member that may only read", function()
    local office = test.write("office.lua", [[node = require("holt").node { cluster = { name = "chain", members = 1 } }]])
    local viewer = test.write("viewer.lua", [[node = require("holt").node { cluster = { name = "chain", join = "office:7001" } }]])
    local topology = test.write("topology.lua", ([[
      return { base_port = 7001, authority = "keys", options = { data = "data/{name}" }, nodes = require("holt.topology").mesh({
        { name = "office", script = %q },
        { name = "viewer", script = %q, allow = { "join chain" } },
      }) }]]):format(office, viewer))
    test.sim("the fleet", { topology = topology, seeds = 1 }, function(s)
      s:ready()
      local add_expired = "assert(node:map('holt.clients'):set('client/gone', { links = {}, last = { member = 'office' } }))"
      s:eval("office", add_expired)
      s:run(1) -- The viewer starts its recorder only if it has the map when it joins.
      s:crash("viewer")
      s:restart("viewer")
      s:run(60)
      assert.equal(0, s:eval("viewer", "node:map('holt.clients'):size()"))
      s:eval("office", add_expired)
      s:eval("viewer", "node.fleet_recorder:survey_soon()") -- So does a node that links only to this member.
      s:run(60)
      assert.not_matches("holt.clients", s:output("office") .. s:output("viewer"), 1, true)
    end)
  end)
end)

describe("two live clients of one name", function()
  local function expect_report(s, members)
    s:run(180)
    local found = client(s, "twin", "n3")
    assert.equal("duplicate", found.state)
    assert.same(members, { found.duplicates[1].member, found.duplicates[2].member })
    assert.equal("twin", names(s)[1])
    for _, name in ipairs({ "n1", "n2", "n3" }) do
      assert.equal("twin", s:eval(name, "node:status().duplicate_clients[1].name"))
    end
    assert.matches("2 live clients have the name 'twin'", s:output("n1"))
    s:crash("c2")
    s:run(400)
    assert.equal("ok", client(s, "twin").state)
    assert.is_nil(s:eval("n3", "node:status().duplicate_clients"))
  end

  it("are reported if they are at different members", function()
    simulate({}, function(s)
      s:eval("c1", "twin = visit('twin', ...)", s:address("n1"))
      s:eval("c2", "twin = visit('twin', ...)", s:address("n2"))
      expect_report(s, { "n1", "n2" })
    end)
  end)

  it("are reported if a member refuses one of them", function()
    simulate({ errors = "ignore" }, function(s)
      s:eval("c1", "twin = visit('twin', ...)", s:address("n1"))
      s:eval("c2", "twin = require('holt').node { name = 'twin', connect = { ... }, cluster = { client = true } }", s:address("n1"))
      expect_report(s, { "n1", "n1" })
    end)
  end)

  it("are not seen in reboots, reconnects and failovers, even if a dead link lasts for minutes", function()
    simulate({ options = { timeout = 300 } }, function(s)
      for round = 1, 4 do
        local member = member_of(s, "c1")
        s:cut("c1", member) -- The member does not learn of the crash.
        s:crash("c1")
        s:restart("c1")
        s:run(round == 1 and 130 or 20)
        s:heal()
        s:drop("c2", member_of(s, "c2"))
        s:run(3)
      end
      s:crash(member_of(s, "c2"))
      s:run(80)
      assert.equal(0, count_warnings(s))
    end)
  end)

  it("are not seen in a device that leaves a dead link at each member in turn", function()
    simulate({ options = { timeout = 300 } }, function(s)
      for _ = 1, 2 do
        s:cut("c1", member_of(s, "c1"))
        s:crash("c1")
        s:restart("c1")
        s:run(130)
      end
      assert.equal(3, s:eval("n1", "#node:map('holt.clients'):get('client/c1').links"))
      assert.equal(0, count_warnings(s))
    end)
  end)
end)
