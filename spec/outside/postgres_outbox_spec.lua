-- The outbox on a real PostgreSQL, with nodes in processes of their own.
-- Tags: server postgres
local holt = require("holt")
local postgres = require("spec.helper.postgres")
local test = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { cluster = { members = tonumber(os.getenv("MEMBERS")) } }
  db, mail, charges = holt.postgres(os.getenv("URL")), node:queue("mail", { keep = 60 }), {}
  outbox = node:outbox(db, { poll = tonumber(os.getenv("POLL")), ttl = 1, batch = 8, keep = tonumber(os.getenv("KEEP")),
    feeds = { os.getenv("FEEDS") } })
  billing = node:workflow("billing", function(w, input)
    if w:wait("notice", "quit", { timeout = input.patience }) then
      return "quit"
    end
    return w:step("charge", function(step)
      charges[#charges + 1] = w.id
      return step.key
    end)
  end)
  function bodies(queue)
    local list = {}
    for job in (queue or mail):jobs() do
      list[#list + 1] = job.body
    end
    return list
  end
  function state(id)
    return (billing:get(id) or {}).state
  end
  function result(id)
    return (select(2, assert(billing:result(id, { wait = 10 }))))
  end
  function alerts()
    local found, status = {}, node:status()
    for _, alert in ipairs(require("holt.monitor.alerts")(node, status, {}, require("holt.monitor.privacy").ALL)) do
      found[alert.code] = true
    end
    return found
  end
]]

local ERRORS = "select coalesce(string_agg(split_part(error, ':', 1), ' ' order by number), '') found from holt.outbox"

describe("the outbox", function()
  local server, db, schema

  ---@param given? table Variables of the script.
  local function env(given)
    local all = { URL = server.url, MEMBERS = "1", POLL = "0.05", KEEP = "3600" }
    for name, value in pairs(given or {}) do
      all[name] = value
    end
    return all
  end

  local function start(given)
    local options = { data = test.folder() .. "/data", http = "127.0.0.1:" .. test.free_port() }
    return test.run(test.write("node.lua", SCRIPT), { name = "n1", env = env(given), options = options })
  end

  local function sql(text, ...)
    assert(db:execute(text, ...))
  end

  local function finished(program)
    assert.equal(0, program:wait(), program:output())
    return program:output("stdout")
  end

  local function verb(node, word, ...)
    return test.holt("outbox", word, "--control=" .. node.control, ...)
  end

  local function resume(node, ...)
    node:wait_for("require('holt.outbox.state').read(node, 'main').is_stopped")
    local program = verb(node, "resume", ...)
    finished(program)
    return program:output()
  end

  local function await_jobs(node, count)
    node:wait_for(("mail:size() >= %d"):format(count))
    return node:eval("bodies()")
  end

  local function await_errors(expected)
    test.wait_until("the table has the errors " .. expected, function()
      return assert(db:query(ERRORS))[1].found == expected
    end)
  end

  local function shell(command)
    assert(holt.process.run({ "sh", "-ec", "cd \"$0\"; " .. command, test.folder() }).ok)
  end

  -- Without its function the relay cannot read, as if the database were away.
  local function hide()
    sql("alter function holt.outbox_number rename to hidden")
  end

  local function reveal()
    sql("alter function holt.hidden rename to outbox_number")
  end

  setup(function()
    server = postgres.start()
    schema = finished(test.holt("outbox", "sql"))
  end)
  teardown(postgres.stop_all)
  before_each(function()
    db = holt.postgres(server.url)
    sql("drop schema if exists holt cascade")
    sql(schema)
  end)
  after_each(function()
    db:close()
    test.stop_all()
  end)

  it("gives a job an id from which alone its follow-up jobs derive theirs", function()
    local node = start()
    sql("select holt.put('mail', '1')")
    node:wait_for("#bodies() == 1")
    local id, first, second = node:eval([[
      local function follow(job)
        return select(2, assert(node:txn(function(t) t:ack(job) return t:put(node:queue("sent"), 1) end))).id
      end
      local job = assert(mail:reserve())
      local first = follow(job)
      assert(mail:put(1, { id = job.id })) -- After a restore, the job of the row may get another number.
      return job.id, first, follow(assert(mail:reserve()))]])
    assert.equal(assert(db:query("select id::text from holt.outbox"))[1].id, id)
    assert.matches("^%x+%-401f%-8", id)
    assert.equal(first, second)
  end)

  it("does what docs/use/outbox.md says, and keeps its rows when the SQL runs again", function()
    local file <close> = assert(io.open("docs/use/outbox.md"))
    local page = file:read("a")
    server:psql("create table invoices (id int, customer text, cents int);" .. page:match("```sql\n(.-)```"))
    server:psql(schema)
    local node <close> = holt.node { transport = "memory", cluster = { members = 1 } }
    local code = page:match("```lua\n(.-)```"):gsub("holt.postgres%b()", "db") .. "return outbox"
    local outbox <close> = assert(load(code, "=page", "t", { node = node, db = db }))()
    assert(outbox:install())
    test.wait_until("all is relayed", function() return outbox:status().relayed == 3 end)
    local run = node:workflow("billing"):get("invoice-17")
    local dated = assert(db:query("select date_part('epoch', dated) dated from holt.outbox limit 1"))[1].dated
    assert.same({ { cents = 1990 }, "acme", dated }, { run.input, run.tenant, run.started })
    assert.same({ { name = "approved", at = dated } }, run.inbox)
    assert.equal(1, node:queue("mail"):counts().delayed)
  end)

  it("refuses wrong arguments in the application's transaction", function()
    for _, call in ipairs { "put('', '1')", "put(null, '1')", "put('q', null)", "put('q', '1', priority => 101)",
      "put('q', '1', key => '')", "put('q', '1', delay => '-1 s')", "put('q', '1', at => 'infinity')", "start('a.b', 'r')",
      "put('q', '1', delay => '1 s', at => now())",
      "start('w', repeat('x', 256))", "start('w', 'r', key_seed => '')", "signal('w', 'r', null)" } do
      assert.equal("22023", select(2, db:query("select holt." .. call)).sqlstate, call)
    end
  end)

  it("relays the trace context of a row, and a row whose context is too long without it", function()
    local n1, trace_id = start(), ("7"):rep(32)
    local traceparent = ("00-%s-%s-01"):format(trace_id, ("3"):rep(16))
    sql("select holt.start('billing', 'traced', '{}', traceparent => $1, tracestate => repeat('x', 20000))", traceparent)
    sql("select holt.put('mail', '1', traceparent => $1 || repeat(' ', 300))", traceparent)
    sql("select holt.put('mail', '2', traceparent => $1)", traceparent)
    await_jobs(n1, 2)
    assert.same({ trace_id, [3] = trace_id },
      n1:eval("{ billing:get('traced').trace_id, mail:reserve().trace_id, mail:reserve().trace_id }"))
  end)

  it("wakes by a notification, keeps text as text, and relays a late commit but no rollback", function()
    local n1, text = start({ POLL = "3600" }), "007'); drop table x; --\\ $1 ü"
    assert(db:transaction(function(late)
      assert(late:query([[select holt.put('mail', '"late"')]]))
      assert(holt.go(function()
        db:transaction(function(tx) return tx:query([[select holt.put('mail', '"undone"')]]) and false end)
        sql("select holt.put('mail', to_jsonb($1::text), id => '007', tenant => $1, key => $1, priority => 3)", text)
      end):join())
      assert.same({ text }, await_jobs(n1, 1))
    end))
    assert.same({ text, "late" }, await_jobs(n1, 2))
    local job = n1:eval("mail:get('007')")
    assert.same({ text, text, 3 }, { job.tenant, job.key, job.priority })
  end)

  it("lets a job expire", function()
    local n1 = start()
    sql("select holt.put('mail', '1', id => 'brief', expires => '1 ms'), holt.put('mail', '2', expires => '1 day')")
    n1:wait_for("outbox:status().relayed == 2")
    assert.matches("expired", n1:eval("tostring(select(2, mail:result('brief', { wait = 5 })))"))
    assert.same({ 2 }, n1:eval("bodies()"))
  end)

  it("polls behind PgBouncer, and uses the stored codec of a queue", function()
    local n1 = start({ URL = server:bouncer("default_pool_size = 1").url })
    n1:eval("local texts <close> = node:queue('texts', { codec = 'json' }); assert(texts:put(1))")
    sql("select holt.put('texts', '2'), holt.signal('billing', 'none', 'quit'), holt.put('mail', '[]')")
    assert.equal(1, #await_jobs(n1, 1))
    assert.same({ 1, 2 }, n1:eval("bodies(node:queue('texts', { codec = 'json' }))"))
    await_errors("waiting")
  end)

  it("lets a signal wait for its run, across a restart, without blocking the start", function()
    local n1 = start()
    sql("select holt.signal('billing', 'r', 'other', to_jsonb(n)) from generate_series(1, 12) n")
    sql("select holt.signal('billing', 'direct', 'quit')")
    await_errors("waiting" .. (" blocked"):rep(11) .. " waiting")
    n1:stop()
    n1:restart()
    sql([[select holt.start('billing', 'r', '{}')]])
    n1:eval("assert(billing:start('direct', {}))")
    await_errors("")
    local values = n1:eval("require('holt.util.lists').pluck(billing:get('r').inbox, 'value')")
    assert.same({ 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12 }, values)
    assert.equal("quit", n1:eval("result('direct')"))
  end)

  it("marks a row that cannot be relayed, and blocks only its key until it is corrected or deleted", function()
    local n1 = start()
    n1:eval("assert(node:map('stock'):set('a', 1))")
    sql([[select holt.start('billing', 'big', to_jsonb(repeat('x', 70000)), key => 'k'), holt.start('billing', 'next', '{}', key => 'k'),
      holt.start('billing', 'other', '{}'), holt.put('stock', '1'), holt.put('mail', '1'), holt.put('holt.outbox', '1'),
      holt.put('mail', to_jsonb(repeat('x', 5000000)), key => 'k'), holt.put('mail', '2', key => 'k')]])
    await_errors("failed blocked failed failed failed blocked")
    assert.same({ 1 }, await_jobs(n1, 1))
    assert.same({ true, false, true }, n1:eval("{ state('other') ~= nil, state('next') ~= nil, alerts().outbox_rows }"))
    local listed = holt.json.decode(finished(verb(n1, "list", "--json")))
    assert.same({ "n1", 8, 4, 2, { "billing" } }, { listed.relay, listed.position, listed.failed, listed.blocked, listed.feeds })
    sql("update holt.outbox set body = '{}' where run = 'big'")
    sql("delete from holt.outbox where kind = 'put' and error like 'failed%'")
    await_errors("")
    assert.same({ 1, 2 }, await_jobs(n1, 2))
    assert.same({ true, true, 0 }, n1:eval("{ state('big') ~= nil, state('next') ~= nil, outbox:status().failed }"))
  end)

  for _, how in ipairs { "a backup", "a copy of the folder" } do
    it("holds the workflow after a restore from " .. how .. ", and repeats rows with their keys", function()
      local n1 = start()
      sql([[select holt.start('billing', 'quits', '{}')]])
      n1:wait_for("state('quits') == 'waiting'")
      -- In the backup this run is about to charge.
      n1:eval("assert(billing:pause())")
      sql([[select holt.start('billing', 'ready', '{"patience": 0}')]])
      n1:wait_for("state('ready')")
      finished(n1:holt("backup", test.folder() .. "/backup"))
      n1:stop()
      shell("cp -a data copy")
      n1:restart()
      sql([[select holt.put('mail', to_jsonb(n)) from generate_series(1, 20) n]])
      sql([[select holt.signal('billing', 'ready', 'quit'), holt.start('billing', 'pays', '{"patience": 0}')]])
      n1:wait_for("state('pays')")
      n1:eval("assert(billing:resume())")
      local key, job_key = n1:eval("result('pays'), mail:reserve().unique_key")
      n1:stop()
      hide()
      if how == "a backup" then
        shell("rm -r data")
        finished(test.holt("restore", test.folder() .. "/backup", "--data", test.folder() .. "/data"))
      else
        shell("rm -r data; mv copy data")
      end
      n1:restart()
      n1:eval("assert(billing:resume())")
      n1:wait_for("(billing:get('ready').held_by or {}).kind == 'outbox' and billing:get('ready').held_by.target == 'main'")
      n1:wait_for("outbox:status().problem_code == 'not_found' and alerts().outbox_stopped")
      reveal()
      n1:wait_for("state('ready') == 'stuck'") -- Its signal may have come after the deadline.
      n1:eval("assert(billing:retry('ready'))")
      assert.equal("quit", n1:eval("result('ready')"))
      assert.same({ key, job_key, 20 }, n1:eval("{ result('pays'), mail:reserve().unique_key, mail:size() + 1 }"))
      assert.same({ "pays" }, n1:eval("charges"))
    end)
  end

  it("repeats a start whose id was used again, with its signals, and ignores a duplicate again", function()
    local n1 = start()
    local function finish_first()
      n1:wait_for("state('r') == 'done'")
      n1:eval("assert(billing:delete('r'))")
    end
    sql([[select holt.start('billing', 'r', '{"n": 1}'), holt.start('billing', 'r', '{"n": 0}'), holt.signal('billing', 'r', 'quit')]])
    finish_first()
    sql([[select holt.start('billing', 'r', '{"n": 2}', key => 'k'), holt.signal('billing', 'r', 'other')]])
    server:wait_for("select count(has_started) = 2 from holt.outbox")
    n1:stop()
    shell("rm -r data")
    n1:restart()
    resume(n1, "--again")
    await_errors("waiting blocked")
    finish_first()
    await_errors("")
    local run = n1:eval("billing:get('r')")
    assert.same({ 2, "other" }, { run.input.n, run.inbox[1].name })
  end)

  it("lifts the hold by a verb, and forgets a workflow", function()
    local n1 = start()
    sql([[select holt.start('billing', 'first', '{}')]])
    n1:wait_for("state('first') == 'waiting'")
    hide()
    n1:stop()
    n1:restart()
    n1:eval("assert(billing:start('second', { patience = 0 }))")
    assert.same({ "billing" }, holt.json.decode(finished(verb(n1, "list", "--json"))).held)
    assert.equal(1, verb(n1, "release", "other"):wait())
    finished(verb(n1, "release"))
    n1:wait_for("(billing:get('second').held_by or {}).step == 'notice'") -- This wait has begun after the release, and asks the relay.
    finished(verb(n1, "release"))
    n1:wait_for("state('second') == 'done'")
    finished(verb(n1, "release", "main", "--forget"))
    n1:stop()
    n1:restart()
    n1:eval("assert(billing:start('third', { patience = 0 }))")
    n1:wait_for("state('third') == 'done'")
  end)

  it("stops in words when the database lacks its last row, until an operator resumes it", function()
    local n1 = start()
    sql("select holt.put('mail', '1'), holt.put('mail', '2')")
    await_jobs(n1, 2)
    assert.equal(1, verb(n1, "resume"):wait())
    sql("delete from holt.outbox where number = 2; update holt.outbox_numbers set last = 1; select holt.put('mail', '3')")
    n1:wait_output("the database lacks row 2")
    n1:wait_for("outbox:status().problem_code == 'compacted' and outbox:status().lag > 0")
    assert.same({ 1, 2 }, n1:eval("bodies()"))
    n1:wait_for("require('holt.outbox.state').read(node, 'main').is_stopped")
    local again = verb(n1, "resume", "--again")
    assert.not_equal(0, again:wait())
    assert.matches("only for an outbox that has stopped in a new cluster", again:output())
    resume(n1)
    assert.same({ 1, 2, 3 }, await_jobs(n1, 3))
    n1:wait_for("outbox:status().lag == 0 and not outbox:status().problem")
    local metrics = assert(holt.http.request(("http://%s/metrics"):format(n1:http_address()))).body
    assert.matches('holt_outbox_lag_seconds{outbox="main"} ', metrics, 1, true)
  end)

  it("deletes rows after keep, but neither the last one nor a waiting one, and stops a cluster that needs them", function()
    local n1 = start({ KEEP = "1" })
    n1:wait_for("outbox:status().lag == 0")
    finished(n1:holt("backup", test.folder() .. "/backup"))
    sql("select holt.put('mail', '1'), holt.signal('billing', 'none', 'quit'), holt.put('mail', '2'), holt.put('mail', '3')")
    server:wait_for("select array_agg(number order by number) = '{2,4}' from holt.outbox")
    n1:stop()
    shell("rm -r data")
    finished(test.holt("restore", test.folder() .. "/backup", "--data", test.folder() .. "/data"))
    n1:restart()
    n1:wait_output("has deleted those up to 3 after `keep`")
    resume(n1)
    assert.same({ 3 }, await_jobs(n1, 1))
  end)

  describe("in a new cluster", function()
    local n1

    before_each(function()
      n1 = start()
      sql([[select holt.put('mail', '1'), holt.signal('billing', 'none', 'quit'), holt.put('holt.outbox', '1'), holt.put('mail', '2'),
        holt.start('billing', 'pays', '{"patience": 0}')]])
      await_errors("waiting failed")
      n1:wait_for("state('pays') == 'done'")
      n1:stop()
      shell("mv data former")
      n1:restart()
      n1:wait_for("outbox:status().problem_code == 'compacted' and alerts().outbox_stopped")
      sql("select holt.put('mail', '3')")
    end)

    it("stops, also through a restart, and leaves the table as it is for the right data directory", function()
      n1:eval([[require("holt.outbox.state").change(node, "main", function(state)
        state.may_resume = true -- Release 0.9 stores this, with and without --again.
        return true
      end)]])
      n1:stop()
      n1:restart()
      n1:wait_output("the table has 5 row.*data directory is wrong.* 2 waiting, failed or blocked row")
      assert.equal(0, n1:eval("mail:size()"))
      assert.same({ "waiting failed", "5" }, { server:psql(ERRORS), server:psql("select count(number) from holt.outbox") })
      n1:stop()
      shell("rm -r data; mv former data")
      n1:restart()
      assert.same({ 1, 2, 3 }, await_jobs(n1, 3))
    end)

    it("goes on after the last number, and counts the rows that it gives up", function()
      assert.matches("2 waiting, failed or blocked row", resume(n1))
      assert.same({ 3 }, await_jobs(n1, 1))
      await_errors("")
      n1:stop()
      n1:restart()
      sql("select holt.put('mail', '4')")
      assert.same({ 3, 4 }, await_jobs(n1, 2))
      assert.is_nil(n1:eval("state('pays')"))
      assert.not_matches("seems to have been restored", n1:output())
    end)

    it("relays all rows that are kept with --again, also one before a deleted row", function()
      sql("delete from holt.outbox where number = 4; update holt.outbox_numbers set trimmed = 4")
      assert.equal("", resume(n1, "--again"))
      assert.same({ 1, 3 }, await_jobs(n1, 2))
      n1:wait_for("state('pays') == 'done' and outbox:status().waiting == 1")
    end)
  end)

  it("stops under a new name", function()
    local n1 = start()
    sql("select holt.put('mail', '1')")
    await_jobs(n1, 1)
    n1:eval("outbox:close() outbox = node:outbox(db, { name = 'shop', poll = 0.05 })")
    sql("select holt.put('mail', '2')")
    n1:wait_for("require('holt.outbox.state').read(node, 'shop').is_stopped")
    finished(verb(n1, "resume", "shop"))
    assert.same({ 1, 2 }, await_jobs(n1, 2))
  end)

  it("needs no command if its relay has died after it numbered the first rows", function()
    local n1 = start()
    n1:wait_for("outbox:status().lag == 0")
    n1:kill()
    sql("select holt.put('mail', '1')")
    sql("select holt.outbox_number(0, 10, date_part('epoch', now()), false)")
    n1:restart()
    assert.same({ 1 }, await_jobs(n1, 1))
  end)

  it("waits in words while the state is full, and loses no row", function()
    local n1 = start()
    sql("select holt.put('mail', '0')")
    await_jobs(n1, 1)
    finished(test.holt("member", "quota", "--control=" .. n1.control, "1M"))
    sql("select holt.put('mail', to_jsonb(repeat('x', 60000))) from generate_series(1, 30)")
    n1:wait_for("outbox:status().problem_code == 'full'")
    await_errors("")
    finished(test.holt("member", "quota", "--control=" .. n1.control, "8M"))
    n1:wait_for("mail:size() == 31 and not outbox:status().problem")
  end)

  it("lets signals overtake a job that a full state refuses, once, and not before the start of their run", function()
    local n1 = start()
    sql([[select holt.start('billing', 'quits', '{}'), holt.start('billing', 'stays', '{}')]])
    n1:wait_for("state('quits') == 'waiting' and state('stays') == 'waiting'")
    finished(test.holt("member", "quota", "--control=" .. n1.control, "1M"))
    sql([[select holt.put('mail', to_jsonb(repeat('x', 60000))) from generate_series(1, 40);
      select holt.start('billing', 'late', '{}'), holt.signal('billing', 'late', 'quit');
      select holt.start('billing', 'stays', '{}'), holt.signal('billing', 'stays', 'other')]])
    n1:wait_for("#billing:get('stays').inbox == 1")
    n1:stop()
    sql("select holt.signal('billing', 'quits', 'quit')")
    n1:restart()
    assert.equal("quit", n1:eval("result('quits')"))
    assert.is_nil(n1:eval("state('late')"))
    finished(test.holt("member", "quota", "--control=" .. n1.control, "8M"))
    n1:wait_for("state('late') == 'done' and not outbox:status().problem")
    assert.same({ 40, 1, {} }, n1:eval("{ mail:size(), #billing:get('stays').inbox, require('holt.outbox.state').receipts(node, 'main') }"))
  end)

  it("answers a wait that times out while a full state keeps the relay at an earlier row", function()
    local n1 = start()
    n1:eval([[polls = node:workflow("polls", function(w)
      w:wait("go")
      return w:wait("notice", "quit", { timeout = 0 }) or "none"
    end)]])
    sql("select holt.start('polls', 'p')")
    n1:wait_for("(polls:get('p') or {}).state == 'waiting'")
    finished(test.holt("member", "quota", "--control=" .. n1.control, "1M"))
    sql("select holt.put('mail', to_jsonb(repeat('x', 60000))) from generate_series(1, 40); select holt.signal('polls', 'p', 'go')")
    n1:wait_for("polls:get('p').result == 'none'")
    assert.equal("full", n1:eval("outbox:status().problem_code"))
  end)

  it("drops a signal that expires before its run starts, and decides the same in a repeat", function()
    local n1 = start()
    sql("select holt.signal('billing', 'r', 'quit', expires => '1 ms')")
    n1:wait_output("signal 'quit' has expired before run 'r'")
    sql([[select holt.signal('billing', 'r', 'other', expires => '1 ms'), holt.start('billing', 'r', '{}')]])
    for life = 1, 2 do
      if life == 2 then
        n1:stop()
        shell("rm -r data")
        n1:restart()
        resume(n1, "--again")
      end
      n1:wait_for("state('r') == 'waiting' and #billing:get('r').inbox == 1")
      await_errors("")
      assert.equal("other", n1:eval("billing:get('r').inbox[1].name"))
    end
  end)

  it("passes over erased rows in a repeat, and warns of a repeated signal whose run has ended", function()
    local n1 = start()
    sql([[select holt.start('billing', 'ada', '{}', tenant => 'ada'), holt.put('mail', '1'), holt.signal('billing', 'ada', 'other')]])
    sql("select holt.signal('billing', 'ended', 'quit')")
    await_errors("waiting")
    sql("select holt.erase(serial) from holt.outbox where run = 'ada'")
    assert.equal("0", server:psql("select count(*) from holt.outbox o where (run, body, tenant)::text like '%ada%'"))
    n1:stop()
    shell("rm -r data")
    n1:restart()
    n1:eval("assert(billing:start('ended', { patience = 0 }))")
    n1:wait_for("state('ended') == 'done'")
    resume(n1, "--again")
    n1:wait_for("outbox:status().relayed == 4")
    assert.same({ 1, false }, n1:eval("{ mail:size(), state('ada') ~= nil }"))
    n1:wait_output("has no effect, because run 'ended'")
  end)

  it("marks a start that a former relay could not mark", function()
    local n1 = start()
    sql("alter table holt.outbox add constraint refuses check (has_started is null)")
    sql([[select holt.start('billing', 'r', '{}')]])
    n1:wait_for("state('r')")
    n1:kill()
    sql("alter table holt.outbox drop constraint refuses")
    n1:restart()
    server:wait_for("select count(has_started) = 1 from holt.outbox")
  end)

  it("lets the signals win that were written before a deadline which passed while all members were down", function()
    local n1 = start()
    sql([[select holt.start('billing', 'r' || n, '{"patience": 2}') from generate_series(1, 21) n]])
    n1:wait_for("state('r21') == 'waiting' and billing:counts().waiting == 21")
    n1:stop()
    sql("select holt.signal('billing', 'r' || n, 'quit') from generate_series(1, 20) n") -- These are several batches.
    server:wait_for("select now() > max(created) + interval '2.1 s' from holt.outbox") -- The deadlines have passed then.
    sql("select holt.signal('billing', 'r21', 'quit')")
    n1:restart()
    n1:wait_for("billing:counts().waiting + billing:counts().running == 0")
    assert.same({ "r21" }, n1:eval("charges"))
  end)

  it("holds a workflow of the option feeds that has had no row", function()
    local n1 = start({ FEEDS = "billing" })
    n1:wait_for("outbox:status().lag == 0")
    hide()
    n1:stop()
    sql("select holt.signal('billing', 'direct', 'quit')")
    n1:restart()
    n1:eval("assert(billing:start('direct', { patience = 0 }))")
    n1:wait_for("(billing:get('direct').held_by or {}).kind == 'outbox'")
    reveal()
    n1:wait_for("state('direct') == 'done'")
  end)

  it("has an alert and a lag while no node relays, until an operator gives the outbox up", function()
    local n1 = start()
    n1:wait_for("outbox:status().lag == 0")
    assert.is_nil(n1:eval("alerts().outbox_stopped"))
    n1:eval("outbox:close()")
    n1:wait_for("alerts().outbox_stopped and node:status().outboxes[1].lag > 0")
    finished(verb(n1, "release", "--forget"))
    assert.is_nil(n1:eval("alerts().outbox_stopped"))
  end)

  it("leaves the new tables of a role named holt in the schema public", function()
    sql("drop schema holt cascade; alter role holt in database " .. server:psql("select current_database()") .. " reset search_path")
    server:psql(schema .. "create table in_this_session ()")
    server:psql("create table in_a_later_session ()")
    assert.equal("public\npublic", server:psql("select schemaname from pg_tables where tablename like 'in\\_%session'"))
  end)

  it("needs only the rights of the manual, at a client and in the database", function()
    local function keys(word, ...)
      return "--keys=" .. finished(test.holt("keys", word, "--dir", test.folder() .. "/keys", ...)):gsub("\n$", "")
    end
    keys("init")
    sql([[grant usage on schema holt to guarded; grant insert on holt.outbox to guarded; set local role guarded;
      select holt.put('secret', '1'), holt.put('mail', '2'), holt.start('billing', 'r'), holt.signal('billing', 'r', 'quit'); reset role;
      revoke insert on holt.outbox from guarded; grant select, update, delete on all tables in schema holt to guarded]])
    local hub = test.start { name = "hub", flags = { keys("issue", "hub") },
      script = "node = require('holt').node { cluster = { members = 1 } }" }
    local url = server.url:gsub("holt@", "guarded:open%%20sesame@")
    local script = ("local holt = require 'holt'; holt.node { cluster = { client = true } }:outbox(holt.postgres(%q))"):format(url)
    local rights = keys("issue", "relay", "--allow=use default", "--allow=write holt.outbox", "--allow=write lock:holt.outbox.main",
      "--allow=write mail", "--allow=write workflow.billing.>")
    test.start { name = "relay", script = script, listen = false, flags = { "--connect", hub:address(), rights } }
    await_errors("failed")
    assert.same({ 2, "quit" }, hub:eval("{ node:queue('mail'):peek(), node:workflow('billing'):get('r').inbox[1].name }"))
  end)

  it("relays each row once through changes of the relay, and needs no database after an election", function()
    local nodes = test.up({ script = test.write("node.lua", SCRIPT), nodes = { "n1", { name = "n2", connect = { "n1" } },
      { name = "n3", connect = { "n1", "n2" } }, { name = "c", connect = { "n1", "n2", "n3" }, client = true } } },
      { env = env({ MEMBERS = "3" }) })
    local expected = {}
    sql([[select holt.start('billing', 'first', '{}')]])
    for round = 1, 3 do
      local relay = test.wait_until("a node relays", function()
        for _, node in ipairs(nodes) do
          if node:eval("outbox:status().is_relaying") then
            return node
          end
        end
      end)
      sql("select holt.put('mail', to_jsonb(n)) from generate_series($1::int, $2) n", #expected + 1, round * 200)
      for n = #expected + 1, round * 200 do
        expected[n] = n
      end
      if round == 1 then
        finished(relay:holt("reload"))
      elseif round == 2 then -- A frozen relay comes back with an old position.
        relay:pause()
        await_jobs(relay == nodes.n1 and nodes.n2 or nodes.n1, #expected)
        relay:resume()
      else
        relay:eval("outbox:close(); outbox = node:outbox(db, { batch = 8 })")
      end
    end
    assert.same(expected, await_jobs(nodes.n1, 600))
    hide()
    local leader = nodes[nodes.n1:wait_for("node:status().leader")]
    leader:stop()
    leader:restart()
    nodes.c:eval([[for n = 1, 20 do
      assert(billing:start('r' .. n, {}, { timeout = 10 }))
      assert(billing:signal('r' .. n, 'quit'))
    end]])
    nodes.c:wait_for("for n = 1, 20 do if state('r' .. n) ~= 'done' then return false end end return true")
  end)
end)
