--- Server-sent events. The handler runs in the connection's task, and is canceled when the client leaves.
-- @module holt.http.events
local Connection = require("holt.http.connection")
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local options = require("holt.util.options")
local origins = require("holt.http.origins")
local responses = require("holt.http.response")

local HEAD = "Content-Type: text/event-stream\r\nCache-Control: no-cache\r\nX-Accel-Buffering: no\r\nConnection: close\r\n\r\n"
local SEND_RULES = { event = { "string" }, id = { "string|integer" } }
local QUIET = 15 -- seconds between two comments, which keep proxies from closing the connection

---@class holt.EventStream
local Stream = {}
Stream.__index = Stream

-- In one piece, as several tasks may send.
local function write(connection, text)
  if connection.stream:write(text, connection.server.settings.write_timeout) then
    return true
  end
  connection.stream:close(true)
  return errors.fail("closed", "the client has left, or reads nothing")
end

function Stream:send(value, opts)
  local lines = {}
  for name, field in pairs(options.check("stream:send", opts, SEND_RULES)) do
    if string.find(field, "%c") then
      error(("stream:send: option '%s' has a line break or a control character"):format(name), 2)
    end
    lines[#lines + 1] = name .. ": " .. field
  end
  local text, err = value, nil
  if type(value) ~= "string" then
    text, err = json.encode(value)
  end
  if not text then
    return nil, err
  end
  lines[#lines + 1] = "data: " .. text:gsub("\r\n?", "\n"):gsub("\n", "\ndata: ") .. "\n\n"
  self.connection:breathe()
  return write(self.connection, table.concat(lines, "\n"))
end

local function watch(connection)
  repeat
    local _, err = connection.stream:read(nil, QUIET)
  until err and not (err.code == "timeout" and write(connection, ":\n\n"))
  connection.task:cancel()
end

---The handler of a route.
---@param handler fun(stream: holt.EventStream, request: holt.HttpRequest)
---@param sites? string[] The option `origins`.
---@return fun(request: holt.HttpRequest): ...
return function(handler, sites)
  return function(request)
    return Connection.TAKE_OVER, function(connection)
      connection.server:count(200)
      if write(connection, responses.begin(200) .. origins.cors_lines(request.headers, sites) .. HEAD) and request.method ~= "HEAD" then
        local watcher = core.go(watch, connection)
        connection:protect(handler, setmetatable({ connection = connection }, Stream), request)
        watcher:cancel()
      end
    end
  end
end
