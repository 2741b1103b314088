--- Opens one connection. holt looks the names up and tries each address in turn, because libpq would block for a look-up, and has no
-- time-out of its own when it does not block.
-- @module holt.postgres.dial
local connections = require("holt.postgres.connection")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local library = require("holt.postgres.library")
local settings = require("holt.connector.settings")

local M = {}

-- A pattern in libpq's message, the code, and whether a quick retry meets the same.
local FAILURES = {
  { ":  28%w%w%w: ", "permission", true },
  { ":  42501: ", "permission", true },
  { ":  3D000: ", "not_found", true },
  { ":  57P03: ", "again" },
  { ":  53300: ", "again" },
  { "certificate verify failed", "wrong_authority", true },
  { "does not match host name", "wrong_name", true },
  { "does not support SSL", "no_tls", true },
  { "certificate file", "invalid", true },
  { "private key file", "invalid", true },
  { "^invalid ", "invalid", true },
  { ":  42%w%w%w: ", "invalid", true },
  { ":  22023: ", "invalid", true },
  { "Connection refused", "connection_refused" },
}

---@param conn any
---@return holt.Error
---@return boolean? is_final
local function failure_of(conn)
  local text, needs_password = conn:problem()
  local message = text:gsub("\nLOCATION:[^\n]*", ""):gsub("%s+", " "):gsub(" $", "")
  for _, failure in ipairs(FAILURES) do
    if text:find(failure[1]) then
      return errors.new(failure[2], message, { sqlstate = text:match("FATAL:  (%w%w%w%w%w): ") }), failure[3]
    end
  end
  return errors.new(needs_password and "permission" or "unreachable", message), needs_password
end

---@param target holt.PostgresTarget
---@param own table<string, string> Keywords of this attempt.
---@param stats holt.ConnectorStats
---@return holt.PostgresConnection|nil
---@return holt.Error? err
---@return boolean? is_final
local function log_in(target, own, stats)
  local keywords, values = {}, {}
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
  attempt:dismiss()
  connection:count_in(stats)
  return connection
end

---@param host holt.PostgresHost
---@param timeout number
---@return (string|false)[]|nil addresses `false` stands for a Unix socket.
---@return holt.Error? err
local function addresses_of(host, timeout)
  if host.address or host.name == "" or host.name:find("^[/@]") then
    return { host.address or false }
  end
  return core.resolve(host.name, timeout)
end

---Try each address once.
---@param target holt.PostgresTarget
---@param stats holt.ConnectorStats
---@return holt.PostgresConnection|nil
---@return holt.Error? err
---@return boolean? is_final The login was refused: trying again at once does not help.
function M.connect(target, stats)
  local password, err = settings.password(target.password)
  if err then
    return nil, err, true
  end
  for _, pass in ipairs(target.passes) do
    for _, host in ipairs(target.hosts) do
      local addresses, unknown = addresses_of(host, target.attempt)
      err = unknown
      for _, address in ipairs(addresses or {}) do
        local own = { host = address and target.tls_name or host.name, hostaddr = address or nil, port = host.port }
        own.password, own.target_session_attrs = password, pass
        local connection, failure, is_final = log_in(target, own, stats)
        if connection then
          return connection
        end
        err, stats.failures = failure, stats.failures + 1
        if is_final then
          return nil, err, true
        end
      end
    end
  end
  return nil, err
end

return M
