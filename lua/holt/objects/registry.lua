--- The open handles of a node's shared objects, by kind and name.
--
-- Handles outlive a reload, but code that names no options gets only a handle that its own run of the script has asked for. A handle that
-- only closed runs have asked for is *left over*: it stays open as long as something holds it, and the registry does not.
-- @module holt.objects.registry
local core = require("holt.core")
local handles = require("holt.objects.object.handle")
local kinds = require("holt.objects.object.kinds")
local lists = require("holt.util.lists")
local prompt = require("holt.script.prompt")
local scope = require("holt.script.scope")

local M = {}

---It rises with each new handle and each request for one. Other modules only read it.
M.count = 0

---A scope has asked for a handle. Handlers, jobs and prompts count as a part of the latest run.
---@class holt.HandleRequest
---@field number integer It rises with each request.
---@field group holt.ResourceGroup It holds the handle until the scope closes.
---@field is_of_prompt boolean Only prompts have asked.

---@class holt.OpenHandle
---@field number integer It rises with each new handle.
---@field requests table<holt.Scope, holt.HandleRequest>

local WEAK_KEYS = { __mode = "k" }
local NONE = {}

-- The handles by their numbers. While a finaliser refers to a dead handle, it stays a weak key, but not a weak value.
local living = setmetatable({}, { __mode = "v" }) ---@type table<integer, holt.Object>

---@param object holt.Object
---@return string
local function id_of(object)
  return object.kind .. "\0" .. object.name
end

---@param object holt.Object
---@return holt.OpenHandle|nil
local function entry_of(object)
  return (object.node.objects_open[id_of(object)] or NONE)[object]
end

-- Drop the names whose handles have all been collected.
---@param node holt.Node
local function prune(node)
  for id, open in pairs(node.objects_open) do
    if next(open) == nil then
      node.objects_open[id] = nil
    end
  end
end

local HANDLE = scope.kind({
  name = "handle",
  is_passive = true,
  close = function(group, reason)
    if reason ~= "reload" and reason ~= "refused" then
      return
    end
    for object in pairs(group.members) do
      local entry = entry_of(object)
      if entry then
        entry.requests[group.scope] = nil
        handles.set_left_over(object, next(entry.requests) == nil)
      end
    end
    group.members = {}
    prune(group.node)
  end,
})

---A handle was made.
---@param object holt.Object
function M.add(object)
  local by_id, id = object.node.objects_open, id_of(object)
  M.count = M.count + 1
  by_id[id] = by_id[id] or setmetatable({}, WEAK_KEYS)
  by_id[id][object] = { number = M.count, requests = {} }
  living[M.count] = object
end

-- Whether a handler that asks for this handle may be the former script at its last work.
---@param entry holt.OpenHandle
---@return boolean
local function is_of_draining_run(entry)
  for owner in pairs(entry.requests) do
    if owner.state == "draining" and owner.run ~= scope.latest then
      return true
    end
  end
  return false
end

---The running code has asked for this handle.
---@param object holt.Object
function M.note(object)
  local current, entry = scope.current(), assert(entry_of(object))
  local owner = current or scope.latest
  local request = entry.requests[owner]
  if request and (not request.is_of_prompt or prompt.is_calling()) then
    return
  elseif not current and is_of_draining_run(entry) then
    return
  end
  local group = scope.group(owner, HANDLE, object.node)
  M.count = M.count + 1
  group.members[object], entry.requests[owner] = true, { number = M.count, group = group, is_of_prompt = prompt.is_calling() }
  handles.set_left_over(object, false)
end

-- The number of the first request for a handle that counts for the running code.
---@param entry holt.OpenHandle
---@return integer|nil
local function asked_at(entry)
  local run, first = scope.current_run() or scope.latest, nil
  for owner, request in pairs(entry.requests) do
    local is_of_run = owner.run == run or owner.next_run == run
    if is_of_run and (not request.is_of_prompt or prompt.is_calling()) then
      first = math.min(first or request.number, request.number)
    end
  end
  return first
end

---The handle that the name alone gives: the script's one without options, or else its newest.
---@param node holt.Node
---@param kind string
---@param name string
---@return holt.Object|nil
---@return integer count Of the script's handles with this name, which all differ in their options.
function M.by_name(node, kind, name)
  local plain, newest, greatest, found = nil, nil, 0, 0
  for object, entry in pairs(node.objects_open[kind .. "\0" .. name] or NONE) do
    local number = asked_at(entry)
    if number then
      found = found + 1
      if next(object.given) == nil then
        plain = object
      elseif number > greatest then
        newest, greatest = object, number
      end
    end
  end
  return plain or newest, found
end

---The handle that the script has asked for first. For an offline map, it is the handle that reads the whole map from the cluster.
---@param node holt.Node
---@param kind string
---@param name string
---@param is_wanted? fun(object: any): boolean Only such handles count.
---@return holt.Object|nil
function M.first_of_script(node, kind, name, is_wanted)
  local first, least = nil, math.huge
  for object, entry in pairs(node.objects_open[kind .. "\0" .. name] or NONE) do
    local number = (not is_wanted or is_wanted(object)) and asked_at(entry)
    if number and number < least then
      first, least = object, number
    end
  end
  return first and rawget(first, "whole") or first
end

---Whether any handle of any kind is open under a name.
---@param node holt.Node
---@param name string
---@return boolean
function M.has_name(node, name)
  for kind in pairs(kinds.KINDS) do
    if node.objects_open[kind .. "\0" .. name] then
      return true
    end
  end
  return false
end

---A handle was closed.
---@param object holt.Object
function M.forget(object)
  local by_id, id, entry = object.node.objects_open, id_of(object), entry_of(object)
  if not entry then
    return
  end
  for _, request in pairs(entry.requests) do
    request.group.members[object] = nil
  end
  by_id[id][object] = nil
  by_id[id] = next(by_id[id]) and by_id[id]
end

---@param open table<holt.Object, holt.OpenHandle>
---@return holt.Object[]
local function oldest_first(open)
  local all = lists.keys(open, function(a, b) return open[a].number < open[b].number end)
  return lists.filter(all, function(object) return living[open[object].number] ~= nil end)
end

---Open handles of a kind, of one name or of all. Those of one name are in the order in which they were made.
---@param node holt.Node
---@param kind string
---@param name? string
---@return table[]
function M.open_objects(node, kind, name)
  if name then
    return oldest_first(node.objects_open[kind .. "\0" .. name] or NONE)
  end
  local all = {}
  for id, open in pairs(node.objects_open) do
    if id:sub(1, #kind + 1) == kind .. "\0" then
      local list = oldest_first(open)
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

---The kind and the stored codecs of an object; nothing if there is no such object.
---@param node holt.Node
---@param name string
---@return { kind: string, options: string }|nil about
---@return holt.Error? err
function M.describe(node, name)
  local view, about = core.object_view(node, name)
  if not view then
    return nil, about
  end
  view:close()
  return about
end

---Close all handles of a node.
---@param node holt.Node
function M.close_all(node)
  for _, open in pairs(node.objects_open) do
    for _, object in ipairs(oldest_first(open)) do
      object:close()
    end
  end
end

return M
