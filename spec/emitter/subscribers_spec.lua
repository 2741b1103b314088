-- The subscribers of shared emitters: their values, errors and handles, and what a cancel or a burst leaves.
-- Tags: sample=3
local virtual = require("spec.helper.virtual")

describe("the subscribers of an emitter", function()
  local OPEN = "e, heard = node:emitter('e'), {} function hear(value) heard[#heard + 1] = value end "

  -- Run `f(s, sender, listener)` for a subscriber on the sending node, and for one on another.
  local function here_and_there(f, errors)
    virtual(2, function(s, sender, other)
      for _, listener in ipairs { sender, other } do
        s:eval(sender, OPEN)
        s:eval(other, OPEN)
        f(s, sender, listener)
        s:eval(listener, "assert(e:clear())")
      end
    end, errors)
  end

  it("each get their own value, as it was sent", function()
    here_and_there(function(s, sender, listener)
      s:eval(listener, "for _ = 1, 2 do assert(e:subscribe('x', function(state) hear(state.tick) state.tick = 0 end)) end")
      s:eval(sender, [[
        assert(node:barrier())
        local state = {}
        for tick = 1, 3 do
          state.tick = tick
          assert(e:notify("x", state))
        end
        e:publish("x", state)
        assert(state.tick == 3)]])
      assert.same({ 1, 1, 2, 2, 3, 3, 3, 3 }, s:eval(listener, "heard"))
    end)
  end)

  it("may be anything callable, which unsubscribe finds again", function()
    virtual(1, function(s, name)
      assert.same({ { 1 }, false }, { s:eval(name, OPEN .. [[
        local spy = setmetatable({}, { __call = function(_, value) hear(value) end })
        assert(e:subscribe("x", spy))
        e:publish("x", 1)
        assert(e:unsubscribe("x", spy))
        return heard, e:notify("x", 2)]]) })
    end)
  end)

  it("have handled an event at which they fail, and publish gives the error of each node", function()
    here_and_there(function(s, sender, listener)
      s:eval(listener, [[
        local FAILURES = {
          none = function() end,
          raise = function() error("locked", 0) end,
          table = function() error({ code = "locked", floor = 2 }) end,
          fail = function() holt.sleep(0.1) return nil, "locked" end,
          own = function() return node:call("nobody") end,
          unsendable = function() return nil, { code = "locked", message = "no", retry = print } end,
        }
        assert(e:subscribe("x", function(how) return FAILURES[how]() end))]])
      local function error_of(how)
        local handled, silent, why, errors = s:eval(sender, "assert(node:barrier()) return e:publish('x', ...)", how)
        assert.same({ { listener }, {} }, { handled, silent, why })
        return errors and assert(errors[listener])
      end
      assert.is_nil(error_of "none")
      assert.equal("locked", error_of "raise")
      assert.same({ code = "locked", floor = 2 }, error_of "table")
      assert.equal("locked", error_of "fail")
      assert.same({ "no_responder", true }, { error_of("own").code, error_of("own").may_have_run })
      assert.equal("locked", error_of("unsendable").code)
      assert.not_matches("returned an error", s:output(listener))
    end, "ignore")
  end)

  it("have an error logged that they return to notify, or to a publisher that has given up", function()
    virtual(2, function(s, sender, listener)
      s:eval(listener, OPEN .. [[
        assert(e:subscribe("x", function() return nil, "no pump" end))
        assert(e:subscribe("y", function() holt.sleep(3) return nil, "no hose" end))]])
      s:eval(sender, "e = node:emitter('e', { request_timeout = 2 }) assert(node:barrier()) e:notify('x') e:publish('y')")
      s:wait_output(listener, "returned an error: no pump")
      s:wait_output(listener, "returned an error: no hose")
    end, "ignore")
  end)

  it("are not run for values that cannot be decoded, and the sender learns that", function()
    virtual(2, function(s, sender, listener)
      local OPEN_WITH_CODEC = [[
        local function decode(bytes) return assert(bytes == "good", "torn") and bytes end
        e, heard, lost = node:emitter("e", { codecs = { x = { tostring, decode } } }), {}, 0
        e:on("dropped", function() lost = lost + 1 end)]]
      s:eval(listener, OPEN_WITH_CODEC .. " assert(e:subscribe('x', function(value) heard[#heard + 1] = value end))")
      local why = s:eval(sender, OPEN_WITH_CODEC .. " assert(node:barrier()) return (select(3, e:publish('x', 'bad')))")
      assert.matches("torn", why[listener].message)
      s:eval(sender, "e:publish('x', 'good') for _, value in ipairs { 'good', 'bad', 'good', 'bad' } do assert(e:notify('x', value)) end")
      s:run(1)
      assert.same({ "good", "good", "good" }, s:eval(listener, "heard"))
      assert.same({ 2, 3 }, { s:eval(sender, "return lost, e:stats().sent") })
    end, "ignore")
  end)

  it("hear an event whichever handle made them, and end with their own handle only", function()
    here_and_there(function(s, sender, listener)
      s:eval(listener, [[
        second, third = node:emitter("e", { request_timeout = 20 }), node:emitter("e", { request_timeout = 30 })
        assert(e:subscribe("x", function() hear "first" end, { meta = "kept" }))
        assert(second:subscribe("x", function() hear "second" end))
        assert(third:subscribe("x", function() hear "third" end))]])
      local function hearers()
        s:run(1)
        s:eval(sender, "node:emitter('e', { request_timeout = 40 }):publish('x')")
        return s:eval(listener, "local list = heard heard = {} return list")
      end
      assert.same({ "first", "second", "third" }, hearers())
      s:eval(listener, "second:close()")
      assert.same({ "first", "third" }, hearers())
      s:eval(listener, "assert(e:unsubscribe 'x')")
      assert.same({ "third" }, hearers())
      assert.same({ [listener] = "kept" }, s:eval(sender, "e.subscriptions:get 'x'"))
      s:eval(listener, "third:close()")
      assert.same({}, hearers())
      assert.equal(0, s:eval(sender, "e.subscriptions:size()"))
    end)
  end)

  for _, method in ipairs { "subscribe", "unsubscribe" } do
    it("leave nothing behind if " .. method .. " is canceled during its write", function()
      virtual(2, function(s, name, other)
        s:eval(name, OPEN .. "function old() hear 'old' end")
        if method == "unsubscribe" then
          s:eval(name, "assert(e:subscribe('x', old))")
        end
        s:delay(0.05)
        assert.equal("canceled", s:eval(name, [[
          local task = holt.go(e[...], e, "x", old)
          holt.sleep(0.02)
          task:cancel()
          task:join()
          return task:status()]], method))
        s:run(3)
        assert.equal(0, s:eval(other, "node:emitter('e').subscriptions:size()"))
        assert.same({ "new" }, s:eval(name, "assert(e:subscribe('x', function() hear 'new' end)) e:publish('x') return heard"))
      end)
    end)
  end

  it("stay subscribed if one comes while the last one leaves", function()
    virtual(2, function(s, name, other)
      s:eval(name, OPEN .. [[
        assert(e:subscribe("x", print))
        local leaving = holt.go(e.unsubscribe, e, "x")
        holt.sleep(0)
        assert(e:subscribe("x", hear))
        assert(select(2, leaving:join()))]])
      s:run(1)
      assert.same({ name }, (s:eval(other, "node:emitter('e'):publish('x', 1)")))
    end)
  end)

  it("get a burst in order, and other tasks get turns meanwhile", function()
    here_and_there(function(s, sender, listener)
      s:eval(listener, [[
        count, is_ordered, seen_at = 0, true, nil
        assert(e:subscribe("x", function(number)
          count = count + 1
          is_ordered = is_ordered and number == count
          if number == 10 then holt.go(function() seen_at = count end) end
        end))]])
      s:eval(sender, [[
        assert(node:barrier())
        e:publish("x", 1)
        for number = 2, 2999 do assert(e:notify("x", number)) end
        e:publish("x", 3000)]])
      assert.same({ 3000, true, true }, { s:eval(listener, "return count, is_ordered, seen_at < 1000") })
    end)
  end)

  it("cost a sender no task, and no memory beyond its buffer, while they take nothing", function()
    virtual(2, function(s, sender, listener)
      s:eval(listener, OPEN .. "assert(e:subscribe('x', hear))")
      s:eval(sender, "e = node:emitter('e', { request_timeout = 600 }) assert(node:barrier())")
      s:pause(listener)
      local code, tasks, bytes = s:eval(sender, [[
        local core, err = require "holt.core", nil
        collectgarbage()
        local tasks, kilobytes = core.task_count(), collectgarbage("count")
        repeat err = select(2, e:notify("x", ("x"):rep(1000))) until err
        collectgarbage()
        return err.code, core.task_count() - tasks, (collectgarbage("count") - kilobytes) * 1024]])
      assert.equal("stalled", code)
      assert.is_true(tasks < 10 and bytes < 16 << 20)
    end, "ignore")
  end)

  it("are found by their event, without a look at the others", function()
    virtual(1, function(s, name)
      local few, many = s:eval(name, [[
        local function instructions(rooms)
          local chat, count = node:emitter("chat" .. rooms), 0
          for i = 1, rooms do assert(chat:subscribe("room" .. i, os.time)) end
          debug.sethook(function() count = count + 10 end, "", 10)
          chat:publish("room1")
          debug.sethook()
          return count
        end
        return instructions(2), instructions(200)]])
      assert.is_true(few > 0 and many < 2 * few)
    end)
  end)
end)
