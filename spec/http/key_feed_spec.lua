-- Tags: http
-- Feeds of one key: `web:websocket` and `web:events` with `{ map, key }`.
local test = require("holt.test")

-- A member and a client serve a feed, and their own sockets follow it.
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  parcels = node:map "parcels"
  web = node:http { listen = "127.0.0.1:8080" }
  web:websocket("/track/:id", { map = parcels, key = ":id" })
  holt.stash.heard = holt.stash.heard or {}
  heard = holt.stash.heard

  function follow(path, name)
    local socket, texts = assert(holt.http.websocket("ws://127.0.0.1:8080" .. path)), {}
    heard[name or path] = texts
    holt.go(function()
      for text in socket:messages() do table.insert(texts, text) end
      texts.code = socket.code
    end)
    return socket
  end

  function subscriptions() return node:status().limits.subscriptions.used end
]]

local function scenario(name, f, errors)
  it(name, function()
    local options = { script = test.write("feed.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1, errors = errors }
    local report = test.sim.run(options, function(s)
      s:ready()
      f(s)
    end)
    assert(not report.failure, report.failure and report.failure.text)
  end)
end

-- Run the code, let its effects arrive, and return what the sockets of that node have heard.
local function after(s, node, code)
  s:eval(node, code)
  s:run(1)
  return s:eval(node, "heard")
end

describe("a feed of one key", function()
  for role, at in pairs({ member = "n1", client = "c1" }) do
    scenario("sends the value at once and after each change, at a " .. role, function(s)
      after(s, at, "assert(parcels:set('P1', { n = 1 })) follow('/track/P1'):send('ignored') follow('/track/P2')")
      after(s, at, "assert(parcels:set_all { P1 = 'text', P10 = 'other', P2 = false })")
      after(s, at, "assert(parcels:remove('P1')) follow('/track/P2', 'later')")
      after(s, at, "assert(parcels:set('P1', 3, { ttl = 1.5 }))")
      s:run(2)
      assert.same({
        ["/track/P1"] = { '{"n":1}', '"text"', "null", "3", "null" },
        ["/track/P2"] = { "null", "false", "null" },
        later = { "false", "null" },
      }, after(s, at, "assert(parcels:clear())"))
    end)

    scenario("misses no write that races with a client's first read, at a " .. role, function(s)
      for n = 1, 20 do
        s:go(at, "local n = ... holt.sleep(n / 2000) assert(parcels:set('P1', n))", n)
        assert.equal(tostring(n), table.remove(after(s, at, "socket = follow('/track/P1')")["/track/P1"]))
        after(s, at, "socket:close()")
      end
    end)
  end

  scenario("uses one watch for 1,000 sockets, one read for a change, and nothing after the last socket #slow", function(s)
    local idle = s:eval("c1", "subscriptions()")
    after(s, "c1", [[
      reads, sockets = 0, {}
      local get = parcels.get
      rawset(parcels, "get", function(...) reads = reads + 1 return get(...) end)
      for i = 1, 1000 do sockets[i] = follow("/track/P" .. i % 2, i) end]])
    assert.same({ idle + 1, 2 }, { s:eval("c1", "subscriptions(), reads") })
    after(s, "c1", "sockets[1]:close()")
    local heard = after(s, "c1", "assert(parcels:set('P1', 1))")
    for i = 2, 1000 do
      assert.same(i % 2 == 1 and { "null", "1" } or { "null" }, heard[i])
    end
    assert.equal(3, s:eval("c1", "reads"))
    after(s, "c1", "for _, socket in ipairs(sockets) do socket:close() end")
    assert.equal(idle, s:eval("c1", "subscriptions()"))
  end)

  scenario("lets a slow client skip values, and holds up no other #slow", function(s)
    after(s, "n1", [[
      follow("/track/P1")
      web:events("/feed", { map = parcels, key = "P1" })]])
    after(s, "n1", [[
      slow = assert(holt.net.connect("127.0.0.1:8080"))
      assert(slow:write("GET /feed HTTP/1.0\r\n\r\n"))
      for n = 1, 40 do assert(parcels:set("P1", { n, ("x"):rep(200000) })) holt.sleep(0.05) end]])
    assert.equal(41, s:eval("n1", "#heard['/track/P1']"))
    local numbers = s:eval("n1", [[
      local numbers = {}
      while numbers[#numbers] ~= 40 do
        numbers[#numbers + 1] = tonumber(assert(slow:read_until("\n")):match("^data: %[(%d+)"))
      end
      return numbers]])
    assert.is_true(#numbers < 40, #numbers .. " values")
  end)

  scenario("waits out an outage, and goes on after a restore and a reload", function(s)
    after(s, "c1", "assert(parcels:set('P1', 'backup'))")
    local copy = s:copy_disk("n1")
    after(s, "c1", [[
      assert(parcels:set("P1", "lost"))
      follow("/track/P1")]])
    s:restore_disk("n1", copy)
    after(s, "c1", "follow('/track/P2')")
    s:run(30)
    s:restart("n1")
    s:run(60)
    assert(s:reload("c1"))
    local heard = after(s, "c1", "assert(parcels:set('P2', 2))")
    assert.same({ ["/track/P1"] = { '"lost"', '"backup"' }, ["/track/P2"] = { "null", "2" } }, heard)
    assert.not_matches("former script", s:output("c1"))
  end)

  scenario("takes its key from a function, which can refuse the request", function(s)
    local heard = after(s, "n1", [[
      assert(parcels:set(7, "seven"))
      web:websocket("/number", { map = parcels, key = function(request)
        if request.query.id == "secret" then return holt.errors.fail("denied", "not yours") end
        return tonumber(request.query.id)
      end })
      follow("/number?id=7", "seven")]])
    assert.same({ seven = { '"seven"' } }, heard)
    assert.equal(404, s:request("n1", "/number?id=x").status)
    assert.equal(403, s:request("n1", "/number?id=secret").status)
  end)

  scenario("answers 404 for a key that the map's codec refuses", function(s)
    local heard = after(s, "n1", [[
      local codec = { name = "digits", canonical = true, decode = tostring, encode = function(id) return (assert(id:match("^%d+$"))) end }
      web:events("/digits/:id", { map = node:map("digits", { key_codec = codec }), key = ":id" })
      web:websocket("/socket/:id", { map = node:map("digits", { key_codec = codec }), key = ":id" })
      follow("/socket/17")]])
    assert.same({ ["/socket/17"] = { "null" } }, heard)
    assert.equal(404, s:request("n1", "/digits/abc").status)
  end)

  scenario("feeds from an offline copy, within its prefix", function(s)
    after(s, "c1", [[
      assert(parcels:set("P1", 1))
      copy = node:map("parcels", { offline = true, prefix = "P" })
      assert(copy:ready())
      watch = copy:watch { key = "P1" }
      web:websocket("/copy/:id", { map = copy, key = ":id" })]])
    s:cut("c1", "n1")
    s:run(30)
    assert.same({ "1" }, after(s, "c1", "follow('/copy/P1')")["/copy/P1"])
    assert.equal(404, s:request("c1", "/copy/Q1").status)
    assert.matches("option 'key' must start with 'P'", s:eval("c1", "select(2, pcall(copy.watch, copy, { key = 'Q1' }))"))
    s:eval("n1", "assert(parcels:set('P10', 0)) assert(parcels:set('P1', 2))")
    s:heal()
    s:run(60)
    assert.equal(2, s:eval("c1", "watch().value"))
    assert.same({ "1", "2", code = 1000 }, after(s, "c1", "copy:close()")["/copy/P1"])
  end)

  scenario("closes only the sockets of a value that it cannot decode, and reports that", function(s)
    local heard = after(s, "n1", [[
      local codec = { name = "picky", encode = tostring, decode = function(text) return (assert(tonumber(text), "no number")) end }
      picky = node:map("picky", { value_codec = codec })
      raised = {}
      node.events:on("error", function(err) table.insert(raised, tostring(err)) end)
      web:websocket("/picky/:id", { map = picky, key = ":id" })
      follow("/picky/a")
      follow("/picky/b")
      holt.sleep(1)
      picky:set("a", "x")
      assert(picky:set("b", 2))]])
    assert.same({ ["/picky/a"] = { "null", code = 1011 }, ["/picky/b"] = { "null", "2" } }, heard)
    assert.matches("no number", s:eval("n1", "raised[1]"))
  end, "ignore")

  scenario("refuses wrong options", function(s)
    for options, message in pairs({
      ["{ map = parcels }"] = "needs a shared map and a key",
      ["{ map = 'parcels', key = ':id' }"] = "needs a shared map and a key",
      ["parcels"] = "needs a shared map and a key",
      ["{ map = parcels, key = 'id' }"] = '"id" would be a fixed key; write key = ":id"',
      ["{ map = parcels, key = 'parcel/:id' }"] = "or a function of the request",
      ["{ key = ':id' }"] = "needs a shared map and a key",
      ["{ map = parcels, key = ':i' }"] = "the path /x/:id has no parameter :i",
      ["{ map = parcels, key = ':id', hear = 'a' }"] = "'hear'",
    }) do
      assert.matches(message, s:eval("n1", ("tostring(select(2, pcall(web.events, web, '/x/:id', %s)))"):format(options)), 1, true)
    end
  end)
end)
