-- The operations of the API, at a member and at a client, in one process.
-- Tags: http sample=4
local api = require("holt.api")
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local holt = require("holt")
local lists = require("holt.util.lists")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout
local TOKENS = {
  admin = "",
  support = "allow read mail",
  worker = "allow write mail",
  mailer = "allow write mail; allow write failed",
}

local function secret_of(name)
  return name .. "-0123456789abcdef"
end

for _, place in ipairs { "member", "client" } do
  describe("an operation at a " .. place .. (place == "client" and " #slow" or ""), function()
    local member, node, url
    cluster.guard(before_each, after_each)
    before_each(function()
      local lines = {}
      for name, rules in pairs(TOKENS) do
        lines[#lines + 1] = ("%s %s %s"):format(name, secret_of(name), rules)
      end
      member = cluster.start(1)[1]
      node = place == "client" and cluster.client("c", nil, { request_timeout = PATIENCE }) or member
      url = node:http { listen = "127.0.0.1:0", api_tokens = test.write("operations/tokens", table.concat(lines, "\n")) }.url
    end)

    local function send(method, path, body, headers, token, is_stream)
      headers = headers or {}
      headers.Authorization = "Bearer " .. secret_of(token or "admin")
      return assert(holt.http.request(url .. "/v1" .. path, { method = method, body = body, headers = headers, timeout = PATIENCE,
        stream = is_stream }))
    end

    local function ok(...)
      local response = send(...)
      assert.equal(200, response.status, response.body)
      return response:json()
    end

    -- The status and the code; and the message.
    local function refusal(...)
      local response = send(...)
      return { response.status, response:json().code }, response:json().error
    end

    local function bury(name, id)
      local queue = node:queue(name, { attempts = 1, dead = "failed" })
      assert(queue:put("a job", { id = id }) and queue:reserve():nack { error = "declined" })
    end

    it("names a canceled job in a long poll, and frees its key with the refused report of its worker", function()
      local function post(verb, fields, headers)
        return send("POST", "/queues/mail/" .. verb, holt.json.encode(fields), headers, "worker")
      end
      local queue = member:queue("mail", { visibility = 3600 })
      local reports = { { "ack" }, { "nack" }, { "ack", { ["Idempotency-Key"] = "once" } } }
      for i = 1, #reports + 1 do
        assert(queue:put(i, { key = "k" }))
      end
      for _, report in ipairs(reports) do
        local job = post("reserve", {}):json().jobs[1]
        local leases = { job.lease }
        assert.same({}, post("watch", { leases = leases }):json().lost)
        local poll = holt.go(post, "watch", { leases = leases, wait = 20 })
        assert(queue:cancel(job.id))
        assert.same(leases, select(2, poll:join()):json().lost)
        assert.same({ 409, 0 }, { post("extend", { leases = leases }).status, queue:counts().ready })
        assert.same({ 409, 1 }, { post(report[1], { leases = leases }, report[2]).status, queue:counts().ready })
      end
      assert.equal(400, post("watch", { leases = { "1-2-3" } }).status)
    end)

    describe("that acknowledges and reserves", function()
      local queue, lease
      before_each(function()
        queue = member:queue("mail")
        for _, id in ipairs { "a", "b", "c", "d" } do
          assert(queue:put(id == "d" and ("d"):rep(20000) or id, { id = id }))
        end
        lease = ok("POST", "/queues/mail/reserve", {}).jobs[1].lease
      end)

      local function ack(reserve, headers, token)
        return "POST", "/queues/mail/ack", { leases = { lease }, reserve = reserve }, headers, token
      end

      local function assert_untouched(id)
        test.wait_until(function() return queue:get(id, { linearizable = true }).state == "ready" end)
        assert.equal(0, queue:get(id).attempts)
      end

      it("leases the next jobs, and begins a long answer with their leases", function()
        local answer = ok(ack({ count = 2, visibility = 5000, worker = "w" }, nil, "worker"))
        assert.same({ {}, { "b", "c" }, 5000 }, { answer.lost, lists.pluck(answer.jobs, "id"), answer.visibility })
        assert.is_nil(queue:get("a"))
        assert.equal(node.name .. "/w", queue:get("b").holder)
        lease = answer.jobs[1].lease
        answer = ok(ack { count = 5 })
        assert.same({ answer.jobs[1].lease }, answer.arriving.leases)
        lease = answer.jobs[1].lease
        assert.same({ lost = {}, jobs = {} }, ok(ack { count = 1 }))
      end)

      it("keeps no job if the ack is refused", function()
        assert.same({ 400, "invalid" }, (refusal(ack({ count = 1 }, { ["Idempotency-Key"] = "k" }))))
        assert.same({ 400, "invalid" }, (refusal(ack { wait = 1 })))
        assert(queue:cancel("a"))
        assert.same({ 409, "fenced" }, (refusal(ack { count = 1 })))
        assert_untouched("b")
        lease = "no lease"
        assert.same({ 400, "invalid" }, (refusal(ack { count = 1 })))
        assert_untouched("b")
      end)

      it("only acknowledges without the right to the dead letters", function()
        ok("PATCH", "/queues/mail/options", { options = { attempts = 1, dead = "failed" } })
        assert.same({ lost = {}, jobs = {} }, ok(ack({ count = 1 }, nil, "worker")))
        assert.is_nil(queue:get("a"))
        assert_untouched("b")
      end)

      it("only acknowledges in a paused queue", function()
        assert(queue:pause())
        assert.same({ lost = {}, jobs = {} }, ok(ack { count = 1 }))
        assert_untouched("b")
      end)

      it("gives the jobs back if its caller has left", function()
        local stream = assert(core.connect(url:match("//(.*)")))
        local body = holt.json.encode { leases = { lease }, reserve = { count = 1 } }
        local head = "POST /v1/queues/mail/ack HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n"
        assert(stream:write(head:format(secret_of("admin"), #body) .. body))
        stream:close()
        test.wait_until(function() return not queue:get("a") end)
        assert_untouched("b")
      end)
    end)

    it("lists the jobs of a tenant in pages, and dead letters only with the right to their queue", function()
      bury("mail", "dead")
      for i, tenant in ipairs { "a b", "c", "a b" } do
        assert(node:queue("mail"):put(i, { tenant = tenant }))
      end
      local first = ok("GET", "/queues/mail/jobs?tenant=a%20b&count=1", nil, nil, "support")
      local second = ok("GET", "/queues/mail/jobs?tenant=a%20b&count=1&after=" .. first.cursor, nil, nil, "support")
      assert.same({ 1, true, 3, false }, { first.jobs[1].body, first.has_more, second.jobs[1].body, second.has_more })
      assert.same({ 400, "invalid" }, (refusal("GET", "/queues/mail/jobs?after=2")))
      assert.same({ 400, "invalid" }, (refusal("GET", "/queues/mail/jobs?tenant=")))
      assert.same({ 400, "invalid" }, (refusal("GET", "/queues/mail/jobs?tenant=" .. ("%C3%A4"):rep(200))))
      assert.same({ 403, "denied" }, (refusal("GET", "/queues/mail/jobs?state=dead&tenant=c", nil, nil, "support")))
    end)

    it("shows who holds a job, waits for its result, and buries it only with the right to the dead letters", function()
      assert(node:queue("mail"):configure { keep = 600 })
      ok("POST", "/queues/mail/jobs", { jobs = { { body = 1, id = "a" }, { body = 2, id = "b" }, { body = 3, id = "c" } } })
      local taken = ok("POST", "/queues/mail/reserve", { count = 3, worker = "py-7" }, nil, "worker")
      local a, b, c = taken.jobs[1].lease, taken.jobs[2].lease, taken.jobs[3].lease
      assert.equal(30, taken.visibility)
      for _, id in ipairs { "a", "c" } do
        assert.equal(node.name .. "/py-7", ok("GET", "/queues/mail/job?job=" .. id).holder)
      end
      assert.same({ 403, "denied" }, (refusal("POST", "/queues/mail/fail", { leases = { c } }, nil, "worker")))
      assert.same({ 400, "invalid" }, (refusal("POST", "/queues/mail/ack", { leases = { a, b }, results = { 1 } })))
      local poll = holt.go(ok, "POST", "/queues/mail/results", { ids = { "a", "b", "c" }, wait = 20 }, nil, "support")
      ok("POST", "/queues/mail/ack", { leases = { a, b }, results = { holt.json.null, { sum = 3 } } }, nil, "worker")
      assert.same({ { id = "a", state = "done" }, { id = "b", state = "done", result = { sum = 3 } }, { id = "c", state = "pending" } },
        select(2, assert(poll:join())).results)
    end)

    it("finishes a job with the reason why it has no result", function()
      local null = holt.json.null
      assert(node:queue("mail"):configure { keep = 600 })
      ok("POST", "/queues/mail/jobs", { jobs = { { body = 1, id = "x" }, { body = 2, id = "y" }, { body = 3, id = "z" } } })
      local taken = ok("POST", "/queues/mail/reserve", { count = 3 }, nil, "worker").jobs
      local leases = { taken[1].lease, taken[2].lease }
      for _, fields in ipairs {
        { not_kept = { "odd" } }, { not_kept = { 1, null } }, { not_kept = { "odd", null }, results = { 1, 2 } },
      } do
        fields.leases = leases
        assert.same({ 400, "invalid" }, (refusal("POST", "/queues/mail/ack", fields, nil, "worker")))
      end
      ok("POST", "/queues/mail/ack", { leases = leases, not_kept = { "odd", null }, results = { null, 2 } }, nil, "worker")
      ok("POST", "/queues/mail/ack", { leases = { taken[3].lease }, not_kept = { "a cycle" } }, nil, "worker")
      assert.same({
        { id = "x", state = "done", error = "the result was not kept: odd" },
        { id = "y", state = "done", result = 2 },
        { id = "z", state = "done", error = "the result was not kept: a cycle" },
      }, ok("POST", "/queues/mail/results", { ids = { "x", "y", "z" } }, nil, "support").results)
    end)

    it("frees the keys of canceled jobs when their worker reports, but not when it extends", function()
      local queue = node:queue("keyed")
      for _, id in ipairs { "a1", "b1", "a2", "b2" } do
        assert(queue:put(id, { id = id, key = id:sub(1, 1) }))
      end
      local function reserve()
        return ok("POST", "/queues/keyed/reserve", { count = 4, visibility = 600 }).jobs
      end
      local taken = reserve()
      local report = { leases = { taken[1].lease, taken[2].lease } }
      assert(queue:cancel("a1") and queue:cancel("b1"))
      assert.same({ 409, "fenced" }, (refusal("POST", "/queues/keyed/extend", report)))
      assert.same({}, reserve())
      assert.same({ 409, "fenced" }, (refusal("POST", "/queues/keyed/ack", report, { ["Idempotency-Key"] = "k" })))
      assert.equal(2, #reserve())
    end)

    it("fences cancel and retry by the queue that is named, also for a dead letter", function()
      local queue = member:queue("guarded", { attempts = 1 })
      for _, id in ipairs { "a", "b", "c" } do
        assert(queue:put(1, { id = id, fence = 9 }) and queue:reserve():fail("no"))
      end
      for _, case in ipairs { { "cancel", "a" }, { "retry", "b" }, { "retry_all" } } do
        local path = "/queues/guarded/" .. case[1]
        assert.same({ 409, "fenced" }, (refusal("POST", path, { job = case[2], fence = 8 })))
        ok("POST", path, { job = case[2], fence = 9 })
      end
      assert.equal(2, queue:counts({ linearizable = true }).ready)
    end)

    it("lists all fields after a mistyped one", function()
      assert.matches("fence, job, name", (select(2, refusal("POST", "/queues/q/cancel", { job = "a", fense = 1 }))))
    end)

    it("cancels the job of a number, though a later job has its digits as an id", function()
      local number = ok("POST", "/queues/q/jobs", { jobs = { { body = "first" } } }).numbers[1]
      ok("POST", "/queues/q/jobs", { jobs = { { body = "second", id = tostring(number) } } })
      assert.equal("first", ok("POST", "/queues/q/cancel", { job = number }).body)
    end)

    it("tells each of many writers the revision of its own write, and a repeat the same", function()
      local function put_all(is_keyed)
        local tasks, revisions = {}, {}
        for i = 1, 16 do
          tasks[i] = function()
            revisions[i] = ok("PUT", "/maps/m/entries/k", { value = 1 }, { ["Idempotency-Key"] = is_keyed and "k" .. i or nil }).revision
          end
        end
        holt.all(tasks)
        return revisions
      end
      local plain, keyed, seen = put_all(false), put_all(true), {}
      assert.same(keyed, put_all(true))
      for _, revision in ipairs(table.move(keyed, 1, 16, 17, plain)) do
        assert.is_nil(seen[revision])
        seen[revision] = true
      end
    end)

    it("lists one moment of a map while transactions change it", function()
      local bank, is_over = member:map("bank"), false
      assert(bank:set_all { a = 0, b = 0, c = 0, d = 0 })
      local mover = holt.go(function()
        while not is_over do
          assert(member:txn(function(t)
            t:set(bank, "a", t:get(bank, "a") - 7)
            t:set(bank, "d", t:get(bank, "d") + 7)
          end))
        end
      end)
      finally(function() is_over = true mover:join() end)
      for _ = 1, 10 do
        local entries = ok("GET", "/maps/bank/entries").entries
        assert.equal(0, entries[1].value + entries[4].value)
      end
    end)

    it("ends a list after a megabyte", function()
      for _, key in ipairs { "a", "b", "c", "d" } do
        assert(member:map("big"):set(key, ("x"):rep(400000)))
      end
      local page = ok("GET", "/maps/big/entries")
      assert.same({ 3, true }, { #page.entries, page.has_more })
    end)

    it("lists a map with keys that are no texts only with a prefix, which may be empty", function()
      local map = member:map("mixed")
      assert(map:set_all({ a = 1, [("z"):rep(40)] = 2, ["\xff"] = 3 }))
      for _, key in ipairs({ 1001, -1, 1.5, true, false, {}, { "hall", 2 }, { row = 1 } }) do
        assert(map:set(key, 0))
        for _, query in ipairs({ "", "?after=a", "?limit=1" }) do
          local response = send("GET", "/maps/mixed/entries" .. query)
          assert.equal(400, response.status)
          assert.matches("?prefix=", response.body, 1, true)
        end
        assert.same({ 1, 2, 3 }, lists.pluck(ok("GET", "/maps/mixed/entries?prefix=").entries, "value"))
        assert(map:remove(key))
      end
      assert.same({ 1, 2, 3 }, lists.pluck(ok("GET", "/maps/mixed/entries").entries, "value"))
      assert(member:map("bytes", { key_codec = "raw" }):set_all({ ["\1"] = 1, ["\x90"] = 2 }))
      assert.same({ 1, 2 }, lists.pluck(ok("GET", "/maps/bytes/entries").entries, "value"))
    end)

    it("takes a weak ETag, for a write and for a removal", function()
      for _, method in ipairs { "PUT", "DELETE" } do
        local path, body = "/maps/m/entries/k", method == "PUT" and { value = 2 } or nil
        local tag = "W/" .. send("PUT", path, { value = 1 }).headers.etag
        ok(method, path, body, { ["If-Match"] = tag })
        assert.same({ 412, "contended" }, (refusal(method, path, body, { ["If-Match"] = tag })))
      end
    end)

    it("removes a key with an Idempotency-Key while others keep writing it", function()
      local hot, is_over, writers = member:map("hot"), false, {}
      for i = 1, 8 do
        writers[i] = holt.go(function()
          while not is_over do
            assert(hot:set("k", i))
          end
        end)
      end
      finally(function()
        is_over = true
        for _, writer in ipairs(writers) do writer:join() end
      end)
      for i = 1, 3 do
        ok("DELETE", "/maps/hot/entries/k", nil, { ["Idempotency-Key"] = "d" .. i })
      end
    end)

    it("tells whether a removed entry was absent, also in a repeat and with a fence", function()
      for i, query in ipairs { "", "?fence=7" } do
        local path = "/maps/gone/entries/k" .. query
        ok("PUT", "/maps/gone/entries/k", { value = 1 })
        for _ = 1, 2 do
          assert.same({ was_absent = false }, ok("DELETE", path, nil, { ["Idempotency-Key"] = "present" .. i }))
          assert.same({ was_absent = true }, ok("DELETE", path, nil, { ["Idempotency-Key"] = "absent" .. i }))
        end
        assert.same({ was_absent = true }, ok("DELETE", path))
      end
    end)

    it("keeps the fence of a repeatable write to its own map", function()
      ok("PUT", "/maps/a/entries/k", { value = 1, fence = 900 }, { ["Idempotency-Key"] = "1" })
      ok("PUT", "/maps/b/entries/k", { value = 1, fence = 800 }, { ["Idempotency-Key"] = "2" })
      local status, message = refusal("DELETE", "/maps/a/entries/none?fence=800", nil, { ["Idempotency-Key"] = "3" })
      assert.same({ 409, "fenced" }, status)
      assert.matches("^map 'a': ", message)
    end)

    it("gives and takes exact values, in maps, jobs and calls", function()
      local value, form = { "\255\0", 1 << 60 }, { { ["$bytes"] = "/wA=" }, { ["$integer"] = "1152921504606846976" } }
      ok("PUT", "/maps/m/entries/k", { value_exact = form })
      assert.same(value, member:map("m"):get("k"))
      assert.same(form, ok("GET", "/maps/m/entries/k").value_exact)
      assert.same(form, ok("GET", "/maps/m/entries").entries[1].value_exact)
      ok("POST", "/queues/q/jobs", { jobs = { { body = "ignored", body_exact = form }, { body = "plain" } } })
      assert.same(form, ok("GET", "/queues/q/jobs").jobs[1].body_exact)
      for _ = 1, 2 do
        local jobs = ok("POST", "/queues/q/reserve", { count = 2 }, { ["Idempotency-Key"] = "r" }).jobs
        assert.same({ form, "bytes" }, { jobs[1].body_exact, jobs[1].body[1]["$type"] })
        assert.is_nil(jobs[2].body_exact)
      end
      node:serve("echo", function(given) return given end)
      assert.same({ form }, ok("POST", "/calls/echo", { value_exact = form }).values_exact)
      assert.same({ 400, "invalid" }, (refusal("PUT", "/maps/m/entries/k", { value_exact = { ["$bytes"] = 1 } })))
    end)

    it("reads, writes, lists and removes keys of any bytes", function()
      for _, key in ipairs { "", "..", "../x", "\255\0+" } do
        local path = "/maps/m/entry?key=" .. holt.http.escape(key)
        ok("PUT", path, { value = #key })
        assert.same({ #key, #key }, { member:map("m"):get(key), ok("GET", path).value })
        local listed = ok("GET", "/maps/m/entries?prefix=" .. holt.http.escape(key)).entries[1]
        assert.equal(key, listed.key_exact and holt.base64.decode(listed.key_exact["$bytes"]) or listed.key)
        ok("DELETE", path)
        assert.equal(0, member:map("m"):size())
      end
    end)

    it("gives a code to the refusals of the server itself", function()
      assert.same({ 404, "invalid" }, (refusal("GET", "/nothing")))
      assert.same({ 405, "invalid" }, (refusal("PATCH", "/queues/q/reserve", "{}")))
      local web = node:http { listen = "127.0.0.1:0", api = true, max_body_bytes = 10, max_header_bytes = 1000 }
      url = web:before(function() return false end).url
      assert.same({ 413, "too_large" }, (refusal("POST", "/queues/q/jobs", ("x"):rep(11))))
      assert.same({ 431, "too_large" }, (refusal("GET", "/queues/q", nil, { Long = ("x"):rep(1000) })))
      assert.same({ 403, "denied" }, (refusal("GET", "/queues/q")))
    end)

    it("records `duplicates` in the entry of the log that puts the jobs", function()
      local odd = '"duplicates":['
      local jobs = { { body = 1, id = odd }, { body = 2, id = "a" }, { body = 3 }, { body = 4, id = "b" }, { body = 5, id = odd } }
      local body = require("holt.json").encode({ jobs = jobs })
      assert(node:queue("q"):put(1, { id = "a" }))
      for _ = 1, 2 do
        assert.same({ false, true, false, false, true }, ok("POST", "/queues/q/jobs", body, { ["Idempotency-Key"] = "p" }).duplicates)
      end
      assert.equal(4, node:queue("q"):size())
      local objects = member:objects()
      assert.equal(lists.find_by(objects, "name", "q").revision, lists.find_by(objects, "name", "holt.requests").revision)
    end)

    it("puts jobs for a time, and says which were duplicates, to a repeat too", function()
      local at = os.time() + 3600
      assert.same({ false }, ok("POST", "/queues/q/jobs", { jobs = { { body = 1, id = "a", at = at } } }).duplicates)
      assert.equal(at, ok("GET", "/queues/q/job?job=a").at)
      for _ = 1, 2 do
        assert.same({ ids = { "a", "b" }, duplicates = { true, false } },
          ok("POST", "/queues/q/jobs", '{"jobs":[{"body":1,"id":"a"},{"body":2,"id":"b"}]}', { ["Idempotency-Key"] = "p" }))
      end
      assert.same({ 400, "invalid" }, (refusal("POST", "/queues/q/jobs", { jobs = { { body = 1, at = at * 1000 } } })))
      assert.same({ 400, "invalid" }, (refusal("POST", "/queues/q/jobs", { jobs = { { body = 1, at = at, delay = 1 } } })))
    end)

    it("declares options before the first job, and stores only those that a program has changed", function()
      local function declare(by, options, token)
        return send("POST", "/queues/mail/declare", holt.json.encode { by = by, options = options }, nil, token or "worker")
      end
      assert.same({ attempts = 5, keep = 60 }, declare("web1", { attempts = 5, keep = 60 }):json().options)
      ok("PATCH", "/queues/mail/options", '{"options":{"attempts":9}}')
      assert.same({ attempts = 9, keep = 60 }, declare("web1", { attempts = 5, keep = 60 }):json().options)
      assert.same({ attempts = 9, keep = 90 }, declare("web2", { attempts = 5, keep = 90 }):json().options)
      assert.same({ attempts = 9, keep = 90 }, declare("web1", { attempts = 5, keep = 60 }):json().options)
      assert.same({ min = 600, max = 600 }, declare("web2", { backoff = 600 }):json().options.backoff)
      assert.equal(403, declare("web1", { attempts = 1 }, "support").status)
      assert.equal(403, declare("web1", { dead = "failed" }).status)
      assert.equal(400, declare("web1", { attempts = 0 }).status)
      assert.equal(400, declare("web1", { attempts = false }).status)
    end)

    it("keeps the declaration of a host apart from that of a node with its name", function()
      local function declare(attempts)
        return ok("POST", "/queues/mail/declare", holt.json.encode { by = node.name, options = { attempts = attempts } }).options.attempts
      end
      assert.equal(5, declare(5))
      assert(node:queue("mail", { attempts = 3 }):ready())
      assert.equal(3, declare(5))
    end)

    it("counts the jobs of one queue, and of all that the token may read", function()
      assert.same({ 404, "not_found" }, (refusal("GET", "/queues/mail/counts")))
      assert.same({}, ok("POST", "/queues/mail/declare", '{"by":"web1","options":{}}').options)
      assert.equal(0, ok("GET", "/queues/mail/counts").ready)
      bury("mail", "m")
      assert(node:queue("mail"):put(1, { delay = 600 }) and node:map("conf"):set("a", 1))
      local counts = ok("GET", "/queues/mail/counts", nil, nil, "support")
      assert.same({ "mail", 0, 1, 1 }, { counts.name, counts.ready, counts.delayed, counts.dead })
      assert.same({ "failed", "mail" }, lists.pluck(ok("GET", "/queues").queues, "name"))
      assert.same({ "mail" }, lists.pluck(ok("GET", "/queues", nil, nil, "support").queues, "name"))
      assert.equal("wrong_kind", refusal("GET", "/queues/conf/counts")[2])
    end)

    it("remembers the id of a job for as long as its put says, and never an id that it has made itself", function()
      local queue = node:queue("mail")
      local jobs = '{"jobs":[{"body":1,"id":"a","remember":0},{"body":2,"id":"b","remember":600},{"body":3,"remember":600}]}'
      local ids = ok("POST", "/queues/mail/jobs", jobs, { ["Idempotency-Key"] = "once" }).ids
      for _ = 1, 3 do
        assert(queue:reserve():ack())
      end
      assert.same({ 0, 0 }, { (queue:remembers("a")), (queue:remembers(ids[3])) })
      assert.near(600, queue:remembers("b"), 300)
    end)

    it("lists, promotes, cancels and retries jobs", function()
      bury("mail", "dead")
      ok("POST", "/queues/mail/jobs", { jobs = { { body = 1, id = "../a", delay = 600 }, { body = 2, id = "b" } } })
      local page = ok("GET", "/queues/mail/jobs?count=1")
      assert.same({ "../a", "delayed", true }, { page.jobs[1].id, page.jobs[1].state, page.has_more })
      ok("POST", "/queues/mail/promote", { job = "../a" })
      assert.equal(2, ok("POST", "/queues/mail/cancel", { job = "b" }).body)
      assert.same({ 404, "not_found" }, (refusal("GET", "/queues/mail/job?job=b")))
      assert.same({ count = 1 }, ok("POST", "/queues/mail/retry", { job = "dead" }))
      assert.equal(2, member:queue("mail"):counts().ready)
    end)

    it("counts", function()
      assert.same({ value = 0 }, ok("GET", "/counters/hits"))
      assert.same({ old = 0 }, ok("PUT", "/counters/hits", { value = 40 }))
      for _ = 1, 2 do
        assert.same({ value = 42 }, ok("POST", "/counters/hits/add", { amount = 2 }, { ["Idempotency-Key"] = "add" }))
      end
      assert.equal(42, member:counter("hits"):get())
    end)

    it("answers 503 at a full queue, and lets the same Idempotency-Key try again", function()
      assert(node:queue("mail"):put(1))
      assert.same({ max_jobs = 1 }, ok("PATCH", "/queues/mail/options", { options = { max_jobs = 1 } }).options)
      local request = { "POST", "/queues/mail/jobs", { jobs = { { body = 2 } } }, { ["Idempotency-Key"] = "bounded" } }
      local response = send(table.unpack(request))
      assert.same({ 503, "full", "mail" }, { response.status, response:json().code, response:json().full_queue })
      assert(node:queue("mail"):pop())
      ok(table.unpack(request))
    end)

    it("answers 413 to a batch that is larger than max_jobs", function()
      assert(node:queue("mail"):configure({ max_jobs = 1 }))
      for _, headers in ipairs({ {}, { ["Idempotency-Key"] = "large" } }) do
        local response = send("POST", "/queues/mail/jobs", { jobs = { { body = 1 }, { body = 2 } } }, headers)
        assert.same({ 413, "full", "mail" }, { response.status, response:json().code, response:json().full_queue })
      end
    end)

    it("warns that null does not remove an option", function()
      assert(node:queue("mail", { concurrency = 1 }):ready())
      local log = stub(require("holt.core"), "log")
      finally(function() log:revert() end)
      for name, changes in pairs { concurrency = '{"concurrency":null}', ["per_tenant.rate"] = '{"per_tenant":{"rate":null}}' } do
        assert.same({ concurrency = 1 }, ok("PATCH", "/queues/mail/options", ('{"options":%s}'):format(changes)).options)
        assert.stub(log).was_called_with("warn", match.matches(("null for the option '%s'"):format(name)))
      end
    end)

    it("follows the stored options, not those of the script, and needs the right to the dead letter queue that they name", function()
      assert(node:queue("mail", { visibility = 5 }):put("a job", { id = "m" }))
      local function patch(changes, token)
        return "PATCH", "/queues/mail/options", { options = changes }, nil, token
      end
      assert.same({ 403, "denied" }, (refusal(patch({ dead = "failed" }, "worker"))))
      assert.same({ 400, "invalid" }, (refusal(patch({ rate = true }))))
      local changes = { visibility = 5000, attempts = 1, dead = "failed" }
      assert.same(changes, ok(patch(changes, "mailer")).options)
      assert.same({ 403, "denied" }, (refusal("POST", "/queues/mail/reserve", {}, nil, "worker")))
      local lease = ok("POST", "/queues/mail/reserve", {}, nil, "mailer").jobs[1].lease
      assert.is_true(ok("GET", "/queues/mail/job?job=m").lease > 4000)
      ok("POST", "/queues/mail/nack", { leases = { lease } })
      assert.equal("failed", ok("GET", "/queues/mail/job?job=m").queue)
      assert.is_true(ok("POST", "/queues/mail/pause", { seconds = 5000 }).resumes_in > 4000)
    end)

    it("needs the right to a queue of dead letters, and to the origin of a letter", function()
      bury("mail", "m")
      bury("pay", "p")
      for _, case in ipairs {
        { "worker", "/queues/mail/reserve" },
        { "mailer", "/queues/failed/retry", { job = "p" } },
        { "mailer", "/queues/failed/retry_all" },
      } do
        assert.same({ 403, "denied" }, (refusal("POST", case[2], case[3], nil, case[1])), case[2])
      end
      assert.equal(2, member:queue("failed"):size())
      assert.same({ count = 1 }, ok("POST", "/queues/mail/retry_all", nil, nil, "mailer"))
      assert.same({ 1, 0 }, { member:queue("mail"):size(), (member:queue("pay"):size()) })
    end)

    it("leaves a dead letter that arrives after the rights of retry_all were checked", function()
      bury("mail", "m")
      local function may(_, name)
        if name == "mail" and not node:queue("failed"):get("p", { linearizable = true }) then
          bury("pay", "p")
        end
        return name ~= "pay"
      end
      assert.same({ count = 1 }, api.run(node, api.by_name.job_retry_all, { name = "failed" }, { may = may }))
      assert.equal("dead", node:queue("pay"):get("p", { linearizable = true }).state)
    end)

    it("denies a search among dead letters that the caller may not read, and does not call them finished", function()
      bury("mail", "m")
      assert(node:queue("mail"):put("a job", { id = "ready" }))
      assert.equal("dead", ok("GET", "/queues/mail/job?job=m").state)
      assert.equal("ready", ok("GET", "/queues/mail/job?job=ready", nil, nil, "support").state)
      for _, path in ipairs { "job?job=m", "job?job=none", "jobs?state=dead" } do
        assert.same({ 403, "denied" }, (refusal("GET", "/queues/mail/" .. path, nil, nil, "support")), path)
      end
      for _, path in ipairs { "cancel", "promote", "retry" } do
        assert.same({ 403, "denied" }, (refusal("POST", "/queues/mail/" .. path, { job = "m" }, nil, "worker")), path)
      end
    end)

    it("reports the progress of a watch whose prefix is quiet #slow", function()
      local stream <close> = send("GET", "/maps/m/changes?prefix=mine/", nil, nil, nil, true)
      local revision, text = ok("PUT", "/maps/m/entries/other", { value = 1 }).revision, ""
      repeat
        text = text .. assert(stream:read())
      until tonumber(text:match(".*\n\nid: (%d+)\n\n") or 0) >= revision
      assert.equal(1, select(2, text:gsub("data:", ""))) -- only `ready` is an event
    end)
  end)
end

describe("the API of a member that loses the others #slow", function()
  local nodes, leader, url
  setup(function()
    nodes = test.up { nodes = require("holt.topology").mesh { "a", "b", "c" }, script = test.write("outage.lua", [[
      node = require("holt").node { request_timeout = 3, cluster = { members = 3 } }
      web = node:http { listen = "127.0.0.1:0", api = true }
    ]]) }
  end)

  local function lose_the_others()
    for _, name in ipairs { "a", "b", "c" } do
      if name ~= leader then
        nodes[name]:pause()
      end
    end
  end

  before_each(function()
    nodes:wait_for("web and node:barrier()")
    leader = nodes.a:wait_for("node:leader()")
    url = nodes[leader]:eval("web.url") .. "/v1"
  end)

  local function resume()
    for _, name in ipairs { "a", "b", "c" } do
      nodes[name]:resume()
    end
  end
  after_each(resume)

  it("lets a request with a key that never began be repeated", function()
    local function add()
      return assert(holt.http.request(url .. "/counters/n/add", { method = "POST", headers = { ["Idempotency-Key"] = "k" } }))
    end
    lose_the_others()
    assert.is_true(add().status >= 500)
    resume()
    nodes:wait_for("node:counter('other'):add()") -- the claim has arrived by now
    test.wait_until("the repeat runs", function() return add().status == 200 end)
    assert.equal(1, nodes.a:wait_for("node:counter('n'):get { linearizable = true }"))
  end)

  it("ends a watch with an error", function()
    local stream <close> = assert(holt.http.request(url .. "/maps/m/changes", { stream = true, timeout = 2 * PATIENCE }))
    local text = assert(stream:read())
    lose_the_others()
    for piece in stream.read, stream do
      text = text .. piece
    end
    assert.matches("event: error\n", text)
  end)
end)

describe("a request with a key", function()
  cluster.guard(before_each, after_each)

  it("leaves no task behind if its answer is too large to be kept", function()
    local node = cluster.start(1, { max_entry_bytes = 4096 })[1]
    node:serve("large", function() return ("x"):rep(8192) end)
    local function call()
      return api.run(node, api.by_name.call_send, { subject = "large" }, { key = "k", fingerprint = "f" })
    end
    assert(node:counter("n"):add())
    local before = core.task_count()
    assert.equal(8192, #call().values[1])
    assert.equal("unknown", select(2, pcall(call)).code)
    test.wait_until("its tasks end", function() return core.task_count() <= before end)
  end)
end)

describe("the OpenAPI document", function()
  it("names each code of each operation under a status", function()
    local paths = holt.json.decode(require("holt.api.openapi")()).paths
    for _, operation in ipairs(api.routes) do
      local method, path = require("holt.api.places").of(operation)
      local named = {}
      for status, response in pairs(paths[path][method:lower()].responses) do
        for _, code in ipairs(response["x-codes"] or {}) do
          named[code] = tonumber(status)
        end
      end
      for _, code in ipairs(operation.errors) do
        assert.is_number(named[code], operation.name .. " " .. code)
      end
    end
    assert.same({ "contended", "exists" }, paths["/v1/maps/{name}/entries/{key}"].put.responses["412"]["x-codes"])
  end)
end)
