--- The column of PostgreSQL. The rows share one data folder, and each starts the server with its own configuration. psql is the witness.
local assert = require("luassert")
local holt = require("holt")
local rows = require("spec.outside.conformance.rows")
local test = require("holt.test")
local waiting = require("holt.test.waiting")

local column = {}

local server

local function helper()
  return require("spec.helper.postgres")
end

---Start the server, with an empty table `t`.
---@param config? string|fun(server: spec.Postgres): string
---@param access? string The line of pg_hba.conf for TCP.
function column.serve(config, access)
  server = server or helper().start()
  column.stop()
  server:write("data/situation.conf", type(config) == "function" and config(server) or config or "")
  server:write("data/postgresql.auto.conf", "")
  server:write("data/pg_hba.conf", "local all,replication holt trust\n" .. (access or "host all all all trust"))
  server:restart()
  server:psql("begin read write; drop table if exists t; create table t (n int unique); grant all on t to guarded; commit")
  return server
end

function column.stop()
  if server and server.process then
    server:kill()
  end
end

function column.teardown()
  helper().stop_all()
  server = nil
end

---A copy of a file that the server's user may read.
function column.copy(path)
  return server:write(path:match("[^/]*$"), assert(holt.file.read(path)))
end

function column.start(situation)
  local tls = situation.tls
  return column.serve(tls and function()
    return ("ssl_cert_file = '%s'\nssl_key_file = '%s'\nssl_ca_file = '%s'")
      :format(column.copy(tls.certificate), column.copy(tls.key), column.copy(tls.authority))
  end or "ssl = off", ("%s all all all %s"):format(tls and not situation.is_tls_optional and "hostssl" or "host",
    situation.password and "scram-sha-256" or situation.wants_certificate and "trust clientcert=verify-ca" or "trust"))
end

function column.client(wish)
  return holt.postgres(("postgres://%s@%s:%d/%s"):format(wish.user or wish.password and "guarded" or "holt", wish.host, wish.port,
    wish.path or "postgres"), { timeout = wish.timeout, tls = wish.tls or false, password = wish.password, pool = wish.pool })
end

function column.use(db)
  return db:execute("insert into t values ($1)", nil)
end

-- A server with this configuration refuses this statement of a client with this wish.
local function refusal(code, says, sql, wish, config)
  return { code = code, says = says, provoke = function()
    return rows.client(column, column.serve(config), wish):execute(sql)
  end }
end

column.refusals = {
  ["a double key"] = refusal("exists", "23505", "insert into t values (1), (1)"),
  ["a table that the user may not read"] = refusal("permission", "42501", "table pg_authid", { user = "guarded" }),
  ["a write at a read-only server"] = refusal("remote_error", "25006", "truncate t", nil, "default_transaction_read_only = on"),
  ["a statement beyond the server's time-out"] = refusal("timeout", "57014", "select pg_sleep(3600)",
    { path = "postgres?options=-cstatement_timeout%3D500" }),
  ["a database that is not there"] = refusal("not_found", "3D000", "select 1", { path = "other" }),
  ["a user that is not there"] = refusal("permission", "28000", "select 1", { user = "other" }),
  ["a setting that is not there"] = refusal("invalid", "42704", "select 1", { path = "postgres?options=-cother%3D1" }),
  ["a connection too many"] = { code = "again", says = "53300", provoke = function()
    column.serve():psql("create user limited connection limit 0")
    local db = rows.client(column, server, { user = "limited", timeout = 0.2 })
    test.wait_until("it has tried", function() return db:execute("select 1") or db:status().error end)
    return db:execute("select 1")
  end },
  ["a commit that a deferred constraint forbids"] = { code = "exists", provoke = function()
    column.serve():psql("alter table t add m int unique initially deferred")
    return rows.client(column, server):transaction(function(tx) return assert(tx:execute("insert into t (m) values (1), (1)")) end)
  end },
}

column.limits = {
  ["the bytes of a notification"] = { code = "remote_error", prepare = function()
    local db, heard = rows.client(column, column.serve()), nil
    assert(db:listen("c", function(payload) heard = #payload end))
    return 7999, function(size)
      heard = nil
      local count, err = db:execute("select pg_notify('c', $1)", ("x"):rep(size))
      test.wait_until("it has arrived", function() return not count or heard == size end)
      return count, err
    end
  end },
}

column.capabilities = {
  ["TLS"] = refusal("no_tls", "SSL", "select 1", { tls = { verify = false } }, "ssl = off"),
}

---A planned change of primary: the old server stays up, and refuses writes.
---@return spec.Postgres old
---@return spec.Postgres new
---@return fun() switch
function column.pair()
  local old = column.serve()
  local new = helper().start({ standby_of = old })
  return old, new, function()
    old:psql("alter system set default_transaction_read_only = on")
    old:psql("select pg_reload_conf()")
    test.wait_until("it is read-only", function() return old:psql("show transaction_read_only") == "on" end)
    new:psql("select pg_promote()")
    new:psql("truncate t")
  end
end

column.own = { primary = function()
  local old, new, switch = column.pair()
  local _ <close> = require("holt.util.defer")(new.kill, new)
  local url = ("postgres://holt@127.0.0.1:%d,127.0.0.1:%d/postgres?target_session_attrs="):format(old.port, new.port)
  local function client(wanted)
    local db = rows.keep(holt.postgres(url .. wanted, { timeout = waiting.timeout }))
    return db, db:query("select inet_server_port() port")[1].port
  end
  local writer, in_transactions, listening, gaps = client("read-write"), client("read-write"), client("read-write"), 0
  local reader, port = client("prefer-standby")
  assert.equal(new.port, port)
  listening.pool.timeout = waiting.scaled(0.5) -- the pause between a listener's pings
  assert(listening:listen("c", print, { on_gap = function() gaps = gaps + 1 end }))
  switch()
  assert(column.use(writer) or column.use(writer)) -- a statement that comes at once may still meet the old server
  assert(in_transactions:transaction(column.use))
  assert.equal("2", new:psql("select count(*) from t"))
  test.wait_until("the listener has moved", function()
    return gaps > 0 and new:psql("select count(*) from pg_stat_activity where application_name = 'holt' and query ~ '^(LISTEN|$)'") ~= "0"
  end)
  test.wait_until("the reader has left", function() return reader:query("select inet_server_port() port")[1].port == old.port end)
end }

function column.slow_handler()
  local db = column.client({ host = "127.0.0.1", port = column.serve().port, timeout = waiting.timeout })
  return db, function()
    local heard = {}
    assert(db:listen("c", function(payload)
      heard[#heard + 1] = payload
      db.pool.timeout = waiting.scaled(0.5) -- the pause between a listener's pings
      holt.sleep(payload == "1" and 2 * db.pool.timeout or 0)
      db.pool.timeout = waiting.timeout
    end, { on_gap = function() heard[#heard + 1] = "gap" end }))
    server:psql("notify c, '1'; notify c, '2'")
    test.wait_until("both have arrived", function() return heard[2] end)
    assert.same({ "1", "2" }, heard)
  end
end

return column
