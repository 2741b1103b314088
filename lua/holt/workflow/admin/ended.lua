--- Lists of ended runs. Each state has a list of its own, which is sorted by position, and the state "ended" merges them.
--
-- The position of a run is its id. With `since` or `before` the time of its end precedes the id. A member reads the lists that its
-- state keeps (runtime/objects/runs/search.c). A client asks its member for pages: see listing.lua.
-- @module holt.workflow.admin.ended
local core = require("holt.core")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local store = require("holt.workflow.store")

local M = {}

---The states of runs that each filter selects.
M.STATES = { done = { "done" }, failed = { "failed" }, canceled = { "canceled" }, ended = { "done", "failed", "canceled" } }

local READ_RUNS, TIME_BYTES = 256, 8

---@class holt.workflow.EndedList
---@field store holt.workflow.Store
---@field state string
---@field opts holt.RunListOptions
---@field from string The least position of the next read.
---@field positions string[] Of the last read.
---@field at integer The next one of `positions`.
---@field has_more boolean

---@param opts holt.RunListOptions
---@return boolean
function M.is_by_time(opts)
  return opts.since ~= nil or opts.before ~= nil
end

---@param seconds number
---@return string
local function time_position(seconds)
  return string.pack(">d", seconds > 0 and seconds or 0)
end

---@param list holt.workflow.EndedList
local function read(list)
  local self, opts = list.store, list.opts
  local bytes = must(core.runs_ended(self.node, self.runs.name, list.state, opts.tenant or "", M.is_by_time(opts), list.from, READ_RUNS))
  list.positions = {}
  list.at = 1
  local at = 1
  while at <= #bytes do
    list.positions[#list.positions + 1], at = string.unpack("<s4", bytes, at)
  end
  list.has_more = #list.positions == READ_RUNS
  if list.has_more then
    list.from = list.positions[#list.positions] .. "\0"
  end
end

---@param list holt.workflow.EndedList
---@return string|nil position
local function peek(list)
  if list.at > #list.positions and list.has_more then
    read(list)
  end
  return list.positions[list.at]
end

---@param lists holt.workflow.EndedList[]
---@return holt.workflow.EndedList|nil list
---@return string? position
local function take_first(lists)
  local first, least
  for _, list in ipairs(lists) do
    local position = peek(list)
    if position and not (least and least <= position) then
      first, least = list, position
    end
  end
  if first then
    first.at = first.at + 1
  end
  return first, least
end

-- Nil if the run does not belong to the list, as when it has expired or changed since the list was read.
---@param list holt.workflow.EndedList
---@param position string
---@param id string
---@return holt.RunSummary|nil
local function summary_of(list, position, id)
  local head = must(list.store.runs:get(store.prefix_of(list.state) .. id))
  local opts = list.opts
  if type(head) ~= "table" or head.state ~= list.state then
    return nil
  elseif opts.tenant and head.tenant ~= opts.tenant then
    return nil
  elseif M.is_by_time(opts) and time_position(head.ended or 0) .. id ~= position then
    return nil
  end
  return { id = id, state = head.state, tenant = head.tenant, started = head.started, ended = head.ended, error = head.error,
    version = head.version, canceled_by = head.canceled_by }
end

---The runs after a position, each with its own, at a member. The iterator holds nothing. It raises error tables, as this function does.
---@param self holt.workflow.Store
---@param opts holt.RunListOptions
---@param after? string
---@return fun(): holt.RunSummary|nil, string?
function M.runs(self, opts, after)
  local is_by_time, prefix = M.is_by_time(opts), opts.prefix or ""
  must(self.runs:size({ linearizable = opts.linearizable, timeout = opts.timeout })) -- It waits until this node has the state.
  local from = prefix
  if is_by_time then
    from = time_position(opts.since or 0)
  end
  if after and after >= from then
    from = after .. "\0"
  end
  local lists, limit = {}, opts.before and time_position(opts.before)
  for i, state in ipairs(M.STATES[opts.state]) do
    lists[i] = { store = self, state = state, opts = opts, from = from }
    read(lists[i])
  end
  local pace = loop.pacer()
  return function()
    for list, position in take_first, lists do
      ---@cast position string
      local id = is_by_time and position:sub(TIME_BYTES + 1) or position
      local has_prefix = id:sub(1, #prefix) == prefix
      if limit and position >= limit then
        return nil
      elseif not (has_prefix or is_by_time) then
        return nil
      end
      local run = has_prefix and summary_of(list, position, id)
      if run then
        return run, position
      end
      pace()
    end
  end
end

return M
