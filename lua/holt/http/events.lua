--- Server-sent events. The handler runs in the connection's task, and is canceled when the client leaves.
--
-- Each event is one chunk: common clients hand a body without chunks to their program only when a buffer is full.
-- @module holt.http.events
local Connection = require("holt.http.connection")
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local options = require("holt.util.options")
local origins = require("holt.http.origins")
local responses = require("holt.http.response")
local unsendable = require("holt.util.unsendable")

local HEAD = "Content-Type: text/event-stream\r\nCache-Control: no-cache, no-transform\r\nConnection: close\r\n"
local SEND_RULES = { event = { "string" }, id = { "string|integer" }, timeout = { "seconds" } }
local QUIET = 15 -- seconds between two comments, which keep proxies from closing the connection

---@class holt.EventStream
local Stream = {}
Stream.__index = Stream
Stream.__name = "holt.event_stream"

-- In one piece, as several tasks may send.
local function write(connection, text, timeout)
  if connection.stream:write(text, timeout or connection.server.settings.write_timeout) then
    return true
  end
  connection.stream:close(true)
  return errors.fail("closed", "the client has left, or reads nothing")
end

-- The empty text ends the stream.
local function write_body(self, text, timeout)
  if self.is_over then
    return errors.fail("closed", "the stream has ended with its handler")
  end
  self.is_over = text == ""
  return write(self.connection, self.is_chunked and responses.chunk(text) or text, timeout)
end

function Stream:send(value, opts)
  local lines = {}
  for name, field in pairs(options.check("stream:send", opts, SEND_RULES)) do
    if string.find(field, "%c") then
      error(("stream:send: option '%s' has a line break or a control character"):format(name), 2)
    elseif name ~= "timeout" then
      lines[#lines + 1] = name .. ": " .. field
    end
  end
  local text, err = value, nil
  if type(value) ~= "string" then
    text, err = json.encode(value)
  end
  if not text then
    return unsendable.pass(nil, err)
  end
  lines[#lines + 1] = "data: " .. text:gsub("\r\n?", "\n"):gsub("\n", "\ndata: ") .. "\n\n"
  self.connection:breathe()
  return write_body(self, table.concat(lines, "\n"), opts and opts.timeout)
end

---Set the client's last event id without an event.
---@param id integer
---@return true|nil ok
---@return holt.Error? err
function Stream:_advance(id)
  return write_body(self, ("id: %d\n\n"):format(id))
end

local function watch(self)
  repeat
    local _, err = self.connection.stream:read(nil, QUIET)
  until err and not (err.code == "timeout" and write_body(self, ":\n\n"))
  self.connection.task:cancel()
end

---The handler of a route.
---@param handler fun(stream: holt.EventStream, request: holt.HttpRequest)
---@param sites? string[] The option `origins`.
---@return fun(request: holt.HttpRequest): ...
return function(handler, sites)
  return function(request)
    return Connection.TAKE_OVER, function(connection)
      local self = setmetatable({ connection = connection, is_chunked = request.version ~= "1.0" }, Stream)
      local head = responses.open_ended(responses.begin(200) .. origins.cors_lines(request.headers, sites) .. HEAD, self.is_chunked)
      connection.server:count(200)
      if write(connection, head .. "\r\n") and request.method ~= "HEAD" then
        local watcher = core.go(watch, self)
        connection:protect(handler, self, request)
        watcher:cancel()
        write_body(self, "")
      end
    end
  end
end
