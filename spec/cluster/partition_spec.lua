local cluster = require("spec.helper.cluster")
local cuttable = require("spec.helper.cuttable")
local holt = require("holt")
local proxies = require("spec.helper.proxy")
local test = require("holt.test")

describe("five members, cut into two and three,", function()
  cluster.guard(before_each, after_each)

  local function start()
    local net, nodes, addresses = cuttable(), {}, {}
    for i = 1, 5 do
      addresses[i] = "place-" .. i
      nodes[i] = cluster.node({
        name = "n" .. i,
        transport = net.transport("n" .. i),
        listen = addresses[i],
        connect = i > 1 and table.move(addresses, 1, i - 1, 1, {}) or nil,
        backoff_max = 0.2,
        request_timeout = 2,
        cluster = { name = "cut", members = 5, election_timeout = 0.2, heartbeat = 0.02 },
      })
    end
    for _, node in ipairs(nodes) do
      assert(node:ready(10))
    end
    return net, nodes
  end

  -- With the leader on the smaller side, which has to give up office.
  it("acknowledge writes on one side only, and agree again once healed", function()
    local net, nodes = start()
    local leader = cluster.leader(nodes)
    table.sort(nodes, function(a, b)
      if (a == leader) ~= (b == leader) then
        return a == leader
      end
      return a.name < b.name
    end)
    local small, large = { nodes[1], nodes[2] }, { nodes[3], nodes[4], nodes[5] }
    assert.is_true(leader:map("m"):set("k", "before"))
    for _, node in ipairs(nodes) do
      assert(node:barrier(5))
    end
    local told = cluster.record(small[2].events, { "quorum_lost", "quorum_regained" })

    net.cut({ nodes[1].name, nodes[2].name }, { nodes[3].name, nodes[4].name, nodes[5].name })
    local refused = {}
    for i, node in ipairs(small) do
      local ok, err = node:map("m"):set("small" .. i, true, { timeout = 1 })
      assert.is_nil(ok)
      refused[i] = err
      assert.is_true(err.code == "no_quorum" or err.code == "unknown")
      assert.equal("before", node:map("m"):get("k"))
      assert.equal("no_quorum", select(2, node:map("m"):get("k", { linearizable = true, timeout = 0.3 })).code)
    end
    for i, node in ipairs(large) do
      assert.is_true(node:map("m"):set("large" .. i, true, { timeout = 5 }))
    end
    assert.is_true(large[1]:map("m"):set("k", "after"))
    cluster.expect({ "quorum_lost" }, told)

    net.heal()
    for _, node in ipairs(nodes) do
      assert.equal("after", node:map("m"):get("k", { linearizable = true, timeout = 10 }))
    end
    cluster.expect({ "quorum_lost", "quorum_regained" }, told)
    for i, err in ipairs(refused) do
      local there = nodes[3]:map("m"):get("small" .. i, { linearizable = true })
      if err.code == "no_quorum" then
        assert.is_nil(there) -- definitely not done
      else
        local done, why = err:outcome(10)
        assert.is_true(done or why.code == "not_found")
        assert.equal(done or nil, nodes[3]:map("m"):get("small" .. i, { linearizable = true }))
      end
    end
    test.wait_until("equal states", function()
      local hash = nodes[1]:status().cluster.state_hash
      for _, node in ipairs(nodes) do
        if node:status().cluster.state_hash ~= hash then
          return false
        end
      end
      return true
    end)
    for i = 1, 3 do
      assert.is_true(nodes[1]:map("m"):get("large" .. i))
    end
  end)

  it("go on where the larger side has the leader: calls of clients there do not fail, nor does the return of the others", function()
    local net, nodes = start()
    local leader = cluster.leader(nodes)
    local small, large = {}, { leader }
    for _, node in ipairs(nodes) do
      if node ~= leader then
        table.insert(#small < 2 and small or large, node)
      end
    end
    local function names(list)
      local found = {}
      for i, node in ipairs(list) do
        found[i] = node.name
      end
      return found
    end
    local failed, count = {}, 0
    local is_over = false
    local task = holt.go(function()
      while not is_over do
        count = count + 1
        local ok, err = large[2]:map("m"):set("n", count)
        if not ok then
          failed[#failed + 1] = tostring(err)
        end
        holt.sleep(0.002)
      end
    end)
    net.cut(names(small), names(large))
    holt.sleep(1) -- five election time-outs
    net.heal()
    test.wait_until("all in touch", function()
      for _, node in ipairs(nodes) do
        if node:leader() ~= cluster.leader(nodes).name then
          return false
        end
      end
      return true
    end)
    is_over = true
    task:join(5)
    assert.same({}, failed)
    assert.equal(count, small[1]:map("m"):get("n", { linearizable = true, timeout = 5 }))
  end)
end)

describe("a member that is removed in the middle of its calls", function()
  cluster.guard(before_each, after_each)

  it("calls none of them undone that was done", function()
    local nodes = cluster.start(3)
    local leader = cluster.leader(nodes)
    local victim = nodes[1] == leader and nodes[2] or nodes[1]
    local over, codes, tasks = false, {}, {}
    for i = 1, 40 do
      tasks[i] = holt.go(function()
        local count = 0
        while not over do
          count = count + 1
          local key = i .. "-" .. count
          local ok, err = victim:map("m"):set(key, true, { timeout = 1 })
          if not ok then
            codes[key] = err.code
            return
          end
        end
      end)
    end
    test.wait_until("some writes", function()
      return leader:map("m"):size() > 200
    end)
    assert(leader:remove_member(victim.name))
    over = true
    for _, task in ipairs(tasks) do
      assert(task:join(10))
    end
    assert(leader:barrier(5))
    for key, code in pairs(codes) do
      if code ~= "unknown" then
        assert.is_nil(leader:map("m"):get(key), key .. " was done, but its caller was told " .. code)
      end
    end
    assert.is_true(next(codes) ~= nil)
  end)
end)

describe("five processes, cut into two and three,", function()
  -- Each is dialled by way of a proxy of its own, except by its own side: so a cut of all proxies parts the sides only.
  local SIDE = { 1, 1, 2, 2, 2 }
  local SCRIPT = [[
    local holt = require "holt"
    node = holt.node { backoff_max = 0.2, cluster = { name = "five", members = 5, election_timeout = 0.3, heartbeat = 0.03 } }
  ]]

  it("acknowledge writes on the side of the majority only, and agree once healed", function()
    local list, doors = {}, {}
    for i = 1, 5 do
      local connect = {}
      for k = 1, i - 1 do
        connect[k] = SIDE[k] == SIDE[i] and list[k] or doors[k]:address()
      end
      doors[i] = proxies.start { target = "" }
      list[i] = test.start {
        name = "n" .. i, script = SCRIPT, connect = connect, flags = { "--advertise=" .. doors[i]:address() },
      }
      doors[i].target = list[i]:address()
    end
    for _, node in ipairs(list) do
      node:eval("assert(node:ready(20))")
    end
    assert.is_true(list[3]:eval("return node:is_leader() and true or node:transfer('n1', { timeout = 5 })"))
    assert.is_true(list[5]:eval("return node:map('m'):set('k', 'before', { timeout = 10 })"))
    for _, door in ipairs(doors) do
      door:bar(true)
    end
    for i = 1, 5 do -- all at once
      list[i]:eval(([[
        require("holt").go(function()
          local ok, err = node:map("m"):set("k%d", true, { timeout = %d })
          result = { ok or false, err and err.code or "" }
        end)]]):format(i, SIDE[i] == 1 and 2 or 20))
    end
    for i = 3, 5 do
      list[i]:wait_for("result")
      assert.same({ true, "" }, list[i]:eval("return result"))
    end
    for i = 1, 2 do
      list[i]:wait_for("result")
      local done, code = table.unpack(list[i]:eval("return result"))
      assert.is_false(done)
      assert.is_true(code == "no_quorum" or code == "unknown", code)
      assert.equal("no_quorum", list[i]:eval("return select(2, node:map('m'):get('k', { linearizable = true, timeout = 0.5 })).code"))
      assert.equal("no_quorum", list[i]:eval("return select(2, node:map('m'):set('late', 1, { timeout = 0.5 })).code"))
    end
    assert.is_true(list[4]:eval("return node:map('m'):set('k', 'after', { timeout = 10 })"))
    for _, door in ipairs(doors) do
      door:bar(false)
    end
    for _, node in ipairs(list) do
      assert.equal("after", node:eval("return node:map('m'):get('k', { linearizable = true, timeout = 20 })"))
      assert.same({ k3 = true, k4 = true, k5 = true }, node:eval("return node:map('m'):get_all { 'k3', 'k4', 'k5', 'late' }"))
    end
    test.wait_until(function()
      local hash = list[1]:eval("return node:status().cluster.state_hash")
      for _, node in ipairs(list) do
        if node:eval("return node:status().cluster.state_hash") ~= hash then
          return false
        end
      end
      return true
    end)
    test.stop_all()
    for _, door in ipairs(doors) do
      door:stop()
    end
  end)
end)
