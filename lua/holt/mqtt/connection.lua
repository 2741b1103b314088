--- One connection to an MQTT broker: its login and its pings. One task drives it. The two connections of a client share a dialer.
-- @module holt.mqtt.connection
local core = require("holt.core")
local errors = require("holt.errors")
local native = require("holt.util.native")
local pem = require("holt.util.pem")
local settings = require("holt.connector.settings")
local tables = require("holt.util.tables")

local M = {}

M.MESSAGE, M.NEWS_SIZE, M.FIRST_REFUSAL = 1, 6, 0x80 -- of `handle:take`: a kind, the values of one piece, the lowest code of a refusal

local HINTS = tables.merged(require("holt.connector.tls").HINTS, { wrong_version = 'set version = "3.1.1"' })

---@class holt.MqttConnection
---@field settings table The client's.
---@field id string
---@field own table Settings of this connection alone.
---@field dialer holt.Dialer
---@field handle any
---@field poller any
---@field is_open? boolean It is logged in.
---@field keepalive integer Seconds between two pings: the client's, or fewer if the broker says so.
---@field ping_due number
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
---@param dialer holt.Dialer
---@param id string
---@param own table
---@return holt.MqttConnection
function M.new(given, dialer, id, own)
  return setmetatable({ settings = given, dialer = dialer, id = id, own = own, window = 0, keepalive = given.keepalive, ping_due = 0 },
    Connection)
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
  local tls = self.settings.terms
  if code == "invalid" and tls and text:find("^TLS: ") then -- OpenSSL does not say which file it cannot use.
    local files = {}
    files[#files + 1] = tls.trusted
    files[#files + 1] = tls.keys
    text = ("%s, in %s"):format(text, table.concat(files, " or "))
  end
  return code and self:error(code, ("%s (client id %s)"):format(text, self.id))
end

---@param code integer Of a PUBACK or a SUBACK.
---@param what string
---@return holt.Error
function Connection:refusal(code, what)
  local text = ("the broker refuses %s: %s (reason %d)"):format(what, self.handle:reason(code), code)
  return self:error(code == 0x87 and "permission" or "remote_error", text)
end

---Send a ping if one is due. Acknowledgements stay queued.
---@return number seconds Until the next call; 0 if the connection has just failed.
function Connection:keep_alive()
  local now = core.now()
  if now < self.ping_due then
    return self.ping_due - now
  end
  self.ping_due = now + self.keepalive
  self.handle:ping()
  return self.handle:failure() and 0 or self.keepalive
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
---@param err? holt.Error Why the connection has broken.
function Connection:close(is_orderly, err)
  if self.handle then
    self.handle:close(is_orderly)
  end
  if self.is_open then
    self.is_open, self.err = false, err
    self.dialer:closed(err)
  end
end

---@private
---@param host string An address.
---@param is_wanted fun(): boolean
---@return true|nil ok
---@return holt.Error? err Nil if the connection is not wanted any more.
---@return boolean? is_answer The broker has sent a CONNACK.
function Connection:log_in(host, is_wanted)
  local given, tls = self.settings, self.settings.terms or {}
  local password, unread = settings.password(given.password)
  unread = unread or pem.problem(tls.authority, tls.keys)
  if unread then
    return nil, self:error(unread.code, unread.message)
  elseif not self.poller then
    local handle, descriptor = M.library()()
    self.handle, self.poller = handle, handle and core.poller(descriptor)
    if not self.poller then
      return nil, self:error("too_many_files", "no file descriptor is left")
    end
  end
  local deadline = core.now() + given.timeout
  self.handle:open(setmetatable({
    host = host, port = given.port, id = self.id, version = given.version == "3.1.1" and 4 or 5, keepalive = given.keepalive,
    user = given.user, password = password, tls_name = tls.name, authority = tls.authority,
    keys = tls.keys, verify = tls.verifies, bundle = tls.trusted,
  }, { __index = self.own }))
  while is_wanted() do
    self.handle:write()
    self.handle:read(1)
    local window, has_session, keepalive = self.handle:login()
    if window then
      self.is_open, self.window, self.has_session = true, window, has_session
      self.keepalive, self.ping_due = keepalive, core.now() + keepalive
      return true
    end
    local err = self:failure() or core.now() >= deadline and self:error("timeout", "the broker does not answer the login")
    if err then
      return nil, err, err.message:find("(reason ", 1, true) ~= nil
    end
    self:wait(math.max(0, deadline - core.now()))
  end
  return nil
end

---One round of attempts to connect, after the dialer's pause. Without success `err` says why.
---@param is_wanted fun(): boolean False ends the round; call `wake` then.
---@return boolean is_connected
function Connection:connect(is_wanted)
  local due = core.now() + self.dialer:pause()
  while is_wanted() and core.now() < due do
    self:wait(math.max(0, due - core.now()))
  end
  if not is_wanted() then
    return false
  end
  local ok, err = self.dialer:connect({ self.settings }, self.settings.timeout, function(address)
    return self:log_in(address, is_wanted)
  end)
  if not ok then
    self.err = err or self.err
    self:close(true)
  elseif self.err then
    self.err = nil
    core.log("info", ("%s: connected (client id %s)"):format(self.settings.place, self.id))
  end
  return ok == true
end

return M
