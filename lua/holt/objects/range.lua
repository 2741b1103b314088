--- The options `prefix`, `after` and `limit` of a loop over keys: checking them, and applying them to the entries of a transaction.
-- @module holt.objects.range
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local options = require("holt.util.options")

local M = {}

local FIRST = loop.FIRST

M.RULES = { prefix = { "string" }, after = { "any" }, limit = { "integer", min = 0 } }

local WEAK_KEYS, WEAK_VALUES = { __mode = "k" }, { __mode = "v" }
local MISORDERED = "%s: pages would skip or repeat keys, because the first page was not read in key order; give 'limit' to each page"

---A loop without a range has the order of the keys' bytes, so a page with `after` cannot continue it.
---@class holt.UnorderedLoop
---@field latest_keys fun(): any, any Its last two keys, because a page may read one key more than it shows.
---@field has_empty_options boolean It was given an empty table, as a first page with `after = nil` is.
---@field running { thread?: thread, iterator?: function } Weak references, since the iterator holds a view.

---A task's last loop or page on one handle.
---@class holt.TaskScan
---@field is_live? fun(): boolean Whether the task still runs, since a later task may reuse its coroutine. Nil on the main thread.
---@field unordered? holt.UnorderedLoop Nil if it has read in key order.

local scans = setmetatable({}, WEAK_KEYS) ---@type table<table, table<thread, holt.TaskScan>> By handle and task.
local latest_loops = setmetatable({}, WEAK_KEYS) ---@type table<table, holt.UnorderedLoop> By handle, of any task.

---@class holt.KeyRange
---@field prefix? string
---@field after? string A key as bytes.
---@field limit? integer

---Note the running task's new scan, and return its previous one.
---@param handle table
---@param unordered? holt.UnorderedLoop
---@return holt.TaskScan|nil
local function note_scan(handle, unordered)
  scans[handle] = scans[handle] or setmetatable({}, WEAK_KEYS)
  local by_task, task = scans[handle], core.task_thread()
  local previous = by_task[task]
  by_task[task] = { is_live = core.lifetime(), unordered = unordered }
  latest_loops[handle] = unordered
  if previous and previous.is_live and not previous.is_live() then
    return nil
  end
  return previous
end

---Whether this loop was left at the key `after`. A page inside of the loop is no next page.
---@param unordered holt.UnorderedLoop|nil
---@param after any
---@return boolean
local function was_left_at(unordered, after)
  if not unordered or after == nil then
    return false
  end
  local previous, last = unordered.latest_keys()
  if last == nil or (after ~= last and after ~= previous) then
    return false
  end
  local thread, iterator = unordered.running.thread, unordered.running.iterator
  return not (thread and iterator and loop.is_in_for(thread, iterator))
end

---Raise if a page continues a loop without a range. Another task's loop may have ended at the same key by chance. So that is an error
---only if the page has the options of that loop, plus `after`. Otherwise it gets a warning.
---@param handle table
---@param what string
---@param opts { prefix?: string, after?: any, limit?: integer }
local function check_paging(handle, what, opts)
  local latest = latest_loops[handle]
  local own = note_scan(handle)
  if own and was_left_at(own.unordered, opts.after) then
    error(MISORDERED:format(what), options.script_level())
  elseif own and not own.unordered then -- The task continues its own page.
    return
  elseif not (latest and was_left_at(latest, opts.after)) then
    return
  elseif latest.has_empty_options and not (opts.limit or opts.prefix) then
    error(MISORDERED:format(what), options.script_level())
  end
  options.warn(MISORDERED:format(what))
end

---@param handle table A map or record.
---@param what string The function, for a message: "map:pairs"
---@param opts { prefix?: string, after?: any, limit?: integer } They fit RULES.
---@return holt.KeyRange
function M.new(handle, what, opts)
  local key_codec, after = handle.spec.key, opts.after
  if opts.prefix and key_codec ~= codecs.raw and key_codec ~= codecs.msgpack then
    local text = "%s: option 'prefix' needs the key codec msgpack or raw; with another codec, compare the keys in the loop"
    error(text:format(what), options.script_level())
  elseif after ~= after then
    error(("%s: option 'after' is not a number (NaN); give the last key of the previous page"):format(what), options.script_level())
  end
  if key_codec == codecs.msgpack then -- Other keys have only one order.
    check_paging(handle, what, opts)
  end
  return { prefix = opts.prefix, after = after ~= nil and must(core.object_encode(handle[1], after, true)) or nil, limit = opts.limit }
end

---As `loop.over`, for the entries of a view. It notes how far a loop without a range gets, because a page with `after` has another order.
---@param handle table
---@param range holt.KeyRange
---@param next_entry function
---@param view any Nil if the loop holds nothing.
---@param gives_values boolean It leaves the keys out.
---@param opts? table The options of the loop.
---@return function iterator
---@return nil
---@return table first
function M.over(handle, range, next_entry, view, gives_values, opts)
  local previous, last
  local function iterator(_, control)
    if control == FIRST and view then
      loop.enter(iterator, view)
    end
    local key, value = next_entry()
    previous, last = last, key
    if gives_values then
      return value
    end
    return key, value
  end
  if not next(range) and handle.spec.key == codecs.msgpack then
    note_scan(handle, {
      latest_keys = function() return previous, last end,
      has_empty_options = opts ~= nil and next(opts) == nil,
      running = setmetatable({ thread = coroutine.running(), iterator = iterator }, WEAK_VALUES),
    })
  end
  return iterator, nil, FIRST
end

---The keys that lie in a range, in its order.
---@param handle table
---@param range holt.KeyRange
---@param keys string[] As bytes.
---@return string[]
function M.select(handle, range, keys)
  local wanted = {}
  for i, place in ipairs(core.object_select(handle[1], keys, range.prefix, range.after, range.limit)) do
    wanted[i] = keys[place]
  end
  return wanted
end

return M
