--- Transactions: `node:txn(function(t) … end)` over several objects. The body reads one applied state and writes into a
-- draft; what it read becomes conditions, what it wrote operations of one entry. When a condition does not hold any
-- more, the body runs again, until the deadline.
--
-- The body runs behind a barrier, so a transaction that only reads needs no entry. An optimistic one leaves the barrier out, since the
-- conditions of its entry find a stale read; if it makes no entry, it runs again behind a barrier.
-- @module holt.objects.txn
local arguments = require("holt.util.arguments")
local backlog = require("holt.jobs.admin")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local jobs = require("holt.jobs.job")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local ranges = require("holt.objects.range")
local tables = require("holt.util.tables")

local M = {}

local IF = object.IF
local RULES = { timeout = { "seconds" }, fence = { "integer", min = 1 }, optimistic = { "boolean" } }
local SET_RULES = { map = { ttl = { "seconds" } }, record = {} }
local NACK_RULES = { delay = { "seconds" }, error = { "any" } }
local ACK_RULES = { result = { "any" } }
local RANGE_NAMES = { prefix = { "any" }, after = { "any" }, limit = { "any" } }
local UNSUPPORTED = { wrong_version = true, invalid = true } -- a client hears the latter
local WHOLE_SIZE = 256 -- entries, doubled with each run that was overtaken
local GONE = {}
local OBJECTS_MAX = core.constants.limit.command_objects

local READING = { get = true, entry = true, insert = true, remove = true, peek = true, pop = true, pairs = true, size = true }
local KEYED, QUEUE = lists.set(object.kinds_of("entries")), lists.set(object.kinds_of("items"))
local ANY = tables.merged(KEYED, QUEUE)
local COUNTER = { counter = true }

---@class holt.Txn
local Txn = {}
Txn.__index = Txn

local function check_open(self, method, level)
  if self.is_over then
    error(("t:%s: this transaction is over; its t lives only while the body runs"):format(method), level + 1)
  end
end

-- The option `initial` of a counter or queue takes effect first: the body runs again after that.
local function check_begun(self, handle, method)
  if handle.initial and handle.is_beginning and not self.awaited[handle] then
    self.unready = handle
    error(errors.new("again", ("t:%s: %s '%s' is not ready; the body runs again"):format(method, handle.kind, handle.name)), 0)
  end
end

-- The draft of one object: its place in the command, what was read of it, what is to be written.
local function draft_of(self, handle, method, kinds, level)
  level = level or 3
  check_open(self, method, level)
  if type(handle) ~= "table" or not handle.kind or not kinds[handle.kind] then
    local given = type(handle) == "table" and handle.kind or type(handle)
    error(("t:%s: expected %s, got %s"):format(method, object.a(table.concat(lists.keys(kinds), " or ")), object.a(given)), level)
  end
  if handle.node ~= self.node then
    local text = "t:%s: %s '%s' is a handle of node '%s', but this transaction belongs to '%s'"
    error(text:format(method, handle.kind, handle.name, handle.node.name, self.node.name), level)
  end
  local id = handle.kind .. "\0" .. handle.name
  local draft = self.drafts[id]
  if not draft then
    if not READING[method] then -- a read finds an object of another kind by itself
      self.node.backend.check(handle[1])
    end
    if #self.boxes == OBJECTS_MAX then
      error(("t:%s: a transaction takes at most %d objects; split it into several"):format(method, OBJECTS_MAX), level)
    end
    self.boxes[#self.boxes + 1] = handle[1]
    draft = { handle = handle, place = #self.boxes, values = {}, is_read = {} }
    if QUEUE[handle.kind] then
      check_begun(self, handle, method)
      draft.items, draft.first = nil, 1
    end
    self.drafts[id] = draft
  end
  return draft
end

local function box_for(draft, key)
  local views = draft.handle.views
  return views and views[key] or draft.handle[1]
end

local function condition(self, draft, type, key, revision)
  local list = self.conditions
  local n = #list
  list[n + 1], list[n + 2], list[n + 3], list[n + 4], list[n + 5] = draft.place, type, key, false, revision
end

local function operation(self, draft, name, key, value, expected)
  local list, op = self.ops, object.ops(draft.handle.kind)[name]
  local n = #list
  list[n + 1], list[n + 2], list[n + 3], list[n + 4], list[n + 5] = draft.place, op, key, value, expected or false
end

-- An operation on jobs, whose effect the draft does not show. Returns a table, which `fill(receipt, done, bytes)` fills at the commit.
local function job_operation(self, draft, name, value, args, fill)
  local receipt = {}
  draft.unseen = draft.unseen or {}
  draft.unseen[#self.ops + 1] = true
  operation(self, draft, name, false, value, args)
  self.fills[args] = fill and function(done, bytes)
    fill(receipt, done, bytes)
  end
  return receipt
end

local function fence_object(self, draft, fence)
  condition(self, draft, IF.fence, false, fence)
  operation(self, draft, "fence", false, false, { fence })
  self.fences[#self.conditions // 5] = fence
end

-- The whole object has been looked at: it must not change.
local function read_whole(self, draft)
  if not draft.is_whole then
    local size, revision = must(core.object_size(draft.handle[1]))
    draft.is_whole, draft.size = true, size
    condition(self, draft, IF.unchanged, false, revision)
  end
end

-- Revision and value of a stored entry. A client whose reads are overtaken again and again, since it reads other keys in each run,
-- takes them from a view of the whole object: the larger the object, the later.
local function stored(self, draft, key, key_bytes)
  local box = box_for(draft, key)
  if self.overtaken >= 2 and draft.stored == nil then
    draft.stored = must(core.object_size(box)) <= WHOLE_SIZE * 2 ^ self.overtaken and {}
    if draft.stored then
      local next_entry, _, _, view = must(core.object_pairs(object.view(draft.handle, codecs.raw, codecs.raw), true))
      self.views[#self.views + 1] = view
      for at, bytes, revision in next_entry do
        draft.stored[at] = { revision, bytes }
      end
    end
  end
  if not draft.stored then
    return core.object_item(box, key)
  elseif draft.stored[key_bytes] then
    local ok, value = core.object_decode(box, draft.stored[key_bytes][2])
    return ok and draft.stored[key_bytes][1], value
  end
end

-- What is under a key, the draft's own writes included; and the revision of a stored value.
local function look(self, draft, key, key_bytes)
  local value = draft.values[key_bytes]
  if value == GONE then
    return nil
  elseif value ~= nil then
    return value.value
  elseif draft.is_cleared then
    return nil
  end
  local revision, found = stored(self, draft, key, key_bytes)
  if not revision and found then
    error(found, 0)
  end
  if not draft.is_read[key_bytes] then
    draft.is_read[key_bytes] = true
    condition(self, draft, revision and IF.revision or IF.absent, key_bytes, revision or 0)
  end
  return found, revision
end

local function key_of(self, handle, method, key, kinds)
  local draft = draft_of(self, handle, method, kinds, 4)
  if key == nil or key ~= key then
    error(("t:%s: the key is %s"):format(method, key == nil and "nil" or "not a number (NaN)"), 3)
  end
  return draft, must(core.object_encode(handle[1], key, true))
end

local function ttl_of(handle, method, opts)
  return opts ~= nil and options.tolerate(method, opts, SET_RULES[handle.kind]).ttl or handle.ttl
end

local function put(self, draft, key, key_bytes, value, ttl)
  operation(self, draft, "set", key_bytes, must(core.object_encode(box_for(draft, key), value)))
  if ttl and ttl > 0 then
    operation(self, draft, "touch", key_bytes, false, { jobs.ms(ttl), 0 })
  end
  draft.values[key_bytes] = { key = key, value = value }
end

local function check_value(method, value)
  if value == nil then
    error(("t:%s: the value is nil; to store an empty value, pass holt.null"):format(method), 3)
  end
end

local function is_counter(handle)
  return type(handle) == "table" and handle.kind == "counter"
end

-- The draft of a counter has its `number` once it is read or set, and the `sum` of what is added to that.
local function counter_of(self, handle, method, given)
  local draft, number = draft_of(self, handle, method, COUNTER, 4), math.tointeger(given)
  if not number then
    error(("t:%s: expected a whole number, got %s"):format(method, tostring(given)), 3)
  end
  check_begun(self, handle, method)
  return draft, number
end

local function too_large(handle)
  return select(2, object.fail(handle, "too_large", "the sum does not fit into 64 bits"))
end

-- A sum that does not fit ends the transaction, as it does at the commit.
local function plus(self, draft, a, b)
  return (b < 0) == (a + b < a) and a + b or self:abort(too_large(draft.handle))
end

local function number_of(self, draft)
  if not draft.number then
    read_whole(self, draft)
    draft.number = must(core.object_number(draft.handle[1], core.constants.place.count))
  end
  return plus(self, draft, draft.number, draft.sum or 0)
end

---Add a whole number, by default 1, to a counter. That reads nothing, so it conflicts with nothing.
function Txn:add(handle, amount)
  local draft, number = counter_of(self, handle, "add", amount == nil and 1 or amount)
  if not draft.sum then
    draft.args = {}
    operation(self, draft, "add", false, false, draft.args)
  end
  draft.sum = plus(self, draft, draft.sum or 0, number)
  draft.args[1] = draft.sum
  if draft.number or self.version < 4 then -- older members cannot check that the sum fits
    number_of(self, draft)
  end
end

---The value under a key of a map, or of a field of a record; the number of a counter.
function Txn:get(handle, key)
  if is_counter(handle) then
    options.surplus("t:get", key)
    return number_of(self, (counter_of(self, handle, "get", 0)))
  end
  local draft, bytes = key_of(self, handle, "get", key, KEYED)
  return (look(self, draft, key, bytes))
end

---The entry under a key, or nil. An entry that this transaction has written has no revision yet.
function Txn:entry(handle, key)
  local draft, bytes = key_of(self, handle, "entry", key, KEYED)
  local value, revision = look(self, draft, key, bytes)
  return value ~= nil and { key = key, value = value, revision = revision } or nil
end

---Require that the stored entry has this revision, or with false that there is none. Else the transaction ends with `contended`.
function Txn:expect(handle, key, revision)
  local draft, bytes = key_of(self, handle, "expect", key, KEYED)
  if revision ~= false and (math.type(revision) ~= "integer" or revision < 0) then
    error(("t:expect: expected a revision, or false for no entry, got %s"):format(tostring(revision)), 2)
  end
  condition(self, draft, revision and IF.revision or IF.absent, bytes, revision or 0)
  self.expected[#self.conditions // 5] = { draft = draft, key = key, revision = revision or nil }
end

---Put a value there.
function Txn:set(handle, key, value, opts)
  if is_counter(handle) then
    local draft, number = counter_of(self, handle, "set", key)
    options.surplus("t:set", value or opts)
    if draft.sum then -- nothing may depend on the number that is replaced
      draft.args[1] = 0
    end
    draft.number, draft.sum = number, nil
    return operation(self, draft, "set", false, false, { number })
  end
  local draft, bytes = key_of(self, handle, "set", key, KEYED)
  check_value("set", value)
  put(self, draft, key, bytes, value, ttl_of(handle, "t:set", opts))
end

---Put it there if nothing is: true, or false and what is there.
function Txn:insert(handle, key, value, opts)
  local draft, bytes = key_of(self, handle, "insert", key, KEYED)
  check_value("insert", value)
  local ttl, found = ttl_of(handle, "t:insert", opts), look(self, draft, key, bytes)
  if found ~= nil then
    return false, found
  end
  put(self, draft, key, bytes, value, ttl)
  return true
end

---Take a key out: true and what was there, or false.
function Txn:remove(handle, key)
  local draft, bytes = key_of(self, handle, "remove", key, KEYED)
  local found = look(self, draft, key, bytes)
  if found == nil then
    return false
  end
  operation(self, draft, "remove", bytes, false)
  draft.values[bytes] = GONE
  return true, found
end

---Take a key out, if it is there. That reads nothing, so it conflicts with nothing.
function Txn:discard(handle, key)
  local draft, bytes = key_of(self, handle, "discard", key, KEYED)
  operation(self, draft, "remove", bytes, false)
  draft.values[bytes] = GONE
end

-- Insert a pushed item before those of a lower priority.
local function add_item(draft, item)
  local behind = math.min(draft.behind, #draft.items - draft.first + 1)
  table.insert(draft.items, #draft.items - behind + 1, item)
end

-- The items of a queue as the draft has them. `is_first_enough`: those after the first may be unread yet.
local function items_of(self, draft, is_first_enough)
  if not draft.items then
    read_whole(self, draft)
    local next_item, _, _, view = must(core.object_pairs(draft.handle[1], true))
    draft.next_item, self.views[#self.views + 1] = next_item, view
    draft.items, draft.behind = {}, 0 -- items of a lower priority, which come after pushed ones
  end
  local items = draft.items
  while draft.next_item and (not is_first_enough or draft.pushed or items[draft.first] == nil) do
    local place, item = draft.next_item()
    if place then
      items[#items + 1] = item
      draft.behind = draft.behind + (core.priority_of_key(place) < 0 and 1 or 0)
    else
      for _, pushed in ipairs(draft.pushed or {}) do
        add_item(draft, pushed)
      end
      draft.next_item, draft.pushed = nil, nil
    end
  end
  return items
end

---Append items to a queue.
function Txn:push(handle, ...)
  local draft = draft_of(self, handle, "push", QUEUE)
  for i = 1, select("#", ...) do
    local item = select(i, ...)
    check_value("push", item)
    operation(self, draft, "push", false, must(core.object_encode(handle[1], item)))
    if draft.items and not draft.next_item then
      add_item(draft, item)
    else
      draft.pushed = draft.pushed or {}
      table.insert(draft.pushed, item)
    end
  end
end

---Put a job into a queue, with the options of `queue:put` except those of a write. Workers get it after the transaction commits;
---`peek`, `pop` and `pairs` of this transaction do not see it. Returns a table that has `id`, `number` and `is_duplicate` after the commit.
function Txn:put(handle, item, opts)
  local draft = draft_of(self, handle, "put", QUEUE)
  check_value("put", item)
  local args = require("holt.jobs.put").put_args(handle, "t:put", item, opts, 1, self.version < 3)
  if opts and object.write_options(opts) then
    options.warn("t:put: the options 'timeout' and 'fence' are ignored here; give them to node:txn")
  end
  local given = table.move(args.texts, 1, #args.texts, #args.numbers + 1, args.numbers)
  self.wanted = math.max(self.wanted, args.op == "put_at" and 3 or 0)
  if args.reply then
    draft_of(self, args.reply, "put", QUEUE)
  end
  local result = job_operation(self, draft, args.op, must(core.object_encode(handle[1], item)), given, function(receipt, done, bytes)
    local number, alias = core.result_of(object.ops("queue").put, bytes)
    receipt.number, receipt.is_duplicate = number, not done
    receipt.id = args.texts[2] ~= "" and args.texts[2] or alias or tostring(receipt.number)
  end)
  if args.reply then
    job_operation(self, draft, "reply_to", false, args.also[2])
  end
  return result
end

-- The draft of the queue `name`, which has dead letters of the handle's queue.
local function letters_draft(self, handle, name, method)
  return draft_of(self, { object.beside(handle, name), kind = "queue", name = name, node = self.node }, method, QUEUE, 4)
end

-- Remove a job or its dead letter, or end its delay. Each returns a table that has `is_done` after the commit.
for _, method in ipairs({ "cancel", "promote" }) do
  Txn[method] = function(self, handle, id)
    local draft = draft_of(self, handle, method, QUEUE)
    backlog.check_id("t:" .. method, id)
    local letter, holder
    if method == "cancel" then
      letter, holder = backlog.locate(self.node, handle.name, id)
    end
    local origin = draft
    if letter and holder then
      draft, id = letters_draft(self, handle, holder, method), letter.number
      read_whole(self, draft)
    end
    local receipt = job_operation(self, draft, method, false, { backlog.address(id) }, function(receipt, done)
      receipt.is_done = done
    end)
    if letter and holder then
      operation(self, origin, "remember", false, false, { 0, 0, require("holt.jobs.lookup").given_id(letter) or "" })
    end
    return receipt
  end
end

-- Require that the lease of a job holds; returns the draft of its queue. `how`: what the commit does to the lease.
local function lease_of(self, method, job, how)
  if not jobs.is_job(job) then
    error(("t:%s: expected a job of queue:reserve or queue:work, got %s"):format(method, type(job)), 3)
  end
  local draft = draft_of(self, job.queue, method, QUEUE, 4)
  condition(self, draft, IF.leased, core.lease_key(job.number), job.fence)
  self[how == "extend" and "extended" or "acks"][#self.conditions // 5] = job
  self.is_nacked[job] = how == "nack" or self.is_nacked[job]
  return draft
end

---Acknowledge a job together with the writes of this transaction. If its lease is lost, the transaction does nothing.
function Txn:ack(job, opts)
  local draft, result = lease_of(self, "ack", job, "ack"), options.check("t:ack", opts, ACK_RULES).result
  if self.version < 4 then -- no queue keeps results
    result = nil
  end
  local name, value, args = jobs.ack_op(job, result)
  self.wanted = math.max(self.wanted, name == "finish" and 4 or 0)
  job_operation(self, draft, name, value, args)
end

---The same for `job:nack`.
function Txn:nack(job, opts)
  opts = options.check("t:nack", opts, NACK_RULES)
  job_operation(self, lease_of(self, "nack", job, "nack"), "nack", false, lists.joined(jobs.nack_args(job, opts)))
end

---The same for `job:snooze`.
function Txn:snooze(job, time)
  local draft = lease_of(self, "snooze", job, "nack")
  local name, numbers, texts = jobs.snooze_op(job, "t:snooze", time, self.version)
  self.wanted = math.max(self.wanted, jobs.SNOOZE_VERSIONS[name] or 0)
  job_operation(self, draft, name, false, lists.joined(numbers, texts))
end

---The same for `job:fail`.
function Txn:fail(job, why)
  local draft = lease_of(self, "fail", job, "nack")
  letters_draft(self, job.queue, jobs.letters_of(job.queue), "fail")
  job_operation(self, draft, "fail", false, lists.joined(jobs.fail_args(job, why)))
end

---The same for `job:extend`.
function Txn:extend(job, seconds)
  if seconds ~= nil and (type(seconds) ~= "number" or seconds ~= seconds or seconds <= 0) then
    error("t:extend: expected a number of seconds above 0, got " .. tostring(seconds), 2)
  end
  local draft = lease_of(self, "extend", job, "extend")
  local ends = core.now() + (seconds or job.visibility)
  job.ends = math.min(job.ends, ends) -- a shorter time may count though its answer is lost
  job_operation(self, draft, "extend", false, { job.number, job.fence, jobs.ms(seconds or job.visibility) }, function(_, done)
    job.ends = done and ends or job.ends
  end)
end

---Require that the lease of a job holds, and forget the job's failed attempts.
---@param job holt.Job
function Txn:progress(job)
  local draft = lease_of(self, "progress", job, "extend")
  if job.attempts ~= 1 or job.error then
    job_operation(self, draft, "progress", false, { job.number, job.fence }, function(_, done)
      if done then
        job.attempts, job.error, job.traceback = 1, nil, nil
      end
    end)
  end
end

---Guard one object with a fence, as the option `fence` guards all that are written.
function Txn:fence(handle, fence)
  if math.type(fence) ~= "integer" or fence < 1 then
    error("t:fence: expected the fence of a lock or a job, got " .. tostring(fence), 2)
  end
  fence_object(self, is_counter(handle) and counter_of(self, handle, "fence", 0) or draft_of(self, handle, "fence", ANY), fence)
end

---The first item of a queue, which stays; nil when it is empty.
function Txn:peek(handle)
  local draft = draft_of(self, handle, "peek", QUEUE)
  return items_of(self, draft, true)[draft.first]
end

---Take the first item of a queue; nil when it is empty.
function Txn:pop(handle)
  local draft = draft_of(self, handle, "pop", QUEUE)
  local item = items_of(self, draft, true)[draft.first]
  if item ~= nil then
    draft.first = draft.first + 1
    operation(self, draft, "pop", false, false)
    draft.last_pop = #self.ops - 4
  end
  return item
end

-- Keys and values of a map or record as the draft has them, in order of their bytes. Stored ones outside of `range` may be absent.
local function entries_of(self, draft, range)
  read_whole(self, draft)
  local handle, list, seen = draft.handle, {}, {}
  if not draft.is_cleared then
    local is_unwritten = next(draft.values) == nil
    local limit = is_unwritten and handle.spec.key ~= codecs.msgpack and range.limit or nil -- such keys are stored in their order
    local next_entry, _, _, view = must(core.object_pairs(handle.watched, true, range.prefix, range.after, limit))
    local _ <close> = view
    for bytes, value in next_entry do
      local _, key = core.object_decode(handle[1], bytes, true)
      local written = draft.values[bytes]
      seen[bytes] = true
      if written == nil and handle.views then -- each field has its codec
        list[#list + 1] = { bytes, key, object.decoded(box_for(draft, key), value) }
      elseif written == nil then
        list[#list + 1] = { bytes, key, value }
      elseif written ~= GONE then
        list[#list + 1] = { bytes, key, written.value }
      end
    end
  end
  for bytes, written in pairs(draft.values) do
    if written ~= GONE and not seen[bytes] then
      list[#list + 1] = { bytes, written.key, written.value }
    end
  end
  return tables.sort_by(list, 1)
end

---For each key and value of a map or record, or place and item of a queue.
function Txn:pairs(handle, opts)
  local draft = draft_of(self, handle, "pairs", ANY)
  local i, given = 0, options.tolerate("t:pairs", opts, RANGE_NAMES)
  if QUEUE[handle.kind] then
    if next(given) and not handle.has_warned_of_range then
      handle.has_warned_of_range = true
      core.log("warn", ("t:pairs: queue '%s' ignores 'prefix', 'after' and 'limit'; leave the loop with break"):format(handle.name))
    end
    local items, first = items_of(self, draft), draft.first
    return function()
      i = i + 1
      if items[first + i - 1] ~= nil then
        return i, items[first + i - 1]
      end
    end
  end
  local range = next(given) and ranges.new(handle, "t:pairs", options.check("t:pairs", given, ranges.RULES))
  local list = entries_of(self, draft, range or {})
  if range then
    list = ranges.select(handle, range, list)
  end
  return function()
    i = i + 1
    if list[i] then
      return list[i][2], list[i][3]
    end
  end
end

---How many entries or items there are.
function Txn:size(handle)
  local draft = draft_of(self, handle, "size", ANY)
  if not (draft.items or draft.pushed or draft.is_cleared or next(draft.values)) then
    read_whole(self, draft)
    return draft.size
  elseif QUEUE[handle.kind] then
    return #items_of(self, draft) - draft.first + 1
  end
  return #entries_of(self, draft, {})
end

---Take everything out.
function Txn:clear(handle)
  local draft = draft_of(self, handle, "clear", ANY)
  operation(self, draft, "clear", false, false)
  draft.is_cleared, draft.values, draft.last_pop, draft.unseen = true, {}, nil, nil
  if QUEUE[handle.kind] then
    draft.items, draft.first, draft.pushed, draft.behind, draft.next_item = {}, 1, nil, 0, nil
  end
end

-- The workflow adds its reads and writes.
local function workflow_of(self, method, workflow)
  check_open(self, method, 3)
  if type(workflow) ~= "table" or workflow.kind ~= "workflow" then
    error(("t:%s: expected what node:workflow returns, got %s"):format(method, type(workflow)), options.script_level())
  end
  return workflow.internal
end

---The same as `workflow:start`.
function Txn:start(workflow, id, input, opts)
  return workflow_of(self, "start", workflow).start(workflow, self, id, input, opts)
end

---The same as `workflow:signal`.
function Txn:signal(workflow, id, name, value, opts)
  return workflow_of(self, "signal", workflow).signal(workflow, self, id, name, value, opts)
end

---End the transaction: nothing is written, and `node:txn` returns `nil, err`.
function Txn:abort(err)
  check_open(self, "abort", 2)
  if not err then
    error("t:abort: expected the error that node:txn is to return, such as 'sold out'", 2)
  end
  self.abortion = self.abortion or err
  error(err, 0)
end

options.count_arguments(Txn, "t")

-- Move the unseen operations of each queue behind its last pop, which would else take another item than the body got.
local function pop_first(self)
  local drafts = {}
  for _, draft in pairs(self.drafts) do
    drafts[draft.place] = draft.last_pop and draft.unseen and draft
  end
  if next(drafts) == nil then
    return
  end
  local ops, deferred = {}, {}
  for i = 1, #self.ops, 5 do
    local draft, list = drafts[self.ops[i]], ops
    if draft and draft.unseen[i] and i < draft.last_pop then
      deferred[draft] = deferred[draft] or {}
      list = deferred[draft]
    end
    table.move(self.ops, i, i + 4, #list + 1, list)
    if deferred[draft] and i == draft.last_pop then
      table.move(deferred[draft], 1, #deferred[draft], #ops + 1, ops)
    end
  end
  self.ops = ops
end

-- A sum that is added to an unread counter must fit, or nothing is done.
local function add_limits(self)
  for _, draft in pairs(self.drafts) do
    if draft.sum and not draft.number then
      condition(self, draft, IF.fits, false, draft.sum)
      self.limits[#self.conditions // 5], self.wanted = draft.handle, math.max(self.wanted, 4)
    end
  end
end

-- Add the fence to every object that is written.
local function add_fence(self, fence)
  local is_written = {}
  for i = 1, #self.ops, 5 do
    is_written[self.ops[i]] = true
  end
  for _, draft in pairs(self.drafts) do
    if fence and is_written[draft.place] then
      fence_object(self, draft, fence)
    end
  end
end

-- The transaction has not committed, as far as is known: a worker must not acknowledge its jobs as done.
local function failed(self, err)
  for _, job in pairs(self.acks) do
    job.txn_error = err
  end
  return nil, err
end

local function unexpected(expected)
  local handle, key = expected.draft.handle, tostring(expected.key)
  local text = expected.revision and ("does not have revision %d"):format(expected.revision) or "exists"
  return errors.new("contended", ("node:txn: %s '%s': the entry '%s' %s"):format(handle.kind, handle.name, key, text))
end

-- The error of an expectation that the present state does not meet.
local function unmet(expected)
  local revision, err = core.object_item(box_for(expected.draft, expected.key), expected.key)
  return not revision and err or revision ~= expected.revision and unexpected(expected)
end

-- The result for an answer of the cluster, also a late one. False: what the body read has changed.
local function conclude(self, ok, done, bytes, revision)
  if ok then
    self.revision = revision
    for i = 1, next(self.fills) and #self.ops // 5 or 0 do
      local fill = self.fills[self.ops[5 * i]]
      if fill then
        fill(done[i], bytes[i])
      end
    end
    for _, job in pairs(self.acks) do
      jobs.finished(job, true, self.is_nacked[job])
    end
    return true, table.unpack(self.results, 1, self.results.n)
  elseif ok == nil then
    local ask = done.outcome
    done.outcome = ask and function(err, seconds)
      return conclude(self, ask(err, seconds))
    end
    return failed(self, done)
  elseif self.acks[done] or self.extended[done] then
    local _, lost = jobs.finished(self.acks[done] or self.extended[done], false)
    if self.acks[done] then
      jobs.abandon(self.acks[done])
    end
    return failed(self, lost)
  elseif self.expected[done] then
    return failed(self, unexpected(self.expected[done]))
  elseif self.limits[done] then
    return failed(self, too_large(self.limits[done]))
  elseif self.fences[done] then
    return failed(self, errors.new("fenced", "node:txn: " .. object.FENCED:format(self.fences[done])))
  end
  return false, done
end

local function close_all(views)
  for _, view in ipairs(views) do
    local _ <close> = view
  end
end

-- Only the log can say that a lease holds.
local function needs_entry(t)
  return #t.ops > 0 or next(t.extended) ~= nil
end

-- Run the body once. Without writes there is no entry that would check its expectations, so they become reads.
local function draft_all(t, body)
  local _ <close> = defer(close_all, t.views)
  local has_returned, results = pcall(function()
    return table.pack(body(t))
  end)
  t.is_over = true
  local is_canceled = errors.is(results) and results.code == "canceled"
  t.needs_barrier = t.is_optimistic and not is_canceled and (not has_returned or t.abortion or not needs_entry(t))
  if t.abortion or t.unready or t.needs_barrier then
    return nil
  elseif not has_returned then
    error(results, 0)
  elseif not needs_entry(t) then
    for place = 1, #t.conditions // 5 do
      t.abortion = t.abortion or t.expected[place] and unmet(t.expected[place])
    end
  end
  return results
end

-- Send the draft as one entry, if it needs one. Returns as `conclude`.
local function commit(t, deadline, body, fence)
  local results = t.results
  if t.abortion then
    return failed(t, t.abortion)
  elseif not needs_entry(t) then
    return conclude(t, true)
  elseif #t.ops > 0 and results[1] == nil and results[2] ~= nil then
    local where = debug.getinfo(body, "S")
    options.warn("node:txn: the body returned nil and an error, and its writes are committed; call t:abort(err) to write nothing",
      ("%s:%d"):format(where.short_src, where.linedefined))
  end
  pop_first(t)
  add_limits(t)
  add_fence(t, fence)
  return conclude(t, object.submit(t.node, deadline, false, t.boxes, t.conditions, t.ops))
end

---Run `body(t)`: its reads and writes happen at one moment, or not at all. Returns true and what the body returned.
---@param node holt.Node
---@param body fun(t: holt.Txn): ...
---@param opts? { timeout?: number, fence?: integer, optimistic?: boolean }
function M.run(node, body, opts)
  arguments.expect("node:txn", body, "function")
  opts = options.check("node:txn", opts, RULES)
  local deadline = core.now() + (opts.timeout or core.patience(node.cluster_settings.request_timeout))
  local job = jobs.by_task[core.current() or false] or {} -- a body that is cut short cannot name the job that it would acknowledge
  local series, overtaken, version = { node = node, deadline = deadline }, 0, math.huge -- the version that the members may support
  local is_optimistic = opts.optimistic and core.cluster_has_state(node)
  local t, awaited, has_lost = { acks = {}, needs_barrier = not is_optimistic }, {}, false
  repeat
    local ok, err = true, nil
    if t.unready then
      awaited[t.unready], ok, err = true, t.unready:ready(math.max(0, deadline - core.now()))
    elseif t.needs_barrier then
      is_optimistic, ok, err = false, core.cluster_wait(node, "barrier", math.max(0, deadline - core.now()))
    end
    job.barrier_error = not ok and err or nil
    if not ok then
      return failed(t, err)
    elseif not node:is_open() then
      return errors.fail("closed", "node:txn: the node is closed")
    end
    t = setmetatable({ node = node, drafts = {}, boxes = {}, conditions = {}, ops = {}, acks = {}, expected = {}, fills = {}, limits = {},
      extended = {}, is_nacked = {}, fences = {}, views = {}, version = version, wanted = 0,
      awaited = awaited, overtaken = overtaken, is_optimistic = is_optimistic }, Txn)
    ok, err = node.backend.attempt(series, draft_all, t, body)
    t.results, job.barrier_error = ok and ok[1], err
    if err and err.code ~= "contended" and not (has_lost and err.code == "timeout") then
      return failed(t, err)
    elseif not (err or t.unready or t.needs_barrier) then
      local outcome = table.pack(commit(t, deadline, body, opts.fence))
      if outcome[1] == nil and not t.abortion and UNSUPPORTED[outcome[2].code] and t.wanted > 0 then
        version = t.wanted - 1 -- once more, with reads of counters, or delays in place of the times of day
      elseif outcome[1] ~= false then
        return table.unpack(outcome, 1, outcome.n)
      end
    end
    has_lost, overtaken = true, err and overtaken + 1 or 0
  until core.now() >= deadline
  local contended = errors.new("contended", "node:txn: others changed what it had read each time before the deadline")
  job.barrier_error = job.barrier_error and contended
  return failed(t, contended)
end

return M
