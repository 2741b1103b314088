-- The verbs with --connect, and what the command line and the monitor show of clients.
local holt = require("holt")
local nodes = require("holt.test")
local three = require("spec.helper.three")
local webs = require("spec.helper.web")

local ALONE = [[
  holt = require("holt")
  node = holt.node { cluster = CLUSTER }
  got = {}
  node:on("order.*", function(...) got[#got + 1] = { ... } end)
  node:serve("add", function(list) return list[1] + list[2] end)
  if node.cluster_settings.has_cluster then assert(node:ready(600)) end
  is_ready = true
]]

local function start(cluster, more)
  local given = more or {}
  given.name, given.script = given.name or "m", ALONE:gsub("CLUSTER", cluster or '{ name = "shop", members = 1 }')
  local node = nodes.start(given)
  node:wait_for("is_ready")
  return node
end

local function outcome(program)
  return { program:wait(), program:output("stdout"), program:output("stderr") }
end

local function run(...)
  return outcome(nodes.holt(...))
end

local function fails(code, pattern, found)
  assert.same({ code, "" }, { found[1], found[2] }, found[3])
  assert.matches(pattern, found[3])
end

local function start_client(name, at, more)
  local flags = { "--client", "--connect", at, table.unpack(more or {}) }
  return nodes.start({ name = name, listen = false, flags = flags, script = [[
    holt = require("holt")
    node = holt.node { cluster = { name = "shop", members = 3 } }
    node:on("order.*", function() end, { group = "billing" })
  ]] })
end

local function wait_until_alone(member)
  member:wait_for("(function(c) return c.clients + c.client_sessions == 0 end)(node:status().cluster)")
  member:wait_for("#require('holt.core').node_peers(node) == 0")
end

describe("a verb with --connect", function()
  it("prints and ends as through the control socket, and leaves nothing behind #slow", function()
    local m = start()
    local function far(...)
      return run((...), "--connect", m:address(), select(2, ...))
    end
    assert.same({ 0, "", "" }, far("set", "stock", "apple", '{"count": [3]}'))
    assert.same({ count = { 3 } }, m:eval('node:map("stock"):get("apple")'))
    assert.same({ 0, '{"count":[3]}', "" }, far("get", "stock", "apple"))
    assert.same({ 0, "", "" }, far("push", "mail", "one", "2"))
    assert.same({ 0, "one", "" }, far("pop", "mail"))
    assert.same({ 0, "3", "" }, far("call", "add", "1", "2"))
    assert.same({ 0, "", "" }, far("emit", "order.new", "apple", "3"))
    assert.same({ { "apple", 3 } }, m:eval("got"))
    for _, words in ipairs({ { "get", "stock", "pear" }, { "get", "none" }, { "get", "stock" }, { "push", "stock", "1" }, { "keys" },
      { "queue", "peek", "mail" }, { "queue", "cancel", "mail", "17" }, { "export", "stock" } }) do
      local function with(flag, value)
        return run(table.move({ flag, value }, 1, 2, #words + 1, { table.unpack(words) }))
      end
      assert.same(with("--control", m.control), with("--connect", m:address()))
    end
    assert.equal(7, far("call", "nobody")[1])
    assert.same({ 0, "", "" }, far("destroy", "stock"))
    assert.equal(1, m:eval("#node:objects()"))
    wait_until_alone(m)
  end)

  it("runs many times at once with one file of keys, whose rules hold #slow", function()
    local folder = nodes.folder() .. "/keys"
    for _, words in ipairs({ { "init" }, { "issue", "m" },
      { "issue", "cron", "--deny", "write stock", "--deny", "read stock", "--deny", "emit order.>",
        "--deny", "hear order.*" } }) do
      assert.equal(0, nodes.holt("keys", words[1], "--dir", folder, table.unpack(words, 2)):wait())
    end
    local m, keys = start(nil, { flags = { "--keys", folder .. "/m.keys" } }), folder .. "/cron.keys"
    local waiting = {}
    for i = 1, 4 do
      waiting[i] = nodes.holt("pop", "mail", "--wait", "20", "--connect", m:address(), "--keys", keys)
    end
    m:wait_for("node:status().cluster.clients == 4")
    local env = { HOLT_CONNECT = m:address(), HOLT_KEYS = keys, HOLT_LISTEN = "nonsense", HOLT_SOCKETS = nodes.folder() .. "/none" }
    assert.same({ 0, "", "" }, run({ "push", "mail", "1", "2", "4", "8", env = env }))
    local sum = 0
    for _, program in ipairs(waiting) do
      sum = sum + tonumber(outcome(program)[2])
    end
    assert.equal(15, sum)
    fails(1, "may not write 'stock'.*%[denied%]", run({ "set", "stock", "a", "1", env = env }))
    fails(1, "may not read 'stock'.*%[denied%]", run({ "get", "stock", "a", env = env }))
    fails(1, "emit order.new.*%[denied%]", run({ "emit", "order.new", env = env }))
    fails(1, "hear order.%*.*%[denied%]", run({ "watch", "order.*", env = env }))
    local watch = nodes.holt({ "watch", "order.>", "--limit", "1", env = env }) -- it may hear a part of these
    watch:wait_output("watching")
    m:emit("order.new.big", 1)
    assert.equal("order.new.big from m: 1", outcome(watch)[2])
    fails(1, "%-%-keys", run("get", "stock", "--connect", m:address()))
    fails(2, "cannot read the keys", run("get", "stock", "--connect", m:address(), "--keys", folder .. "/none.keys"))
    fails(1, "is for 'cron'", run("run", nodes.write("other.lua", "require('holt').node {}"), "--keys", keys, "--name", "crony"))
    wait_until_alone(m)
  end)

  it("sends events and requests to a node in no cluster, and says why it cannot link", function()
    local m, nowhere = start("nil"), "127.0.0.1:" .. nodes.free_port()
    local watch = nodes.holt("watch", "note.*", "--limit", "1", "--connect", m:address())
    assert.same({ 0, "3", "" }, run("call", "add", "1", "2", "--connect", nowhere, "--connect", m:address()))
    assert.same({ 0, "", "" }, run("emit", "order.new", "7", "--connect", m:address()))
    assert.same({ { 7 } }, m:eval("got"))
    watch:wait_output("watching")
    m:emit("note.one", 1)
    assert.same({ 0, "note.one from m: 1" }, { table.unpack(outcome(watch), 1, 2) })
    assert.no.matches("takes no clients", m:output())
    fails(1, "takes no clients.*to a member", run("get", "stock", "--connect", m:address()))
    m:wait_output("takes no clients")
    fails(1, "correct the address", run("get", "stock", "--connect", nowhere))
    fails(1, "%-%-channel", run("emit", "a", "--connect", m:address(), "--channel", "other"))
    fails(2, "only one of", run("get", "stock", "--connect", nowhere, "--node", "m"))
    m:wait_for("#node:peers() == 0")
  end)

  it("does not take an event without an acknowledgement for sent", function()
    local m = start("nil")
    m:eval('node:on("halt", function() os.execute("kill -STOP $PPID") end)')
    fails(6, "whether it arrived is unknown", run("emit", "halt", "--connect", m:address(), "--timeout", "3"))
    m:resume()
  end)

  it("does not take a write without an answer for failed", function()
    local m = start()
    m:eval('node.events:once("commit", function() os.execute("kill -STOP $PPID") end)')
    fails(6, "%[unknown%]", run("push", "mail", "1", "--connect", m:address(), "--timeout", "3"))
    m:resume()
  end)

  it("watches on when its member dies, and tells of a lost majority #slow", function()
    local n1, n2, n3 = three.start()
    assert.same({ 0, "", "" }, run("set", "stock", "apple", "1", "--connect", n1:address()))
    fails(1, "same cluster.name", run("get", "stock", "--connect", n1:address(), "--cluster", "other"))
    local watch = nodes.holt("watch", "stock", "--limit", "1", "--connect", n1:address())
    watch:wait_output("watching map")
    n1:kill()
    assert.same({ 0, "", "" }, run("set", "stock", "apple", "2", "--timeout", "600", "--connect", n1:address() .. "," .. n2:address()))
    assert.same({ 0, 'update "apple" = 2 (was 1)' }, { table.unpack(outcome(watch), 1, 2) })
    n3:kill()
    n2:wait_for("not node:status().cluster.quorum")
    fails(3, "no_quorum", run("set", "stock", "apple", "3", "--timeout", "3", "--connect", n2:address()))
    assert.same({ 0, "2", "" }, run("get", "stock", "apple", "--local", "--connect", n2:address()))
  end)
end)

describe("the rules of a certificate", function()
  it("allow some subject of a pattern, or none", function()
    for _, row in ipairs({
      { true, "order.*", "allow order.new" },
      { true, "*.new", "allow order.>", "deny order.old" },
      { true, ">", "allow a.b.c.d" },
      { true, "a.>", "deny a.*", "deny a.*.*" },
      { true, "a.*", "deny a.b" },
      { false, "a.b", "allow a.c" },
      { false, "a.*", "allow a.b.>" },
      { false, "a.>", "deny *.*", "deny a.*.>" },
      { false, "*.b", "allow a.*", "deny a.b" },
    }) do
      local rules = assert(require("holt.core").rules_read(table.concat(row, ";", 3):gsub("(%l+) ", "%1 hear ")))
      assert.equal(row[1], rules:allow_some("hear", row[2]), table.concat(row, " ", 2))
    end
  end)
end)

describe("clients in status and monitor", function()
  local function get(port, path)
    local response = assert(webs.request(("http://127.0.0.1:%d%s"):format(port, path)))
    return response.status, response.body
  end

  it("are counted at a member; a client shows its member, or why it has none #slow", function()
    local ports = { m = nodes.free_port(), c = nodes.free_port() }
    local m = start(nil, { flags = { "--http", ":" .. ports.m } })
    local c = start_client("c1", m:address(), { "--http", ":" .. ports.c })
    start_client("c2", m:address()):wait_for("node:ready(0)")
    c:wait_for("node:ready(0)")
    assert.same({ 0, "", "" }, outcome(c:holt("set", "stock", "apple", "3")))
    assert.same({ 0, "3", "" }, outcome(c:holt("get", "stock", "apple")))
    fails(1, "needs a member", outcome(c:holt("backup", nodes.folder() .. "/backup")))
    fails(1, "needs a member", outcome(c:holt("member", "transfer")))

    assert.same({}, m:status().peers)
    assert.matches("\nclients  2 at this member.*sessions in the cluster: 1", outcome(m:holt("status"))[2])
    assert.matches("\nc1 +127.0.0.1:%d+.*\nc2 ", outcome(m:holt("status", "--clients"))[2])
    local metrics = select(2, get(ports.m, "/metrics"))
    assert.matches("\nholt_cluster_clients 2\n.*\nholt_cluster_client_sessions 1\n", metrics)
    assert.not_matches("c1", metrics)
    assert.same({ m = true }, holt.json.decode(select(2, get(ports.m, "/dashboard/state"))).nodes)

    assert.matches("group    billing: order.%*\ncluster  shop  client of m.*\nmember   m .*serves this client",
      outcome(c:holt("status"))[2])
    assert.matches("\nc1 [^\n]*%(client%)", run("ps", "--sockets", c.control:match("^(.*)/"))[2])
    assert.matches('\nholt_client_served 1\n.*\nholt_client_member_info{member="m"} 1\n', select(2, get(ports.c, "/metrics")))
    local state = holt.json.decode(select(2, get(ports.c, "/dashboard/state")))
    assert.same({ {}, { { name = "billing", patterns = { "order.*" } } }, 200 }, { state.alerts, state.groups, (get(ports.c, "/ready")) })

    m:kill()
    c:wait_for("(node:status().cluster.problem or ''):find('refused')")
    assert.matches("NOT SERVED\nproblem  [^\n]*refused", outcome(c:holt("status"))[2])
    assert.same({ 503, 200 }, { get(ports.c, "/ready"), (get(ports.c, "/health")) })
    local alerts = holt.json.decode(select(2, get(ports.c, "/dashboard/state"))).alerts
    assert.same({ 1, "unserved" }, { #alerts, alerts[1].code })
  end)
end)
