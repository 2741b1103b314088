-- The rights that the manual names for workflows: they are enough for a worker, and `produce` and `read` steer nothing.
local holt = require("holt")
local lists = require("holt.util.lists")
local test = require("holt.test")

local HUB = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", members = 1 } }
  assert(node:ready(60))
  mail = node:queue("mail", { attempts = 1 })
  mail:work(function(n) return n > 0 and n or nil, "negative" end)
  flow = node:workflow("flow")
  order = node:workflow("order", { attempts = 1 }, function(w)
    assert(w.id ~= "stuck", "broken")
    w:wait("paid")
  end)
  web = node:http { listen = "127.0.0.1:0", api_tokens = arg[1] }
]]
local CLIENT = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", client = true } }
  is_ready = assert(node:ready(60))
]]

local function keys(verb, name, rules)
  local words = { "keys", verb, "--dir", test.folder() .. "/keys", name }
  for _, rule in ipairs(rules or {}) do
    table.move({ "--allow", rule }, 1, 2, #words + 1, words)
  end
  local program = test.holt(words)
  assert.equal(0, program:wait(), program:output())
  return "--keys=" .. program:output("stdout")
end

local SECRET = ("s"):rep(16)

-- The client's certificate and the hub's token have these rules.
local function start(...)
  local rules = { "use shop", ... }
  keys("init")
  local file = test.write("tokens", ("web %s allow %s"):format(SECRET, table.concat(rules, "; allow ")))
  local hub = test.start { name = "hub", script = HUB, args = { file }, flags = { keys("issue", "hub") } }
  hub:wait_for("web ~= nil")
  local link = { "--connect", hub:address(), keys("issue", "web", rules) }
  local client = test.start { name = "web", script = CLIENT, listen = false, flags = link }
  client:wait_for("is_ready")
  return hub, client, link
end

describe("a client that may not read a workflow's replies", function()
  it("gets a run that waits for a job, and causes no refusal", function()
    local hub, client = start("read workflow.post.runs", "read workflow.post.jobs", "read workflow.post.jobs.dead")
    hub:eval([[post = node:workflow("post", function(w) return w:job("print", node:queue("print"), 1) end) assert(post:start("a"))]])
    hub:wait_for("post:get('a').state == 'waiting'")
    assert.equal("waiting", client:eval("assert(node:barrier()) return assert(node:workflow('post'):get('a')).state"))
    client:stop()
    hub:stop()
    assert.not_matches("replies", hub:output() .. client:output())
  end)
end)

describe("a worker with only the rights that it needs #slow", function()
  local function outcome(hub, client)
    local run = hub:eval("flow:result('r', { wait = 20 }) return flow:get('r')")
    assert.not_matches("may not", hub:output() .. client:output())
    return run
  end

  it("fans out over children and jobs, and removes the letter of a failed job", function()
    local hub, client = start("write workflow.flow.>", "write workflow.child.>", "write mail", "write mail.dead", "write sum")
    client:eval([[
      local mail, sum = node:queue("mail"), node:counter("sum")
      local child = node:workflow("child", function(_, n) return n end)
      local opts = { limit = 2, failures = 1, collect = function(t, item) t:add(sum, item.result or 0) end }
      flow = node:workflow("flow", function(w)
        w:each("children", child, function() return { 1, 2, 3 } end, opts)
        return w:each("jobs", mail, { 10, -1, 20 }, opts).failed
      end)
      assert(flow:start("r"))]])
    assert.equal(1, outcome(hub, client).result)
    assert.equal(36, hub:eval("node:counter('sum'):get()"))
    hub:wait_for("mail:counts().dead == 0")
  end)

  it("undoes with a transaction and a job", function()
    local hub, client = start("write workflow.flow.>", "write mail", "write mail.dead", "write sum")
    client:eval([[
      local mail, sum = node:queue("mail"), node:counter("sum")
      flow = node:workflow("flow", function(w)
        w:undo("refund", function()
          local amount = w:job("ask", mail, 7, { attempts = 2, timeout = 600 })
          return w:txn("pay back", function(t) t:add(sum, amount) end)
        end)
        return nil, "refused"
      end)
      assert(flow:start("r"))]])
    assert.equal("failed", outcome(hub, client).state)
    assert.equal(7, hub:eval("node:counter('sum'):get()"))
  end)

  it("parks a misfit, adopts it, and takes its large signals", function()
    local hub, client = start("write workflow.flow.>")
    client:eval([[
      function deploy(step)
        if flow then flow:close() end
        flow = node:workflow("flow", function(w, input)
          w:step(step, function() end)
          return #input + #select(2, w:wait("a")) + #select(2, w:wait("b"))
        end)
      end
      deploy("charge")
      assert(flow:start("r", ("i"):rep(50000)))]])
    hub:wait_for("flow:get('r').state == 'waiting'")
    client:eval([[deploy("pay") assert(flow:signal("r", "b", ("b"):rep(30000))) assert(flow:signal("r", "a", ("a"):rep(20000)))]])
    hub:wait_for("flow:get('r').state == 'stuck'")
    client:eval([[deploy("charge")]])
    hub:wait_for("flow:get('r').state ~= 'stuck'")
    assert.equal(100000, outcome(hub, client).result)
  end)
end)

-- Each row has the call in Lua, the request, and the words for the shell.
local STEERING = {
  { "pause()", "POST pause {}", "pause order" },
  { "pause { tenant = 't' }", 'POST pause {"tenant":"t"}', "pause order --tenant t" },
  { "resume()", "POST resume {}", "resume order" },
  { "configure { rate = 1 }", 'PATCH options {"options":{"rate":1}}', "options order --rate 1" },
  { "retry()", "POST retry_all {}", "retry order --state stuck" },
  { "retry { tenant = 't' }", 'POST retry_page {"tenant":"t"}', "retry order --tenant t" },
  { "cancel { tenant = 't' }", 'POST cancel_page {"tenant":"t"}', "cancel order --tenant t" },
  { "cancel { state = 'open', force = true }", 'POST cancel_page {"state":"open","force":true}', "cancel order --state open --force" },
}

for _, right in ipairs({ "produce", "read" }) do
  describe(("the right %s for a workflow #slow"):format(right), function()
    it("steers nothing at a client, the API or the shell", function()
      test.expect_error("broken")
      local hub, client, link = start(right .. " workflow.order.>")
      hub:eval("order:start('open', 1, { tenant = 't' }) order:start('stuck', 1, { tenant = 't' })")
      hub:wait_for("order:counts().stuck == 1 and order:counts().waiting == 1")
      local STATE = "{ order:counts(), (order:options()), order.store.runs:page().entries }"
      local before, url = hub:eval(STATE), ("http://%s/v1/workflows/order/"):format(hub:eval("web.address"))
      for _, row in ipairs(STEERING) do
        assert.equal("denied", client:eval(("local _, err = node:workflow('order'):%s return err and err.code"):format(row[1])), row[1])
        local method, path, body = row[2]:match("(%S+) (%S+) (.+)")
        local request = { method = method, body = body, headers = { Authorization = "Bearer " .. SECRET } }
        assert.equal(403, assert(holt.http.request(url .. path, request)).status, row[2])
      end
      client:stop()
      for _, row in ipairs(STEERING) do
        local words = { "workflow" }
        for word in row[3]:gmatch("%S+") do
          words[#words + 1] = word
        end
        local program = test.holt(table.move(link, 1, #link, #words + 1, words))
        assert.equal(1, program:wait(), program:output())
        assert.matches("[denied]", program:output(), 1, true)
      end
      assert.same(before, hub:eval(STATE))
    end)
  end)
end

describe("a purge by a client that may write nothing else of the workflow", function()
  it("leaves its runs stuck", function()
    local hub, client = start("write workflow.order.jobs")
    hub:eval("assert(order:start('r'))")
    hub:wait_for("order:counts().waiting == 1")
    client:eval("assert(node:queue('workflow.order.jobs'):clear())")
    hub:eval("node:queue('workflow.order.replies'):promote('(search after a purge) 1')")
    hub:wait_for("order:counts().stuck == 1")
  end)
end)

describe("an operation that writes several times, and lacks a permission for a late write", function()
  local function post(hub, path, body)
    local request = { method = "POST", body = body, headers = { Authorization = "Bearer " .. SECRET } }
    return assert(holt.http.request(("http://%s/v1/%s"):format(hub:eval("web.address"), path), request)).status
  end

  local function refused_command(link, ...)
    local program = test.holt(lists.joined({ ... }, link))
    assert.equal(1, program:wait(), program:output())
    assert.matches("[denied]", program:output(), 1, true)
  end

  -- The run has `count` children, and then one whose own child is in the workflow 'secret'.
  local TREE = [[
    local leaf, secret = node:workflow("leaf", function() end), node:workflow("secret", function() end)
    local twig = node:workflow("twig", function(w) w:join(w:start("deep", secret)) end)
    tree = node:workflow("tree", function(w, count)
      w:each("leaves", leaf, { ("x"):rep(count):byte(1, -1) })
      w:join(w:start("last", twig))
    end)
    assert(tree:start("r", %d))
    assert(tree:result("r", { wait = 60 }))]]

  for count, name in pairs({ [2] = "a grandchild", [501] = "a grandchild behind 501 children #slow" }) do
    it("deletes nothing of a run with " .. name, function()
      local hub, client = start("write workflow.tree.>", "write workflow.twig.>", "write workflow.leaf.>", "read workflow.secret.>")
      hub:eval(TREE:format(count), 60)
      assert.equal("denied", client:eval("select(2, node:workflow('tree'):delete('r')).code"))
      assert.equal(403, post(hub, "workflows/tree/delete", { run = "r" }))
      assert.equal(count, hub:eval("#node:workflow('leaf'):page { state = 'done', limit = 1000 }.runs"))
    end)
  end

  it("leaves the archive record of a run that it may only read", function()
    local hub, client, link = start("read workflow.bill.>", "write history")
    hub:eval([[bill = node:workflow("bill", { archive = "history" }, function() end)
      assert(bill:start("r")) assert(bill:result("r", { wait = 60 }))]])
    assert.equal("denied", client:eval("select(2, node:workflow('bill'):delete('r')).code"))
    client:stop()
    refused_command(link, "workflow", "delete", "bill", "r")
    assert.equal(1, hub:eval("node:queue('history'):counts().ready"))
  end)

  it("cancels no run by force if the parent of one is out of reach #slow", function()
    local hub, client = start("write workflow.flow.>")
    hub:eval([[assert(flow:start("free"))
      assert(node:workflow("boss", function(w) w:join(w:start("child", flow)) end):start("b"))]])
    hub:wait_for("flow:counts().running == 2")
    assert.equal("denied", client:eval("select(2, node:workflow('flow'):cancel { state = 'open', force = true }).code"))
    assert.equal(403, post(hub, "workflows/flow/cancel_page", { state = "running", force = true }))
    assert.equal(2, hub:eval("flow:counts().running"))
  end)

  it("cancels no run if it may not revive a stuck one, and needs no permission that it does not use #slow", function()
    local hub, client = start("write workflow.order.runs", "write workflow.order.jobs", "read workflow.order.>")
    test.expect_error("broken")
    hub:eval([[assert(order:start("stuck"))
      assert(order:start("first", nil, { key = "k", delay = 3600 })) assert(order:start("behind", nil, { key = "k" }))]])
    hub:wait_for("order:counts().stuck == 1")
    assert.equal("denied", client:eval("select(2, node:workflow('order'):cancel { state = 'open' }).code"))
    assert.is_nil(hub:eval("order:get('behind').canceled_by"))
    assert.equal(2, client:eval("assert(node:workflow('order'):cancel { state = 'waiting', force = true })"))
  end)

  it("cancels no run by force if it may not wake the parent of a run in a later list #slow", function()
    local hub, client = start("write workflow.order.>", "write workflow.boss.runs", "read workflow.boss.>")
    test.expect_error("broken")
    hub:eval([[assert(order:start("stuck"))
      boss = node:workflow("boss", function(w) w:join(w:start("child", order)) end)
      assert(boss:start("b"))]])
    hub:wait_for("order:counts().stuck == 1 and order:counts().waiting == 1 and boss:counts().waiting == 1")
    assert.equal("denied", client:eval("select(2, node:workflow('order'):cancel { state = 'open', force = true }).code"))
    assert.equal(1, hub:eval("order:counts().stuck"))
  end)

  it("cancels no run by force if it may not wake the parent of a run on a later page #slow", function()
    local hub, client = start("write workflow.order.>", "write workflow.boss.runs", "read workflow.boss.>")
    hub:eval([[for i = 1, 300 do assert(order:start("early-" .. i, nil, { delay = 3600 })) end
      boss = node:workflow("boss", function(w) w:join(w:start("child", order)) end)
      assert(boss:start("b"))]])
    hub:wait_for("order:counts().waiting == 301 and boss:counts().waiting == 1")
    assert.equal("denied", client:eval("select(2, node:workflow('order'):cancel { state = 'waiting', force = true }).code"))
    assert.equal(301, hub:eval("order:counts().waiting"))
  end)

  it("pauses no workflow if it may not note the pause of another one in the import #slow", function()
    local hub, client = start("read >", "write workflow.flow.>", "write workflow.order.jobs")
    hub:eval([[assert(flow:start("f")) assert(order:start("o"))]])
    local export = test.holt("export", "workflow.flow.jobs", "workflow.order.jobs", "--control", hub.control)
    assert.equal(0, export:wait(), export:output())
    refused_command({ "--control", client.control }, "import", test.write("export", export:output("stdout") .. "\n"))
    assert.is_false(hub:eval("node:queue('workflow.flow.jobs'):counts().is_paused"))
  end)

  it("retries no dead letter, and imports no line #slow", function()
    local hub, client, link = start("read >", "write jobs", "write a", "write b", "write c", "write d")
    hub:eval([[jobs = node:queue("jobs")
      for _, name in ipairs { "a", "b", "c", "d", "closed" } do
        assert(jobs:configure { dead = name }) assert(jobs:put(1)) assert(assert(jobs:reserve()):fail("no"))
      end]])
    refused_command(link, "queue", "retry", "jobs")
    assert.equal(5, hub:eval("jobs:counts().dead"))
    hub:eval([[assert(jobs:configure { dead = "a" })
      assert(jobs:put("the largest job", { reply = "a" })) assert(jobs:put(1, { reply = "closed" }))]])
    local export = test.holt("export", "a", "jobs", "--control", hub.control)
    assert.equal(0, export:wait(), export:output())
    hub:eval("assert(node:queue('a'):clear())")
    refused_command({ "--control", client.control }, "import", test.write("export", export:output("stdout") .. "\n"))
    assert.equal(0, hub:eval("node:queue('a'):counts().ready"))
  end)
end)

describe("a member that is alone, whose rules no peer enforces", function()
  it("deletes a run #slow", function()
    keys("init")
    local hub = test.start { name = "hub", script = HUB, args = { test.write("tokens", "web " .. SECRET) },
      flags = { keys("issue", "hub", { "join shop" }) } }
    hub:wait_for("web ~= nil")
    assert.is_true(hub:eval("assert(flow:start('r')) assert(flow:cancel('r', { force = true })) return assert(flow:delete('r'))"))
  end)
end)

describe("the list of workflows", function()
  it("tells a producer that it has only those that it may read #slow", function()
    local _, client, link = start("produce workflow.order.>")
    client:stop()
    local program = test.holt(lists.joined({ "workflow", "list" }, link))
    assert.equal(0, program:wait())
    assert.matches("only those that it may read", program:output())
  end)
end)
