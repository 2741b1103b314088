--- Within a node: holt.postgres.libpq on lines to a stand-in. See runtime/modules/postgres/libpq.c for its functions.
-- The real libpq still reads URLs.
-- @module holt.test.sim.inside.postgres
local lines = require("holt.test.sim.inside.lines")

local VARIABLES = { host = "PGHOST", port = "PGPORT", dbname = "PGDATABASE", user = "PGUSER" }

local Sockets = {}
Sockets.__index = Sockets

function Sockets:ready()
  local numbers = self.numbers
  self.numbers = {}
  return numbers
end

local Connection = {}
Connection.__index = Connection

local function tell_ready(self)
  if self.sockets then
    table.insert(self.sockets.numbers, self.number)
    self.sockets.poller:wake()
  end
  self.sockets = nil
end

local function hear(self, event, first, words)
  for _, part in ipairs(event == "message" and first or {}) do
    table.insert(part[1] == "notification" and self.notifications or self.parts, part)
  end
  self.is_open, self.why = self.is_open or event == "open", event == "end" and words or nil
  self.is_unread = event ~= "open"
  tell_ready(self)
end

function Connection:advance()
  return self.is_open and "ok" or self.why and "failed" or "r"
end

function Connection:problem()
  return self.is_open and "server closed the connection unexpectedly" or "connection to server failed: Connection refused", false
end

function Connection:watch(sockets, number, events)
  self.sockets, self.number = sockets, number
  if self.is_unread or self.why or events ~= "r" then
    tell_ready(self)
  end
  return true
end

function Connection:is_quiet()
  return not (self.is_unread or self.why)
end

-- A stand-in has no process id, and reports no settings.
function Connection.pid() end
function Connection.parameter() end

function Connection:send(sql, values)
  self.line:send(sql, values or {})
  return false
end

function Connection:transfer()
  self.is_unread = false
  return false
end

function Connection:next()
  return table.unpack(table.remove(self.parts, 1) or { self.why and "lost" or "wait" })
end

function Connection:notification()
  local part = table.remove(self.notifications, 1)
  if part then
    return part[2], part[3]
  elseif not self.why then
    return false
  end
end

-- The request to cancel comes too late: the statement goes on.
function Connection.cancel()
  return true
end

function Connection:close()
  self.sockets = nil
  self.line:close()
end

local function connect(keywords, values)
  local given, self = {}, setmetatable({ parts = {}, notifications = {} }, Connection)
  for i, keyword in ipairs(keywords) do
    given[keyword] = values[i] ~= "" and values[i] or nil
  end
  local host = given.host or given.hostaddr or "/"
  host = host:find("^/") and "localhost" or host
  self.line = lines.dial("postgres", host, tonumber(given.port) or 5432, function(...) hear(self, ...) end)
  return self
end

-- A stand-in has no types, so it gets each parameter as the script gave it, in a list of one. It prepares no statements.
local function keep_parameters()
  local values, prepared = require("holt.postgres.values"), require("holt.postgres.prepared")
  rawset(values, "needs_type", function() return false end)
  rawset(values, "encode", function(value) return { value } end)
  rawset(prepared, "name_of", function() end)
end

---@param load_real fun(): table Loads the module in C.
---@return table
return function(load_real)
  keep_parameters()
  local real = load_real()
  local libpq = { connect = connect, unescape = real.unescape }
  function libpq.parse(text)
    if text then
      return real.parse(text)
    end
    local defaults = { port = "5432", user = "holt", sslmode = "prefer" }
    for keyword, name in pairs(VARIABLES) do
      defaults[keyword] = os.getenv(name) or defaults[keyword]
    end
    return defaults
  end
  libpq.service = real.service
  function libpq.sockets()
    local sockets = setmetatable({ numbers = {}, poller = lines.poller() }, Sockets)
    return sockets, sockets.poller
  end
  return libpq
end
