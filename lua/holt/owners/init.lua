--- One owner for each key of a map: `map:own` and `map:call`. There is no coordinator, and all state is in an ordinary map.
--
-- Keys hash to partitions, of which each owning node claims an equal share (register.lua). At such a node, a host (host.lua) follows the
-- keys (keys.lua), keeps its claims (claims.lua), and runs an owner for each of its keys (owner.lua). call.lua finds that owner.
-- This file checks arguments, and makes each `map:own` a resource of its scope: a *registration*.
-- @module holt.owners
local arguments = require("holt.util.arguments")
local call = require("holt.owners.call")
local closing = require("holt.util.closing")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local drain = require("holt.script.drain")
local errors = require("holt.errors")
local hosts = require("holt.owners.host")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local owner = require("holt.owners.owner")
local records = require("holt.script.records")
local register = require("holt.owners.register")
local scope = require("holt.script.scope")
local trace = require("holt.trace")

local M = {}

local OWN_RULES = { ttl = { "seconds", min = 0.1, max = 86400 } }
local CALL_RULES = { timeout = { "seconds" } }
local NAME_BYTES = 255 - #register.PREFIX
local LEAVING = 1 -- Seconds for which a node that closes waits for the removal of its offer.

---@class holt.OwnerRegistration
---@field map holt.Map
---@field f function
---@field ttl number
---@field drain_timeout number
---@field record holt.HandlerRecord
---@field entry holt.ScopeEntry
---@field owner_count integer
---@field stop fun() Begin to close. It does not wait.
---@field host? holt.OwnerHost Once its scope is active.
---@field start_error? holt.Error
---@field is_detached? boolean
local Owners = {}
Owners.__index = Owners
Owners.__name = "holt.owners"

---@param self holt.OwnerRegistration
local function detach(self)
  self.is_detached = true
  if self.host then
    self.host:detach(self)
  end
end

---Wait until its owners have ended, and other nodes or the next registration can have their keys.
---@param self holt.OwnerRegistration
---@param deadline? number
---@return boolean
local function await_handover(self, deadline)
  local host = self.host
  return not host or host.changed:wait_until(function()
    return self.owner_count == 0 and (host.has_ended or host.registration ~= nil)
  end, deadline)
end

---Call `visit` with each owner of a detached registration and its busy task, until it returns true.
---@param self holt.OwnerRegistration
---@param visit fun(each: holt.Activation, task: lightuserdata|nil): boolean?
---@return boolean
local function visit_ending(self, visit)
  if not self.is_detached or self.owner_count == 0 then
    return false
  end
  for _, each in pairs(assert(self.host).owners) do
    local task = each.call and each.call.current or each.current
    if each.registration == self and visit(each, task) then
      return true
    end
  end
  return false
end

local OWNER = scope.kind({
  name = "owner",
  is_kept = true,
  start = function(self)
    if self.is_detached then
      return
    end
    self.host, self.start_error = hosts.of(self.map)
    if self.host then
      self.host:attach(self)
    elseif self.entry then -- In a reload this runs after `map:own` has returned, so the error goes into the reload's notes.
      table.insert(self.entry.scope.notes, ("map '%s' has no owners here: %s"):format(self.map.name, self.start_error))
    end
  end,
  drain = detach,
  work = function(self, visit)
    return visit_ending(self, function(_, task) return visit(task, "an owner of map '%s'", self.map.name) end)
  end,
  cancel = function(self, spared, reason)
    if reason ~= "reload" then
      visit_ending(self, function(each) owner.abort(each, spared) end)
    end
  end,
  close = function(self)
    await_handover(self, core.now() + LEAVING)
  end,
})

---Hand all keys over to other nodes, and wait for that.
---@param opts? { timeout?: number }
---@return boolean|nil
---@return holt.Error? err
function Owners:close(opts)
  local timeout = options.check("owners:close", opts, CALL_RULES).timeout
  local was_open = not self.is_detached
  self.stop()
  local current = core.current()
  local is_called_by_owner = current and visit_ending(self, function(_, task) return task == current end)
  if not is_called_by_owner and not await_handover(self, timeout and core.now() + timeout) then
    return errors.fail("timeout", ("map '%s': the hand-over has not ended within %g s; it continues"):format(self.map.name, timeout))
  end
  return was_open
end

---@return string
function Owners:__tostring()
  return ("owners of map '%s'"):format(self.map.name)
end

Owners.__close = closing.metamethod(Owners.close)
object.finish(Owners, "owners", "stop")

---Whether the map has a registration at its node that the running code does not replace by a reload.
---@param map holt.Map
---@return boolean
local function is_registered(map)
  local function is_rival(entry)
    if entry.kind ~= OWNER or entry.node ~= map.node or entry.resource.is_detached then
      return false
    end
    return entry.resource.map.name == map.name and not scope.precedes(entry.scope, scope.current() or scope.process)
  end
  return scope.select(is_rival, map.node)[1] ~= nil
end

---@param what string
---@param map holt.Map
---@return holt.Error|nil
local function check_map(what, map)
  if #map.name > NAME_BYTES then
    arguments.refuse(what, "the name of a map with owners has at most %d bytes", NAME_BYTES)
  elseif map.closed or not core.node_is_open(map.node) then
    return errors.new("closed", ("%s: map '%s' is closed"):format(what, map.name), { may_have_run = false })
  end
end

---@param map holt.Map|{ given: table }
---@param f function
---@param opts? { ttl?: number }
---@return holt.OwnerRegistration|nil
---@return holt.Error? err
function M.own(map, f, opts)
  f = arguments.callable("map:own", f)
  local ttl = options.check("map:own", opts, OWN_RULES).ttl or defaults.own.ttl
  local err = check_map("map:own", map)
  if err then
    return nil, err
  elseif map.given.offline then
    arguments.refuse("map:own", "owners need the cluster; open the map without offline = true")
  elseif is_registered(map) then
    return errors.fail("exists", ("map:own: this node owns keys of map '%s' already; close the earlier handle first"):format(map.name))
  end
  local self = setmetatable({ map = map, f = f, ttl = ttl, drain_timeout = drain.timeout_of(map.node), owner_count = 0 }, Owners)
  function self.stop()
    if not self.is_detached then
      detach(self)
      core.go(function()
        await_handover(self)
        scope.remove(self)
      end)
    end
  end
  self.record = records.of(map.node, "owner", map.name, f)
  self.entry = records.tie(self.record, scope.add(OWNER, self, map.node))
  if self.start_error then
    scope.remove(self)
    return nil, self.start_error
  end
  return self
end

---@param map holt.Map
---@param key any
---@param request any
---@param opts? { timeout?: number }
---@return any ...
function M.call(map, key, request, opts)
  local timeout = opts ~= nil and options.check("map:call", opts, CALL_RULES).timeout or map.timeout
  local err = check_map("map:call", map)
  if err then
    return nil, err
  elseif not trace.is_on then
    return call(map, key, request, timeout)
  end
  local span <close> = trace.enter(trace.current(), require("holt.trace.bus").describe_call, map.name)
  return span:pass(call(map, key, request, timeout))
end

return M
