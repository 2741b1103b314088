--- Cursors and groups that wait at an entry which they cannot read yet, since they would never come back to it.
-- The wait shows in the log and in `log:stats().stalls`. It ends with a repair, a reload, or `log:skip`.
-- A handler that does not get past an entry, because it waits, fails or cannot store a dead letter, shows in the same way.
-- @module holt.journal.stalls
local core = require("holt.core")
local defer = require("holt.util.defer")
local lists = require("holt.util.lists")
local shell = require("holt.util.shell")
local show = require("holt.util.show")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local LOOK_AGAIN = 10 -- Seconds until a reader tries again by itself, because retention may have dropped the entry.
local HANDLER_STALL = 30 -- Seconds that a handler may spend on one entry before it is reported.
local LINGER = 2 -- Seconds that a stall stays listed after a wait, such as between two turns of a group.
local PLACE_POLL = 2 -- Seconds between two reads of the place of a group. Another process moves it, and a watch would report each save.

---@param log table
---@param position integer
---@param code string
---@param message string
---@return holt.JournalStall
local function describe(log, position, code, message)
  local first, following = core.journal_bounds(log[1])
  local backlog = first and math.max(0, following - math.max(first, position)) or 0
  return { position = position, code = code, message = message, backlog = backlog }
end

---@param log table
---@param position integer
---@return string
local function skip_command(log, position)
  local name = log.name:find("[^%w._-]") and shell.quote(log.name) or log.name
  return ("`holt journal skip %s %d --node %s`"):format(name, position, log.node.name)
end

---Let those who wait try again.
---@param log table
function M.wake(log)
  if log.mending then
    log.mending:wake_all()
  end
end

---Whether another holder may have the entries of this one, even if none is linked now.
---@param log table
---@return boolean
function M.has_other_holders(log)
  local node = log.node
  if node.backend.has_one_link or log.settings.fetch == false then
    return true
  elseif #node:peers() > 0 or #log:known_peers() > 0 then
    return true
  end
  for _, head in ipairs(log:heads() or {}) do
    if head.holder ~= log.id then
      return true
    end
  end
  return #node:status().listen > 0
end

---Wait until it is worth trying the entry of `err` again, or until the deadline.
---@param log table
---@param who string
---@param err table
---@param deadline number|nil
function M.wait(log, who, err, deadline)
  local remedy = err.code == "corrupt" and "another holder repairs it" or "the script has a schema that reads it"
  local text = "%s waits at position %d until %s (%s); log:skip(%d) or %s gives the entry up"
  local message = show.utf8(text:format(who, err.position, remedy, err.message, err.position, skip_command(log, err.position)))
  local former = log.stalls[who]
  if not former or former.position ~= err.position then
    core.log("warn", ("%s: journal '%s': %s"):format(log.node.name, log.name, message))
  end
  local stall = { position = err.position, code = err.code, message = message, ends = math.huge, entry = err.entry or err }
  log.stalls[who] = stall
  local _ <close> = defer(function() stall.ends = core.now() + LINGER end)
  log.mending = log.mending or wait_queue.new()
  log.mending:wait(math.min(core.now() + LOOK_AGAIN, math.max(core.now() + 0.001, deadline or math.huge)))
end

---Keep a stall listed until the result is closed, or its entry is repaired or passed.
---@param log table
---@param who string
---@param is_passed fun(entry: holt.Entry): boolean It may wait and raise.
---@return any closable
function M.prolong(log, who, is_passed)
  local stall = log.stalls[who]
  if not stall or stall.ends <= core.now() then
    return nil
  end
  stall.ends = math.huge
  local watcher = core.go_quiet(function()
    while stall.ends == math.huge and stall.entry.sequence do
      core.sleep(PLACE_POLL)
      local ok, has_passed = pcall(is_passed, stall.entry)
      if ok and has_passed then
        stall.ends = 0
      end
    end
  end)
  return defer(function()
    stall.ends = math.min(stall.ends, core.now() + LINGER)
    watcher:cancel()
  end)
end

---A group begins a turn at this position, so a stall before it is over.
---@param log table
---@param who string
---@param position integer
function M.pass(log, who, position)
  local stall = log.stalls[who]
  if stall and stall.position < position then
    stall.ends = 0
  end
end

---The entry at this position is repaired.
---@param log table
---@param position integer
function M.mended(log, position)
  for _, stall in pairs(log.stalls) do
    if stall.position == position then
      stall.ends = 0
    end
  end
  M.wake(log)
end

---@param handler table
---@return string
local function name_of(handler)
  local name = ("the handler of '%s'"):format(handler.name)
  if handler.group then
    return ("%s in group '%s'"):format(name, handler.group)
  end
  return handler.cursor and ("%s with cursor '%s'"):format(name, handler.cursor) or name
end

---@param handler table
---@return holt.JournalStall
local function stall_of(handler)
  local refused = handler.refused_letter
  if refused then
    return describe(handler.log, refused.position, "stuck_handler", refused.message)
  end
  local cause = handler.failure and ("keeps failing (%s)"):format(handler.failure.message) or "has not returned"
  local text = "%s has been at position %d for over %d s and %s; later entries wait: mend the cause, or reload the script"
  local message = text:format(name_of(handler), handler.busy_at, HANDLER_STALL, cause)
  if handler.failure then
    message = ("%s; %s gives the entry up"):format(message, skip_command(handler.log, handler.busy_at))
  end
  return describe(handler.log, handler.busy_at, "stuck_handler", show.utf8(message))
end

---@param log table
---@param who string
---@return holt.JournalStall|nil
local function wait_of(log, who)
  local stall = log.stalls[who]
  if stall and stall.ends > core.now() and stall.position > log.skipped_to then
    return describe(log, stall.position, stall.code, stall.message)
  end
end

---Let cursors and groups give up the unreadable entries up to this position.
---@param log table
---@param position integer
---@return integer count Of those that wait at one.
function M.skip(log, position)
  local count = 0
  for who, stall in pairs(log.stalls) do
    if stall.position <= position and wait_of(log, who) then
      count = count + 1
    end
  end
  log.skipped_to = math.max(log.skipped_to, position)
  M.wake(log)
  return count
end

---What holds a handler up, if anything does.
---@param handler table
---@return holt.JournalStall|nil
function M.of(handler)
  local is_stuck = handler.entry and handler.is_stalled
  if is_stuck or handler.refused_letter then
    return stall_of(handler)
  elseif handler.entry or handler.is_off then
    return nil
  elseif handler.member then
    return wait_of(handler.log, ("group '%s'"):format(handler.member.id))
  elseif handler.cursor then
    return wait_of(handler.log, ("cursor '%s'"):format(handler.cursor))
  end
end

-- One task serves many entries, and ends when it finds the handler idle or stalled.
---@param handler table
local function watch(handler)
  local log = handler.log
  while handler.entry and core.now() < handler.stalls_at do
    core.sleep(math.max(0.001, handler.stalls_at - core.now()))
  end
  handler.watcher = nil
  if handler.entry then
    handler.is_stalled = true
    table.insert(log.stalled_handlers, handler)
    core.log("warn", ("%s: journal '%s': %s"):format(log.node.name, log.name, stall_of(handler).message))
  end
end

---The handler has ended, or has left the entry that it was stalled at.
---@param handler table
function M.forget(handler)
  lists.remove(handler.log.stalled_handlers, handler)
  if handler.watcher then
    handler.watcher:cancel()
  end
  handler.is_stalled, handler.watcher = false, nil
end

---The handler begins an entry: report it if that takes too long.
---@param handler table
---@param position integer
function M.begin_entry(handler, position)
  if handler.is_stalled then
    M.forget(handler)
  end
  handler.busy_at, handler.stalls_at, handler.failure = position, core.now() + HANDLER_STALL, nil
  handler.watcher = handler.watcher or core.go_quiet(watch, handler)
end

---The handler's `dead` has refused the letter of this position. The stall is listed until `refused_letter` is cleared.
---@param handler table
---@param position integer
---@param err holt.Error
function M.refuse_letter(handler, position, err)
  local text = "%s has given up position %d, and cannot store its dead letter in '%s' (%s); later entries wait until it can"
  local message = show.utf8(text:format(name_of(handler), position, handler.dead.name, err.message))
  if not handler.refused_letter then
    core.log("warn", ("%s: journal '%s': %s"):format(handler.log.node.name, handler.log.name, message))
  end
  handler.refused_letter = { position = position, message = message }
end

---@param log table
---@return holt.JournalStall[]|nil
function M.list(log)
  local list = {}
  for _, who in ipairs(lists.keys(log.stalls)) do
    list[#list + 1] = wait_of(log, who)
  end
  for _, handler in ipairs(log.stalled_handlers) do
    if handler.entry and not handler.refused_letter then
      list[#list + 1] = stall_of(handler)
    end
  end
  for _, handler in ipairs(log.handlers) do
    if handler.refused_letter then
      list[#list + 1] = stall_of(handler)
    end
  end
  return list[1] and list
end

return M
