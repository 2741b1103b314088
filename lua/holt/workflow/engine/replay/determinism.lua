--- Makes a replay the same in every process. Lua orders the keys of a table by a hash that differs between processes, so in a
-- workflow's function `pairs` and `next` go in sorted order. What cannot be made the same, such as a clock, is an *impurity*:
-- the run waits for mended code. A run that an older release has begun only gets a warning, since its records may depend on the read.
-- runtime/scripting/binding/script/determinism.c calls the hooks.
-- @module holt.workflow.engine.replay.determinism
local core = require("holt.core")
local options = require("holt.util.options")
local trace = require("holt.trace")
local unsorted = require("holt.workflow.engine.replay.unsorted")

local M = {}

local OWN = debug.getinfo(1, "S").source:match("^(.*)workflow")
local RANKS = { number = 1, string = 2, boolean = 3 }
local SOURCES = { clock = "reads a clock", chance = "draws a random number", object = "uses a shared object" }
local UNSORTABLE = "has a loop over keys that are tables or functions, whose order differs between replays; use a list or names as keys, "
  .. "or move the loop into w:step"
local OLDER_RUN = "workflow '%s' %s. Runs that an older release has begun go on, but a new run that comes here gets stuck"

-- What these modules read does not reach the script: they write the log, count, open handles, or are the calls of `w`.
local HARMLESS = { "log", "metric", "node/layers", "objects/init", "workflow/engine/calls", "workflow/init" }

local hooks = { own_source = OWN }
local current ---@type holt.workflow.Replay Nil in an undo, which only sorts its keys.
local walks = setmetatable({}, { __mode = "k" }) ---@type table<table, table> By table: the key that follows each key.

---@class holt.workflow.Impurity
---@field line string "file:line"
---@field error string

---Whether a release before 0.10 has written the run's first record.
---@param run holt.workflow.Run
---@return boolean
function M.is_older(run)
  return run.count > 0 and not run.is_pure
end

---Whether a new run may take another path than this replay has taken so far.
---@param replay holt.workflow.Replay
---@return boolean
local function is_guarded(replay)
  local run = replay.run
  if replay.has_read_version and run.version < assert(run.workflow).version then
    return true
  end
  return replay.guards ~= nil
end

---The function does what could differ in its next replay. `Replay:next` makes the run stuck, also if the function catches the error.
---Only the first impurity raises, so that a loop around a `pcall` comes to an end.
---@param text string
---@param line string
local function refuse(text, line)
  local impurity = { line = line, error = "the code " .. text }
  if M.is_older(current.run) then
    options.warn(OLDER_RUN:format(current.run.store.name, text), line)
    if not is_guarded(current) then
      current.tolerated = current.tolerated or impurity
    end
  elseif not current.impurity then
    current.impurity = impurity
    error(("%s: %s"):format(line, impurity.error), 0)
  end
end

--- The order of keys --------------------------------------------------------------------------------------------------

---@param a number|string|boolean
---@param b number|string|boolean
---@return boolean
local function is_before(a, b)
  if type(a) ~= type(b) then
    return RANKS[type(a)] < RANKS[type(b)]
  elseif type(a) == "boolean" then
    return b and not a
  end
  return a < b
end

---@param t table
---@param removed? any A key that the table has had.
---@return any[] keys
local function sorted_keys(t, removed)
  local keys, objects = {}, {}
  if removed ~= nil then
    table.insert(RANKS[type(removed)] and keys or objects, removed)
  end
  for key in next, t do
    table.insert(RANKS[type(key)] and keys or objects, key)
  end
  table.sort(keys, is_before)
  if objects[2] and current then
    refuse(UNSORTABLE, current:line())
  end
  return table.move(objects, 1, #objects, #keys + 1, keys)
end

---@param keys any[]
---@return table followers The key that follows each key. The last one is followed by the table itself.
local function chained(keys)
  local followers = {}
  local previous = followers
  for i = 1, #keys do
    followers[previous], previous = keys[i], keys[i]
  end
  followers[previous] = followers
  return followers
end

---As `next`, it passes over keys that the loop has removed.
---@param t table
---@param followers table
---@param key any
---@return any key
---@return any? value
local function advance(t, followers, key)
  if key == nil then
    key = followers
  end
  repeat
    key = followers[key]
    if key == nil or rawequal(key, followers) then
      return nil
    end
  until rawget(t, key) ~= nil
  return key, rawget(t, key)
end

---@param t table
---@return any ... As `pairs`.
function hooks.pairs(t)
  local keys, is_guess = unsorted.reorder(current, t, sorted_keys(t))
  local followers = chained(keys)
  local function iterate(_, key)
    return advance(t, followers, key)
  end
  if is_guess then
    return iterate, t, nil, unsorted.watch_loop(current)
  end
  return iterate, t, nil
end

---`next(t)` often only asks whether a table is empty, so this neither sorts nor refuses.
---@param t table
---@return any key
local function least_key(t)
  local least
  for key in next, t do
    if RANKS[type(key)] and (least == nil or is_before(key, least)) then
      least = key
    end
  end
  if least == nil then
    return (next(t))
  end
  return least
end

---@param t table
---@param key any
---@return any key
---@return any? value
function hooks.next(t, key)
  if key == nil and not (current and unsorted.is_old(current.run)) then
    walks[t], key = nil, least_key(t)
    if key == nil then
      return nil
    end
    return key, rawget(t, key)
  end
  if not walks[t] or walks[t][key] == nil then
    local removed
    if rawget(t, key) == nil then
      removed = key
    end
    walks[t] = chained((unsorted.reorder(current, t, sorted_keys(t, removed))))
  end
  return advance(t, walks[t], key)
end

--- Reads --------------------------------------------------------------------------------------------------------------

---@param frame debuginfo Of one of holt's modules.
---@return boolean
local function is_harmless(frame)
  for _, module in ipairs(HARMLESS) do
    if frame.source:sub(#OWN + 1, #OWN + #module) == module then
      return true
    end
  end
  return frame.what == "main" -- The module is being loaded.
end

---@param source "clock"|"chance"|"object"
function hooks.read(source)
  if collectgarbage("isrunning") == nil then -- Lua is calling a finalizer, which has only interrupted the function.
    return
  end
  local text = SOURCES[source] .. " outside a step, so a replay may see another value; do that in w:step, and use what the step returns"
  for level = 2, math.maxinteger do
    local frame = debug.getinfo(level, "Sl")
    if not frame then -- The function has left the stack by a tail call.
      return
    elseif frame.source:sub(1, #OWN) == OWN then
      if is_harmless(frame) then
        return
      end
    elseif frame.what ~= "C" then
      return refuse(text, ("%s:%d"):format(frame.short_src, frame.currentline))
    end
  end
end

--- A replay -----------------------------------------------------------------------------------------------------------

---As under `trace.suppress`, but without the cost of its guard. This call neither raises nor yields.
---@param replay holt.workflow.Replay
---@return any ... As `coroutine.resume`.
local function resume_untraced(replay)
  local contexts, task = trace.contexts, core.current() or true
  local context = contexts[task]
  contexts[task] = false
  local ok, value, why = core.replaying(hooks, coroutine.resume, replay.thread)
  contexts[task] = context
  return ok, value, why
end

---Resume the function of a replay. Nothing in it may wait, and it makes no spans, since each replay would repeat them.
---@param replay holt.workflow.Replay
---@return boolean ok As `coroutine.resume`.
---@return any value
---@return any why
function M.resume(replay)
  local outer = current
  current = replay
  local ok, value, why
  if trace.is_on then
    ok, value, why = resume_untraced(replay)
  else
    ok, value, why = core.replaying(hooks, coroutine.resume, replay.thread)
  end
  current = outer
  if ok and replay.guessed_loops then
    value = unsorted.refusal(replay) or value
  end
  return ok, value, why
end

return M
