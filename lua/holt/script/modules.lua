--- What a reload does to the resources of modules.
--
-- A module beside the script runs again in each run, and what it opens belongs to that run. Any other module runs once, in a scope of
-- its own: a *part* of the run that has required it. The part passes to the next run, with all that it has opened, if
--
-- - the new top level requires the module, or a module whose part passes on has required it;
-- - code outside a top level has required it, because a reload cannot tell whether that code still does; or
-- - `holt.stash` or another kept module holds it.
--
-- Otherwise, or if the new run loads the module again, the part ends with its run.
-- @module holt.script.modules
local lists = require("holt.util.lists")
local reach = require("holt.script.reach")
local scope = require("holt.script.scope")
local tables = require("holt.util.tables")

local M = {}

---@class holt.ModulePart: holt.Scope
---@field name string
---@field requires table<string, true> The modules that its top level has required.
---@field is_beside? boolean A reload unloads it. It has a part because a kept module has required it.
---@field is_pinned? boolean Code outside a top level has required it.

local parts = {} ---@type table<string, holt.ModulePart> Of the latest load of each module.
local parts_before ---@type table<string, holt.ModulePart>|nil While a reload prepares.
local loaders = {} ---@type function[] The chunks of the modules that the preparing run has loaded.
local unrequired = {} ---@type table<string, true>

---@param run holt.Scope
---@param name string
---@param requires table<string, true>
---@return holt.ModulePart
local function new_part(run, name, requires)
  local part = scope.new_part(run) --[[@as holt.ModulePart]]
  part.name, part.requires = name, requires
  return part
end

---@param part holt.ModulePart|nil
---@param run holt.Scope
local function pass_on(part, run)
  if part and scope.run_of(part) ~= run then
    scope.promise(part, run)
    for name in pairs(part.requires) do
      pass_on(parts[name], run)
    end
  end
end

---@param run holt.Scope
local function pass_on_pinned(run)
  for name, part in pairs(parts) do
    if part.is_pinned and package.loaded[name] then
      pass_on(part, run)
    end
  end
end

---While a reload prepares: the modules that stay loaded, and that the new top level has not required so far.
---@return table<string, true>
function M.unrequired()
  return parts_before and unrequired or {}
end

---@param name string
local function note_required(name)
  if unrequired[name] then
    unrequired[name] = nil
    for other in pairs(parts[name] and parts[name].requires or {}) do
      note_required(other)
    end
  end
end

---The running code has required this module.
---@param name string
function M.required(name)
  local part = parts[name]
  if not part then
    return
  end
  local context = scope.context() or {}
  local owner = context.scope --[[@as holt.ModulePart]]
  if context.is_of_module then
    owner.requires[name] = true
  end
  if context.role ~= "top" then
    part.is_pinned = not part.is_beside
  elseif owner.state == "preparing" then
    pass_on(part, owner.run)
    note_required(name)
  end
end

-- The scope in which a module begins to load. A handler has none, and counts as a part of the latest run.
---@param context holt.TaskContext|nil
---@return holt.Scope|nil
local function loading_scope(context)
  local owner = context and (context.scope or scope.latest)
  if owner and owner ~= scope.process and (owner.state == "preparing" or owner.state == "active") then
    return owner
  end
end

---A module is about to run.
---@param name string
---@param loader function
---@param is_beside boolean
---@return holt.TaskContext|nil context The one to run it in.
function M.begin(name, loader, is_beside)
  local context = scope.context()
  local owner = loading_scope(context)
  reach.loaded(name, not is_beside and debug.getinfo(loader, "S").source or nil)
  if parts_before and owner and owner.state == "preparing" then
    table.insert(loaders, loader)
  end
  if parts[name] then
    parts[name].next_run, parts[name], unrequired[name] = nil, nil, nil
  end
  if not (context and owner) or is_beside and owner == owner.run then
    return context
  end
  local part = new_part(owner.run, name, {})
  parts[name], part.is_beside = part, is_beside
  M.required(name)
  return { role = context.role, scope = part, is_late = context.is_late, is_of_module = true }
end

---A reload begins, and has unloaded the modules beside the script.
---@param run holt.Scope
function M.prepare(run)
  parts_before, unrequired = tables.merged(parts), lists.set(lists.keys(parts))
  pass_on_pinned(run)
end

---The new run was refused.
---@return function[] chunks Of the modules that it has loaded.
function M.restore()
  local chunks = loaders
  loaders = {}
  parts, parts_before = assert(parts_before), nil
  return chunks
end

-- The modules that would lose resources if this run took over now.
---@param run holt.Scope
---@return table<string, true>
local function losers(run)
  local names = {}
  for _, entry in ipairs(scope.select(function(entry) return scope.precedes(entry.scope, run) end)) do
    local part = entry.scope --[[@as holt.ModulePart]]
    if parts[part.name] == part and not part.is_beside and not entry.kind.is_passive then
      names[part.name] = true
    end
  end
  return names
end

---The top level of the new run has returned. A module that loses its resources is unloaded, so that a later `require` runs it again.
---@param run holt.Scope
function M.accept(run)
  pass_on_pinned(run)
  local names = losers(run)
  if next(names) then
    local stashed, held = reach.kept(), reach.from_modules(names)
    for name in pairs(names) do
      local module = package.loaded[name]
      if module and (stashed[module] or held[module]) then
        pass_on(parts[name], run)
      end
    end
  end
  for _, name in ipairs(lists.keys(losers(run))) do
    package.loaded[name], parts[name] = nil, nil
    table.insert(run.notes, ("the script does not require the module '%s' any more; closing what it has opened"):format(name))
  end
  for name, part in pairs(parts) do
    if scope.run_of(part) ~= run then
      -- A module that stays loaded needs a part, which leads to the modules that it has required.
      parts[name] = not part.is_beside and new_part(run, name, part.requires) or nil
    end
  end
  parts_before = nil
  loaders = {}
end

return M
