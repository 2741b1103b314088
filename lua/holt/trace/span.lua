--- A sampled span: what it records, and how it ends.
-- @module holt.trace.span
local core = require("holt.core")
local errors = require("holt.errors")

local M = {}

local LINKS_MAX = 128
local MESSAGE_BYTES_MAX = 1024

-- How holt names a database in front of its message. The libraries for Python and Node look for the same.
local DATABASE_LABELS = {
  "postgres %S-:%d+/",
  "postgres %S-/.-:%d+/", -- The directory of a Unix socket may have spaces.
  "connection to server .- failed: %S+: %w%w%w%w%w", -- With these words libpq passes on the refusal of a login.
  "redis %S+:%d+",
  "its store refused", -- This is the store of a remote map.
}

local contexts = core.trace_contexts
local open = setmetatable({}, { __mode = "k" }) ---@type table<holt.SampledSpan, integer> Those that an exit ends, with their order.
local open_count = 0
local has_ended_open = false

---@alias holt.SpanKind "server"|"client"|"producer"|"consumer"|"internal"

---What a sink gets.
---@class holt.SpanRecord
---@field context string
---@field parent? string The parent's context.
---@field name string
---@field kind holt.SpanKind
---@field attributes table<string, any>
---@field links string[] Contexts.
---@field dropped_links? integer
---@field start_ns integer Since 1970.
---@field end_ns? integer Set when it has ended.
---@field error? { type: string, message: string }

---@class holt.SampledSpan: holt.SpanRecord, holt.InnerSpan
---@field sinks fun(span: holt.SpanRecord)[]
---@field began_ns integer On the monotonic clock, so that setting the time of day changes no duration.
---@field is_over? boolean
---@field task? lightuserdata|true The task in which it is the current span.
---@field previous? string That task's context before.
local Span = { is_sampled = true }
Span.__index = Span

---@param key string
---@param value any
function Span:set(key, value)
  if not self.is_over then
    self.attributes[key] = value
  end
end

---@param name string
function Span:rename(name)
  self.name = name
end

---@param context string|nil
function Span:link(context)
  if context and #self.links < LINKS_MAX then
    table.insert(self.links, context)
  elseif context then
    self.dropped_links = (self.dropped_links or 0) + 1
  end
end

---A task, and `invoke.try`, wrap what is raised before it unwinds the stack.
---@param err any
---@return boolean
local function is_wrapped(err)
  return type(err) == "table" and rawget(err, "traceback") ~= nil and rawget(err, "value") ~= nil
end

---Only a text counts as the message. The other fields of an error may hold the user's data.
---@param err any
---@return string type
---@return string message
local function describe_error(err)
  if errors.is(err) then
    return err.code, err.message
  elseif is_wrapped(err) then
    return describe_error(err.value)
  elseif type(err) == "string" then
    return "script_error", err
  elseif type(err) == "table" and type(err.message) == "string" then
    return "script_error", err.message
  elseif type(err) == "table" and type(err.code) == "string" then
    return err.code, ""
  end
  return "script_error", ""
end

---A database's message may quote values. It is recognised in the text, because an error arrives here also wrapped, stored or cut.
---@param message string
---@return string
local function without_database_message(message)
  local kept = message
  for _, label in ipairs(DATABASE_LABELS) do
    local _, last = kept:find(label)
    kept = kept:sub(1, last)
  end
  if kept == message then
    return message
  end
  return kept .. "…" .. (message:match(".*( %(SQLSTATE [%u%d][%u%d][%u%d][%u%d][%u%d]%))") or "")
end

---Mark the span as failed. Its first failure stays.
---@param err any
function Span:fail(err)
  if self.error or self.is_over then
    return
  end
  local kind, message = describe_error(err)
  if #message > MESSAGE_BYTES_MAX then
    message = message:sub(1, MESSAGE_BYTES_MAX):gsub("[\xC2-\xF4][\x80-\xBF]*$", "") .. "…"
  end
  self.error = { type = kind, message = without_database_message(message) }
  self.attributes["error.type"] = kind
end

---Return the arguments. `nil, err` marks the span as failed.
---@param ... any
---@return any ...
function Span:pass(...)
  local first, err = ...
  if first == nil and err ~= nil then
    self:fail(err)
  end
  return ...
end

---Move the start into the past.
---@param seconds number
function Span:backdate(seconds)
  local ns = math.floor(math.max(0, seconds) * 1e9)
  self.start_ns, self.began_ns = self.start_ns - ns, self.began_ns - ns
end

---End the span without reporting it.
function Span:discard()
  self.is_over = true
end

function Span:finish()
  if self.is_over then
    return
  end
  self.is_over = true
  self.end_ns = self.start_ns + (core.trace_time() - self.began_ns)
  for _, sink in ipairs(self.sinks) do
    sink(self)
  end
end

---Have the span ended with the process, unless it is closed before.
function Span:end_at_exit()
  open_count = open_count + 1
  open[self] = open_count
end

---@param err any What was raised through the span, if anything.
function Span:__close(err)
  open[self] = nil
  if contexts[self.task] == self.context then -- It is not, if its coroutine has yielded.
    contexts[self.task] = self.previous
  end
  if err ~= nil then
    self:fail(err)
  end
  self:finish()
end

---The spans of one commit. They end when the list is closed, or with the process.
---@class holt.CommitSpans
---@field [integer] holt.SampledSpan
local CommitSpans = {}
CommitSpans.__index = CommitSpans

---@param is_reported boolean|nil
---@param err any
function CommitSpans:conclude(is_reported, err)
  for _, span in ipairs(self) do
    if is_reported then
      span:pass(nil, err)
    else
      span:discard()
    end
  end
end

---@param raised any
function CommitSpans:__close(raised)
  for _, span in ipairs(self) do
    span:__close(raised)
  end
end

---@param spans holt.InnerSpan[] They are sampled, and their commit is about to be sent.
---@return holt.CommitSpans
function M.of_commit(spans)
  for _, span in ipairs(spans) do
    span:end_at_exit()
  end
  return setmetatable(spans, CommitSpans)
end

---End the spans that `end_at_exit` has noted, the newest first.
---@param done_task? lightuserdata|true Its spans have succeeded. All others are canceled.
function M.end_open(done_task)
  has_ended_open = true
  local spans = {}
  for span in pairs(open) do
    table.insert(spans, span)
  end
  table.sort(spans, function(a, b) return open[a] > open[b] end)
  for _, span in ipairs(spans) do
    if not done_task or span.task ~= done_task then
      span:fail(errors.new("canceled", "the process has ended"))
    end
    span:finish()
  end
end

---The number of spans that an exit without `end_open` drops.
---@return integer
function M.count_abandoned()
  if has_ended_open then
    return 0
  end
  local count = 0
  for span in pairs(open) do
    if not span.is_over then
      count = count + 1
    end
  end
  return count
end

---@param sinks fun(span: holt.SpanRecord)[]
---@param context string
---@param parent string|nil
---@param name string
---@param kind holt.SpanKind
---@param attributes? table
---@return holt.SampledSpan
function M.new(sinks, context, parent, name, kind, attributes)
  local began_ns, start_ns = core.trace_time()
  local span = { sinks = sinks, context = context, parent = parent, name = name, kind = kind, attributes = attributes or {}, links = {},
    start_ns = start_ns, began_ns = began_ns, is_over = false }
  return setmetatable(span, Span)
end

return M
