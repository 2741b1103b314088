-- Commands say so when the rules of a certificate keep them from doing all that they were asked.
-- Tags: sample=2
local test = require("holt.test")

describe("a command at a node with rules", function()
  local dir

  local function holt(...)
    local program = test.holt(...)
    return program:wait(), program:output("stderr"), program:output("stdout")
  end

  local function keys(name)
    return ("--keys=%s/%s.keys"):format(dir, name)
  end

  setup(function()
    dir = test.folder() .. "/keys"
    assert.equal(0, (holt("keys", "init", "--dir", dir)))
    for name, rules in pairs({
      hub = {},
      cron = { "--allow=use shop", "--allow=read stock" },
      auditor = { "--allow=use shop", "--allow=read >" },
      loader = { "--allow=use shop", "--allow=write mail" },
      gauge = { "--allow=emit readings.>" },
    }) do
      assert.equal(0, (holt("keys", "issue", name, "--dir", dir, table.unpack(rules))))
    end
  end)

  local function start_hub()
    local hub = test.start { name = "hub", flags = { keys("hub") }, script = [[
      node = require("holt").node { cluster = { name = "shop", members = 1 } }
      assert(node:map("orders"):set(1, "pear"))
      assert(node:map("stock"):set("tea", 3))
      node:on(">", function() end)
      print("filled")
    ]] }
    hub:wait_output("filled")
    return hub
  end

  it("export says that unreadable objects are left out, unless it may read all or names its objects", function()
    local hub = start_hub()
    local code, said, lines = holt("export", "--connect", hub:address(), keys("cron"))
    assert.equal(1, code)
    assert.matches("may not read are left out; exported: 1%.", said)
    assert.matches("tea", lines)
    local path = test.write("backup.ndjson", "of last night")
    assert.equal(1, (holt("export", "--output", path, "--connect", hub:address(), keys("cron"))))
    assert.equal(lines .. "\n", require("holt.file").read(path))
    assert.same({ 0, "" }, { table.unpack({ holt("export", "stock", "--connect", hub:address(), keys("cron")) }, 1, 2) })
    assert.same({ 0, "" }, { table.unpack({ holt("export", "--connect", hub:address(), keys("auditor")) }, 1, 2) })
    assert.same({ 0, "" }, { table.unpack({ holt("export", "--control", hub.control) }, 1, 2) })
  end)

  it("export says the same at a running client", function()
    local client = test.start { name = "cron", listen = false, connect = { start_hub() }, flags = { keys("cron") },
      script = 'node = require("holt").node { client = true }' }
    local code, said = holt("export", "--control", client.control)
    assert.equal(1, code)
    assert.matches("left out; exported: 1%.", said)
  end)

  it("import at a client needs --replace for a queue with jobs, and no permission but to write it", function()
    local hub = start_hub()
    hub:eval("assert(node:queue('mail'):push('old'))")
    local client = test.start { name = "loader", listen = false, connect = { hub }, flags = { keys("loader") },
      script = 'node = require("holt").node { client = true }' }
    local file = test.write("mail.ndjson", '{"object":"mail","kind":"queue"}\n{"item":"new"}')
    local code, said = holt("import", file, "--control", client.control)
    assert.equal(1, code)
    assert.matches("has 1 job.*%-%-replace", said)
    assert.equal("old", hub:eval("node:queue('mail'):peek()"))
    assert.equal(0, (holt("import", file, "--replace", "--control", client.control)))
    assert.equal("new", hub:eval("node:queue('mail'):peek()"))
  end)

  it("emit fails with denied, and the emit of the test kit does not", function()
    local gauge = test.start { name = "gauge", connect = { start_hub() }, flags = { keys("gauge") } }
    gauge:wait_links(1)
    local code, said = holt("emit", "order.new", "--control", gauge.control)
    assert.equal(1, code)
    assert.matches("[denied]", said, 1, true)
    assert.equal(0, (holt("emit", "readings.heat", "--control", gauge.control)))
    gauge:emit("order.new")
  end)

  it("emit is buffered for a plain peer that is down, and warns", function()
    local hub = test.start { name = "hub", script = 'require("holt").node {}:on(">", function() end)' }
    local gauge = test.start { name = "gauge", connect = { hub }, flags = { keys("gauge"), "--accept-plain" } }
    gauge:wait_links(1)
    hub:kill()
    gauge:wait_for("not node:status().peers[1].up")
    local code, said = holt("emit", "order.new", "--control", gauge.control)
    assert.equal(0, code, said)
    assert.matches("does not allow 'emit order.new'", said)
  end)

  it("the API denies an event as emit does, unless a handler of its node receives it", function()
    local gauge = test.start { name = "gauge", connect = { start_hub() }, flags = { keys("gauge") }, script = [[
      node = require("holt").node {}
      node:on("reset.*", function() was_reset = true end)
    ]] }
    gauge:wait_links(1)
    local address = gauge:eval([[node:http({ listen = "127.0.0.1:0", api = true }).address]])
    local function post(subject)
      return assert(require("holt").http.request(("http://%s/v1/events/%s"):format(address, subject), { method = "POST", body = "{}" }))
    end
    local refusal = post("order.new")
    assert.equal(403, refusal.status)
    assert.matches('"denied"', refusal.body)
    assert.equal(200, post("readings.heat").status)
    assert.equal(200, post("reset.all").status)
    gauge:wait_for("was_reset")
  end)

  it("emit still reaches a handler of the node's own events, and warns", function()
    local gauge = test.start { name = "gauge", connect = { start_hub() }, flags = { keys("gauge") }, script = [[
      node = require("holt").node {}
      node:on("reset", function() was_reset = true end, { own = true })
    ]] }
    gauge:wait_links(1)
    local code, said = holt("emit", "reset", "--control", gauge.control)
    assert.equal(0, code)
    assert.matches("does not allow 'emit reset'", said)
    gauge:wait_for("was_reset")
  end)
end)
