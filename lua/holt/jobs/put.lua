--- Putting a job into a queue: `queue:put`, and the arguments of `t:put`.
-- @module holt.jobs.put
local clock = require("holt.cluster.clock")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local fields = require("holt.jobs.fields")
local jobs = require("holt.jobs.job")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local queue_options = require("holt.jobs.options")
local slips = require("holt.jobs.slips")
local spans = require("holt.jobs.spans")
local tables = require("holt.util.tables")
local tenants = require("holt.jobs.tenants")
local trace = require("holt.trace")

local M = {}

local OP = object.ops("queue")
local TEXT_MAX = core.constants.limit.job_text -- bytes of a key or an id
local NAME_MAX = 255 -- bytes of the name of a queue
local REPLY_CODECS = codecs.agreement(codecs.raw, codecs.msgpack)
local ms = jobs.ms

local PUT_RULES = tables.merged(fields.by_name(fields.with(fields.JOB, "is_option")), { timeout = { "seconds" }, fence = { "integer" } })
local WAITING_RULES = tables.merged(PUT_RULES, { wait = { "seconds" } }) -- Only `queue:put` can wait.
local UNTIL_ROOM = { wait = math.huge }

M.TXN_RULES = tables.merged(PUT_RULES, { entry = { "table" } })

---@type table<holt.Queue, true> A put has worked with these handles, so a later one need not wait for their options to be stored.
local has_put = setmetatable({}, { __mode = "k" })

---Raise for `at` beside `delay`.
---@param method string For the message.
---@param opts table
function M.check_start_time(method, opts)
  if opts.at and opts.delay then
    error(method .. ": give 'at' or 'delay', not both", options.script_level())
  end
end

local function check_expiry(queue, method, opts)
  local expires, expires_at = opts.expires, opts.expires_at
  if expires and expires_at then
    error(method .. ": give 'expires' or 'expires_at', not both", options.script_level())
  elseif expires and opts.delay and expires <= opts.delay then
    slips.warn_once(queue, method, "the job expires before its delay is over, because 'expires' counts from when the job is enqueued")
  end
end

-- The option `reply` as a handle; for a name, as much of a handle as a command needs.
---@param queue holt.Queue
---@param method string For messages.
---@param given string|table
---@return table
local function replies_of(queue, method, given)
  local node, name = queue.node, type(given) == "table" and given.kind == "queue" and given.name or given
  local problem = (type(name) ~= "string" or name == "" or #name > NAME_MAX or name:find("\0", 1, true))
      and ("is a queue, or a name of 1 to %d bytes without a zero byte"):format(NAME_MAX)
    or name == queue.name and "names the queue itself; replies need another queue"
    or name ~= given and given.node ~= node and "is a handle of another node; give the name of the queue"
    or name ~= given and given.agreement ~= REPLY_CODECS and "needs a queue with the codec 'msgpack', which is the default"
  if problem then
    error(("%s: option 'reply' %s"):format(method, problem), options.script_level())
  elseif type(given) == "table" then
    return given
  end
  local box = core.object_new(node, object.number("queue"), given, REPLY_CODECS, codecs.raw.core, codecs.msgpack.core, queue.timeout)
  return { box, kind = "queue", name = name, node = node }
end

---@param method string
---@param name string
---@param text string
local function check_text(method, name, text)
  if #text > TEXT_MAX or text == "" or text:find("\0", 1, true) then
    error(("%s: option '%s' has 1 to %d bytes and no zero byte when valid; this value is invalid"):format(method, name, TEXT_MAX),
      options.script_level())
  end
end

---@param item any
---@return boolean
local function looks_like_options(item)
  if type(item) ~= "table" or getmetatable(item) then
    return false
  end
  return WAITING_RULES[next(item)] ~= nil and not options.problems(item, WAITING_RULES)
end

---@param item any
---@param other table
---@return boolean
local function shares_key(item, other)
  if type(item) ~= "table" then
    return false
  end
  for key in pairs(other) do
    if rawget(item, key) ~= nil then
      return true
    end
  end
  return false
end

---Raise for a push that has the arguments of a put. In `push({ id = "a", note = "b" }, { id = "c" })` both are meant as items.
---A longer list may be any data, so options at its end only get a warning.
---@param method string For the message.
---@param count integer The number of items, at least 2.
---@param previous any The item before the last.
---@param last any
function M.check_push(method, count, previous, last)
  if not looks_like_options(last) or shares_key(previous, last) then
    return
  end
  if count == 2 then
    error(method .. ": the second argument looks like options, but push takes only items; to give options, use the method put; "
      .. "if it is an item, push it by a call of its own", options.script_level())
  elseif not looks_like_options(previous) then
    options.warn(method .. ": the last table looks like options, but is pushed as an item; to give options, use the method put")
  end
end

---Check the options of a put.
---@param queue holt.Queue
---@param method string For messages.
---@param opts any
---@param rules? table<string, holt.OptionRule>
---@return table|nil replies The queue of the option `reply`. The command must name it, and `reply_to` must follow the put.
function M.check(queue, method, opts, rules)
  options.check(method, opts, rules or PUT_RULES)
  if opts.key then
    check_text(method, "key", opts.key)
  end
  if opts.id then
    check_text(method, "id", opts.id)
  end
  if opts.at then
    M.check_start_time(method, opts)
  end
  slips.check(method, opts, queue)
  if opts.expires or opts.expires_at then
    check_expiry(queue, method, opts)
  end
  if opts.tenant then
    tenants.check(method, opts.tenant)
  end
  return opts.reply and replies_of(queue, method, opts.reply)
end

---@param queue holt.Queue
---@param opts table
---@return integer delay_ms
---@return integer? at_ms A time of day, in place of the delay.
local function start_of(queue, opts)
  if opts.delay then
    return ms(opts.delay)
  elseif not opts.at then
    return 0
  end
  local may_be_ahead = opts.at > clock.now(queue.node) or clock.state(queue.node) == "unknown"
  if may_be_ahead then
    return 0, ms(opts.at)
  end
  return 0
end

-- The time of day at which the job expires. It waits for the cluster's time, because the clock of this node may be wrong.
---@param queue holt.Queue
---@param opts table
---@return integer|nil
local function expiry_ms(queue, opts)
  if (opts.expires or opts.expires_at or math.huge) == math.huge then
    return nil
  end
  return math.max(1, ms(opts.expires_at or (must(clock.time(queue.node)) + opts.expires)))
end

---The operation for options that are checked.
---@param queue holt.Queue
---@param opts table
---@return integer op
---@return any ... Its numbers, then its texts.
function M.operation(queue, opts)
  local delay_ms, at_ms = start_of(queue, opts)
  local remember_ms = queue_options.remember_ms(queue, opts.remember)
  return core.put_operation(opts, delay_ms, at_ms, expiry_ms(queue, opts), remember_ms)
end

local function numbered(self, done, bytes)
  has_put[self] = true
  return done, (core.result_of(OP.put, bytes))
end

---@param self any
---@param item any Nil if there is `encoded`.
---@param encoded string|nil
---@param context string|nil
---@param replies table|nil
---@param timeout number|nil
---@param fence integer|nil
---@param op integer
---@return boolean|nil done
---@return any number_or_err
local function send(self, item, encoded, context, replies, timeout, fence, op, ...)
  local is_alone = not replies and not fence
  if is_alone and not self.closed then
    timeout = timeout or core.cap_timeout(self.timeout)
    local apply = encoded and core.object_apply_encoded or core.object_apply
    return object.applied(numbered, self, apply(self[1], op, timeout, encoded or item, context, ...))
  end
  local also = replies and { OP.reply_to, { replies.name } }
  local args = { value = item, encoded = encoded, context = context, numbers = { ... }, reply = replies, also = also }
  return object.change(self, "put", op, { timeout = timeout, fence = fence }, args, function(done, bytes)
    return numbered(self, done, bytes)
  end)
end

---@param err holt.Error
---@return boolean
local function waits_by_default(err)
  return err.full_queue ~= nil and require("holt.jobs.room").is_in_schedule()
end

---Try once to put a job whose options are checked.
---@param self any
---@param item any Nil if there is `encoded`.
---@param encoded string|nil
---@param opts table
---@param context string|nil
---@param replies table|nil
---@param timeout number|nil
---@return boolean|nil done
---@return any number_or_err
local function attempt(self, item, encoded, opts, context, replies, timeout)
  if (opts.at or opts.expires) and clock.state(self.node) == "unknown" then
    timeout = clock.await(self.node, timeout or core.cap_timeout(self.timeout))
    if opts.expires and clock.state(self.node) == "unknown" then
      local code = self.node:is_open() and "no_quorum" or "closed"
      return object.fail(self, code, "the option 'expires' needs the cluster's time, and this node has not reached its cluster")
    end
  end
  if self.is_beginning then
    timeout = queue_options.await(self, timeout)
  end
  return send(self, item, encoded, context, replies, timeout, opts.fence, M.operation(self, opts))
end

---@type holt.PutSender
local SENDER = {
  operation = M.operation,
  send = function(queue, put, timeout)
    return attempt(queue, nil, put.encoded, put.opts, put.context, put.opts.reply, timeout)
  end,
  can_share = function(queue, opts)
    if opts.reply or opts.fence then
      return false
    elseif queue.closed then
      return false
    end
    local needs_time = opts.at or opts.expires
    return not needs_time or clock.state(queue.node) ~= "unknown"
  end,
}

---The item and the options are copied now, because the script may change them while the put waits.
---@param self any
---@param item any
---@param opts table
---@param context string|nil
---@param replies table|nil
---@return boolean|nil done
---@return any number_or_err
local function put_when_room(self, item, opts, context, replies)
  local encoded, err = core.object_encode(self[1], item)
  if not encoded then
    return nil, err
  end
  local copy = tables.assign({}, opts)
  copy.reply = replies
  return require("holt.jobs.room").put(self, copy, encoded, context, SENDER)
end

---@param self any
---@param item any
---@param opts any
---@param context string|nil
---@return boolean|nil done
---@return any number_or_err
local function put_by_options(self, item, opts, context)
  if opts == nil then
    opts = {}
  end
  local replies = M.check(self, "queue:put", opts, WAITING_RULES)
  if opts.wait and not self.closed then
    return put_when_room(self, item, opts, context, replies)
  end
  local done, found = attempt(self, item, nil, opts, context, replies, opts.timeout)
  if done == nil and waits_by_default(found) then
    return put_by_options(self, item, tables.merged(opts, UNTIL_ROOM), context)
  end
  return done, found
end

local function put_in_span(self, item, opts, span)
  local _ <close> = span
  span:end_at_exit()
  local done, found = put_by_options(self, item, opts, span.context)
  spans.note_put(span, opts, done, found)
  return done, found
end

---Put a job into the queue: true and its number; or false and the number of the earlier job with the same `id`.
function M.put(self, item, opts, surplus)
  local is_queue = has_put[self] or type(self) == "table" and self.kind == "queue" -- This costs less than the checks of object.finish.
  if not is_queue then
    error("put is a method: call it with a colon, queue:put(…)", 2)
  elseif surplus then
    options.surplus("queue:put", surplus)
  end
  local span, context
  if item == nil then
    object.check_value(self, "put", item, "item")
  elseif trace.is_on and self.is_traced then
    span, context = spans.begin_put(self, 1)
    if span then
      return put_in_span(self, item, opts, span)
    end
  end
  if has_put[self] and opts == nil and not self.closed then
    local done, found = core.queue_put(self[1], OP.put, core.cap_timeout(self.timeout), item, context)
    if done then
      return true, found
    elseif done == nil and waits_by_default(found) then
      return put_by_options(self, item, UNTIL_ROOM, context)
    end
    return object.applied(numbered, self, done, found)
  end
  return put_by_options(self, item, opts, context)
end

return M
