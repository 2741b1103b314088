--- What a reload keeps of modules that it does not run again, and what it frees.
-- Tags: sample=4
local test = require("holt.test")

local HEAD = 'holt = require "holt"\nnode = holt.node { cluster = { members = 1 } }\n'
local LOBBY = "loads = (loads or 0) + 1 local count = 0 node:serve('ticket', function() count = count + 1 return count end)"

-- The modules of `kept` do not lie beside the script.
local function script(code, kept)
  local lines = { HEAD }
  for name, source in pairs(kept or {}) do
    lines[#lines + 1] = ("package.preload[%q] = assert(load(%q, '@lib/%s.lua'))"):format(name, source, name)
  end
  return test.write("a.lua", table.concat(lines, "\n") .. "\n" .. code)
end

-- `f` gets the scenario, and a function that reloads the node with other code.
local function play(code, kept, f)
  test.sim("modules", { nodes = { { name = "a", script = script(code, kept) } }, seeds = 1 }, function(s)
    s:ready()
    f(s, function(new_code)
      local notes, err = s:reload("a", { script = script(new_code or code, kept) })
      s:run(1)
      return notes, err
    end)
  end)
end

local function ticket(s)
  return s:eval("a", "(node:call('ticket'))")
end

local function get(s, path)
  return s:eval("a", [[
    local connection <close> = assert(holt.net.connect("127.0.0.1:8080"))
    connection:write(("GET %s HTTP/1.0\r\nHost: localhost:8080\r\n\r\n"):format(...))
    local status, body = connection:read_all():match("^%S+ (%d+).-\r\n\r\n(.*)$")
    return status == "200" and body or tonumber(status)]], path)
end

describe("a kept module", function()
  it("keeps its state and its service through reloads", function()
    play("require 'lobby'", { lobby = LOBBY }, function(s, reload)
      assert.equal(1, ticket(s))
      assert.same({}, reload())
      assert.same({}, reload())
      assert.same({ 2, 1 }, { ticket(s), s:eval("a", "loads") })
    end)
  end)

  it("fails a reload that repeats the id of its schedule, also before the require", function()
    local every = "node:every('@daily', { id = 'nightly' }, print) "
    play("require 'cron'", { cron = every }, function(_, reload)
      assert.same({}, reload())
      for _, code in ipairs({ "require 'cron' " .. every, every .. "require 'cron'" }) do
        assert.matches("has the id 'nightly'", tostring(select(2, reload(code))))
      end
      assert.same({}, reload())
    end)
  end)

  for how, code in pairs({
    ["another kept module has required"] = "require 'outer'",
    ["a task has required"] = "holt.go(function() holt.sleep(0.1) require 'lobby' end)",
    ["the script holds in holt.stash"] = "holt.stash.lobby = holt.stash.lobby or require 'lobby'",
  }) do
    it("stays if " .. how .. " it", function()
      play(code, { lobby = LOBBY .. " return {}", outer = "require 'lobby'" }, function(s, reload)
        s:run(1)
        assert.equal(1, ticket(s))
        assert.same({}, reload())
        assert.same({}, reload())
        assert.equal(2, ticket(s))
      end)
    end)
  end

  it("ends with a note when the script does not require it, and runs again after a rollback", function()
    play("require 'lobby'", { lobby = LOBBY }, function(s, reload)
      assert.matches("does not require the module 'lobby'", reload("")[1])
      assert.is_nil(ticket(s))
      assert.same({}, reload())
      assert.same({ 1, 2 }, { ticket(s), s:eval("a", "loads") })
    end)
  end)

  it("is replaced if the script unloads it and requires it again", function()
    local source = LOBBY .. " node:map('m'):on('insert', function() heard = (heard or 0) + 1 end)"
    play("package.loaded.lobby = nil require 'lobby'", { lobby = source }, function(s, reload)
      assert.equal(1, ticket(s))
      assert.same({}, reload())
      s:eval("a", "node:map('m'):set('k', 1) holt.sleep(1)")
      assert.same({ 1, 1 }, { ticket(s), s:eval("a", "heard") })
    end)
  end)

  it("gives its handle to the name alone only while the script requires it", function()
    play("require 'guests'", { guests = "node:map('users', { ttl = 5 })" }, function(s, reload)
      assert.same({}, reload())
      assert.equal(5, s:eval("a", "node:map('users').ttl"))
      assert.same({}, reload(""))
      assert.is_falsy(s:eval("a", "node:map('users').ttl"))
    end)
  end)

  it("opens nothing in a refused reload", function()
    play("", { lobby = LOBBY }, function(s, reload)
      assert.is_nil((reload("require 'lobby' error 'planted'")))
      assert.is_nil(ticket(s))
      assert.same({}, reload("require 'lobby'"))
      assert.is_nil((reload("require 'lobby' error 'planted'")))
      assert.equal(1, ticket(s))
    end)
  end)

  it("keeps the node that it has made", function()
    play("second = require 'app'", { app = "return holt.node { name = 'b' }" }, function(s, reload)
      assert.same({}, reload())
      assert.is_true(s:eval("a", "second:is_open()"))
    end)
  end)

  it("keeps its routes and filters on the script's server", function()
    local code = "web = node:http {} require 'admin' web:get('/page', function() return '%s' end)"
    local admin = "web:get('/admin', function() return 'admin' end):before(function(request) return request.path ~= '/secret' end)"
    play(code:format("old"), { admin = admin }, function(s, reload)
      assert.same({}, reload(code:format("newer")))
      assert.same({}, reload(code:format("newest")))
      assert.same({ "admin", "newest", 403 }, { get(s, "/admin"), get(s, "/page"), get(s, "/secret") })
    end)
  end)

  for who, code in pairs({ ["a handler"] = "node:serve('load', load) holt.go(node.call, node, 'load')", ["a task"] = "holt.go(load)" }) do
    it(("keeps its routes, and the modules that it has required, if %s has loaded it"):format(who), function()
      test.write("beside.lua", LOBBY)
      local admin = "require 'beside' web:get('/admin', function() return 'admin' end)"
      play("web = node:http {} local function load() require 'admin' end " .. code, { admin = admin }, function(s, reload)
        s:run(1)
        assert.equal(1, ticket(s))
        assert.same({}, reload())
        assert.same({}, reload())
        assert.same({ "admin", 2 }, { get(s, "/admin"), ticket(s) })
      end)
    end)
  end
end)

describe("a handle that outlives a reload", function()
  for where, web in pairs({ ["a kept module"] = "require 'web'", ["holt.stash"] = "holt.stash.web or node:http {}" }) do
    it("is a server in " .. where .. ", which gets the new script's routes", function()
      local code = "holt.stash.web = " .. web .. " holt.stash.web:get('/%s', function() return '%s' end)"
      play(code:format("page", "old"), { web = "return node:http {}" }, function(s, reload)
        assert.is_nil((reload(code:format("page", "refused") .. " error 'planted'")))
        assert.equal("old", get(s, "/page"))
        assert.same({}, reload(code:format("page", "new")))
        assert.equal("new", get(s, "/page"))
        assert.same({}, reload(code:format("other", "new")))
        assert.equal(404, get(s, "/page"))
      end)
    end)
  end

  for where, code in pairs({
    ["an upvalue of a kept module"] = "lock = require('once')()",
    ["an object in holt.stash"] = "holt.stash.box = holt.stash.box or setmetatable({ node:lock 'l' }, {}) lock = holt.stash.box[1]",
  }) do
    it("is a lock in " .. where, function()
      play(code, { once = "local lock return function() lock = lock or node:lock 'l' return lock end" }, function(s, reload)
        s:run(1)
        assert.same({}, reload())
        assert.is_true(s:eval("a", "lock:is_held()"))
      end)
    end)
  end

  it("is an emitter of which only a listener of its subscriptions is left", function()
    play("", nil, function(s, reload)
      s:eval("a", "node:emitter('e').subscriptions:on('added', function(event) added = event end)")
      reload()
      s:eval("a", "collectgarbage() collectgarbage() assert(node:emitter('e'):subscribe('fire', print)) holt.sleep(1)")
      assert.equal("fire", s:eval("a", "added"))
    end)
  end)

  it("is a map with a codec, which goes on working", function()
    local code = "holt.stash.map = holt.stash.map or node:map('m', { codec = { encode = string.upper, decode = tostring } })"
    play(code, nil, function(s, reload)
      reload()
      assert.equal("FIG", s:eval("a", "collectgarbage() collectgarbage() holt.stash.map:set('k', 'fig') return holt.stash.map:get('k')"))
    end)
  end)
end)

describe("a handle that only the former script has asked for", function()
  it("is not handed out once the collector has found it dead, although a finaliser still refers to it", function()
    play("", nil, function(s, reload)
      s:eval("a", "holt.stash.holder = setmetatable({ node:map('m') }, { __gc = function() end })")
      reload()
      assert.equal("fig", s:eval("a", [[
        collectgarbage()
        holt.stash.holder = nil
        collectgarbage()
        local map = node:map("m")
        assert(node:txn(function(t) t:set(map, "k", "fig") end))
        return map:get("k")]]))
    end)
  end)
end)

describe("a reload frees the former script's codec, which uses its handle,", function()
  local CODE = [[
    local own = {}
    holt.stash.owns = holt.stash.owns or setmetatable({}, { __mode = "k" })
    holt.stash.owns[own] = true
    local codec = { encode = function(value) return own and tostring(value) end, decode = tonumber }
    local function use() return own end
    %s]]
  for what, code in pairs({
    ["of a map with a listener"] = "own.h = node:map('m', { codec = codec }):on('insert', use)",
    ["of a map with a watch"] = "own.h = node:map('m', { codec = codec }) holt.go(function() for _ in own.h:watch() do use() end end)",
    ["of a queue with a worker"] = "own.h = node:queue('q', { codec = codec }) own.h:work(use) own.h:put(1)",
    ["of a record"] = "own.h = node:record('r', { codec = codec })",
    ["of an emitter with a subscriber"] = "own.h = node:emitter('e', { codecs = { x = codec } }) own.h:subscribe('x', use)",
    ["of a remote map"] = "own.h = node:remote_map('r', { store = "
      .. "{ get = use, set = use, remove = use, clear = use, size = use, keys = use } })",
    ["of a journal"] = "own.h = node:journal('j', { codec = 'json' }) own.h:register_codec('A', codec) own.h:on('A', use)",
    ["and its handlers"] = "node:on('a', use) node:serve('s', use) node:http {}:get('/', use) holt.every(1, use) holt.on_stop(use)",
  }) do
    it(what, function()
      play(CODE:format(code), nil, function(s, reload)
        for _ = 1, 3 do
          s:run(1)
          assert.same({}, reload())
        end
        assert.equal(1, s:eval("a", [[
          for _ = 1, 4 do collectgarbage() end
          local count = 0
          for _ in pairs(holt.stash.owns) do count = count + 1 end
          return count]]))
      end)
    end)
  end
end)

describe("a connection that the former script serves", function()
  for kind, open in pairs({ stream = "node:http {}:events('/', serve)", socket = "holt.net.listen('127.0.0.1:8080', serve)" }) do
    for where, is_told in pairs({ ["{}"] = true, ["holt.stash"] = false }) do
      it(("is %s: a %s in %s"):format(is_told and "named in a warning" or "not mentioned", kind, where), function()
        local code = ("local all = %s local function serve(it) all[it] = true holt.sleep(3600) end %s"):format(where, open)
        play(code, nil, function(s, reload)
          s:eval("a", [[client = holt.net.connect "127.0.0.1:8080" client:write "GET / HTTP/1.1\r\nHost: localhost:8080\r\n\r\n"]])
          s:run(1)
          assert.same({}, reload())
          assert.equal(is_told, s:output("a"):find("the former script still serves 1 of", 1, true) ~= nil)
        end)
      end)
    end
  end
end)

it("a reload reads the files of time zones again", function()
  local function install(zone)
    local file <close> = assert(io.open("/usr/share/zoneinfo/Etc/" .. zone, "rb"))
    test.write("Town", file:read("a"))
  end
  install("GMT-6")
  local code = HEAD .. "offset = holt.time.format(0, { zone = 'Town', pattern = '%z' })"
  local a = test.start({ name = "a", script = code, env = { TZDIR = test.folder() } })
  assert.equal("+0600", a:eval("offset"))
  install("GMT-5")
  assert.equal(0, (a:holt("reload"):wait()))
  assert.equal("+0500", a:eval("offset"))
end)

describe("a kept module keeps, on the script's client of NATS, #server", function()
  for what, module in pairs({
    ["its subscription"] = "local nats = nats nats:subscribe('in', function(n) nats:publish('done', n) end)",
    ["its bridge"] = "node:bridge(nats, { import = 'in', export = 'done' }) node:on('in', function(n) node:emit('done', n) end)",
  }) do
    it(what, function()
      local nats = require("spec.helper.nats")
      finally(nats.stop_all)
      local server = nats.start()
      local witness = server:witness():subscribe("done")
      local code = ("nats = holt.nats %q require 'kept' is_up = nats:flush()"):format(server.url)
      local a = test.run(script(code, { kept = module }), { name = "a" })
      a:wait_for("is_up")
      for round = 1, 2 do
        assert.equal(0, (a:holt("reload"):wait()))
        witness:publish("in", tostring(round))
        witness:await(round)
      end
      assert.equal(2, #witness:sync())
    end)
  end
end)
