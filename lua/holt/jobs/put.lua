--- Putting a job into a queue: `queue:put`, and the arguments of `t:put`.
-- @module holt.jobs.put
local clock = require("holt.cluster.clock")
local codecs = require("holt.objects.codecs")
local contents = require("holt.objects.contents")
local core = require("holt.core")
local jobs = require("holt.jobs.job")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local queue_options = require("holt.jobs.options")
local tenants = require("holt.jobs.tenants")

local M = {}

local OP = object.ops("queue")
local TEXT_MAX = core.constants.limit.job_text -- bytes of a key or an id
local NAME_MAX = 255 -- bytes of the name of a queue
local REPLY_CODECS = codecs.agreement(codecs.raw, codecs.msgpack)
local ms = jobs.ms

local PUT_RULES = {
  delay = { "seconds" },
  at = { "seconds" },
  priority = { "integer", min = -100, max = 100 },
  key = { "string" },
  id = { "string" },
  tenant = { "string" },
  reply = { "string|table" },
  remember = { "seconds" },
  timeout = { "seconds" },
  fence = { "integer" },
}

-- Warn of a time that is probably not what the script means, once for a handle.
local function doubt_time(queue, method, opts)
  local doubt = opts.delay and "option 'at' is ignored beside 'delay'; give one of them"
    or opts.at >= contents.AT_DOUBTFUL and "option 'at' is thousands of years ahead; give seconds since 1970, not milliseconds"
  if doubt and not queue.doubts[doubt] then
    queue.doubts[doubt] = true
    core.log("warn", ("%s: queue '%s': %s: %s"):format(queue.node.name, queue.name, method, doubt))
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

---The operation `put`, `put_at` or `put_for`, with its arguments. With `reply` the command names that queue, and `also` follows the put.
---@param queue holt.Queue
---@param method string For messages.
---@param level integer How many functions lie between this one and the script.
---@param has_old_members? boolean They know no times of day: `at` becomes a delay.
---@return table
function M.put_args(queue, method, item, opts, level, has_old_members)
  opts = options.check(method, opts, PUT_RULES)
  for _, name in ipairs({ "key", "id" }) do
    local text = opts[name]
    if text and (#text > TEXT_MAX or text == "" or text:find("\0", 1, true)) then
      error(("%s: option '%s' has 1 to %d bytes and no zero byte"):format(method, name, TEXT_MAX), level + 2)
    end
  end
  if opts.at then
    doubt_time(queue, method, opts)
  end
  local delay, is_timed = opts.delay or 0, false
  if opts.at and not opts.delay then
    delay = math.max(0, opts.at - clock.now(queue.node))
    local may_be_ahead = delay > 0 or clock.state(queue.node) == "unknown"
    is_timed = may_be_ahead and not has_old_members
  end
  local args = {
    op = is_timed and "put_at" or "put",
    value = item,
    numbers = { ms(is_timed and opts.at or delay), opts.priority or 0, queue_options.remember_ms(queue, opts.remember) },
    texts = { opts.key or "", opts.id or "" },
  }
  if opts.reply then
    args.reply = replies_of(queue, method, opts.reply)
    args.also = { OP.reply_to, { args.reply.name } }
  end
  return opts.tenant and tenants.put_args(method, args, opts.tenant) or args
end

local function numbered(self, done, bytes)
  self.has_put = true -- so all members support it
  return done, (core.result_of(OP.put, bytes))
end

---Put a job into the queue: true and its number; or false and the number of the earlier job with the same `id`.
function M.put(self, item, opts)
  if item == nil then
    object.check_value(self, "put", item, "item")
  elseif self.has_put and opts == nil and not self.closed then
    local done, found = core.object_apply(self[1], OP.put, core.patience(self.timeout), item, 0, 0, 0, "", "")
    if done then
      return true, (core.result_of(OP.put, found --[[@as string]]))
    end
    return object.applied(numbered, self, done, found)
  end
  local function shape(done, bytes)
    return numbered(self, done, bytes)
  end
  local args, write_options = M.put_args(self, "queue:put", item, opts, 1), opts and object.write_options(opts)
  if opts and opts.at and clock.state(self.node) == "unknown" then
    write_options = { timeout = clock.await(self.node, opts.timeout or core.patience(self.timeout)), fence = opts.fence }
    args = M.put_args(self, "queue:put", item, opts, 1)
  end
  if self.is_beginning then
    write_options = { timeout = queue_options.await(self, write_options and write_options.timeout), fence = opts and opts.fence }
  end
  local done, found = object.change(self, "put", OP[args.op], write_options, args, shape)
  if done == nil and found.code == "wrong_version" and args.op == "put_at" then
    return object.change(self, "put", OP.put, write_options, M.put_args(self, "queue:put", item, opts, 1, true), shape)
  end
  return done, found
end

return M
