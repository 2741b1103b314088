-- What the next user of a session finds, without a pooler and behind one.
-- Tags: server postgres
local holt = require("holt")
local postgres = require("spec.helper.postgres")
local test = require("holt.test")

local TIMEOUT = require("holt.test.waiting").timeout
local USES = 9 -- A statement that runs so often is prepared.
local SESSION = [[select pg_backend_pid() pid, nullif(current_setting('app.tenant', true), '') tenant, current_user, session_user,
  current_setting('app.region', true) region, current_setting('work_mem') memory, to_regclass('pg_temp.scratch') scratch,
  nullif(current_setting('transaction_log.timeout', true), '') timeout,
  (select count(*) from pg_prepared_statements where from_sql) prepared, (select count(*) from pg_cursors) cursors,
  (select count(*) from pg_listening_channels()) channels, (select count(*) from pg_locks where locktype = 'advisory') locks]]
local CHANGES = { "select set_config('app.tenant', 'acme', false)", "set app.region = us", 'reset "app.region"', "set work_mem = '9MB'",
  "set transaction_log.timeout = 5", "set role guarded", "set session authorization guarded", "create temp table scratch ()",
  "select pg_advisory_lock(1)", "declare c cursor with hold for select 1", "listen c", "prepare p as select 1" }

describe("a session of PostgreSQL", function()
  local server

  local function client(url, reset)
    return holt.postgres(url or server.url, { pool = 1, timeout = TIMEOUT, reset = reset })
  end

  local function locks()
    return tonumber(server:psql("select count(*) from pg_locks where locktype = 'advisory'"))
  end

  setup(function()
    server = postgres.start()
    server:psql([[create function run(code text, divisor int) returns int language plpgsql as 'begin execute code; return 1 / divisor; end';
      create role keeper superuser]])
  end)
  teardown(postgres.stop_all)
  after_each(test.stop_all)

  it("is not counted as lost if its client closes while a call waits for the reset", function()
    local db = client()
    local task = holt.go(function()
      assert(db:execute("select run('create temp table t' || n || ' ()', 1) from generate_series(1, 1000) n")) -- The reset drops them.
      holt.go(db.close, db)
      return db:query("select pg_sleep(5)")
    end)
    assert.equal("closed", select(3, task:join()).code)
    assert.equal(0, db.pool.stats.failures)
  end)

  for _, change in ipairs(CHANGES) do
    it("is as at the login after a function has run: " .. change, function()
      local db <close> = client(server.url .. "&options=-capp.region%3Deu%20-cwork_mem%3D7MB%20-crole%3Dkeeper")
      local fresh = assert(db:query(SESSION))
      assert.same({ "eu", "7MB", "keeper" }, { fresh[1].region, fresh[1].memory, fresh[1].current_user })
      for divisor = 0, 1 do
        local function run(on) return on:execute("select run($1, $2)", change, divisor) end
        for _, uses in ipairs { 0, USES } do
          for _ = 1, uses do
            assert(db:execute("select run($1, $2)", "select 1", 1))
          end
          assert.equal(divisor, run(db) or 0)
          assert.same(fresh, db:query(SESSION))
        end
        assert.equal(divisor, db:transaction(run) or 0)
        assert.same(fresh, db:query(SESSION))
      end
    end)
  end

  it("frees a lock without a next user, also after a cancellation", function()
    local db <close> = client()
    local function await_locks(count)
      test.wait_until("locks", function() return server:psql("select count(*) from pg_locks where locktype = 'advisory'") == count end)
    end
    assert(db:execute("select run('select pg_advisory_lock(1)', 1)"))
    await_locks("0")
    local sql = "select run('select pg_advisory_lock(1)', 1), pg_sleep($1)"
    for _ = 1, USES do
      assert(db:execute(sql, 0))
    end
    local sleeper = holt.go(db.execute, db, sql, 3600)
    await_locks("1")
    db:close()
    sleeper:join()
    await_locks("0")
  end)

  it("refuses a call whose advisory lock would end with it, unsent", function()
    for _, url in ipairs { server.url, server:bouncer().url } do
      local db <close> = client(url)
      assert(db:execute("create table claimed (n int)"))
      assert.equal("invalid", select(2, db:query("select pg_try_advisory_lock($1)", 17)).code)
      assert.equal("invalid", select(2, db:execute("insert into claimed values (1); select pg_advisory_lock(17)")).code)
      assert.same({ { released = true } }, db:query("select pg_advisory_lock(17); select pg_advisory_unlock(17) released"))
      assert.equal("", server:psql("table claimed; drop table claimed"))
    end
  end)

  it("runs a statement that writes under an advisory lock, with a warning, and releases the lock", function()
    local log = stub(require("holt.core"), "log")
    finally(function()
      log:revert()
      server:psql("drop table mails; drop function claim")
    end)
    server:psql("create table mails (n int); create function claim(n int) returns bool return pg_try_advisory_lock(n)")
    local direct <close> = client()
    local pooled <close> = client(server:bouncer().url)
    assert.equal(1, direct:execute("insert into mails select $1::int where pg_try_advisory_lock(1)", 1))
    assert.equal(1, pooled:execute("update mails set n = n + 1 where pg_try_advisory_lock(2)"))
    assert.same({ { n = 2 } }, direct:query("with taken as (delete from mails where claim(3) returning n) table taken"))
    assert.stub(log).called(3)
    for _, call in ipairs(log.calls) do
      assert.matches("the advisory lock ends with this call", call.vals[2])
    end
    assert.equal("invalid", select(2, direct:query("select n from mails where pg_try_advisory_lock(n) for update")).code)
    test.wait_until("the locks are free", function() return locks() == 0 end)
  end)

  it("reports an advisory lock that a function or a DO block has left", function()
    local log = stub(require("holt.core"), "log")
    finally(function()
      log:revert()
      server:psql("drop function take, lead_to_it, borrow, work")
    end)
    server:psql("create function take(n int) returns bool language sql as 'select pg_try_advisory_lock(n)'")
    local db <close> = client()
    local function is_reported(...)
      local _, err = db:query(...)
      return err ~= nil and err.code == "invalid" and err.has_run
    end
    for n = 1, USES do
      assert.is_true(is_reported("select take($1)", n))
    end
    assert(db:execute([[create function lead_to_it() returns bool return take(1);
      create function work() returns void language plpgsql as 'begin perform take(1); create temp table t (); end';
      create function borrow() returns bool return take(1) and pg_advisory_unlock(1)]]))
    for _ = 1, 2 do
      assert.is_true(is_reported("select lead_to_it()"))
    end
    assert.same({ { borrow = true } }, db:query("select borrow()"))
    assert(db:session(function(session) return session:query("select take(1)") end))
    assert.stub(log).called(0)
    assert(db:execute("do 'begin perform pg_advisory_lock(1); end'"))
    assert(db:execute("select take(1); select 1"))
    assert(db:execute("select work()"))
    assert.stub(log).called(3)
  end)

  it("has what a login trigger has made after every call", function()
    if tonumber(server:psql("show server_version_num")) < 170000 then
      return pending("login triggers need PostgreSQL 17: set HOLT_TEST_POSTGRES")
    end
    server:psql([[create function region() returns text return set_config('app.region', 'e''\u', false);
      create function at_login() returns event_trigger language plpgsql security definer as $$ begin
        if current_setting('application_name') like 'greeted%' then
          set work_mem = '7MB'; set "app".tenant = own; perform region();
        end if;
        if current_setting('application_name') = 'greeted_with_objects' then
          create temp table greeting (); prepare greeting as select 1; listen greeting;
        elsif current_setting('application_name') = 'greeted_and_logged' then
          set log_statement = ddl;
        end if;
      end $$; create event trigger at_login on login execute function at_login()]])
    finally(function() server:psql("drop function at_login, region cascade") end)
    local look = SESSION .. ", to_regclass('pg_temp.greeting') greeting, current_setting('log_statement') logged"
    for _, name in ipairs { "greeted", "greeted_with_objects" } do
      local db <close> = client(server.url .. "&application_name=" .. name)
      local fresh = assert(db:query(look))
      assert.same({ "own", [[e'\u]], "7MB" }, { fresh[1].tenant, fresh[1].region, fresh[1].memory })
      for _, change in ipairs(CHANGES) do
        local function run(on) return on:execute("select run($1, 1)", change) end
        for _, call in ipairs { run, db.transaction, db.session } do
          assert(call(db, run))
          assert.same(fresh, db:query(look), change)
        end
      end
    end
    -- This user may not set log_statement again, so each call takes a new connection.
    local url = server.url:gsub("holt@", "guarded:" .. postgres.PASSWORD:gsub(" ", "%%%%20") .. "@")
    local db <close> = client(url .. "&application_name=greeted_and_logged")
    for _ = 1, 3 do
      assert.equal("ddl", assert(db:query(look))[1].logged)
    end
  end)

  it("keeps locks, temporary tables and set_config with reset = false, and undoes SET", function()
    for _, url in ipairs { server.url, server:bouncer("default_pool_size = 1").url } do
      local db <close> = client(url, false)
      assert(db:execute("select pg_advisory_lock(1), set_config('app.region', 'eu', false)"))
      assert(db:transaction(function(tx) return tx:execute("create temp table scratch ()") end))
      for n = 1, USES do
        assert.same({ { n = n } }, db:query("select $1::int n", n))
      end
      local kept = assert(db:query(SESSION))[1]
      assert.same({ 1, "eu", "scratch" }, { kept.locks, kept.region, kept.scratch })
      assert.equal("invalid", select(2, db:execute("set app.tenant = acme")).code)
      assert(db:transaction(function(tx) return tx:execute("set app.tenant = acme; set work_mem = '9MB'; set role guarded") end))
      local after = assert(db:query(SESSION))[1]
      assert.same({ nil, kept.memory, "holt", 0 }, { after.tenant, after.memory, after.current_user, after.locks })
    end
  end)

  it("sends only the script's statements with reset = false", function()
    local db <close> = client(server.url .. "&application_name=unreset", false)
    local function last() return server:psql("select query from pg_stat_activity where application_name = 'unreset'") end
    for n = 1, USES do
      assert(db:execute("select $1::int", n))
      assert.equal("select $1::int", last())
    end
    assert(db:transaction(function(tx) return tx:execute("select 1") end))
    assert.equal("COMMIT", last())
  end)

  describe("that db:session keeps", function()
    for _, reset in ipairs { true, false } do
      it("has its state until the function ends, with reset = " .. tostring(reset), function()
        local db <close> = client(nil, reset)
        local fresh = assert(db:query(SESSION))
        assert.same({ "a", "b" }, { db:session(function(session)
          assert(session:execute("select pg_advisory_lock(1)"))
          assert(session:execute("set app.tenant = acme"))
          assert(session:execute("prepare p as select 1"))
          assert(session:transaction(function(tx) return tx:execute("create temp table scratch ()") end))
          assert.is_false(session:transaction(function() return false end))
          assert.equal("remote_error", select(2, session:query("select 1 / 0")).code)
          assert.equal("invalid", select(2, session:execute("begin")).code)
          for n = 1, USES do
            assert(session:execute("select $1::int", n))
          end
          local own = assert(session:query(SESSION))[1]
          assert.same({ 1, "acme", 1, "scratch" }, { own.locks, own.tenant, own.prepared, own.scratch })
          return "a", "b"
        end) })
        assert.equal(0, locks())
        assert.same(fresh, db:query(SESSION))
      end)
    end

    it("frees its lock if the function raises or is canceled", function()
      local db <close> = client()
      local function locked(f)
        return db:session(function(session) return assert(session:execute("select pg_advisory_lock(1)")) and f(session) end)
      end
      assert.has_error(function() locked(function() error("mine", 0) end) end, "mine")
      test.wait_until("it is free", function() return locks() == 0 end)
      local sleeper = holt.go(locked, function(session) return session:execute("select pg_sleep(3600)") end)
      test.wait_until("it is held", function() return locks() == 1 end)
      sleeper:cancel()
      test.wait_until("it is free", function() return locks() == 0 end)
    end)

    it("reports a lost connection, and takes no other", function()
      local db <close> = client()
      local function lose(session)
        server:psql(("select pg_terminate_backend(%d, 60000)"):format(session:query(SESSION)[1].pid))
      end
      assert.is_true(db:session(function(session)
        lose(session)
        assert.equal("connection_reset", select(2, session:query("select 1")).code)
        assert.equal("connection_reset", select(2, session:transaction(error)).code)
      end))
      local _, err = db:session(lose)
      assert.same({ "connection_reset", true }, { err.code, err.has_run })
      assert(db:query("select 1"))
    end)

    it("raises if it is misused", function()
      local db <close> = client()
      local function says(words, f, ...)
        assert.matches(words, select(2, pcall(f, ...)), 1, true)
      end
      local ended = db:session(function(session)
        says("within db:session", db.query, db, "select 1")
        session:transaction(function() says("within session:transaction", session.query, session, "select 1") end)
        says("within db:session", db.session, db, print)
        assert(holt.go(says, "belongs to the task", session.query, session, "select 1"):join())
        return session
      end)
      says("this session has ended", ended.query, ended, "select 1")
    end)

    it("works behind a pooler in session mode, and is refused in transaction mode", function()
      local url = server:bouncer().url
      local shared <close> = client(url)
      local whole <close> = client((url:gsub("postgres$", "whole")))
      assert.equal("unsupported", select(2, shared:session(error)).code)
      assert.equal(1, whole:session(function(session)
        assert(session:transaction(function(tx) return tx:execute("select pg_advisory_lock(1); set app.tenant = acme") end))
        assert.equal("acme", session:query(SESSION)[1].tenant)
        return locks()
      end))
      assert.equal(0, locks())
      assert.is_nil(whole:query(SESSION)[1].tenant)
    end)
  end)

  it("keeps the client's prepared statements, and reports a failure of their commit", function()
    local db <close> = client()
    server:psql("create table late (n int unique initially deferred)")
    local sql, n = "insert into late values ($1) returning n", 0
    test.wait_until("it is prepared", function()
      n = n + 1
      assert.same({ { n = n } }, db:query(sql, n))
      return db:query("select from pg_prepared_statements where statement like 'insert%'")[1]
    end)
    local _, err = db:query(sql, 1)
    assert.same({ "exists" }, { err.code, err.has_run })
    assert.equal(tostring(n), server:psql("select count(*) from late"))
  end)

  for what, fault in pairs { fails = "1 / 0", ["is canceled"] = "pg_cancel_backend(pg_backend_pid()), pg_sleep(3600)" } do
    it("reports a commit whose reset " .. what .. ", and gives the next user a clean session", function()
      server:psql(([[create table kept (n int); alter function pg_advisory_unlock_all rename to unlock_all;
        create function pg_catalog.pg_advisory_unlock_all() returns void language plpgsql as
        'begin if pg_advisory_unlock(0) then perform %s; end if; end']]):format(fault))
      finally(function()
        server:psql("drop table kept; drop function pg_advisory_unlock_all; alter function unlock_all rename to pg_advisory_unlock_all")
      end)
      local db <close> = client(server.url .. "&options=-cclient_min_messages%3Derror")
      local sql = "insert into kept select run($1, 1)"
      local function run(on) return on:execute(sql, "set app.tenant = acme; select pg_advisory_lock(0)") end
      for _ = 1, USES do
        assert(db:execute(sql, "select 1"))
      end
      for _, call in ipairs { run, db.transaction, run } do
        assert.equal(1, assert(call(db, run)))
        assert.is_nil(db:query(SESSION)[1].tenant)
      end
      assert.equal(tostring(USES + 3), server:psql("select count(*) from kept"))
    end)
  end

  it("keeps the settings of others behind a pooler, and none of its own", function()
    local url = server:bouncer("default_pool_size = 1").url
    local db <close> = client(url)
    assert(db:execute("select run($1, 1)", [[set app.region = 'e''\u'; set work_mem = '7MB'; set role keeper]]))
    local found = assert(db:query(SESSION))
    assert.equal([[e'\u]], found[1].region)
    local function check(...)
      local call = { ... }
      assert(db:transaction(function(tx) return tx:execute(table.unpack(call)) end))
      assert.same(found, db:query(SESSION), call[1])
    end
    for _, change in ipairs(CHANGES) do
      check(change)
      assert(db:execute(change .. "; select 1"))
      assert.same(found, db:query(SESSION), change)
    end
    check("select set_config($1, $2, false)", "app.region", "us")
    check("select run($1, 1)", "set work_mem = '9MB'; set role guarded")
    check("set local app.other = 1; set transaction isolation level serializable")
    check("set lock_timeout = 5000; create function one() returns int begin atomic select case when true then 1 end; end")
    assert.equal("invalid", select(2, db:execute("reset all")).code)
    assert.same(found, db:query(SESSION))
  end)

  it("restores the settings behind a pooler only if a statement can change them", function()
    local db <close> = client(server:bouncer("default_pool_size = 1").url .. "?application_name=thrifty")
    finally(function() server:psql("drop table plain; drop function stamp, widen, outermost, latest cascade") end)
    assert(db:execute([[create table plain (n int); create function stamp() returns trigger language plpgsql as
      'begin update "plain" set n = 0; return new; end'; create trigger stamp before insert on plain execute function stamp();
      create function widen() returns int language plpgsql as 'begin set work_mem = 9000; return 1; end';
      create function outermost() returns int language sql as 'select widen()']]))
    local found = assert(db:query(SESSION))
    local function ending_of(...)
      local texts = { ... }
      assert(db:transaction(function(tx)
        for _, sql in ipairs(texts) do
          assert(tx:execute(sql))
        end
      end))
      local last = server:psql("select query from pg_stat_activity where application_name = 'thrifty'")
      assert.same(found, db:query(SESSION))
      return last
    end
    local insert = "insert into plain values (1)"
    assert.equal("COMMIT", ending_of(insert, "table plain"))
    assert.equal("COMMIT", ending_of("set local lock_timeout = 0", "set transaction isolation level serializable", insert))
    assert.not_equal("COMMIT", ending_of(insert, "select outermost()"))
    assert.not_equal("COMMIT", ending_of(insert, "set local work_mem = 8000", "do 'begin set role guarded; end'"))
    assert.equal(4, db:execute("table plain"))
    server:psql("create function latest() returns int language sql as 'select 1'")
    ending_of("select latest()")
    assert.equal("COMMIT", ending_of("select latest()"))
    server:psql("create or replace function latest() returns int language sql as 'select widen()'")
    assert.not_equal("COMMIT", ending_of("select latest()"))
    assert.equal("COMMIT", ending_of(insert))
    server:psql("alter table plain alter n set default widen()")
    assert.not_equal("COMMIT", ending_of("insert into plain default values"))
  end)

  it("notices behind a pooler the first function that changes a setting, made by another client", function()
    local bare = postgres.start()
    finally(function() bare:kill() end)
    local db <close> = client(bare:bouncer("default_pool_size = 1").url)
    local function in_transaction(sql)
      return assert(db:transaction(function(tx) return tx:query(sql) end))
    end
    local found = in_transaction("show work_mem")
    bare:psql([[create function widen() returns text language sql as $$select set_config('work_mem', '9MB', false)$$]])
    assert.same({ { widen = "9MB" } }, in_transaction("select widen()"))
    assert.same(found, in_transaction("show work_mem"))
  end)

  it("keeps the objects of others behind a pooler, and none of its own", function()
    local db <close> = client(server:bouncer("default_pool_size = 1").url)
    assert(db:execute("select run($1, 1)", [[create temp table "it's $$ \" (); select pg_advisory_lock(7); listen theirs;
      declare theirs cursor with hold for select 1; prepare theirs as select 1; set app.region = eu]]))
    local look = SESSION .. ", (select count(*) from pg_class where relnamespace = pg_my_temp_schema()) relations"
    local found = assert(db:query(look))
    assert.same({ 1, 1, 1, 1, 1 }, { found[1].relations, found[1].locks, found[1].channels, found[1].cursors, found[1].prepared })
    for _, change in ipairs { "select pg_advisory_lock(-1), pg_advisory_lock(-1), pg_advisory_lock_shared(-2, 3)",
      "create temp table a (n serial primary key); create temp view b as table a; set role guarded", table.unpack(CHANGES) } do
      for _, commits in ipairs { true, false } do
        assert.equal(commits, db:transaction(function(tx)
          assert(tx:execute("select pg_advisory_xact_lock(1)"))
          assert(tx:execute(change))
          return commits
        end))
        assert.same(found, db:query(look), change)
      end
    end
    assert(db:execute("select pg_advisory_unlock(7)"))
  end)

  it("warns once, with the line, of a single call whose effect ends with it", function()
    local db <close> = client()
    local log = stub(require("holt.core"), "log")
    finally(function() log:revert() end)
    for _, sql in ipairs { "select pg_advisory_xact_lock(1)", "select set_config('a.b', 'c', true), 1", "select 'pg_advisory_lock(1)'",
      "create temp table t (); table t", "select pg_advisory_lock(1); select pg_advisory_unlock(1)",
      "create table temp (n int); insert into temp values (1)" } do
      assert(db:execute(sql))
    end
    assert.stub(log).called(0)
    for n, sql in ipairs { "select pg_advisory_lock(1); select 1", "select 1, set_config('a.b', 'c', false)", "create temp table t ()" } do
      for _ = 1, 2 do
        assert(db:execute(sql))
      end
      assert.stub(log).called(n)
      assert.matches("postgres_session_spec.lua:%d+: .* ends with this call.*db:transaction", log.calls[n].vals[2])
    end
  end)

  it("refuses a call of nothing but set_config, and logs its line once", function()
    local db <close> = client()
    local log = stub(require("holt.core"), "log")
    finally(function() log:revert() end)
    local LONE = { "select set_config('a.b', 'c', false)", "/* x */ SELECT pg_catalog.set_config('a.b', lower('C'), true) AS \"T\";",
      "select set_config('a.b', 'c', true) b, set_config('a.c', 'd', false)" }
    for _, sql in ipairs(LONE) do
      local _, err = db:execute(sql)
      assert.equal("invalid", err.code, sql)
    end
    assert.equal(0, db:status().connections)
    assert.stub(log).called(1)
    assert.matches("postgres_session_spec.lua:%d+: .*set_config.*db:transaction", log.calls[1].vals[2])
    local kept <close> = client(nil, false)
    for _, sql in ipairs(LONE) do
      assert(kept:execute(sql))
      assert(db:transaction(function(tx) return tx:execute(sql) end))
      assert(db:session(function(session) return session:execute(sql) end))
    end
    assert(db:execute("select set_config('a.b', 'c', true); select current_setting('a.b')"))
    assert(db:execute("select set_config('a.b', 'c', true) from pg_class"))
  end)

  it("refuses a SELECT of the sequence value of an earlier call, and warns of other statements", function()
    local db <close> = client()
    local log = stub(require("holt.core"), "log")
    finally(function()
      log:revert()
      server:psql("drop table numbered")
    end)
    server:psql("create table numbered (id serial, parent int8)")
    for _, sql in ipairs { "insert into numbered default values; select lastval()", "select 'lastval()' as currval",
      "insert into numbered default values returning currval('numbered_id_seq')", "select nextval('numbered_id_seq'), lastval()" } do
      assert(db:execute(sql))
    end
    assert(db:transaction(function(tx)
      assert(tx:execute("insert into numbered default values"))
      return tx:query("select lastval()")
    end))
    assert.stub(log).called(0)
    for _, sql in ipairs { "select currval('numbered_id_seq')", "-- New.\nSELECT * from numbered where id = lastval(); select 1" } do
      local _, err = db:query(sql)
      assert.equal("invalid", err.code)
      assert.matches("nothing was sent.*RETURNING", err.message)
    end
    assert(db:execute("insert into numbered values (0, LASTVAL ())"))
    assert.stub(log).called(2)
    assert.matches("postgres_session_spec.lua:%d+: .*currval and lastval.*RETURNING", log.calls[2].vals[2])
  end)

  it("refuses a whole number in JSON that would be rounded", function()
    local db <close> = client()
    local exact = db:query([[select '[9223372036854775807, 1e23, "12345678901234567890"]'::jsonb j]])
    assert.same({ { j = { math.maxinteger, 1e23, "12345678901234567890" } } }, exact)
    for _, column in ipairs { "'[12345678901234567890]'::json", "array['12345678901234567890'::jsonb]" } do
      local _, err = db:query(("select %s j"):format(column))
      assert.same({ "codec", true }, { err.code, err.has_run })
      assert.matches("column 'j': 12345678901234567890 .*::text", err.message)
    end
  end)

  it("gives empty lists that stay lists in a job, as a workflow's step does", function()
    local db <close> = client()
    local node <close> = holt.node { transport = "memory", cluster = { members = 1 } }
    local jobs = node:queue("jobs")
    local row = db:query([[select '{"a": []}'::jsonb a, '{}'::int[] b, '{}'::json c]])[1]
    assert(jobs:put({ row.a, row.b, row.c, (db:query("select where false")) }))
    assert.equal('[{"a":[]},[],{},[]]', holt.json.encode(jobs:reserve().body))
    local flow = node:workflow("relay", function(w)
      local value = w:step("read", function() return holt.json.decode("[[],{}]") end)
      w:step("put", function() return jobs:put(value) end)
    end)
    assert(flow:start("r"))
    assert.equal("[[],{}]", holt.json.encode(jobs:reserve({ wait = TIMEOUT }).body))
  end)

  it("refuses two columns of one name that differ in any row of the last statement", function()
    local db <close> = client()
    for _, sql in ipairs { "select n id, 1 id from generate_series(1, 3) n", "select null id, '' id", "select '' id, null id",
      "select 1 id, 2 id, 1 id" } do
      local _, err = db:query(sql)
      assert.same({ "codec", true }, { err.code, err.has_run }, sql)
      assert.matches("two columns are named 'id'.* AS", err.message)
      assert(db:execute(sql))
      assert.same({ { id = 3 } }, db:query(sql .. "; select 3 id"))
      assert.same({}, db:query(sql .. "; select where false"))
    end
    assert.same({ { id = 1 }, { id = 2 } }, db:query("select n id, null x, n::int8 id, null x from generate_series(1, 2) n"))
    local _, err = db:transaction(function(tx)
      for _ in tx:rows({ "select n id, least(n, 3) id from generate_series(1, 4) n", batch = 2 }) do end
    end)
    assert.equal("codec", err.code)
  end)
end)
