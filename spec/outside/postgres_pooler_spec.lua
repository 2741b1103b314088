-- holt.postgres behind a PgBouncer that has one session for all its clients. The conformance spec has logins and refusals.
-- Tags: server postgres
local connection = require("holt.postgres.connection")
local holt = require("holt")
local postgres = require("spec.helper.postgres")
local test = require("holt.test")

local PATIENCE, GRACE = require("holt.test.waiting").timeout, connection.GRACE
local SESSION = [[select nullif(current_setting('app.tenant', true), '') tenant, current_user, current_setting('application_name') name,
  current_setting('TimeZone') zone, (select count(*) from pg_prepared_statements) prepared, (select count(*) from pg_cursors) cursors,
  (select count(*) from pg_listening_channels()) channels]]

describe("holt.postgres behind PgBouncer", function()
  local server, bouncer, db, other

  setup(function() server = postgres.start() end)
  teardown(postgres.stop_all)
  before_each(function()
    connection.GRACE = 6 -- a busy server takes its time to confirm a cancellation
    server:psql("drop table if exists t; create table t (n text)")
    bouncer = server:bouncer("default_pool_size = 1")
    db = holt.postgres(bouncer.url .. "?application_name=shop", { timeout = PATIENCE })
    other = holt.postgres(bouncer.url, { timeout = PATIENCE })
  end)
  after_each(function()
    db:close()
    other:close()
    test.stop_all()
    connection.GRACE = GRACE
  end)

  it("undoes what a transaction has changed in the session, before another client gets the session", function()
    local own, foreign = db:query(SESSION), other:query(SESSION)
    for _, sql in ipairs { "set app.tenant = 'acme'", "select 1; /* ; */ SET ROLE guarded", "set time zone 3", "prepare p as select 1",
      "listen c", "declare c cursor with hold for select 1" } do
      for _, commits in ipairs { true, false } do
        assert.equal(commits, db:transaction(function(tx) return assert(tx:execute(sql)) and commits end))
        assert.same(foreign, other:query(SESSION), sql)
        assert.same(own, db:query(SESSION), sql)
      end
    end
    assert.equal("invalid", select(2, db:transaction(function(tx) tx:execute("set app.tenant = 'acme'; commit") end)).code)
    assert.same(foreign, other:query(SESSION))
  end)

  it("does so for a text outside a transaction, or refuses the text unsent", function()
    local foreign, insert = other:query(SESSION), "insert into t values (current_setting('app.tenant')) returning n"
    assert.equal("invalid", select(2, db:execute("set app.tenant = 'a'")).code)
    assert.same({ { n = "b" } }, db:query("set app.tenant = 'b';" .. insert))
    assert.equal("invalid", select(2, db:execute("begin; set app.tenant = 'c';" .. insert .. "; commit")).code)
    assert(db:execute("begin; set local app.tenant = 'd';" .. insert .. "; commit"))
    assert.same(foreign, other:query(SESSION))
    assert.equal("b\nd", server:psql("table t"))
  end)

  it("leaves no prepared statement in the session", function()
    for n = 1, 20 do
      assert.same({ { n = n } }, db:query("select $1::int n", n))
    end
    assert.equal(0, other:query(SESSION)[1].prepared)
  end)

  it("cancels its own statement", function()
    local sleeper = holt.go(db.execute, db, "insert into t select 'a' from pg_sleep(3600)")
    test.wait_until("it sleeps", function() return server:psql("select 1 from pg_stat_activity where wait_event = 'PgSleep'") == "1" end)
    local waiter = holt.go(other.execute, other, "insert into t values ('b')")
    db:close()
    assert.equal("closed", select(3, sleeper:join()).code)
    assert.same({ true, 1 }, { waiter:join() })
    assert.equal("b", server:psql("table t"))
  end)

  it("is the store of a remote map", function()
    local node <close> = holt.node { transport = "memory", cluster = { members = 1 } }
    local users = node:remote_map("users", { store = db })
    for n = 1, 10 do
      assert(users:set("ada", n))
      assert.equal(n, users:get("ada"))
    end
    assert.equal("0", other:query("show idle_in_transaction_session_timeout")[1].idle_in_transaction_session_timeout)
  end)

  it("raises `error` if a listener learns of transaction mode after db:listen has returned", function()
    local code
    db.events:on("error", function(err) code = err.code end)
    bouncer.kill()
    assert(db:listen("c", print))
    bouncer.restart()
    test.wait_until("it is told", function() return db:query("select 1") and code == "unsupported" end)
  end)

  it("listens in session mode, also if there is no second session", function()
    for _, url in ipairs { bouncer.url, server:bouncer().url } do
      local whole <close>, heard = holt.postgres(url:gsub("postgres$", "whole"), { timeout = 1 }), nil
      assert(whole:listen("c", function(payload, channel) heard = channel .. payload end))
      test.wait_until("it has heard", function() return server:psql("notify c, '1'") and heard end)
      assert.equal("c1", heard)
    end
  end)
end)
