-- Workflows over HTTP, at a member and at a client, in one process.
-- Tags: http
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout
local TOKENS = {
  admin = "",
  support = "allow read workflow.order.>",
  shop = "allow write workflow.order.>",
  packer = "allow write workflow.pack.>",
  narrow = "allow write workflow.order.>; deny read workflow.order.jobs.dead; deny write workflow.order.jobs.dead",
}

for _, place in ipairs { "member", "client" } do
  describe("the API of workflows at a " .. place .. (place == "client" and " #slow" or ""), function()
    local member, url, order, is_mended, undone
    cluster.guard(before_each, after_each)
    before_each(function()
      local lines = {}
      for name, rules in pairs(TOKENS) do
        lines[#lines + 1] = ("%s %s-0123456789abcdef %s"):format(name, name, rules)
      end
      member, is_mended, undone = cluster.start(1)[1], false, {}
      local node = place == "client" and cluster.client("c", nil, { request_timeout = PATIENCE }) or member
      url = node:http { listen = "127.0.0.1:0", api_tokens = test.write("workflows/tokens", table.concat(lines, "\n")) }.url
      order = member:workflow("order")
    end)

    local function work()
      member:workflow("order", { attempts = 1 }, function(w, input)
        w:undo("release", function() undone[w.id] = true end)
        w:step("check", function() return assert(input ~= "bug" or is_mended, "a bug") end)
        if input == "parent" then
          return w:join(w:start("box", member:workflow("pack")))
        end
        return { input = input, value = select(2, w:wait("approved")) }
      end)
    end

    local function send(method, path, body, token, key)
      local headers = { Authorization = token ~= false and ("Bearer %s-0123456789abcdef"):format(token or "admin") or nil,
        ["Idempotency-Key"] = key }
      return assert(holt.http.request(url .. "/v1/workflows" .. path, { method = method, body = body, headers = headers,
        timeout = PATIENCE }))
    end

    local function ok(...)
      local response = send(...)
      assert.equal(200, response.status, response.body)
      return response:json()
    end

    local function refused(status, words, ...)
      local response = send(...)
      assert.equal(status, response.status, response.body)
      assert.matches(words, response:json().error, 1, true)
    end

    local function reach(id, state)
      test.wait_until(id .. " is " .. state, function() return (order:get(id) or {}).state == state end)
    end

    it("starts and signals a run before any node works on it, and keeps ids and values exact", function()
      local id, form = "../a/\255", { { ["$bytes"] = "/wA=" }, { ["$integer"] = "1152921504606846976" } }
      local exact_id, query = { ["$bytes"] = holt.base64.encode(id) }, "?run=" .. holt.http.escape(id)
      assert.same({ is_new = true, is_first = true }, ok("POST", "/order/runs", { run_exact = exact_id, input_exact = form }, "shop"))
      assert.same({ is_new = false }, ok("POST", "/order/runs", { run_exact = exact_id }))
      assert.same({ is_open = true }, ok("POST", "/order/signal", { run_exact = exact_id, signal = "approved", value_exact = form }))
      local run = ok("GET", "/order/run" .. query, nil, "support")
      assert.same({ exact_id, "running", form, form }, { run.id_exact, run.state, run.input_exact, run.inbox[1].value_exact })
      assert.equal("running", ok("GET", "/order/result" .. query .. "&wait=0.01").state)
      local poll = holt.go(ok, "GET", "/order/result" .. query .. "&wait=20", nil, "support")
      work()
      assert.same({ input = form, value = form }, select(2, assert(poll:join())).result_exact)
      assert.same({ is_open = false }, ok("POST", "/order/signal", { run_exact = exact_id, signal = "approved" }))
      assert.same({ is_open = false }, ok("POST", "/order/cancel", { run_exact = exact_id }))
    end)

    it("gives the repeat of a start or a signal the first answer, and does it once", function()
      for _ = 1, 2 do
        assert.same({ is_new = true, is_first = true }, ok("POST", "/order/runs", { run = "a" }, nil, "start"))
        assert.same({ is_open = true }, ok("POST", "/order/signal", '{"run":"a","signal":"x"}', nil, "signal"))
        ok("POST", "/order/signal", { run = "a", signal = "y", signal_id = "y1" })
      end
      assert.equal(2, #order:get("a", { linearizable = true }).inbox)
    end)

    it("takes many signals for one run at once", function()
      local senders = {}
      ok("POST", "/order/runs", { run = "a" })
      for i = 1, 16 do
        senders[i] = function() ok("POST", "/order/signal", { run = "a", signal = "x" }, nil, "k" .. i) end
      end
      holt.all(senders)
      assert.equal(16, #ok("GET", "/order/run?run=a").inbox)
    end)

    it("counts, lists, retries and cancels runs", function()
      test.expect_error("a bug")
      work()
      for id, input in pairs { a = "bug", b = "bug", c = "bug", d = "fine", e = "fine" } do
        ok("POST", "/order/runs", { run = id, input = input })
        reach(id, input == "bug" and "stuck" or "waiting")
      end
      assert.same({ { name = "order", running = 0, waiting = 2, stuck = 3, failing = 0 } }, ok("GET", "").workflows)
      local page = ok("GET", "/order/runs?state=stuck&count=2")
      assert.same({ 2, true, 5 }, { #page.runs, page.has_more, #ok("GET", "/order/runs").runs })
      assert.matches("a bug", page.runs[1].error)
      assert.equal("stuck", ok("GET", "/order/result?run=a&wait=20").state)
      refused(404, "is not stuck; its state is waiting", "POST", "/order/retry", { run = "d" })
      is_mended = true
      assert.same({ 1, 2 }, { ok("POST", "/order/retry", { run = "a" }).count, ok("POST", "/order/retry_all").count })
      ok("POST", "/order/cancel", { run = "d", reason = "too late" })
      ok("POST", "/order/cancel", { run = "e", force = true })
      assert.same({ id = "d", state = "canceled", error = "too late" }, ok("GET", "/order/result?run=d&wait=20"))
      assert.same({ "canceled", { d = true } }, { ok("GET", "/order/result?run=e").state, undone })
    end)

    it("tells a misspelled workflow from a missing run, and creates nothing", function()
      ok("POST", "/order/runs", { run = "a" })
      local before = #member:objects()
      for _, request in ipairs { { "GET", "/run?run=b" }, { "GET", "/result?run=b&wait=20" }, { "POST", "/cancel", { run = "b" } },
        { "POST", "/signal", { run = "b", signal = "x" } }, { "POST", "/retry", { run = "b" } } } do
        refused(404, "workflow 'order' has no run 'b'", request[1], "/order" .. request[2], request[3])
        refused(404, "there is no workflow 'ordre'; did you mean 'order'?", request[1], "/ordre" .. request[2], request[3])
      end
      refused(404, "there is no workflow", "GET", "/ordre/runs")
      refused(404, "there is no workflow", "POST", "/ordre/retry_all")
      refused(400, "letters, digits", "POST", "/order.jobs/runs", { run = "a" })
      refused(400, "'run' must have at least 1", "POST", "/order/runs", { run = "" })
      refused(400, "no zero byte", "GET", "/order/run?run=a%00")
      refused(400, "give one of them", "POST", "/order/runs", { run = "b", at = 1, delay = 1 })
      refused(413, "at most 65536", "POST", "/order/runs", { run = "b", input = ("x"):rep(100000) })
      assert.equal(before, #member:objects())
      assert.is_nil(member.objects_open["queue\0workflow.ordre.jobs"])
    end)

    it("needs the right to the parent to end a child by force", function()
      work()
      ok("POST", "/order/runs", { run = "p", input = "parent" })
      reach("p", "waiting")
      refused(403, "allow write workflow.order.>", "POST", "/pack/cancel", { run = "order/p/box", force = true }, "packer")
      ok("POST", "/pack/cancel", { run = "order/p/box", force = true })
      assert.equal("failed", ok("GET", "/order/result?run=p&wait=20").state)
    end)

    it("pauses a tenant, changes options, and cancels by force only with the right to the parent", function()
      work()
      ok("POST", "/order/runs", { run = "p", input = "parent" })
      reach("p", "waiting")
      assert.same({ "acme" }, ok("POST", "/order/pause", { tenant = "acme" }, "shop").paused_tenants)
      ok("POST", "/order/runs", { run = "a", tenant = "acme" })
      assert.equal("pause", ok("GET", "/order/run?run=a", nil, "support").held_by.kind)
      assert.same({ attempts = 1, rate = 50 }, ok("PATCH", "/order/options", { options = { rate = 50 } }, "shop").options)
      refused(400, "dead", "PATCH", "/order/options", { options = { dead = "x" } })
      refused(400, "cursor", "POST", "/order/cancel_page", { state = "open", after = "x" })
      refused(403, "workflow.order", "POST", "/pack/cancel_page", { state = "running", force = true }, "packer")
      assert.equal(1, ok("POST", "/pack/cancel_page", { state = "running", force = true }).count)
      ok("POST", "/order/resume", { tenant = "acme" }, "shop")
      reach("a", "waiting")
    end)

    it("searches, reruns and deletes ended runs, and asks for the rights to what a delete or the archive touches", function()
      member:workflow("pack", function() return true end)
      member:workflow("order", { archive = "history" }, function(w, input)
        return input == "parent" and w:join(w:start("box", member:workflow("pack"))) or w:wait("never")
      end)
      assert(order:start("a1", "parent") and order:start("b1"))
      reach("a1", "done")
      refused(409, "it is open", "POST", "/order/delete", { run = "b1" })
      refused(403, "write history", "POST", "/order/cancel", { run = "b1", force = true }, "shop")
      ok("POST", "/order/cancel", { run = "b1", force = true })
      assert.equal("b1", ok("GET", "/order/runs?state=ended&prefix=b&since=1", nil, "support").runs[1].id)
      refused(400, "ended runs", "GET", "/order/runs?since=1")
      assert.same({ is_new = true }, ok("POST", "/order/rerun", { run = "b1" }, "shop", "key"))
      ok("POST", "/order/cancel", { run = "b1", force = true })
      assert.same({ is_new = true }, ok("POST", "/order/rerun", { run = "b1" }, "shop", "key"))
      assert.equal(1, ok("GET", "/order/run?run=b1").reruns)
      refused(403, "write history", "POST", "/order/delete", { run = "a1" }, "shop")
      assert(member:queue("history"):clear())
      refused(403, "workflow.pack", "POST", "/order/delete", { run = "a1" }, "shop")
      assert.same({ was_kept = true }, ok("POST", "/order/delete", { run = "a1" }))
      assert.same({}, ok("GET", "/pack/runs?state=ended").runs)
    end)

    it("keeps to the rights of a token, and names the rule that it needs", function()
      ok("POST", "/order/runs", { run = "a" })
      ok("POST", "/pack/runs", { run = "a" })
      for _, operation in ipairs(require("holt.api").routes) do
        local method, verb = operation.route:match("^(%u+) /v1/workflows/{name}(.*)")
        if method then
          local fields = operation.request.properties
          local path = "/order" .. verb .. (method == "GET" and fields.run and "?run=a" or "")
          local body = method ~= "GET"
            and { run = fields.run and "a", signal = fields.signal and "x", options = fields.options and { rate = 1 } } or nil
          local rule = ("allow %s workflow.order.>"):format(method == "GET" and "read" or "write")
          refused(401, "Authorization", method, path, body, false)
          refused(403, rule, method, path, body, method == "GET" and "packer" or "support")
          refused(403, "workflow.order.jobs.dead", method, path, body, "narrow")
        end
      end
      refused(401, "Authorization", "GET", "", nil, false)
      assert.same({ { name = "pack", running = 1, waiting = 0, stuck = 0, failing = 0 } }, ok("GET", "", nil, "packer").workflows)
    end)
  end)
end
