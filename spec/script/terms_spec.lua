-- Tags: sample=6
-- What the function of on_leader or of an owner has started ends with its term, and a failed function of on_leader starts again.
local test = require("holt.test")

local PRELUDE = [[
  holt = require "holt"
  node = holt.node { cluster = { members = %d } }
  rooms, things, news, mail = node:map("rooms"), node:map("things"), node:emitter("news"), node:queue("mail")
  channel = holt.channel(100)
  counts = {}
  function count(name) counts[name] = (counts[name] or 0) + 1 end
  function counter(name) return function() count(name) end end
  function on_close(f) return setmetatable({}, { __close = f }) end
]]

-- `f` also gets a fake server for each URL.
local function simulate(nodes, script, f, urls)
  local path = test.write("terms.lua", PRELUDE:format(nodes) .. script)
  test.sim("terms", { script = path, nodes = nodes, seeds = 1, errors = "ignore" }, function(s)
    local servers = {}
    for i, url in ipairs(urls or {}) do
      servers[i] = s:stand_in(url)
    end
    s:ready()
    s:run(1)
    f(s, table.unpack(servers))
  end)
end

-- How each kind is started with the function `f`, and what makes that run. `f` counts, and starts a timer of its own.
local KINDS = {
  timer = { "holt.every(0.5, f)" },
  task = { "holt.go(function() while true do holt.sleep(0.5) f() end end)" },
  ["task with a function of holt"] = { "holt.go(holt.all, { function() while true do holt.sleep(0.5) f() end end })" },
  branch = { "holt.timeout(1, function() holt.every(0.5, f) end)" },
  schedule = { "node:every({ interval = 1, id = 'tick' }, f)" },
  event = { "node:on('ping', f, { own = true })", "node:emit('ping')" },
  service = { "node:serve('ask', f)", "node:call('ask', 1, { timeout = 0.5 })" },
  listener = { "things:on('insert', f)", "things:set(holt.now(), 1)" },
  watch = { "shared = things:watch()", "things:set(holt.now(), 1) if shared() then count('watch') end" },
  subscriber = { "news:subscribe('sold', f)", "news:publish('sold')" },
  worker = { "mail:work(f)", "mail:put('letter')" },
  channel = { "channel:work(f)", "channel:send(1)" },
  journal = { "node:journal('log', { codec = 'json' }):on('line', f)", "node:journal('log'):emit('line', 1)" },
  workflow = {
    "node:workflow('flow', function(w) w:step('one', f) end)", "node:workflow('flow'):start(tostring(holt.now()), 1)",
  },
  owners = { "things:own(f)", "things:set(holt.now(), 1)" },
}

local TERMS = {
  ["a term of on_leader"] = { "office = node:on_leader(start)", "office:close()" },
  ["an ownership"] = { "rooms:own(start) rooms:set('lobby', true)", "rooms:remove('lobby')" },
}

for term, steps in pairs(TERMS) do
  describe(term, function()
    local function begin(s, code)
      s:eval("n1", ("function start() %s end %s"):format(code, steps[1]))
      s:run(3)
    end

    local function finish(s)
      s:eval("n1", steps[2])
      s:run(3)
    end

    for kind, code in pairs(KINDS) do
      it(("ends its %s, and what that has started"):format(kind), function()
        simulate(1, ("function f() count(%q) holt.every(0.5, counter('inner')) end"):format(kind), function(s)
          local function observe()
            return s:eval("n1", ("counts = {} %s holt.sleep(3) return counts"):format(code[2] or ""))
          end
          begin(s, code[1])
          local during = observe()
          assert.truthy(during[kind])
          assert.truthy(during.inner or kind == "watch")
          finish(s)
          assert.same({}, observe())
        end)
      end)
    end

    it("releases its locks, but only after the cleanup of the task that holds one", function()
      simulate(1, "", function(s)
        begin(s, [[
          node:lock("door"):on("lost", counter("lost"))
          holt.go(function()
            local lock = node:lock("gate", { cancel = false })
            local _ <close> = on_close(function() holt.sleep(0.5) was_held = lock:is_held() end)
            holt.sleep(math.huge)
          end)]])
        finish(s)
        assert.same({ {}, {}, true, 1 }, { s:eval("n1", "node:holders('door'), node:holders('gate'), was_held, counts.lost") })
      end)
    end)

    it("cancels a timer's run, and lets a job finish, with what that starts meanwhile", function()
      simulate(1, "", function(s)
        begin(s, [[
          holt.after(0, function() holt.sleep(5) count("timer") end)
          mail:put("letter")
          mail:work(function()
            holt.sleep(5)
            holt.every(1, counter("late timer"))
            holt.go(function() holt.sleep(0.1) count("job") end):join()
          end)]])
        finish(s)
        s:run(5)
        assert.same({ { job = 1 }, 0 }, { s:eval("n1", "counts, mail:size()") })
      end)
    end)

    it("spares what a module's top level and its cleanup start, and does not interrupt the cleanup of a loop over a watch", function()
      simulate(1, "package.preload.pool = function() holt.after(5, counter('module')) end", function(s)
        begin(s, [[
          require "pool"
          local _ <close> = on_close(function() holt.sleep(0.1) holt.after(1, counter("cleanup")) end)
          for _ in things:watch() do end]])
        finish(s)
        assert.same({ module = 1, cleanup = 1 }, s:eval("n1", "counts"))
      end)
    end)

    it("ends its subscriptions at brokers and a database, and its bridge", function()
      simulate(1, "node:on('sensors.*', counter('bridge'), { own = true })", function(s, nats, mqtt, db)
        local function observe()
          s:eval("n1", "counts = {}")
          nats:publish("news", "1")
          mqtt:publish("news", "1")
          mqtt:publish("sensors/a", "1")
          db:notify("news", "1")
          s:run(1)
          return s:eval("n1", "counts")
        end
        begin(s, [[
          clients = { holt.nats "nats://broker", holt.mqtt "mqtt://broker", holt.postgres "postgres://db/shop" }
          assert(clients[1]:subscribe("news", counter("nats")))
          assert(clients[2]:subscribe("news", counter("mqtt")))
          assert(clients[3]:listen("news", counter("postgres")))
          assert(node:bridge(clients[2], { import = "sensors/+" }))
          collectgarbage()]])
        assert.same({ nats = 1, mqtt = 1, postgres = 1, bridge = 1 }, observe())
        finish(s)
        assert.same({}, observe())
      end, { "nats://broker", "mqtt://broker", "postgres://db" })
    end)

    it("lets node:off find its handler", function()
      simulate(1, "f = counter('event')", function(s)
        begin(s, "node:on('ping', f, { own = true })")
        assert.same({ true, false }, { s:eval("n1", "node:off('ping', f), node:off('ping', f)") })
        assert.same({}, s:eval("n1", "node:emit('ping') holt.sleep(1) return counts"))
      end)
    end)

    it("ends what a failed function has started before that starts again, but not what its cleanup starts", function()
      simulate(1, "", function(s)
        begin(s, [[
          count("start")
          assert(not is_unwinding and node:serve("ask", counter("ask")) and node:lock("door"))
          holt.go(function()
            local _ <close> = on_close(function() is_unwinding = true holt.sleep(0.5) is_unwinding = false end)
            holt.sleep(math.huge)
          end)
          holt.sleep(0.1)
          local _ <close> = counts.start == 1 and on_close(function() holt.after(1, counter("cleanup")) end)
          assert(counts.start > 1, "the database is away")]])
        assert.same({ start = 2, cleanup = 1 }, s:eval("n1", "counts"))
      end)
    end)
  end)
end

describe("the function of on_leader", function()
  it("leaves no timer at the former leader, whose listeners hear of the end of their term", function()
    simulate(3, [[
      node:on_leader(function()
        holt.every(0.5, counter("tick"))
        node.events:on("follower", function() has_heard = true end)
      end)]], function(s)
      local former = s:eval("n1", "node:leader()")
      local successor = former == "n1" and "n2" or "n1"
      s:eval(former, ("assert(node:transfer(%q))"):format(successor))
      s:run(1)
      s:each("counts = {}")
      s:run(2)
      assert.same({ {}, { tick = 4 } }, { s:eval(former, "counts"), (s:eval(successor, "counts")) })
      assert.is_true(s:eval(former, "has_heard"))
    end)
  end)

  it("leaves no timer of the former script after a reload", function()
    simulate(1, "node:on_leader(function() holt.every(0.5, counter('tick')) end)", function(s)
      assert(s:reload("n1"))
      s:run(1)
      assert.same({ tick = 4 }, s:eval("n1", "counts = {} holt.sleep(2) return counts"))
    end)
  end)

  it("starts again with backoff after an error, until its office closes; one that returns stays ended", function()
    simulate(1, [[
      raising = node:on_leader(function() count("raised") error("the database is away") end)
      node:on_leader(function() count("failed") if counts.failed < 3 then return nil, "no paper" end end)
      node.events:on("error", counter("reported"))]], function(s)
      s:run(60)
      local counts = s:eval("n1", "counts")
      assert.equal(3, counts.failed)
      assert.equal(counts.raised, counts.reported)
      assert.is_true(counts.raised >= 9 and counts.raised <= 12, counts.raised) -- The pauses double from 0.1 s to 30 s.
      assert.matches("the on_leader function at [^\n]* starts again in [%d.]+ s: no paper", s:output("n1"))
      s:eval("n1", "raising:close()")
      s:run(60)
      assert.same(counts, s:eval("n1", "counts"))
    end)
  end)

  it("starts again after the loss of its lock has canceled it", function()
    simulate(1, "node:on_leader(function() count('start') node:lock('door') holt.sleep(math.huge) end)", function(s)
      s:eval("n1", "assert(node:destroy('lock:door', { force = true }))")
      s:run(3)
      assert.same({ 2, { "n1" } }, { s:eval("n1", "counts.start, node:holders('door')") })
    end)
  end)

  it("does not start again during a stop", function()
    simulate(1, [[
      node:on_leader(function()
        if holt.stopping() then print("started in the stop") end
        holt.sleep(1.5)
        error("the database is away")
      end)
      holt.on_stop(function() holt.sleep(4) end)]], function(s)
      s:stop("n1")
      assert.not_matches("started in the stop", s:output("n1"))
    end)
  end)
end)
