--- An import pauses the queues of a workflow while it writes. Afterwards each has the longer of two pauses: its own, and the input's.
--
-- Meanwhile the end of its own pause is noted in the map of runs. So the repeat of an interrupted import can tell its pause from an
-- operator's. A pause without an end has no note.
-- @module holt.workflow.store.import_pause
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local store = require("holt.workflow.store")

local M = {}

---The key of a note is this and the role of the queue.
M.PREFIX = "import:"

local ENDLESS = math.huge

-- When the queue's own pause ends; 0 if it has none.
---@param self holt.workflow.Store
---@param role string
---@return number
local function own_end(self, role)
  local queue = role == "jobs" and self.jobs or store.replies(self)
  local counts = must(queue:counts())
  if not counts.is_paused then
    return 0
  elseif counts.resumes_in then
    return clock.now(self.node) + counts.resumes_in
  end
  return must(self.runs:get(M.PREFIX .. role)) or ENDLESS
end

-- Take the length of the input's pause out of its settings.
---@param items any[][]
---@return number|nil seconds
local function take_length(items)
  local item = lists.find_by(items, 1, "settings")
  if not item then
    return nil
  end
  local _, given = core.msgpack_decode(item[2])
  local seconds = given.resumes_in
  given.resumes_in = nil
  item[2] = assert(core.msgpack_encode(given))
  return seconds
end

---Rewrite the items of an import that pause or resume a queue. Raises error tables.
---@param self holt.workflow.Store
---@param role string
---@param items any[][] As in holt.api.transfer.
---@return function|nil finish To be called once the items are written.
function M.merge(self, role, items)
  local seconds = take_length(items)
  local item, place = lists.find_by(items, 1, "pause")
  if not (item and place) then
    return nil
  end
  local key, ends = M.PREFIX .. role, own_end(self, role)
  if item[2] == "hold" then
    if ends < ENDLESS then
      must(self.runs:set(key, ends))
    end
    return nil
  end
  local given = item[4] == 1 and ENDLESS or 0
  local left = math.max(seconds or given, ends - clock.now(self.node))
  if left == ENDLESS then
    item[4] = 1
  elseif left > 0 then
    items[place] = { "settings", (assert(core.msgpack_encode({ resumes_in = left }))) }
  else
    item[4] = 0
  end
  return function() must(self.runs:remove(key)) end
end

---Whether an import has paused the workflow, and has not finished. Raises error tables.
---@param self holt.workflow.Store
---@return boolean
function M.is_held(self)
  return must(self.runs:get(M.PREFIX .. "jobs")) ~= nil and must(self.jobs:counts()).is_paused
end

---An operator pauses the workflow. If an import is under way, let the pause outlast it.
---@param self holt.workflow.Store
---@param opts { seconds?: number, timeout?: number }
function M.extend(self, opts)
  local key, waiting = M.PREFIX .. "jobs", { timeout = opts.timeout }
  local noted = self.runs:get(key, waiting)
  if noted and opts.seconds then
    self.runs:update_if(key, math.max(noted, clock.now(self.node) + opts.seconds), noted, waiting)
  elseif noted then
    self.runs:remove(key, waiting)
  end
end

return M
