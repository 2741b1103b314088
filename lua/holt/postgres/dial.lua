--- Opens one connection. The dialer looks the names up and tries each address in turn, because libpq would block for a look-up, and has
-- no time-out of its own when it does not block.
-- @module holt.postgres.dial
local connections = require("holt.postgres.connection")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local library = require("holt.postgres.library")
local pem = require("holt.util.pem")
local settings = require("holt.connector.settings")

local M = {}

local IDENTIFY = [[select pg_catalog.pg_backend_pid() as pid, pg_catalog.pg_is_in_recovery() as is_standby,
  pg_catalog.current_setting('transaction_read_only') = 'on' as is_read_only]]

-- A pattern in libpq's message, and the code. PgBouncer gives all its refusals one SQLSTATE.
local FAILURES = {
  { ":  28%w%w%w: ", "permission" },
  { ":  42501: ", "permission" },
  { ":  08P01: [^\n]*authentication failed", "permission" },
  { ":  08P01: [^\n]*login rejected", "permission" },
  { ":  08P01: no such user", "permission" },
  { ":  08P01: not allowed", "permission" },
  { ":  08P01: SSL required", "permission" },
  { ":  3D000: ", "not_found" },
  { ":  08P01: no such database", "not_found" },
  { ':  08P01: database "[^\n]*" does not exist', "not_found" },
  { ":  08P01: unsupported startup parameter", "invalid" },
  { ":  57P03: ", "again" },
  { ":  53300: ", "again" },
  { ":  08P01: no more connections", "again" },
  { "certificate verify failed", "wrong_authority" },
  { "does not match host name", "wrong_name" },
  { "alert certificate required", "no_certificate" },
  { "does not support SSL", "no_tls" },
  { "certificate file", "invalid" },
  { "private key file", "invalid" },
  { "^invalid ", "invalid" },
  { ":  42%w%w%w: ", "invalid" },
  { ":  22023: ", "invalid" },
  { "Connection refused", "connection_refused" },
}

---@param conn any
---@return holt.Error
local function failure_of(conn)
  local text, needs_password = conn:problem()
  local message = text:gsub("\nLOCATION:[^\n]*", ""):gsub("%s+", " "):gsub(" $", "")
  for _, failure in ipairs(FAILURES) do
    if text:find(failure[1]) then
      return errors.new(failure[2], message, { sqlstate = text:match("FATAL:  (%w%w%w%w%w): ") })
    end
  end
  return errors.new(needs_password and "permission" or "unreachable", message)
end

---@param target holt.PostgresTarget
---@param host holt.PostgresHost
---@param address string "" stands for a Unix socket.
---@return holt.PostgresConnection|nil
---@return holt.Error? err
local function log_in(target, host, address)
  local password, err = settings.password(target.password)
  local given = target.keywords
  -- `sslkey` is not checked: it may be in DER format, and libpq itself fails if it cannot read the key.
  err = err or pem.problem(given.sslrootcert, given.sslcert, given.sslcrl)
  if err then
    return nil, err
  end
  local keywords, values = {}, {}
  local own = { host = address ~= "" and target.tls_name or host.host, hostaddr = address:match(".+"), port = host.port,
    password = password, target_session_attrs = connections.ROLES[host.wanted] and "any" or host.wanted }
  for _, source in ipairs({ given, own }) do
    for keyword, value in pairs(source) do
      if source == own or not (own[keyword] or keyword == "hostaddr") then
        keywords[#keywords + 1], values[#values + 1] = keyword, value
      end
    end
  end
  local connection = connections.new(library.libpq().connect(keywords, values), target.label)
  local attempt <close> = defer(connection.close, connection)
  local state, deadline = "w", core.now() + target.attempt
  while state == "r" or state == "w" do
    if not library.wait(connection, state, deadline) then
      return errors.fail("timeout", ("%s did not answer within %g s"):format(own.hostaddr or own.host, target.attempt))
    end
    state = connection.conn:advance()
  end
  if state == "failed" then
    return nil, failure_of(connection.conn)
  end
  connection.host, connection.address, connection.wanted = host, address, connections.ROLES[host.wanted]
  attempt:dismiss()
  return connection
end

-- Ask the server for its role, and whether a pooler is in between: a pooler invents the process id, and reports the role that the server
-- had long ago.
---@param connection holt.PostgresConnection
---@param deadline number
---@return holt.Error|nil
local function identify(connection, deadline)
  local pid, wanted = connection.conn:pid(), connection.wanted
  if not pid then -- a stand-in
    return nil
  end
  local answer = connection:run(IDENTIFY, deadline, math.huge)
  local row = not connection.is_spent and answer.rows[1]
  connection.has_pooler = row and row.pid ~= pid
  connection.is_direct = not connection.has_pooler
  local problem = connection.is_spent and (connection.loss or "the server does not answer")
    or wanted and (answer.failure and answer.failure.message or row and wanted(row.is_standby, row.is_read_only))
  return problem and errors.new(core.now() < deadline and "unreachable" or "timeout", ("%s: %s"):format(connection.label, problem)) or nil
end

---A step behind the login. `again` opens a further connection to the same address, which the step closes.
---@alias holt.PostgresSetUp fun(connection: holt.PostgresConnection, again: fun(): holt.PostgresConnection?, holt.Error?): holt.Error?

---Try each address once.
---@param target holt.PostgresTarget
---@param dialer holt.Dialer
---@param set_up? holt.PostgresSetUp
---@return holt.PostgresConnection|nil
---@return holt.Error? err
function M.connect(target, dialer, set_up)
  return dialer:connect(target.hosts, target.attempt, function(address, host)
    local connection, err = log_in(target, host, address)
    if not connection then
      return nil, err
    end
    local attempt <close> = defer(connection.close, connection)
    function connection.dial_again()
      return log_in(target, host, address)
    end
    err = identify(connection, core.now() + target.attempt) or set_up and set_up(connection, connection.dial_again)
    if err then
      return nil, err
    end
    attempt:dismiss()
    connection.dialer = dialer
    return connection
  end)
end

return M
