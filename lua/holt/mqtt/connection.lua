--- One connection to an MQTT broker: name look-up, login, back-off, and what the log and the counters say of them.
-- One task drives it.
-- @module holt.mqtt.connection
local authorities = require("holt.connector.authorities")
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local errors = require("holt.errors")
local native = require("holt.util.native")
local settings = require("holt.connector.settings")

local M = {}

M.MESSAGE, M.NEWS_SIZE, M.FIRST_REFUSAL = 1, 6, 0x80 -- of `handle:take`: a kind, the values of one piece, the lowest code of a refusal

---Errors that another attempt will not mend: callers that wait get them at once.
M.IS_REFUSAL = { permission = true, wrong_authority = true, wrong_name = true, expired = true, wrong_version = true, invalid = true }
local HINTS = { wrong_version = 'set version = "3.1.1"', wrong_authority = "name its authority: tls = { authority = FILE }" }
local STABLE = 1 -- seconds that a connection must last to reset the back-off: two clients with one id throw each other out

---@class holt.MqttConnection
---@field settings table The client's.
---@field id string
---@field own table Settings of this connection alone.
---@field stats holt.ConnectorStats
---@field backoff holt.Backoff
---@field handle any
---@field poller any
---@field since? number The time of the login, while it is connected.
---@field due? number The time of the next attempt.
---@field window integer
---@field has_session boolean
---@field err? holt.Error Why it is not connected.
local Connection = {}
Connection.__index = Connection

---The function that makes a handle of libmosquitto. Raises if the library is missing.
---@return fun(): any, any
function M.library()
  return native("holt.mqtt.handle", "the MQTT client", 3)
end

---@param given table
---@param stats holt.ConnectorStats
---@param id string
---@param own table
---@return holt.MqttConnection
function M.new(given, stats, id, own)
  return setmetatable({ settings = given, stats = stats, id = id, own = own, backoff = backoff.new(), window = 0 }, Connection)
end

---@param code string
---@param text string
---@return holt.Error
function Connection:error(code, text)
  return errors.new(code, ("%s: %s"):format(self.settings.place, text), { hint = HINTS[code] })
end

---Why the connection has failed, if it has.
---@return holt.Error|nil
function Connection:failure()
  local code, text = self.handle:failure()
  return code and self:error(code, text)
end

---@param code integer Of a PUBACK or a SUBACK.
---@param what string
---@return holt.Error
function Connection:refusal(code, what)
  return self:error(code == 0x87 and "permission" or "remote_error", ("the broker refuses %s: %s"):format(what, self.handle:reason(code)))
end

---Wait for the socket, or for `wake`.
---@param seconds number
function Connection:wait(seconds)
  if self.poller then
    self.poller:wait(seconds)
  else
    core.sleep(seconds)
  end
end

function Connection:wake()
  if self.poller then
    self.poller:wake()
  end
end

---@param is_orderly boolean
function Connection:close(is_orderly)
  if self.since then
    self.stats.connections, self.since = self.stats.connections - 1, nil
  end
  if self.handle then
    self.handle:close(is_orderly)
  end
end

function Connection:__gc()
  self.stats.connections = self.stats.connections - (self.since and 1 or 0)
end

---The connection has broken, or an attempt has failed.
---@param err holt.Error
function Connection:lose(err)
  if self.since and core.now() >= self.since + STABLE then
    self.backoff:reset()
  end
  self:close(false)
  if not self.err or self.err.code ~= err.code then
    core.log("warn", ("%s (client id %s)"):format(tostring(err), self.id))
  end
  self.err, self.stats.failures = err, self.stats.failures + 1
  self.due = core.now() + self.backoff:next_delay()
end

---@private
---@param host string
---@param password string|nil
---@param deadline number
---@param is_wanted fun(): boolean
---@return holt.Error|nil
function Connection:log_in(host, password, deadline, is_wanted)
  local given, tls = self.settings, self.settings.tls or {}
  self.handle:open(setmetatable({
    host = host, port = given.port, id = self.id, version = given.version == "3.1.1" and 4 or 5, keepalive = given.keepalive,
    user = given.user, password = password, tls_name = given.tls and (tls.name or given.host), authority = tls.authority,
    keys = tls.keys, verify = tls.verify ~= false, bundle = given.tls and authorities.of_system(),
  }, { __index = self.own }))
  while is_wanted() and core.now() < deadline do
    self.handle:write()
    self.handle:read(1)
    local window, has_session = self.handle:login()
    if window then
      self.window, self.has_session = window, has_session
      return nil
    elseif self.handle:failure() then
      return self:failure()
    end
    self:wait(math.max(0, deadline - core.now()))
  end
  return self:error("timeout", "the broker does not answer the login")
end

---@private
---@param is_wanted fun(): boolean
---@return holt.Error|nil
function Connection:attempt(is_wanted)
  if not self.poller then
    local handle, descriptor = M.library()()
    self.handle, self.poller = handle, handle and core.poller(descriptor)
    if not self.poller then
      return self:error("too_many_files", "no file descriptor is left")
    end
  end
  local password, err = settings.password(self.settings.password)
  local hosts
  if not err then
    hosts, err = core.resolve(self.settings.host, self.settings.timeout)
  end
  if not hosts then
    return err and self:error(err.code, err.message)
  end
  for _, host in ipairs(hosts) do
    err = self:log_in(host, password, core.now() + self.settings.timeout, is_wanted)
    if not err or M.IS_REFUSAL[err.code] then
      break
    end
  end
  return err
end

---One attempt to connect, after a pause if the last one has failed. Without success `err` says why.
---@param is_wanted fun(): boolean False ends the attempt; call `wake` then.
---@return boolean is_connected
function Connection:connect(is_wanted)
  local due = self.due or 0
  while is_wanted() and core.now() < due do
    self:wait(math.max(0, due - core.now()))
  end
  local err = is_wanted() and self:attempt(is_wanted)
  if not is_wanted() then
    self:close(true)
  elseif err then
    self:lose(err)
  else
    if self.err then
      core.log("info", ("%s: connected (client id %s)"):format(self.settings.place, self.id))
    end
    self.since, self.err = core.now(), nil
    self.stats.connections, self.stats.connects = self.stats.connections + 1, self.stats.connects + 1
  end
  return self.since ~= nil
end

return M
