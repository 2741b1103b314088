--- Opens one connection. The dialer looks the names up and tries each address in turn, because libpq would block for a look-up, and has
-- no time-out of its own when it does not block.
-- @module holt.postgres.dial
local connections = require("holt.postgres.connection")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local library = require("holt.postgres.library")
local pooler = require("holt.postgres.pooler")
local settings = require("holt.connector.settings")

local M = {}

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
  if err then
    return nil, err
  end
  local keywords, values = {}, {}
  local own = { host = address ~= "" and target.tls_name or host.host, hostaddr = address:match(".+"), port = host.port,
    password = password, target_session_attrs = host.wanted }
  for _, source in ipairs({ target.keywords, own }) do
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
  connection.address, connection.wanted = address, host.wanted ~= "any" and host.wanted or nil
  attempt:dismiss()
  return connection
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
    err = pooler.detect(connection, core.now() + target.attempt)
      or set_up and set_up(connection, function() return log_in(target, host, address) end)
    if err then
      return nil, err
    end
    attempt:dismiss()
    connection.dialer = dialer
    return connection
  end)
end

return M
