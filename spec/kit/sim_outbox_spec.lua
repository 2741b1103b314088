-- The outbox of the stand-in for PostgreSQL.
-- Tags: sample=2
local holt = require "holt"
local postgres = require "spec.helper.postgres"
local test = require "holt.test"

local RELAY = [[
  holt = require "holt"
  node = holt.node { cluster = { members = %d } }
  db = holt.postgres "postgres://db/shop"
  outbox = node:outbox(db, { keep = 60 })
  mails = node:queue("mails")
  approval = node:workflow("approval", function(w, input)
    return input .. select(2, w:wait("verdict"))
  end)
  function bodies()
    local list = {}
    for job in mails:jobs { linearizable = true } do list[#list + 1] = job.body end
    return list
  end]]

local function options(more)
  more.nodes, more.seeds = more.nodes or 1, more.seeds or 1
  more.script = test.write("relay.lua", RELAY:format(more.nodes))
  return more
end

local function scenario(name, more, f)
  it(name, function() test.sim(name, options(more), f) end)
end

local function wait_jobs(s, count)
  local deadline = s:now() + 60
  repeat
    s:run(1)
    local is_read, bodies = s:eval("n1", "pcall(bodies)")
    if is_read and #bodies >= count then
      return bodies
    end
  until s:now() > deadline
  error(count .. " jobs are not relayed within a minute")
end

describe("the outbox of a stand-in", function()
  scenario("relays a transaction that commits late after those that began later", {}, function(s)
    local db = s:stand_in("postgres://db")
    db:commit(function(slow)
      slow:put("mails", "late")
      db:commit(function(quick) quick:put("mails", "early") end)
      assert.same({ "early" }, wait_jobs(s, 1))
    end)
    assert.same({ "early", "late" }, wait_jobs(s, 2))
  end)

  scenario("lets rows wait for room in a bounded queue", {}, function(s)
    local db = s:stand_in("postgres://db")
    s:eval("n1", "assert(mails:configure { max_jobs = 2 })")
    db:commit(function(outbox)
      for i = 1, 7 do outbox:put("mails", i) end
    end)
    s:run(20)
    assert.same({ 1, 2 }, wait_jobs(s, 2))
    s:eval("n1", "got = {} mails:work(function(n) holt.sleep(0.1) got[#got + 1] = n end)")
    s:run(5)
    assert.same({ 1, 2, 3, 4, 5, 6, 7 }, s:eval("n1", "got"))
  end)

  scenario("shows why a signal waits, and deletes relayed rows after `keep`", {}, function(s)
    local db = s:stand_in("postgres://db")
    db:commit(function(outbox) outbox:signal("approval", "a-1", "verdict", "yes") end)
    assert.matches("^waiting", s:wait_until("the row is marked", function() return db:outbox()[1].error end))
    db:commit(function(outbox) outbox:start("approval", "a-1", "answer: ", { tenant = "acme" }) end)
    assert.same({ true, "answer: yes" }, { s:eval("n1", "holt.sleep(1) return approval:result('a-1', { wait = 5 })") })
    assert.equal("acme", s:eval("n1", "approval:get('a-1').tenant"))
    assert.is_nil(db:outbox()[1].error)
    s:run(130)
    assert.equal(1, #db:outbox(), "the last relayed row stays")
  end)

  scenario("warns of a signal that was written while no node relayed, for a workflow that was not fed", {}, function(s)
    local db = s:stand_in("postgres://db")
    s:eval("n1", "assert(approval:start('a-1', 'answer: '))")
    s:run(5)
    s:eval("n1", "outbox:close()")
    db:commit(function(outbox) outbox:signal("approval", "a-1", "verdict", "yes") end)
    s:run(20)
    s:eval("n1", "outbox = node:outbox(db)")
    s:run(10)
    assert.matches("1 signal%(s%) were relayed up to 2%d s after they were written[^\n]*approval/a%-1", s:output("n1"))
  end)

  scenario("logs ten warnings about a backlog of delayed signals, and counts the others", {}, function(s)
    local db = s:stand_in("postgres://db")
    s:eval("n1", "assert(approval:start('a-1', 'answer: '))")
    s:run(5)
    s:eval("n1", "outbox:close()")
    for _ = 1, 25 do
      db:commit(function(outbox) outbox:signal("approval", "a-1", "verdict", "yes") end)
    end
    s:run(20)
    s:eval("n1", "outbox = node:outbox(db, { batch = 1 })")
    s:run(70)
    assert.equal(10, (select(2, s:output("n1"):gsub("1 signal%(s%) were relayed", ""))))
    assert.matches("outbox 'main': 15 more warnings about delayed signals were left out", s:output("n1"), 1, true)
  end)

  scenario("takes the calls of a script with their transaction, and leaves other SQL to the spec", {}, function(s)
    local db
    db = s:stand_in("postgres://db", function(_, _, on_commit)
      on_commit(function() db:commit(function(outbox) outbox:put("mails", "from the spec") end) end)
    end)
    assert.is_true(s:eval("n1", "outbox:install()"))
    for _, body in ipairs { "regretted", "kept" } do
      s:eval("n1", ([[db:transaction(function(tx)
        assert(tx:execute("select holt.put('mails', $1::jsonb)", { %q }))
        return %s
      end)]]):format(body, body == "kept" and "true" or "nil, 'regretted'"))
    end
    s:eval("n1", [[assert(db:execute "select holt.put('mails', to_jsonb(name)) from users")]])
    assert.same({ { "kept" }, "from the spec" }, wait_jobs(s, 2))
  end)

  scenario("relays each row once and in order under all faults #slow", { nodes = 3, seeds = 3, faults = "all" }, function(s)
    local db, sent = s:stand_in("postgres://db"), {}
    for i = 1, 30 do
      db:commit(function(outbox) outbox:put("mails", i) end)
      sent[i] = i
      s:run(1)
    end
    s:calm()
    assert.same(sent, wait_jobs(s, 30))
  end)

  scenario("lets a quiet month pass with few statements, if its times are long", {}, function(s)
    local db = s:stand_in("postgres://db")
    s:eval("n1", [[outbox:close(); db:close()
      db = holt.postgres("postgres://db/shop", { timeout = 86400 })
      outbox = node:outbox(db, { poll = 86400, ttl = 86400 })]])
    s:run(30 * 86400)
    db:commit(function(outbox) outbox:put("mails", "a month later") end)
    assert.same({ "a month later" }, wait_jobs(s, 1))
  end)

  it("fails a spec that passes a wrong option, or lacks the function for other SQL", function()
    for words, f in pairs {
      ["holt.put has no parameter dealy"] = function(_, db) db:commit(function(outbox) outbox:put("mails", 1, { dealy = 5 }) end) end,
      ["needs a function, to answer: select 1"] = function(s) s:eval("n1", "db:query 'select 1'") end,
    } do
      local report = test.sim.run(options {}, function(s) f(s, s:stand_in("postgres://db")) end)
      assert.matches(words, report.failure.message, 1, true)
    end
  end)

  it("passes the spec of docs/use/stand-ins.md #slow", function()
    local script, spec = table.unpack(require("spec.helper.pages").blocks("docs/use/stand-ins.md"), 3)
    local path = test.write(spec.file, (spec.text:gsub('"billing.lua"', ("%q"):format(test.write(script.file, script.text)))))
    local program = test.holt { "test", path, env = { HOLT_SEEDS = false, HOLT_SIM_REPEAT = false } }
    assert.equal(0, program:wait(60), program:output())
  end)

  it("stores and refuses the same calls as a server #server", function()
    finally(postgres.stop_all)
    local CALLS = {
      { "select holt.put('Mails, all', $1, 'm-1', 'k', 'acme', -5, '2 minutes', expires => interval '1 day', traceparent => 'p')",
        '{"a": 1}' },
      { "SELECT holt.start($1, $2, null, key_seed => $2, at => '2030-01-02T03:04:05Z');", "billing", "b-1" },
      { "select holt.start('billing', 'b-2', $1::jsonb, delay => $2, traceparent => '', tracestate => 'a=1')", "7", 90 },
      { "select holt.signal('billing', 'b-1', 'quit', id => 's-1', value => 'true', traceparent => 'p', tracestate => 'a=1')" },
      { "select holt.put('', '1')" }, { "select holt.put('mails', null)" }, { "select holt.put('mails', $1)", "{" },
      { "select holt.put('mails', '1', priority => 101)" }, { "select holt.put('mails', '1', delay => '-1 s')" },
      { "select holt.put('mails', '1', expires => '0 s')" }, { "select holt.put('mails', '1', colour => 'red')" },
      { "select holt.put('mails', '1', delay => '1 s', at => '2030-01-02T03:04:05Z')" }, { "select holt.start('a.b', 'b-1')" },
      { "select holt.start('billing', $1)", ("x"):rep(256) }, { "select holt.signal('billing', 'b-1', null)" },
    }
    local function play(client, calls)
      local sql, refusals = require("holt.outbox.sql"), {}
      assert(client:execute(sql.SCHEMA))
      for i, call in ipairs(calls) do
        local _, err = client:execute(table.unpack(call))
        refusals[i] = err and err.sqlstate or "accepted"
      end
      local rows = assert(client:query(sql.READ, 0, assert(client:query(sql.NUMBER, 0, 100, 1000.5, nil, false))[1].last, 100))
      for _, row in ipairs(rows) do
        row.id, row.written = #row.id, row.written <= row.dated
      end
      return { refusals = refusals, rows = rows }
    end
    local server <close> = holt.postgres(postgres.start().url)
    local expected = play(server, CALLS)
    assert.equal(4, #expected.rows)
    test.sim("the stand-in", { script = test.write("plain.lua", "require('holt').node {}"), nodes = 1, seeds = 1 }, function(s)
      s:stand_in("postgres://db")
      assert.same(expected, s:eval("n1", function(code, calls)
        return load(code)(require("holt").postgres "postgres://db/shop", calls)
      end, string.dump(play), CALLS))
    end)
  end)
end)
