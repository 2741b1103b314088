--- One connection of the HTTP server, in one task: read a request, run its handler, send the answer, and again.
--
--   idle ──first byte──> reading ──whole──> handling ──returned──> sending ──> idle
--                           └──refused──> leaving       └──WebSocket, events──> streaming
--
-- - A request is malformed, too large or too slow: its status goes out, and what still comes is read for a moment and dropped,
--   because closing at once would reset the connection before the client has the answer.
-- - The script passes on an error of holt: the client gets its code, and the log its text.
-- - A handler raises: 500, and an `error` event. It takes too long: the server cancels it, 504.
-- - The client reads nothing for `write_timeout`, or a streamed body fails: the connection is reset, so the client sees the loss.
-- @module holt.http.connection
local core = require("holt.core")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local pieces = require("holt.script.pieces")
local records = require("holt.script.records")
local requests = require("holt.http.request")
local responses = require("holt.http.response")
local trace = require("holt.trace")

local PIECE = 256 * 1024
local STEP = 256 -- bytes of a body that earn their sender another read_timeout
local LINGER = 2 -- seconds
local BURST = 16 -- requests or pieces in a row, before other tasks have their turn

-- The status for a handler that returns `nil, err`; other codes count as raised.
local STATUSES = {
  invalid = 400, schema = 400, denied = 403, not_found = 404, exists = 409, contended = 409, fenced = 409, locked = 409, too_large = 413,
  remote_error = 502, connection_refused = 502, connection_reset = 502, unknown_host = 502, unreachable = 502,
  no_quorum = 503, no_responder = 503, busy = 503, limit = 503, buffer_full = 503, stalled = 503, closed = 503, disk_full = 503,
  full = 503, again = 503, wrong_version = 503,
  timeout = 504, unknown = 504,
}

---@class holt.HttpConnection
---@field server holt.HttpServer
---@field stream holt.Stream
---@field is_detached? boolean Its WebSocket closes the stream, and the server does not.
---@field state "idle"|"reading"|"handling"|"sending"|"streaming"|"leaving"
---@field since number When it came into that state; while a body arrives, when it last made a step.
---@field since_request number When its latest request began to arrive.
---@field bytes string Read; those from `at` on are not parsed yet.
---@field at integer
---@field peer string
---@field label? string That of its route.
---@field is_in_script? boolean The answer comes from a filter or route of the script, and not from the API or the monitor.
---@field watcher? holt.Task Of `watch_departure`.
---@field recheck? fun() The server calls it once a second or more often, until the request has its answer. It must not wait.
local Connection = {}
Connection.__index = Connection

function Connection:enter(state)
  local now = core.now()
  self.since_request = self.state == "idle" and now or self.since_request
  self.state, self.since = state, now
  self.server:track(self)
end

---Let other tasks run now and then, while nothing makes this one wait.
function Connection:breathe()
  self.burst = self.burst + 1
  if self.burst % BURST == 0 then
    core.sleep(0)
  end
end

Connection.PIECE = PIECE

---Send; a failure resets the connection. Up to PIECE bytes go out as one, whatever other tasks send.
---@param text string
---@param timeout? number
---@return true|nil, holt.Error?
function Connection:write(text, timeout)
  timeout = timeout or self.server.settings.write_timeout
  for at = 1, text == "" and 1 or #text, PIECE do
    local ok, err = self.stream:write(#text <= PIECE and text or text:sub(at, at + PIECE - 1), timeout)
    if not ok then
      self.stream:close(true)
      return nil, err
    end
  end
  return true
end

---For a client that has left: cancel the connection's task once `object[field]` has stayed the same for `handler_timeout`.
---@param object table
---@param field string
function Connection:cancel_when_stuck(object, field)
  repeat
    local before = object[field]
    core.sleep(self.server.settings.handler_timeout)
  until object[field] == before
  self.task:cancel()
end

---Read and drop what the client still sends, until it closes.
function Connection:linger()
  self:enter("leaving")
  repeat
    local left = self.since + LINGER - core.now()
  until left <= 0 or not self.stream:read(nil, left)
end

---Answer without a handler, and end.
---@param status integer
---@param message string
function Connection:refuse(status, message)
  local head, body = responses.encode(self.server:refusal(status, message, status == 503 and responses.RETRY_SOON or nil))
  self.server:count(status)
  if self:write(head .. "Connection: close\r\n\r\n" .. body) then
    self:linger()
  end
end

--- Reading ------------------------------------------------------------------------------------------------------------

local function read_more(self, is_body)
  local settings, is_idle = self.server.settings, self.state == "idle"
  local left = is_idle and settings.idle_timeout or self.since + settings.read_timeout - core.now()
  local bytes, err
  if left > 0 then
    bytes, err = self.stream:read(nil, left)
  end
  if bytes then
    self.bytes, self.at = bytes, 1
  elseif not is_idle and (not err or err.code == "timeout") then
    local what = is_body and ("less than %d bytes of the body came"):format(STEP) or "the request was not complete"
    self:refuse(408, ("%s within %g s"):format(what, settings.read_timeout))
  elseif not is_idle and err.code == "end_of_stream" then
    self:refuse(400, "the request ends before it is complete")
  end
  return bytes
end

-- A supervisor restarts a node whose /live or /health fails. So these requests need no place, if they arrive in one piece.
local function is_liveness_probe(self)
  local path = self.bytes:match("^GET (/%l+)[ ?]", self.at)
  local is_probe = path == "/live" or path == "/health"
  return is_probe and self.server.has_built_in(path)
end

-- The next request, and whether another may follow; nil: the connection is over.
local function read_request(self, parser)
  local settings = self.server.settings
  if self.at <= #self.bytes then
    self:breathe()
  end
  local body_bytes -- since its last step; nil until the headers are whole
  while self.at <= #self.bytes or read_more(self, body_bytes ~= nil) do
    local refusal = self.server:move(self, "work")
    if refusal and not is_liveness_probe(self) then
      return self:refuse(503, refusal)
    end
    local outcome, found, at, keeps_alive = parser:feed(self.bytes, self.at)
    if outcome == "request" then
      self.at = at
      return found, keeps_alive
    elseif refusal then
      return self:refuse(503, refusal)
    elseif outcome == "refused" then
      local most = found == 413 and settings.max_body_bytes or (found == 414 or found == 431) and settings.max_header_bytes
      local option = found == 413 and "max_body_bytes" or "max_header_bytes"
      return self:refuse(found, most and ("%s; at most %d bytes are taken (%s)"):format(at, most, option) or at)
    elseif outcome == "head" and found.version == "1.1" and (found.headers.expect or ""):lower() == "100-continue" then
      self:enter("reading") -- The write may wait, and meanwhile the connection may have to make room.
      self:write("HTTP/1.1 100 Continue\r\n\r\n")
    end
    body_bytes = outcome == "head" and STEP or body_bytes and body_bytes + #self.bytes
    self.bytes, self.at = "", 1
    if self.state == "idle" or body_bytes and body_bytes >= STEP then
      body_bytes = body_bytes and 0
      self:enter("reading")
    end
  end
end

--- Answering ----------------------------------------------------------------------------------------------------------

---Run the script's code after the head has gone out. False if it raised, which is reported.
---@param f function
---@return boolean ok, any result
function Connection:protect(f, ...)
  local outcome, result = invoke.try(records.NONE, f, ...)
  if outcome == "raised" and not invoke.is_cancellation(result) then
    self.server:report(self.label, result)
  end
  return outcome ~= "raised", outcome == "returned" and result
end

---The status for an error, by its code.
Connection.STATUSES = STATUSES

-- Until the client has closed its end, or has sent too much.
local function read_ahead(self)
  repeat
    local bytes = self.stream:read()
    self.bytes, self.at = self.bytes:sub(self.at) .. (bytes or ""), 1
  until not bytes or #self.bytes > PIECE
end

---Call `f` when the client closes its end, until the returned task is canceled. What it sends meanwhile is kept for its next request.
---@param f function
---@return holt.Task
function Connection:watch_departure(f)
  self.watcher = core.go_quiet(function()
    if pcall(read_ahead, self) then -- a task that ends by its cancellation pays for a traceback, which costs more than a request
      f()
    end
  end)
  return self.watcher
end

---Whether the client has closed its end. Unlike `watch_departure`, this needs no task.
---@return boolean
function Connection:has_departed()
  local _, _, _, has_ended = self.stream:state()
  return has_ended
end

---What a route returns, with a function, to take the connection over.
Connection.TAKE_OVER = {}

---What a route returns, with JSON text and an optional integer as its ETag, for the status 200.
Connection.JSON_TEXT = {}

---@param err holt.Error|{ http_status?: integer }
---@return integer|nil status Nil if the error counts as raised.
local function status_of(err)
  if err.full_queue and err.http_status then -- A batch that can never fit has its own status.
    return err.http_status
  end
  return STATUSES[err.code]
end

---The error that the client gets for a returned one. The text of an error of holt may name addresses, secret paths and constraints
---of a database, so only the log gets it. The text of `schema` describes the client's own data.
---@param self holt.HttpConnection
---@param returned any
---@return any
local function for_visitor(self, returned)
  local err = errors.as_returned(returned) or returned
  local status = self.is_in_script and errors.is_own(err) and status_of(err)
  if not status or err.code == "schema" then
    return returned
  end
  local what = ("%s: the handler of %s"):format(self.server.node.name, self.label)
  if status >= 500 then
    invoke.log_failure(what, err)
  else
    core.log("debug", ("%s returned an error: %s"):format(what, errors.text(err)))
  end
  return errors.new(err.code, responses.REASONS[status], { full_queue = err.full_queue, http_status = status })
end

local function encode(status, body, headers)
  if status == Connection.JSON_TEXT then
    return 200, responses.json_head(body, headers), body
  elseif status == Connection.TAKE_OVER then
    return status, body
  elseif status == nil and body ~= nil then
    local err = errors.as_returned(body) or body
    status = errors.is(err) and status_of(err) or error(body, 0)
    body = select(2, responses.refusal(status, err.message))
    body.code, body.may_have_run = err.code, invoke.for_caller(err).may_have_run
  elseif status == nil or status == true then
    status, body, headers = 204, nil, nil
  elseif type(status) == "table" and invoke.response_failure(status) and status.read then -- Its body would be streamed with 200.
    status:close()
    error(invoke.response_failure(status) .. " first, as in: return response.status, response", 0)
  elseif type(status) == "table" or type(status) == "string" then
    if math.type(body) == "integer" and type(status) == "table" then -- not after a string: gsub returns a count
      error(("a handler must return the status first: return %d, body"):format(body), 0)
    end
    status, body, headers = 200, status, nil
  end
  return status, responses.encode(status, body, headers)
end

local function handle(self, request, path)
  local status, body, headers = self.server.answer(request, path, self)
  if status == nil and body ~= nil then
    body = for_visitor(self, body)
  end
  local refusal = status == Connection.TAKE_OVER and self.server:move(self, "waiting")
  if refusal then
    return encode(self.server:refusal(503, refusal, responses.RETRY_SOON))
  end
  return encode(status, body, headers)
end

local function after_failure(self, failure)
  local value = failure.value
  if errors.as_returned(value) and STATUSES[value.code] then
    return nil, for_visitor(self, value)
  elseif errors.is(value) and value.http_status then
    value = value.full_queue and for_visitor(self, value) or value -- The other refusals describe the request.
    return self.server:refusal(value.http_status, value.message, nil, value.code)
  elseif self.is_overdue then
    local text = ("the handler did not return within %g s (handler_timeout)"):format(self.server.settings.handler_timeout)
    self.server:report(self.label, { value = errors.new("timeout", text), traceback = failure.traceback })
    return self.server:refusal(504, text)
  elseif self.server.is_closed then
    return self.server:refusal(503, "the server is closing", nil, "unknown") -- The handler has begun.
  end
  self.server:report(self.label, failure)
  return self.server:refusal(500, "the handler raised an error; the log of the node has it")
end

local function send_pieces(self, body, length, is_chunked)
  while length ~= 0 do
    local piece, err = body:read()
    if piece == nil and (err or length) then
      error(err or "the body ended before its Content-Length", 0)
    elseif piece == nil then
      return not is_chunked or self:write(responses.chunk(""))
    elseif type(piece) ~= "string" then
      error("a body stream must return strings, and nil at its end; got " .. type(piece), 0)
    elseif length then
      piece = piece:sub(1, length)
      length = length - #piece
    end
    if not self:write(is_chunked and piece ~= "" and responses.chunk(piece) or piece) then
      return false
    end
    self:breathe()
  end
  return true
end

-- While a streamed body waits, only reading shows that the client has left.
local function watch(self)
  core.sleep(self.server.settings.handler_timeout)
  read_ahead(self)
  self:cancel_when_stuck(self, "burst")
end

-- Returns whether another request may follow.
local function send(self, request, keeps_alive, head, body, length)
  local is_whole, is_old, is_head = type(body) == "string", request.version == "1.0", request.method == "HEAD"
  keeps_alive = keeps_alive and (is_whole or length or not is_old)
  local ending = not keeps_alive and "Connection: close\r\n\r\n" or is_old and "Connection: keep-alive\r\n\r\n" or "\r\n"
  if is_whole then
    return self:write(head .. ending .. (is_head and "" or body)) and keeps_alive
  end
  local is_chunked, watcher = not length and not is_old, core.go(watch, self)
  local ok, is_sent = self:protect(function()
    return self:write((length and head or responses.open_ended(head, is_chunked)) .. ending)
      and (is_head or send_pieces(self, body, length, is_chunked))
  end)
  watcher:cancel()
  if not ok then
    self.stream:close(true)
  end
  if body.close then
    self:protect(body.close, body)
  end
  watcher:join()
  return ok and is_sent and keeps_alive
end

-- A WebSocket or a stream of events may stay open for days, so its span ends with the handshake.
local function note_answer(span, request, status, raised)
  local spans = require("holt.http.spans")
  if status == Connection.TAKE_OVER then
    spans.answered(span, request.headers["sec-websocket-key"] and 101 or 200)
    span:finish()
  else
    spans.answered(span, status, raised)
  end
end

local function answer(self, request, keeps_alive)
  local path, refused, why = requests.prepare(request, self.peer, self.server.has_keys_in)
  if not path then
    return self:refuse(refused, why)
  end
  self:enter("handling")
  local span <close> = trace.is_on and require("holt.http.spans").enter_request(self, request, path)
  local outcome, status, head, body, length = invoke.try(records.NONE, handle, self, request, path)
  pieces.finish()
  self.recheck = nil
  if self.watcher then -- a stream has one reader
    self.watcher:join()
    self.watcher = nil
  end
  local raised
  if outcome == "raised" then
    raised = status.value
    status, head, body = encode(after_failure(self, status))
  end
  if span then
    note_answer(span, request, status, raised)
  end
  if status == Connection.TAKE_OVER then
    local _ <close> = span and trace.within(nil)
    self:enter("streaming")
    head(self)
    return false
  end
  self.state = "sending"
  self.server:count(status)
  return send(self, request, keeps_alive and not self.server.is_closed and not self.is_overdue, head, body, length)
end

---Answer requests until the connection is over.
function Connection:serve()
  local server = self.server
  local parser <close> = server.wire.parser(server.settings.max_header_bytes, server.settings.max_body_bytes)
  repeat
    server:move(self, "idle")
    self:enter("idle")
    local request, keeps_alive = read_request(self, parser)
  until not (request and answer(self, request, keeps_alive)) or server.is_closed
  if not self.is_detached then
    self:write("") -- waits until the system has the last bytes
  end
end

---@param server holt.HttpServer
---@param stream holt.Stream
---@return holt.HttpConnection
function Connection.new(server, stream)
  stream:pace()
  return setmetatable({ server = server, stream = stream, peer = stream:peer(), bytes = "", at = 1, burst = 0, state = "idle",
    since = core.now(), since_request = 0 }, Connection)
end

return Connection
