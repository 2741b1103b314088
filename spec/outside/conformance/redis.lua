--- The column of Redis. The server is the redis-server of PATH; redis-cli sets it up and is the witness.
local assert = require("luassert")
local certificates = require("spec.helper.certificates")
local holt = require("holt")
local names = require("spec.helper.names")
local rows = require("spec.outside.conformance.rows")
local test = require("holt.test")
local waiting = require("holt.test.waiting")

local column = {}

local Server = {}
Server.__index = Server

function Server:restart()
  self.program = test.program({ "redis-server", test.write(("redis-%s-%d.conf"):format(self.host, self.port), self.config) })
  self.program:wait_output("Ready to accept connections")
end

function Server:kill()
  self.program:kill()
end

function Server:cli(...)
  return (assert(holt.process.run({ "redis-cli", "-h", self.host, "-p", tostring(self.port), ... })).stdout:gsub("\n$", ""))
end

local function start(config, host, port)
  local self = setmetatable({ host = host or "127.0.0.1", port = port or test.free_port() }, Server)
  config = config:gsub("PORT", self.port):gsub("FREE", test.free_port)
  self.config = ('bind %s\nport %d\ndir %q\nsave ""\n%s\n'):format(self.host, self.port, test.folder(), config)
  self:restart()
  return self
end

function column.start(situation)
  local tls = situation.tls
  return start(tls and ("port 0\ntls-port PORT\ntls-cert-file %q\ntls-key-file %q\ntls-ca-cert-file %q\ntls-auth-clients %s")
    :format(tls.certificate, tls.key, tls.authority, situation.wants_certificate and "yes" or "no")
    or situation.password and ("requirepass %q"):format(situation.password) or "")
end

function column.client(wish)
  return holt.redis(wish)
end

function column.use(client)
  return client:call("INCR", "count")
end

-- A server with this configuration refuses this command.
local function refusal(code, says, config, ...)
  local words = { ... }
  return { code = code, says = says, provoke = function()
    return rows.client(column, start(config)):call(table.unpack(words))
  end }
end

column.refusals = {
  ["an unknown command"] = refusal("remote_error", "unknown command", "", "FLY"),
  ["a command that the user may not run"] = refusal("permission", "NOPERM", "user default on nopass ~* +@all -set", "SET", "k", "v"),
  ["a key that the user may not use"] = refusal("permission", "NOPERM", "user default on nopass ~own:* +@all", "SET", "k", "v"),
  ["a write beyond the memory"] = refusal("no_memory", "OOM", "maxmemory 1", "SET", "k", "v"),
  ["a write to a replica"] = refusal("again", "READONLY", "replicaof 127.0.0.2 PORT", "SET", "k", "v"),
  ["a read at a stale replica"] = refusal("again", "MASTERDOWN", "replicaof 127.0.0.2 PORT\nreplica-serve-stale-data no", "GET", "k"),
  ["a write with too few replicas"] = refusal("remote_error", "NOREPLICAS", "min-replicas-to-write 1", "SET", "k", "v"),
  ["a database that is not there"] = refusal("remote_error", "out of range", "databases 2", "SELECT", "2"),
  ["a value above proto-max-bulk-len"] = refusal("remote_error", "bulk length", "proto-max-bulk-len 1mb", "SET", "k", ("v"):rep(15 << 20)),
  ["a key of no node of a cluster"] = refusal("again", "CLUSTERDOWN", "cluster-enabled yes\ncluster-port FREE", "GET", "k"),
  ["a client above maxclients"] = { code = "remote_error", says = "max number of clients", provoke = function()
    local server = start("maxclients 1")
    assert(rows.client(column, server):call("WATCH", "k"))
    return rows.client(column, server):call("GET", "k")
  end },
  ["a client without a certificate"] = { code = "no_certificate", provoke = function()
    local files = certificates.get()
    local server = column.start({ tls = files, wants_certificate = true })
    local result, err = column.use(rows.client(column, server, { tls = { authority = files.authority } }))
    assert.is_nil(err.may_have_run)
    return result, err
  end },
}

function column.primaries()
  local old = start("")
  local new = start("", "127.0.0.2", old.port)
  names.set(rows.NAME, old.host, new.host)
  return column.client({ host = rows.NAME, port = old.port, timeout = waiting.timeout }), function()
    assert.equal("OK", old:cli("REPLICAOF", new.host, tostring(new.port)))
  end, function()
    return new:cli("GET", "count") == "1"
  end
end

function column.slow_handler()
  local client = column.client({ port = start("timeout 1").port, timeout = waiting.timeout + 3 })
  return client, function()
    assert.same({}, { client:call("BLPOP", "nothing", 2.5) })
  end
end

column.cannot = {
  limits = "Redis announces no limit; its limits are among the refusals",
  capabilities = "Redis announces no capability; a command that it lacks is among the refusals",
  optional_tls = "a port of Redis has TLS or has none",
}

return column
