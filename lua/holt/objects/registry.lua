--- The open handles of a node's shared objects, by kind and name.
--
-- Handles outlive a reload, but code that names no options gets only a handle that its own run of the script has asked for.
-- @module holt.objects.registry
local core = require("holt.core")
local lists = require("holt.util.lists")
local scope = require("holt.script.scope")

local M = {}

local WEAK_KEYS = { __mode = "k" }
local asked, count = setmetatable({}, WEAK_KEYS), 0 -- by run and handle: a number that rises with each first request

-- The handles that a run has asked for. Handlers, jobs and prompts count as a part of the latest run.
local function asked_by(run)
  run = run or scope.latest
  asked[run] = asked[run] or setmetatable({}, WEAK_KEYS)
  return asked[run]
end

---The running code has asked for this handle.
function M.note(handle)
  local run = scope.current()
  if asked_by(run)[handle] then
    return
  end
  for _, former in ipairs(run and {} or scope.runs()) do
    if former.number < scope.latest.number and asked_by(former)[handle] then -- this may be the old code at its last work
      return
    end
  end
  count = count + 1
  asked_by(run)[handle] = count
end

---The handles of an object that the script of the running code has asked for, in that order.
---@return holt.Object[]
function M.of_script(node, kind, name)
  local numbers = asked_by(scope.current())
  local list = lists.filter(M.open_objects(node, kind, name), function(handle) return numbers[handle] end)
  table.sort(list, function(a, b)
    return numbers[a] < numbers[b]
  end)
  return list
end

---The first handle of `of_script`. For an offline map, it is the handle that reads the whole map from the cluster.
---@return holt.Object|nil
function M.first_of_script(node, kind, name)
  local handles = node.objects_open[kind .. "\0" .. name]
  if not handles then
    return nil
  end
  local numbers, first, least = asked_by(scope.current()), nil, math.huge
  for i = 1, #handles do
    local number = numbers[handles[i]]
    if number and number < least then
      first, least = handles[i], number
    end
  end
  return first and rawget(first, "whole") or first
end

---A handle was closed.
function M.forget(object)
  local open, id = object.node.objects_open, object.kind .. "\0" .. object.name
  lists.remove(open[id] or {}, object)
  open[id] = open[id] and open[id][1] and open[id]
end

---Open handles of a kind, of one name or of all.
function M.open_objects(node, kind, name)
  if name then
    return node.objects_open[kind .. "\0" .. name] or {}
  end
  local all = {}
  for id, list in pairs(node.objects_open) do
    if id:sub(1, #kind + 1) == kind .. "\0" then
      table.move(list, 1, #list, #all + 1, all)
    end
  end
  return all
end

---An object of the cluster, as `node:objects` lists it. A client that may not read it does not find it; with `is_needed` it is told so.
---@param node holt.Node
---@param name string
---@param is_needed? boolean
---@return table|nil
---@return holt.Error? err
function M.find(node, name, is_needed)
  local list, err = core.cluster_objects(node, name, is_needed)
  return lists.find_by(list or {}, "name", name), err
end

---Close all handles of a node.
---@param node holt.Node
function M.close_all(node)
  for _, list in pairs(node.objects_open) do
    for _, object in ipairs({ table.unpack(list) }) do
      object:close()
    end
  end
end

return M
