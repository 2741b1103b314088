--- What the TCP and UDP objects of `holt.net.socket` share: LuaSocket's words for errors, addresses, time-outs and options.
-- @module holt.net.socket.common
local core = require("holt.core")
local url = require("holt.connector.url")

local M = {}

---Whether `bind` may open a port to other machines.
M.is_insecure = false

---The open objects by their `getfd`, which is a negative number: a library in C may write to that descriptor, or close it.
---@type table<integer, table>
M.by_number = setmetatable({}, { __mode = "v" })

local WORDS = {
  timeout = "timeout",
  closed = "closed",
  end_of_stream = "closed",
  connection_reset = "closed",
  connection_refused = "connection refused",
  address_in_use = "address already in use",
  permission = "permission denied",
  unknown_host = "host not found",
}

local ALWAYS_ON = { reuseaddr = true, ["tcp-nodelay"] = true, keepalive = true }
local FIRST, LAST = -0x10000, -0x7fffffff -- of `getfd`: an int of C, and none with a meaning, such as AT_FDCWD
local NO_DESCRIPTOR = "a socket of holt.net.socket has no descriptor of the system, so LuaSec cannot use it; "
  .. "call socket:start_tls(options), or holt.http.request for https://"

local serial, has_warned = FIRST, false

---@param err any An error table.
---@return string
function M.word(err)
  if err.code == "insecure" then
    return "this address is open to other machines; allow that with holt.net.socket.install { insecure = true }"
  end
  return WORDS[err.code] or err.message
end

---@param host string
---@param port integer|string
---@return string
function M.address(host, port)
  local number = math.tointeger(tonumber(port))
  if type(host) ~= "string" or not number then
    error(("expected a host and a port number, got %s and %s"):format(tostring(host), tostring(port)), 3)
  end
  return url.address(host == "*" and "0.0.0.0" or host, number)
end

---@param address string
---@return string host
---@return integer port
---@return "inet"|"inet6" family
function M.split(address)
  local host, port = address:match("^%[?(.-)%]?:(%d+)$")
  return host or address, math.tointeger(tonumber(port or "")) or 0, (host or ""):find(":", 1, true) and "inet6" or "inet"
end

---A function that returns the seconds that the present call has left; nil: no limit.
---@param object table
---@return fun(): number|nil
function M.countdown(object)
  local deadline = core.now() + math.min(object.block_timeout or math.huge, object.total_timeout or math.huge)
  return function()
    return deadline < math.huge and math.max(0, deadline - core.now()) or nil
  end
end

---Why a `connect` has failed after its time-out. As with the system, only the first call that asks is told.
---@param object table
---@return string|nil
function M.take_dial_error(object)
  local problem = object.dial_error
  object.dial_error = nil
  return problem
end

---A class with the methods that both kinds have.
---@return table
function M.class()
  local class = {}
  class.__index = class

  function class:settimeout(seconds, mode)
    local field = (mode or "b"):find("^[tr]") and "total_timeout" or (mode or "b"):find("^b") and "block_timeout"
    local value = tonumber(seconds or -1) or error("bad argument #1 to 'settimeout' (number expected)", 2)
    self[field or error("bad argument #2 to 'settimeout' (invalid timeout mode)", 2)] = value >= 0 and value or nil
    return 1
  end

  function class:gettimeout()
    return self.block_timeout or -1, self.total_timeout or -1
  end

  function class:getoption(name)
    if name == "error" then
      return M.take_dial_error(self)
    end
    return ALWAYS_ON[name] == true
  end

  function class:setoption(name, value)
    if ALWAYS_ON[name] or not value then
      return 1
    end
    return nil, ("holt does not support the option '%s'"):format(tostring(name))
  end

  function class:getfd()
    return self.is_closed and -1 or self.number
  end

  -- LuaSec ignores the result, and then fails with "Bad file descriptor": so the log names the cause.
  function class:setfd()
    if not has_warned then
      has_warned = true
      core.log("warn", NO_DESCRIPTOR)
    end
    return nil, NO_DESCRIPTOR
  end

  function class:getfamily()
    return self.family
  end

  function class:__close()
    self:close()
  end

  return class
end

---@param class table
---@param fields table
---@return table
function M.new(class, fields)
  repeat
    serial = serial > LAST and serial - 1 or FIRST
  until not M.by_number[serial]
  fields.number, M.by_number[serial] = serial, fields
  return setmetatable(fields, class)
end

return M
