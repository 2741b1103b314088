-- Tags: http
local browser = require("spec.helper.browser")
local holt = require("holt")
local keys = require("spec.helper.keys")
local nodes = require("holt.test")
local webs = require("spec.helper.web")

local PROMTOOL = "build/tools/promtool" -- scripts/setup --test puts it there
local MARKUP = '<img src=x onerror="document.title=1">'

local function start(name, script, connect, ...)
  local address = "127.0.0.1:" .. nodes.free_port()
  local node = nodes.start({ name = name, script = script, connect = connect, flags = { "--http", address, ... } })
  node.url = "http://" .. address
  return node
end

-- A lone member lacks these metrics. The specs of alert rules, watch loops, slow receivers and restored groups have nodes with them.
local ELSEWHERE = {
  "holt_outbox_", "holt_copy_", "holt_client_served", "holt_handler_ended", "holt_slow_receiver_", "holt_workflow_timeouts_held",
}

local function is_elsewhere(name)
  for _, prefix in ipairs(ELSEWHERE) do
    if name:find(prefix, 1, true) then
      return true
    end
  end
  return false
end

describe("/metrics", function()
  after_each(webs.close_all)

  it("passes promtool, with the node's figures and the script's, and has all that the alert rules use #tool", function()
    local a = start("a", [[
      local holt = require("holt")
      node = holt.node { cluster = { members = 1 } }
      log = node:journal("orders")
      local orders, weight = holt.metric("orders", "counter"), holt.metric("weight_grams", "histogram", { buckets = { 1, 2.5 } })
      node:on("order", function(shop, grams)
        orders:add(1, { shop = shop })
        weight:observe(grams)
        node:queue('a"\\\n\xFF'):put(grams)
        holt.metric("last", "gauge", { help = "two\nlines" }):set(grams)
      end)]], nil, "--data", nodes.folder() .. "/data")
    local b = nodes.start({ name = "b", connect = { a } })
    a:eval("node:ready()")
    b:eval([[node:ready() node:emit("order", 'x"y', 2.5) node:emit("order", 'x"y', 3)]])
    a:wait_for("holt.metric('last', 'gauge'):get() == 3")
    local text = webs.curl(a.url .. "/metrics")
    webs.output({ PROMTOOL, "check", "metrics" }, text)
    for _, line in ipairs({ 'orders_total{shop="x\\"y"} 2', 'weight_grams_bucket{le="2.5"} 1', "weight_grams_sum 5.5", "last 3",
      "holt_event_duration_seconds_count 2", "holt_handler_duration_seconds_count 2", "holt_commit_duration_seconds_count 2",
      'holt_link_up{peer="b"} 1', "holt_cluster_members 1", [[holt_object_size{kind="queue",name="a\"\\\n\\xff"} 2]] }) do
      assert.matches("\n" .. line .. "\n", text, 1, true)
    end
    assert.matches("holt_sync_duration_seconds_count [1-9]", text)
    local rules = holt.file.read("docs/run/operations.md"):match("```yaml\n(groups:.-)```")
      .. holt.file.read("scripts/packaging/alerts.yml"):match("\ngroups:\n(.*)")
    assert.matches("SUCCESS", webs.output({ PROMTOOL, "check", "rules", nodes.write("rules.yml", rules) }))
    a:eval("assert(node:workflow('booking'):start('b-17'))")
    text = webs.curl(a.url .. "/metrics")
    for name in rules:gmatch("holt_[%l_]+") do
      local needs_keys = name:find("certificate") or name:find("key_files")
      local needs_tracing = name:find("^holt_spans_")
      assert.is_truthy(needs_keys or needs_tracing or is_elsewhere(name) or text:find("\n" .. name .. "[ {]"), name)
    end
  end)

  it("stays closed to a proxy on this machine when --insecure is for the links", function()
    local a = start("a", 'require("holt").node {}', nil, "--insecure")
    assert.equal(200, webs.request(a.url .. "/metrics").status)
    assert.equal(403, webs.request(a.url .. "/metrics", { headers = { ["X-Forwarded-For"] = "192.0.2.7" } }).status)
  end)

  it("tells when the certificate of an HTTPS server ends, as the log and the dashboard do", function()
    local tomorrow = os.time() + 24 * 3600
    local pem = keys.authority():issue("localhost", 1)
    local a = start("a", ('require("holt").node {}:http { listen = ":0", tls = %q }'):format(pem))
    nodes.wait_until(function() return a:output():find("certificate of HTTPS at %S+ ends on") end)
    local ends = webs.curl(a.url .. "/metrics"):match("\nholt_http_certificate_expiry_timestamp_seconds%b{} (%d+)")
    assert.near(tomorrow, tonumber(ends), 600)
    assert.matches("\nholt_http_key_files_valid%b{} 1\n", webs.curl(a.url .. "/metrics"))
    assert.equal("site_expiry", webs.request(a.url .. "/dashboard/state"):json().alerts[1].code)
  end)

  it("refuses misuse of a metric at the script's line, and bounds its labels", function()
    local visits = holt.metric("visits", "counter", { max_series = 1 })
    assert.matches("monitor_spec.lua:%d+: .*from 0 on",
      select(2, pcall(function() visits:add(-1) end)))
    assert.error_matches(function() visits:set(1) end, "is a counter, which has add")
    assert.matches("monitor_spec.lua:%d+: labels are",
      select(2, pcall(function() visits:add(1, { ["a b"] = 1 }) end)))
    assert.matches("monitor_spec.lua:%d+: .*belongs to the counter",
      select(2, pcall(function() holt.metric("visits_total", "gauge") end)))
    assert.error_matches(function() holt.metric("a", "gague") end, 'did you mean "gauge"')
    assert(visits:add({ page = 1 }))
    assert.equal("limit", select(2, visits:add({ page = 2 })).code)
  end)

  it("is for this machine, or for the holder of the token; /health and /ready are for all", function()
    local web, node = webs.serve({}, { name = "a", transport = "memory", cluster = { members = 3 } })
    local function status(path, ...)
      return tonumber(webs.curl("-i", web.url .. path, ...):match("%d%d%d"))
    end
    assert.same({ 200, 403, 403, 404 }, { status("/metrics"), status("/status", "-H", "Host: other.example"),
      status("/metrics", "-H", "X-Forwarded-For: 192.0.2.1"), status("/dashboard") })
    assert.equal("a", webs.request(web.url .. "/status"):json().name)
    assert.is_string(webs.request(web.url .. "/ready"):json().reason)
    web:get("/*rest", function() return 418 end)
    assert.same({ 403, 503, 418 }, { status("/metrics"), status("/ready"), status("/dashboard") })
    web = node:http({ listen = ":0", token = "sesame", dashboard = true })
    assert.same({ 401, 401, 200, 200, 200, 503 }, { status("/dashboard/state"), status("/metrics", "-u", "a:wrong"),
      status("/dashboard/state", "-u", "a:sesame"), status("/metrics", "--oauth2-bearer", "sesame"), status("/health"), status("/ready") })
    assert.equal('{"ok":false}', webs.curl(web.url .. "/ready"))
    assert.equal('{"ok":true}', webs.curl(web.url .. "/live"))
  end)

  it("leaves /live to any route or filter of the script that answers it", function()
    local function own() return "scores" end
    for _, path in ipairs({ "/live", "/:page", "/*rest" }) do
      assert.equal("scores", webs.request(webs.serve({}):get(path, own).url .. "/live").body, path)
    end
    assert.equal("scores", webs.request(webs.serve({}):before(own).url .. "/live").body)
  end)
end)

describe("the dashboard", function()
  after_each(webs.close_all)

  it("shows a cluster, users' text as text, and the death of the leader; on a phone and in the dark too #browser", function()
    nodes.expect_error("<img src=x")
    local list = {}
    for i = 1, 3 do
      list[i] = start("n" .. i, [[
        local holt = require("holt")
        node = holt.node { cluster = { name = "shop", members = 3 } }
        node:on("tick", function() end)
        holt.every(0.05, function()
          for _ = 1, 10 do node:emit("tick") end
          node:counter("visits"):add(1)
        end)]], { table.unpack(list) })
    end
    list[1]:eval(("node:ready() node:map(%q):set(%q, { %q }) node:queue('mail'):put('hello')"):format(MARKUP, MARKUP, MARKUP))
    local leader = table.remove(list, tonumber(list[1]:eval("node:leader()"):sub(2)))
    local page = browser(list[1].url)
    page:screen(1200, 900, "light")
    page:wait_text("#members", "\tleader\t")
    page:wait_text("#members", "this node\t%d")
    page:wait_text("#charts", "Received%s+[1-9].*Committed%s+[1-9]")
    assert.equal(3, page:eval("document.querySelectorAll('line.good').length"))
    assert.equal(200, webs.request(list[1].url .. "/ready").status)
    page:view("objects")
    page:eval("document.querySelector('[data-kind=queue]').click()")
    page:wait_text("main", "1 ready.*hello")
    page:eval("document.querySelector('[data-kind=map]').click()")
    page:wait_text("#rows", "<img src=x.*<img src=x")
    page:view("overview")
    page:shot("wide")

    leader:kill()
    local killed = holt.now()
    page:wait_text("#members", leader.name .. "\t%a+\tdown")
    if os.getenv("HOLT_SPEC_FIGURES") then
      print(("the killed leader was shown after %.2f s"):format(holt.now() - killed))
    end
    page:wait_text("#alerts", "Member " .. leader.name .. " is down.*A quorum remains, with 2 of 3 voters.*member_down: Start that member")
    assert.not_matches("node:close", page:eval("document.querySelector('#alerts').innerText"))
    assert.not_matches("No link with", page:eval("document.querySelector('#alerts').innerText"))
    page:shot("member-down")
    list[1]:eval(("holt.go(error, %q)"):format(MARKUP))
    page:wait_text("#alerts", "<img src=x")
    page:wait_text("#summary", "leader n")
    assert.equal(3, page:eval("document.querySelectorAll('circle').length"))
    page:screen(360, 1900, "dark")
    assert.same({ 0, 360, "rgb(18, 22, 20)" },
      page:eval("[document.images.length, document.documentElement.scrollWidth, getComputedStyle(document.body).backgroundColor]"))
    assert.same({}, page:send("/se/log", { type = "browser" }))
    page:shot("phone")

    local address = "127.0.0.1:" .. nodes.free_port()
    local client = nodes.start({ name = "c", script = 'node = require("holt").node { cluster = { name = "shop", client = true } }',
      listen = false, connect = list, flags = { "--http", address } })
    client:wait_for("node:ready(600)")
    page:screen(1200, 900, "light")
    page:send("/url", { url = "http://" .. address })
    page:wait_text("#alerts", "Member " .. leader.name .. " is down, or cut off from n%d%. A quorum remains, with 2 of 3 voters")
    page:shot("member-down-at-client")
    leader:restart()
    page:wait_text("#verdict", "All is well")
    leader:kill()
    page:wait_text("#alerts", "Member " .. leader.name .. " is down")
    list[2]:kill()
    page:send("/url", { url = list[1].url })
    page:wait_text("#alerts", "No quorum remains, with 1 of 3 voters")
    page:shot("no-quorum")
    list[1]:kill()
    page:wait_text("#verdict", "does not answer")
  end)
end)

describe("failing jobs", function()
  after_each(webs.close_all)

  it("are in the metrics, in the status and on the dashboard, where they are an alert #browser", function()
    local a = start("a", 'node = require("holt").node { cluster = { members = 1 } }')
    local page = browser(a.url)
    page:screen(1200, 900, "light")
    a:eval("assert(node:ready()) assert(node:queue('idle'):push('x')) assert(node:journal('<b>', { announce = false }):emit('A', ''))")
    page:view("objects")
    page:wait_text("#journals", "<b>\twritable\t2\t1\t0\t0 of 0\t0")
    page:view("queues")
    page:wait_text("#queues", "idle\t1\t0\t0\t0\t0\t0")
    page:wait_text("#verdict", "All is well")
    a:eval(([[
      local letters = node:queue("letters", { backoff = 100, attempts = 2 })
      local function fail(delay) assert(letters:reserve({ wait = 600 }):nack({ error = %q .. " \xff", delay = delay })) end
      assert(letters:put(1)) fail(0) fail()
      for i = 2, 5 do assert(letters:put(i)) end
      fail() fail()
      assert(letters:reserve() and letters:pause())]]):format(MARKUP))
    local text = webs.curl(a.url .. "/metrics")
    webs.output({ PROMTOOL, "check", "metrics" }, text)
    for _, line in ipairs({ 'jobs{queue="letters",state="ready"} 1', 'jobs{queue="letters",state="leased"} 1',
      'jobs{queue="letters",state="delayed"} 2', 'jobs{queue="letters",state="dead"} 1', 'failing_jobs{queue="letters"} 2',
      'failures_total{queue="letters"} 4', 'paused{queue="letters"} 1',
      [[last_error_info{queue="letters",error="<img src=x onerror=\"document.title=1\"> \\xff"} 1]] }) do
      assert.matches("\nholt_queue_" .. line .. "\n", text, 1, true)
    end
    assert.is_true(tonumber(text:match('oldest_job_age_seconds{queue="idle"} (%S+)')) > 0)
    assert.equal(2, webs.request(a.url .. "/status"):json().queues[2].failing)
    page:wait_text("#alerts", "Queue 'letters' has 2 failing jobs; the last error: <img src=x.*has 1 dead letter")
    page:wait_text("#queues", "letters %(paused%)\t1\t1\t2\t0\t2\t1\t%d+ s\t.*\t1 busy, 0 idle\t<img src=x")
    page:view("objects")
    page:wait_text("#objects", "letters\tqueue\t4")
    page:view("queues")
    page:shot("jobs")
    page:screen(360, 1200, "dark")
    assert.same({ 0, 360 }, page:eval("[document.images.length, document.documentElement.scrollWidth]"))
    page:shot("jobs-phone")
    a:eval("assert(node:queue('letters'):clear() and node:queue('letters.dead'):clear())")
    page:wait_text("#verdict", "All is well")
  end)
end)

describe("a single job", function()
  after_each(webs.close_all)

  it("opens on the dashboard with its holder, attempts and result, and users' text stays text #browser", function()
    local a = start("a", [[
      local holt = require("holt")
      node = holt.node { cluster = { members = 1 } }
      assert(node:ready(600))
      mail = node:queue("mail", { keep = 600, backoff = 0, visibility = 600, per_tenant = { workers = 4 } })
      local ticks = node:queue("ticks")
      ticks:work({ workers = 8 }, function() holt.sleep(0.03) end)
      holt.every(0.05, function() ticks:put(1) end)]])
    a:wait_for("mail")
    a:eval(([[
      local text = %q
      assert(mail:put({ to = text }, { id = text, tenant = text }) and mail:reserve():nack { error = text })
      job = assert(mail:reserve { wait = 600, worker = text })
      assert(mail:put("odd", { id = "\xff", delay = 600 }))]]):format(MARKUP))
    local page = browser(a.url)
    page:screen(1200, 1250, "light")
    page:view("queues")
    page:wait_text("#queues", "ticks\t[^\n]*\t[%d.]+\t%d+ m?s\t%d+ m?s\t%d busy, %d idle")
    page:eval("document.querySelector('[data-queue=mail]').click()")
    page:wait_text("#of-queue", "keep 600.*\tleased\t<img src=x.*\tdelayed\t")
    page:eval("document.querySelectorAll('#job-list button')[1].click()")
    page:wait_text("#job", 'state\tdelayed.*body\t"odd"')
    page:eval("document.querySelector('#job-list button').click()")
    page:wait_text("#job", 'state\tleased\nholder\ta/<img src=x.*tenant\t<img.*attempts\t2.*body\t{"to":"<img')
    page:wait_text("#history", "\na\t%d.*\t<img.*\na/<img")
    page:shot("job")
    page:screen(360, 1900, "dark")
    assert.same({ 0, 360 }, page:eval("[document.images.length, document.documentElement.scrollWidth]"))
    page:shot("job-phone")
    a:eval(("assert(job:ack { result = { %q } })"):format(MARKUP))
    page:wait_text("#job", '^state\tdone\nresult\t%["<img src=x')
    page:eval("[document.querySelector('#job-id').value = 'nobody', document.querySelector('#find-job button').click()]")
    page:wait_text("#of-job", "has no job 'nobody'")
    assert.same({ 0, {} }, { page:eval("document.images.length"), page:send("/se/log", { type = "browser" }) })
    webs.output({ PROMTOOL, "check", "metrics" }, webs.curl(a.url .. "/metrics"))
  end)
end)

describe("the live page of the examples", function()
  after_each(webs.close_all)

  it("shows events in a browser #browser", function()
    local address = "127.0.0.1:" .. nodes.free_port()
    local node = nodes.start({ name = "page", file = "examples/live/live.lua", args = { address } })
    local page = browser("http://" .. address)
    page:wait_text("#state", "Live")
    node:emit("sensor.north.temperature", MARKUP)
    page:wait_text("#readings", "north temperature\t<img src=x")
  end)
end)

describe("holt why #slow", function()
  after_each(webs.close_all)

  local function why(node, ...)
    local program = nodes.holt("why", "--control", node.control, ...)
    return program:wait(), program:output("stdout"), program:output("stderr")
  end

  it("tells the life of an event on all nodes, and names those that keep no steps", function()
    nodes.expect_error(": no$")
    local a = nodes.start({ name = "a", flags = { "--trace" }, script = 'node = require("holt").node { codec = "raw" }' })
    local b = nodes.start({ name = "b", flags = { "--trace" }, connect = { a } })
    local c = start("c", [[local holt = require("holt") node = holt.node {}
      node:on("order.*", function() holt.sleep(0.02) id = holt.event().id end)
      node:on("order.>", function() error("no") end)
      node:on(">", function() holt.sleep(600) end)]], { b })
    nodes.start({ name = "d", connect = { c }, script = 'require("holt").node {}:serve("d", tostring)' })
    a:wait_for("node:call('d', '')")
    a:eval("node:emit('order.new', 'x')")
    local id = c:wait_for("id")
    local exit, life, notes = why(a, id)
    assert.equal(0, exit)
    assert.matches("a  emitted order.new\n.*a  forwarded to b\n.*b  received order.new\n.*b  no handler matches\n.*b  forwarded to c\n"
      .. ".*c  received.*c  handled by %S*c.lua:2 in [%d.]+ m?s\n.*c.lua:3 raised an error.*c.lua:4 has not ended$", life)
    assert.not_matches("c.lua:2 has not", life)
    assert.matches("d keeps no steps; start it with %-%-trace", notes)
    assert.matches(id .. " ", select(2, why(b)), 1, true)
    assert.equal("emitted", holt.json.decode((select(2, why(c, id, "--json")))).steps[1].step)
    assert.equal(1, (why(a, id .. "0")))
    assert.matches("is not an event id", (select(3, why(a, "order.new"))))
  end)

  it("follows an event from client to client, wherever it is asked", function()
    local script = nodes.write("shop.lua", 'holt = require "holt" node = holt.node { cluster = { members = 1 }, trace = true }')
    local m = nodes.run(script, { name = "m" })
    local p = nodes.start({ name = "p", flags = { "--trace" }, connect = { m } })
    local from = nodes.run(script, { name = "v", client = true, connect = m })
    local to = nodes.run(script, { name = "w", client = true, connect = m })
    to:eval("node:on('order.*', function() id = holt.event().id end) assert(node:flush())")
    from:eval("assert(node:flush()) node:emit('order.new')")
    local id = to:wait_for("id")
    for _, asked in ipairs({ m, p, from, to }) do
      local exit, life, notes = why(asked, id)
      assert.same({ 0, "" }, { exit, notes })
      assert.matches("v  emitted order.new\n.*m  forwarded to w\n.*w  handled by", life)
    end
  end)
end)
