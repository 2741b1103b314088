--- Membership and leadership: the methods with which a node joins, leaves, leads and waits for its cluster.
-- @module holt.cluster.membership
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local offices = require("holt.cluster.office")
local options = require("holt.util.options")

local M = {}

local READY_TIMEOUT = require("holt.util.defaults").ready.timeout
local TRANSFER_RULES = { timeout = { "seconds" } }
local FLAGS_HINT = "; --cluster and --join-only do not replace that option. If a topology file has it, add this node to the file, "
  .. "and start it with --topology FILE --name NAME"

---Set by the extension of the cluster.
---@type fun(node: holt.Node, deadline: number): holt.Guard
M.before_leave = nil

local Node = {}
M.methods = Node

local function check_member(self, method, level)
  if type(self) ~= "table" or not self.cluster_settings then
    error(("%s is a method: call it with a colon, node:%s(…)"):format(method, method), level + 1)
  elseif not self.cluster_settings.has_cluster then
    local hint = self.cluster_settings.has_cluster_flags and FLAGS_HINT or ""
    error(("node:%s: this node is in no cluster; give holt.node { cluster = { … } }%s"):format(method, hint), level + 1)
  end
end
M.check_member = check_member

local function seconds(self, method, timeout, default)
  check_member(self, method, 3)
  return arguments.timeout("node:" .. method, timeout) or default or self.cluster_settings.request_timeout
end

---Wait until this node is a member, and a leader is known that has committed in its term.
function Node:ready(timeout)
  return core.cluster_wait(self, "ready", seconds(self, "ready", timeout, READY_TIMEOUT))
end

-- The error for a member without which more than half of the voters would have can_lead = false; else nil.
local function unled(self, method, name)
  local voters, leading, others = 0, 0, {}
  for _, member in ipairs(self:members() or {}) do
    if member.role == "voter" and member.name ~= name then
      voters = voters + 1
      leading = leading + (member.can_lead and 1 or 0)
      others[#others + 1] = not member.can_lead and member.name or nil
    end
  end
  if voters == 0 or leading * 2 >= voters then
    return nil
  end
  local text = "%s: without '%s' more than half of the voters would have can_lead = false (%s); take one of these out first"
  return errors.new("invalid", text:format(method, name, table.concat(others, ", ")))
end

---Leave the cluster: a leader hands over first, and so do the owners of keys. True once the others have agreed.
function Node:leave(timeout)
  timeout = seconds(self, "leave", timeout)
  local err = unled(self, "leave", self.name)
  if err then
    return nil, err
  end
  local began = core.now()
  local _ <close> = self.owner_hosts and M.before_leave(self, began + timeout / 2)
  return core.cluster_wait(self, "leave", math.max(0, began + timeout - core.now()))
end

---Dial members and be one of theirs again.
function Node:join(addresses)
  check_member(self, "join", 2)
  addresses = type(addresses) == "string" and { addresses } or addresses
  arguments.expect("node:join", addresses, "table", "an address or a list of them")
  options.warn_of_hole("node:join", addresses)
  for place, address in ipairs(addresses) do
    if type(address) ~= "string" then
      error(("node:join: address %d must be a string such as \"127.0.0.1:7001\", got %s"):format(place, type(address)), 2)
    end
    local peer, err = self:connect(address)
    if not peer then
      return nil, err
    end
  end
  core.cluster_rejoin(self)
  return true
end

---Wait until this node has applied all that was acknowledged anywhere before: what is read here then is linearizable.
function Node:barrier(timeout)
  return core.cluster_wait(self, "barrier", seconds(self, "barrier", timeout))
end

---Wait until this node has applied all that it knows to be committed: without asking the others.
function Node:applied(timeout)
  return core.cluster_wait(self, "applied", seconds(self, "applied", timeout))
end

---The members: name, id, address, role, self, leader, linked; at the leader also match, lag, last_heard.
function Node:members()
  check_member(self, "members", 2)
  local status, err = core.cluster_status(self)
  if not status then
    return nil, err
  end
  return status.members
end

---The leader's name, or nil.
function Node:leader()
  check_member(self, "leader", 2)
  local status = core.cluster_status(self)
  return status and status.leader
end

---Whether this node leads.
function Node:is_leader()
  check_member(self, "is_leader", 2)
  return core.cluster_is_leader(self)
end

---"follower", "candidate", "leader", "learner", "client", or "none" outside of a cluster.
function Node:role()
  check_member(self, "role", 2)
  local status, err = core.cluster_status(self)
  if not status then
    return nil, err
  end
  return status.role
end

-- Wait for a change that concerns one member. An error `not_found` names who is there.
local function change_member(self, method, change, name, timeout)
  local ok, err = core.cluster_wait(self, change, timeout or self.cluster_settings.request_timeout, name)
  if not ok and err.code == "not_found" then
    local names = lists.pluck(self:members() or {}, "name")
    return errors.fail("not_found", ("%s: no member is named '%s'; there are: %s"):format(method, name, table.concat(names, ", ")))
  elseif not ok and err.code == "denied" then
    return errors.fail("denied", ("%s: the certificate of node '%s' does not allow 'write >'; ask at a voter"):format(method, self.name))
  end
  return ok, err
end

---Hand leadership to that member, or to the best one.
function Node:transfer(name, opts)
  check_member(self, "transfer", 2)
  if name ~= nil then
    arguments.expect("node:transfer", name, "string", "a member's name")
  end
  local timeout = options.check("node:transfer", opts, TRANSFER_RULES).timeout
  local status = core.cluster_status(self)
  for _, member in ipairs(status and status.members or {}) do
    if member.name == name and (member.role ~= "voter" or not member.can_lead) then
      local why = member.role ~= "voter" and "it is a learner" or "it was started with can_lead = false"
      return errors.fail("invalid", ("transfer: '%s' cannot lead: %s"):format(name, why))
    end
  end
  return change_member(self, "transfer", "transfer", name, timeout)
end

---Take a member out of the cluster, one that is gone for good.
function Node:remove_member(name, opts)
  check_member(self, "remove_member", 2)
  arguments.expect("node:remove_member", name, "string", "a member's name")
  local timeout = options.check("node:remove_member", opts, TRANSFER_RULES).timeout
  local err = unled(self, "remove_member", name)
  if err then
    return nil, err
  end
  return change_member(self, "remove_member", "remove", name, timeout)
end

---Run `f()` in a task while this node leads; it is canceled when leadership ends, and begun anew with the next.
function Node:on_leader(f)
  check_member(self, "on_leader", 2)
  f = arguments.callable("node:on_leader", f)
  if not self:is_open() then
    return errors.fail("closed", "on_leader: the node is closed")
  end
  return offices.on_leader(self, f)
end

return M
