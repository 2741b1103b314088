-- The right `produce`, in a token and in the certificate of a client.
local api = require("holt.api")
local holt = require("holt")
local test = require("holt.test")
local tokens = require("holt.api.tokens")

local SECRET = ("p"):rep(16)
local RULES = { "use shop", "produce mail", "produce stock", "produce workflow.order.>", "produce workflow.unused.>" }

local HUB = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", members = 1 } }
  assert(node:ready(60))
  mail = node:queue("mail", { keep = 600, codec = "json" })
  mail:work(function(letter) return "sent " .. letter end)
  assert(mail:put("private", { id = "later", delay = 600 }))
  assert(node:map("stock"):set("apple", 1))
  order = node:workflow("order", function(w, item)
    local _, amount = w:wait("paid")
    return item .. " for " .. amount
  end)
  assert(order:start("open", "desk"))
  web = node:http { listen = "127.0.0.1:0", api_tokens = arg[1] }
]]
local CLIENT = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", client = true } }
  assert(node:ready(60))
  mail = node:queue("mail", { codec = "json" })
  order = node:workflow("order")
]]

local function run(...)
  local program = test.holt(...)
  return program:wait(), program:output()
end

local function keys(verb, name, rules)
  local words = { "keys", verb, "--dir", test.folder() .. "/keys", name }
  for _, rule in ipairs(rules or {}) do
    table.move({ "--allow", rule }, 1, 2, #words + 1, words)
  end
  local program = test.holt(words)
  assert.equal(0, program:wait(), program:output())
  return "--keys=" .. program:output("stdout")
end

local function start_hub()
  keys("init")
  local file = test.write("tokens", ("web %s allow %s"):format(SECRET, table.concat(RULES, "; allow ")))
  local hub = test.start { name = "hub", script = HUB, args = { file }, flags = { keys("issue", "hub") } }
  hub:wait_for("web ~= nil")
  return hub
end

local function start_client(hub)
  local flags = { "--connect", hub:address(), keys("issue", "web", RULES) }
  local client = test.start { name = "web", script = CLIENT, listen = false, flags = flags }
  client:wait_for("order ~= nil")
  return client
end

describe("the right produce", function()
  it("is enough for a client with a dashboard, whose member logs no refusal", function()
    local hub = start_hub()
    local flags = { "--connect", hub:address(), keys("issue", "web", RULES), "--http", "127.0.0.1:0" }
    local client = test.start { name = "web", script = CLIENT .. "node:serve('marker', print)", listen = false, flags = flags }
    hub:wait_output("may not serve 'marker'")
    client:wait_for("order ~= nil and node:flush()")
    assert.not_matches("inspect", hub:output())
  end)

  it("is enough for the warning about a deleted option, whose check causes no refusal", function()
    local hub = start_hub()
    hub:eval([[
      local values = require("holt.jobs.option_values")
      local step = values.declaration(values.of { attempts = 7 }, "web")[1]
      assert(require("holt.objects.object").submit(node, holt.now() + 60, false, { mail[1] }, {}, { 1, step.op, false, false, step.args }))
    ]])
    local flags = { "--connect", hub:address(), keys("issue", "web", RULES) }
    local script = CLIENT:gsub("mail = ", "node:queue('forbidden') mail = ")
    local client = test.start { name = "web", script = script, listen = false, flags = flags }
    client:wait_output("`holt queue options mail %-%-attempts none`")
    assert.not_matches("may not", hub:output() .. client:output())
  end)

  it("lets a client wait for room in a bounded queue", function()
    local hub = start_hub()
    local client = start_client(hub)
    hub:eval("assert(mail:configure { max_jobs = 1 })")
    client:eval("holt.go(function() is_put = mail:put('hello', { wait = 60 }) end)")
    hub:wait_for("mail:counts().refusals == 1")
    assert.is_false((client:eval("mail:put('hello', { id = 'later', wait = 0 })")))
    hub:eval("assert(mail:cancel('later'))")
    client:wait_for("is_put")
  end)

  it("lets a client send the puts that wait together", function()
    local hub = start_hub()
    local client = start_client(hub)
    assert.is_true(client:eval([[
      local puts = {}
      for i = 1, 20 do
        puts[i] = function() assert(mail:put("hello", { wait = 60, id = "letter " .. i, key = "k", tenant = "t" })) end
      end
      return holt.all(puts) ~= nil]]))
    assert.not_matches("may not", hub:output() .. client:output())
  end)

  it("follows from write, and falls with read or write", function()
    for _, row in ipairs({
      { true, "produce", "allow write mail" },
      { false, "produce", "allow read mail" },
      { false, "read", "allow produce mail" },
      { false, "write", "allow produce mail" },
      { false, "produce", "deny write mail" },
      { false, "produce", "deny read mail" },
      { false, "produce", "allow produce >; deny produce mail" },
      { false, "write", "deny produce mail" },
      { true, "read", "deny produce mail" },
      { true, "produce", "deny lock mail; deny emit mail" },
    }) do
      local _, token = next(assert(tokens.parse(("web %s %s"):format(SECRET, row[3]))))
      assert.equal(row[1], tokens.allows(token, row[2], "mail"), row[2] .. " with " .. row[3])
    end
  end)

  it("opens these operations and no others", function()
    local open = {}
    for _, operation in ipairs(api.list) do
      if operation.is_for_producers then
        open[#open + 1] = operation.name
      end
    end
    assert.same({ "job_put", "job_result", "job_results", "object_push", "workflow_result", "workflow_signal",
      "workflow_start" }, open)
  end)

  it("lets a token add work and read results, but not steer or list #slow", function()
    local address = start_hub():eval("web.address")
    local function send(method, path, body)
      local headers = { Authorization = "Bearer " .. SECRET, ["Idempotency-Key"] = holt.uuid.v4() }
      local url = ("http://%s/v1/%s"):format(address, path)
      local answer = assert(holt.http.request(url, { method = method, body = body, headers = headers }))
      return holt.json.decode(answer.body), answer.status
    end
    assert.same({ "a" }, send("POST", "queues/mail/jobs", '{"jobs":[{"body":"hello","id":"a"}]}').ids)
    assert.equal("sent hello", send("POST", "queues/mail/results", '{"ids":["a"],"wait":20}').results[1].result)
    assert.is_true(send("POST", "workflows/order/runs", '{"run":"o","input":"lamp"}').is_new)
    assert.is_nil(send("GET", "workflows/order/result?run=open").input)
    assert.is_true(send("POST", "workflows/order/signal", '{"run":"o","signal":"paid","value":9}').is_open)
    assert.equal("lamp for 9", send("GET", "workflows/order/result?run=o&wait=20").result)
    for _, request in ipairs({
      { "POST", "queues/mail/reserve", "{}" },
      { "POST", "queues/mail/pause", "{}" },
      { "POST", "queues/mail/cancel", '{"job":"later"}' },
      { "PATCH", "queues/mail/options", '{"options":{"rate":1}}' },
      { "GET", "queues/mail/jobs" },
      { "GET", "maps/stock/entries/apple" },
      { "GET", "workflows/order/run?run=open" },
      { "POST", "workflows/order/cancel", '{"run":"open","force":true}' },
      { "POST", "queues/other/jobs", '{"jobs":[{"body":1}]}' },
      { "POST", "queues/workflow.order.replies/jobs", '{"jobs":[{"body":1}]}' },
    }) do
      assert.equal(403, select(2, send(table.unpack(request))), request[2])
    end
  end)

  it("lets a client add work and read results, without a refusal in any log", function()
    local hub = start_hub()
    local client = start_client(hub)
    assert.is_true((client:eval([[mail:put("hello", { id = "a", key = "k", tenant = "t" })]])))
    assert.is_true((client:eval([[mail:push("pushed") and node:txn(function(t) t:put(mail, "two", { id = "b" }) end)]])))
    assert.same({ true, "sent two" }, client:eval([[{ mail:result("b", { wait = 20 }) }]]))
    assert.equal(600, client:eval("mail:options().keep"))
    assert.same({ true, false }, client:eval([[{ order:start("o", "lamp", { timeout = 20 }), (order:start("o", "chair")) }]]))
    assert.is_true((client:eval([[order:signal("o", "paid", 9)]])))
    assert.same({ true, "lamp for 9" }, client:eval([[{ order:result("o", { wait = 20 }) }]]))
    assert.is_false((client:eval([[order:signal("o", "paid", 9)]])))
    assert.equal("not_found", client:eval([[select(2, order:result("absent")).code]]))
    assert.equal("not_found", client:eval([[select(2, node:workflow("unused"):signal("absent", "paid")).code]]))
    assert.not_matches("may not", hub:output() .. client:output())
  end)

  it("passes key_seed on from a client, a token and the shell #slow", function()
    local hub = start_hub()
    hub:eval([[keyed = node:workflow("unused", function(w) return w:step("pay", function(step) return step.key end) end)]])
    hub:eval([[assert(keyed:start("member", nil, { key_seed = "17" }))]])
    start_client(hub):eval([[assert(node:workflow("unused"):start("client", nil, { key_seed = "17" }))]])
    local request = { method = "POST", body = '{"run":"token","key_seed":"17"}', headers = { Authorization = "Bearer " .. SECRET } }
    assert(holt.http.request(("http://%s/v1/workflows/unused/runs"):format(hub:eval("web.address")), request))
    local rights = keys("issue", "shell", RULES)
    assert.equal(0, (run("workflow", "start", "unused", "shell", "--key-seed", "17", "--connect", hub:address(), rights)))
    local function key_of(id)
      return hub:eval(("local is_done, key = keyed:result(%q, { wait = 20 }) return assert(is_done, key) and key"):format(id))
    end
    local key = key_of("member")
    assert.same({ key, key, key }, { key_of("client"), key_of("token"), key_of("shell") })
  end)

  it("denies a client all else #slow", function()
    local client = start_client(start_hub())
    for _, call in ipairs({
      "mail:peek { try = true }", "mail:counts { try = true }", "mail:export { try = true }", "mail:get('later', { try = true })",
      "mail:reserve()", "mail:pop()", "mail:pause()", "mail:clear()", "mail:destroy()",
      "mail:cancel('later')", "mail:promote('later')", "mail:configure { rate = 1 }",
      "mail:put('x', { reply = 'other' })", "node:txn(function(t) t:put(mail, 'x') t:promote(mail, 'later') end)",
      "node:map('stock'):get('apple', { try = true })", "node:map('stock'):set('apple', 2)",
      "order:get('open', { try = true })", "order:cancel('open')", "order:cancel('open', { force = true })", "order:retry()",
      "node:queue('workflow.order.replies'):put(1)", "node:workflow('other'):start('o')", "node:workflow('other'):signal('o', 'paid')",
    }) do
      assert.equal("denied", client:eval(("local _, err = %s return err and err.code"):format(call)), call)
    end
  end)

  it("sends a client's signal once, although the client repeats the request to learn its outcome #slow", function()
    local hub = start_hub()
    local client = start_client(hub)
    hub:pause()
    assert.equal("unknown", client:eval([[_, err = order:signal("open", "note", 1, { timeout = 0.1 }) return err.code]]))
    hub:resume()
    assert.same({ true, true }, client:eval("{ err:outcome(20), (err:outcome(20)) }"))
    assert.equal(1, hub:eval([[#order:get("open").inbox]]))
  end)

  it("denies a signal with an Idempotency-Key at a client's API, which cannot record the key #slow", function()
    local hub = start_hub()
    local address = start_client(hub):eval([[node:http({ listen = "127.0.0.1:0", api = true }).address]])
    local request = { method = "POST", body = '{"run":"open","signal":"note"}', headers = { ["Idempotency-Key"] = "once" } }
    assert.equal(403, assert(holt.http.request(("http://%s/v1/workflows/order/signal"):format(address), request)).status)
    assert.equal(0, hub:eval([[#order:get("open").inbox]]))
  end)

  it("holds for the verbs of the shell #slow", function()
    local link = { "--connect", start_hub():address(), keys("issue", "web", RULES) }
    for _, row in ipairs({
      { 0, "", "push mail hello" },
      { 0, "sent hello", "queue result mail 1 --wait 20" },
      { 0, "", "workflow start order o lamp" },
      { 0, "", "workflow signal order o paid 9" },
      { 0, "lamp for 9", "workflow result order o --wait 20" },
      { 1, "--allow 'produce workflow.other.>'", "workflow start other o" },
      { 1, "--allow 'produce workflow.other.>'", "workflow signal other o paid" },
      { 1, "[denied]", "queue purge mail" },
      { 1, "[denied]", "export mail" },
      { 1, "[denied]", "workflow cancel order open" },
    }) do
      local words = {}
      for word in row[3]:gmatch("%S+") do
        words[#words + 1] = word
      end
      local code, said = run(table.move(link, 1, #link, #words + 1, words))
      assert.equal(row[1], code, row[3] .. ": " .. said)
      assert.matches(row[2], said, 1, true)
    end
  end)
end)

describe("a worker that may not write the dead letter queue", function()
  it("acknowledges its job with a warning, if it returns nothing after a failed transaction", function()
    local hub = start_hub()
    local flags = { "--connect", hub:address(), keys("issue", "web", { "use shop", "write seats", table.unpack(RULES, 2) }) }
    local client = test.start { name = "web", script = CLIENT, listen = false, flags = flags }
    client:wait_for("order ~= nil")
    client:eval([[node:queue("seats"):work(function() node:txn(function(t) t:abort("sold out") end) end)]])
    hub:eval([[seats = node:queue("seats", { keep = 600 }) assert(seats:put(1, { id = "j" }))]])
    assert.is_true(hub:eval("(seats:result('j', { wait = 20 }))"))
    client:wait_output("a job is acknowledged although")
  end)
end)
