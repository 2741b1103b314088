--- A journal feeds a JetStream stream: each entry once, in the order of this holder.
--
-- - An entry is a request whose `Nats-Msg-Id` is its hash. The cursor moves when the stream has answered with a sequence number.
-- - A stream with one replica gets many entries at a time. An entry that leaves before its predecessor is acknowledged expects that
--   predecessor as the stream's last message, so it cannot pass an entry that failed. Behind another publisher's message it is sent again.
-- - Any other stream gets one entry at a time, without expectations: a failed expectation can stop the replicas of a stream.
-- - After a start or a failure the stream may have entries beyond the cursor. The feed looks for them before it sends, so the stream's
--   `duplicate_window` has to cover only a message that is still on its way.
-- - A stream can note the id of a message that it does not store. The feed repeats the entry until the stream has forgotten the id:
--   under another id, the entry could be stored twice.
-- - An entry is never skipped: the feed tells the error and tries again. It can be canceled anywhere.
-- @module holt.nats.feed
local arguments = require("holt.util.arguments")
local backoff = require("holt.util.backoff")
local base64 = require("holt.base64")
local concurrent = require("holt.script.concurrent")
local config = require("holt.nats.config")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local errors = require("holt.errors")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local options = require("holt.util.options")
local scope = require("holt.script.scope")

local M = {}

local WHAT = "nats:feed"
local RULES = {
  stream = { "string" },
  subject = { "string|function" },
  cursor = { "string" },
  from = { "string|table|integer" },
  filter = { "string|list" },
  window = { "integer", min = 1, max = 65536 },
}
local INSPECT_EVERY = 1 -- seconds for which the feed trusts that a stream has one replica
local HEADER_BYTES = 512 -- besides the names that the user chooses
local SEARCH_MAX = 32 -- Messages that are requested together. At 1 MiB each they fit into the server's buffer for a client.
local WRONG_LAST_ID, NO_MESSAGE = 10070, 10037 -- error codes of JetStream

---An entry on its way.
---@class holt.NatsFlight: holt.NatsPending
---@field position integer
---@field hash string

local Feed = { __name = "holt.nats.feed" }
Feed.__index = Feed

---@param text string
---@return string
local function escape(text)
  return (text:gsub("[^!-$&-~]", function(byte)
    return ("%%%02X"):format(byte:byte())
  end))
end

--- Asking the stream ---------------------------------------------------------------------------------------------------

-- An answer of JetStream; raises its error.
---@param self table
---@param text string
---@param allowed? integer An error code that is returned as nil.
---@return table|nil
local function read_answer(self, text, allowed)
  local ok, answer = pcall(json_reader.decode, text)
  local line = self.client.connection
  if not ok or type(answer) ~= "table" then
    error(line:error("protocol", "a subscriber that is not a stream has answered"), 0)
  elseif type(answer.error) ~= "table" then
    return answer
  elseif not allowed or answer.error.err_code ~= allowed then
    error(line:error(answer.error.code == 404 and "not_found" or "remote_error", "%s", tostring(answer.error.description)), 0)
  end
end

-- Call the API of JetStream. nil: there is no such message, or this user may not ask.
---@param self table
---@param verb string
---@param request? table
---@return table|nil
local function ask(self, verb, request)
  local text, err = self.client:request(("$JS.API.STREAM.%s.%s"):format(verb, self.stream), request and json.encode(request) or "")
  if text then
    return read_answer(self, text, NO_MESSAGE)
  elseif err.code == "no_responder" then
    error(self.client.connection:error("no_responder", "the server has no JetStream, or it is not ready"), 0)
  elseif err.code ~= "permission" or self.client.connection.state ~= "up" then
    error(err, 0)
  end
end

-- Learn how many entries may be on the way.
---@param self table
---@return { first_seq?: integer, last_seq?: integer } state
local function inspect(self)
  local info = ask(self, "INFO") or {}
  self.room_max, self.inspected_at = info.config and info.config.num_replicas == 1 and self.window or 1, core.now()
  self.room = math.min(self.room, self.room_max)
  return info.state or {}
end

---@param self table
---@param request { seq?: integer, last_by_subj?: string }
---@return integer|nil position Of the message's entry, if this feed has sent the message; 0 if the journal has dropped the entry.
---@return integer|nil seq nil: there is no such message.
local function look_up(self, request)
  local message = (ask(self, "MSG.GET", request) or {}).message or {}
  local headers = type(message.hdrs) == "string" and base64.decode(message.hdrs) or ""
  local hash = headers:match("\nHolt%-Feed: ?([^\r]*)") == self.id and headers:match("\nNats%-Msg%-Id: ?(%x+)\r")
  return hash and #hash == 64 and (core.journal_find(self.log[1], hash) or 0) or nil, message.seq
end

-- The position of the feed's newest message in this range of the stream, in one round trip.
---@param self table
---@param first integer
---@param last integer
---@return integer|nil
local function search(self, first, last)
  local requests, results = {}, {}
  for seq = last, first, -1 do
    requests[#requests + 1] = function()
      results[seq] = { pcall(look_up, self, { seq = seq }) }
    end
  end
  assert(concurrent.all_own(requests))
  for seq = last, first, -1 do
    local ok, result = table.unpack(results[seq], 1, 2)
    if not ok then
      error(result, 0)
    elseif result then
      return result
    end
  end
end

-- The position of the feed's newest message, among those up to the last message of this subject. If the stream has an entry with that
-- subject, the result is at least the entry's position.
---@param self table
---@param subject string
---@return integer|nil
local function find_stored(self, subject)
  local position, last = look_up(self, { last_by_subj = subject })
  local unread, count = (last or 0) - 1, 2
  while not position and unread > self.settled_seq do
    position = search(self, math.max(unread - count, self.settled_seq) + 1, unread)
    unread, count = unread - count, math.min(2 * count, SEARCH_MAX)
  end
  return position
end

--- Sending -------------------------------------------------------------------------------------------------------------

---@param self table
---@param entry holt.Entry
---@return string
local function subject_of(self, entry)
  local subject = type(self.subject) == "function" and self.subject(entry) or ("%s.%s"):format(self.subject, entry.name)
  local problem = config.subject_problem(subject)
  if problem then
    error(errors.new("invalid", problem), 0)
  end
  return subject
end

---@param self table
---@param entry holt.Entry
---@param subject string
local function send(self, entry, subject)
  local line, before = self.client.connection, self.flights[self.last]
  local fields = { "Nats-Msg-Id", entry.hash, "Nats-Expected-Stream", self.stream, "Holt-Feed", self.id, "Holt-Name", escape(entry.name) }
  if entry.key then
    fields[#fields + 1], fields[#fields + 2] = "Holt-Key", escape(entry.key)
  end
  if before then
    fields[#fields + 1], fields[#fields + 2] = "Nats-Expected-Last-Msg-Id", before.hash
  end
  if line.state ~= "up" or not before then -- During an outage the entry waits in the journal: in the buffer it would hold up a stop.
    assert(line:await_login(core.now() + line.config.timeout))
  end
  assert(line:admit(#entry.payload + HEADER_BYTES + #self.id + #self.stream))
  local flight = line:ask(subject, entry.payload, table.unpack(fields)) --[[@as holt.NatsFlight]]
  flight.position, flight.hash = entry.position, entry.hash
  self.last = self.last + 1
  self.flights[self.last] = flight
end

---@param self table
---@param position integer
local function move_cursor(self, position)
  self.position = position
  assert(core.journal_set_cursor(self.log[1], self.cursor, position))
end

-- Wait for the oldest entry on the way. False: it came behind a message of another writer.
---@param self table
---@return boolean
local function land(self)
  local line, flight = self.client.connection, self.flights[self.first]
  flight.gate:wait(line.config.timeout)
  if flight.err and flight.err.code == "no_responder" then
    error(line:error("no_responder", "no stream takes the subject '%s'", flight.subject), 0)
  elseif not flight.reply then
    error(flight.err or line:error("timeout", "no acknowledgement within %g s", line.config.timeout), 0)
  end
  local answer = read_answer(self, flight.reply.payload, WRONG_LAST_ID)
  if not answer then
    return false
  elseif answer.stream ~= self.stream then
    error(line:error("protocol", "a subscriber that is not a stream has answered"), 0)
  elseif math.type(answer.seq) ~= "integer" or answer.seq < 1 then
    error(line:error("unknown", "the stream knows the entry's id but confirms no message; waiting for duplicate_window to pass"), 0)
  end
  self.flights[self.first], self.settled_seq = nil, answer.seq
  self.first, self.room, self.problem = self.first + 1, math.min(self.room + 1, self.room_max), nil
  self.backoff:reset()
  move_cursor(self, flight.position + 1)
  return true
end

-- Wait until another entry may leave. False as for `land`.
---@param self table
---@return boolean
local function make_room(self)
  if self.first <= self.last and self.room_max > 1 and core.now() > self.inspected_at + INSPECT_EVERY then
    inspect(self)
  end
  while self.last - self.first + 1 >= self.room do
    if not land(self) then
      return false
    end
  end
  return true
end

---@param self table
local function forget_flights(self)
  for _, flight in pairs(self.flights) do
    self.client.connection:forget(flight.key)
  end
  self.flights, self.first, self.last, self.room = {}, 1, 0, 1
end

-- Tell of the entries from this position on that option `keep` has dropped.
---@param self table
---@param position integer
---@return integer position Of the first that is left.
local function pass_dropped(self, position)
  local first = assert(core.journal_bounds(self.log[1]))
  if first > position then
    self:tell(errors.new("compacted", ("option keep has dropped %d entries before they were sent"):format(first - position)))
  end
  return math.max(first, position)
end

-- A reader passes over dropped entries in silence, when it fetches a batch.
---@param self table
---@param entries holt.Reader
---@return holt.Entry|nil
local function next_entry(self, entries)
  local position = entries.position
  local entry = entries:next()
  if entries.position ~= position then
    pass_dropped(self, position)
  end
  return entry
end

-- The stream has no entry beyond the cursor. A note in the journal says so, and bounds the search after a restart.
---@param self table
local function settle(self)
  self.settled_seq, self.doubted_seq = math.max(self.settled_seq, self.doubted_seq or 0), nil
  assert(core.journal_set_note(self.log[1], self.note, ("%d %d"):format(self.position, self.settled_seq)))
end

-- The stream may have entries beyond the cursor: behind `settled_seq`, up to `doubted_seq`.
---@param self table
local function doubt(self)
  local state = inspect(self)
  local last_seq = state.last_seq or 0
  local stored = last_seq > 0 and look_up(self, { seq = last_seq }) or -1
  move_cursor(self, math.max(stored + 1, core.journal_cursor(self.log[1], self.cursor) or self.position))
  local position, seq = (core.journal_note(self.log[1], self.note) or ""):match("^(%d+) (%d+)$")
  local is_valid = position and tonumber(position) <= self.position and tonumber(seq) <= (state.last_seq or math.huge)
  self.settled_seq, self.doubted_seq = math.max(is_valid and tonumber(seq) or 0, (state.first_seq or 0) - 1), last_seq
end

-- Send the entries that the journal has now. False: read again from the cursor.
---@param self table
---@return boolean
local function send_present(self)
  local entries <close> = self.log:read({ from = self.position, filter = self.filter, raw = true })
  for entry in function() return next_entry(self, entries) end do
    if self.filter or entry.name ~= "EventPeer" then -- that one tells holders where a node listens
      if not make_room(self) then
        return false
      end
      local subject = subject_of(self, entry)
      if self.doubted_seq then
        local stored = find_stored(self, subject)
        if stored and stored >= entry.position then
          move_cursor(self, stored + 1)
          return false
        end
        settle(self)
      end
      send(self, entry, subject)
    end
  end
  while self.first <= self.last do
    if not land(self) then
      return false
    end
  end
  settle(self)
  self.problem = nil
  move_cursor(self, math.max(self.position, entries.position))
  return true
end

---@param self table
local function follow(self)
  doubt(self)
  while true do
    move_cursor(self, pass_dropped(self, self.position))
    if send_present(self) then
      assert(core.journal_wait(self.log[1], self.position))
    else
      forget_flights(self)
    end
  end
end

---@param err holt.Error
function Feed:tell(err)
  local text = ("journal '%s' to stream %s, at position %d: %s"):format(self.log.name, self.stream, self.position, err.message)
  self.client.connection.dialer:tell("error", errors.new(err.code, text, { cause = err }))
end

local COLLECTED = 1 -- Seconds between two checks whether the collector has freed the cursor of a dropped reader, which wakes no task.

---@param self table
local function run(self)
  local used = self.log.cursors_used
  local function take_cursor() -- The former run's feed gives it up.
    used[self.cursor] = used[self.cursor] or self.owner
    return used[self.cursor] == self.owner
  end
  repeat
    local has_cursor = scope.changed:wait_until(take_cursor, core.now() + COLLECTED)
  until has_cursor
  while not self.is_closed and not self.log.closed do
    local _, raised = pcall(follow, self)
    local err = errors.is(raised) and raised or errors.new("script_error", errors.text(raised))
    forget_flights(self)
    if self.is_closed or self.log.closed then
      break
    elseif not self.problem or self.problem.code ~= err.code then
      self:tell(err)
    end
    self.problem = err
    self.backoff:sleep()
  end
  self:close()
end

--- The resource --------------------------------------------------------------------------------------------------------

function Feed:close()
  if self.is_closed then
    return false
  end
  self.is_closed, self.client.parts[self] = true, nil
  scope.remove(self)
  forget_flights(self)
  if self.log.cursors_used[self.cursor] == self.owner then
    self.log.cursors_used[self.cursor] = nil
    scope.changed:wake_all()
  end
  if self.task then
    self.task:cancel()
  end
  return true
end

Feed.__close = Feed.close

function Feed:status()
  local _, next_position = core.journal_bounds(self.log[1])
  local behind = math.type(next_position) and math.max(0, next_position - self.position) or nil
  return { position = self.position, behind = behind, problem = self.problem, closed = self.is_closed }
end

function Feed:__tostring()
  return ("holt.nats.feed (journal '%s' to stream %s)"):format(self.log.name, self.stream)
end

options.check_self(Feed, "feed", "close status")

local FEED = scope.kind({
  name = "journal handler",
  start = function(self)
    self.task = core.go(run, self)
  end,
  drain = Feed.close,
})

---Begin to feed.
---@return holt.NatsFeed|nil
---@return holt.Error? err
function Feed:open()
  local owner = self.log.cursors_used[self.cursor]
  local own = scope.current() or scope.process
  if owner and (own.state ~= "preparing" or owner.run and not scope.precedes(owner.run, own)) then
    arguments.refuse(WHAT, "the cursor '%s' is moved by %s already, and readers cannot share a cursor; choose another with option 'cursor'",
      self.cursor, owner.who)
  end
  local position, err = self.log:cursor(self.cursor)
  if not position then
    position, err = options.pass(self.log.cursor, self.log, self.cursor, self.from)
  end
  if not position then
    return nil, err
  end
  self.position = position
  core.journal_use_cursor(self.log[1], self.cursor, position)
  self.log.cursors_used[self.cursor], self.client.parts[self] = owner or self.owner, true
  scope.depend_on(self.client)
  scope.add(FEED, self, self.log.node)
  return self
end

---Check the arguments of `nats:feed`. Raises at the script's line.
---@param client table
---@param log holt.Log
---@param opts holt.NatsFeedOptions
---@return table feed It has not begun.
function M.check(client, log, opts)
  if type(log) ~= "table" or not rawget(log, "cursors_used") then
    arguments.refuse(WHAT, "expected a journal, as node:journal returns it, got %s", type(log))
  end
  local given = options.check(WHAT, opts, RULES)
  if not given.stream or not given.subject then
    arguments.refuse(WHAT, "it needs the options 'stream' and 'subject', such as { stream = 'ORDERS', subject = 'orders' }")
  elseif #given.stream > 200 or config.subject_problem(given.stream) or given.stream:find("[.*>]") then
    arguments.refuse(WHAT, "the name of a stream must be one word of at most 200 bytes; got %q", given.stream)
  end
  local problem = type(given.subject) == "string" and config.subject_problem(given.subject)
  local cursor = given.cursor or ("nats." .. given.stream)
  if problem then
    arguments.refuse(WHAT, "%s", problem)
  elseif cursor == "" or #cursor > 255 then
    arguments.refuse(WHAT, "the name of a cursor must have 1 to 255 bytes")
  end
  return setmetatable({ client = client, log = log, stream = given.stream, subject = given.subject, cursor = cursor, filter = given.filter,
    from = given.from or "start", window = given.window or defaults.nats_feed.window,
    id = escape(("%s/%s/%s"):format(log.id, log.name, cursor)),
    owner = { who = WHAT, run = scope.current(), is_handler = true }, backoff = backoff.new(), flights = {}, first = 1, last = 0, room = 1,
    note = ("nats %s %s"):format(given.stream, cursor), is_closed = false }, Feed)
end

return M
