--- Loops in runs that release 0.3 has begun. Its `pairs` went in the order of one process, and the records follow that order.
--
-- - Keys that are no strings have the same order in every process, and keep it.
-- - Keys that the names of records mention go first, in the order of those records.
-- - Otherwise the records do not tell for which keys the steps were done. A run that stands in the middle of such a loop is stuck.
-- @module holt.workflow.engine.replay.unsorted
local defer = require("holt.util.defer")
local lists = require("holt.util.lists")

local M = {}

local UNKNOWN = "holt 0.3 has done a part of this loop over `pairs`, and the names of its steps do not tell for which keys. "
  .. "Find that out, let the code go over a list that has those keys first, and retry the run; or cancel it by force"

---Whether a worker of 0.3 has written the run's first record.
---@param run holt.workflow.Run
---@return boolean
function M.is_old(run)
  return run.count > 0 and not run.is_sorted
end

---The names of the records of 0.3 that the replay has not come to, in their order.
---@param replay holt.workflow.Replay
---@return string[]
local function names_ahead(replay)
  local records, names = replay.run.records, {}
  for name, record in pairs(records) do
    if not (record.is_sorted or replay.used[name]) then
      names[#names + 1] = name
    end
  end
  table.sort(names, function(a, b) return records[a].place < records[b].place end)
  return names
end

---The longest key that is a word of this name.
---@param name string
---@param keys any[]
---@return string|nil
local function mentioned(name, keys)
  local longest
  for _, key in ipairs(keys) do
    local may_be = type(key) == "string" and #key > #(longest or "")
    if may_be and name:find(key, 1, true) and (" " .. name .. " "):find("%W" .. key:gsub("%p", "%%%0") .. "%W") then
      longest = key
    end
  end
  return longest
end

---@param t table
---@return any[]|nil keys Nil if their order depends on the process.
local function in_own_order(t)
  local keys = {}
  for key in next, t do
    if type(key) == "string" then
      return nil
    end
    keys[#keys + 1] = key
  end
  return keys
end

---The order in which this replay goes over a table.
---@param replay holt.workflow.Replay
---@param t table
---@param sorted any[] Its keys.
---@return any[] keys
---@return boolean is_guess Records of 0.3 may have been made in another order.
function M.reorder(replay, t, sorted)
  if #sorted < 2 or not replay or not M.is_old(replay.run) then
    return sorted, false
  end
  local own = in_own_order(t)
  if own then
    return own, false
  end
  local first = {}
  for _, name in ipairs(names_ahead(replay)) do
    first[#first + 1] = mentioned(name, sorted)
  end
  local keys, is_listed = {}, {}
  for _, key in ipairs(lists.joined(first, sorted)) do
    if not is_listed[key] then
      keys[#keys + 1], is_listed[key] = key, true
    end
  end
  return keys, #first == 0
end

---A loop begins whose order is a guess.
---@param replay holt.workflow.Replay
---@return holt.Guard guard The loop closes it when it ends.
function M.watch_loop(replay)
  local loops = replay.guessed_loops or {}
  replay.guessed_loops, loops[#loops + 1] = loops, #names_ahead(replay)
  return defer(function() loops[#loops] = nil end)
end

---The call that makes the run stuck, if it waits inside such a loop and has passed a record of 0.3 there.
---@param replay holt.workflow.Replay
---@return holt.workflow.Call|nil
function M.refusal(replay)
  local ahead_at_start = replay.guessed_loops[1]
  local is_inside = ahead_at_start ~= nil and coroutine.status(replay.thread) == "suspended"
  if is_inside and #names_ahead(replay) < ahead_at_start then
    return { kind = "stuck", error = UNKNOWN }
  end
end

return M
