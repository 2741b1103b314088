-- A read of a client can be slow, fail or be canceled, and the code around it must not take that for a value.
local ask = require("holt.backend.client.ask")
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local errors = require("holt.errors")
local test = require("holt.test")
local holt = require("holt")

local PATIENCE = require("holt.test.waiting").timeout

describe("a read of a client", function()
  local member, client
  local call = ask.call
  cluster.guard(before_each, after_each)
  before_each(function()
    member = cluster.start(1)[1]
    client = cluster.client("c")
  end)
  after_each(function()
    ask.call = call
  end)

  -- The next read by this reader ends in a time-out.
  local function fail_next(reader)
    function ask.call(node, timeout, name, id, read, ...)
      if name == "reads.one" and select(2, core.msgpack_decode(read)) == reader then
        ask.call = call
        return errors.fail("timeout", "a read: no reply")
      end
      return call(node, timeout, name, id, read, ...)
    end
  end

  it("that is canceled in the middle of an export ends its task", function()
    local map, is_paging, has_gone_on = client:map("m"), false, false
    assert(map:set_all({ a = ("x"):rep(40000), b = ("y"):rep(40000) }))
    function ask.call(node, timeout, name, ...)
      if name == "views.page" then
        is_paging = true
        core.sleep(60)
      end
      return call(node, timeout, name, ...)
    end
    local task = holt.go(function()
      map:export()
      has_gone_on = true
    end)
    test.wait_until("the second page", function() return is_paging end)
    task:cancel()
    task:join()
    assert.is_false(has_gone_on)
  end)

  it("that fails does not keep `initial` from an object that was destroyed", function()
    local entries, number = { initial = { a = 5 } }, { initial = 7 }
    local map, counter = client:map("m", entries), client:counter("n", number)
    assert(map:ready() and counter:ready() and map:destroy() and counter:destroy())
    fail_next("object_marks")
    assert(client:map("m", entries):ready())
    fail_next("object_size")
    client:counter("n", number)
    test.wait_until("the failure", function() return ask.call == call end)
    assert(counter:ready())
    assert.same({ 5, 7 }, { map:get("a"), (counter:get()) })
  end)

  it("that fails does not leave a watch waiting for a revision of another cluster", function()
    assert(client:map("m"):set("a", 1))
    local watch <close> = client:map("m"):watch({ since = 1000000, resync = true, timeout = PATIENCE })
    function ask.call(node, timeout, name, ...)
      fail_next("object_past") -- the one after the first
      return call(node, timeout, name, ...)
    end
    assert.equal("reset", (watch() or {}).type)
  end)

  it("that fails does not make the API take an object for a new one", function()
    local map = member:map("m", { codec = "raw" })
    assert(map:set("a", "text"))
    function ask.call(node, timeout, name, id, read, ...)
      if name == "reads.one" and select(2, core.msgpack_decode(read)) == "object_view" then
        return errors.fail("timeout", "a read: no reply")
      end
      return call(node, timeout, name, id, read, ...)
    end
    local ok, err = pcall(require("holt.api").perform, client, "map_get", { name = "m", key = "a" })
    assert.same({ false, "timeout" }, { ok, err.code })
  end)

  describe("whose client is behind with taking its replies", function()
    local is_choked, checks, checkers, is_behind = core.client_is_choked, 0, {}, false
    before_each(function()
      checks, is_behind = 0, false
      function core.client_is_choked()
        checks = checks + 1
        checkers[checks] = coroutine.running()
        return is_behind
      end
    end)
    after_each(function()
      core.client_is_choked = is_choked
    end)

    -- Wait until the member has looked five more times whether the client has caught up. Returns how many tasks looked.
    local function await_checks()
      local before, seen, count = checks, {}, 0
      test.wait_until("five more checks", function() return checks >= before + 5 end)
      for i = before + 1, checks do
        count, seen[checkers[i]] = count + (seen[checkers[i]] and 0 or 1), true
      end
      return count
    end

    it("waits at the member, in its order, and costs nothing meanwhile", function()
      local map, order, wanted, tasks = client:map("m", { request_timeout = PATIENCE }), {}, {}, {}
      assert(map:set("a", 1))
      is_behind = true
      local first = holt.go(map.ttl_of, map, "a") -- The member's C does not see the fake, but it lets no get overtake this read.
      await_checks()
      for i = 1, 300 do
        wanted[#wanted + 1] = i > 2 and i or nil
        tasks[i] = holt.go(function()
          assert(map:get("a"))
          order[#order + 1] = i
        end)
      end
      assert(client:barrier(PATIENCE))
      first:cancel()
      tasks[1]:cancel()
      tasks[2]:cancel()
      assert(client:barrier(PATIENCE))
      await_checks() -- the canceled questions have left the line
      assert.equal(1, await_checks())
      is_behind = false
      cluster.expect(wanted, order)
    end)

    it("waits there also if it is a watch that a change has woken", function()
      local watch <close> = client:map("m"):watch()
      local change
      holt.go(function() change = watch() end)
      test.wait_until("the poll", function() return checks > 1 end)
      assert(client:barrier(PATIENCE))
      is_behind = true
      assert(member:map("m"):set("a", 1))
      await_checks()
      assert.is_nil(change)
      is_behind = false
      assert.equal("a", test.wait_until("the change", function() return change end).key)
    end)
  end)

  it("keeps `queue:clear` within its time-out", function()
    local queue = client:queue("q", { request_timeout = 600 })
    member:close()
    test.wait_until("the loss", function() return not core.cluster_status(client).via end)
    local task = holt.go(queue.clear, queue, { timeout = 0.02 })
    local _, cleared, err = task:join(PATIENCE)
    task:cancel()
    assert.same({ nil, "no_quorum" }, { cleared, err and err.code })
  end)
end)
