-- Many subscribers, listeners and handlers on one node: what each costs, their order, and what a backlog writes to the log.
local test = require("holt.test")
local virtual = require("spec.helper.virtual")

local COUNT = [[
  function instructions(f)
    local count = 0
    debug.sethook(function() count = count + 100 end, "", 100)
    f()
    debug.sethook()
    return count
  end
  -- The instructions for each of so many visitors, who come and then leave from the middle outwards.
  function cost(visitors, add, remove)
    local functions = {}
    return instructions(function()
      for i = 1, visitors do
        functions[i] = function() return i end
        add(functions[i])
      end
      for i = 1, visitors do assert(remove(functions[(i + visitors // 2) % visitors + 1])) end
    end) / visitors
  end
]]

local function count_lines(text, pattern)
  return select(2, text:gsub(pattern, ""))
end

describe("among many others, it costs as much as among few to add and remove", function()
  local KINDS = {
    { "a subscriber", [[
      local e = node:emitter(name)
      assert(e:subscribe("x", print))
      return cost(visitors, function(f) assert(e:subscribe("x", f)) end, function(f) return e:unsubscribe("x", f) end)]] },
    { "a subscriber behind those of another handle", [[
      local e, other = node:emitter(name), node:emitter(name, { request_timeout = 20 })
      for _ = 1, visitors do assert(other:subscribe("x", print)) end
      assert(e:subscribe("x", print))
      return cost(20, function(f) assert(e:subscribe("x", f)) end, function(f) return e:unsubscribe("x", f) end)]] },
    { "a listener", [[
      local map = node:map(name)
      return cost(visitors, function(f) map:on("insert", f) end, function(f) return map:off("insert", f) end)]] },
    { "a listener of once whose call is pending", [[
      local map, is_closed = node:map(name), false
      return cost(visitors, function(f) map:once("close", f) end, function(f)
        is_closed = is_closed or map:close()
        return map:off("close", f)
      end)]] },
  }
  for _, kind in ipairs(KINDS) do
    it(kind[1], function()
      virtual(1, function(s, name)
        s:eval(name, COUNT)
        local code = "local name, visitors = ... " .. kind[2]
        local few, many = s:eval(name, code, "small", 20), s:eval(name, code, "large", 1000)
        assert.is_true(many < 2 * few, ("%d and %d instructions"):format(few // 1, many // 1))
      end)
    end)
  end

  it("a subscriber while all are leaving", function()
    virtual(1, function(s, name)
      s:eval(name, COUNT)
      local code = [[
        local name, count = ...
        local e = node:emitter(name)
        for _ = 1, count do assert(e:subscribe("x", print)) end
        local leaving = holt.go(e.unsubscribe, e, "x")
        while e:stats().subscriptions > 0 do holt.sleep(0) end
        assert(leaving:status() == "waiting")
        return instructions(function()
          for _ = 1, 20 do assert(select(2, e:unsubscribe("x", print)).code == "not_subscribed") end
        end)]]
      assert.is_true(s:eval(name, code, "large", 1000) < 2 * s:eval(name, code, "small", 20))
    end)
  end)

  it("a handler in a reload", function()
    local script = test.write("a.lua", "holt = require 'holt' node = holt.node {} " .. COUNT .. [[
      local function add(f) node:on("x", f) end
      local function remove(f) return node:off("x", f) end
      few, many = cost(20, add, remove), cost(1000, add, remove)]])
    test.sim("a reload", { script = script, nodes = 1, seeds = 1 }, function(s)
      assert(s:reload("n1"))
      assert.is_true(s:eval("n1", "many < 2 * few"))
    end)
  end)
end)

describe("a function that was added twice", function()
  local HEAR = [[
    heard = {}
    function a() heard[#heard + 1] = "a" end
    function b() heard[#heard + 1] = "b" end
    function after(f)
      heard = {}
      f()
      holt.sleep(1)
      return table.concat(heard)
    end
  ]]
  local KINDS = {
    subscriber = [[
      local e = node:emitter("e")
      function add(f) e:subscribe("x", f) end
      function remove(f) return e:unsubscribe("x", f) end
      function fire() e:notify("x") end]],
    listener = [[
      local queue = node:queue("q")
      function add(f) queue:on("add", f) end
      function remove(f) return queue:off("add", f) end
      function fire() queue:push(1) end]],
    handler = [[
      function add(f) node:on("x", f, { own = true }) end
      function remove(f) return node:off("x", f) end
      function fire() node:emit("x") end]],
  }
  for _, kind in ipairs { "subscriber", "listener", "handler" } do
    it("loses its oldest place first, as a " .. kind, function()
      virtual(1, function(s, name)
        s:eval(name, HEAR .. KINDS[kind] .. " add(a) add(b) add(a)")
        assert.equal("aba", s:eval(name, "after(fire)"))
        assert.equal("ba", s:eval(name, "assert(remove(a)) return after(fire)"))
        assert.equal("ab", s:eval(name, "add(b) assert(remove(b)) return after(fire)"))
        assert.equal("b", s:eval(name, "assert(remove(a)) assert(not remove(a)) return after(fire)"))
      end)
    end)
  end

  it("does so too if a reload has given it the place of another handler", function()
    local script = test.write("a.lua", "holt = require 'holt' node = holt.node {} if not a then " .. HEAR .. [[ end
      node:on("x", holt.stash.first or print, { own = true })]])
    test.sim("a reload", { script = script, nodes = 1, seeds = 1 }, function(s)
      s:eval("n1", "holt.stash.first = a for _, f in ipairs { b, a } do node:on('x', f, { own = true }) end")
      assert(s:reload("n1"))
      assert.equal("aba", s:eval("n1", "after(function() node:emit('x') end)"))
      assert.equal("ba", s:eval("n1", "assert(node:off('x', a)) return after(function() node:emit('x') end)"))
    end)
  end)
end)

describe("an event with a thousand subscribers", function()
  it("reaches those that it had at its arrival, in order, and other tasks get turns meanwhile", function()
    virtual(1, function(s, name)
      local calls, seen_at = s:eval(name, [[
        local e, calls, functions, seen_at = node:emitter("e"), {}, {}, nil
        local function late(value) calls[#calls + 1] = value .. "late" end
        for i = 1, 1000 do
          functions[i] = function(value)
            calls[#calls + 1] = value .. i
            if #calls == 1 then
              assert(e:unsubscribe("x", functions[1000]) and e:subscribe("x", late))
              holt.go(function() seen_at = #calls end)
              holt.go(e.publish, e, "x", "b")
            end
          end
          assert(e:subscribe("x", functions[i]))
        end
        e:publish("x", "a")
        assert(#calls >= 1000)
        holt.sleep(1)
        return calls, seen_at]])
      local expected = {}
      for i = 1, 1000 do
        expected[i], expected[1000 + i] = "a" .. i, "b" .. (i < 1000 and i or "late")
      end
      assert.same(expected, calls)
      assert.is_true(seen_at < 1000)
    end)
  end)

  it("reaches them all before their node has closed", function()
    virtual(1, function(s, name)
      assert.equal(1000, s:eval(name, [[
        local e, count = node:emitter("e"), 0
        for _ = 1, 1000 do assert(e:subscribe("x", function() count = count + 1 end)) end
        assert(e:notify("x"))
        node:close()
        return count]]))
    end)
  end)

  local exits = {
    ["its sender"] = "holt.exit(0)",
    ["its first subscriber"] = "leave = holt.exit",
    ["another handler"] = "assert(other:notify('x'))",
  }
  for place, code in pairs(exits) do
    it("reaches them all if holt.exit is called by " .. place, function()
      local program = test.holt("run", test.write("a.lua", [[
        local holt = require "holt"
        local node, leave = holt.node { cluster = { members = 1 } }, nil
        assert(node:ready())
        local e, other = node:emitter("e"), node:emitter("other")
        assert(other:subscribe("x", function() holt.exit(0) end))
        for i = 1, 1000 do
          assert(e:subscribe("x", function()
            io.write("called\n")
            if i == 1 and leave then leave(0) end
          end))
        end
        assert(e:notify("x")) ]] .. code), "--control", "none")
      assert.equal(0, program:wait())
      assert.equal(1000, count_lines(program:output(), "called"))
    end)
  end

  it("is not in the backlog of a subscriber that it has reached", function()
    virtual(1, function(s, name)
      assert.equal(999, s:eval(name, [[
        local e, backlog = node:emitter("e"), 0
        assert(e:subscribe("x", function()
          for _, record in ipairs(require("holt.script.records").list(node)) do backlog = backlog + (record.backlog or 0) end
        end))
        for _ = 1, 999 do assert(e:subscribe("x", type)) end
        e:publish("x", 1)
        return backlog]]))
    end)
  end)

  it("makes the next one late, and the error blames no listener that has ended", function()
    virtual(1, function(s, name)
      local err = s:eval(name, [[
        local e = node:emitter("e")
        for _ = 1, 1000 do assert(e:subscribe("x", type)) end
        assert(e:notify("x", 1))
        return select(2, e.inbox:notify("x", "", 0))]])
      assert.same({ "busy", "emitter 'e' got no turn there in time" }, { err.code, err.message })
    end)
  end)
end)

describe("the receiver gets the event error", function()
  it("for an event of notify that comes too late, and for one that it cannot decode", function()
    virtual(2, function(s, sender, listener)
      s:eval(listener, [[
        codes = {}
        node.events:on("error", function(err) codes[#codes + 1] = err.code end)
        e = node:emitter("e", { codecs = { torn = { tostring, function() error("torn") end } } })
        assert(e:subscribe("torn", print))
        assert(e:subscribe("x", function() holt.sleep(30) end, { concurrency = 2000 }))]])
      s:eval(sender, [[
        e = node:emitter("e", { request_timeout = 2, codecs = { torn = { tostring, tostring } } })
        assert(node:barrier())
        e:publish("torn", 1)
        for _ = 1, 1000 do assert(e:notify("x")) end
        holt.sleep(5)
        assert(e:notify("x"))]])
      s:run(5)
      assert.same({ "codec", "codec", "busy" }, s:eval(listener, "codes")) -- The subscriber and the request each report the first.
    end, "ignore")
  end)
end)

describe("the log gets one line", function()
  it("for events of notify that come too late, and their sender hears of each", function()
    virtual(2, function(s, sender, listener)
      s:eval(listener, "assert(node:emitter('e'):subscribe('x', function() holt.sleep(30) end, { concurrency = 2000 }))")
      s:eval(sender, [[
        e, dropped = node:emitter("e", { request_timeout = 2 }), 0
        e:on("dropped", function() dropped = dropped + 1 end)
        assert(node:barrier())
        for _ = 1, 1000 do assert(e:notify("x")) end
        for _ = 1, 20 do
          holt.sleep(0.2)
          assert(e:notify("x"))
        end]])
      s:run(70)
      assert.equal(20, s:eval(sender, "dropped"))
      assert.equal(1, count_lines(s:output(listener), "run or wait there already"))
      assert.matches("19 more warnings", s:output(listener))
    end, "ignore")
  end)

  it("for changes that cannot be decoded", function()
    virtual(1, function(s, name)
      s:eval(name, [[
        local map = node:map("m", { value_codec = { tostring, function() error("torn") end } })
        map:on("insert", print)
        for i = 1, 20 do map:set(i, i) end]])
      s:run(1)
      assert.equal(1, count_lines(s:output(name), "an event could not be decoded"))
    end, "ignore")
  end)

  it("for listeners that fall behind again and again", function()
    virtual(1, function(s, name)
      s:eval(name, [[
        local map = node:map("m", { events_max = 1 })
        map:on("insert", function() holt.sleep(0.5) end)
        for round = 1, 5 do
          for i = 1, 5 do map:set(round .. i, i) end
          holt.sleep(2)
        end]])
      assert.equal(1, count_lines(s:output(name), "too slow"))
    end)
  end)
end)
