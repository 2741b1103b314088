--- The answer to `holt tasks`: the tasks of this process, in groups of equal stacks. Its size is bounded.
-- @module holt.script.task_list
local branches = require("holt.script.branches")
local core = require("holt.core")
local json = require("holt.json")
local lists = require("holt.util.lists")
local records = require("holt.script.records")
local stacks = require("holt.script.stacks")

local M = {}

local GROUPS_MAX = 200
local SAMPLES_MAX = 10
local SLICE = 0.01 -- Other tasks get a turn after so many seconds.

---@class holt.TaskListing
---@field answer table
---@field by_key table<integer, table>
---@field sources table<string, string[]>
---@field with_own? boolean

---@param sample holt.TaskSample
---@return table group
local function new_group(sample)
  local frames, is_cut = stacks.frames(sample.coroutines)
  local group = { count = 0, state = sample.state, oldest = sample.age, youngest = sample.age, is_cut = is_cut }
  group.tasks, group.stack, group.holt_stack = json.array(), json.array(), json.array()
  for i, frame in ipairs(frames) do
    local caller = frames[i + 1]
    if frame.is_script and not (caller and caller.is_script) then
      frame.name = nil -- It would be the name of a variable of holt.
    end
    if frame.what ~= "C" then
      local place = stacks.clip(("%s:%d"):format(frame.short_src, frame.currentline))
      local shown = frame.is_script and group.stack or group.holt_stack
      table.insert(shown, { place = place, name = frame.name and stacks.clip(frame.name) })
    end
  end
  local record = records.get(sample.record or 0)
  if record then
    group.handler = { kind = record.kind, name = record.name, place = stacks.clip(record.place) }
  elseif sample.where and stacks.is_script_place(sample.where) then
    local kind, place = sample.where:match("^(.-) at (.*)$")
    group.handler = { kind = kind, place = stacks.clip(place) }
  end
  group.is_own = not group.handler and not group.stack[1]
  return group
end

---@param listing holt.TaskListing
---@param key integer
---@param found holt.TaskGroup
local function add(listing, key, found)
  local answer, group = listing.answer, listing.by_key[key]
  answer.count = answer.count + found.count
  if not group and #answer.groups == GROUPS_MAX then
    answer.unlisted = answer.unlisted + found.count
    return
  end
  group = group or new_group(found[1])
  listing.by_key[key] = group
  local is_wanted = listing.with_own or group.state == "running"
  if group.is_own and not is_wanted then
    answer.folded = answer.folded + found.count
    return
  elseif group.count == 0 then
    table.insert(answer.groups, group)
  end
  group.count = group.count + found.count
  group.oldest, group.youngest = math.max(group.oldest, found.oldest), math.min(group.youngest, found.youngest)
  for i = 1, math.min(#found, SAMPLES_MAX - #group.tasks) do
    local task = { id = found[i].id, age = found[i].age }
    local keyed = records.keyed_tasks[branches.callers[found[i].task] or found[i].task]
    if keyed then
      task.key = records.key_text(keyed.key)
    end
    if group.state == "waiting" then
      task.waits_for = stacks.wait(stacks.frames(found[i].coroutines), listing.sources)
    end
    table.insert(group.tasks, task)
  end
end

---@param listing holt.TaskListing
---@param after integer
---@return integer|nil after For the next slice.
local function add_slice(listing, after)
  local groups, following = core.task_scan(after)
  local keys = lists.keys(groups, function(a, b) return groups[a][1].id < groups[b][1].id end)
  for _, key in ipairs(keys) do
    add(listing, key, groups[key])
  end
  return following
end

local function comes_first(a, b)
  if (a.state == "running") ~= (b.state == "running") then
    return a.state == "running"
  elseif a.is_own ~= b.is_own then
    return b.is_own
  elseif a.count ~= b.count then
    return a.count > b.count
  end
  return a.tasks[1].id < b.tasks[1].id
end

---@param with_own? boolean
---@return holt.TaskListing
local function new_listing(with_own)
  return { answer = { count = 0, folded = 0, unlisted = 0, groups = json.array() }, by_key = {}, sources = {}, with_own = with_own }
end

---All tasks but the caller's. Others run meanwhile; on a busy node the listing takes half of the time.
---@param with_own? boolean List holt's own tasks, too.
---@return table answer
function M.list(with_own)
  local listing, expected = new_listing(with_own), core.task_count()
  local pause_at = core.now() + SLICE
  local after = add_slice(listing, 0)
  while after and listing.answer.count < expected do -- New tasks must not keep the listing from ending.
    local now = core.now()
    if now >= pause_at then
      core.sleep(0)
      pause_at = core.now() + math.max(SLICE, core.now() - now)
    end
    after = add_slice(listing, after)
  end
  table.sort(listing.answer.groups, comes_first)
  return listing.answer
end

---From within the watchdog: the code that holds the loop, and one slice of the other tasks, since no heartbeat leaves meanwhile.
---@param with_own boolean
---@param seconds number
---@param running thread
---@return table answer
function M.held(with_own, seconds, running)
  local listing = new_listing(with_own)
  local answer = listing.answer
  local sample = core.task_sample() or { id = 0, age = seconds, state = "running", coroutines = {} }
  if sample.coroutines[#sample.coroutines] ~= running then
    table.insert(sample.coroutines, running)
  end
  add(listing, 0, { sample, count = 1, oldest = sample.age, youngest = sample.age })
  if add_slice(listing, 0) then
    answer.unlisted = answer.unlisted + core.task_count() - answer.count
    answer.count = core.task_count()
  end
  answer.held = seconds
  table.sort(answer.groups, comes_first)
  return answer
end

return M
