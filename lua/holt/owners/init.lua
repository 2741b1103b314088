--- One owner for each key of a map: `map:own`, `map:call` and `map:owner`. There is no coordinator, and all state is in an ordinary map.
--
-- Keys hash to partitions, of which each owning node claims an equal share (register.lua). At such a node, a host (host.lua) follows the
-- keys (keys.lua), keeps its offer and claims (offer.lua, claims.lua), and runs an owner for each of its keys (owner.lua, pacing.lua).
-- call.lua finds that owner, answer.lua gives it the call, and txn.lua fences its writes.
-- This file checks arguments, and makes each `map:own` a resource of its scope: a *registration*.
-- @module holt.owners
local answer = require("holt.owners.answer")
local arguments = require("holt.util.arguments")
local branches = require("holt.script.branches")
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
local terms = require("holt.script.terms")
local trace = require("holt.trace")
local txn = require("holt.owners.txn")

local M = {}

local OWN_RULES = { ttl = { "seconds", min = 0.1, max = 86400 } }
local CALL_RULES = { timeout = { "seconds" } }
local LEAVING = 1 -- Seconds for which a node that closes waits for the removal of its offer.

owner.class.serve = answer.serve
owner.class.txn = txn.run
object.finish(owner.class, "owner", "encoded_key")

---@class holt.OwnerRegistration
---@field map holt.Map
---@field f function
---@field ttl number
---@field drain_timeout number
---@field record holt.HandlerRecord
---@field entry holt.ScopeEntry
---@field owner_count integer
---@field ending table<holt.Activation, true> Its retired owners that have not ended.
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

---@param each holt.Activation
---@param visit holt.WorkVisitor
---@return boolean?
local function visit_owner(each, visit)
  local task = each.call and each.call.current or each.current
  return visit(task, "the owner of '%s' in map '%s'", records.key_text(each.key), each.host.map.name)
end

---The work of a detached registration: its calls, its owners that end, and those that wait for their turn to end.
---Those that wait count as one item, because a drain calls this often.
---@param self holt.OwnerRegistration
---@param visit holt.WorkVisitor
---@return boolean? is_stopped `visit` has returned true.
local function visit_work(self, visit)
  local host = self.host
  if not host or not self.is_detached or self.owner_count == 0 then
    return false
  end
  for each in pairs(self.ending) do
    if visit_owner(each, visit) then
      return true
    end
  end
  for _, partition in ipairs(host.partitions) do
    for each in pairs(partition.calls) do
      local is_unvisited = each.registration == self and not self.ending[each]
      if is_unvisited and visit_owner(each, visit) then
        return true
      end
    end
  end
  local has_queued_ends = host.is_ending_owners or host.end_queue.count > 0
  return has_queued_ends and visit(nil, "the owners of map '%s'", self.map.name)
end

---@param self holt.OwnerRegistration
---@param spared table<lightuserdata, true>
local function abort_all(self, spared)
  if not self.host or not self.is_detached then
    return
  end
  for _, each in pairs(self.host.owners) do
    if each.registration == self then
      if each.call and each.state ~= "canceled" and not spared[each.call.current] then
        owner.warn(each, "has not answered a call before its node has ended, so that call is canceled")
      end
      owner.abort(each, spared)
    end
  end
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
  is_needed = function(self) -- Without a successor, no other node would answer the calls of that work.
    return self.host ~= nil and not self.is_detached and not self.host:has_successor()
  end,
  drain = detach,
  work = visit_work,
  cancel = function(self, spared, reason)
    if reason ~= "reload" then
      abort_all(self, spared)
    end
  end,
  close = function(self)
    await_handover(self, core.now() + LEAVING)
  end,
  dismiss = function(self)
    self.stop()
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
  local caller = records.keyed_tasks[branches.root_task()]
  local is_called_by_owner = caller ~= nil and caller.registration == self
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
  if #map.name > register.MAX_NAME_BYTES then
    arguments.refuse(what, "the name of a map with owners has at most %d bytes", register.MAX_NAME_BYTES)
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
  local self = setmetatable({
    map = map,
    f = f,
    ttl = ttl,
    drain_timeout = drain.timeout_of(map.node),
    owner_count = 0,
    ending = {},
  }, Owners)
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
  terms.adopt(OWNER, self, f)
  return self
end

---@type holt.SpanDescriber
local function describe_span(map, key)
  return map.name, "client", { ["rpc.system"] = "holt", ["rpc.method"] = map.name, ["holt.key"] = records.key_text(key) }
end

---@param map holt.Map
---@param key any
---@param request any
---@param opts? { timeout?: number }
---@return any ...
function M.call(map, key, request, opts)
  local timeout = opts ~= nil and options.check("map:call", opts, CALL_RULES).timeout or nil
  local err = check_map("map:call", map)
  if err then
    return nil, err
  end
  local nested <close> = answer.begin_nested()
  timeout = timeout or core.cap_timeout(map.timeout)
  if not trace.is_on then
    return call(map, key, request, timeout, nested ~= nil)
  end
  local span <close> = trace.enter(trace.current(), describe_span, map, key)
  return span:pass(call(map, key, request, timeout, nested ~= nil))
end

---@param map holt.Map
---@param key any
---@param opts holt.ReadOptions
---@return string|nil name
---@return holt.Error? err
local function read_owner(map, key, opts)
  local err = check_map("map:owner", map)
  if err then
    return nil, err
  end
  local encoded_key, codec_err = core.object_encode(map[1], key, true)
  if not encoded_key then
    return nil, codec_err
  end
  local claims = register.of(map)
  local id, claim_err = claims:get(register.partition_of(encoded_key), { linearizable = opts.linearizable, timeout = opts.timeout })
  if not id then
    return nil, claim_err
  end
  local name, offer_err = claims:get(id, { timeout = opts.timeout })
  return name or nil, offer_err
end

---@param map holt.Map
---@param key any
---@param opts? holt.ReadOptions
---@return string|nil name
---@return holt.Error? err
function M.owner(map, key, opts)
  opts = options.check("map:owner", opts, object.READ_RULES)
  return object.read_composed(map, "owner", opts, read_owner, map, key, opts)
end

return M
