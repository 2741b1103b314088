-- A journal feeds a stream with three replicas, on three real servers. HOLT_FEED_ENTRIES=100000 is the long run.
-- Tags: server nats
local base64 = require("holt.base64")
local core = require("holt.core")
local json = require("holt.json")
local nats = require("spec.helper.nats")
local test = require("holt.test")
local waiting = require("holt.test.waiting")

local ENTRIES = tonumber(os.getenv("HOLT_FEED_ENTRIES")) or 2000

local SERVER = [[
  server_name: n%d
  jetstream { store_dir: FOLDER }
  cluster { name: c, listen: "127.0.0.1:%d", routes: [ "nats://127.0.0.1:%d", "nats://127.0.0.1:%d", "nats://127.0.0.1:%d" ] }]]

local FEEDER = [[
  holt = require "holt"
  log = assert(holt.node { data = %q }:journal("orders", { codec = "json" }))
  nats = holt.nats(%q, { timeout = %g })
  nats.events:on("error", function() end)
  feed = assert(nats:feed(log, { stream = "ORDERS", subject = "orders" }))
  function write(first, last)
    local writes = {}
    for n = first, last do writes[#writes + 1] = function() assert(log:emit("Order", n)) end end
    assert(holt.all(writes))
  end]]

-- It uses the subject of the feed, and goes on while the feeder is dead.
local OTHER = [[
  holt = require "holt"
  nats = holt.nats %q
  nats.events:on("error", function() end)
  holt.go(function()
    while not is_done do
      nats:request("orders.Order", "other", { timeout = 1 })
      holt.sleep(0.02)
    end
  end)
  holt.node {}]]

-- The servers by name, and their URLs with commas.
local function start_servers()
  local servers, urls, routes = {}, {}, { test.free_port(), test.free_port(), test.free_port() }
  for i, port in ipairs(routes) do
    servers["n" .. i] = nats.start(SERVER:format(i, port, table.unpack(routes)))
    urls[i] = servers["n" .. i].url
  end
  return servers, table.concat(urls, ",")
end

-- Ask the API until it agrees. A cluster that lacks a leader may not answer at all.
local function api(server, path, request)
  local inbox = ("answer.%x"):format(core.random())
  local witness, due = server:witness():subscribe(inbox), 0
  return test.wait_until("JetStream answers " .. path, function()
    if core.now() >= due then
      due = core.now() + 1
      witness:publish("$JS.API." .. path, request and json.encode(request) or "", inbox)
    end
    local message = table.remove(witness:sync())
    local answer = message and message.payload ~= "" and json.decode(message.payload)
    return answer and not answer.error and (not answer.cluster or answer.cluster.leader) and answer
  end)
end

-- A server that has not joined the others yet may miss the creation of a stream.
local function await_cluster(servers)
  for _, server in pairs(servers) do
    api(server, "INFO")
  end
end

local function configure(server, verb, replicas, max_msgs)
  api(server, "STREAM." .. verb .. ".ORDERS", { name = "ORDERS", subjects = { "orders.>" }, num_replicas = replicas, discard = "new",
    max_msgs = max_msgs, duplicate_window = 3000000000 })
end

local function start_feeder(urls)
  local node = test.start { name = "feeder", script = FEEDER:format(test.folder() .. "/feeder", urls, waiting.scaled(0.5)) }
  node:wait_for("write ~= nil")
  return node
end

-- Wait until the feed is at most so far behind. Each step has the kit's time limit, not the whole way.
local function await_behind(node, count)
  local behind = node:eval("feed:status().behind")
  while behind > count do
    behind = math.max(count, behind - 1000)
    node:wait_for("feed:status().behind <= " .. behind)
  end
end

-- Asks the stream's leader. Returns how many messages are another publisher's.
local function assert_holds(server, count)
  local reader, total, found = server:witness(), api(server, "STREAM.INFO.ORDERS").state.last_seq, 0
  for seq = 1, total do
    local payload = base64.decode(reader:api("STREAM.MSG.GET.ORDERS", { seq = seq }).message.data)
    if payload ~= "other" then
      found = found + 1
      assert.equal(tostring(found), payload)
    end
  end
  assert.equal(count, found)
  return total - found
end

after_each(nats.stop_all)

describe("a journal that feeds three replicas", function()
  it("gets each entry there once and in order, through kills of the node and the leader, another publisher and a full stream", function()
    local servers, urls = start_servers()
    await_cluster(servers)
    configure(servers.n1, "CREATE", 3)
    local node, written = start_feeder(urls), 0
    local other = test.start { name = "other", script = OTHER:format(urls) }

    local function kill_node()
      node:kill()
      node:restart()
      node:wait_for("write ~= nil")
    end
    local function change_leader()
      api(servers.n1, "STREAM.LEADER.STEPDOWN.ORDERS")
    end
    local survivor
    local function kill_leader(leader) -- it stays down: after a restart, NATS 2.10 may store its last messages a second time
      survivor = leader == servers.n1 and servers.n2 or servers.n1
      leader:kill()
    end
    local function overflow()
      assert.matches("maximum messages", node:wait_for("feed:status().problem").message)
      kill_node()
      configure(servers.n1, "UPDATE", 3)
    end

    local faults = { kill_node, change_leader, overflow, kill_node, kill_leader }
    for i, fault in ipairs(faults) do
      local last = ENTRIES * i // #faults
      local share = last - written
      local info = api(servers.n1, "STREAM.INFO.ORDERS")
      if fault == overflow then
        configure(servers.n1, "UPDATE", 3, info.state.messages + share * 3 // 4)
      end
      node:eval(("write(%d, %d)"):format(written + 1, last))
      written = last
      await_behind(node, share * 3 // 4)
      if fault == overflow then
        while node:eval("feed:status().problem == nil") do
          node:wait_for(("feed:status().problem or feed:status().behind < %d"):format(node:eval("feed:status().behind") - 1000))
        end
      end
      fault(servers[info.cluster.leader])
      await_behind(node, 0)
    end
    other:eval("is_done = true")
    assert.is_true(assert_holds(survivor, ENTRIES) > 0)
  end)

  it("sends no expectation once the stream has replicas", function()
    local servers, urls = start_servers()
    await_cluster(servers)
    configure(servers.n1, "CREATE", 1)
    local node = start_feeder(urls)
    local function count_expectations(first, last)
      local witness, count = servers.n1:witness():subscribe("orders.>"), 0
      api(servers.n1, "STREAM.INFO.ORDERS")
      node:eval(("write(%d, %d)"):format(first, last))
      await_behind(node, 0)
      for _, message in ipairs(witness:sync()) do
        count = count + (message.headers:find("Nats%-Expected%-Last") and 1 or 0)
      end
      return count
    end
    assert.is_true(count_expectations(1, 100) > 0)
    configure(servers.n1, "UPDATE", 3)
    node:eval("holt.sleep(1)") -- for so long the feed trusts the number of replicas
    assert.equal(0, count_expectations(101, 200))
    assert_holds(servers.n1, 200)
  end)
end)
