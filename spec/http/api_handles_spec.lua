-- The handles that the API keeps for objects that the script has not opened.
-- Tags: http
local api = require("holt.api")
local classes = require("holt.objects.classes")
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

for _, place in ipairs { "member", "client" } do
  describe("the API at a " .. place, function()
    local node, other
    cluster.guard(before_each, after_each)
    before_each(function()
      local member, client = cluster.start(1)[1], cluster.client("c", nil, { request_timeout = PATIENCE })
      node, other = member, client
      if place == "client" then
        node, other = client, member
      end
    end)

    local function run(operation, request, caller)
      return api.run(node, api.by_name[operation], request, caller)
    end

    local function code_of(...)
      return select(2, pcall(run, ...)).code
    end

    local function set(name, value)
      return run("map_set", { name = name, key = "k", value = value })
    end

    local function put(name, body)
      return run("job_put", { name = name, jobs = { { body = body } } })
    end

    local function stored(name, opts)
      return other:map(name, opts):get("k", { linearizable = true })
    end

    local function destroy(name)
      assert(other:destroy(name, { force = true }))
      assert(node:barrier())
    end

    it("follows an object that is made again with another codec or kind", function()
      set("m", "first")
      destroy("m")
      assert(other:map("m", { codec = "json" }):set("k", "second"))
      assert(node:barrier())
      assert.equal("second", run("map_get", { name = "m", key = "k" }).value)
      destroy("m")
      set("m", "third")
      assert.equal("third", stored("m", { codec = "msgpack" }))
      destroy("m")
      put("m", "fourth")
      assert.equal("wrong_kind", code_of("map_get", { name = "m", key = "k" }))
      assert.equal("fourth", run("job_reserve", { name = "m" }).jobs[1].body)
    end)

    it("follows a new codec while another call still uses the old handle", function()
      assert(other:map("m", { codec = "json" }):set("k", "first"))
      assert(node:barrier())
      local call <close> = require("holt.api.call").new(node, api.by_name.map_watch)
      call:open("map", { name = "m" })
      destroy("m")
      set("m", "second")
      assert.equal("second", stored("m", { codec = "msgpack" }))
    end)

    it("ends a long poll without an error if a put makes its queue again with another codec", function()
      local member = place == "member" and node or other
      assert(other:queue("q", { codec = "json" }):put("first"))
      assert(node:barrier())
      run("job_reserve", { name = "q" })
      local poll = holt.go(pcall, run, "job_reserve", { name = "q", wait = 20 })
      test.wait_until(function() return require("holt.jobs.dispatcher").idle_workers(member, "q") > 0 end)
      destroy("q")
      put("q", "second")
      assert.same({ true, true, { jobs = {} } }, { poll:join() })
      assert.equal("second", run("job_reserve", { name = "q" }).jobs[1].body)
    end)

    it("follows the stored options of a queue, and checks the right to its new dead letter queue", function()
      local caller = { may = function(_, name) return name == "q" end }
      put("q", 1)
      run("job_reserve", { name = "q" }, caller)
      assert(other:queue("q"):configure { attempts = 1, dead = "failed", visibility = 77 })
      assert(node:barrier())
      put("q", 2)
      assert.equal("denied", code_of("job_reserve", { name = "q" }, caller))
      assert.equal(77, run("job_reserve", { name = "q" }).visibility)
    end)

    it("follows the options of a queue that is made again", function()
      for _, visibility in ipairs { 77, 88 } do
        assert(other:queue("q"):configure { visibility = visibility })
        assert(node:barrier())
        put("q", 1)
        assert.equal(visibility, run("job_reserve", { name = "q" }).visibility)
        destroy("q")
      end
    end)

    it("creates a destroyed dead letter queue again, with the codec of its queue", function()
      local queue = other:queue("q", { codec = "json", attempts = 1, dead = "failed" })
      assert(queue:put(1) and queue:put(2) and node:barrier())
      run("job_reserve", { name = "q" })
      destroy("failed")
      run("job_reserve", { name = "q" })
      assert.equal(queue.agreement, assert(other:object("failed")).agreement)
    end)

    it("uses the handle that the script opens later, until the script closes it", function()
      set("m", "first")
      local own = node:map("m", { ttl = 1000 })
      set("m", "second")
      assert.is_number(own:ttl_of("k", { linearizable = true }))
      own:close()
      set("m", "third")
      assert.is_falsy(other:map("m"):ttl_of("k", { linearizable = true }))
      node:queue("m")
      assert.equal("wrong_kind", code_of("map_get", { name = "m", key = "k" }))
    end)

    it("leaves no handle that follows changes after a long poll", function()
      put("q", 1)
      run("job_reserve", { name = "q", wait = 1 })
      local member = place == "member" and node or other
      test.wait_until(function() return not require("holt.jobs.dispatcher").find(member, "q", false) end)
    end)

    it("acknowledges the jobs of a request in one entry, although some leases have ended, and frees the key of a canceled job", function()
      local queue = other:queue("q")
      for body, opts in ipairs { {}, { id = "canceled", key = "k" }, {}, { key = "k" } } do
        assert(queue:put(body, opts))
      end
      local jobs = run("job_reserve", { name = "q", count = 3 }).jobs
      local a, b, c = jobs[1].lease, jobs[2].lease, jobs[3].lease
      assert(queue:cancel("canceled"))
      local before = set("m", "before").revision
      assert.same({ b, a }, run("job_ack", { name = "q", leases = { a, b, a, c } }).lost)
      local entries = set("m", "after").revision - before - 1
      assert.is_true(entries <= 2, entries) -- The leader may add an entry that only tells the time.
      assert.equal("fenced", code_of("job_ack", { name = "q", leases = { a, b, c } }))
      assert.equal(4, run("job_reserve", { name = "q" }).jobs[1].body)
    end)

    it("keeps the fields of each job apart in a put and in a reserve", function()
      local given = { { body = 1 }, { body = 2, id = "named", key = "k" }, { body = "\xff" }, { body = 4, tenant = "t" }, { body = 5 } }
      local ids = run("job_put", { name = "q", jobs = given }, { key = "request", fingerprint = "" }).ids
      local found = {}
      for _, job in ipairs(run("job_reserve", { name = "q", count = 5 }).jobs) do
        found[job.id] = { job.body_exact or job.body, key = job.key, tenant = job.tenant }
      end
      assert.same({ [ids[1]] = { 1 }, named = { 2, key = "k" }, [ids[3]] = { { ["$bytes"] = "/w==" } }, [ids[4]] = { 4, tenant = "t" },
        [ids[5]] = { 5 } }, found)
    end)

    it("gives the exact twin of each field of a job that JSON cannot say, also before a plain job", function()
      local queue = other:queue("q")
      for field, opts in pairs { body = {}, id = { id = "\xff" }, key = { key = "\xff" }, tenant = { tenant = "\xff" } } do
        assert(queue:put(field == "body" and "\xff" or "odd", opts) and queue:put("plain"))
        local jobs = run("job_reserve", { name = "q", count = 2 }).jobs
        local odd = jobs[1].body == "plain" and jobs[2] or jobs[1]
        assert.same({ ["$bytes"] = "/w==" }, odd[field .. "_exact"], field)
      end
    end)

    if place == "member" then
      it("opens a queue once for many long polls", function()
        put("q", 1)
        local queues = classes.of("queue")
        local new = queues.new
        finally(function() queues.new = new end)
        function queues.new()
          error("the queue was opened again")
        end
        for body = 1, 3 do
          assert.equal(body, run("job_reserve", { name = "q", wait = 1 }).jobs[1].body)
          put("q", body + 1)
        end
      end)

      it("opens an object once for many requests, and keeps at most 256 handles", function()
        local maps, made, tasks = classes.of("map"), {}, {}
        local new = maps.new
        finally(function() maps.new = new end)
        function maps.new(...)
          made[#made + 1] = new(...)
          return made[#made]
        end
        for i = 1, 300 do
          tasks[i] = function() set("m" .. i, i) end
        end
        assert(holt.all(tasks))
        local open = require("holt.util.lists").filter(made, function(handle) return not handle.closed end)
        assert.equal(256, #open)
        assert.equal("not_found", code_of("map_get", { name = "absent", key = "k" }))
        assert.is_true(made[301].closed)
        for _, handle in ipairs(open) do
          set(handle.name, "again")
        end
        assert.equal(301, #made)
      end)
    end
  end)
end

describe("the API at a member that has kept handles", function()
  local SCRIPT = [[
    node = require("holt").node { cluster = { members = 1 } }
    function run(operation, request)
      local api = require("holt.api")
      return api.run(node, api.by_name[operation], request)
    end
    function set(value)
      run("map_set", { name = "m", key = "k", value = value })
    end
  ]]
  local HAS_TTL = 'local map <close> = node:map("m", {}) return type(map:ttl_of("k")) == "number"'

  it("uses the handle of the present script after each reload, stops, and starts from a copy", function()
    local report = test.sim.run({ script = test.write("plain.lua", SCRIPT), nodes = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval(1, 'set("first") run("job_put", { name = "q", jobs = { { body = 1 } } }) run("job_reserve", { name = "q" })')
      local copy = s:copy_disk(1)
      assert(s:reload(1, { script = test.write("expiring.lua", SCRIPT .. 'map = node:map("m", { ttl = 1000 })') }))
      s:eval(1, 'set("second")')
      assert.is_true(s:eval(1, HAS_TTL))
      assert(s:reload(1, { script = test.write("plain.lua", SCRIPT) }))
      s:eval(1, 'set("third")')
      assert.is_false(s:eval(1, HAS_TTL))
      s:stop(1)
      assert.same({ "down", 0 }, { s:state(1) })
      s:restore_disk(1, copy)
      s:restart(1)
      s:ready()
      assert.equal("first", s:eval(1, 'return run("map_get", { name = "m", key = "k" }).value'))
    end)
    assert.is_nil(report.failure and report.failure.text)
  end)
end)
