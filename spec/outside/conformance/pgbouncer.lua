--- The column of PostgreSQL behind PgBouncer in transaction mode. The situations are PgBouncer's.
local holt = require("holt")
local postgres = require("spec.outside.conformance.postgres")
local rows = require("spec.outside.conformance.rows")
local test = require("holt.test")
local waiting = require("holt.test.waiting")

local column = { client = postgres.client, use = postgres.use, stop = postgres.stop,
  teardown = postgres.teardown }

function column.start(situation)
  local server, tls = postgres.serve(), situation.tls
  return server:bouncer(tls and ("client_tls_sslmode = %s\nclient_tls_cert_file = %s\nclient_tls_key_file = %s\nclient_tls_ca_file = %s")
    :format(situation.wants_certificate and "verify-full" or situation.is_tls_optional and "allow" or "require",
      postgres.copy(tls.certificate), postgres.copy(tls.key), postgres.copy(tls.authority))
    or situation.password and "auth_type = scram-sha-256" or "")
end

-- A PgBouncer with this configuration refuses this statement of a client with this wish.
local function refusal(code, says, sql, wish, config)
  return { code = code, says = says, provoke = function()
    return rows.client(column, postgres.serve():bouncer(config), wish):execute(sql)
  end }
end

column.refusals = {
  ["a double key"] = refusal("exists", "23505", "insert into t values (1), (1)"),
  ["a database that is not there"] = refusal("not_found", "no such database", "select 1", { path = "other" }),
  ["a user that is not there"] = refusal("permission", "08P01", "select 1", { user = "other" }),
  ["a setting in the URL"] = refusal("invalid", "unsupported startup parameter", "select 1",
    { path = "postgres?options=-cwork_mem%3D1MB" }),
  ["a login without TLS"] = { code = "permission", says = "SSL required", provoke = function()
    return column.use(rows.client(column, column.start({ tls = require("spec.helper.certificates").get() })))
  end },
  ["a connection too many"] = { code = "again", says = "max_client_conn", provoke = function()
    local bouncer = postgres.serve():bouncer("max_client_conn = 1")
    assert(column.use(rows.client(column, bouncer)))
    local db = rows.client(column, bouncer, { timeout = 0.2 })
    test.wait_until("it has tried", function() return db:execute("select 1") or db:status().error end)
    return db:execute("select 1")
  end },
}

local function listen(config)
  return { code = "unsupported", says = "transaction mode", provoke = function()
    return rows.client(column, postgres.serve():bouncer(config)):listen("c", print)
  end }
end

column.capabilities = {
  ["notifications"] = listen(""),
  ["notifications, when it takes its sessions in turn"] = listen("server_round_robin = 1\nmin_pool_size = 3"),
}

column.own = { primary = function()
  local old, new, switch = postgres.pair()
  local _ <close> = require("holt.util.defer")(new.kill, new)
  local before, after = old:bouncer(), new:bouncer()
  local db = rows.keep(holt.postgres(("postgres://holt@127.0.0.1:%d,127.0.0.1:%d/postgres?target_session_attrs=read-write")
    :format(before.port, after.port), { timeout = waiting.timeout }))
  assert(column.use(db))
  assert(rows.client(column, after):query("select 1")) -- from now on this PgBouncer tells each client that its server is a standby
  switch()
  test.wait_until("a write succeeds", function() return column.use(db) end)
  assert(new:psql("select count(*) from t") == "1")
end }

column.cannot = {
  limits = "PgBouncer announces no limit; its limit of connections is among the refusals",
  slow_handler = "a pooler in transaction mode has no listeners, and so no handlers",
}

return column
