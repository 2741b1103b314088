-- holt.postgres against one real server. psql says what the server has.
-- Tags: server postgres asan
local connection = require("holt.postgres.connection")
local holt = require("holt")
local postgres = require("spec.helper.postgres")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout
local CHILD = { timeout = PATIENCE, env = { LD_PRELOAD = false } } -- a program has its own sanitizer, or none

local GRACE = connection.GRACE

describe("holt.postgres", function()
  local server, db, clients

  local function client(url, opts)
    opts = opts or {}
    opts.timeout = opts.timeout or PATIENCE
    clients[#clients + 1] = holt.postgres(url or server.url, opts)
    return clients[#clients]
  end

  local function code_of(result, err)
    assert.is_nil(result)
    return err.code
  end

  local function wait_for_sleepers(count)
    server:wait_for(("select count(*) = %d from pg_stat_activity where wait_event = 'PgSleep'"):format(count))
  end

  local function end_sessions()
    server:psql([[select pg_terminate_backend(pid, 20000) from pg_stat_activity where application_name = 'holt']])
  end

  local function numbers()
    return server:psql("select string_agg(n::text, ',' order by n) from t")
  end

  setup(function() server = postgres.start() end)
  teardown(postgres.stop_all)
  before_each(function()
    connection.GRACE = 6 -- a busy server takes its time to confirm a cancellation
    clients = {}
    db = client()
    assert(db:execute("drop table if exists t, v; create table t (n int8 primary key)"))
  end)
  after_each(function()
    for _, each in ipairs(clients) do
      each:close()
    end
    connection.GRACE = GRACE
  end)

  it("keeps values, both ways", function()
    server:psql("create domain blob as bytea; create table v (i int8, n numeric, b bytea, j jsonb, f float8, t text, o bool, d blob)")
    local sent = { i = math.mininteger, n = "12345678901234567890.000000000000000001", b = "\0\255\\x41", f = 0.1 + 0.2, t = "é'); --\\",
      j = { big = math.maxinteger, list = holt.array(), none = holt.null }, o = false, d = "\\x41" }
    local insert = "insert into v values ($1, $2, $3, $4, $5, $6, $7, $8)"
    assert.equal(1, db:execute(insert, sent.i, sent.n, sent.b, sent.j, sent.f, sent.t, sent.o, sent.d))
    assert.equal([[-9223372036854775808|12345678901234567890.000000000000000001|\x00ff5c783431|]]
      .. [[{"big": 9223372036854775807, "list": [], "none": null}|0.30000000000000004|é'); --\|f|\x5c783431]], server:psql("table v"))
    assert.equal(1, db:execute(insert, nil, holt.null, nil, nil, nil, nil, nil, nil))
    assert.same({ sent, {} }, db:query("table v order by i"))
    local row = db:query("select $1::float8 a, $2::float8 b, $3::float8 c, $4::float4 d, $5::numeric e, $6::json f", 0 / 0, -math.huge,
      -0.0, 2, 0.1, holt.null)[1]
    assert.same({ true, -math.huge, -math.huge, "float", "0.1", holt.null },
      { row.a ~= row.a, row.b, 1 / row.c, math.type(row.d), row.e, row.f })
    assert.same({ { a = { { 1, holt.null }, { 3, math.maxinteger } }, b = {}, c = { 7 }, d = { { 1 }, { a = true } } } },
      db:query("select $1::int8[] a, $2::text[] b, '[0:0]={7}'::int[] c, $3::jsonb[] d", { { 1, holt.null }, { 3, math.maxinteger } }, {},
        { { 1 }, { a = true } }))
  end)

  it("keeps values at the edges", function()
    local digits, json = ("1234567890"):rep(4), { 0.1 + 0.2, math.mininteger, holt.array(), {}, holt.null, false }
    for _, output in ipairs { "hex", "escape" } do
      assert.same({ { i = math.maxinteger, n = digits, b = "", l = { "", "\0\\" }, f = { 5e-324, 1e23 }, j = json, o = false, t = "" } },
        client(server.url .. "&options=-cbytea_output%3D" .. output):query(
          "select $1::int8 i, $2::numeric n, $3::bytea b, $4::bytea[] l, $5::float8[] f, $6::jsonb j, $7::json o, $8::text t",
          math.maxinteger, digits, "", { "", "\0\\" }, { 5e-324, 1e23 }, json, false, ""))
    end
    local read = db:query([=[select '[[], {}, null]'::jsonb j, '{}'::int[] a]=])[1]
    assert.equal("[[], {}, null, []]", db:query("select $1::jsonb::text t", { read.j[1], read.j[2], read.j[3], read.a })[1].t)
  end)

  it("writes and reads arrays of seeded random texts as the server does, and survives broken ones", function()
    local values, pieces = require("holt.postgres.values"), { '"', "\\", "{", "}", ",", " ", "NULL", "é", "[", "=" }
    math.randomseed(18)
    local list = {}
    for i = 1, 2000 do
      list[i] = ("x"):rep(math.random(0, 6)):gsub(".", function() return pieces[math.random(#pieces)] end)
      local decoded, problem = values.decode_array("{" .. list[i])
      assert(decoded or problem)
    end
    for _, kind in ipairs { "text", "bytea" } do
      assert.same(list, db:query(("select $1::%s[] list"):format(kind), list)[1].list)
      for i, row in ipairs(assert(db:query(("select unnest($1::%s[]) item"):format(kind), list))) do
        assert.equal(list[i], row.item)
      end
    end
  end)

  it("refuses what it cannot send or keep, and goes on", function()
    assert.matches("$1 has a zero byte (byte 2)", select(2, db:query("select $1::text", "a\0b")).message, 1, true)
    assert.matches("$1 is not UTF-8 (byte 1)", select(2, db:query("select $1::text[]", { "\255" })).message, 1, true)
    assert.equal("codec", code_of(db:query("select 1\0; select 2")))
    assert.equal("codec", code_of(db:query("select $1::text", { 1 })))
    assert.equal("codec", code_of(db:query("select $1::int[]", { 1, nil, 3 })))
    assert.equal("unsupported", code_of(db:query("copy t from stdin")))
    assert.equal("invalid", code_of(db:execute("begin; insert into t values (1)")))
    assert.equal("invalid", code_of(client(nil, { pool = 1 }):execute("set search_path = nowhere")))
    assert.equal(1, clients[2]:execute("insert into t values (2)"))
    local _, err = db:execute("insert into t values ($1)", 2)
    assert.same({ "exists", "23505", "t_pkey" }, { err.code, err.sqlstate, err.constraint })
    assert.equal("2", numbers())
  end)

  it("prepares a frequent statement, and goes on when its table changes or the server forgets it", function()
    local count = 0
    local function insert(times)
      local rows
      for _ = 1, times do
        count = count + 1
        rows = assert(db:query("insert into t values ($1) returning *", count))
      end
      return rows
    end
    test.wait_until("it is prepared", function() return insert(7) and db:query("table pg_prepared_statements")[1] end)
    server:psql("alter table t add more int default 5")
    assert.equal(5, insert(7)[1].more)
    assert(db:execute("deallocate all"))
    insert(7)
    assert.equal(tostring(count), server:psql("select count(*) from t"))
  end)

  it("takes a value of a column's new type right after a migration", function()
    server:psql("create table v (x text)")
    assert(db:execute("insert into v values ($1)", "é"))
    server:psql("truncate v; alter table v alter x type jsonb using x::jsonb")
    assert(db:execute("insert into v values ($1)", { a = 1 }))
    assert.equal('{"a": 1}', server:psql("table v"))
  end)

  it("bounds a result, and reads a large one through a cursor", function()
    local small, sql = client(nil, { max_bytes = 200000 }), "select generate_series(1, $1) n"
    connection.GRACE = PATIENCE -- the server's confirmation comes behind megabytes of rows
    assert.equal("too_large", code_of(small:query(sql, 1000000000)))
    assert.equal(20000 * 20001 // 2, small:transaction(function(tx)
      local sum = 0
      for row in tx:rows(sql, 20000) do
        sum = sum + row.n
      end
      return sum
    end))
  end)

  it("cancels a statement at its time-out, when its task is canceled, and when the client closes", function()
    local sql = "insert into t select 1 from pg_sleep(3600)"
    assert.equal("timeout", code_of(db:execute { sql, timeout = 0.2 }))
    local canceled, closed = holt.go(db.execute, db, sql), holt.go(db.execute, client(), sql)
    wait_for_sleepers(2)
    canceled:cancel()
    clients[2]:close()
    assert.equal("closed", code_of(select(2, closed:join())))
    wait_for_sleepers(0)
    assert.equal("", numbers())
  end)

  it("bounds the pool, and the wait for it", function()
    local one = client(nil, { pool = 1, max_waiting = 1 })
    local sleeper = holt.go(one.execute, one, "select pg_sleep(3600)")
    wait_for_sleepers(1)
    assert.matches("all 1 are in use", select(2, one:execute { "insert into t values (1)", timeout = 0.05 }).message)
    local waiter = holt.go(one.execute, one, "insert into t values (2)")
    holt.sleep(0)
    assert.equal("busy", code_of(one:execute("insert into t values (3)")))
    sleeper:cancel()
    assert.same({ true, 1 }, { waiter:join() })
    assert.equal("2", numbers())
  end)

  it("rolls a transaction back at its time-out, within a statement and between two", function()
    local one = client(nil, { pool = 1, timeout = 3600 })
    for _, stall in ipairs { function(tx) tx:query("select pg_sleep(3000)") end, function() holt.sleep(0.3) end } do
      assert.equal("timeout", code_of(one:transaction(function(tx)
        tx:execute("insert into t values (1)")
        stall(tx)
      end, { timeout = 0.2 })))
      assert.equal(0, #one:query("select * from t"))
    end
  end)

  it("commits a transaction whole, or not at all", function()
    local one = client(nil, { pool = 1 })
    local function with(n, f)
      return one:transaction(function(tx)
        assert(tx:execute("insert into t values ($1)", n))
        return f(tx)
      end)
    end
    assert.same({ "a", "b" }, { with(1, function(tx) return tx:execute("set search_path = nowhere") and "a", "b" end) })
    assert.same({ nil, "no" }, { with(2, function() return nil, "no" end) })
    assert.error_matches(function() with(3, function() error("planted") end) end, "planted")
    assert.equal("exists", code_of(with(4, function(tx) tx:execute("insert into t values (1)") end)))
    assert.equal("codec", code_of(with(5, function(tx) tx:execute("select $1::text", "\0") end)))
    assert.error_matches(function() with(6, function() one:query("select 1") end) end, "use its argument")
    assert.matches("belongs to the task", select(2, with(7, function(tx) return holt.go(tx.query, tx, "select 1"):join() end)).message)
    assert.equal("connection_reset", code_of(with(8, end_sessions)))
    local is_in = false
    local task = holt.go(with, 9, function() is_in = true holt.sleep(100) end)
    test.wait_until("it has begun", function() return is_in end)
    task:cancel()
    assert.is_true(with(10, function(tx)
      tx:execute("savepoint s; insert into t values (1)")
      tx:execute("rollback to s")
    end))
    assert.equal("1,10", numbers())
  end)

  it("says `unknown` when the answer to a write or to COMMIT is lost", function()
    server:psql([[create function slow() returns trigger language plpgsql as 'begin perform pg_sleep(3600); return null; end';
      create constraint trigger slow after insert on t initially deferred for each row execute function slow()]])
    local write = holt.go(db.execute, db, "insert into t values (1)")
    local commit = holt.go(db.transaction, db, function(tx) return tx:execute("insert into t values (2)") end)
    wait_for_sleepers(2)
    end_sessions()
    assert.same({ "unknown", "unknown" }, { code_of(select(2, write:join())), code_of(select(2, commit:join())) })
  end)

  it("tells when a text that fails has committed a part", function()
    local _, err = db:execute("begin; insert into t values (1); commit; insert into t values (1)")
    assert.same({ "exists", true }, { err.code, err.has_run })
    _, err = db:execute("begin; insert into t values (2); commit; begin; insert into t values (3)")
    assert.same({ "invalid", true }, { err.code, err.has_run })
    assert.is_nil(select(2, db:execute("insert into t values (4); insert into t values (1)")).has_run)
    assert.equal("1,2", numbers())
  end)

  it("tells of the success of a write that has a SET behind it, and undoes the SET", function()
    local one = client(nil, { pool = 1 })
    assert(one:execute("insert into t values (1); set search_path = nowhere"))
    assert.same({ { n = 1 } }, one:query("table t"))
  end)

  it("says `unknown` for a procedure that it cancels", function()
    server:psql("create or replace procedure p() language plpgsql as 'begin insert into t values (1); commit; perform pg_sleep(3600); end'")
    local call = holt.go(db.execute, client(), "/* nightly */ -- run\n CALL p()")
    wait_for_sleepers(1)
    clients[2]:close()
    assert.same({ "unknown", "1" }, { code_of(select(2, call:join())), numbers() })
  end)

  it("refuses a COPY with the client before it runs, and keeps the connection", function()
    local one = client(nil, { pool = 1 })
    local before = assert(one:query("insert into t values (1) returning pg_backend_pid()"))
    for _, sql in ipairs { "copy (delete from t returning n) to stdout", 'delete from t; COPY "t"(n) FROM /**/ STDIN (format csv)' } do
      assert.equal("unsupported", code_of(one:execute(sql)))
      assert.equal("unsupported", code_of(one:transaction(function(tx) return tx:execute(sql) end)))
    end
    assert.equal(1, one:execute(("copy (select 'copy t to stdout' from t stdin) to '%s/copied'"):format(server.folder)))
    assert.same({ before, "1" }, { one:query("select pg_backend_pid()"), numbers() })
  end)

  it("takes from a connection service what the URL does not say", function()
    local file = test.write("services", ("[shop]\nhost=127.0.0.1\nport=%d\nuser=guarded\npassword=%s\ndbname=postgres\n")
      :format(server.port, postgres.PASSWORD))
    local script = test.write("user.lua", [[print(assert(require("holt").postgres(..., { timeout = 100 }):query("select user"))[1].user)]])
    local function run(url, service)
      local env = { LD_PRELOAD = false, PGSERVICEFILE = file, PGSERVICE = service, PGHOST = test.folder() }
      local result = assert(holt.process.run({ test.executable, "run", script, "--", url }, { timeout = PATIENCE, env = env }))
      return result.ok and result.stdout or result.stderr
    end
    assert.equal("guarded\n", run("postgres://", "shop"))
    assert.equal("holt\n", run("postgres://holt@?service=shop", "absent"))
    assert.matches('"absent" not found.*PGSERVICEFILE', run("service=absent"))
  end)

  it("tells that an index that fails, or is canceled, may have left a part", function()
    local function invalid() return server:psql("select count(*) from pg_index where not indisvalid") end
    server:psql("insert into t values (1), (3)")
    local _, err = db:execute("create unique index concurrently on t ((n % 2))")
    assert.same({ "exists", true, "1" }, { err.code, err.has_run, invalid() })
    assert.is_nil(select(2, db:execute("create unique index on t ((n % 2))")).has_run)
    assert.is_nil(select(2, db:execute("create index concurrently on t (other)")).has_run)
    assert(db:transaction(function(tx)
      assert(tx:execute("insert into t values (4)")) -- the index waits for this transaction
      local index = holt.go(db.execute, client(), "create index concurrently on t (n)")
      test.wait_until("it has committed", function() return invalid() == "2" end)
      clients[2]:close()
      assert.equal("unknown", code_of(select(2, index:join())))
    end))
  end)

  it("looks its host up again when a write meets a read-only server, but not after a read-only transaction", function()
    local function pid() return db:query("select pg_backend_pid() pid")[1].pid end
    local function write(on) return on:execute("insert into t values (1)") end
    local first = pid()
    assert.equal("25006", select(2, db:transaction(write, { read_only = true })).sqlstate)
    assert.equal(first, pid())
    server:psql("alter role holt set default_transaction_read_only = on")
    local demoted = client()
    demoted:execute("select 1")
    assert(db:execute("alter role holt reset default_transaction_read_only"))
    assert.equal("25006", select(2, write(demoted)).sqlstate)
    assert.equal(1, write(demoted))
  end)

  it("writes time stamps that holt.time.parse reads as the server does, or refuses as ambiguous", function()
    local stamps = { "2030-01-31 12:00:00.25Z", "2030-07-07 12:00Z", "2030-02-03 12:00Z", "1850-12-24 00:00Z", "0044-03-15 12:00:00.5Z BC",
      "0001-02-29 12:00Z BC", "4713-11-25 12:00Z BC", "10000-01-20 00:00Z", "294276-01-20 00:00Z", "infinity", "-infinity" }
    for _, style in ipairs { "ISO", "SQL, MDY", "SQL, DMY", "Postgres, MDY", "Postgres, DMY", "German" } do
      for _, zone in ipairs { "UTC", "Europe/Berlin", "America/New_York", "Asia/Kolkata", "Asia/Kathmandu", "America/Sao_Paulo" } do
        for _, row in ipairs(assert(db:transaction(function(tx)
          assert(tx:execute(("set local DateStyle = '%s'; set local TimeZone = '%s'"):format(style, zone)))
          return tx:query("select t, to_json(t) json, extract(epoch from t)::float8 epoch from unnest($1::timestamptz[]) t", stamps)
        end))) do
          local seconds, err = holt.time.parse(row.t)
          if row.t:find("^0[23]/0[23]/") or row.t:find(" LMT") or row.t:find(" IST") then
            assert.matches("DateStyle to ISO", assert(err, row.t).message)
          else
            assert.equal(row.epoch, seconds, row.t)
          end
          assert.equal(row.epoch, holt.time.parse(row.json), row.json)
        end
      end
    end
  end)

  it("sends a procedure once, also if it fails as a forgotten prepared statement does", function()
    server:psql([[alter table t drop constraint t_pkey; create procedure q(n int) language plpgsql as
      'begin insert into t values (n); commit; if n = 8 then execute ''execute missing''; end if; end']])
    for n = 1, 8 do
      db:execute("call q($1)", n)
    end
    assert.equal("1,2,3,4,5,6,7,8", numbers())
  end)

  it("mends a failure by a savepoint in front of it, and by no other", function()
    local function with(n, before, behind)
      return db:transaction(function(tx)
        assert(tx:execute(before .. "insert into t values (" .. n .. ")"))
        tx:execute("select $1::text", "\0") -- the server does not see this failure
        for _, sql in ipairs(behind) do
          tx:execute(sql)
        end
      end)
    end
    assert.equal("codec", code_of(with(1, "", { "savepoint s", "rollback to s" })))
    assert.is_true(with(2, "savepoint s;", { "rollback to s; insert into t values (3)" }))
    assert.equal("3", numbers())
  end)

  it("takes no connection again whose encoding a function has changed", function()
    local one = client(nil, { pool = 1 })
    assert(one:query("select set_config('client_encoding', 'LATIN1', false), 1"))
    assert.same({ { length = 1, chr = "é" } }, one:query("select length($1::text), chr(233)", "é"))
  end)

  it("listens again after a loss, and tells of the gap", function()
    local heard = {}
    local function hear(count)
      test.wait_until("it has heard " .. count, function() return heard[count] end)
    end
    assert(db:listen({ 'A "b"', "c" }, function(payload, channel) heard[#heard + 1] = channel .. payload end,
      { on_gap = function() heard[#heard + 1] = "gap" end }))
    server:psql([[select pg_notify('A "b"', '1'), pg_notify('c', '2')]])
    hear(2)
    end_sessions()
    hear(3)
    assert(db:execute("notify c, '3'")) -- its pooled connection was ended, too
    hear(4)
    assert.same({ 'A "b"1', "c2", "gap", "c3" }, heard)
  end)

  it("listens later if the server is away at first, and tells of that gap", function()
    local heard, late = {}, postgres.start()
    finally(function() late:kill() end)
    late:kill()
    local listener, err = client(late.url):listen("late", function(payload) heard[#heard + 1] = payload end,
      { on_gap = function() heard[#heard + 1] = "gap" end })
    late:restart()
    assert(listener, err)
    test.wait_until("it listens", function() return heard[1] end)
    late:psql("notify late, '1'")
    test.wait_until("it has heard", function() return heard[2] end)
    assert.same({ "gap", "1" }, heard)
    local guarded = client(("postgres://guarded:wrong@localhost:%d/postgres"):format(server.port))
    assert.equal("permission", code_of(guarded:listen("late", print)))
  end)

  it("logs in with a password, over TLS, at the second host, and by a Unix socket", function()
    local url, file = ("postgres://guarded@localhost:%d/postgres"):format(server.port), test.write("password", "wrong one")
    local function try(tls)
      return client(url, { password = { file = file }, tls = tls }):query("select ssl from pg_stat_ssl where pid = pg_backend_pid()")
    end
    local _, err = try(false)
    assert.same({ "permission", "28P01" }, { err.code, err.sqlstate })
    assert.not_matches("wrong one", err.message)
    test.write("password", postgres.PASSWORD .. "\n")
    assert.same({ { ssl = false } }, clients[2]:query("select ssl from pg_stat_ssl where pid = pg_backend_pid()"))
    assert.same({ { ssl = true } }, try { authority = server.authority })
    assert.same({ { ssl = true } }, try { verify = false })
    assert.equal("wrong_authority", code_of(try(true)))
    assert.equal("wrong_name", code_of(try { authority = server.authority, name = "other" }))
    local two = ("postgres://guarded:open%%20sesame@127.0.0.1:%d,localhost:%d/postgres"):format(test.free_port(), server.port)
    local large = ("\0\1"):rep(1000000)
    assert.is_true(client(two .. "?sslmode=require"):query("select $1::bytea b", large)[1].b == large)
    assert.not_matches("sesame", tostring(clients[#clients]))
    assert(client(("host=%s port=%d user=holt dbname=postgres"):format(server.folder, server.port)):query("select 1"))
    assert.equal("not_found", code_of(client((server.url:gsub("/postgres%?", "/other?"))):query("select 1")))
    local absent = client("postgres://127.0.0.1:" .. test.free_port(), { timeout = 0.3 })
    test.wait_until("a query is refused", function() return code_of(absent:query("select 1")) == "connection_refused" end)
    for _, bad in ipairs { "postgres://u:sesame/x@localhost/d", "postgres://u:x@sesame@localhost", "postgres://u:sesame%@localhost",
      "postgres://u:x@y/sesame@localhost/d" } do
      assert.not_matches("sesame", select(2, assert.is_false(pcall(holt.postgres, bad))))
    end
  end)

  it("is the store of a remote map, which runs each step once and notices a loss", function()
    local words, store = require("holt.remote_map.messages"), require("holt.remote_map.postgres").new(db)
    local map, insert = { name = "steps", id = -1, sure = 0 }, { verb = "insert", texts = { "k", "v" }, step = 1, begins = true }
    store:run(map, { insert }) -- makes the tables
    for _ = 1, 2 do
      assert.same({ { words.entry(true) } }, { store:run(map, { insert }) })
    end
    assert.equal([[steps|\x6b|\x76]], server:psql("select map, key, value from holt_entries"))
    server:psql("truncate holt_entries, holt_steps")
    map.sure = 1
    assert.same({ {}, "lost" }, { store:run(map, { { verb = "get", texts = { "k" }, step = 1 } }) })
  end)

  -- Returns the store and the map, whose row is locked by a leader that does not read a large answer.
  local function stall_leader(url, preparation)
    local store = require("holt.remote_map.postgres").new(db)
    local map = { name = "stall", id = 1, sure = 0 }
    local set = { verb = "set", texts = { "k", "v" }, step = 1, begins = true }
    test.wait_until("it is set", function() return store:run(map, { set })[1] end)
    server:psql("insert into holt_entries values ('stall', 'k', '') on conflict do nothing;" .. (preparation or ""))
    server:psql("update holt_entries set value = repeat('x', 16000000)::bytea where map = 'stall'")
    local script = test.write("leader.lua", [[
      local db = require("holt").postgres(..., { timeout = 100 })
      assert(db:execute("select 1"))
      local class = getmetatable(db.pool.idle[1])
      local run = class.run
      function class:run(sql, ...)
        if sql:find("^select key, value") then
          require("holt.postgres.library").wait = function() os.execute("kill -STOP $PPID") end
        end
        return run(self, sql, ...)
      end
      require("holt.remote_map.postgres").new(db):run({ name = "stall", id = 1, sure = 1 },
        { { verb = "get", texts = { "k" }, step = 1 } })]])
    local leader = assert(require("holt.core").spawn({ test.executable, "run", script, "--", url, env = CHILD.env }))
    finally(function()
      leader:kill("KILL")
      leader:wait(PATIENCE)
      server:psql("truncate holt_entries, holt_steps")
    end)
    server:wait_for("exists (select from pg_stat_activity where wait_event = 'ClientWrite')")
    return store, map
  end

  it("frees a remote map of a leader that stalls while the server sends it a large answer", function()
    local store, map = stall_leader(server.url)
    test.wait_until("the map answers", function() return store:run(map, { { verb = "sync", texts = {}, step = 1 } })[1] end)
  end)

  it("ends the session of a stalled leader that no time-out of the server covers, and no other session #slow", function()
    assert(client():transaction(function(bystander)
      local store, map = stall_leader(("postgres://holt@:%d/postgres?host=%s"):format(server.port, server.folder))
      assert(bystander:execute("select from holt_steps where map = 'other' for update; insert into t values (1)"))
      test.wait_until("the map answers", function() return store:run(map, { { verb = "sync", texts = {}, step = 1 } })[1] end)
    end))
    assert.equal("1", numbers())
  end)

  it("spares a session that idles with a map's row, and one of another map, but ends a leader that stalls at a new map #slow", function()
    local socket = ("postgres://holt@:%d/postgres?host=%s"):format(server.port, server.folder)
    local store = require("holt.remote_map.postgres").new(client(nil, { timeout = 1 }))
    local function answers(name)
      return store:run({ name = name, id = 1, sure = 0 }, { { verb = "sync", texts = {}, step = 0 } })[1]
    end
    test.wait_until(function() return answers("held") end)
    stall_leader(socket, "delete from holt_steps where map = 'stall'")
    assert(client():transaction(function(operator)
      assert(operator:execute("select from holt_steps where map = 'held' for update; insert into holt_steps values ('new', 0, 0, '')"))
      server:wait_for("select count(*) >= 2 from pg_stat_activity where backend_xid is not null and state_change < now() - interval '5s'")
      assert.same({}, { answers("held"), answers("new") })
      assert.equal(1, #db:query("select from pg_stat_activity where wait_event = 'ClientWrite'"))
    end))
    test.wait_until("the new map answers", function() return answers("stall") end)
  end)

  it("tells a remote map that its entries are another cluster's", function()
    local store = require("holt.remote_map.postgres").new(db)
    local first, second = { name = "shared", id = 1, sure = 0 }, { name = "shared", id = 3, sure = 0 }
    local set = { verb = "set", texts = { "k", "v" }, step = 1 }
    finally(function() server:psql("delete from holt_entries where map = 'shared'") end)
    test.wait_until("it is set", function() return store:run(first, { set })[1] end)
    store:run(second, { set })
    assert.same({ false, true }, { first.is_foreign, second.is_foreign })
    first.sure = 1
    assert.same({ {}, "lost" }, { store:run(first, { set }) })
    assert.is_true(first.is_foreign)
  end)

  it("does what docs/use/postgres.md says", function()
    local node <close> = holt.node { transport = "memory", cluster = { members = 1 } }
    local file <close> = assert(io.open("docs/use/postgres.md"))
    local code, printed = "", {}
    for block in file:read("a"):gmatch("```lua\n(.-)```") do
      code = code .. block:gsub("holt.postgres%b()", "client()")
    end
    local function print(...) printed[#printed + 1] = ("%s "):rep(select("#", ...)):format(...) end
    assert(load(code, "=page", "t", setmetatable({ node = node, client = client, print = print }, { __index = _G })))()
    test.wait_until("it is notified", function() return printed[4] end)
    assert.same({ "1 19.90 3 nil ", "19.90 nil ", "12502500 ", "orders 1 " }, printed)
    local users, expected, found = node:remote_map("users", { store = db }), { ada = 37 }, {}
    for i = 1, 70 do
      expected[("k"):rep(100 * i)] = i
    end
    assert.same({ true, { age = 36 } }, { users:set("ada", 36) })
    assert(users:set_all(expected))
    assert.same({ false, 37 }, { users:insert("ada", 1) })
    assert.same({ false, 37 }, { users:update_if("ada", 38, 36) })
    for key, value in users:pairs() do
      found[key] = value
    end
    assert.same(expected, found)
    assert(users:remove("ada"))
    assert.same({ 70 }, { users:size(), users:get("ada") })
    server:psql("update holt_steps set step = step - 1")
    assert.equal("store_lost", code_of(users:size { try = true }))
    assert(users:resume())
    assert.equal(70, users:size())
    assert(users:clear())
    assert.equal("0", server:psql("select count(*) from holt_entries"))
  end)

  describe("while the server is paused, killed and restarted", function()
    teardown(function() return server.process or server:restart() end) -- a test may leave no process that it has started
    before_each(function() connection.GRACE = GRACE end)

    it("does not block on a write that the socket cannot take", function()
      local one = client(nil, { pool = 1 })
      assert(one:execute("select 1"))
      server:pause()
      finally(function() server:resume() end)
      test.wait_until("the time-out comes while it writes, and it gives the connection up", function()
        assert.is_nil((one:execute({ "select $1::text", timeout = 0.05 }, ("x"):rep(16000000))))
        return one:status().connections == 0
      end)
    end)

    it("loses no acknowledged write, and sends none twice", function()
      server:psql("alter table t drop constraint t_pkey")
      local loaded = client(server.url:gsub("disable", "require"), { timeout = 0.3, pool = 4 })
      local outcomes, counts, tasks, is_over = {}, { done = 0, unknown = 0, timeout = 0 }, {}, false
      for i = 1, 6 do
        tasks[i] = holt.go(function()
          while not is_over do
            local n = #outcomes + 1
            outcomes[n] = "running"
            local function insert(on) return on:execute("insert into t select $1 from pg_sleep(0.01)", n) end
            local ok, err = (i % 2 == 0 and insert or loaded.transaction)(loaded, insert)
            outcomes[n] = ok and "done" or err.code
            counts[outcomes[n]] = (counts[outcomes[n]] or 0) + 1
          end
        end)
      end
      local function await(outcome, more)
        local goal = counts[outcome] + more
        test.wait_until(outcome, function() return counts[outcome] >= goal end)
      end
      await("done", 20)
      server:pause()
      await("timeout", 14) -- longer than the wait for a cancellation
      server:resume()
      await("done", 20)
      server:kill()
      server:restart()
      assert.equal(1, db:execute("insert into t values (0)")) -- its pooled connection is stale
      await("done", 20)
      is_over = true
      for _, task in ipairs(tasks) do
        assert(task:join())
      end
      local stored = {}
      for n in numbers():gmatch("%d+") do
        assert.is_nil(stored[tonumber(n)], n .. " is there twice")
        stored[tonumber(n)] = true
      end
      server:kill()
      for n, outcome in ipairs(outcomes) do
        assert(outcome == "unknown" or (outcome == "done") == (stored[n] == true), ("%d: %s, stored: %s"):format(n, outcome, stored[n]))
      end
    end)
  end)

  it("lets a script end whose client is idle", function()
    local script = test.write("idle.lua", "db = require('holt').postgres(...) print(db:query('select 7 n')[1].n)")
    assert.equal("7\n", assert(holt.process.run({ test.executable, "run", script, "--", server.url }, CHILD)).stdout)
  end)

  -- The rows of the lifecycle matrix. A handler of a notification is in a transaction while each event comes.
  it("keeps its work and its listener through the events of a node's life, and costs no election", function()
    local script = test.write("shop.lua", [[
      local holt = require "holt"
      node = holt.node { cluster = { members = 3, election_timeout = 2 }, drain_timeout = 3600 }
      if node.name ~= "a" then return end
      holt.stash.run = (holt.stash.run or 0) + 1
      local run, own = holt.stash.run, holt.postgres(..., { timeout = 3600 })
      db, holt.stash.first = own, holt.stash.first or own
      assert(own:listen("piece", function(n)
        assert(own:transaction(function(tx)
          assert(tx:execute("insert into t values ($1)", 10 * n + run))
          print("begins " .. n)
          assert(tx:execute("select pg_advisory_xact_lock(1)"))
        end))
        print("ends " .. n)
      end))
      is_listening = assert(not holt.stash.is_bad, "planted")]])
    local nodes = test.up { script = script, nodes = require("holt.topology").mesh { "a", "b", "c" }, args = { server.url } }
    local a = nodes.a
    a:wait_for("node:is_leader() or node:transfer('a')")
    a:wait_for("node:is_leader()")
    local term = assert(a:eval("node:status().cluster.term"))
    a:eval("holt = require 'holt' holt.go(function() slept = db:execute('select pg_sleep(5)') end)")
    a:wait_for("slept")
    assert.equal(term, a:eval("node:status().cluster.term"))

    local events = {
      refused = function()
        a:eval("holt.stash.is_bad = true")
        assert.equal(1, (a:holt("reload"):wait()))
        a:eval("holt.stash.is_bad = false")
      end,
      stall = function()
        a:pause()
        nodes.b:wait_for("(node:leader() or 'a') ~= 'a'")
        a:resume()
      end,
      leader = function()
        for _, name in ipairs { "a", "b" } do
          a:wait_for(("node:leader() == %q or node:transfer(%q)"):format(name, name))
        end
      end,
      reload = function() assert.equal(0, (a:holt("reload"):wait())) end,
      close = function()
        a:eval("require('holt').go(function() node:close() print('the node is closed') end)")
        a:wait_output("the node is closed")
      end,
      sigterm = function()
        assert.equal(1, a:eval("holt.stash.first:execute('select 1')"))
        a:eval("holt.go(db.execute, db, 'select pg_sleep(3600)')")
        wait_for_sleepers(1)
        a.process:kill("TERM")
        a:wait_for("require('holt.script.drain').is_draining(node)")
      end,
    }
    local expected = {}
    for i, cell in ipairs(require("spec.helper.lifecycle").POSTGRES) do
      assert(db:transaction(function(tx)
        assert(tx:execute("select pg_advisory_xact_lock(1)"))
        server:psql(("select pg_notify('piece', '%d'), pg_notify('piece', '%d')"):format(2 * i - 1, 2 * i))
        a:wait_output("begins " .. 2 * i - 1)
        events[cell.event]()
      end))
      a:wait_output("ends " .. (cell.waiting and 2 * i or 2 * i - 1))
      expected[#expected + 1] = 10 * (2 * i - 1) + cell.busy
      expected[#expected + 1] = cell.waiting and 10 * 2 * i + cell.waiting
      if cell.event == "sigterm" then
        assert.equal(0, (a:wait()))
        wait_for_sleepers(0)
        a:restart()
        a:wait_for("is_listening")
      end
    end
    assert.equal(0, (a:stop()))
    assert.equal(table.concat(expected, ","), numbers())
  end)
end)
