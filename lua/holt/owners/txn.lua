--- `owner:txn`: a transaction that expects the claim of the owner's partition, so that it cannot commit after the next claim.
--
-- It also expects the revision of the owner's key, since the node may not have heard of a removal yet. An update changes that revision
-- too. The transaction then waits until the host has seen the change, and runs again.
-- @module holt.owners.txn
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local keys = require("holt.owners.keys")
local options = require("holt.util.options")
local owner = require("holt.owners.owner")
local records = require("holt.script.records")
local register = require("holt.owners.register")
local tables = require("holt.util.tables")
local trace = require("holt.trace")

local M = {}

local KEY_CONFLICTS_MAX = 3 -- A key that is updated all the time must not keep its owner from writing.
local RULES = { timeout = { "seconds" }, fence = { "integer", min = 1 }, optimistic = { "boolean" } }
local CAUSES = {
  removed = ", because the key was removed",
  changed = ", because the key has changed while this node missed changes",
  lost = ", because another node may have the key",
}

---One `owner:txn`.
---@class holt.OwnerWrite
---@field owner holt.Activation
---@field body function
---@field is_awaited boolean False once its caller is canceled.
---@field expects_key boolean
---@field key_revision? integer What the latest run of the body has expected.
---@field key_writer? holt.TxnRun That run, if it writes the owner's key.

---@param self holt.Activation
---@return holt.Error
local function fenced(self)
  local cause = CAUSES[self.fenced_by] or ""
  if cause == "" and self.has_unknown_write then
    cause = ", after a write whose outcome the owner has not learned"
  end
  local text = ("owner:txn: this ownership of '%s' in map '%s' has ended%s"):format(records.key_text(self.key), self.host.map.name, cause)
  return errors.new("fenced", text)
end

---@param self holt.Activation
---@return boolean
local function has_lost_claim(self)
  local claim, err = register.of(self.host.map):entry(self.partition.number, { linearizable = true })
  if claim then
    return claim.revision ~= self.revision
  end
  return err == nil
end

--- The revision of the key ---------------------------------------------------------------------------------------------

---A condition on an entry needs the permission to write its map.
---@param self holt.Activation
---@return boolean
local function may_expect_key(self)
  local node = self.host.node
  return not node.own_rules or node.own_rules:allow("write", self.host.map.name)
end

---It is called with the body's results. If the body has written, it adds a condition on the key's revision.
---@param write holt.OwnerWrite
---@param t holt.TxnRun|holt.Txn
---@param ... any
---@return any ...
local function expect_key(write, t, ...)
  local self = write.owner
  local map = self.host.map
  if write.expects_key and t.draft:op_count() > 0 and not map.closed then
    if self.key_loss then
      return t:abort(fenced(self))
    end
    write.key_revision = self.partition.keys[self.encoded_key]
    if t.draft:has_write(map.name, self.encoded_key) then
      write.key_writer = t --[[@as holt.TxnRun]]
    end
    t:expect(map, self.key, write.key_revision)
  end
  return ...
end

---After a conflict: if the key has changed, wait until the host knows whether it was removed.
---@param write holt.OwnerWrite
---@param deadline number
---@return boolean has_changed
local function await_key_change(write, deadline)
  local self = write.owner
  local function is_known()
    return self.partition.keys[self.encoded_key] ~= write.key_revision or not owner.may_write(self)
  end
  if not is_known() then
    local revision, err = keys.read_revision(self.host.map, self.encoded_key, math.max(0, deadline - core.now()))
    if err or revision == write.key_revision then
      return false
    end
  end
  return owner.await(self, is_known, deadline)
end

--- The commit ----------------------------------------------------------------------------------------------------------

---@param write holt.OwnerWrite
---@param opts table
---@return table results Those of `invoke.try`.
local function attempt(write, opts)
  local self = write.owner
  local node = self.host.node
  local claims = register.of(self.host.map)
  local function guarded(t)
    write.key_revision = nil
    write.key_writer = nil
    if not write.is_awaited or not owner.may_write(self) then
      return t:abort(fenced(self))
    end
    t._wrapped = write.body
    t:expect(claims, self.partition.number, self.revision)
    return expect_key(write, t, write.body(t))
  end
  return table.pack(invoke.try(records.NONE, node.txn, node, guarded, opts))
end

---@param results table
---@param code string
---@return boolean
local function has_failed_with(results, code)
  return results[1] == "failed" and errors.has_code(results[2], code)
end

---@param self holt.Activation
local function end_write(self)
  self.write_count = self.write_count - 1
  owner.notify(self)
end

---@param write holt.OwnerWrite
---@param opts table
---@return table results Those of `invoke.try`.
local function commit(write, opts)
  local self = write.owner
  local host = self.host
  local _ <close> = defer(end_write, self)
  local deadline = core.now() + (opts.timeout or host.node.cluster_settings.request_timeout)
  local results = attempt(write, opts)
  local conflicts = 0
  while has_failed_with(results, "contended") and write.key_revision and await_key_change(write, deadline) do
    conflicts = conflicts + 1
    write.expects_key = conflicts < KEY_CONFLICTS_MAX
    results = attempt(write, tables.merged(opts, { timeout = math.max(0, deadline - core.now()) }))
  end
  if results[1] == "returned" and write.key_writer then
    host:note_own_write(self, write.key_writer.revision)
  elseif has_failed_with(results, "unknown") then
    host:note_unknown_write(self)
  elseif has_failed_with(results, "contended") and has_lost_claim(self) then
    results[2] = fenced(self)
  end
  return results
end

---@param write holt.OwnerWrite
local function stop_awaiting(write)
  write.is_awaited = false
end

---The commit has a task of its own, so that the owner learns the outcome even if the caller is canceled.
---@param self holt.Activation
---@param body function
---@param opts? table
---@return true|nil ok
---@return any ...
function M.run(self, body, opts)
  body = arguments.callable("owner:txn", body)
  opts = options.check("owner:txn", opts, RULES)
  if self.state == "draining" and not self.call then
    -- The owner is canceled once its present writes end. Wait for that, so that the cancel cannot interrupt a new write.
    owner.await(self, function() return self.state == "canceled" end)
  end
  core.raise_if_canceled()
  if not owner.may_write(self) then
    return nil, fenced(self)
  end
  local write = { owner = self, body = body, is_awaited = true, expects_key = may_expect_key(self) }
  local _ <close> = defer(stop_awaiting, write)
  self.write_count = self.write_count + 1
  local _ <close> = self.state == "canceled" and self.host:count_save()
  local _, results = assert(core.go_quiet(trace.is_on and trace.bind(commit) or commit, write, opts):join())
  if results[1] == "raised" then
    invoke.raise_again(results[2])
  elseif results[1] == "failed" then
    return nil, results[2]
  end
  return table.unpack(results, 2, results.n)
end

return M
