-- { timeout = … } ends a wait at that time, on the virtual clock.
local test = require("holt.test")

local SCRIPT = 'holt = require "holt" node = holt.node { cluster = { members = 3 } } T = { timeout = 0.25 }'

local function simulate(f)
  local script = test.write("node.lua", SCRIPT)
  test.sim("time-outs", { script = script, nodes = 3, clients = 1, seeds = 1, errors = "ignore" }, f)
end

local function assert_times_out(s, name, calls)
  for _, call in ipairs(calls) do
    local ok, seconds = s:eval(name, ("local began = holt.now() return %s or false, holt.now() - began"):format(call))
    assert.is_false(ok, call)
    assert.near(0.25, seconds, 0.05, call)
  end
end

describe("the option timeout", function()
  it("ends the waits of tasks, sockets and journals #slow", function()
    simulate(function(s)
      s:eval("n1", [[
        function long() holt.sleep(100) has_ended = true end
        server = assert(require("holt.net").listen(":9000"))
        connection = assert(require("holt.net").connect("n1:9000"))
        accepted = assert(server:accept())
        udp = assert(require("holt.net.udp").listen(":9001"))
        log = assert(node:journal("j", { codec = "json" }))
        reader = log:read { follow = true }
        repeat until not reader:next(T)]])
      assert_times_out(s, "n1", { "holt.go(holt.sleep, 100):join(T)", "holt.go(holt.sleep, 100):join(0.25)", "holt.all({ long }, T)",
        "holt.race({ long }, T)", "server:accept(T)", "connection:read(T)", "connection:read(1, T)", "connection:read_line(T)",
        "connection:read_line(0.25)", "connection:read_all(T)", "udp:receive(T)", "reader:next(T)" })
      assert.equal("A", s:eval("n1", "assert(log:emit('A', {})) return reader:next(T).name"))
      s:wait_until("the functions would have ended", function() return s:now() > 110 end, { timeout = 200 })
      assert.is_nil(s:eval("n1", "return has_ended"))
    end)
  end)

  for _, name in ipairs { "n1", "c1" } do
    it("ends the waits of " .. name .. " for a cluster that is cut off", function()
      simulate(function(s)
        s:ready()
        s:eval(name, [[
          map, queue, lock, lease = node:map("m"), node:queue("q"), node:lock("a", { ttl = 60 }), node:lock("b"):detach()
          assert(map:set("k", 1) and queue:put(1))
          job = queue:reserve()]])
        for _, other in ipairs { "n2", "n3", name == "c1" and "n1" or nil } do
          s:pause(other, 30)
        end
        s:eval(name, "_, unknown = map:set('k', 2, T)")
        assert_times_out(s, name, { "unknown:outcome(T)", "node:barrier(T)", "map:ready(T)", "map:touch('k', T)", "job:extend(T)",
          "lock:close(T)", "node:extend_lock('b', lease, 5, T)", "node:release_lock('b', lease, T)" })
        if name == "c1" then
          assert_times_out(s, name, { "pcall(map.export, map, T)", "pcall(map.ttl_of, map, 'k', T)",
            "pcall(queue.first_of, queue, 'k', T)", "pcall(queue.remembers, queue, 'i', T)", "pcall(node.holders, node, 'a', T)" })
        end
      end)
    end)
  end

  it("ends the local reads of a member that has no state yet", function()
    simulate(function(s)
      s:crash("n2")
      s:crash("n3")
      s:eval("n1", "map = node:map('m')")
      assert_times_out(s, "n1", { "node:ready(T)", "pcall(map.get, map, 'k', T)", "pcall(map.export, map, T)",
        "pcall(node.holders, node, 'a', T)" })
    end)
  end)
end)

describe("a lost lease", function()
  it("has is_lost, which a time-out lacks", function()
    simulate(function(s)
      s:ready()
      s:eval("n1", [[
        lock = assert(node:lock("a", { ttl = 2 })):on("lost", function(err) lost = err end)
        assert(node:queue("q"):push(1, 2))
        jobs = node:queue("q"):reserve_many(2, { visibility = 2 })]])
      local function error_of(call)
        return { s:eval("n1", ("local _, err = %s return err.code, err.is_lost"):format(call)) }
      end
      assert.same({ "timeout" }, error_of("node:lock('a', { wait = 0.1, try = true })"))
      s:pause("n1", 20)
      s:run(30)
      for _, call in ipairs { "nil, lost", "jobs[1]:extend()", "jobs[1]:ack()", "node:txn(function(t) t:ack(jobs[2]) end)" } do
        assert.same({ "timeout", true }, error_of(call))
      end
    end)
  end)
end)
