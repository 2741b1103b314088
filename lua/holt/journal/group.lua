--- Journal handlers with a group. Each member takes turns:
--
-- - It waits for the lock of the group, loads the place, and finds the first new entry in its own journal.
-- - It handles entries, and saves the place under the lock's fence. It handles nothing while a save is due.
-- - No entry comes for a while: it saves, releases the lock, and waits for an entry. So an idle group writes nothing to the cluster.
--   Every member that gets an entry asks for a turn, so the entry is handled whichever member dies.
-- - The handler is taken away: it finishes its entry, saves, and releases the lock.
--
-- Failures:
--
-- - The lock is lost: the entry under way is canceled, and the member waits for its next turn.
-- - A save fails: it is repeated while the lock is held.
-- - Its journal cannot write, so new entries reach only the others: it handles what it has, and leaves the lock to them.
-- - It is a client whose member does not hold the journal: the same, and its next turn needs a holder or an entry of its own.
-- - The group has missed entries: a member that holds them requests a turn, and turns then end even while entries keep coming.
-- - An author has forked: each turn reads the whole journal, so the member keeps the lock while it is idle.
-- - Its Lua does not return: the lock is not renewed. If it does return, later turns allow twice that time, so a long entry gets done.
-- - The member dies: its lease ends, and the successor repeats the entries since the last save.
-- @module holt.journal.group
local acks = require("holt.journal.acks")
local arguments = require("holt.util.arguments")
local batches = require("holt.journal.batches")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local feeds = require("holt.journal.feeds")
local group_retention = require("holt.journal.group_retention")
local locks = require("holt.objects.lock")
local must = require("holt.util.must")
local places = require("holt.journal.place")
local reader = require("holt.journal.reader")
local settings = require("holt.journal.settings")
local stalls = require("holt.journal.stalls")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local LOCK = { ttl = 5, wait = 60, cancel = true, try = true }
local SAVE_ENTRIES, SAVE_AFTER = 100, 0.1 -- a save is due after so many entries, or so many seconds after the first of them
local SAVE_ACKED_AFTER = 1 -- The same if `t:ack` has recorded them. A batch then counts as one entry.
local PASS_AFTER = 5 -- seconds until the place also covers the entries that the handler does not want
local PASS_REST = 10 -- That step looks at each author with a backlog, so the next one waits this many times its duration.
local WINDOW = 4096 -- positions that are read before other tasks run
local AGAIN = 0.25 -- seconds after a failure
local LOOK, REST = 1, 5 -- seconds between two checks that the journal can write; between the turns of a member whose journal cannot
local ALONE = 2 -- seconds that a client may lack a linked holder, as in a move
local IDLE_AFTER = 2 -- seconds without an entry until a turn ends
local SHORT_TURN = 10 -- Seconds until a turn ends if another member requests one.
local REQUEST_EVERY, REQUEST_TTL = 3, 8 -- Seconds between two requests for a turn, and until one expires.
local PATIENCE = 8 -- Seconds that Lua may compute before the lock is left to expire.
local GROUP_MAX, ID_MAX = 255, 200 -- bytes

---What this module uses of a handler.
---@class holt.GroupHandler
---@field log holt.Log
---@field what string
---@field group string
---@field filter string
---@field key? string
---@field from any Where a new group begins.
---@field is_once boolean
---@field is_off? boolean
---@field is_waiting? boolean Taking it away cancels its task.
---@field lock? holt.Lock During a turn.
---@field batch? integer
---@field entry? holt.Entry Under way; of a batch, the first.
---@field entries? holt.Entry[] The batch that is under way.
---@field member? holt.GroupMember
---@field lacks_run? boolean In this call of the handler, a signal has not found its run.
---@field signals_wait? boolean In this call, such a signal is stored for its run.

---One member's part in a group.
---@class holt.GroupMember
---@field handler holt.GroupHandler
---@field id string Names the lock and the place.
---@field place holt.Place
---@field handle fun(log: holt.Log, handler: holt.GroupHandler, entry: holt.Entry): boolean
---@field report fun(log: holt.Log, err: holt.Error)
---@field position integer All entries before it are dealt with.
---@field passed integer The place covers all entries before this position.
---@field unsaved integer Entries since the last save.
---@field patience number See PATIENCE.
---@field save_at number
---@field pass_at number
---@field is_stuck? boolean Its last turn has ended because its journal could not write.
---@field idle_in? string The cluster's history, if the last turn has ended with all entries before `position` handled and saved.
---@field alone_since? number A client: its member has served it since then, and no holder of the journal was linked.
---@field has_warned? boolean Of that.
---@field problem? string The code of the failure that was reported last.
---@field items? holt.GroupItem[] What the handler is working on.
---@field history? string The cluster's history that `position` belongs to.
---@field name string This field and the following ones are for the workflows that the group feeds: see holt.journal.feeds.
---@field fed table<string, true> The workflows in the group's record.
---@field answerers table<string, holt.Task> By workflow.
---@field changed holt.WaitQueue It is woken when `position` may have moved.

---Raises misuse of the option `group`.
---@param log holt.Log
---@param given { group: string, cursor?: string }
---@param what string
function M.check(log, given, what)
  if not log.node.cluster_settings.has_cluster then
    arguments.refuse(what, "option 'group' needs a cluster: holt.node { cluster = { … } }; on a single node use option 'cursor'")
  elseif given.cursor then
    arguments.refuse(what, "give option 'group' or option 'cursor', not both: a group keeps its offset in the cluster")
  elseif settings.current(log).fetch == false then
    arguments.refuse(what, "option 'group' needs all entries, and with fetch = false this node has only its own; use option 'cursor'")
  elseif given.group == "" or #given.group > GROUP_MAX then
    arguments.refuse(what, "the name of a group must have 1 to %d bytes", GROUP_MAX)
  end
end

---Whether another member may have begun its turn.
---@param handler holt.GroupHandler
---@return boolean
function M.is_lost(handler)
  return handler.lock ~= nil and not handler.lock:is_held()
end

-- "JOURNAL/GROUP/MESSAGE", and "/KEY" if it has one; the digest of that if it is too long for a lock.
---@param handler holt.GroupHandler
---@return string
function M.id_of(handler)
  local parts = { handler.log.name, handler.group, handler.filter, handler.key }
  for i, part in ipairs(parts) do
    parts[i] = part:gsub("[%%/#%c]", function(char)
      return ("%%%02X"):format(char:byte())
    end)
  end
  local id = table.concat(parts, "/")
  return #id <= ID_MAX and id or core.to_hex(core.digest("sha256", id))
end

-- Whether an election, a lost lock or a stop explains a failure.
---@param err holt.Error
---@return boolean
local function will_pass(err)
  return errors.is_transient(err, "canceled", "closed", "fenced")
end

-- Report a failure that will not pass by itself, once in a row.
---@param self holt.GroupMember
---@param raised any
local function complain(self, raised)
  local err = errors.is(raised) and raised or errors.new("script_error", tostring(raised))
  if not will_pass(err) and err.code ~= self.problem then
    self.problem = err.code
    self.report(self.handler.log, errors.new(err.code, ("group '%s' waits: %s"):format(self.handler.group, err.message), { cause = err }))
  end
end

---@param self holt.GroupMember
---@param lock holt.Lock
local function save(self, lock)
  while lock:is_held() do
    local ok, err = self.place:save({ fence = lock.fence, timeout = math.max(lock.ends - core.now(), AGAIN) })
    if ok then
      self.unsaved, self.save_at, self.problem = 0, math.huge, nil
      group_retention.move(self, self.passed)
      return
    elseif err and (err.code == "fenced" or err.code == "closed") then
      error(err, 0)
    end
    complain(self, err)
    if self.handler.is_off and err and not will_pass(err) then
      return
    end
    core.sleep(AGAIN)
  end
end

-- Save what is due. True: `position` has moved back.
---@param self holt.GroupMember
---@param lock holt.Lock
---@return boolean
local function save_due(self, lock)
  local now, has_new_fork = core.now(), false
  if now >= self.pass_at and self.position > self.passed then
    has_new_fork = self.place:pass(self.position)
    self.position = has_new_fork and self.place:find_start() or self.position
    local rest = math.max(PASS_AFTER, PASS_REST * (core.now() - now))
    self.passed, self.pass_at, self.save_at = self.position, core.now() + rest, now
  end
  if self.unsaved >= SAVE_ENTRIES or now >= self.save_at then
    save(self, lock)
  end
  return has_new_fork
end

---@param handler holt.GroupHandler
---@return boolean
local function is_active(handler)
  return not handler.is_off and not M.is_lost(handler)
end

---An entry on its way to the handler, which may change the entry's own table.
---@class holt.GroupItem
---@field entry holt.Entry
---@field author string
---@field sequence integer
---@field position integer
---@field hash string
---@field time number
---@field late? holt.SequenceRange

-- Run the handler, and note in the place what it has dealt with.
---@param self holt.GroupMember
---@param lock holt.Lock
---@param items holt.GroupItem[]
---@return holt.GroupItem[][] again The batches that must still be handled.
local function call(self, lock, items)
  local handler, entries = self.handler, {}
  for i, item in ipairs(items) do
    entries[i], item.entry.fence = item.entry, lock.fence
    acks.offer(item.entry, self.place, item.late)
  end
  handler.entry, handler.entries = entries[1], handler.batch and entries
  self.items = items
  local is_handled = self.handle(handler.log, handler, entries[1])
  self.items = nil
  handler.entry, handler.entries = nil, nil
  local is_skipped = not is_handled and #items == 1 and is_active(handler)
  local rest, state = {}, nil
  for _, item in ipairs(items) do
    state = acks.withdraw(item.entry)
    if state == "refused" or not (is_handled or is_skipped) then
      rest[#rest + 1] = item
    else
      if item.late then
        self.place:recover(item.late)
      end
      self.place:mark_handled(item.author, item.sequence, item.hash)
    end
  end
  if #rest == #items then
    return #items > 1 and { batches.halves(items) } or { items }
  elseif state == "committed" then
    self.unsaved, self.save_at = self.unsaved + 1, math.min(self.save_at, core.now() + SAVE_ACKED_AFTER)
  else
    self.unsaved, self.save_at = self.unsaved + #items - #rest, math.min(self.save_at, core.now() + SAVE_AFTER)
  end
  return { rest[1] and rest }
end

-- Handle an entry or a batch. False: the turn ends, or `position` has moved back.
---@param self holt.GroupMember
---@param lock holt.Lock
---@param items holt.GroupItem[]
---@return boolean may_go_on
local function deliver(self, lock, items)
  local handler = self.handler
  if not is_active(handler) then
    return false
  end
  local again = call(self, lock, items)
  for _, part in ipairs(again) do
    if not deliver(self, lock, part) then
      return false
    end
  end
  self.position = items[#items].position + 1
  if self.changed.first then
    self.changed:wake_all()
  end
  handler.is_off = handler.is_off or handler.is_once
  return not handler.is_off and not save_due(self, lock)
end

-- The next new entry of a window, or nil. With `is_gathering` it does not wait at an entry that cannot be read.
---@param self holt.GroupMember
---@param entries holt.Reader
---@param is_gathering boolean
---@return holt.Entry|nil
local function read(self, entries, is_gathering)
  local handler = self.handler
  while is_active(handler) do
    handler.is_waiting = true
    local ok, result = pcall(is_gathering and reader.gather or entries.next, entries) ---@type boolean, any
    handler.is_waiting = false
    if ok then
      return result
    elseif not (errors.is(result) and (result.code == "corrupt" or result.entry)) then
      error(result, 0)
    end
    self.report(handler.log, result) -- damaged, or not decoded: the reader goes on behind it
  end
end

-- The batch that begins with an entry, and the entry that was read but must begin another batch.
---@param self holt.GroupMember
---@param lock holt.Lock
---@param entries holt.Reader
---@param entry holt.Entry|nil
---@return holt.GroupItem[]
---@return holt.Entry|nil left_over
local function gather(self, lock, entries, entry)
  local place, items, last = self.place, {}, {}
  while entry and place:may_follow(entry, last[entry.author]) do
    local author, sequence = entry.author, entry.sequence
    if not last[author] and place:pass_lacking(author, sequence - 1) then
      save(self, lock) -- An acknowledgement of this entry would cover the entries before it that this member lacks.
    end
    items[#items + 1] = { entry = entry, author = author, sequence = sequence, position = entry.position, hash = entry.hash,
      time = entry.time, late = place:late_range(author, sequence, last[author] or 0) }
    last[author] = sequence
    if #items == (self.handler.batch or 1) or place:has_forked(author) then
      return items
    end
    entry = read(self, entries, true)
  end
  return items, entry
end

-- Handle the new entries of the next positions.
---@param self holt.GroupMember
---@param lock holt.Lock
local function handle_window(self, lock)
  local handler = self.handler
  local wanted = { from = self.position, filter = handler.filter, key = handler.key }
  local entries <close> = reader.for_place(handler.log, wanted, self.place, WINDOW)
  local entry = read(self, entries, false)
  while entry do
    local items, left_over = gather(self, lock, entries, entry)
    if not deliver(self, lock, items) then
      return
    elseif left_over and self.place:is_new(left_over) then
      entry = left_over
    else
      entry = read(self, entries, false)
    end
  end
  if is_active(handler) then
    self.position = math.max(self.position, entries.position)
  end
end

---@param self holt.GroupMember
---@return boolean
local function has_read_all(self)
  local first, following = core.journal_bounds(self.handler.log[1])
  return first ~= nil and self.position >= following
end

-- Whether the member has handled all that it has, and its journal takes no more.
---@param self holt.GroupMember
---@return boolean
local function is_stuck(self)
  return core.journal_is_writable(self.handler.log[1]) == false and has_read_all(self)
end

-- How long a client has handled all that it has, and gets no entries of others; nil if it does, and at a member.
---@param self holt.GroupMember
---@return number|nil seconds
local function idle_alone(self)
  local log = self.handler.log
  if not log.node.backend.has_one_link or core.journal_holders(log[1]) ~= 0 then
    self.alone_since, self.has_warned = nil, false
    return nil
  end
  local member = (core.cluster_status(log.node) or {}).via
  self.alone_since = member and (self.alone_since or core.now()) or nil
  local seconds = core.now() - (self.alone_since or core.now())
  if seconds >= ALONE and not self.has_warned then
    self.has_warned = true
    core.log("warn", ("%s: journal '%s': group '%s' gets no entries of other nodes, since member '%s' does not share the journal with "
      .. "this client; open the journal at every member"):format(log.node.name, log.name, self.handler.group, member))
  end
  local first, following = core.journal_bounds(log[1])
  if first == following or has_read_all(self) then
    return seconds
  end
  return nil
end

-- Wait without the lock for an entry, or for a restored cluster, whose place may be older.
---@param self holt.GroupMember
local function await_entry(self)
  local gate, has_entry = core.gate(), false
  local waiter = core.go_quiet(function()
    core.journal_wait(self.handler.log[1], self.position)
    has_entry = true
    gate:open()
  end)
  local _ <close> = defer(function() waiter:cancel() end)
  while not has_entry and places.history_of(self.handler.log) == self.idle_in do
    idle_alone(self) -- It warns if no entry can come.
    core.doze(LOOK, math.huge, gate)
  end
end

---@param self holt.GroupMember
---@return boolean
local function may_idle(self)
  return has_read_all(self) and not self.place:has_fork()
end

---@param self holt.GroupMember
---@param lock holt.Lock
local function follow(self, lock)
  local handler, look_at = self.handler, core.now() + LOOK
  local idle_at = 0 -- A turn that finds nothing new ends at once.
  local yield_at = core.now() + SHORT_TURN
  while is_active(handler) do
    local before = self.position
    handle_window(self, lock)
    self.changed:wake_all()
    if self.position ~= before then
      idle_at = core.now() + IDLE_AFTER
    elseif core.now() >= idle_at and may_idle(self) then
      return
    end
    if is_active(handler) then
      save_due(self, lock)
    end
    if core.now() >= look_at then
      look_at, self.is_stuck = core.now() + LOOK, is_stuck(self)
      if self.is_stuck or (idle_alone(self) or 0) >= ALONE then
        return
      elseif core.now() >= yield_at and self.place:is_turn_requested() then
        return
      end
    end
    if is_active(handler) then
      local due = math.min(look_at, self.save_at, self.position > self.passed and self.pass_at or math.huge)
      handler.is_waiting = true
      core.sleep(0)
      core.journal_wait(handler.log[1], self.position, math.max(due - core.now(), 0.001))
      handler.is_waiting = false
    end
  end
end

-- This runs beside the wait for the lock, until it is canceled.
---@param self holt.GroupMember
local function request_turns(self)
  while true do
    core.sleep(REQUEST_EVERY)
    local is_position_valid = self.idle_in ~= nil and self.idle_in == places.history_of(self.handler.log)
    self.place:request_turn(is_position_valid and self.position or 0, REQUEST_TTL)
  end
end

-- If the last turn has ended at an unreadable entry, that stall stays listed until another member gets past the entry.
---@param self holt.GroupMember
---@return holt.Lock
local function await_lock(self)
  local log = self.handler.log
  local _ <close> = stalls.prolong(log, ("group '%s'"):format(self.id), function(entry)
    local place = places.new(log, self.id)
    place:load()
    return not place:is_new(entry)
  end)
  local requester = core.go_quiet(request_turns, self)
  local follower = core.go_quiet(group_retention.follow, self)
  local _ <close> = defer(function()
    requester:cancel()
    follower:cancel()
  end)
  return (must(log.node:lock("holt.group." .. self.id, LOCK)))
end

---@param self holt.GroupMember
local function take_turn(self)
  local handler, log = self.handler, self.handler.log
  handler.is_waiting = true
  if self.idle_in then
    await_entry(self)
  end
  while idle_alone(self) do
    core.doze(AGAIN, math.huge)
  end
  local lock <close> = await_lock(self)
  handler.lock = lock
  locks.set_patience(lock, self.patience)
  local _ <close> = defer(function() handler.is_waiting = false end)
  self.place = places.unpark(log, self.id) or self.place
  local place = self.place
  local has_begun, has_gone_back = place:load()
  handler.is_waiting = false
  if has_gone_back then
    self.idle_in = nil
    self.passed = 0
  end
  if not has_begun then
    place:begin((must(reader.resolve(log, handler.from, handler.what))))
  end
  save(self, lock)
  local start, history = place:find_start(), places.history_of(log)
  if self.idle_in == history and not place:has_fork() then
    start = math.max(start, self.position) -- An earlier turn has dealt with all before it.
  end
  self.position, self.idle_in = start, nil
  self.history = history
  stalls.pass(log, ("group '%s'"):format(self.id), start)
  self.passed, self.pass_at = self.position, core.now() + PASS_AFTER
  local ok, raised = pcall(follow, self, lock)
  handler.entry, handler.entries, handler.is_waiting = nil, nil, false
  pcall(core.sleep, 0) -- a cancel that met the end of a wait is raised here, and not in the last save
  if lock:is_held() then
    local has_new_fork = place:pass(self.position)
    self.passed = has_new_fork and 0 or self.position
    save(self, lock)
    if place:is_saved() and not has_new_fork then
      self.idle_in = history
    end
    place:park()
  elseif not handler.is_off then
    self.patience = math.max(self.patience, 2 * locks.unattended(lock))
    core.log("warn", ("%s: journal '%s': group '%s' has lost its lock; the last entries may be handled twice"):format(
      log.node.name, log.name, handler.group))
  end
  if not ok then
    error(raised, 0)
  end
end

---Take turns with the other members of the group, until the handler is taken away.
---@param handler holt.GroupHandler
---@param handle fun(log: holt.Log, handler: holt.GroupHandler, entry: holt.Entry): boolean Runs the handler with its retries.
---@param report fun(log: holt.Log, err: holt.Error)
function M.serve(handler, handle, report)
  local id = M.id_of(handler)
  ---@type holt.GroupMember
  local self = { handler = handler, id = id, place = places.new(handler.log, id, handler.group), handle = handle, report = report,
    position = 0, passed = 0, unsaved = 0, save_at = math.huge, pass_at = math.huge, patience = PATIENCE,
    name = feeds.name_of(id), fed = {}, answerers = {}, changed = wait_queue.new() }
  handler.member = self
  local _ <close> = feeds.join(self)
  group_retention.join(self)
  local _ <close> = defer(function() group_retention.leave(self) end)
  while not handler.is_off do
    local ok, raised = pcall(take_turn, self)
    handler.lock = nil
    if not ok and not handler.is_off then
      complain(self, raised)
    end
    if (not ok or self.is_stuck) and not handler.is_off then
      handler.is_waiting = true
      pcall(core.sleep, self.is_stuck and REST or AGAIN)
      self.is_stuck = false
    end
  end
end

return M
