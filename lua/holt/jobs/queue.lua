--- Shared queues: `node:queue(name)`. What one member pops is gone for all.
-- @module holt.jobs.queue
local admin = require("holt.jobs.admin")
local cluster_status = require("holt.cluster.status")
local codecs = require("holt.objects.codecs")
local contents = require("holt.jobs.contents")
local core = require("holt.core")
local initial = require("holt.objects.initial")
local jobs = require("holt.jobs.job")
local lease_watch = require("holt.jobs.lease_watch")
local loop = require("holt.util.loop")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local owners = require("holt.jobs.owners")
local pop = require("holt.jobs.pop")
local put = require("holt.jobs.put")
local queue_options = require("holt.jobs.options")
local reserve = require("holt.jobs.reserve")
local results = require("holt.jobs.results")
local scope = require("holt.script.scope")
local spans = require("holt.jobs.spans")
local steering = require("holt.jobs.steering")
local values = require("holt.jobs.option_values")
local tables = require("holt.util.tables")
local trace = require("holt.trace")

local M = {}

local OP = object.ops("queue")
local write = core.object_write

local RULES = tables.merged(values.RULES, {
  codec = { "string|table" },
  initial = { "table" },
  request_timeout = { "seconds" },
  max_batch_bytes = { "integer", min = 1 },
  events_max = { "integer", min = 1 },
  stale = { "boolean" },
})
local EVENTS = { "add", "remove", "empty", "not_empty", "resync", "close" }

---@class holt.Queue: holt.Object
---@field package twin holt.Queue|false
---@field settings holt.QueueSettings
---@field policy table The options that hold for its jobs.
---@field has_dead? boolean Its dead letter queue exists, or it has none.
---@field doubts table<string, true> The warnings that this handle has logged.
---@field is_beginning boolean Its options or initial items are being stored.
---@field leases table<table, any> The jobs that this handle holds: see holt.jobs.reservations.
---@field job_waits holt.MemberWaits|holt.ClientWaits
---@field pop_waits holt.MemberWaits|holt.ClientWaits
---@field recall_after number Seconds for which a reserved job may wait behind Lua that computes.
---@field splits_pushes boolean It has the option `max_batch_bytes`.
---@field is_traced boolean Its puts and attempts have spans while tracing is on.
---@field taken integer How many reserves have got jobs.
---@field has_read_results? boolean A read of results has checked the permission and waited for the state. Later ones skip that.
---@field lease_watch? holt.Task|false
---@field failure_limit? holt.LogLimit
local Queue = object.class()

local after_initial = queue_options.after_initial

local function push_list(self, list)
  local timeout = after_initial(self, core.cap_timeout(self.timeout))
  return object.run(self, list, timeout, nil, false, not self.splits_pushes)
end

local function push_in_span(self, list, span)
  local _ <close> = span
  span:end_at_exit()
  return span:pass(push_list(self, list))
end

Queue.internal.check_push = put.check_push -- `t:push` calls it.

---Append items, all in one step unless the handle has `max_batch_bytes`.
function Queue:push(...)
  local count = select("#", ...)
  local span, context
  if trace.is_on and self.is_traced then
    span, context = spans.begin_put(self, count) -- The span is reported only if `push_in_span` ends it.
  end
  if count == 1 and not context then
    local item = ...
    object.check_value(self, "push", item, "item")
    local timeout = after_initial(self, core.cap_timeout(self.timeout))
    local ok, err = write(self[1], OP.push, timeout, nil, item)
    return ok, err
  end
  if count > 1 then
    put.check_push("queue:push", count, select(count - 1, ...))
  end
  local list = { ... }
  for i = 1, count do
    local item = list[i]
    object.check_value(self, "push", item, "item")
    list[i] = { op = OP.push, value = item }
  end
  for i = 1, context and count or 0 do
    list[i].context = context
  end
  if count == 0 then
    return true
  elseif span then
    return push_in_span(self, list, span)
  end
  return push_list(self, list)
end

local close = Queue.close

---Let go of this handle; who waits for an item gets `closed`.
function Queue:close()
  local is_closed = close(self)
  self.pop_waits:wake_all()
  self.job_waits:wake_all()
  queue_options.abandon(self)
  self.settings.closing:open()
  cluster_status.wake(self.node) -- A reserve may wait for the health of the member.
  scope.changed:wake_all() -- Workers may wait for those of the former run.
  results.dismiss(self)
  lease_watch.on_close(self)
  if self.twin then
    self.twin:close()
  end
  return is_closed
end

Queue.__close = Queue.close

---The first item, which stays.
function Queue:peek(opts)
  local revision, item = object.read(self, "peek", opts, core.object_peek, self[1])
  if not revision and item then
    return nil, item
  end
  return item
end

---For each place and item, from first to last, as they were when the loop began.
function Queue:pairs(opts)
  local next_item, err, _, view = object.opened(opts, object.read(self, "pairs", opts, core.object_pairs, self[1]))
  if not next_item then
    return nil, err
  end
  return loop.over(next_item, view)
end

local export = Queue.export

---It does not wait for the options of a new handle, and so adds them itself.
function Queue:export(opts)
  if not (self and self.is_beginning and self.settings.is_storing) then
    return export(self, opts)
  end
  local result, err = export(self, opts)
  if not result then
    return nil, err
  end
  queue_options.add_own(self, result)
  return result
end

Queue.internal.export_into = contents.export_jobs
Queue.internal.check_import = contents.check
Queue.internal.import_list = contents.import_jobs

function Queue.internal.changed(self, type, _, old, new, count, bytes, is_last)
  local events = self.events
  if type == "insert" then
    self.was_empty = self.was_empty or count == 1
    events:fire_encoded(bytes, "add", object.decoded, self[1], new)
  elseif type == "remove" then
    events:fire_encoded(bytes, "remove", object.decoded, self[1], old)
  end
  if (type == "remove" and count == 0) or type == "clear" then
    self.was_empty = false
    events:fire_bounded(0, "empty")
  end
  if is_last and self.was_empty and (type == "insert" or type == "arrived") then
    self.was_empty = false
    events:fire_bounded(0, "not_empty")
  end
  if type == "replaced" or type == "resync" then
    self.was_empty = false
    events:miss(type == "resync" and count or nil)
  end
end

local clear = Queue.clear

-- The queue also holds jobs that are leased, delayed or wait for their key, and the accepted ids.
local function has_nothing(self)
  local size, _, beside = core.object_size(self[1])
  return size == 0 and (beside == 0 or beside == (core.object_jobs(self[1]) or {}).lasting)
end

---Remove all items, also those that are leased, delayed or wait for their key, and forget the accepted ids;
---true also when it was empty.
function Queue:clear(opts)
  after_initial(self, object.timeout(self, "clear", opts))
  if (object.must_wait(self) or has_nothing(self)) and not object.fence(opts) then
    local timeout = object.timeout(self, "clear", opts)
    local ok, err = core.cluster_wait(self.node, "barrier", timeout)
    if not ok then
      return nil, err
    elseif has_nothing(self) then
      return true
    end
  end
  return clear(self, opts)
end

local destroy = Queue.destroy

---The next `node:queue` with this handle's options stores them anew.
function Queue:destroy(opts)
  local done, err = destroy(self, opts)
  self.settings.run = nil
  return done, err
end

Queue.internal.dead_letter_queue = steering.find_dead_letter_queue
Queue.internal.begin_reserve = reserve.begin_pending
Queue.internal.asked_for = queue_options.store
Queue.internal.at_exit = queue_options.abandon
Queue.internal.lease_holder = jobs -- For transactions: see holt.objects.txn.leases.

---A handle with the same codec for which only the stored options hold; until there are any, those of this handle.
---@param self holt.Queue
---@return holt.Queue
function Queue.internal.by_stored_options(self)
  if not self.twin and next(self.settings.own) then
    local given = {}
    for name, value in pairs(self.given) do
      given[name] = not values.RULES[name] and name ~= "initial" and value or nil
    end
    self.twin = M.new(self.node, self.name, given, 1, self.settings.own)
  end
  return self.twin or self
end

---Make an idle handle of a member equal to a new one.
---@param self holt.Queue
function Queue.internal.refresh(self)
  self.has_dead, self.others, self.doubts = nil, nil, {}
  if not queue_options.is_current(self) then
    queue_options.learn(self)
  end
end

Queue.pop = pop.pop

-- The methods for jobs.
Queue.put = put.put
Queue.reserve = reserve.reserve
Queue.reserve_many = reserve.reserve_many
Queue.attach = reserve.attach
Queue.work = reserve.work
Queue.pause = steering.pause
Queue.resume = steering.resume
Queue.retry = steering.retry
Queue.dead_letter_queue = steering.dead_letter_queue
queue_options.extend(Queue) -- options, configure
admin.extend(Queue) -- cancel, promote, get, jobs, page, counts, first_of, remembers
results.extend(Queue) -- result, results
object.finish(Queue, "queue", "kind", { put = true })

-- The owner of a queue learns of the jobs that an operator removes.
---@param self table
local function report_removals(self)
  for _, method in ipairs({ "clear", "cancel", "pop", "destroy" }) do
    rawset(self, method, function(...)
      return owners.after_removal(self.node, self.name, Queue[method](...))
    end)
  end
end

---`node:destroy` tells the owner of the queue.
---@param node holt.Node
---@param request holt.DestroyRequest
---@param remove holt.Removal
---@return any ok
---@return holt.Error? err
function M.destroy(node, request, remove)
  local ok, err = remove()
  owners.after_removal(node, request.name, ok ~= nil, err)
  return ok, err
end

---Get or create; returns at once.
function M.new(node, name, given, level, fallback)
  given = options.check("node:queue", given, RULES)
  local is_no_list = given.initial and tables.count(given.initial) ~= #given.initial
  local problem = is_no_list and "option 'initial' must be a list of items, without nil" or values.problem(name, given)
  if problem then
    error("node:queue: " .. problem, level)
  end
  local value = codecs.resolve("node:queue", "codec", given.codec, node.cluster_settings.codecs, level)
  local self = object.new(node, Queue, name, {
    kind = "queue",
    key = codecs.raw,
    value = value,
    events = EVENTS,
    options = given,
  })
  queue_options.begin(self, given, fallback)
  reserve.begin(self)
  self.splits_pushes = given.max_batch_bytes ~= nil
  self.doubts = {}
  self.twin, self.lease_watch = false, false
  self.pop_waits = node.backend.queue_waits(self)
  self.job_waits = node.backend.queue_waits(self, (fallback or self.settings.own).rate or 0)
  self.is_traced = not owners.of(name)
  if owners.of(name) then
    report_removals(self)
  end
  if given.initial and #given.initial > 0 then
    initial.items(self, given.initial, level)
  end
  return self
end

return M
