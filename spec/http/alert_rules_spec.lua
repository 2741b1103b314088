-- The catalog of metrics, alerts and rules; and how the rules and the dashboard show an outbox.
-- Tags: http
local browser = require("spec.helper.browser")
local catalog = require("holt.monitor.catalog")
local files = require("spec.helper.files")
local holt = require("holt")
local json = require("holt.json")
local keys = require("spec.helper.keys")
local lists = require("holt.util.lists")
local monitoring = require("scripts.manual.monitoring")
local test = require("holt.test")
local webs = require("spec.helper.web")

local PROMTOOL = "build/tools/promtool"
local MARKUP = '<img src=x onerror="document.title=1">'

-- `relay` does to the cluster what a relay does, and gives this node an outbox with that status.
local SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = arg[1] == "client" and { client = true } or { members = tonumber(arg[1]) } }
  local states = require("holt.outbox.state")
  function relay(status, stored)
    lock = lock or assert(node:lock(states.lock_name("main")))
    stored = stored or {}
    stored.fence, stored.position, stored.feeds = lock.fence, 41, stored.feeds or {}
    assert(states.map(node):set(states.key("main"), stored))
    for field, value in pairs { name = "main", is_relaying = true, relayed = 41, lag = 0, waiting = 0, failed = 0, blocked = 0 } do
      status[field] = status[field] or value
    end
    node.outboxes = { { status = function() return require("holt.util.tables").merged(status) end } }
  end
  function leave()
    node.outboxes = nil
    lock:close()
  end
]]

local function start_with_port(options, ...)
  local address = "127.0.0.1:" .. test.free_port()
  options.flags = { "--http", address, ... }
  local node = test.start(options)
  node.url = "http://" .. address
  return node
end

local function start(name, role, connect, ...)
  local options = { name = name, script = SCRIPT, args = { role }, connect = connect }
  if role == "client" then
    options.listen = false
  end
  return start_with_port(options, ...)
end

local function ready(...)
  for _, node in ipairs({ ... }) do
    node:wait_for("node:ready(600) and node:barrier(600)")
  end
end

local function scrape(node)
  return webs.request(node.url .. "/metrics").body
end

-- Have Prometheus read the present metrics of these nodes for 20 minutes, and expect exactly these rules to fire.
-- Counters rise to their values in the last minute.
local function expect_firing(nodes, names)
  local series, samples = {}, json.array()
  for _, node in ipairs(nodes) do
    for name, labels, value in ("\n" .. scrape(node)):gmatch("\n(holt_[%w_]+){?([^\n]-)}? ([^ \n]+)%f[\n]") do
      local all = ('%s{job="holt",instance="%s",%s}'):format(name, node.name, labels)
      local last = value:gsub("^%+", "")
      local earlier = name:find("_total$") and "0" or last
      table.insert(series, { series = all, values = (earlier .. " "):rep(20) .. last })
    end
  end
  for i, name in ipairs(names) do
    samples[i] = { labels = ('{alertname="%s"}'):format(name), value = 1 }
  end
  local check = { expr = 'group by (alertname) (ALERTS{alertstate="firing"})', eval_time = "20m", exp_samples = samples }
  local rules = holt.file.read("scripts/packaging/alerts.yml")
  local file = { rule_files = { test.write("rules.yml", rules) }, tests = { { interval = "1m", input_series = series,
    promql_expr_test = { check } } } }
  local result = holt.process.run({ PROMTOOL, "test", "rules", test.write("test.json", json.encode(file)) })
  assert.matches("SUCCESS", result.stdout .. result.stderr)
end

describe("the catalog of monitoring", function()
  after_each(webs.close_all)

  -- The problems that the reference has while `part[key]` is `value`.
  local function problems_with(part, key, value)
    local former = part[key]
    part[key] = value
    local problems = monitoring.problems()
    part[key] = former
    return table.concat(problems, "\n")
  end

  it("has a rule for each alert, and a metric for each rule", function()
    assert.same({}, monitoring.problems())
    assert.matches("alert outbox_lag has no entry", problems_with(catalog.ALERTS, "outbox_lag", nil))
    assert.matches("alert flood has no rule", problems_with(catalog.ALERTS, "flood", { when = "It rains." }))
    assert.matches("rule HoltFlood, which does not exist", problems_with(catalog.ALERTS, "flood", { rules = "HoltFlood" }))
    local flood = monitoring.problems(lists.joined(monitoring.rules(), { { name = "HoltFlood", expr = "holt_rain > 0" } }))
    assert.matches("HoltFlood has no severity.*HoltFlood has no summary.*metric holt_rain, which does not", table.concat(flood, "\n"))
    assert.matches("topic of holt_rain", problems_with(catalog.METRICS, "rain", { topic = "Weather", { "rain", 1, "Rain." } }))
  end)

  it("has summaries that quote only labels which the series of their rules keep", function()
    local metrics = monitoring.metrics()
    for _, rule in ipairs(monitoring.rules()) do
      local metric = metrics[rule.expr:match("holt_[%l_]+")]
      local labels = lists.joined(metric and metric.labels or {}, { not rule.expr:find("without") and "instance" or nil })
      for label in rule.summary:gmatch("%$labels%.([%l_]+)") do
        assert.is_truthy(lists.find(labels, label), rule.name .. " quotes " .. label)
      end
    end
  end)

  it("has each metric of a member and of a client, with its labels", function()
    local m = start("m", "1", nil, "--data", test.folder() .. "/m")
    local c = start("c", "client", { m }, "--data", test.folder() .. "/c")
    ready(m, c)
    c:eval("relay { oldest_waiting = 1 } prices = node:map('prices', { offline = true })")
    m:eval([[
      log = node:journal("sales")
      node:queue("mail", { attempts = 1 }):work(function() return nil, "away" end)
      local flow = node:workflow("flow", function(w) w:step("one", function() end) end)
      assert(node:queue("mail"):put(1) and flow:start("r") and flow:result("r", { wait = 600 }))
      require("holt.connector.stats").of("redis", "cache")]])
    m:wait_for("node:queue('mail'):counts().dead == 1")
    local known, text = monitoring.metrics(), scrape(m) .. scrape(c)
    for name, labels in text:gmatch("\n(holt_[%w_]+)([^\n]*)") do
      local entry = assert(known[name] or known[name:gsub("_%l+$", "")], name)
      local found = {}
      for label in labels:gsub(',?le="[^"]*"', ""):gmatch('[{,]([%l_]+)="') do
        table.insert(found, label)
      end
      assert.same(entry.labels, found, name)
    end
    for _, rule in ipairs(monitoring.rules()) do
      for name in rule.expr:gmatch("holt_[%l_]+") do
        local is_here = name:find("^holt_outbox_") or name:find("^holt_copy_") or name:find("^holt_client_")
        assert.is_truthy(not is_here or text:find("\n" .. name .. "[ {]"), name)
      end
    end
  end)
end)

describe("the rules for Prometheus #tool", function()
  after_each(webs.close_all)

  it("are silent for a healthy cluster with a client, an outbox and a journal", function()
    local a = start("a", "3", nil, "--data", test.folder() .. "/a")
    local b = start("b", "3", { a }, "--data", test.folder() .. "/b")
    local c = start("c", "3", { a, b }, "--data", test.folder() .. "/c")
    local d = start("d", "client", { a, b, c }, "--data", test.folder() .. "/d")
    ready(a, b, c, d)
    for _, member in ipairs({ a, b, c }) do
      member:wait_links(2)
    end
    a:eval("log = node:journal('sales')")
    d:eval("relay { waiting = 1, oldest_waiting = 5, lag = 0.5 } prices = node:map('prices', { offline = true })")
    d:wait_for("node:status().copies[1].is_current")
    expect_firing({ a, b, c, d }, {})
  end)

  it("fire for an outbox that lags, has failed or waiting rows, has stopped, or has no relay", function()
    local m = start("m", "1")
    local c = start("c", "client", { m })
    ready(m, c)
    c:eval("relay { lag = 61 }")
    expect_firing({ m, c }, { "HoltOutboxLags" })
    c:eval("relay { failed = 1, waiting = 1, oldest_waiting = 901 }")
    expect_firing({ m, c }, { "HoltOutboxRowsFailed", "HoltOutboxRowWaits" })
    c:eval("relay({ problem = 'no table' }, { problem = 'no table' })")
    expect_firing({ c }, { "HoltOutboxStopped" })
    expect_firing({ m }, { "HoltOutboxStopped" }) -- The relay may have no port.
    c:eval("relay {}")
    expect_firing({ m, c }, {})
    c:eval("leave()")
    m:wait_for("node:status().outboxes")
    expect_firing({ m, c }, { "HoltOutboxStopped" })
  end)

  it("fire for a client whose offline copy has stopped, and that loses its member #slow", function()
    local m = start("m", "1")
    local c = start("c", "client", { m }, "--data", test.folder() .. "/c")
    ready(m, c)
    m:eval("assert(node:counter('prices'):add(1))")
    c:eval("prices = node:map('prices', { offline = true })")
    c:wait_for("node:status().copies[1].problem")
    expect_firing({ c }, { "HoltCopyStopped", "HoltCopyIsStale" })
    m:kill()
    c:wait_for("not node:status().cluster.via")
    expect_firing({ c }, { "HoltCopyStopped", "HoltCopyIsStale", "HoltClientUnserved", "HoltNoQuorum" })
  end)

  it("fire for a member that refuses writes, and whose state then outgrows its own setting #slow", function()
    local script = 'node = require("holt").node { cluster = { members = 1, max_state_bytes = 1 << 20 } }'
    local m = start_with_port({ name = "m", script = script })
    local fill = "for key = 1, 30 do node:map('large'):set(key, ('x'):rep(60000)) end"
    ready(m)
    m:eval(fill)
    expect_firing({ m }, { "HoltWritesRefused", "HoltStateNearQuota" })
    m:eval("assert(node:set_quota(8 << 20)) " .. fill)
    expect_firing({ m }, { "HoltWritesRefused", "HoltMemberTooSmall" })
  end)

  it("fire for a receiver that is slow, and then away while its buffer overflows #slow", function()
    local script = 'holt = require("holt") node = holt.node { buffer_max = 5 }'
    local a = start_with_port({ name = "a", script = script })
    local b = test.start({ name = "b", script = script .. " node:on('mail', function() holt.sleep(0.05) end)", connect = { a } })
    b:wait_links(1)
    b:eval("assert(node:flush())")
    a:eval("sender = holt.go(function() for _ = 1, 2000 do node:emit('mail', ('x'):rep(10000)) end end)")
    a:wait_for("node:status().slow[1]")
    expect_firing({ a }, { "HoltSlowReceiver" })
    b:kill()
    a:eval("sender:join()")
    expect_firing({ a }, { "HoltLinkDown", "HoltEventsDropped", "HoltLimitReached" })
  end)

  it("fire for the events of a peer that is forgotten #slow", function()
    local script = 'node = require("holt").node { buffer_timeout = 2 }'
    local a = start_with_port({ name = "a", script = script })
    local b = test.start({ name = "b", script = script .. " node:on('mail', function() end)", connect = { a } })
    b:wait_links(1)
    b:eval("assert(node:flush())")
    b:pause()
    a:eval("for _ = 1, 50 do node:emit('mail') end")
    b:kill()
    a:wait_for("#node:peers() == 0")
    assert.matches("\nholt_events_dropped_total 50\n", scrape(a))
    expect_firing({ a }, { "HoltEventsDropped" })
  end)

  it("fire for a deleted data directory #slow", function()
    local script = 'node = require("holt").node {} log = node:journal("sales")'
    local m = start_with_port({ name = "m", script = script }, "--data", test.folder() .. "/m")
    m:wait_for("log")
    holt.process.run({ "rm", "-r", test.folder() .. "/m" })
    m:wait_for("log:emit('Sold', 'a lamp') and node:status().data_deleted")
    expect_firing({ m }, { "HoltDataDeleted" })
  end)

  it("fire for a damaged journal #slow", function()
    local script = 'node = require("holt").node {} log = node:journal("sales", { codec = "json" })'
    local a = start_with_port({ name = "a", script = script }, "--data", test.folder() .. "/a")
    a:eval("assert(log:emit('Sold', 'a lamp of brass'))")
    a:stop()
    files.alter(test.folder() .. "/a/journal/journal.db", "a lamp of brass")
    a:restart()
    a:eval("log:verify()")
    expect_firing({ a }, { "HoltJournalDamaged" })
  end)

  it("fire for a watch that an error has ended #slow", function()
    test.expect_error("mistake")
    local m = start_with_port({ name = "m", script = [[
      node = require("holt").node { cluster = { members = 1 } }
      node.events:on("error", function() has_raised = true end)
      require("holt").go(function() for _ in node:map("m"):watch() do error("mistake") end end)]] })
    m:wait_for("node:map('m'):set(1, 1) and has_raised")
    expect_firing({ m }, { "HoltHandlerEnded", "HoltHandlersRaise" })
  end)

  it("fire for an HTTPS server whose key file is broken #slow", function()
    local pem = keys.authority():issue("localhost", 60)
    local script = 'require("holt.link.tls").interval = 0.05 require("holt").node {}:http { listen = ":0", tls = %q }'
    local a = start_with_port({ name = "a", script = script:format(pem) })
    files.write(pem, "no key")
    a:wait_output("keeps its former keys")
    expect_firing({ a }, { "HoltSiteKeyFilesBroken" })
  end)
end)

describe("the outboxes on the dashboard", function()
  after_each(webs.close_all)

  -- The relay has a problem, four rows are set aside, and two workflows are held.
  local TROUBLE = ([[
    local states, hold = require("holt.outbox.state"), require("holt.workflow.store.outbox_hold")
    for number, state in ipairs { "waiting", "failed", "blocked", "blocked" } do
      assert(states.map(node):set(states.aside_key("main", number), { state = state }))
    end
    for _, name in ipairs { "billing", "payroll" } do
      assert(require("holt.workflow.store").open(node, name).runs:set(hold.PREFIX .. "main", hold.BEHIND))
    end
    relay({ lag = 75, problem = %q, waiting = 1, failed = 1, blocked = 2 }, { problem = %q, feeds = { "billing", "payroll" } })
  ]]):format(MARKUP, MARKUP)

  it("show a token only the problems and workflows that it may read", function()
    local all, few = ("a"):rep(24), ("b"):rep(24)
    local tokens = test.write("tokens", ("all %s allow read >\nfew %s allow read workflow.billing.>\n"):format(all, few))
    local m = start("m", "1", nil, "--api-tokens", tokens)
    local c = start("c", "client", { m })
    ready(m, c)
    local function state(token)
      return webs.request(m.url .. "/dashboard/state", { headers = { Authorization = "Bearer " .. token } })
    end
    assert.same({}, state(all):json().outboxes)
    c:eval(TROUBLE)
    local shown = test.wait_until(function() return lists.find_by(state(all):json().outboxes, "relay", "c") end)
    assert.same({ 41, 1, 1, 2 }, { shown.position, shown.waiting, shown.failed, shown.blocked })
    assert.same({ MARKUP, { "billing", "payroll" } }, { shown.problem, shown.held })
    assert.same({ "billing" }, state(few):json().outboxes[1].held)
    assert.not_matches("img", state(few).body)
    assert.not_matches("payroll", state(few).body)
  end)

  it("leave the name of their map to a script", function()
    local m = start("m", "1")
    ready(m)
    assert.same({}, webs.request(m.url .. "/dashboard/state"):json().outboxes)
    m:eval("collectgarbage('stop')") -- Whether a script meets a shared handle must not depend on the collector.
    assert.equal(0, test.holt("outbox", "list", "--control=" .. m.control):wait())
    assert.equal(1, test.holt("outbox", "resume", "--control=" .. m.control):wait())
    m:eval("assert(node:barrier()) assert(node:map('holt.outbox'):set(1, 'one'))")
    assert.equal("one", m:eval("node:map('holt.outbox'):get(1)"))
  end)

  it("appear with their relay, figures and problem; users' text stays text #browser", function()
    local m = start("m", "1")
    local c = start("c", "client", { m })
    ready(m, c)
    local page = browser(c.url)
    page:screen(1200, 1100, "light")
    page:wait_text("#verdict", "All is well")
    assert.is_true(page:eval("document.querySelector('#of-outboxes').hidden"))
    assert.equal(0, m:eval("node:status().cluster.objects"))
    c:eval(TROUBLE)
    page:view("queues")
    page:wait_text("#outboxes", "main\tc\t41\t75 s\t1\t1\t2\tbilling, payroll\t<img src=x")
    page:shot("outbox")
    page:screen(360, 1600, "dark")
    assert.equal(360, page:eval("document.documentElement.scrollWidth"))
    page:shot("outbox-phone")
    c:eval("leave()")
    page:wait_text("#outboxes", "main\tnone\t41")
    assert.same({ 0, {} }, { page:eval("document.images.length"), page:send("/se/log", { type = "browser" }) })
  end)
end)
