--- Reads of a client that see one state: the body of a transaction, an export, a large `get_all`.
--
-- - A function runs in a *snapshot read*. It must not wait, but its reads do.
-- - All reads so far hold at the snapshot's revision. When a read finds something newer, the member checks the stamps of the earlier ones.
--   They hold: the snapshot moves to the member's revision. One does not: the read raises, and the function runs again.
-- - A read that was made already is not sent again. If the first reads are of entries, they are a lookup.
-- - The runs of one function are a *series*. A run begins with the reads of the run before, in one question, which nothing can overtake.
-- @module holt.backend.client.snapshot
local ask = require("holt.backend.client.ask")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local isolation = require("holt.objects.object.isolation")
local lists = require("holt.util.lists")
local targets = require("holt.backend.client.target")

local M = {}

local running = isolation.running
local encode = core.msgpack_encode

local FEW_STAMPS = 16 -- so many go with each question, which saves a round trip when the member needs them
local READS_MAX, QUESTION_BYTES = 4096, 1 << 20
local NONE, ENDED = {}, {}
local OPENS_VIEW = { object_pairs = true, object_view = true, queue_view = true }

---@class holt.Series
---@field node holt.Node
---@field deadline? number Without one, each question has the time-out of its object.
---@field needs_barrier? boolean The next question asks the member for a barrier.
---@field reads? string[] Of the last run.
---@field target? holt.Target Of one of them.

---@class holt.SnapshotRead
---@field node holt.Node
---@field series holt.Series
---@field at? integer
---@field era? integer That of `at`: see core.client_era.
---@field stamps string[]
---@field replies table<string, string> By read.
---@field views? table<integer, string> The views that it has asked for and no reader has taken: their reads, by id.
---@field body? function|false The body of a transaction, while it waits for a reply.
---@field txn? holt.TxnRun|false That transaction.
---@field has_met_turn? boolean It has read a key whose updates take turns.
---@field failure? holt.Error It has ended: `contended` if the function can run again.

---@type holt.SnapshotRead|nil
local current -- while its function runs, and not while that waits for a reply
local last_id = 0
local spare = setmetatable({}, { __mode = "v" }) ---@type { thread: thread|false } A new coroutine would have to grow its stack.

---@type table<thread, { name: string, seconds: number }>
local limits = setmetatable({}, { __mode = "k" })

---The option `timeout` of a read: the next question of this coroutine has that time, if it is about this object.
---@param name string
---@param seconds number
function M.limit(name, seconds)
  limits[coroutine.running()] = { name = name, seconds = seconds }
end

---@param target holt.Target
---@return number seconds
local function take_timeout(target)
  local thread = coroutine.running()
  local limit = limits[thread]
  if limit then
    limits[thread] = nil
    if limit.name == target.name then
      return limit.seconds
    end
  end
  return core.cap_timeout(target.timeout)
end

---@param node holt.Node
---@return holt.SnapshotRead|nil
local function snapshot_of(node)
  return current and current.node == node and current or nil
end

M.of, M.take_timeout = snapshot_of, take_timeout

---@param count integer
---@return integer first Of so many ids for views.
local function take_ids(count)
  last_id = last_id + count
  return last_id - count + 1
end

---@param snapshot holt.SnapshotRead
---@param err holt.Error
local function fail(snapshot, err)
  snapshot.failure = snapshot.failure or err
  error(snapshot.failure, 0)
end

---@param target holt.Target
---@return any ...
local function blamed(target, ...)
  local first, err = ...
  if first == nil and err ~= nil then
    return nil, targets.blame(target, err)
  end
  return ...
end

---@param snapshot holt.SnapshotRead
---@param has_returned boolean
---@return any ...
local function come_back(snapshot, has_returned, ...)
  core.forbid_waits(true)
  current = snapshot
  running.body = snapshot.body
  running.txn = snapshot.txn
  local first, err = ...
  if not has_returned then
    error(first, 0)
  elseif first ~= nil then
    snapshot.series.needs_barrier = nil
  elseif errors.is_transient(err, "closed") then
    fail(snapshot, err)
  end
  return ...
end

---@param target holt.Target
---@param timeout number
---@return any ...
local function call(target, timeout, ...)
  return blamed(target, ask.call(target.node, timeout, ...))
end

---@param target holt.Target
---@param timeout number
---@param question string
---@return string|nil reply
---@return holt.Error? err
local function ask_lookup(target, timeout, question)
  return blamed(target, core.client_ask(target.node, timeout, question, ask.take_barrier()))
end

---Suspend the snapshot read while `send(target, timeout, ...)` waits for its reply.
---@param snapshot holt.SnapshotRead
---@param target holt.Target
---@param send function
---@return any ...
local function await_reply(snapshot, target, send, ...)
  local series = snapshot.series
  local timeout = take_timeout(target)
  if snapshot.failure then
    error(snapshot.failure, 0)
  elseif series.deadline then
    timeout = math.max(0, series.deadline - core.now())
  end
  current = nil
  snapshot.body = running.body
  snapshot.txn = running.txn
  running.body = false
  running.txn = false
  core.forbid_waits(false)
  if series.needs_barrier then
    return come_back(snapshot, pcall(ask.read_fresh, nil, nil, send, target, timeout, ...))
  end
  return come_back(snapshot, pcall(send, target, timeout, ...))
end

---ask.call about a target, also inside a snapshot read.
---@param target holt.Target
---@param name string
---@return any ...
function M.ask(target, name, ...)
  local snapshot = snapshot_of(target.node)
  if snapshot then
    return await_reply(snapshot, target, call, name, ...)
  end
  return call(target, take_timeout(target), name, ...)
end

---Outside a snapshot read: ask a lookup, which sees one state by itself.
---@param target holt.Target
---@param question string
---@param is_one_question boolean Its read is one question also if the member declines, so both share one timeout.
---@param is_fresh? boolean It asks for a barrier, also outside of `ask.read_fresh`.
---@return string|nil reply Nil without an error: the member has declined, and the caller uses the general reads.
---@return holt.Error? err
function M.look_up(target, question, is_one_question, is_fresh)
  local is_limited = is_one_question or limits[coroutine.running()] ~= nil
  local timeout = take_timeout(target)
  local deadline = core.now() + timeout
  local reply, err = core.client_ask(target.node, timeout, question, ask.take_barrier() or is_fresh)
  if not reply then
    return blamed(target, nil, err)
  elseif core.lookup_is_answered(reply) then
    return reply
  elseif is_limited then
    M.limit(target.name, math.max(0, deadline - core.now()))
  end
  return nil
end

---The state of a snapshot read is not available any more. Outside of one, raise the error.
---@param node holt.Node
---@param err holt.Error
function M.lose(node, err)
  local snapshot = snapshot_of(node)
  if snapshot then
    fail(snapshot, errors.new("contended", err.message))
  end
  error(err, 0)
end

-- The member may have opened a view, although its reply has not arrived or was not used.
---@param node holt.Node
---@param id integer
local function close_view(node, id)
  ask.notify(node, "views.close", id)
end

---@param snapshot holt.SnapshotRead
---@param reads string[]
---@param first_id integer
local function note_views(snapshot, reads, first_id)
  for i, read in ipairs(reads) do
    local _, reader = core.msgpack_decode(read)
    if OPENS_VIEW[reader] then
      snapshot.views = snapshot.views or {}
      snapshot.views[first_id + i - 1] = read
    end
  end
end

-- The reader takes the view of the latest reply to this read.
---@param snapshot holt.SnapshotRead
---@param read string
local function take_view(snapshot, read)
  local latest = 0
  for id, opener in pairs(snapshot.views) do
    if opener == read then
      latest = math.max(latest, id)
    end
  end
  snapshot.views[latest], snapshot.replies[read] = nil, nil
end

---@param snapshot holt.SnapshotRead
---@param target holt.Target
---@param reads string[]
---@return integer|nil count So many of the first reads have their reply.
---@return holt.Error? err
local function fetch(snapshot, target, reads)
  if snapshot.stamps == NONE then
    snapshot.stamps, snapshot.replies = {}, {}
  end
  local id, earlier = take_ids(#reads), snapshot.stamps
  note_views(snapshot, reads, id)
  local at, replies, stamps = M.ask(target, "reads.all", id, reads, snapshot.at, #earlier <= FEW_STAMPS and earlier or nil)
  if at == "unsure" then
    at, replies, stamps = M.ask(target, "reads.all", id, reads, snapshot.at, earlier)
  end
  local era = core.client_era(snapshot.node)
  if not at then
    return nil, replies
  elseif at == "stale" or era ~= (snapshot.era or era) then
    fail(snapshot, errors.new("contended", ("%s: others changed what was read each time before the deadline"):format(target.subject)))
  end
  snapshot.at, snapshot.era = at, era
  for i, reply in ipairs(replies) do
    snapshot.replies[reads[i]], earlier[#earlier + 1] = reply, stamps[i] or nil
  end
  return #replies
end

---Inside a snapshot read: make these reads with as few questions as possible, for the readers that follow.
---@param target holt.Target
---@param reads string[]
---@return true|nil ok
---@return holt.Error? err
function M.prefetch(target, reads)
  local first = 1
  while first <= #reads do
    local last, bytes = first, #reads[first]
    while last < #reads and last - first + 1 < READS_MAX and bytes < QUESTION_BYTES do
      last, bytes = last + 1, bytes + #reads[last + 1]
    end
    local count, err = fetch(assert(snapshot_of(target.node)), target, table.move(reads, first, last, 1, {}))
    if not count then
      return nil, err
    end
    first = first + count
  end
  return true
end

---Begin a snapshot read with a lookup's reply. Its items become what holt.backend.server.reads would have sent for `reads`.
---@param snapshot holt.SnapshotRead
---@param target holt.Target
---@param keys string[]
---@param reads string[]
---@param reply string
local function take_items(snapshot, target, keys, reads, reply)
  local replies = {}
  local stamps = {}
  local at, position = string.unpack("<xi8", reply)
  for i, key in ipairs(keys) do
    local revision, value, turn_flag, expiry_flag
    revision, value, turn_flag, expiry_flag, position = string.unpack("<i8s4BB", reply, position)
    if revision == 0 then
      replies[reads[i]] = assert(encode(nil, nil, turn_flag ~= 0))
    else
      replies[reads[i]] = assert(encode(revision, value, turn_flag ~= 0, expiry_flag ~= 0))
    end
    stamps[i] = assert(encode(target.text, key, revision))
  end
  snapshot.at = at
  snapshot.era = core.client_era(snapshot.node)
  snapshot.replies = replies
  snapshot.stamps = stamps
end

---As `prefetch`, for the reads of entries. It omits those that were made already.
---@param box holt.Box
---@param keys string[] As bytes.
---@param reads string[] One for each key.
---@return true|nil ok
---@return holt.Error? err
function M.prefetch_items(box, keys, reads)
  local target = targets.of(box)
  local snapshot = assert(snapshot_of(target.node))
  local question = not snapshot.at and core.lookup_of_form(box, "items", keys) -- A lookup cannot check the stamps of earlier reads.
  if question then
    local reply, err = await_reply(snapshot, target, ask_lookup, question)
    if not reply then
      return nil, err
    elseif core.lookup_is_answered(reply) then
      take_items(snapshot, target, keys, reads, reply)
      return true
    end
  end
  return M.prefetch(target, lists.filter(reads, function(read) return not snapshot.replies[read] end))
end

---@param target holt.Target
---@param read string It opens a view.
---@return string|nil reply
---@return holt.Error? err
local function read_opening(target, read)
  local id = take_ids(1)
  local unless_answered <close> = defer(function() close_view(target.node, id) end)
  local reply, err = M.ask(target, "reads.one", id, read)
  if reply then
    unless_answered:dismiss()
  end
  return reply, err
end

---@param target holt.Target
---@param read string
---@param is_once? boolean It opens a view, so its reply serves one reader.
---@return string|nil reply
---@return holt.Error? err
function M.read(target, read, is_once)
  local snapshot = snapshot_of(target.node)
  if not snapshot and is_once then
    return read_opening(target, read)
  elseif not snapshot then
    return M.ask(target, "reads.one", take_ids(1), read)
  end
  local series = snapshot.series
  series.target, series.reads = target, series.reads or {}
  table.insert(series.reads, read)
  if not snapshot.replies[read] then
    local count, err = fetch(snapshot, target, { read })
    if not count then
      return nil, err
    end
  end
  local reply = snapshot.replies[read]
  if is_once then
    take_view(snapshot, read)
  end
  return reply
end

---@param series holt.Series
---@param f function
---@return any ...
local function run(series, f, ...)
  if series.target then
    M.prefetch(series.target, series.reads) -- `f` meets the error of a read itself
    series.reads = {}
  end
  return f(...)
end

local serve

---@return any ...
local function answer(...)
  return serve(coroutine.yield(ENDED, ...))
end

-- The coroutine of snapshot reads. Each resume is one call of `run`, after which it yields ENDED and the results of `pcall`.
---@return any ...
function serve(...)
  return answer(pcall(run, ...))
end

---@param snapshot holt.SnapshotRead
---@param outer holt.SnapshotRead|nil
---@param thread thread
---@param is_resumed boolean This and the rest are the results of `coroutine.resume`.
---@param mark any
---@param has_returned? boolean
---@return table|nil results
---@return holt.Error? err
local function conclude(snapshot, outer, thread, is_resumed, mark, has_returned, ...)
  if mark == ENDED then
    spare.thread, limits[thread] = thread, nil
  else
    coroutine.close(thread)
    running.body = false
    running.txn = false
  end
  core.forbid_waits(false)
  current = outer
  for id in pairs(snapshot.views or NONE) do
    close_view(snapshot.node, id)
  end
  local raised = ...
  if not is_resumed then
    error(mark, 0)
  elseif mark ~= ENDED then
    error("attempt to yield from the body of a txn; call coroutine.yield before or after node:txn, not in its function", 0)
  elseif not has_returned and (not snapshot.failure or errors.has_code(raised, "canceled")) then
    error(raised, 0)
  elseif snapshot.failure then
    return nil, snapshot.failure
  end
  return table.pack(...)
end

---Run `f(...)` once, in a new snapshot read. What it raises goes to the caller, unless the snapshot has failed.
---@param series holt.Series
---@param f function
---@return table|nil results As from table.pack.
---@return holt.Error? err
function M.attempt(series, f, ...)
  local snapshot, outer = { node = series.node, series = series, stamps = NONE, replies = NONE }, current
  local thread = spare.thread or coroutine.create(serve)
  spare.thread = false
  current = snapshot
  core.forbid_waits(true)
  return conclude(snapshot, outer, thread, coroutine.resume(thread, series, f, ...))
end

---Run `f(...)` until its reads have seen one state. Inside a snapshot read it is a part of that.
---@param target holt.Target
---@param f function
---@return any ... What `f` returns; or nil, err.
function M.run(target, f, ...)
  if snapshot_of(target.node) then
    return f(...)
  elseif ask.take_barrier() then -- The questions come from the coroutine of the snapshot read.
    return M.run(target, ask.read_fresh, nil, nil, f, ...)
  end
  local is_limited = limits[coroutine.running()] ~= nil
  local deadline = core.now() + take_timeout(target)
  while true do
    local results, err = M.attempt({ node = target.node, deadline = is_limited and deadline or nil }, f, ...)
    if results then
      return table.unpack(results, 1, results.n)
    elseif assert(err).code ~= "contended" or core.now() >= deadline then
      return nil, err
    end
  end
end

return M
