--- Messages of NATS: their headers on the way out, and what a handler gets.
-- @module holt.nats.message
local arguments = require("holt.util.arguments")
local options = require("holt.util.options")

local M = {}

local FIELDS_MAX = 1000

M.OVERHEAD = 128 -- bytes that a waiting message, or one of its headers, counts besides its texts

---What the headers of a waiting message count in a buffer.
---@param headers table<string, string|string[]>
---@return integer
function M.header_bytes(headers)
  local size = 0
  for name, values in pairs(headers) do
    size = size + M.OVERHEAD + #name + #(type(values) == "table" and table.concat(values, " ") or values)
  end
  return size
end

---Headers as the connection takes them. Raises at the script's line.
---@param what string
---@param headers table<string, string|string[]>
---@return string[] fields A name, its value, the next name.
---@return integer bytes On the wire.
function M.fields(what, headers)
  local fields, bytes = {}, #"NATS/1.0\r\n\r\n"
  for name, values in pairs(headers) do
    if type(name) ~= "string" or not name:find("^[!-9;-~]+$") then
      arguments.refuse(what, "the name of a header must be ASCII without spaces and colons; got %q", tostring(name))
    end
    options.warn_of_hole("headers", values)
    for _, value in ipairs(type(values) == "table" and values or { values }) do
      if type(value) ~= "string" or value:find("[\0\r\n]") then
        arguments.refuse(what, "header '%s' must be a string without line ends and zero bytes, or a list of them", name)
      elseif #fields == 2 * FIELDS_MAX then
        arguments.refuse(what, "a message may have at most %d headers", FIELDS_MAX)
      end
      fields[#fields + 1], fields[#fields + 2] = name, value
      bytes = bytes + #name + #value + 4
    end
  end
  return fields, fields[1] and bytes or 0
end

---The first value of a header.
---@param headers table<string, string|string[]>|nil
---@param name string
---@return string|nil
function M.header(headers, name)
  local value = headers and headers[name]
  return type(value) == "table" and value[1] or value --[[@as string?]]
end

---Whether the server has made this message, such as a consumer's heartbeat. Its status line arrives as headers, which a publisher may
---also set, but only "no responders" comes without a description.
---@param payload string
---@param headers table<string, string|string[]>|nil
---@return boolean
function M.is_status(payload, headers)
  local status = payload == "" and M.header(headers, "Status")
  if not status or not status:find("^%d%d%d$") then
    return false
  end
  return status == "503" or M.header(headers, "Description") ~= nil
end

---The error that a reply reports: a service's, or the status with which JetStream answers in place of a message.
---@param subject string Of the request.
---@param reply holt.NatsMessage
---@return string|nil text
---@return number? status
function M.refusal(subject, reply)
  local headers = reply.headers
  local status = headers and reply.payload == "" and subject:find("^%$JS%.") and tonumber(M.header(headers, "Status") or "")
  if status and status >= 400 and not reply.reply then
    return M.header(headers, "Description") or tostring(status), status
  end
  return M.header(headers, "Nats-Service-Error"), tonumber(M.header(headers, "Nats-Service-Error-Code") or "")
end

---The metatable of the messages that a client receives.
---@param client holt.Nats
---@return table
function M.class(client)
  local Message = { __name = "holt.nats.message" }
  Message.__index = Message
  function Message:respond(payload, opts)
    if not self.reply then
      error("message:respond: this message is not a request; look at message.reply first", options.script_level())
    end
    return client:publish(self.reply, payload, opts)
  end
  options.check_self(Message, "message", "respond")
  return Message
end

return M
