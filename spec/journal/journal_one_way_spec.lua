-- Journals that flow one way, and what a newcomer is told of authors whose entries are gone.
-- Tags: sample=2
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

-- Its argument is the options of the journal, as Lua.
local SCRIPT = [[
  local holt = require "holt"
  local node = holt.node {}
  log = assert(node:journal("readings", load("return " .. arg[1])()))
  synced, refused = 0, 0
  log.events:on("synced", function() synced = synced + 1 end)
  log.events:on("refused", function() refused = refused + 1 end)
  function write(from, to)
    for n = from, to do assert(log:emit("Reading", tostring(n))) end
  end
  function numbers(name)
    local list = {}
    for entry in log:read { from = "start", filter = "Reading" } do
      if not name or entry.node == name then list[#list + 1] = tonumber(entry.payload) end
    end
    return list
  end
]]
local GATEWAY, DROPPING = "{ fetch = false }", "{ fetch = false, keep = { confirmed_by = 'centre' } }"

local function holder(name, options, connect)
  return { name = name, args = { options or "{}" }, connect = connect }
end

local function run(nodes, scenario, options)
  options = options or {}
  options.script, options.nodes, options.seeds = test.write("holder.lua", SCRIPT), nodes, options.seeds or 1
  local report = test.sim.run(options, function(s)
    s:run(1)
    scenario(s)
  end)
  assert(not report.failure, report.failure and report.failure.text)
end

local function range(from, to)
  local list = {}
  for n = from, to do
    list[#list + 1] = n
  end
  return list
end

local function write(s, name, from, to)
  s:eval(name, ("write(%d, %d)"):format(from, to))
end

local function numbers(s, name, of)
  return s:eval(name, of and ("return numbers(%q)"):format(of) or "return numbers()")
end

local function restart(s, name, options)
  s:crash(name)
  s:restart(name, options and { args = { options } })
  s:run(3)
end

describe("a journal with fetch = false", function()
  it("sends its entries, is acknowledged, and receives none", function()
    run({ holder("centre"), holder("a", GATEWAY, { "centre" }), holder("b", GATEWAY, { "centre" }) }, function(s)
      write(s, "centre", 1, 3)
      write(s, "b", 4, 6)
      assert.is_string(s:eval("a", "return assert(log:emit('Reading', '7', { holders = 1 }))"))
      restart(s, "a")
      assert.same(range(1, 7), numbers(s, "centre"))
      assert.same({ 7 }, numbers(s, "a"))
      assert.same({ 1, 1, 0 }, s:eval("a", "return { #log:heads(), synced, refused }"))
      assert.same({ 2, 0 }, s:eval("centre", "return { log:stats().holders_in_step, log:stats().duplicates }"))
    end)
  end)

  it("receives as many bytes among 100 gateways whether the others write or not #slow", function()
    local silent, count = "{ fetch = false, announce = false }", seeds.sample_of(100, 30)
    local function received(each)
      local nodes, bytes = { holder("centre", ("{ keep = { entries = %d } }"):format(5 * count)) }, nil
      for i = 1, count - 1 do
        nodes[i + 1] = holder("g" .. i, silent, { "centre" })
      end
      run(nodes, function(s)
        s:add(holder("g" .. count, silent, { "centre" }))
        s:run(2)
        local before = s:bytes("centre", "g1")
        for i = 2, count do
          s:go("g" .. i, ("write(1, %d)"):format(each))
        end
        write(s, "g1", 1, 5)
        s:run(3)
        restart(s, "g1")
        bytes = s:bytes("centre", "g1") - before
        assert.equal(1, s:eval("g1", "return synced"))
        assert.equal(each > 0 and (count - 1) * (each + 1) + 6 or 6, s:eval("centre", "return log:stats().received"))
      end, { options = { routing = "flood" } })
      return bytes
    end
    local quiet, busy = received(0), received(10)
    assert(busy < quiet + 1000, ("%d and %d bytes"):format(quiet, busy)) -- The tip of each other gateway has 73 bytes.
  end)

  it("refuses at a client to wait for two nodes", function()
    local client = require("holt").node({ transport = "memory", connect = "nobody", cluster = { name = "shop", client = true } })
    finally(function() client:close() end)
    assert.error_matches(function() client:journal("readings", { keep = { confirmed_by = { "m1", "m2" } } }) end, "a client has one link")
  end)

  it("refuses options that cannot work", function()
    run({ holder("a") }, function(s)
      for options, message in pairs {
        ["{ fetch = false, authors = { log.id } }"] = "leave out the option 'authors'",
        ["{ keep = { confirmed_by = {} } }"] = "at least one node",
        ["{ keep = { confirmed_by = '' } }"] = "names of nodes",
        ["{ keep = { confirmed_by = 'a' } }"] = "'a' is this node",
        ["{ keep = { confirmed_by = true } }"] = "confirmed_by",
      } do
        assert.matches(message, s:eval("a", "return select(2, pcall(log.node.journal, log.node, 'x', " .. options .. "))"), 1, true)
      end
    end)
  end)
end)

describe("keep.confirmed_by", function()
  it("drops what the centre has and keeps the rest, across restarts of both", function()
    run({ holder("centre"), holder("a", DROPPING, { "centre", "other" }), holder("other") }, function(s)
      write(s, "a", 1, 100)
      s:run(3)
      assert.same({}, numbers(s, "a"))
      s:crash("centre")
      write(s, "a", 101, 200)
      restart(s, "a")
      write(s, "a", 201, 300)
      s:run(10)
      assert.same(range(1, 300), numbers(s, "other"))
      assert.same(range(101, 300), numbers(s, "a"))
      s:restart("centre")
      -- The gateway's wait between two dials has grown towards backoff_max.
      s:wait_until("the gateway has dialled again", function() return s:eval("centre", "log and #log.node:peers() > 0") end, 60)
      s:run(15)
      assert.same(range(1, 300), numbers(s, "centre"))
      assert.same({}, numbers(s, "a"))
    end)
  end)

  it("waits for every node of a list, and then keeps what a limit allows", function()
    local options = "{ fetch = false, keep = { entries = 20, confirmed_by = { 'centre', 'spare' } } }"
    run({ holder("centre"), holder("spare"), holder("a", options, { "centre", "spare" }) }, function(s)
      s:crash("spare")
      write(s, "a", 1, 100)
      s:run(5)
      assert.same(range(1, 100), numbers(s, "a"))
      s:restart("spare")
      s:run(15)
      assert.same(range(1, 100), numbers(s, "spare"))
      assert.same(range(81, 100), numbers(s, "a"))
    end)
  end)

  it("drops the entries of others that the folder had fetched before, although the centre has more of them", function()
    run({ holder("centre"), holder("a", "{}", { "centre" }) }, function(s)
      write(s, "centre", 1, 100)
      s:run(1)
      restart(s, "a", DROPPING)
      s:crash("a")
      write(s, "centre", 101, 110)
      s:restart("a", { args = { DROPPING } })
      s:run(3)
      write(s, "a", 111, 200)
      s:run(3)
      assert.same({}, numbers(s, "a"))
      assert.same(range(1, 200), numbers(s, "centre"))
    end)
  end)

  it("loses nothing under crashes and cuts #slow", function()
    run({ holder("centre"), holder("a", DROPPING, { "centre" }) }, function(s)
      local written = {}
      for round = 0, 19 do
        if s:eval("a", ("write(%d, %d) return true"):format(round * 40 + 1, round * 40 + 40)) then
          table.move(range(round * 40 + 1, round * 40 + 40), 1, 40, #written + 1, written)
        end
        s:run(1.5)
      end
      s:calm()
      s:run(40)
      local has = {}
      for _, n in ipairs(numbers(s, "centre")) do
        has[n] = true
      end
      for _, n in ipairs(written) do
        assert(has[n], n .. " is lost")
      end
      assert(#numbers(s, "a") < 64)
    end, { seeds = seeds.count(3), faults = { "network", "crash" } })
  end)
end)

describe("authors whose entries are all dropped", function()
  local KEEPING = "{ keep = { entries = 20 } }"

  it("cost a newcomer and a gateway nothing #slow", function()
    local function received(starts)
      local bytes = {}
      run({ holder("centre", KEEPING), holder("a", DROPPING, { "centre" }), holder("new", "{}", { "centre" }) }, function(s)
        s:crash("new")
        for _ = 1, starts do
          write(s, "a", 1, 1)
          restart(s, "a")
        end
        for _ = 1, 2 do -- The second cut drops the entry that names the authors of the first.
          write(s, "a", 1, 100)
          s:run(3)
        end
        for _, name in ipairs { "new", "a" } do
          local before = s:bytes("centre", name)
          restart(s, name)
          bytes[name] = s:bytes("centre", name) - before
        end
        assert.same(numbers(s, "centre"), numbers(s, "new"))
        assert(#numbers(s, "new") >= 15)
        assert.same({ 1, 0, 0 }, s:eval("new", "return { synced, refused, log:stats().penned }"))
      end)
      return bytes
    end
    local few, many = received(2), received(40)
    for name, bytes in pairs(many) do
      assert(bytes < few[name] + 500, ("%s: %d and %d bytes"):format(name, few[name], bytes)) -- 38 tips have 2,774
    end
  end)

  it("reach a newcomer when they write again, and are not sent back by a holder that keeps them #slow", function()
    local nodes = { holder("centre", KEEPING), holder("a", GATEWAY, { "centre" }), holder("b", GATEWAY, { "centre" }),
      holder("archive", "{}", { "centre" }), holder("new", "{}", { "centre" }) }
    run(nodes, function(s)
      s:crash("new")
      write(s, "a", 1, 5)
      write(s, "b", 1, 100)
      s:run(3)
      assert.same({}, numbers(s, "centre", "a"))
      restart(s, "centre")
      restart(s, "new")
      s:run(10)
      assert.same({ 0, 0, 0 }, s:eval("centre", "return { refused, log:stats().duplicates, log:stats().received }"))
      write(s, "a", 6, 7)
      s:run(1)
      assert.same({ 6, 7 }, numbers(s, "new", "a"))
      assert.same(range(1, 7), numbers(s, "archive", "a"))
      assert.equal(0, s:eval("new", "return log:stats().penned"))
    end)
  end)
end)

describe("an entry that was written with another codec", function()
  local script = "node = require('holt').node { cluster = { members = 2 } }"
  for _, options in ipairs({ "{ group = 'g' }", "{ cursor = 'c' }", "{}" }) do
    local setup = { script = test.write("plain.lua", script), nodes = 2, seeds = 1, errors = "ignore" }
    test.sim("is named in the log when it is skipped by a handler with " .. options, setup, function(s)
      s:ready()
      s:eval("n1", ("node:journal('soil', { codec = 'json' }):on('Soil', print, %s) return"):format(options))
      s:eval("n2", "assert(node:journal('soil', { codec = 'msgpack' }):emit('Soil', { n = 2 }))")
      s:run(10)
      assert.matches("skips the entry 'Soil' of node 'n2' at position %d+%. Check that both nodes use the same codec", s:output("n1"))
      assert.equal(1, s:eval("n1", "node.error_count")) -- The metric holt_handler_errors_total has this number.
    end)
  end
end)
