-- Tags: release
local nodes = require("holt.test")
local releases = require("spec.helper.releases")

-- Members of an older release are replaced one by one, under load.
local SCRIPT = [[
  holt, workload = require "holt", dofile("spec/helper/workload.lua")
  node = holt.node { connect = CONNECT, request_timeout = 5,
    cluster = { name = "upgrade", members = 3, election_timeout = 0.3, heartbeat = 0.03 } }
]]
local NEXT_AFTER_FAILURE = [[
  local queue = node:queue("hooks")
  assert(queue:clear() ~= nil and queue:put("failed") and queue:put("healthy") and queue:reserve():nack({ delay = 0 }))
  return (queue:pop())]]

describe("members of an older release that are started again with this one", function()
  releases.all("elect a leader together with new members when theirs is killed", function(OLD, NEW)
    local list = {}
    for i, program in ipairs { NEW, OLD, NEW } do
      nodes.executable = program
      list[i] = nodes.start { name = "n" .. i, connect = { list[1], list[2] }, flags = { "--data=" .. nodes.folder() .. "/n" .. i },
        script = SCRIPT:gsub("CONNECT", "nil") }
    end
    for _, victim in ipairs { 1, 2 } do -- an old and a new one are left; then two new ones
      local term = list[victim]:eval("assert(node:ready(20)) assert(node:transfer(node.name)) return node:status().term", 30)
      list[3]:wait_for(("node:leader() == 'n%d'"):format(victim))
      list[victim]:kill()
      assert.is_true(list[3]:eval(("return node:map('stock'):set(%d, true, { timeout = 20 })"):format(victim), 30))
      assert.is_true(list[3]:eval("return node:status().term") > term)
      nodes.executable = victim == 2 and OLD or NEW
      list[victim]:restart()
    end
    assert.is_true(list[2]:eval("assert(node:ready(20)) return node:map('stock'):get(2, { linearizable = true })", 30))
  end)

  releases.all("share a slow network with new members: large values cause no election, and a snapshot reaches them", function(OLD, NEW)
    local list, script = {}, nodes.write("member.lua", [[
      node = require("holt").node { cluster = { members = 3, election_timeout = 2, snapshot_threshold = 1500 } }
      files = node:map("files")
    ]])
    for i, program in ipairs { NEW, NEW, OLD } do
      nodes.executable = program
      list[i] = nodes.run(script, { name = "n" .. i, connect = { list[1], list[2] } })
    end
    local write = "return files:set(node.name, ('x'):rep(3000000), { timeout = 60 })"
    for _, leader in ipairs { 3, 1 } do -- an old leader, then a new one
      local term = list[leader]:eval("assert(node:ready(20)) assert(node:transfer(node.name)) return node:status().term", 30)
      list[leader]:throttle(5e5) -- the value takes three election time-outs
      assert.is_true(list[leader]:eval(write, 70))
      list[leader]:throttle(0)
      assert.equal(term, list[2]:eval("assert(node:barrier(20)) return node:status().term", 30))
    end
    list[3]:cut()
    list[1]:eval([[
      local writers = {}
      for i = 1, 100 do
        writers[i] = function() for _ = 1, 31 do assert(files:set("small", 0)) end end
      end
      assert(require("holt").all(writers) and files:set("small", 3100))]], 60)
    list[1]:wait_for("node:status().cluster.first > 100")
    list[3]:heal()
    list[3]:wait_for("files:get('small') == 3100 and #files:get('n1') == 3000000", 30)
  end)

  releases.all("answer every call meanwhile, and refuse in words what not all of them know yet", function(OLD, NEW, version)
    nodes.executable = OLD
    local port, list = nodes.free_ports(3), {}
    for i = 1, 3 do
      local others = {}
      for j = 1, 3 do
        others[#others + 1] = j ~= i and ('"127.0.0.1:%d"'):format(port + j - 1) or nil
      end
      list[i] = nodes.start({
        name = "n" .. i,
        listen = "127.0.0.1:" .. port + i - 1,
        script = SCRIPT:gsub("CONNECT", "{ " .. table.concat(others, ", ") .. " }"),
        flags = { "--data=" .. nodes.folder() .. "/n" .. i },
      })
    end
    list[1]:eval("assert(node:ready(20)) assert(workload.open_bank(node))", 30)
    local vouchers = "local map = node:map('vouchers', { initial = { welcome = 50, spring = 10 } }) assert(map:ready(20)) "
    list[1]:eval(vouchers .. "assert(map:remove('welcome'))", 30)
    local origin = 0
    local function work(node)
      origin = origin + 1
      node:eval("assert(node:ready(20))", 30)
      node:eval(("work = workload.start { node = node, path = %q, origin = %d, clients = 4, timeout = 5 } return true"):format(
        nodes.folder() .. "/calls" .. origin, origin))
    end
    local function rest(node)
      node:eval("work.is_over = true return true")
      node:wait_for("work.running == 0", 20)
      local codes, problems, failed = node:eval("return work.recorder.codes, work.recorder.problems, work.recorder.failed")
      assert.same({}, codes, table.concat(failed, "\n"))
      assert.same({}, problems)
    end
    for _, node in ipairs(list) do
      work(node)
    end
    nodes.executable = NEW
    for i, node in ipairs(list) do
      rest(node)
      assert.equal(0, node:stop())
      node:restart()
      work(node)
      assert.is_nil(node:eval(vouchers .. "return map:get('welcome')", 30))
      if i < 3 then
        assert.is_true(node:eval("local lock <close> = node:lock('early') return lock ~= nil"))
        assert.is_true(node:eval("return node:queue('jobs'):push('old')"))
        assert.equal(version < 4 and "failed" or "healthy", node:eval(NEXT_AFTER_FAILURE)) -- the rule of the older members
      end
      if i < 3 and version < 3 then
        local code, text = node:eval("local done, err = node:map('vouchers'):destroy() return err.code, err.message")
        assert.equal("wrong_version", code)
        assert.matches("update", text)
        assert.same({ true, true, "wrong_version", "wrong_version" }, { node:eval([[
          local queue, at = node:queue("timed " .. node.name), os.time() + 500
          assert(queue:put(0, { at = at }))
          assert(node:txn(function(t) t:put(queue, 1, { at = at }) t:put(queue, 2) end))
          local job = assert(queue:reserve())
          return queue:get(0).delay > 400, queue:get(1).delay > 400, select(2, queue:cancel(0)).code,
            select(2, node:txn(function(t) t:ack(job) end)).code]]) })
      end
    end
    for _, node in ipairs(list) do
      assert.is_true(node:eval("return node:queue('jobs'):put('new', { id = node.name })"))
      node:eval("assert(node:lock('door', { wait = 5 })):close()")
    end
    for _, node in ipairs(list) do
      rest(node)
    end
    nodes.wait_until("the new rule holds", function() return list[1]:eval(NEXT_AFTER_FAILURE) == "healthy" end)
    assert.is_true(list[1]:eval("return node:map('vouchers'):destroy()"))
    for _, object in ipairs(list[1]:eval("return node:objects()")) do
      assert.is_nil(object.name:find("^lock:"))
    end
    assert.same({ "old", "old", "new", "new", "new" }, list[2]:eval("return node:queue('jobs'):export().items"))
  end)

  releases.one("HOLT_OLDEST", "refuse their own writes at their quota, and agree on one once the last member is updated", function(OLD, NEW)
    local script = [[
      local holt = require "holt"
      node = holt.node { cluster = { members = 2, max_state_bytes = QUOTA } }
      function put() local ok, err = node:queue("q"):push(("x"):rep(100000)) return ok or err.code end]]
    local function start(name, quota, connect)
      return nodes.start({ name = name, script = script:gsub("QUOTA", quota), connect = { connect },
        flags = { "--data=" .. nodes.folder() .. "/" .. name } })
    end
    local new = start("new", "1 << 20")
    nodes.executable = OLD
    local old = start("old", "nil", new)
    new:eval("assert(node:ready(20)) for _ = 1, 10 do assert(put() == true) end", 30)
    assert.equal("full", new:eval("return put()"))
    assert.equal("wrong_version", new:eval("return select(2, node:set_quota(2 << 20)).code"))
    assert.is_true(old:eval("assert(node:ready(20)) return put()", 30))
    local hash = "assert(node:barrier(20)) return node:status().state_hash"
    assert.equal(old:eval(hash), new:eval(hash))
    nodes.executable = NEW
    assert.equal(0, old:stop())
    old:restart()
    old:wait_for("node:status().cluster.quota_source == 'voters'", 20)
    assert.equal("full", old:eval("return put()"))
    assert.equal(old:eval(hash), new:eval(hash))
  end)

  releases.one("HOLT_OLD", "retry dead letters before and after the update, and then keep the ids of jobs", function(OLD, NEW)
    local function start(name, program, connect)
      nodes.executable = program
      local script = "node = require('holt').node { cluster = { members = 2 } }; q = node:queue('q', { attempts = 1 })"
      return nodes.start({ name = name, script = script, connect = { connect }, listen = true,
        flags = { "--data=" .. nodes.folder() .. "/" .. name } })
    end
    local new = start("new", NEW)
    local old = start("old", OLD, new)
    old:eval("assert(node:ready(20) and q:put('a', { id = 'a' }) and q:put('b') and q:reserve():nack() and q:reserve():nack())", 60)
    assert.same({ 1, true, "a" }, new:eval("{ q:retry { id = 'a' }, q:import(q:export()), (q:pop()) }", 60))
    assert.equal(0, old:stop())
    start("old", NEW, new)
    local next_id = [[
      assert(node:ready(20) and node:queue("q.dead"):retry() == 1)
      local job = q:reserve()
      assert(job.body == "b" and job:nack())
      return job.id]]
    nodes.wait_until("the id stays", function() return new:eval(next_id, 60) == new:eval(next_id, 60) end)
  end)

  releases.one("HOLT_OLDER", "refuse tenants and results until the last is updated; then an old client does such jobs", function(OLD, NEW)
    local function start(name, cluster, connect)
      local script = ("node = require('holt').node { cluster = %s }"):format(cluster or "{ client = true }")
      return nodes.start({ name = name, script = script, connect = { connect }, listen = cluster ~= nil,
        flags = cluster and { "--data=" .. nodes.folder() .. "/" .. name } })
    end
    local new = start("new", "{ members = 2 }")
    nodes.executable = OLD
    local old, old_client = start("old", "{ members = 2 }", new), start("old-client", nil, new)
    nodes.executable = NEW
    local client = start("client", nil, new)
    for _, node in ipairs({ new, client }) do
      assert.same({ "wrong_version", "wrong_version", "wrong_version", true }, { node:eval([[
        assert(node:ready(20))
        local queue = node:queue("renders")
        return select(2, queue:put(0, { tenant = "a" })).code, select(2, queue:pause({ tenant = "a" })).code,
          select(2, node:txn(function(t) t:put(queue, 0, { tenant = "a" }) end)).code, queue:put(0) and queue:reserve():ack()]], 60) })
    end
    for _, node in ipairs({ new, client }) do
      assert.equal("wrong_version", node:eval("(select(2, node:queue('renders'):counts({ tenant = 'a' })) or {}).code"))
    end
    for _, node in ipairs({ new, client }) do -- the outcomes of jobs
      assert.same({ true, "wrong_version", "wrong_version", true, true }, { node:eval([[
        local queue, api = node:queue("sums"), require("holt.api")
        assert(queue:put(0))
        local is_snoozed, job = queue:reserve({ worker = "w" }):snooze(0), queue:reserve()
        local refusal, unkept = select(2, job:fail("no")), select(2, queue:result(job.id))
        local lost = api.perform(node, "job_ack", { name = "sums", leases = { job:detach() }, results = { 1 } }).lost
        return is_snoozed, refusal.code, unkept.code, #lost == 0,
          queue:put(1) and queue:reserve():ack({ result = 1 })]], 60) })
    end
    for _, node in ipairs({ new, client }) do -- replies, progress, and a snooze until a time of day, which becomes a delay
      assert.same({ "wrong_version", "wrong_version", "wrong_version", true, true }, { node:eval([[
        local queue, later = node:queue("steps." .. node.name), { at = os.time() + 900 }
        assert(queue:put(0) and queue:put(1) and queue:reserve():nack({ delay = 0 }))
        local first, second = queue:reserve(), queue:reserve()
        return select(2, queue:put(0, { reply = "r" })).code, select(2, node:txn(function(t) t:put(queue, 0, { reply = "r" }) end)).code,
          select(2, node:txn(function(t) t:progress(first) t:progress(second) end)).code,
          first:snooze(later) and node:txn(function(t) t:snooze(second, later) end), queue:get(0).delay > 600]], 60) })
    end
    assert.equal(0, old:stop())
    old:restart()
    new:wait_for("node:queue('renders'):put('page', { tenant = 'a', key = 'k' })", 30)
    assert.same({ "page", "k", true }, { old_client:eval([[
      assert(node:ready(20))
      local job = assert(node:queue("renders"):reserve({ wait = 20 }))
      return job.body, job.key, job:ack()]], 60) })
  end)

  releases.one("HOLT_OLDER", "import a queue without its options, results and histories, and with its attempts", function(OLD, NEW)
    local function start(name, connect)
      return nodes.start({ name = name, script = "node = require('holt').node { cluster = { members = 2 } }", connect = { connect } })
    end
    local new = start("new")
    nodes.executable = OLD
    local old = start("old", new)
    nodes.executable = NEW
    new:eval([[
      assert(node:ready(20) and node:queue("script"):import({ kind = "queue", items = {}, settings = { keep = 5 },
        results = { { number = 1 } }, jobs = { { body = "x", number = 7, attempts = 2, delay = 500, history = { { started = 1 } } } } }))
    ]], 60)
    new:wait_output("so stored options, results, histories and the end of a pause are left out")
    local function import(node, name, head, job)
      local text = ('{"object":"%s","kind":"queue"%s}\n{"item":"%s","number":3}\n{"item":"x","number":7,"attempts":2,%s}\n')
        :format(name, head, ("the largest job"):rep(20), job)
      local shell = node:holt("import", nodes.write("in.ndjson", text))
      return (shell:wait()), shell:output()
    end
    for _, node in ipairs({ new, old }) do
      for name, head in pairs({ options = ',"settings":{"keep":5}', history = "" }) do
        local code, said = import(node, node.name .. name, head, '"history":[{"started":1}]')
        assert.equal(0, code, said)
        assert.matches("so stored options, results, histories", said)
        assert.equal(2, new:eval(("node:queue('%s%s'):get(7, { linearizable = true }).attempts"):format(node.name, name)))
      end
      for _, field in ipairs({ '"tenant":"a"', '"reply":"r"' }) do
        assert.matches("wrong_version.*nothing was changed", (select(2, import(node, "script", "", field))))
      end
    end
    assert.equal(2, new:eval("node:queue('script'):get(7).attempts"))
  end)

  releases.one("HOLT_OLD", "refuse a backup of this one in words", function(OLD)
    local node = nodes.start({ name = "n", script = "node = require('holt').node { cluster = { members = 1 } }" })
    local path = nodes.folder() .. "/backup"
    node:wait_for("node:ready(1)")
    assert.equal(0, node:holt("backup", path):wait())
    assert.matches("newer holt", require("holt").process.run({ OLD, "restore", path }).stderr)
  end)

  releases.all("refuse a folder that this one has written, unless they know its format", function(OLD, _, version)
    local script = nodes.write("one.lua", "node = require('holt').node { cluster = { members = 1 } } assert(node:ready(20)) node:close()")
    local function run(program)
      return assert(require("holt").process.run({ program, "run", script, "--name=n", "--data=" .. nodes.folder() .. "/n" }))
    end
    assert.is_true(run(OLD).ok)
    assert.is_true(run(nodes.executable).ok)
    local again = run(OLD)
    if version < releases.NEWEST then
      assert.matches("newer holt", again.stderr)
    else
      assert.is_true(again.ok, again.stderr)
    end
  end)
end)
