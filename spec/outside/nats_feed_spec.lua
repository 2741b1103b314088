-- A journal feeds a JetStream stream of a real nats-server. A witness with the text protocol reads the stream.
-- Tags: server nats
local nats = require("spec.helper.nats")
local test = require("holt.test")
local waiting = require("holt.test.waiting")

local JETSTREAM = "jetstream { store_dir: FOLDER }"

local SCRIPT = [[
  holt = require "holt"
  node, told = holt.node { data = %q }, {}
  log = assert(node:journal("orders", { codec = "json" }))
  nats = holt.nats(%q, { timeout = %g })
  nats.events:on("error", function(err) told[#told + 1] = err.code end)
  feed = assert(nats:feed(log, { stream = "ORDERS", subject = "orders.%s" }))
  function write(first, last)
    local writes = {}
    for n = first, last do writes[#writes + 1] = function() assert(log:emit("Order", n)) end end
    assert(holt.all(writes))
  end]]

local function start(server, name)
  local node = test.start { name = name, script = SCRIPT:format(test.folder() .. "/" .. name, server.url, waiting.scaled(2), name) }
  node:wait_for("write ~= nil")
  return node
end

local function configure(server, verb, more)
  local settings = more or {}
  settings.name, settings.subjects = "ORDERS", { "orders.>" }
  assert.is_nil(server:witness():api("STREAM." .. verb .. ".ORDERS", settings).error)
end

local function await_fed(node)
  node:wait_for("feed:status().behind == 0")
end

-- The messages of the stream under this subject.
local function read_stream(server, subject)
  local witness = server:witness():subscribe("reader")
  local made = server:witness():api("CONSUMER.CREATE.ORDERS",
    { stream_name = "ORDERS", config = { deliver_subject = "reader", ack_policy = "none", filter_subject = subject } })
  return witness:await(made.num_pending + made.delivered.consumer_seq)
end

local function assert_holds(server, subject, count)
  local expected, found = {}, {}
  for n = 1, count do
    expected[n] = tostring(n)
  end
  for i, message in ipairs(read_stream(server, subject)) do
    found[i] = message.payload
  end
  assert.same(expected, found)
end

-- Wait until the stream has forgotten the id of this message. The wrong expectation keeps the probe out of the stream.
local function await_forgotten(server, message)
  local prober, id = server:witness(), message.headers:match("Nats%-Msg%-Id: %x+")
  test.wait_until("the stream has forgotten the id", function()
    return prober:request("orders.probe", "", id .. "\r\nNats-Expected-Last-Sequence: 1\r\n").payload:find("wrong last sequence")
  end)
end

after_each(nats.stop_all)

describe("a journal that feeds a stream", function()
  it("leaves nothing in the buffer for a stop to wait for, while the server is away", function()
    local server = nats.start(JETSTREAM)
    configure(server, "CREATE")
    local node = start(server, "away")
    node:eval("write(1, 1)")
    await_fed(node)
    assert.is_true(node:eval("nats:flush()"))
    nats.stop_all()
    node:eval("nats:flush { timeout = 0.1 }")
    node:wait_for("not nats:status().connected")
    node:eval("write(2, 2)")
    node:wait_for("feed:status().problem ~= nil")
    assert.equal(0, node:eval("nats.connection.bytes"))
    assert.equal(0, (node:stop()))
  end)

  it("waits for the stream, and sends each entry with its hash, name and key", function()
    local server = nats.start(JETSTREAM)
    local node = start(server, "a")
    local hash = node:eval("log:emit('Paid', { sum = 3 }, { key = 'order 7\\n' })")
    assert.equal("not_found", node:wait_for("told[1]"))
    node:pause() -- nats-server 2.9 crashes when it is asked for a message of a stream that it is creating
    configure(server, "CREATE")
    node:resume()
    await_fed(node)
    local messages = read_stream(server, "orders.>")
    assert.same({ 1, "orders.a.Paid", '{"sum":3}' }, { #messages, messages[1].subject, messages[1].payload })
    assert.same({ hash, "order%207%0A" }, { messages[1].headers:match("Nats%-Msg%-Id: (%x+)"), messages[1].headers:match("Key: (%S+)") })
    assert.matches("cursor 'nats.ORDERS' is moved by nats:feed",
      node:eval("select(2, pcall(nats.feed, nats, log, { stream = 'ORDERS', subject = 'x' }))"))
  end)

  it("holds each entry once and in order through crashes of both sides and a reload, without the stream's memory of ids", function()
    local server = nats.start(JETSTREAM)
    configure(server, "CREATE", { duplicate_window = 100000000 })
    local node, witness = start(server, "a"), server:witness():subscribe("orders.>")
    node:eval("feed:close() write(1, 1500) feed = nats:feed(log, { stream = 'ORDERS', subject = 'orders.a' })")
    witness:await(300)
    server:kill()
    server:restart()
    witness = server:witness():subscribe("orders.>")
    node:eval("holt.go(write, 1501, 2000):join()")
    witness:await(1)
    node:kill()
    node:restart()
    await_fed(node)
    node:eval("feed:close() log:cursor('nats.ORDERS', 'start')") -- as after a crash that lost the moves of the cursor
    await_forgotten(server, table.remove(read_stream(server, "orders.>")))
    assert.equal(0, (node:holt("reload"):wait()))
    node:eval("write(2001, 2100)")
    assert.equal(0, (node:holt("reload"):wait()))
    node:eval("write(2101, 2200)")
    await_fed(node)
    assert_holds(server, "orders.>", 2200)
  end)

  it("lets no entry pass one that the stream refuses", function()
    local server = nats.start(JETSTREAM)
    configure(server, "CREATE", { max_msg_size = 1000 })
    local node = start(server, "a")
    node:eval([[feed:close() write(1, 50) log:emit('Large', ('x'):rep(1000)) write(51, 100)
      feed = nats:feed(log, { stream = 'ORDERS', subject = function(entry) return 'orders.' .. entry.name end })]])
    assert.matches("exceeds maximum", node:wait_for("feed:status().problem").message)
    assert_holds(server, "orders.>", 50)
    configure(server, "UPDATE")
    await_fed(node)
    assert_holds(server, "orders.Order", 100)
    assert.equal("orders.Large", read_stream(server, "orders.>")[51].subject)
  end)

  it("lets no entry pass one that a full stream refuses", function()
    local server = nats.start(JETSTREAM)
    configure(server, "CREATE", { discard = "new", max_bytes = 50000 })
    local node = start(server, "a")
    node:eval([[feed:close() write(1, 50) log:emit('Large', ('x'):rep(40000)) write(51, 100)
      feed = nats:feed(log, { stream = 'ORDERS', subject = 'orders.a' })]])
    assert.matches("maximum bytes", node:wait_for("feed:status().problem").message)
    assert_holds(server, "orders.>", 50)
    configure(server, "UPDATE")
    await_fed(node)
    assert_holds(server, "orders.a.Order", 100)
    assert.equal("orders.a.Large", read_stream(server, "orders.>")[51].subject)
  end)

  for whose, subject in pairs({ ["its own"] = "orders.Note", ["the feed's"] = "orders.a.Order" }) do
    it("repeats nothing after the duplicate window, behind another publisher with " .. whose .. " subject", function()
      local server = nats.start(JETSTREAM)
      configure(server, "CREATE", { duplicate_window = 100000000 })
      local node, other = start(server, "a"), server:witness()
      node:eval("write(1, 20) log:emit('Paid', 21) write(22, 40)")
      await_fed(node)
      node:eval("feed:close() log:cursor('nats.ORDERS', 'start')") -- as after a crash that lost the moves of the cursor
      for n = 41, 45 do
        other:request(subject, tostring(n))
      end
      await_forgotten(server, read_stream(server, "orders.>")[40])
      node:eval("write(46, 50)")
      assert.equal(0, (node:holt("reload"):wait()))
      await_fed(node)
      assert_holds(server, "orders.>", 50)
    end)
  end

  it("does not search again through messages that it has seen to be another publisher's", function()
    local server = nats.start(JETSTREAM)
    configure(server, "CREATE")
    local other = server:witness()
    for n = 1, 50 do
      other:request("orders.a.Order", tostring(n))
    end
    local node = start(server, "a")
    node:wait_for("feed.settled_seq == 50") -- With an empty journal the feed is never behind, even before it has seen the stream.
    node:eval("feed:close() write(51, 60)")
    local asked = server:witness():subscribe("$JS.API.STREAM.MSG.GET.ORDERS")
    node:eval("feed = nats:feed(log, { stream = 'ORDERS', subject = 'orders.a' })")
    await_fed(node)
    assert.is_true(#asked:sync() < 10)
    assert_holds(server, "orders.>", 60)
  end)

  it("asks for many messages of another publisher at a time", function()
    local server = nats.start()
    local stream = server:witness():subscribe("$JS.API.>")
    local node = start(server, "a")
    node:eval("feed:close() write(1, 1) nats:flush()")
    stream:sync()
    stream.got = {}
    node:eval(("holt.nats(%q, { timeout = 3600 }):feed(log, { stream = 'ORDERS', subject = 'orders' })"):format(server.url))
    local unanswered = {}
    while #unanswered < 10 do
      local request = table.remove(stream:await(1), 1)
      local seq = tonumber(request.payload:match('"seq":(%d+)')) or 1000
      if seq > 900 then
        stream:publish(request.reply, ('{"state":{"last_seq":1000},"message":{"seq":%d}}'):format(seq))
      else
        table.insert(unanswered, seq)
      end
    end
    assert.same({ 900, 891 }, { unanswered[1], unanswered[10] })
  end)

  it("takes no answer without a sequence number as a confirmation", function()
    local server = nats.start()
    local stream = server:witness():subscribe("orders.>"):subscribe("$JS.API.>")
    local node, sent = start(server, "a"), {}
    node:eval("write(1, 2)")
    local answers = { '"seq":0,"duplicate":true', '"duplicate":true', '"seq":1', '"seq":2' }
    while #sent < #answers do
      local request = table.remove(stream:await(1), 1)
      if request.subject:find("^orders") then
        sent[#sent + 1] = request.payload
        stream:publish(request.reply, ('{"stream":"ORDERS",%s}'):format(answers[#sent]))
      else
        stream:publish(request.reply, request.subject:find("INFO") and '{"config":{"num_replicas":3},"state":{"last_seq":0}}'
          or '{"error":{"code":404,"err_code":10037}}')
      end
    end
    await_fed(node)
    assert.same({ { "1", "1", "1", "2" }, { "unknown" } }, { sent, node:eval("told") })
  end)

  it("sends one entry at a time for a user who may not use the API of JetStream", function()
    local server = nats.start(JETSTREAM)
    configure(server, "CREATE")
    server:kill()
    server:restart(JETSTREAM .. [[

      authorization { users: [ { user: feed, password: x, permissions: { publish: "orders.>" } }, { user: admin, password: x } ] }
      no_auth_user: admin]])
    local node = start({ url = server.url:gsub("//", "//feed:x@") }, "a")
    node:eval("write(1, 50)")
    await_fed(node)
    assert_holds(server, "orders.>", 50)
    assert.is_nil(read_stream(server, "orders.>")[50].headers:find("Expected%-Last"))
  end)

  it("tells what option keep drops while it sends", function()
    local server = nats.start(JETSTREAM)
    configure(server, "CREATE")
    local node = start(server, "a")
    node:eval([[feed:close() log = node:journal("short", { codec = "json", keep = { entries = 1000 } }) write(1, 900)
      nats.events:on("error", function(err) text = err.message end)
      feed = nats:feed(log, { stream = 'ORDERS', subject = function()
        is_sending = true
        while not may_go_on do holt.sleep(0.01) end
        return 'orders.short'
      end })]])
    node:wait_for("is_sending")
    node:eval("write(901, 1600)")
    node:wait_for("log:read({ from = 'start' }):next().position > 500")
    node:eval("may_go_on = true")
    await_fed(node)
    assert.same({ "compacted" }, node:eval("told"))
    assert.equal(1600, #read_stream(server, "orders.>") + tonumber(node:eval("text"):match("dropped (%d+) entries")))
  end)

  it("shares the stream with another writer", function()
    local server = nats.start(JETSTREAM)
    configure(server, "CREATE")
    local a, b = start(server, "a"), start(server, "b")
    await_fed(a)
    await_fed(b)
    server:pause()
    a:eval("write(1, 300)")
    b:eval("write(1, 300)")
    server:resume()
    await_fed(a)
    await_fed(b)
    assert_holds(server, "orders.a.>", 300)
    assert_holds(server, "orders.b.>", 300)
  end)
end)
