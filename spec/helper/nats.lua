--- A nats-server of a spec's own, on loopback, in a temporary folder: start, kill, pause, resume, restart.
-- And a witness: a client that speaks the text protocol over a plain socket, and so shares no code with holt.nats.
local core = require("holt.core")
local json = require("holt.json")
local test = require("holt.test")

local M = {}

local PATIENCE = require("holt.test.waiting").timeout
local running, witnesses = {}, {}

--- The witness ---------------------------------------------------------------------------------------------------------

---@class spec.NatsWitness
---@field got { subject: string, reply?: string, headers: string, payload: string }[]
local Witness = {}
Witness.__index = Witness

local function read(self, count)
  while not (count and #self.rest - self.at + 1 >= count or not count and self.rest:find("\r\n", self.at, true)) do
    self.rest, self.at = self.rest:sub(self.at) .. assert(self.stream:read(nil, PATIENCE)), 1
  end
  local from = self.at
  self.at = count and from + count or self.rest:find("\r\n", from, true) + 2
  return self.rest:sub(from, self.at - 3)
end

-- Read one operation; returns its verb.
local function step(self)
  local words = {}
  for word in read(self):gmatch("%S+") do
    words[#words + 1] = word
  end
  if words[1] == "MSG" or words[1] == "HMSG" then
    local total = tonumber(table.remove(words))
    local head = words[1] == "HMSG" and tonumber(table.remove(words)) or 0
    local bytes = read(self, total + 2)
    self.got[#self.got + 1] = { subject = words[2], reply = words[4], headers = bytes:sub(1, head), payload = bytes:sub(head + 1) }
  elseif words[1] == "PING" then
    self.stream:write("PONG\r\n")
  end
  assert(words[1] ~= "-ERR", table.concat(words, " "))
  return words[1]
end

---Wait until the server has dealt with all that was sent; returns all messages so far.
function Witness:sync()
  assert(self.stream:write("PING\r\n"))
  repeat until step(self) == "PONG"
  return self.got
end

function Witness:subscribe(subject)
  self.count = self.count + 1
  assert(self.stream:write(("SUB %s %d\r\n"):format(subject, self.count)))
  self:sync()
  return self
end

---@param headers? string Lines that end in CR LF.
function Witness:publish(subject, payload, reply, headers)
  local head = headers and "NATS/1.0\r\n" .. headers .. "\r\n"
  assert(self.stream:write(("%s %s %s %s %d\r\n%s%s\r\n"):format(head and "HPUB" or "PUB", subject, reply or "", head and #head or "",
    #(head or "") + #payload, head or "", payload)))
end

---Wait for so many messages, and return all.
function Witness:await(count)
  while #self.got < count do
    step(self)
  end
  return self.got
end

---The payloads of all messages that the server has for it now.
function Witness:payloads()
  local list = {}
  for i, message in ipairs(self:sync()) do
    list[i] = message.payload
  end
  return list
end

---Ask, and return the next message.
function Witness:request(subject, payload, headers)
  self.inbox = self.inbox or self:subscribe(("witness.%d"):format(#witnesses)) and ("witness.%d"):format(#witnesses)
  self:publish(subject, payload, self.inbox, headers)
  return table.remove(self:await(#self.got + 1))
end

---Ask the API of JetStream.
function Witness:api(path, request)
  return json.decode(self:request("$JS.API." .. path, request and json.encode(request) or "").payload)
end

--- The server ----------------------------------------------------------------------------------------------------------

---@class spec.Nats
---@field port integer
---@field url string
local Server = {}
Server.__index = Server

---@param login? string Fields of CONNECT, with a comma at the end.
---@return spec.NatsWitness
function Server:witness(login)
  local stream = assert(core.connect("127.0.0.1:" .. self.port, PATIENCE))
  local witness = setmetatable({ stream = stream, rest = "", at = 1, got = {}, count = 0 }, Witness)
  witnesses[#witnesses + 1] = witness
  assert(stream:write(('CONNECT {%s"verbose":false,"headers":true,"no_responders":true,"protocol":1}\r\n'):format(login or "")))
  witness:sync()
  return witness
end

---Start it on its port, again after kill().
---@param config? string Replaces the one that it had.
function Server:restart(config)
  self.config = config or self.config
  local path = test.write(("nats-%d.conf"):format(self.port), (self.config:gsub("FOLDER", test.folder() .. "/nats-" .. self.port)))
  self.program = test.program({ "nats-server", "-a", "127.0.0.1", "-p", tostring(self.port), "-c", path })
  running[self] = true
  self.program:wait_output("Server is ready")
end

---SIGKILL, and wait.
function Server:kill()
  self.program:kill()
  running[self] = nil
end

function Server:pause()
  self.program:pause()
end

function Server:resume()
  self.program:resume()
end

---@param config? string The text of its file of settings; FOLDER stands for a folder of its own.
---@return spec.Nats
function M.start(config)
  local self = setmetatable({ port = test.free_port() }, Server)
  self.url = "nats://127.0.0.1:" .. self.port
  self:restart((config or "") .. "\n")
  return self
end

---End all servers and witnesses; for after_each.
function M.stop_all()
  for i = #witnesses, 1, -1 do
    table.remove(witnesses, i).stream:close(true)
  end
  for server in pairs(running) do
    server:kill()
  end
end

return M
