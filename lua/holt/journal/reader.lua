--- Reading a journal: one position, moved on entry by entry. A reader holds one small batch of entries; everything else
-- stays on the disk until it is asked for, so a slow reader delays no other and nothing piles up.
-- A reader that follows, or reads for a group, waits while a worker reads. Any other reads on the loop, so no task runs meanwhile.
-- @module holt.journal.reader
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local filters = require("holt.journal.filters")
local gaps = require("holt.journal.gaps")
local garbage = require("holt.util.garbage")
local habits = require("holt.util.habits")
local loop = require("holt.util.loop")
local options = require("holt.util.options")
local scope = require("holt.script.scope")
local stalls = require("holt.journal.stalls")

local M = {}

local BATCH = 256
local KEY_MAX = 255
local PLACES = 'a starting point is "start", "now", a hash, { time = t } or { author = a, sequence = n }'
local GROUP_STALL = 5 -- seconds until a member that cannot read an entry lets the other members of its group try
local DISK_TIMEOUT = 4 -- A timeout gives the disk at least so many seconds for entries that are there.
local DROP_PAUSE = 0.01 -- Seconds between two attempts to read an entry that retention is dropping.
local RULES = {
  from = { "string|table|integer" },
  follow = { "boolean" },
  cursor = { "string" },
  filter = { "string|list|function" },
  key = { "string" },
  raw = { "boolean" },
  timeout = { "seconds" },
}

---Raises if a key has a wrong length.
---@param key string|nil
---@param what string
function M.check_key(key, what)
  if key and (#key == 0 or #key > KEY_MAX) then
    arguments.refuse(what, "a key has 1 to %d bytes, not %d; use a key of a valid length", KEY_MAX, #key)
  end
end

--- Where to begin ----------------------------------------------------------------------------------------------------

---The position that `from` means: a position, or nil and an error. Raises misuse.
---@param log holt.Log
---@param from any
---@param what string
---@return integer|nil
---@return holt.Error?
function M.resolve(log, from, what)
  local box = log[1]
  if from == "start" or from == "now" then
    local first, next_one = core.journal_bounds(box)
    if not first then
      return nil, next_one
    end
    return from == "start" and first or next_one
  elseif math.type(from) == "integer" then
    if from < 0 then
      arguments.refuse(what, "invalid position: a position is 1 or more, not %d", from)
    end
    local first, next_one = core.journal_bounds(box)
    if first and from > next_one then
      return errors.fail("not_found", ("%s: there is no position %d, this journal ends at %d"):format(what, from, next_one - 1))
    end
    return from
  elseif type(from) == "string" then
    if #from ~= 64 or from:find("%X") then
      local near = options.nearest(from, { "start", "now" })
      arguments.refuse(what, "%s; it is %q%s", PLACES, from, near and (", did you mean %q?"):format(near) or "")
    end
    return core.journal_find(box, from)
  elseif type(from) == "table" and type(from.time) == "number" then
    return core.journal_find_time(box, from.time)
  elseif type(from) == "table" and type(from.author) == "string" and math.type(from.sequence) == "integer" then
    return core.journal_find_number(box, from.author, from.sequence)
  end
  arguments.refuse(what, PLACES)
end

--- Cursors -----------------------------------------------------------------------------------------------------------

-- A reload passes cursors on from the former run of the script to the new one:
-- - Its top level takes them at once. The former reader waits, and goes on where the cursor stands if the reload fails.
-- - Its tasks wait until the former run has ended, or the former reader is closed.

---@class holt.CursorOwner
---@field who string For messages.
---@field run holt.Scope|nil
---@field is_handler? boolean It keeps the cursor until it has finished its entry.

local function is_over(run)
  return run ~= nil and (run.state == "draining" or run.state == "closed")
end

-- Whether a cursor is free for the taking.
local function is_free(owner)
  return not owner or (is_over(owner.run) and not owner.is_handler)
end

-- Whether a collection could free the cursor. A handler gives its cursor back by itself.
local function may_be_dropped(owner)
  return not is_free(owner) and not owner.is_handler
end

-- Two that move one cursor would each skip what the other has not handled yet. Returns what stands for the new owner; without the
-- cursor if its run of the script is over.
local function take_cursor(log, name, who)
  if name == "" or #name > 255 then
    arguments.refuse(who, "the name of a cursor must have 1 to 255 bytes")
  end
  if log.cursors_used[name] then
    loop.sweep() -- a loop that was left gives its cursor back
  end
  if may_be_dropped(log.cursors_used[name]) then
    garbage.collect() -- a reader that was dropped gives its cursor back
  end
  local own = { who = who, run = scope.current() }
  while not is_free(log.cursors_used[name]) do
    local owner = log.cursors_used[name]
    if not own.run or not owner.run or scope.run_of(own.run) == scope.run_of(owner.run) then
      arguments.refuse(who, "the cursor '%s' is moved by %s already, and readers cannot share a cursor; give each reader its own, "
        .. "such as '%s.2'", name, owner.who, name)
    elseif is_over(own.run) then
      return own
    elseif scope.context().role == "top" then
      break
    end
    scope.changed:wait()
  end
  log.cursors_used[name] = own
  return own
end

--- Readers -----------------------------------------------------------------------------------------------------------

---@class holt.Reader
---@field position integer Where the next batch begins.
---@field cursor string|nil
---@field private owner holt.CursorOwner|nil What stands for this reader in log.cursors_used.
---@field private log holt.Log
---@field private key string|nil
---@field package limit integer|nil
---@field package place holt.Place|nil Of a group: entries that it has dealt with are passed over.
---@field private batch holt.Entry[]
---@field private stall table|nil The error of the entry that it has to wait at.
---@field private index integer
---@field package is_gathering? boolean See `gather`.
---@field private at integer|nil The position of the entry that was handed out last.
local Reader = {}
Reader.__index = Reader
habits.no_table(Reader, "iterate over it with: for entry in reader do")

-- All before `position` is dealt with. A cursor that another reader has stays where it is.
local function move_cursor(self, position)
  local owner = self.cursor and self.log.cursors_used[self.cursor]
  if self.is_gathering then
    return
  elseif self.cursor and position > self.stored and (not owner or owner == self.owner) then
    self.stored = position
    core.journal_set_cursor(self.log[1], self.cursor, position)
  end
end

-- Pass over what another reader has dealt with.
local function catch_up(self)
  self.stored = core.journal_cursor(self.log[1], self.cursor) or self.stored
  self.position = math.max(self.position, self.stored)
  while self.index < #self.batch and self.batch[self.index + 1].position < self.stored do
    self.index = self.index + 1
  end
end

-- Wait while a reload that is under way has the cursor. False when it has succeeded: this reader ends.
local function keep_cursor(self)
  local used = self.log.cursors_used
  while self.cursor and not self.is_closed and used[self.cursor] ~= self.owner do
    if is_over(self.owner.run) then
      return false
    elseif is_free(used[self.cursor]) then
      used[self.cursor] = self.owner
      catch_up(self)
    else
      scope.changed:wait()
    end
  end
  return true
end

local function new_entries(self)
  local methods = {}
  function methods.ack(entry, surplus)
    if surplus then
      options.surplus_options("entry:ack", surplus)
    end
    if not self.cursor then
      error("entry:ack: this entry was read without a cursor, so no position can be saved; give log:read the option 'cursor'", 2)
    end
    if self.log.cursors_used[self.cursor] ~= self.owner then
      loop.sweep() -- the loop that took the cursor may have ended
    end
    move_cursor(self, entry.position + 1)
  end
  return { __index = methods, __name = "holt.entry", __tostring = M.entry_text }
end

---@param entry holt.Entry
function M.entry_text(entry)
  return ("holt.entry (%s %s #%d)"):format(entry.name, entry.hash:sub(1, 12), entry.position)
end

--- Unreadable entries --------------------------------------------------------------------------------------------------

-- Whether to wait at an entry that cannot be read. Only a cursor or a place does, because it would never come back to the entry.
local function must_wait(self, err)
  if not (self.cursor or self.place) or err.position <= self.log.skipped_to then
    return false
  elseif err.code == "corrupt" then
    return stalls.has_other_holders(self.log)
  elseif err.is_misfit then -- Its author has a schema with a wider type.
    return true
  end
  return err.code == "schema" and self.log.codecs:decode_earlier(err.entry.name, err.entry.payload) ~= nil
end

-- Wait before the entry of `self.stall` is tried again. False when the deadline has passed. It ends the turn of a group by an error.
local function wait_readable(self, deadline)
  local err, who = self.stall, ("cursor '%s'"):format(self.cursor)
  self.stall = nil
  if self.place then
    self.turn_ends = self.turn_ends or core.now() + GROUP_STALL
    deadline, who = self.turn_ends, ("group '%s'"):format(self.place.prefix:sub(1, -2))
  end
  if not deadline or core.now() < deadline then
    stalls.wait(self.log, who, err, deadline)
    return true
  elseif self.place then
    error(errors.new("timeout", err.message), 0)
  end
  return false
end

-- Go back to the entry of `err`.
local function stall_at(self, err)
  self.stall, self.position, self.at = err, err.position, nil
  self.batch, self.index = {}, 0
end

-- Whether another member of the group has dealt with this damaged entry.
local function is_dealt_with(self, err)
  local is_identified = err.author and err.sequence
  return self.place and is_identified and not self.place:is_new(err)
end

-- Told once: nobody will handle this entry.
local function give_up(self, err)
  if self.cursor or self.place then
    self.log.events:fire("skipped", err.entry or {
      position = err.position,
      author = err.author,
      sequence = err.sequence,
      hash = err.hash,
    }, err)
  end
  error(err, 0)
end

-- The entries at the reader's position, as core.journal_read gives them.
local function read_batch(self, deadline)
  local box = self.log[1]
  if not (self.follow or self.place) then
    return core.journal_read(box, self.position, BATCH, self.names, self.limit, self.key)
  end
  local timeout ---@type number|nil
  if self.place then -- The member holds the group's lock.
    timeout = GROUP_STALL
  elseif deadline then
    timeout = math.max(deadline - core.now(), DISK_TIMEOUT)
  end
  return core.journal_fetch(box, self.position, BATCH, self.names, self.limit, self.key, timeout, self)
end

-- The next batch: true when there is something to look at, false when there is nothing more before the limit, or nothing yet.
local function fill(self, deadline)
  while not self.is_closed do
    gaps.check_reader(self)
    local from = self.position
    local list, after, err = read_batch(self, deadline)
    if list and list[1] and (self.follow or self.place) then
      core.hold_bus_input(self.log.node) -- An entry may tell of a write that this member has yet to apply.
    end
    if self.position ~= from then -- Another task has read on meanwhile.
      return true
    elseif not list and after.code == "busy" then
      core.sleep(DROP_PAUSE)
      return true
    elseif not list then
      return false, after
    end
    self.batch, self.index = list, 0
    if #list > 0 then
      self.position = err and err.position or after -- what is damaged is looked at again: it may be mended by then
      return true
    elseif err and is_dealt_with(self, err) then
      self.position = after
    elseif err and err.code == "corrupt" and must_wait(self, err) then
      stall_at(self, err)
      return false
    elseif err then
      self.position = after
      if err.code == "corrupt" then
        give_up(self, err)
      end
      error(err, 0)
    else
      local is_moving = after > self.position
      self.position = after
      move_cursor(self, after)
      if not is_moving then
        return false
      end
    end
  end
  return false
end

---Decode the payload of an entry in place.
---@param log holt.Log
---@param entry holt.Entry
---@param is_exact? boolean Do not fall back on an earlier schema.
---@return holt.Entry|nil entry
---@return holt.Error? err With `position` and `entry`.
function M.decode(log, entry, is_exact)
  local ok, value = log.codecs:decode(entry.name, entry.payload)
  if not ok and not is_exact and value.code == "schema" then
    local message = log.codecs:decode_earlier(entry.name, entry.payload, value.is_misfit)
    ok, value = message and true, message or value
  end
  if not ok then
    value.position, value.entry = entry.position, entry
    return nil, value
  end
  entry.payload = value
  return entry
end

-- What was read goes through: the payload decoded, the filter asked. nil when the filter does not want it.
local function finish_entry(self, entry)
  if self.place and not self.place:is_new(entry) then
    return nil
  end
  setmetatable(entry, self.entries)
  if not self.raw then
    local _, err = M.decode(self.log, entry, (self.cursor or self.place) ~= nil)
    if err and must_wait(self, err) then
      stall_at(self, err)
      return nil
    elseif err then
      give_up(self, err)
    end
  end
  if self.predicate and not self.predicate(entry) then
    return nil
  end
  return entry
end

-- Wait for an entry at the reader's position. Closing the reader ends the wait.
local function await_entry(self, deadline)
  return core.journal_wait(self.log[1], self.position, deadline and math.max(0, deadline - core.now()), self)
end

---The next entry. Waits for one with `follow`; nil at the end. Raises an error table when an entry cannot be read or
---decoded: `err.position` tells which, and the next call goes on behind it.
---@return holt.Entry|nil
function Reader:next(opts)
  local timeout = opts and arguments.trailing_timeout("reader:next", opts) or self.timeout
  local deadline = timeout and core.now() + timeout
  core.before_take()
  if self.follow then
    scope.await_active()
  end
  if keep_cursor(self) and self.at then -- a call for the next entry means that the last one is dealt with
    move_cursor(self, self.at + 1)
    self.at = nil
  end
  while not self.is_closed and keep_cursor(self) do
    while self.index < #self.batch do
      self.index = self.index + 1
      local entry = self.batch[self.index]
      self.batch[self.index] = false
      self.at = entry.position
      entry = finish_entry(self, entry)
      if entry then
        return entry
      elseif self.stall then
        break
      end
      move_cursor(self, self.at + 1)
      self.at = nil
    end
    local found, err
    if not self.stall then
      found, err = fill(self, deadline)
    end
    if self.is_gathering and not found then
      return nil
    elseif self.stall then
      if not wait_readable(self, deadline) then
        return errors.fail("timeout", ("the entry at position %d was not readable within %g s"):format(self.position, timeout))
      end
    elseif not found then
      if err and err.code == "timeout" and timeout then
        return errors.fail("timeout", ("the disk gave no entry within %g s"):format(math.max(timeout, DISK_TIMEOUT)))
      elseif err and (err.code ~= "closed" or not self.follow) then
        error(err, 0)
      elseif err or not self.follow then
        break
      end
      local has_more, why = await_entry(self, deadline)
      if not has_more and why and why.code == "timeout" then
        return errors.fail("timeout", ("no entry came within %g s"):format(timeout))
      elseif not has_more then
        break
      end
    end
  end
  self:close()
  return nil
end

---A further entry for a batch, or nil if the reader would have to wait for one. The cursor stays where it is.
---@param reader holt.Reader
---@return holt.Entry|nil
function M.gather(reader)
  local _ <close> = defer(function() reader.is_gathering = false end)
  reader.is_gathering = true
  return reader:next()
end

---After the reader's end: this entry counts as dealt with all the same, unless somebody else moves the cursor by now.
---@param reader holt.Reader
---@param entry holt.Entry
function M.settle(reader, entry)
  move_cursor(reader, entry.position + 1)
end

local function let_go(self)
  if self.is_closed then
    return false
  end
  self.is_closed = true
  if self.cursor and self.log.cursors_used[self.cursor] == self.owner then
    self.log.cursors_used[self.cursor] = nil
  end
  self.batch, self.index = {}, 0
  scope.remove(self)
  return true
end

---Read no more; a task that waits in it gets nil. The entry that was handed out last counts as not handled: with a cursor it comes again.
function Reader:close()
  if self.follow and not self.is_closed then
    core.journal_wake(self.log[1])
  end
  if self.cursor then
    scope.changed:wake_all() -- Another run of the script may wait for the cursor.
  end
  return let_go(self)
end

function Reader:__call(_, control)
  if control == loop.FIRST then
    loop.enter(self, self)
  end
  local entry, err = self:next()
  if err then
    error(err, 0)
  end
  return entry
end

Reader.__close = Reader.close
Reader.__gc = let_go

function Reader:__tostring()
  return ("holt.reader (journal '%s', position %d)"):format(self.log.name, self.position)
end

-- A filter as the C side takes it, or a function for afterwards.
-- Messages go by the names that they have in entries, whichever the schema knows them by.
local function read_filter(self, filter)
  if type(filter) == "function" then
    self.predicate = filter
  elseif filter ~= nil then
    self.names = {}
    for _, name in ipairs(type(filter) == "table" and filter or { filter }) do
      local known, full = self.log.codecs:find(name)
      self.names[known and full or name] = true -- another holder may know more messages
    end
  end
end

local function is_in_background()
  local context = scope.context()
  return context ~= nil and context.role ~= "work"
end

-- A reader that follows from "now" without a cursor goes on where its predecessor in the former run of the script stands.
local FOLLOWER = scope.kind({
  name = "watch",
  start = function(self)
    local entry = table.remove(scope.formers(self))
    local former = entry and entry.resource
    if former and not former.is_closed and not self.at then
      self.position = math.min(self.position, former.at or former.position)
    end
  end,
})

---Make a reader. Misuse is told at the line of the script; what cannot be found raises its error table.
---@param log holt.Log
---@param given table|nil
---@param what string For messages: "log:read".
---@return holt.Reader
function M.new(log, given, what)
  given = options.check(what, given, RULES)
  M.check_key(given.key, what)
  if log.closed then
    error(errors.new("closed", ("%s: the journal '%s' is closed"):format(what, log.name)), 0)
  end
  local self = setmetatable({
    log = log,
    follow = given.follow,
    raw = given.raw,
    timeout = given.timeout,
    key = given.key,
    batch = {},
    index = 0,
    stored = 0,
    is_closed = false,
  }, Reader)
  self.entries = new_entries(self)
  read_filter(self, given.filter)
  local from = given.from
  if from == nil then
    from = (given.cursor or not given.follow) and "start" or "now"
  end
  local position, err = M.resolve(log, from, what)
  if given.cursor then
    self.owner = take_cursor(log, given.cursor, what)
    self.cursor = given.cursor
    if self.names and not self.raw and log.codecs:schema() then
      local wanted = self.names
      self.names = filters.carry_over(log, given.cursor, wanted)
      self.predicate = function(entry) return wanted[entry.name] end
    end
    local stored = core.journal_cursor(log[1], given.cursor)
    if stored then
      position, self.stored = stored, stored
    end
  end
  if not position then
    self:close()
    error(err, 0)
  end
  self.position = position
  if self.cursor then
    core.journal_use_cursor(log[1], self.cursor, position)
  end
  if not self.follow then
    local _, next_one = core.journal_bounds(log[1])
    self.limit = next_one
  elseif from == "now" and not self.cursor and is_in_background() then
    scope.add(FOLLOWER, self, log.node, ("%s\0%s"):format(log.name, self.key or ""))
  end
  return self
end

---A reader of the entries that are new to a group, among the next `count` positions.
---@param log holt.Log
---@param given { from: integer, filter: string, key?: string }
---@param place holt.Place
---@param count integer
---@return holt.Reader
function M.for_place(log, given, place, count)
  local self = M.new(log, given, "log:on")
  self.place, self.limit = place, math.min(self.limit or 0, given.from + count)
  return self
end

options.check_self(Reader, "reader", "next close")

return M
