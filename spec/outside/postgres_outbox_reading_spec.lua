-- The SQL of the outbox, and how the relay reads its rows, on a real PostgreSQL. The relay runs in the process of the spec.
-- Tags: server postgres
local holt = require("holt")
local holt_postgres = require("holt.postgres")
local postgres = require("spec.helper.postgres")
local slow_commit = require("spec.helper.slow_commit")
local statements = require("holt.outbox.sql")
local test = require("holt.test")

local ERRORS = "select coalesce(string_agg(split_part(error, ':', 1), ' ' order by number), '') found from holt.outbox"
-- It loses the numbers, and so also the marks that the relay has written after them.
local FAILOVER = "update holt.outbox set number = null, has_started = null; update holt.outbox_numbers set last = 0;"

describe("the outbox's database", function()
  local server, db, node, opened

  local function keep(resource)
    table.insert(opened, 1, resource)
    return resource
  end

  local function sql(text, ...)
    assert(db:execute(text, ...))
  end

  local function first_row(text, ...)
    return assert(db:query(text, ...))[1]
  end

  local function relay(client, poll)
    return keep(node:outbox(client or db, { poll = poll or 0.05 }))
  end

  local function await_jobs(count)
    local mail, bodies = node:queue("mail"), {}
    test.wait_until(count .. " jobs are relayed", function() return mail:size() + mail:counts().waiting >= count end)
    for job in mail:jobs() do
      table.insert(bodies, job.body)
    end
    return bodies
  end

  local function await_errors(expected)
    test.wait_until("the table has the errors " .. expected, function() return first_row(ERRORS).found == expected end)
  end

  local function use_encoding(encoding)
    local name = encoding:lower()
    local url = server.url:gsub("/postgres%?", "/" .. name .. "?")
    sql(("create database %s encoding '%s' template template0"):format(name, encoding))
    db = keep(holt.postgres(url))
    sql(statements.SCHEMA)
    return url
  end

  local function start_relay(url)
    local script = "local holt = require 'holt'; node = holt.node { cluster = { members = 1 } }; node:outbox(holt.postgres(%q))"
    return test.start { name = "relay", script = script:format(url) }
  end

  local function as_relay_role()
    sql("grant usage on schema holt to guarded; grant select, update, delete on all tables in schema holt to guarded")
    return keep(holt.postgres((server.url:gsub("holt@", "guarded:open%%20sesame@"))))
  end

  ---Whether the commit of a function sends a notification.
  local function notifies(commit)
    local payloads = {}
    local _ <close> = assert(db:listen(statements.CHANNEL, function(payload) table.insert(payloads, payload) end))
    commit()
    sql("select pg_notify($1, 'end')", statements.CHANNEL)
    test.wait_until("the marker arrives", function() return payloads[#payloads] == "end" end)
    return #payloads > 1
  end

  local function put()
    sql("select holt.put('mail', '1')")
  end

  setup(function()
    server = postgres.start()
    server:write("data/situation.conf", "max_prepared_transactions = 1\n" .. slow_commit.SETTINGS)
    server:kill()
    server:restart()
  end)
  teardown(postgres.stop_all)
  before_each(function()
    opened = {}
    db = keep(holt.postgres(server.url))
    local picky = { encode = function() error("nothing fits →") end, decode = tostring }
    node = keep(holt.node { transport = "memory", cluster = { members = 1 }, codecs = { picky = picky } })
    sql("drop schema if exists holt cascade")
    sql(statements.SCHEMA)
  end)
  after_each(function()
    for _, resource in ipairs(opened) do
      resource:close()
      if holt_postgres.is_client(resource) then -- The relay's last statement is canceled in the background.
        test.wait_until("the connections are closed", function() return resource:status().connections == 0 end)
      end
    end
    test.stop_all()
  end)

  it("wakes a relay that has started before the promotion of its standby", function()
    local standby = postgres.start { standby_of = server }
    finally(function() standby:kill() end)
    local client = keep(holt.postgres(standby.url))
    local listen = spy.on(client, "listen")
    relay(client, 3600)
    test.wait_until("the standby has refused the listener", function() return listen.returnvals[1] end)
    standby:psql("select pg_promote()")
    test.wait_until("the relay listens", function()
      return assert(client:query("select from pg_stat_activity where query like 'LISTEN%' and state = 'idle'"))[1]
    end)
    standby:psql("select holt.put('mail', '1')")
    assert.same({ 1 }, await_jobs(1))
    assert.spy(listen).was.called(2)
  end)

  it("is read at the primary, behind a balancer that gives a lagging standby all that it accepts", function()
    local standby = postgres.start { standby_of = server }
    finally(function() standby:kill() end)
    standby:psql("select pg_wal_replay_pause()")
    local balancer, lagging = keep(holt.postgres(server.url)), keep(holt.postgres(standby.url))
    assert.matches("INSERT in a read-only transaction", select(2, lagging:execute("select holt.put('mail', '0')")).message, 1, true)
    local is_refused = {}
    function balancer.query(_, statement, ...)
      local text = statement[1] or statement
      local rows = not is_refused[text] and lagging:query(statement, ...)
      is_refused[text] = not rows
      return rows or assert(db:query(statement, ...))
    end
    sql("select holt.put('mail', '1'), holt.put('holt.own', '2'), holt.put('mail', '3')")
    relay(balancer)
    assert.same({ 1, 3 }, await_jobs(2))
    await_errors("failed")
    sql("update holt.outbox set target = 'mail' where error is not null")
    assert.same({ 1, 3, 2 }, await_jobs(3))
  end)

  it("is read by bytes, whatever the client's max_bytes", function()
    sql("select holt.put('mail', jsonb_build_array(n, repeat('x', 3000000))) from generate_series(1, 4) n")
    relay(keep(holt.postgres(server.url, { max_bytes = 1000000 })))
    local bodies = await_jobs(4)
    assert.same({ 1, 2, 3, 4 }, require("holt.util.lists").pluck(bodies, 1))
    assert.equal(3, #assert(db:query(statements.READ, 0, 4, 1000)))
  end)

  it("calls no failed row deleted that lies behind the bytes of one read", function()
    sql("select holt.put('holt.own', to_jsonb(repeat('x', 4500000))) from generate_series(1, 2); select holt.put('holt.own', '3')")
    relay()
    await_errors("failed failed failed")
    sql("update holt.outbox set target = 'mail' where number = 3")
    assert.same({ 3 }, await_jobs(1))
  end)

  it("lets a row fail that is too large to read, and blocks only its key", function()
    sql([[insert into holt.outbox (kind, target, key, body) values ('put', 'mail', 'k', ('1' || repeat(' ', 64 << 20))::json);
      select holt.put('mail', '2', key => 'k'), holt.put('mail', '3')]])
    relay()
    assert.same({ 3 }, await_jobs(1))
    sql("update holt.outbox set body = '1' where number = 1")
    assert.same({ 3, 1, 2 }, await_jobs(3))
  end)

  it("lets the rows fail that have a byte without a character", function()
    use_encoding("SQL_ASCII")
    sql([[select holt.put('mail', to_jsonb(chr(129)), key => 'k'), holt.put('mail', '2', key => 'k'), holt.put('mail', '3'),
      holt.put('mail', '4', key => chr(129)), holt.put('mail', '5')]])
    relay()
    assert.same({ 3, 5 }, await_jobs(2))
    await_errors("failed blocked failed")
    sql("update holt.outbox set body = '1' where number = 1")
    assert.same({ 3, 5, 1, 2 }, await_jobs(4))
    await_errors("failed")
  end)

  it("lets no unreadable signal overtake the jobs that a full state refuses", function()
    local n1 = start_relay(use_encoding("WIN1250"))
    sql("select holt.start('tab', 'a'), holt.start('tab', 'b')")
    n1:wait_for("node:workflow('tab'):get('b')")
    assert.equal(0, test.holt("member", "quota", "--control=" .. n1.control, "1M"):wait())
    sql("select holt.put('mail', to_jsonb(repeat('x', 60000))) from generate_series(1, 30)")
    n1:wait_output("relays nothing")
    sql([[select holt.put('mail', to_jsonb(repeat('x', 60000))), holt.signal('tab', 'a', 'paid', to_jsonb(chr(129))),
      holt.signal('tab', 'a', 'close'), holt.signal('tab', 'b', 'close')]])
    n1:wait_for("#node:workflow('tab'):get('b').inbox == 1")
    assert.equal(0, n1:eval("#node:workflow('tab'):get('a').inbox"))
  end)

  it("stores an error although its encoding lacks a character of it", function()
    use_encoding("LATIN1")
    node:queue("picky", { codec = "picky" })
    sql("select holt.put('picky', '1')")
    relay()
    await_errors("failed")
    assert.matches("nothing fits ?", first_row("select error from holt.outbox").error, 1, true)
  end)

  it("lets a row fail whose whole number would change, and relays floats and fractions", function()
    local CHANGED = { "89014103211118510720", "-9223372036854775809", "89014103211118510720.00", "12345678901234568000", "1e400" }
    for _, number in ipairs(CHANGED) do
      sql(("select holt.put('mail', '{\"n\": [%s]}')"):format(number))
    end
    sql([=[select holt.put('mail', '[9223372036854775807, 18446744073709551616, 1e23, 6.189700196426902e26, 0.12345678901234567890123,
      89014103211118510720.5, "89014103211118510720"]'), holt.put('mail', to_jsonb(1e23::float8))]=])
    relay()
    local exact = { math.maxinteger, 2 ^ 64, 1e23, 2 ^ 89, 0.12345678901234567890123, 89014103211118510720.5, "89014103211118510720" }
    assert.same({ exact, 1e23 }, await_jobs(2))
    await_errors("failed failed failed failed failed")
    assert.is_true(#first_row("select error from holt.outbox where number = 5").error < 300)
  end)

  it("counts months and years by the calendar in UTC, and a day as 86,400 s", function()
    local DAY, date = 86400, assert(holt.time.parse("2024-01-31T23:30:00Z"))
    sql([[select holt.put('mail', '1', delay => span, expires => span)
      from unnest('{1 month, 1 year, 2 months 1 day 1 s, 90 days, 1000000 years}'::interval[]) span]])
    assert(db:transaction(function(tx)
      assert(tx:execute("set local time zone 'Europe/Berlin'"))
      return tx:query(statements.NUMBER, 0, 10, date, nil, false)
    end))
    local rows = assert(db:query(statements.READ, 0, 10, 10))
    for i, seconds in ipairs { 29 * DAY, 366 * DAY, 61 * DAY + 1, 90 * DAY, 365250000 * DAY } do
      assert.same({ seconds, seconds }, { rows[i].delay, rows[i].expires })
    end
  end)

  it("gives a run a signal once, although a failover has lost the number of its row", function()
    sql("select holt.start('tab', 't'), holt.signal('tab', 't', 'paid', '500')")
    local outbox = relay()
    test.wait_until("both rows are relayed", function() return outbox:status().relayed == 2 end)
    sql(FAILOVER .. "select holt.signal('tab', 't', 'paid', '1')")
    test.wait_until("it is resumed", function() return require("holt.outbox.state").resume(node, "main") end)
    test.wait_until("all rows are relayed", function() return outbox:status().relayed == 5 end)
    assert.same({ 500, 1 }, require("holt.util.lists").pluck(node:workflow("tab"):get("t").inbox, "value"))
  end)

  it("warns of a repeated signal that its run may have forgotten", function()
    sql("select holt.start('tab', 't'); select holt.signal('tab', 't', 'paid') from generate_series(1, 101)")
    local outbox, warnings = relay(), {}
    local log = stub(require("holt.core"), "log", function(_, text) table.insert(warnings, text:match("row %d+: run .* a second time")) end)
    finally(function() log:revert() end)
    test.wait_until("all rows are relayed", function() return outbox:status().relayed == 102 end)
    assert.same({}, warnings)
    sql(FAILOVER)
    test.wait_until("it is resumed", function() return require("holt.outbox.state").resume(node, "main") end)
    test.wait_until("they are relayed again", function() return outbox:status().relayed == 204 end)
    assert.equal("row 2: run 't' of workflow 'tab' may get signal 'paid' a second time", warnings[1])
  end)

  it("keeps a caller's id of a signal through any number of signals without one", function()
    local payment = "select holt.signal('tab', 't', 'paid', id => 'transfer');"
    sql("select holt.start('tab', 't');" .. payment .. "select holt.signal('tab', 't', 'seen') from generate_series(1, 110);" .. payment)
    local outbox = relay()
    test.wait_until("all rows are relayed", function() return outbox:status().relayed == 113 end)
    assert.equal(111, #node:workflow("tab"):get("t").inbox)
  end)

  it("notifies at a commit, unless another commit is doing so, or a silent transaction is open", function()
    local function notifies_beside()
      return select(2, assert(holt.go(notifies, put):join()))
    end
    assert(keep(holt.postgres(server.url)):transaction(function(first)
      assert(first:execute("select holt.put('mail', '0')"))
      assert.is_true(notifies_beside())
      assert(keep(holt.postgres(server.url)):transaction(function(other)
        assert(other:execute("select holt.put('mail', '0')"))
        assert.is_true(notifies_beside())
        return true
      end))
      return keep(holt.postgres(server.url)):transaction(function(silent)
        assert(silent:execute("savepoint before"))
        slow_commit.during(server, function() assert(silent:execute("select holt.put('mail', '0')")) end)
        assert.is_false(notifies_beside())
        assert(silent:execute("rollback to before"))
        assert.is_true(notifies_beside())
        return true
      end)
    end))
  end)

  it("lets transactions commit while the commit of another one lasts", function()
    slow_commit.during(server, function()
      put()
      put()
      assert.equal(2, first_row("select count(*) from holt.outbox").count)
    end)
  end)

  it("wakes the relay for each commit, beside transactions that stay open or roll back", function()
    local outbox = relay(db, 3600)
    slow_commit.check_wakeups(server, function(count)
      test.wait_until(count .. " rows are relayed", function() return outbox:status().relayed == count end)
    end)
  end)

  it("asks the relay for another look only while a transaction may be silent", function()
    local function look()
      sql(statements.NUMBER, -1, 0, 0, nil, false)
    end
    local function looks_again()
      return select(2, assert(holt.go(notifies, look):join()))
    end
    assert(keep(holt.postgres(server.url)):transaction(function(first)
      assert(first:execute("select holt.put('mail', '0')"))
      assert.is_false(looks_again())
      assert(keep(holt.postgres(server.url)):transaction(function(notifying)
        assert(notifying:execute("select holt.put('mail', '0')"))
        assert.is_false(looks_again())
        return true
      end))
      assert(keep(holt.postgres(server.url)):transaction(function(silent)
        slow_commit.during(server, function() assert(silent:execute("select holt.put('mail', '0')")) end)
        assert.is_true(looks_again())
        return true
      end))
      assert.is_false(looks_again())
      return true
    end))
  end)

  it("is scanned once in a turn that waits for a silent transaction", function()
    local SCANS = "select pg_stat_get_xact_numscans('holt.outbox_order'::regclass) as count"
    assert(keep(holt.postgres(server.url)):transaction(function(silent)
      assert(silent:execute("select pg_advisory_xact_lock_shared(hashtext('holt.outbox'), 1)"))
      return keep(holt.postgres(server.url)):transaction(function(turn)
        assert(turn:execute("select holt.outbox_number(0, 10, 0, false)"))
        assert.equal(1, assert(turn:query(SCANS))[1].count)
        return true
      end)
    end))
  end)

  for _, right in ipairs { "execute on function pg_try_advisory_xact_lock(int, int)", "execute on function pg_sleep",
    "execute on function pg_try_advisory_xact_lock_shared(int, int)", "select on pg_locks" } do
    it("notifies at each commit, and is relayed, if roles lack " .. right, function()
      sql(("revoke %s from public; grant insert on holt.outbox to guarded"):format(right))
      finally(function() server:psql(("grant %s to public"):format(right)) end)
      local guarded = as_relay_role()
      assert(guarded:query(statements.NUMBER, 0, 10, 0, nil, false)) -- This is a turn that finds no row.
      slow_commit.during(server, function() -- PostgreSQL refuses to prepare a transaction that has notified.
        local _, err = guarded:execute("begin; select holt.put('mail', '1'); prepare transaction 'p'")
        assert.matches("NOTIFY", err.message)
      end)
      relay(guarded)
      assert.same({ 0 }, await_jobs(1))
    end)
  end

  it("may be truncated, altered and dropped by a lone transaction that has written to it", function()
    for _, change in ipairs { "truncate holt.outbox", "alter table holt.outbox add note text", "drop schema holt cascade" } do
      sql("select holt.put('mail', '1'), holt.put('mail', '2');" .. change)
    end
  end)

  it("notifies beside another transaction, and leaves nothing in the session that COPY FREEZE would refuse", function()
    local PUT = "select holt.put('mail', '1');"
    assert(keep(holt.postgres(server.url)):transaction(function(other)
      assert(other:execute(PUT))
      for _, commit in ipairs {
        "begin; savepoint s;" .. PUT .. "rollback to s;" .. PUT .. "commit",
        "begin;" .. PUT .. "savepoint s;" .. PUT .. "rollback to s; commit",
        "do $$ begin perform holt.put('mail', '1'); commit; perform holt.put('mail', '2'); end $$",
      } do
        assert.is_true(notifies(function() sql(commit) end), commit)
      end
      sql("begin;" .. PUT .. "commit; begin; create table frozen (n int); copy frozen from '/dev/null' (freeze); rollback")
      return true
    end))
  end)

  it("notifies although the session has turned triggers off", function()
    assert.is_true(notifies(function() server:psql("set session_replication_role = replica; select holt.put('mail', '1')") end))
  end)

  it("does not notify for a plain insert, so that its transaction can be prepared", function()
    server:psql("begin; insert into holt.outbox (kind, target, body) values ('put', 'mail', '1'); prepare transaction 'p'")
    server:psql("commit prepared 'p'")
  end)

  it("does not notify for a call under holt.notify = off, so that its transaction can be prepared", function()
    assert.is_false(notifies(function()
      server:psql("begin; set holt.notify = off; select holt.put('mail', '1'); reset holt.notify; prepare transaction 'p'")
      server:psql("commit prepared 'p'")
    end))
  end)

  it("is read again after a wake-up, for the commits that have not notified", function()
    local outbox = relay(db, 3600)
    for count = 1, 3, 2 do -- In the second round the relay has its listener.
      put()
      await_jobs(count)
      test.wait_until("the relay is idle", function() return outbox:status().lag == 0 end)
      server:psql("set holt.notify = off; select holt.put('mail', '2')")
      await_jobs(count + 1)
    end
  end)

  it("is installed beside an open transaction", function()
    assert(db:transaction(function(open)
      assert(open:execute("select holt.put('mail', '0')"))
      assert.equal("7s", server:psql("set lock_timeout = '7s';" .. statements.SCHEMA .. "show lock_timeout"))
      return true
    end))
    assert.is_true(notifies(put))
  end)

  for name, use in pairs {
    ["truncate it"] = "select holt.put('mail', '1'); truncate holt.outbox",
    ["alter it"] = "select holt.put('mail', '1'); alter table holt.outbox add note text",
    ["write from a materialized view"] = "create materialized view restricted as select holt.put('mail', '1'); drop materialized view "
      .. "restricted",
    ["use COPY FREEZE"] = "select holt.put('mail', '1'); create table frozen (n int); copy frozen from '/dev/null' (freeze); drop table "
      .. "frozen",
  } do
    it(("lets a transaction beside others %s, whether it notifies or not"):format(name), function()
      local HOLD = "select pg_advisory_xact_lock(hashtext('holt.outbox'), 0)" -- These take the locks of writers, but none on the table.
      local HOLD_SILENT = "select pg_advisory_xact_lock_shared(hashtext('holt.outbox'), 2)"
      local function notifies_beside()
        return select(2, assert(holt.go(notifies, function() sql(use .. "; alter table holt.outbox drop if exists note") end):join()))
      end
      assert(keep(holt.postgres(server.url)):transaction(function(other)
        assert(other:execute(HOLD))
        assert.is_true(notifies_beside())
        assert(other:execute(HOLD_SILENT))
        assert.is_false(notifies_beside())
        return true
      end))
    end)
  end

  it("is installed by the relay's role if nothing is missing, and only then", function()
    local outbox = relay(as_relay_role())
    assert.is_true(outbox:install())
    for _, damage in ipairs { "drop function holt.signal", "delete from holt.outbox_numbers" } do
      sql(damage)
      assert.equal("permission", select(2, outbox:install()).code, damage)
      sql(statements.SCHEMA)
    end
  end)

  it("gets a lost counter back from its rows", function()
    local COUNTER = "select last, trimmed from holt.outbox_numbers"
    sql("delete from holt.outbox_numbers; select holt.put('mail', to_jsonb(n)) from generate_series(1, 5) n")
    local outbox = relay()
    test.wait_until("the relay says what to do", function() return (outbox:status().problem or ""):find("holt outbox sql") end)
    assert(outbox:install())
    await_jobs(5)
    sql("delete from holt.outbox_numbers; delete from holt.outbox where number in (1, 3)")
    assert(outbox:install())
    assert.same({ last = 5, trimmed = 3 }, first_row(COUNTER))
    sql("select holt.put('mail', '6')")
    assert.same({ 1, 2, 3, 4, 5, 6 }, await_jobs(6))
  end)

  it("tells a new cluster how many old rows it has found, and how many are deleted", function()
    sql("select holt.put('mail', to_jsonb(n)) from generate_series(1, 4) n")
    sql(statements.NUMBER, 0, 10, holt.time.now(), nil, false)
    sql("delete from holt.outbox where number = 2; select holt.put('mail', '5')")
    local fresh = start_relay(server.url)
    fresh:wait_output("the table has 3 row")
    fresh:wait_for("require('holt.outbox.state').resume(node, 'main', true)")
    fresh:wait_output("1 of the rows 1 to 4 were deleted")
  end)
end)
