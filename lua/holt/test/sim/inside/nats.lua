--- Within a node: holt.nats.line on a line to a stand-in. See runtime/modules/nats/line.c for its methods.
-- @module holt.test.sim.inside.nats
local lines = require("holt.test.sim.inside.lines")
local urls = require("holt.connector.url")

local PORTS = { nats = 4222, tls = 4222 }
local RECORD_BYTES = 20 -- of a message in the buffer, beside its texts

local Buffer = {}
Buffer.__index = Buffer

local function is_subject(text)
  return #text <= 1024 and not text:find("[%c ]") and not ("." .. text .. "."):find("%.[*>]?%.")
end

function Buffer:put(subject, body, reply, ...)
  reply = reply ~= "" and reply or nil
  if not is_subject(subject) or reply and not is_subject(reply) then
    return nil
  end
  local words, headers = { ... }, {}
  for i = 1, #words, 2 do
    local name, value = words[i], words[i + 1]
    local earlier = type(headers[name]) == "string" and { headers[name] } or headers[name]
    headers[name] = earlier and table.move({ value }, 1, 1, #earlier + 1, earlier) or value
  end
  table.insert(self.waiting, { topic = subject, payload = body, reply = reply, headers = words[1] and headers })
  self.bytes = self.bytes + RECORD_BYTES + #subject + #body + #(reply or "") + #table.concat(words)
  return self.bytes
end

function Buffer:change(...)
  return self.line and self.line:send(...)
end

function Buffer:give(has_ping)
  if not self.line then
    return nil
  end
  local waiting = self.waiting
  self.waiting, self.bytes = {}, 0
  for _, message in ipairs(waiting) do
    self.line:send("publish", message)
  end
  if has_ping then
    self.line:send("ping")
  end
  return #waiting, 0
end

function Buffer.take() end

function Buffer:next()
  return table.unpack(table.remove(self.arrived, 1) or {}, 1, 5)
end

function Buffer:cut()
  if self.line then
    self.line:close()
  end
  self.line, self.arrived = nil, {}
end

function Buffer:open(settings)
  local url = assert(urls.parse(settings.url, PORTS))
  self:cut()
  self.line = lines.dial("nats", url.host, url.port, function(event, ...)
    if event == "open" then
      return self.line:send("login", settings.inbox, settings.has_echo)
    end
    table.insert(self.arrived, event == "end" and { "down", ... } or { ... })
    self.poller:wake()
  end)
  return true
end

---@return fun(): table, table
return function()
  return function()
    local buffer = setmetatable({ waiting = {}, bytes = 0, arrived = {}, poller = lines.poller() }, Buffer)
    return buffer, buffer.poller
  end
end
