-- Tags: sample=2
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout
local LONG = 1000 -- seconds: who waits for so long hangs

-- Every way to ask for what is there, on objects that `fill` has made elsewhere.
local READS = {
  { "map", "get", "a" },
  { "map", "get_all", { "a" } },
  { "map", "size" },
  { "map", "is_empty" },
  { "map", "export" },
  { "map", "pairs" },
  { "map", "keys" },
  { "map", "values" },
  { "queue", "peek" },
  { "queue", "size" },
  { "queue", "export" },
  { "queue", "pairs" },
  { "record", "get", "a" },
  { "record", "get_all" },
  { "record", "export" },
  { "record", "pairs" },
  { "emitter", "has_subscribers", "fire" },
  { "emitter", "publish", "fire" },
  { "emitter", "notify", "fire" },
  { "emitter", "export" },
}
local LISTENERS = { { "size" }, { "events" }, { "nodes" }, { "get", "fire" }, { "has", "fire" }, { "pairs" } }

local function fill(node)
  assert(node:map("map"):set("a", 1))
  assert(node:queue("queue"):push("a"))
  assert(node:record("record"):set("a", 1))
  assert(node:emitter("emitter"):subscribe("fire", function() end))
end

-- What each read gives, in a task of its own, or the code of its error: returned, or raised by an iterator.
local function read_all(node, timeout)
  local tasks, results = {}, {}
  local function ask(object, name, method, ...)
    local arguments = table.pack(...)
    tasks[#tasks + 1] = holt.go(function()
      local ok, value, err = pcall(object[method], object, table.unpack(arguments, 1, arguments.n))
      results[name .. ":" .. method] = (ok and err or not ok and value or {}).code or value
    end)
  end
  for _, read in ipairs(READS) do
    ask(node[read[1]](node, read[1], { request_timeout = timeout }), table.unpack(read))
  end
  for _, read in ipairs(LISTENERS) do
    ask(node:emitter("emitter").subscriptions, "subscriptions", table.unpack(read))
  end
  ask(node, "node", "objects")
  for _, task in ipairs(tasks) do
    assert(task:join(PATIENCE))
  end
  return results
end

local function each_is(code, results)
  local count = 0
  for name, result in pairs(results) do
    count = count + 1
    assert.same({ name, code }, { name, result })
  end
  assert.equal(#READS + #LISTENERS + 1, count)
end

describe("a node without the state of its cluster", function()
  cluster.guard(before_each, after_each)

  local function lone(name, timeout, connect)
    return cluster.node({
      name = name,
      listen = "state-" .. name,
      connect = connect and "state-" .. connect,
      request_timeout = timeout,
      cluster = { name = "state", members = 2, election_timeout = 0.2, heartbeat = 0.02 },
    })
  end

  it("answers no read with 'nothing there' before it is a member: it says why it cannot know", function()
    local node = lone("alone", 0.1)
    each_is("no_quorum", read_all(node, 0.1))
    assert.matches("in no cluster yet", select(2, node:map("map"):get("a", { try = true })).message, 1, true)
    assert.equal("no_quorum", select(2, node:applied(0.1)).code)
  end)

  it("lets reads wait until it has joined, and answers them with what is there", function()
    fill(cluster.start(2)[2])
    local results = read_all(cluster.join("late", {}), LONG)
    assert.equal(1, results["map:get"])
    assert.same({ a = 1 }, results["map:get_all"])
    assert.equal(1, results["map:size"])
    assert.is_false(results["map:is_empty"])
    assert.equal("a", results["queue:peek"])
    assert.same({ a = 1 }, results["record:get_all"])
    assert.same({ "n2" }, results["emitter:publish"])
    assert.is_true(results["emitter:has_subscribers"])
    assert.is_true(results["subscriptions:has"])
    assert.equal(4, #results["node:objects"])
  end)

  it("says at once that it has left, and reads on when it was taken back", function()
    local nodes = cluster.start(2)
    fill(nodes[1])
    assert.is_true(nodes[2]:leave())
    each_is("no_quorum", read_all(nodes[2], LONG))
    local map = nodes[2]:map("map")
    for _, answer in ipairs({
      { map:get("a", { try = true }) },
      { map:get("a", { linearizable = true, timeout = LONG, try = true }) },
      { map:set("a", 2, { timeout = LONG }) },
    }) do
      assert.is_nil(answer[1])
      assert.matches("this node has left the cluster", answer[2].message, 1, true)
    end
    assert.is_true(nodes[2]:join(nodes[1]:status().listen))
    assert.equal(1, map:get("a"))
  end)
end)

describe("a member that was taken out", function()
  cluster.guard(before_each, after_each)

  local nodes
  local CHANGES = { "insert", "update", "remove", "clear", "resync" }

  it("joins anew, and its listeners hear one resync in place of all that they heard before", function()
    nodes = cluster.start(3)
    local map, emitter = nodes[3]:map("m"), nodes[3]:emitter("e")
    local told = cluster.record(map, CHANGES)
    local subscriptions = cluster.record(emitter.subscriptions, { "added", "removed", "resync" })
    local members = cluster.record(nodes[3].events, { "rejoining", "member_joined", "member_left", "joined" })
    for i = 1, 3 do
      nodes[1]:map("m"):set("k", i)
    end
    nodes[1]:emitter("e"):subscribe("fire", function() end)
    cluster.expect({ "insert k 1", "update k 1 2", "update k 2 3" }, told)
    test.wait_until("the subscription", function()
      return #subscriptions == 1
    end)
    assert.is_true(nodes[1]:remove_member("n3"))
    test.wait_until("that it joins anew", function()
      return #members >= 4
    end)
    assert.equal(3, map:get("k"))
    nodes[1]:map("m"):set("k", "new")
    cluster.expect({ "insert k 1", "update k 1 2", "update k 2 3", "resync nil", "update k 3 new" }, told)
    cluster.expect({ subscriptions[1], "resync nil" }, subscriptions)
    for i, line in ipairs(members) do
      members[i] = line:match("^[%w_]+ ?%w*") -- without the id
    end
    table.sort(members)
    assert.same({ "joined", "member_joined n3", "member_left n3", "rejoining" }, members)
  end)

  it("while it was closed waits in `ready` until it has joined anew, and does what it was asked meanwhile", function()
    local folder = test.folder()
    nodes = cluster.start(3, nil, folder)
    nodes[1]:map("m"):set("k", 1)
    local address = nodes[1]:status().listen[1]
    nodes[3]:close()
    assert.is_true(nodes[1]:remove_member("n3"))
    local again = cluster.node({
      name = "n3",
      listen = "removed-" .. address,
      connect = address,
      data = folder .. "/n3",
      cluster = { name = "spec", members = 3, election_timeout = 0.2, heartbeat = 0.02 },
    })
    local write = holt.go(function()
      return again:map("m"):set("k", 2)
    end)
    assert.is_true(again:ready(PATIENCE))
    assert.same({ true, true, 1 }, { write:join(PATIENCE) })
    assert.equal(2, again:map("m"):get("k"))
  end)
end)

describe("the life of a cluster", function()
  local SCRIPT = [[
    node = require("holt").node { connect = { ADDRESSES },
      cluster = { name = "log", members = 3, election_timeout = 1.2, heartbeat = 0.03 } }
  ]]

  -- Three processes that write to their logs from that level on.
  local function live(level)
    local list, addresses = {}, {}
    for i = 1, 3 do
      list[i] = test.start({
        name = "n" .. i,
        script = SCRIPT:gsub("ADDRESSES", table.concat(addresses, ", ")),
        flags = { "--log-level=" .. level },
      })
      addresses[i] = ("%q"):format(list[i]:address())
    end
    for _, node in ipairs(list) do
      node:eval("assert(node:ready(20))")
    end
    return list
  end

  local function lines(node, text)
    return select(2, node:output("stderr"):gsub(text, ""))
  end

  it("is told in the log at info, each thing once; what a person should mend at warn", function()
    local n1, n2, n3 = table.unpack(live("info"))
    for _, node in ipairs({ n1, n2, n3 }) do
      assert.equal(1, lines(node, "info: " .. node.name .. ": joined the cluster 'log'"), node:output())
      assert.equal(1, lines(node, "info: " .. node.name .. ": the cluster 'log' is led by "), node:output())
    end
    assert.equal(0, n3:stop())
    assert.equal(1, lines(n3, "info: n3: has left the cluster 'log'"), n3:output())
    n1:wait_output("info: n1: the cluster 'log' goes on without n3")
    n2:kill()
    n1:wait_output("warning: n1: the cluster 'log' has lost its majority and takes no writes; not connected: n2")
  end)

  it("withdraws the warning of a lost majority at the usual level #slow", function()
    local n1, n2, n3 = table.unpack(live("warn"))
    n2:pause()
    n3:pause()
    n1:wait_output("warning: n1: [^\n]*majority[^\n]* takes no writes")
    n2:resume()
    n3:resume()
    n1:wait_output("warning: n1: the cluster 'log' has a majority again")
  end)

  it("is quiet at the usual level, from the start until all are closed", function()
    local list = live("warn")
    for _, node in ipairs(list) do
      assert.equal(0, node:stop())
      assert.equal("", node:output("stderr"))
    end
  end)
end)

describe("a member that closes", function()
  cluster.guard(before_each, after_each)

  it("leaves when it lives in memory: the last of three goes on alone", function()
    local nodes = cluster.start(3)
    nodes[1]:map("m"):set("k", 1)
    nodes[2]:emitter("e"):subscribe("fire", function() end)
    for _ = 1, 2 do
      cluster.leader(nodes):close()
    end
    local last = cluster.leader(nodes)
    assert.is_true(last:map("m"):set("k", 2))
    assert.equal(1, #last:members())
    assert.same(last == nodes[2] and { "n2" } or {}, last:emitter("e").subscriptions:nodes())
  end)

  it("takes the subscriptions of its process along: the next one has only its own", function()
    local folder = test.folder()
    local nodes = cluster.start(3, nil, folder)
    local address = nodes[1]:status().listen[1]
    for _, event in ipairs({ "smoke", "fire" }) do
      assert.is_true(nodes[3]:emitter("e"):subscribe(event, function() end))
    end
    nodes[3]:close()
    local again = cluster.node({
      name = "n3",
      listen = "subscribed-" .. address,
      connect = address,
      data = folder .. "/n3",
      cluster = { name = "spec", members = 3, election_timeout = 0.2, heartbeat = 0.02 },
    })
    assert.is_true(again:emitter("e"):subscribe("smoke", function() end))
    local from = nodes[1]:emitter("e")
    test.wait_until("that nobody listens to 'fire'", function()
      return from:has_subscribers("fire") == false
    end)
    assert.same({ { "n3" }, {} }, { from:publish("smoke") })
    again:emitter("e"):close() -- the handle: nothing here listens any more
    test.wait_until("that nobody listens to 'smoke'", function()
      return from:has_subscribers("smoke") == false
    end)
  end)
end)
