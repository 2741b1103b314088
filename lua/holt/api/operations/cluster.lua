--- The operations on the cluster as a whole. No rule covers them: they have no route. The node's own user reaches them, and
-- its operators those with `is_remote`.
-- @module holt.api.operations.cluster
local audit = require("holt.audit")
local calls = require("holt.api.call")
local core = require("holt.core")
local errors = require("holt.errors")
local must = require("holt.util.must")
local schema = require("holt.api.schema")

local fail = calls.fail

local BACKUP_IDLE = 300 -- seconds that one piece of a backup may take on a slow link
local UNCONFIRMED = { timeout = true, closed = true } -- These end the wait for a proposal, which the cluster may still apply.

---@param call holt.api.Call
---@param what string
---@return holt.Node
local function member_for(call, what)
  return must(call:cluster().backend.holds_state(call.node, what)) and call.node
end

---Wait for a change of the cluster. If the command ends first, a change that has not begun is withdrawn.
---@param call holt.api.Call
---@param change fun(opts: table): any, holt.Error?
---@return any result
local function await_change(call, change)
  local is_finished, result, err = call:while_caller_waits(function() return change({ timeout = call.timeout }) end)
  if not is_finished then
    fail("closed", "the command has gone, so its request was withdrawn; a change that has begun still happens")
  end
  return (must(result, err))
end

local AT_ANY_NODE = { copy_all = true, read = true } -- A node without a cluster has journals too.
local AT_MEMBERS = { copy = "a backup", accept_lost = "holt backup --accept-lost" }

---The node, if it can do this action of holt.api.transfer.
---@param call holt.api.Call
---@param action string
---@return holt.Node
local function node_for(call, action)
  -- The usual code for a node without a cluster is `invalid`. A command of 0.9.0 would report that as "this node runs an older holt".
  if action == "accept_lost" and not call.node.cluster_settings.has_cluster then
    fail("unsupported", "%s needs a member, and '%s' is in no cluster; use --journals", AT_MEMBERS[action], call.node.name)
  elseif AT_MEMBERS[action] then
    return member_for(call, AT_MEMBERS[action])
  end
  return AT_ANY_NODE[action] and call.node or call:cluster()
end

---A backup for which no flag asked for the journals has only the shared objects, unless the node has journals on its disk.
---@param node holt.Node
---@param request table
---@return string
local function action_of(node, request)
  local is_unasked = request.action == "copy_all" and request.is_unasked
  if is_unasked and not require("holt.journal.backup").has_stored_journals(node) then
    return "copy"
  end
  return request.action
end

---@param request table
---@return holt.audit.Entry|nil
local function member_entry(request)
  if request.action == "remove" or request.action == "transfer" then
    return { operation = "member_" .. request.action, object = request.name }
  end
  return nil
end

---@param request table
---@return holt.audit.Entry|nil
local function quota_entry(request)
  return request.bytes and { operation = "member_quota" } or nil
end

---@param request table
---@return holt.audit.Entry|nil
local function backup_entry(request)
  if request.action == "copy" or request.action == "copy_all" then
    return { operation = "backup" }
  end
  return request.action == "accept_lost" and { operation = "accept_lost" } or nil
end

---@param request table
---@return holt.audit.Entry|nil
local function transfer_entry(request)
  if request.action == "write" then
    return { operation = "import", object = request.name }
  elseif request.action == "view" and not request.is_for_import then -- Every view is an export, unless `holt import` marks it.
    return { operation = "export", object = request.name }
  end
  return backup_entry(request)
end

---Audit each object that a refused export has named. Such an export fails when it lists them, so it opens no view that would be audited.
---@param call holt.api.Call
---@param names64 string[]
local function audit_refused_export(call, names64)
  for _, name64 in ipairs(names64) do
    audit.write(call.node, call.caller, { operation = "export", outcome = "refused", object = core.from_base64(name64), code = "denied" })
  end
end

---@type table<string, table>
return {
  object_member = {
    method = "member", is_remote = true, rights = {}, errors = { "not_found" },
    audit = member_entry, audit_names = { "member_remove", "member_transfer" },
    uncertain = { timeout = true, no_quorum = true, closed = true },
    summary = "List the members, remove a member, or transfer leadership.",
    request = schema.object({ action = { type = "string", enum = { "remove", "transfer" } }, name = schema.text("") }), answer = {},
    run = function(call, request)
      if not request.action then
        return (must(call:cluster():members()))
      end
      local node = member_for(call, "holt member " .. request.action)
      local change = request.action == "remove" and node.remove_member or node.transfer
      return await_change(call, function(opts) return change(node, request.name, opts) end)
    end,
  },
  object_quota = {
    method = "quota", is_remote = true, rights = {},
    audit = quota_entry, audit_names = { "member_quota" }, uncertain = UNCONFIRMED,
    summary = "The size of the state and its quota. With `bytes` it sets the quota first; 0 restores the voters' own quota.",
    request = schema.object({ bytes = schema.integer("", 0) }),
    answer = schema.object({ state_bytes = schema.integer(""), max_state_bytes = schema.integer(""), quota_source = schema.text(""),
      own_max_state_bytes = schema.integer(""), refused_writes = schema.integer("") }),
    run = function(call, request)
      local node = member_for(call, "holt member quota")
      if request.bytes then
        await_change(call, function(opts) return node:set_quota(request.bytes ~= 0 and request.bytes or nil, opts) end)
      end
      return node:status().cluster or fail("closed", "node '%s' is closed", node.name)
    end,
  },
  object_lift_hold = {
    method = "lift_hold", is_remote = true, rights = {}, errors = { "wrong_version" },
    audit = "always", uncertain = UNCONFIRMED,
    summary = "Unpin the version that `--hold-version` pinned: the members agree on the newest version.",
    request = schema.object({}), answer = schema.object({ version = schema.integer("") }),
    run = function(call)
      local node = member_for(call, "holt member lift-hold")
      await_change(call, function(opts) return node:lift_hold(opts) end)
      return { version = (node:status().cluster or fail("closed", "node '%s' is closed", node.name)).version }
    end,
  },
  object_scrub = {
    method = "scrub", is_remote = true, rights = {},
    audit = "always", uncertain = UNCONFIRMED,
    summary = "Take deleted data off the disks: every member writes a new snapshot, and removes its older log and snapshots.",
    request = schema.object({}), answer = schema.object({ members = schema.list("", schema.text("")) }),
    run = function(call)
      local node = member_for(call, "holt member scrub")
      return { members = await_change(call, function(opts) return node:scrub(opts) end) }
    end,
  },
  cluster_backup = {
    is_remote = true, rights = {}, errors = { "not_found" },
    audit = backup_entry, audit_names = { "accept_lost", "backup" },
    summary = "`copy` opens a snapshot of the whole state, `copy_all` also one of the journals. `read` gives the next piece of a `view`. "
      .. "`accept_lost` records that the handled journal entries which no member has are lost.",
    request = schema.object({ action = schema.text(""), view = schema.integer("", 1), pin = schema.integer("", 1),
      is_local = { type = "boolean" }, is_unasked = schema.boolean("`copy_all` acts as `copy` if the node has no journals on disk.") }),
    answer = {},
    run = function(call, request)
      if not AT_MEMBERS[request.action] and not AT_ANY_NODE[request.action] then
        fail("invalid", "the action of a backup is copy, copy_all, read or accept_lost")
      end
      local action = action_of(call.node, request)
      return require("holt.api.transfer").answer(node_for(call, action), {
        action = action, view = request.view, pin = request.pin,
        is_local = request.is_local, timeout = call.timeout, idle = BACKUP_IDLE,
      })
    end,
  },
  object_transfer = {
    method = "transfer", rights = {}, errors = { "not_found" },
    audit = transfer_entry, audit_names = { "accept_lost", "backup", "export", "import" },
    summary = "Internal to `holt export`, `import` and `backup`; not stable.",
    request = schema.object({}), answer = {},
    run = function(call, request)
      request.action = action_of(call.node, request)
      local is_answered, answer = pcall(require("holt.api.transfer").answer, node_for(call, request.action), request)
      if not is_answered then
        if request.names64 and errors.has_code(answer, "denied") then
          audit_refused_export(call, request.names64)
        end
        error(answer, 0)
      elseif request.action == "write" and answer.code then
        call.failure = answer
      end
      return answer
    end,
  },
}
