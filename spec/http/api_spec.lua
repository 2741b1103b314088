-- The API under /v1, at three real members.
-- Tags: http asan timers
local holt = require("holt")
local nginx = require("spec.helper.nginx")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")
local tokens = require("holt.api.tokens")

local PATIENCE = require("holt.test.waiting").timeout
local ALL, SENSOR = "all-0123456789abcdef", "sensor-0123456789abcdef"
local TOKENS = ("admin %s\nsensor %s allow emit readings.>; allow hear readings.>; deny hear readings.secret; allow read conf\n")
  :format(ALL, SENSOR)
local MEMBER = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  web = node:http { listen = "127.0.0.1:0", api_tokens = arg[1] }
  web:get("/*rest", function() return "the script's page" end)
  node:queue("mail", { attempts = 2, backoff = 0.01 })
  node:map("bytes", { codec = "raw" })
  log = assert(node:journal("audit", { codec = "json" }))
  heard, calls = {}, 0
  node:on("readings.*", function(value) heard[#heard + 1] = value end)
  node:serve("add", function(pair) calls = calls + 1 return pair[1] + pair[2] end)
]]

describe("the HTTP API", function()
  local nodes, urls

  local function start()
    nodes = test.up({ script = test.write("member.lua", MEMBER), nodes = require("holt.topology").mesh { "a", "b", "c" } },
      { args = { test.write("tokens", TOKENS) } })
    urls = nginx.front(nodes:wait_for("log and web.url"))
  end

  -- The status, the decoded body, and the response.
  local function ask(member, method, path, body, headers)
    headers = headers or {}
    headers.Authorization = headers.Authorization or "Bearer " .. ALL
    local response = assert(holt.http.request(urls[member] .. "/v1" .. path, { method = method, body = body, headers = headers }))
    response.headers.etag = nginx.strong(response.headers.etag)
    return response.status, response:json(), response
  end

  local function ok(...)
    local status, answer = ask(...)
    assert.equal(200, status, answer.error)
    return answer
  end

  local function refused(status, words, ...)
    local got, answer = ask(...)
    assert.equal(status, got, answer.error)
    assert.matches(words, answer.error, 1, true)
  end

  -- A connection on which this request has been sent.
  local function send(member, line, more, body)
    local connection = assert(holt.net.connect(urls[member]:match("//(.*)")))
    assert(connection:write(("%s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n%s\r\n%s"):format(line, #(body or ""),
      more or "Authorization: Bearer " .. ALL .. "\r\n", body or "")))
    return connection
  end

  -- The data of the next server-sent event, and its id.
  local function next_event(connection)
    local id
    while true do
      local line = assert(connection:read_line(PATIENCE))
      id = line:match("^id: (.*)") or id
      if line:find("^data: ") then
        return holt.json.decode(line:sub(7)), id
      end
    end
  end

  local function wait_for_polls(member, queue, count)
    nodes[member]:wait_for(("(require('holt.jobs.dispatcher').find(node, %q, false) or { idle = 0 }).idle == %d"):format(queue, count))
  end

  describe("at a running cluster", function()
    setup(start)

    it("writes maps under conditions, and shares them with scripts", function()
      local path = "/maps/conf/entries/app/mode"
      local _, first, response = ask("a", "PUT", path, '{"value":{"list":[],"n":9007199254740993}}', { ["If-None-Match"] = "*" })
      assert.equal(('"%d"'):format(first.revision), response.headers.etag)
      local read = select(3, ask("b", "GET", path))
      assert.equal(response.headers.etag, read.headers.etag)
      assert.matches('"list":[]', read.body, 1, true)
      assert.equal(9007199254740993, nodes.c:eval("node:map('conf'):get('app/mode', { linearizable = true }).n"))
      refused(412, "has the revision " .. first.revision, "b", "PUT", path, { value = 1 }, { ["If-None-Match"] = "*" })
      assert.is_true(ok("c", "PUT", path, { value = false }, { ["If-Match"] = response.headers.etag }).revision > first.revision)
      refused(412, "has the revision", "a", "DELETE", path, nil, { ["If-Match"] = response.headers.etag })
      assert.is_false(ok("a", "GET", path).value)
      ok("a", "DELETE", path)
      refused(404, 'has no key "app/mode"', "b", "GET", path)
      ok("a", "PUT", path, { value = 1, ttl = 0.05 })
      test.wait_until("it expires", function() return ask("b", "GET", path) == 404 end)
    end)

    it("loses no increment of callers that race with If-Match", function()
      local path, tasks = "/maps/race/entries/n", {}
      ok("a", "PUT", path, { value = 0 })
      for i, member in ipairs { "a", "b", "c", "a" } do
        tasks[i] = function()
          for _ = 1, 10 do
            repeat
              local entry = ok(member, "GET", path)
            until ask(member, "PUT", path, { value = entry.value + 1 }, { ["If-Match"] = '"' .. entry.revision .. '"' }) == 200
          end
        end
      end
      holt.all(tasks)
      assert.equal(40, ok("b", "GET", path).value)
    end)

    it("lists by prefix in pages, and resumes a watch at another member", function()
      nodes.a:eval("assert(node:map('users'):set_all { ['u/1'] = 1, ['u/2'] = 2, ['u/3'] = 3, v = 4, [5] = 5 })")
      local page = ok("b", "GET", "/maps/users/entries?prefix=u/&limit=2")
      assert.same({ "u/1", "u/2", true }, { page.entries[1].key, page.entries[2].key, page.has_more })
      local rest = ok("c", "GET", "/maps/users/entries?prefix=&after=u/2")
      assert.same({ 3, 4, 2, false }, { rest.entries[1].value, rest.entries[2].value, #rest.entries, rest.has_more })
      ok("a", "PUT", "/maps/users/entries/u/4", { value = "first" })
      local watch = send("b", "GET /v1/maps/users/changes?prefix=u/&since=" .. page.revision)
      next_event(watch)
      local change, id = next_event(watch)
      assert.same({ "insert", "u/4", "first" }, { change.type, change.key, change.value })
      watch:close()
      ok("a", "PUT", "/maps/users/entries/v", { value = "of another prefix" })
      ok("a", "DELETE", "/maps/users/entries/u/1")
      local again <close> = send("c", "GET /v1/maps/users/changes?prefix=u/",
        ("Authorization: Bearer %s\r\nLast-Event-ID: %s\r\n"):format(ALL, id))
      next_event(again)
      change = next_event(again)
      assert.same({ "remove", "u/1" }, { change.type, change.key })
      refused(410, "not from this cluster", "a", "GET", "/maps/users/changes?since=99999999999")
    end)

    it("leases jobs in batches, and takes a lease at any member", function()
      local ids = ok("a", "POST", "/queues/mail/jobs", { jobs = { { body = "x" }, { body = "y", id = "y" }, { body = { z = 1 } } } }).ids
      local jobs = ok("b", "POST", "/queues/mail/reserve", { count = 5 }).jobs
      assert.same({ { ids[1], "x" }, { "y", "y" }, { ids[3], { z = 1 } } },
        { { jobs[1].id, jobs[1].body }, { jobs[2].id, jobs[2].body }, { jobs[3].id, jobs[3].body } })
      ok("c", "POST", "/queues/mail/extend", { leases = { jobs[1].lease }, visibility = 60 })
      refused(400, "does not belong to queue 'other'", "c", "POST", "/queues/other/ack", { leases = { jobs[1].lease } })
      refused(400, "is not a lease", "c", "POST", "/queues/mail/ack", { leases = { jobs[1].lease, "17" } })
      assert.same({}, ok("c", "POST", "/queues/mail/ack", { leases = { jobs[1].lease } }).lost)
      assert.same({ jobs[1].lease }, ok("a", "POST", "/queues/mail/ack", { leases = { jobs[1].lease, jobs[2].lease } }).lost)
      refused(409, "the lease has ended", "a", "POST", "/queues/mail/extend", { leases = { jobs[2].lease } })
      ok("a", "POST", "/queues/mail/nack", { leases = { jobs[3].lease }, error = "no such address" })
      local second = ok("c", "POST", "/queues/mail/reserve", { wait = 10 }).jobs[1]
      assert.same({ 2, "no such address" }, { second.attempts, second.error })
      ok("c", "POST", "/queues/mail/nack", { leases = { second.lease } })
      assert.same({ z = 1 }, nodes.c:eval("node:queue('mail.dead'):peek()")) -- the script's `attempts` holds
    end)

    local function put_and_reserve(queue, count)
      local jobs, leases = {}, {}
      for i = 1, count do
        jobs[i] = { body = i }
      end
      ok("a", "POST", queue .. "/jobs", { jobs = jobs })
      for i, job in ipairs(ok("a", "POST", queue .. "/reserve", { count = count, visibility = 600 }).jobs) do
        leases[i] = job.lease
      end
      assert.equal(count, #leases)
      return leases
    end

    it("finds the ended leases of a large batch with an Idempotency-Key in a few round trips", function()
      local leases, ended = put_and_reserve("/queues/late", 1000), {}
      for i = 2, 1000, 2 do
        ended[i // 2] = leases[i]
      end
      ok("a", "POST", "/queues/late/nack", { leases = ended, delay = 0 })
      assert.equal(500, #ok("a", "POST", "/queues/late/reserve", { count = 1000, visibility = 600 }).jobs)
      nodes.b:delay(0.05) -- a round trip for each ended lease would outlast handler_timeout
      finally(function() nodes.b:delay(0) end)
      for _, member in ipairs { "b", "c" } do
        assert.same(ended, ok(member, "POST", "/queues/late/ack", { leases = leases }, { ["Idempotency-Key"] = "late" }).lost)
      end
      assert.equal(500, nodes.c:eval("node:queue('late'):counts().leased"))
    end)

    it("keeps the answer of a reserve below 1 MiB, also when the errors of its jobs are long", function()
      local queue, seen = "/queues/wordy", 0
      ok("a", "POST", queue .. "/nack", { leases = put_and_reserve(queue, 400), delay = 0, error = ("e"):rep(4000) })
      repeat
        local _, answer, response = ask("a", "POST", queue .. "/reserve", { count = 1000, visibility = 600 })
        assert.is_true(#response.body < 1 << 20, #response.body)
        seen = seen + #answer.jobs
      until #answer.jobs == 0
      assert.equal(400, seen)
    end)

    it("gives no job to a client that has gone, and answers the next request of one that stays", function()
      local gone = send("a", "POST /v1/queues/mail/reserve", nil, '{"wait":20}')
      wait_for_polls("a", "mail", 1)
      gone:close()
      wait_for_polls("a", "mail", 0)
      local stays <close> = send("a", "POST /v1/queues/mail/reserve", nil, '{"wait":20}')
      wait_for_polls("a", "mail", 1)
      assert(stays:write("GET /page HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"))
      ok("b", "POST", "/queues/mail/jobs", { jobs = { { body = "late" } } })
      assert.matches('"attempts":1.*the script\'s page$', (stays:read_all(PATIENCE)))
    end)

    it("gives back the job of a client that leaves while it is being reserved", function()
      ok("a", "POST", "/queues/hasty/jobs", { jobs = { { body = 1 } } })
      for _, member in ipairs { "a", "b", "c" } do
        nodes[member]:delay(0.05)
        send(member, "POST /v1/queues/hasty/reserve", nil, '{"wait":20,"visibility":600}'):close()
        holt.sleep(0.02) -- whether or not its reserve is under way by then
        nodes[member]:delay(0)
      end
      local job = test.wait_until("the job is back", function() return ok("a", "POST", "/queues/hasty/reserve", { wait = 1 }).jobs[1] end)
      assert.equal(1, job.attempts)
    end)

    it("forgets an Idempotency-Key after the seconds of Idempotency-TTL #slow", function()
      for path, body in pairs { ["/queues/brief/jobs"] = '{"jobs":[{"body":1}]}', ["/counters/forgotten/add"] = '{"amount":1}' } do
        local function send_it(request)
          return request("a", "POST", path, body, { ["Idempotency-Key"] = path, ["Idempotency-TTL"] = "1" })
        end
        local first = send_it(ok)
        test.wait_until("the request runs again", function()
          local status, again = send_it(ask)
          if status == 503 and again.code == "again" then -- The key has expired during this request.
            return false
          end
          assert.equal(200, status, again.error)
          return again.value ~= first.value or again.ids and again.ids[1] ~= first.ids[1]
        end)
        refused(400, "at most 3600", "a", "POST", path, body, { ["Idempotency-Key"] = "long", ["Idempotency-TTL"] = "3601" })
      end
    end)

    it("does a repeated request once, at any member", function()
      local function twice(path, body, method)
        local key = holt.uuid.v4()
        local first = ok("a", method or "POST", path, body, { ["Idempotency-Key"] = key })
        assert.same(first, ok("b", method or "POST", path, body, { ["Idempotency-Key"] = key }))
        return first, key
      end
      local _, key = twice("/queues/once/jobs", '{"jobs":[{"body":1},{"body":2}]}')
      refused(422, "another request", "c", "POST", "/queues/once/jobs", { jobs = { { body = 3 } } }, { ["Idempotency-Key"] = key })
      local jobs = twice("/queues/once/reserve", '{"count":9}').jobs
      assert.equal(2, #jobs)
      ok("c", "POST", "/queues/once/ack", { leases = { jobs[1].lease } })
      assert.same({ jobs[1].lease }, twice("/queues/once/ack", { leases = { jobs[1].lease, jobs[2].lease } }).lost)
      assert.same({}, ok("c", "POST", "/queues/once/reserve").jobs)
      assert.equal(twice("/maps/conf/entries/k", { value = 1 }, "PUT").revision, ok("c", "GET", "/maps/conf/entries/k").revision)
      assert.same({ 3 }, twice("/calls/add", { value = { 1, 2 } }).values)
      local calls = nodes:eval("calls")
      assert.equal(1, calls.a + calls.b + calls.c)
      refused(503, "nobody.home", "a", "POST", "/calls/nobody.home", nil, { ["Idempotency-Key"] = "failed" })
      nodes.b:eval("node:serve('nobody.home', function() return 'now' end)")
      assert.same({ "now" }, ok("b", "POST", "/calls/nobody.home", nil, { ["Idempotency-Key"] = "failed" }).values)
    end)

    it("shares locks with scripts, and their fences guard writes", function()
      local first = ok("a", "POST", "/locks/door/acquire", { ttl = 30 })
      refused(409, "is held by", "b", "POST", "/locks/door/acquire", { wait = 0.05 })
      assert.equal("locked", nodes.c:eval("select(2, node:lock('door', { try = true })).code"))
      ok("b", "POST", "/locks/door/extend", { lease = first.lease, ttl = 0.05 })
      local second = ok("c", "POST", "/locks/door/acquire", { wait = 10 })
      ok("c", "PUT", "/maps/guarded/entries/k", { value = "second", fence = second.fence })
      refused(409, "a newer holder", "a", "PUT", "/maps/guarded/entries/k", { value = "first", fence = first.fence })
      refused(409, "the lease has ended", "a", "POST", "/locks/door/release", { lease = first.lease })
      refused(400, "does not belong to lock 'gate'", "a", "POST", "/locks/gate/release", { lease = second.lease })
      ok("a", "POST", "/locks/door/release", { lease = second.lease })
      assert.is_true(nodes.b:eval("local lock <close> = node:lock('door') return lock ~= nil"))
    end)

    it("takes a lock that the caller holds as the lease of an entry", function()
      ok("a", "POST", "/locks/seat/acquire", { ttl = 0.05 })
      local lease = ok("a", "POST", "/locks/seat/acquire", { ttl = 600, wait = 10 }).lease
      local body = { value = 1, lock = "seat", lease = lease }
      ok("b", "PUT", "/maps/seats/entries/plain", body)
      ok("c", "PUT", "/maps/seats/entries/new", body, { ["If-None-Match"] = "*" })
      refused(400, "needs both", "a", "PUT", "/maps/seats/entries/k", { value = 1, lease = lease })
      refused(400, "either", "a", "PUT", "/maps/seats/entries/k", { value = 1, lock = "seat", lease = lease, ttl = 1 })
      refused(400, "does not belong", "a", "PUT", "/maps/seats/entries/k", { value = 1, lock = "other", lease = lease })
      assert.equal(2, #ok("a", "GET", "/maps/seats/entries").entries)
      ok("a", "POST", "/locks/seat/release", { lease = lease })
      refused(409, "the lease has ended", "b", "PUT", "/maps/seats/entries/late", body)
      assert.same({}, ok("a", "GET", "/maps/seats/entries").entries)
    end)

    it("appends to a journal, and reads it in pages", function()
      local hashes = {}
      for i = 1, 3 do
        hashes[i] = ok("a", "POST", "/journals/audit/entries", { type = "Paid", payload = { n = i }, key = "o1", holders = 2 }).hash
      end
      local page = ok("b", "GET", "/journals/audit/entries?after=0&limit=2")
      local rest = ok("b", "GET", "/journals/audit/entries?key=o1&after=" .. page.entries[2].position)
      assert.is_false(rest.entries[1].proven)
      local sensor = { Authorization = "Bearer " .. SENSOR }
      refused(403, "'fetch audit'", "a", "GET", "/journals/audit/entries", nil, sensor)
      refused(403, "'append audit'", "a", "POST", "/journals/audit/entries", { type = "Paid", payload = 1 }, sensor)
      assert.same({ true, false, { n = 3 } }, { page.has_more, rest.has_more, rest.entries[1].payload })
      assert.same(hashes, { page.entries[1].hash, page.entries[2].hash, rest.entries[1].hash })
      refused(404, "has not opened a journal", "a", "GET", "/journals/none/entries")
      local entry = { type = "Refunded", payload = 1, entry_id = "r1", holders = 2 }
      local first = ok("a", "POST", "/journals/audit/entries", entry)
      assert.is_true(first.is_new)
      assert.same({ hash = first.hash, is_new = false }, ok("b", "POST", "/journals/audit/entries", entry))
      entry.key = "o1"
      refused(400, "only one of them", "a", "POST", "/journals/audit/entries", entry)
    end)

    it("reads a journal on both sides of an entry that it cannot decode, and tells its position", function()
      nodes.a:eval("soil = assert(node:journal('soil', { codec = 'json' }))")
      nodes.b:eval("soil = assert(node:journal('soil', { codec = 'raw' }))")
      nodes.b:eval("for _, text in ipairs { '1', 'no JSON', '3' } do assert(soil:emit('Soil', text, { holders = 1 })) end")
      local PATH = "/journals/soil/entries?"
      local page = ok("a", "GET", PATH .. "limit=1")
      assert.same({ 1, true }, { page.entries[1].payload, page.has_more })
      assert.same(page, ok("a", "GET", PATH .. "limit=9"))
      local status, failure = ask("a", "GET", PATH .. "after=" .. page.entries[1].position)
      assert.equal(400, status)
      local rest = ok("a", "GET", PATH .. "after=" .. failure.position)
      assert.same({ 3, false }, { rest.entries[1].payload, rest.has_more })
      assert.same({ entries = {}, has_more = false }, ok("a", "GET", PATH .. "after=" .. rest.entries[1].position))
    end)

    it("emits and subscribes within the rules of a token, until that is taken out of the file", function()
      local bearer = "Bearer " .. SENSOR
      local events <close> = send("b", "GET /v1/events/readings.*", "Authorization: " .. bearer .. "\r\n")
      next_event(events)
      for _, subject in ipairs { "secret", "hall" } do
        ok("b", "POST", "/events/readings." .. subject, { values = { subject } }, { Authorization = bearer })
      end
      assert.same({ subject = "readings.hall", origin = "b", values = { "hall" } }, (next_event(events)))
      nodes:wait_for("heard[2] == 'hall'")
      refused(403, "lacks the right 'write conf'", "a", "PUT", "/maps/conf/entries/x", { value = 1 }, { Authorization = bearer })
      refused(403, "lacks the right 'lock conf'", "a", "POST", "/locks/conf/acquire", nil, { Authorization = bearer })
      refused(404, "has no key", "a", "GET", "/maps/conf/entries/x", nil, { Authorization = bearer })
      refused(401, "not in the node's file", "a", "GET", "/maps/conf/entries/x", nil, { Authorization = "Bearer guess" })
      refused(403, "holt's own", "a", "PUT", "/maps/holt.requests/entries/x", { value = 1 })
      assert(holt.file.write(test.folder() .. "/tokens", "admin " .. ALL)) -- in one step, or a node may read it empty
      test.wait_until("it is revoked", function() return ask("b", "GET", "/maps/conf/entries", nil, { Authorization = bearer }) == 401 end)
    end)

    it("names what is wrong with a request, and changes nothing", function()
      local before = nodes.a:eval("assert(node:barrier()) return #node:objects()")
      for words, body in pairs {
        ["not JSON"] = '{"jobs":',
        ["a JSON object"] = "[1]",
        ["did you mean 'jobs'"] = '{"job":[]}',
        ["'jobs' must have at least 1 items"] = '{"jobs":[]}',
        ["'jobs[1].body' is missing or null"] = '{"jobs":[{"body":1},{"body":null}]}',
        ["'jobs[0].priority' must be a whole number"] = '{"jobs":[{"body":1,"priority":"high"}]}',
        ["more digits"] = '{"jobs":[{"body":123456789012345678901234567890}]}',
        ["belongs in the path"] = '{"name":"other","jobs":[{"body":1}]}',
      } do
        refused(400, words, "a", "POST", "/queues/fresh/jobs", body)
      end
      refused(400, "'limit' must be at most 1000", "a", "GET", "/maps/fresh/entries?limit=5000")
      refused(400, "raw", "a", "PUT", "/maps/bytes/entries/k", { value = { 1 } })
      refused(400, "not UTF-8", "a", "PUT", "/maps/fresh/entries/%FF", { value = 1 })
      refused(409, "is a map, not a queue", "a", "POST", "/queues/bytes/jobs", { jobs = { { body = 1 } } }) -- opened, and still empty
      refused(409, "is a queue, not a map", "a", "PUT", "/maps/mail/entries/k", { value = 1 })
      assert.equal(before, nodes.a:eval("assert(node:barrier()) return #node:objects()"))
    end)

    it("never fails with 500, whatever the fields #slow", function()
      local values = { "1", "-1", "0.5", "1e300", '""', '"a"', '"\\u0000"', '"a..b"', "null", "true", "[]", "[1]", '["a"]', "{}",
        '[{"body":1}]' }
      math.randomseed(1)
      for _, operation in ipairs(require("holt.api").routes) do
        local method, path, places = require("holt.api.places").of(operation)
        local names = {}
        for name in pairs(places) do
          names[#names + 1] = name
        end
        table.sort(names)
        for _ = 1, operation.feed and 0 or seeds.sample_of(25, 8) do
          local body, query = {}, {}
          for _, name in ipairs(names) do
            local value = name ~= "wait" and name ~= "holders" and math.random(2) == 1 and values[math.random(#values)]
            body[#body + 1] = value and places[name] == "body" and ('"%s":%s'):format(name, value) or nil
            query[#query + 1] = value and places[name] == "query" and name .. "=" .. holt.http.escape(value) or nil
          end
          local name = operation.name:find("^journal_") and "audit" or "fuzz-" .. operation.name:match("%a+")
          local target = path:sub(4):gsub("{%a+}", name) .. "?" .. table.concat(query, "&")
          local text = method:find("^P") and "{" .. table.concat(body, ",") .. "}" or nil
          assert.not_equal(500, (ask("a", method, target, text)), target .. " " .. tostring(text))
        end
      end
    end)

    it("describes itself, and has the same operations at the control socket", function()
      local document = ok("a", "GET", "/openapi.json")
      local get = document.paths["/v1/maps/{name}/entries/{key}"].get
      assert.same({ "3.1.0", "map_get", "name", "path" },
        { document.openapi, get.operationId, get.parameters[1].name, get.parameters[1]["in"] })
      local control = assert(require("holt.control").connect(nodes.b.control))
      finally(function() control:close() end)
      local revision = assert(control:request { op = "map_set", name = "conf", key = "c", value = 7 }).revision
      assert.same({ value = 7, revision = revision }, ok("a", "GET", "/maps/conf/entries/c"))
    end)
  end)

  it("ends long polls at a reload and a stop, and leases outlast the member that gave them #slow", function()
    start()
    ok("a", "POST", "/queues/mail/jobs", { jobs = { { body = 1 } } })
    local job, lock = ok("a", "POST", "/queues/mail/reserve").jobs[1], ok("a", "POST", "/locks/door/acquire", { ttl = 60 })
    for _, finish in ipairs { function() return nodes.a:holt("reload"):wait() end, function() return nodes.a:stop() end } do
      local poll = holt.go(ok, "a", "POST", "/queues/mail/reserve", { wait = 20 })
      wait_for_polls("a", "mail", 1)
      assert.equal(0, finish())
      assert.same({ true, { jobs = {} } }, { poll:join() })
    end
    assert.not_matches("cancel", nodes.a:output())
    assert.same({}, ok("b", "POST", "/queues/mail/ack", { leases = { job.lease } }).lost)
    ok("c", "POST", "/locks/door/release", { lease = lock.lease })
  end)

  it("of --api still holds long polls after a reload, and after a refused one", function()
    local url, script = "http://127.0.0.1:" .. test.free_port(), 'node = require("holt").node { cluster = { members = 1 } } node:queue("q")'
    local path = test.write("one.lua", script)
    nodes, urls = { a = test.start { name = "a", file = path, flags = { "--http", url:match("//(.*)"), "--api" } } }, { a = url }
    for i, text in ipairs { script, script .. " error('refused')" } do
      test.write("one.lua", text)
      assert.equal(i == 1, nodes.a:holt("reload"):wait() == 0)
      local poll = holt.go(ok, "a", "POST", "/queues/q/reserve", { wait = 20 })
      wait_for_polls("a", "q", 1)
      ok("a", "POST", "/queues/q/jobs", { jobs = { { body = i } } })
      assert.equal(i, select(2, poll:join()).jobs[1].body)
    end
  end)

  it("is off unless asked for, and without tokens answers only programs of this machine", function()
    local node <close> = holt.node {}
    local plain, open = node:http { listen = "127.0.0.1:0" }, node:http { listen = "127.0.0.1:0", api = true }
    local function status(web, headers)
      return assert(holt.http.request(web.url .. "/v1/events/a", { method = "POST", headers = headers })).status
    end
    assert.same({ 404, 200, 403, 403, 403 }, { status(plain), status(open), status(open, { Origin = "https://example.org" }),
      status(open, { Host = "example.org" }), status(open, { ["X-Forwarded-For"] = "192.0.2.1" }) })
    assert.matches("api_tokens", select(2, pcall(node.http, node, { listen = "192.0.2.1:80", tls = "a", api = true })).message)
  end)
end)

describe("a file of tokens", function()
  it("is read as editors write it, and a faulty line is named without its token", function()
    local parsed = tokens.parse("\xEF\xBB\xBF# comment\r\n\r\n  shop\t" .. ALL .. "  allow write a.*; deny write a.b; \r\n")
    local token = parsed[holt.crypto.sha256(ALL)]
    for name, is_allowed in pairs { ["a.c"] = true, ["a.b"] = false, ["a..c"] = false, a = false } do
      assert.equal(is_allowed, tokens.allows(token, "write", name), name)
    end
    assert.is_true(tokens.allows(token, "read", "a.c"))
    for words, line in pairs { ["NAME TOKEN"] = ALL, ["at least 16"] = "a short", ["allow or deny"] = "a " .. ALL .. " write a" } do
      local _, problem = tokens.parse("\n" .. line)
      assert.matches("line 2: .*" .. words, problem)
      assert.not_matches(ALL, problem, 1, true)
    end
  end)

  it("is refused if it is not UTF-8", function()
    assert.matches("^line 2 is not UTF%-8 text.*iconv", select(2, tokens.parse("\n# Z\xFCrich\n")))
    assert.matches("^line 1 is not UTF%-8 text.*iconv", select(2, tokens.parse((TOKENS:gsub(".", "%0\0")))))
  end)

  it("is parsed or refused, whatever its bytes #slow", function()
    math.randomseed(1)
    for _ = 1, 3000 do
      local at = math.random(#TOKENS)
      local parsed, problem = tokens.parse(TOKENS:sub(1, at - 1) .. string.char(math.random(0, 255)) .. TOKENS:sub(at + math.random(0, 9)))
      assert.is_true(type(parsed) == "table" or type(problem) == "string")
    end
  end)
end)
