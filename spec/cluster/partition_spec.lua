-- Tags: timers
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local networks = require("holt.test.network")
local test = require("holt.test")
local timers = require("spec.helper.timers")
local topology = require("holt.topology")

local PATIENCE = require("holt.test.waiting").timeout

describe("five members, cut into two and three,", function()
  local net
  before_each(function()
    net = networks.new()
  end)
  after_each(function()
    net:close()
  end)

  local function start()
    local nodes, doors = {}, {}
    for i = 1, 5 do
      doors[i] = net:door("n" .. i)
      nodes[i] = holt.node({
        name = "n" .. i,
        listen = "127.0.0.1:0",
        advertise = doors[i],
        connect = i > 1 and table.move(doors, 1, i - 1, 1, {}) or nil,
        request_timeout = PATIENCE,
        cluster = { name = "cut", members = 5, election_timeout = 0.2, heartbeat = 0.02 },
      })
      net:aim("n" .. i, nodes[i]:status().listen[1])
    end
    for _, node in ipairs(nodes) do
      assert(node:ready(PATIENCE))
    end
    return nodes
  end

  -- With the leader on the smaller side, which has to give up office.
  it("acknowledge writes on one side only, and agree again once healed", function()
    local nodes = start()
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
      assert(node:barrier(PATIENCE))
    end
    local told = cluster.record(small[2].events, { "quorum_lost", "quorum_regained" })

    net:cut({ nodes[1].name, nodes[2].name }, { nodes[3].name, nodes[4].name, nodes[5].name }, { is_hard = true })
    local refused = {}
    for i, node in ipairs(small) do
      local ok, err = node:map("m"):set("small" .. i, true, { timeout = 0.3 })
      assert.is_nil(ok)
      refused[i] = err
      assert.is_true(err.code == "no_quorum" or err.code == "unknown")
      assert.equal("before", node:map("m"):get("k"))
      test.wait_until("it misses the majority", function()
        return not node:status().cluster.quorum
      end)
      assert.equal("no_quorum", select(2, node:map("m"):get("k", { linearizable = true, timeout = 0.1, try = true })).code)
    end
    for i, node in ipairs(large) do
      assert.is_true(node:map("m"):set("large" .. i, true, { timeout = PATIENCE }))
    end
    assert.is_true(large[1]:map("m"):set("k", "after"))
    cluster.expect({ "quorum_lost" }, told)

    net:heal()
    for _, node in ipairs(nodes) do
      assert.equal("after", node:map("m"):get("k", { linearizable = true, timeout = PATIENCE }))
    end
    cluster.expect({ "quorum_lost", "quorum_regained" }, told)
    for i, err in ipairs(refused) do
      local there = nodes[3]:map("m"):get("small" .. i, { linearizable = true })
      if err.code == "no_quorum" then
        assert.is_nil(there) -- definitely not done
      else
        local done, why = err:outcome(PATIENCE)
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

  it("go on where the larger side has the leader: calls of clients there do not fail, nor does the return of the others #slow", function()
    local nodes = start()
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
    net:cut(names(small), names(large), { is_hard = true })
    local before = count
    test.wait_until("the two have given up their leader, and the three have written on", function()
      return not small[1]:leader() and not small[2]:leader() and count > before + 100
    end)
    net:heal()
    test.wait_until("all in touch", function()
      for _, node in ipairs(nodes) do
        if node:leader() ~= cluster.leader(nodes).name then
          return false
        end
      end
      return true
    end)
    is_over = true
    task:join(PATIENCE)
    assert.same({}, failed)
    assert.equal(count, small[1]:map("m"):get("n", { linearizable = true, timeout = PATIENCE }))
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
          local ok, err = victim:map("m"):set(key, true, { timeout = 2 })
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
    test.wait_until("a call fails", function()
      return next(codes)
    end)
    over = true
    for _, task in ipairs(tasks) do
      assert(task:join(PATIENCE))
    end
    assert(leader:barrier(PATIENCE))
    for key, code in pairs(codes) do
      if code ~= "unknown" then
        assert.is_nil(leader:map("m"):get(key), key .. " was done, but its caller was told " .. code)
      end
    end
  end)
end)

describe("five processes, cut into two and three,", function()
  local SIDE = { 1, 1, 2, 2, 2 }
  local SCRIPT = [[
    local holt = require "holt"
    node = holt.node { cluster = { name = "five", members = 5, ]] .. timers.ELECTION .. [[ } }
  ]]

  it("acknowledge writes on the side of the majority only, and agree once healed #slow", function()
    local list = test.up { script = test.write("node.lua", SCRIPT), nodes = topology.mesh { "n1", "n2", "n3", "n4", "n5" } }
    assert.is_true(list[3]:eval("return node:is_leader() and true or node:transfer('n1', { timeout = 60 })"))
    assert.is_true(list[5]:eval("return node:map('m'):set('k', 'before', { timeout = 60 })"))
    for i = 1, 2 do
      list[i]:cut({ list[3], list[4], list[5] })
    end
    for i = 1, 5 do -- all at once
      list[i]:eval(([[
        require("holt").go(function()
          local ok, err = node:map("m"):set("k%d", true, { timeout = %d })
          result = { ok or false, err and err.code or "" }
        end)]]):format(i, SIDE[i] == 1 and 1 or 60))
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
      list[i]:wait_for("not node:status().cluster.quorum")
      assert.equal("no_quorum",
        list[i]:eval("return select(2, node:map('m'):get('k', { linearizable = true, timeout = 0.1, try = true })).code"))
      assert.equal("no_quorum", list[i]:eval("return select(2, node:map('m'):set('late', 1, { timeout = 0.1 })).code"))
    end
    assert.is_true(list[4]:eval("return node:map('m'):set('k', 'after', { timeout = 60 })"))
    list:heal()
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
  end)
end)
