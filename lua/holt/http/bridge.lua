--- Subjects of the bus, bound to WebSockets and to server-sent events.
--
-- - A route subscribes while it has clients, and encodes each event once for all of them.
-- - A slow client holds up nothing: beyond BACKLOG_BYTES it misses events, and is told how many at the place of the gap.
-- @module holt.http.bridge
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local jsonable = require("holt.util.jsonable")
local observe = require("holt.objects.observe")
local show = require("holt.util.show")
local wide = require("holt.util.wide")

local BACKLOG_BYTES = 1024 * 1024
local VALUES_MAX = core.constants.limit.values

---@class holt.Bridge
---@field is_wanted? fun(subject: string): boolean Leaves out some of the events that its patterns cover.
local Bridge = {}
Bridge.__index = Bridge

-- The place of the first pattern that covers the subject.
local function first_covering(patterns, subject)
  for i, pattern in ipairs(patterns) do
    if observe.covers(pattern, subject) then
      return i
    end
  end
end

local function offer(self, event, count, ...)
  local values = json.array({})
  for i = 1, count do
    local value = select(i, ...)
    values[i] = value == nil and json.null or value
  end
  local text = assert(jsonable.encode({ subject = show.utf8(event.subject), origin = show.utf8(event.origin),
    values = jsonable.value(values), values_exact = jsonable.exact(values) }))
  for client in pairs(self.clients) do
    local backlog = client.backlog
    if client.bytes < BACKLOG_BYTES then
      backlog[#backlog + 1], client.bytes = text, client.bytes + #text
    else
      client.missed = client.missed + 1
    end
    client.more:open()
  end
end

local Client = {
  __close = function(client)
    local self = client.bridge
    self.clients[client] = nil
    while not next(self.clients) and self.stops[1] do
      table.remove(self.stops)()
    end
  end,
}

local function subscribe(self)
  for i = #self.stops + 1, #self.hear do
    self.stops[i] = observe.start(self.node, { name = self.hear[i], only = "events" }, function(event, ...)
      if (i == 1 or first_covering(self.hear, event.subject) == i) and (not self.is_wanted or self.is_wanted(event.subject)) then
        offer(self, event, ...)
      end
    end)
  end
end

---Send the events to one client, until that fails or the task is canceled.
---@param sink holt.WebSocket|holt.EventStream
---@param on_heard? fun() Runs once no event is missed any more.
function Bridge:feed(sink, on_heard)
  local client <close> = setmetatable({ bridge = self, backlog = {}, bytes = 0, missed = 0, more = core.gate() }, Client)
  self.clients[client] = true
  subscribe(self)
  if on_heard then
    on_heard()
  end
  while client.more:wait() do
    local batch = client.backlog
    batch[#batch + 1] = client.missed > 0 and ('{"gap":%d}'):format(client.missed) or nil
    client.backlog, client.bytes, client.missed = {}, 0, 0
    client.more:shut()
    for _, text in ipairs(batch) do
      if not sink:send(text) then
        return
      end
    end
  end
end

local function emit(self, text)
  local message = json_reader.decode_quoted(text, wide.is_lossy_numeric)
  local values = type(message) == "table" and (message.values or {})
  if type(values) ~= "table" or type(message.subject) ~= "string" or #values > VALUES_MAX or next(values) and #values == 0 then
    return errors.fail("invalid", 'send JSON such as {"subject":"chat.say","values":["hello"]}')
  end
  for name in pairs(message) do
    if name ~= "subject" and name ~= "values" then
      return errors.fail("invalid", ("a message has the fields subject and values, not %s"):format(name))
    end
  end
  local problem = core.subject_problem(message.subject, false)
  if problem then
    return errors.fail("invalid", problem)
  elseif message.subject:find("^_holt%.") or not first_covering(self.emit, message.subject) then
    return errors.fail("denied", ("this WebSocket may not emit '%s'"):format(message.subject))
  end
  return self.node:emit(message.subject, table.unpack(json.keep_lists(values)))
end

---Both directions for a WebSocket, until it closes.
---@param socket holt.WebSocket
function Bridge:serve(socket)
  local stop = core.canceler()
  self:feed(socket, function()
    core.go(function()
      local _ <close> = defer(stop)
      for text in socket:messages() do
        local ok, err = emit(self, text)
        if not ok then
          socket:send({ error = show.utf8(err.message), code = err.code })
        end
      end
    end)
  end)
end

---@param node holt.Node
---@param subjects { hear?: string|string[], emit?: string|string[] }
---@return holt.Bridge|nil
---@return string? problem
return function(node, subjects)
  local self = setmetatable({ node = node, clients = {}, stops = {} }, Bridge)
  for _, way in ipairs({ "hear", "emit" }) do
    self[way] = type(subjects[way]) == "table" and subjects[way] or { subjects[way] }
    for _, pattern in ipairs(self[way]) do
      local problem = core.subject_problem(pattern, true)
      if problem then
        return nil, problem
      end
    end
  end
  return self
end
