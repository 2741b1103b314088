--- One operation under way: its rights, the handles that it has opened, and its waits.
-- @module holt.api.call
local audit = require("holt.audit")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local handles = require("holt.api.handles")
local health = require("holt.cluster.health")
local json = require("holt.json")
local must = require("holt.util.must")
local registry = require("holt.objects.registry")
local trace = require("holt.trace")

local M = {}

local WORKFLOW_NAME_MAX = 100
local CALLER_POLL = 0.1 -- seconds; neither the control socket nor the graph gives notice when a caller leaves
local HEALTH_CHECK = 1 -- seconds between two checks during a wait

---@class holt.api.Caller: holt.audit.Origin What asks for an operation.
---@field is_manual? boolean A person sends the request, so a write of data is audited too.
---@field may? fun(right: string, name: string): boolean Default: everything is allowed.
---@field is_shell? boolean The node's own user, by a verb or a method: holt's own names are open, and fields have no limits.
---@field timeout? number It replaces that of the handles.
---@field key? string Names the request in the whole cluster, if it may be repeated.
---@field key_ttl? integer Seconds for which `key` is remembered.
---@field fingerprint? string A digest of the request; it goes with `key`.
---@field run_max? number Seconds after which the request is canceled.
---@field wait_max? number
---@field is_gone? fun(): boolean Of a caller whose leaving has no notice.
---@field watch? fun(leave: function, caller: any): table Calls `leave` when the caller has gone, until the result is closed.
---@field has_left? fun(caller: any): boolean Whether `watch` would call `leave` now.

---@class holt.api.Call
---@field node holt.Node
---@field operation holt.api.Operation
---@field caller holt.api.Caller
---@field timeout? number
---@field has_left? boolean
---@field is_repeat? boolean Its answer is that of an earlier request with the same key.
---@field has_changed_nothing? boolean It has succeeded without an effect, and its answer does not show that.
---@field has_written? boolean It has made its change, so a later error concerns only its answer.
---@field failure? { code: string, message: string } An error that the operation gives as a part of its answer.
---@field needs_member? boolean The call fails or waits while its member applies no writes.
---@field package may_keep_handle? boolean It has used `open`, and has not made the handle follow changes.
---@field package used holt.api.SharedHandle[]
local Call = {}
Call.__index = Call

---@param code string
---@param format string
---@param ... any
---@return any nothing It raises.
function M.fail(code, format, ...)
  error(errors.new(code, format:format(...)), 0)
end

local fail = M.fail

---@param request { name: string }
---@return string name One that an object can have.
function M.name_of(request)
  if request.name == "" then
    fail("invalid", "which object? give its name")
  elseif #request.name > 255 or request.name:find("\0", 1, true) then
    fail("invalid", "the name of an object has 1 to 255 bytes and no zero byte")
  end
  return request.name
end

---The arguments of an event. A null in the list stands for nil.
---@param values? any[] Changed.
---@return any ...
function M.unpack(values)
  values = values or {}
  local count = #values
  for i = 1, count do
    if values[i] == json.null then
      values[i] = nil
    end
  end
  return table.unpack(values, 1, count)
end

---A producer reaches the objects of a workflow only by the operations of workflows: a job put into them could stand for a step's result.
---@param operation holt.api.Operation
---@param role string
---@param name string
---@return boolean
local function is_open_to_producers(operation, role, name)
  if not operation.is_for_producers then
    return false
  end
  return role == "workflow" or not require("holt.workflow.store").workflow_of(name)
end

---Who the caller has proved to be.
---@return string
function Call:actor()
  return self.caller.actor or audit.ANONYMOUS
end

---Whether the caller has the right that the operation declares for a role.
---@param role string
---@param name string
---@return boolean
function Call:may(role, name)
  local may = self.caller.may
  if not may or may(assert(self.operation.rights[role], role), name) then
    return true
  end
  return is_open_to_producers(self.operation, role, name) and may("produce", name)
end

---@param role string
---@param name string
---@return boolean
local function is_reserved(role, name)
  if role == "subject" then
    return name:sub(1, 6) == "_holt."
  end
  local prefix = name:sub(1, 5)
  return prefix == "holt." or prefix == "lock:"
end

---Whether `reach` lets the caller pass.
---@param role string
---@param name string
---@return boolean
function Call:may_reach(role, name)
  if self.caller.is_shell and not self.caller.may then
    return true
  end
  return not is_reserved(role, name) and self:may(role, name)
end

---The operation is about to use an object or a subject in a role: raises `denied` unless the caller has the right.
---@param role string
---@param name string|nil
function Call:reach(role, name)
  if not name or self:may_reach(role, name) then
    return
  elseif is_reserved(role, name) then
    fail("denied", "'%s' is one of holt's own names", name)
  else
    local other = is_open_to_producers(self.operation, role, name) and (", or 'produce %s'"):format(name) or ""
    local right = ("%s %s"):format(self.operation.rights[role], name)
    fail("denied", "this token lacks the right '%s'%s; it needs the rule: allow %s", right, other, right)
  end
end

---The first object of a workflow to which the caller lacks the operation's right.
---@param name string
---@return string|nil object
function Call:lacks_of_workflow(name)
  local objects = require("holt.workflow.store").names(name)
  for _, role in ipairs({ "runs", "jobs", "dead", "replies" }) do
    if not self:may("workflow", objects[role]) then
      return objects[role]
    end
  end
end

---Raises unless a workflow can have the name, and the caller has the right to its objects.
---@param name string
function Call:reach_workflow(name)
  if #name > WORKFLOW_NAME_MAX or not name:find("^[%w_-]+$") then
    fail("invalid", "the name of a workflow has 1 to %d letters, digits, _ and -", WORKFLOW_NAME_MAX)
  end
  local object, right = self:lacks_of_workflow(name), self.operation.rights.workflow
  if object then
    local other = self.operation.is_for_producers and (", or allow produce workflow.%s.>"):format(name) or ""
    fail("denied", "this token lacks the right '%s %s'; it needs the rule: allow %s workflow.%s.>%s", right, object, right, name, other)
  end
end

---Check the rights to what the request itself names.
---@param request table
function Call:admit(request)
  local rights = self.operation.rights
  self:reach("name", rights.name and request.name)
  self:reach("subject", rights.subject and request.subject)
  if rights.workflow and request.name then
    self:reach_workflow(request.name)
  end
end

---Raises if the member cannot answer now, so that a program need not wait for a time-out before it asks another one.
---@param request table
function Call:check_health(request)
  local is_local = self.caller.is_shell or request.stale
  self.needs_member = not is_local and self.operation.uses_objects
  if self.needs_member and health.is_unfit(self.node) then
    error(health.refusal(self.node), 0)
  end
end

---@return holt.Node
function Call:cluster()
  if not self.node.cluster_settings.has_cluster then
    fail(self.caller.is_shell and "invalid" or "unsupported", "node '%s' is in no cluster; ask a member", self.node.name)
  end
  return self.node
end

---Whether the node has the whole state itself. A client has none, and its certificate may hide objects.
---@return boolean
function Call:is_at_member()
  return self:cluster().backend.holds_state(self.node) == true
end

---The options of a read.
---@param request { stale?: boolean }
---@return holt.ReadOptions
function Call:reading(request)
  return { linearizable = not request.stale, stale = request.stale, timeout = self.timeout }
end

---The options of a read that follows a write, or a read with `reading`, in the same call. It needs no barrier of its own.
---@return holt.ReadOptions
function Call:rereading()
  return { stale = true, timeout = self.timeout }
end

---The script's own options of a queue do not hold for other programs.
---@param handle any One that the script has opened.
---@return any handle
local function for_others(handle)
  return handle.kind == "queue" and handle.internal.by_stored_options(handle) or handle
end

---The handle of the object that a request names, by `node:object`. It is valid until the call ends.
---@param request { name: string, stale?: boolean }
---@param opts holt.ObjectOptions
---@return any handle
function Call:find(request, opts)
  local node, name = self:cluster(), M.name_of(request)
  if self.used[1] and self.used[1].handle.name == name then
    return self.used[1].handle
  end
  local handle, is_new = must(node:object(name, { kinds = opts.kinds, default = opts.default, any_codec = opts.any_codec,
    linearizable = not request.stale, timeout = self.timeout }))
  if not is_new then
    return for_others(handle)
  end
  local shared = handles.adopt(handle, opts.any_codec)
  self.used[#self.used + 1] = shared
  return shared.handle
end

---The same for a queue of any codec. One that the script has opened is found before its first job, too.
---@param request { name: string, stale?: boolean }
---@return any handle
function Call:find_queue(request)
  local is_opened = registry.first_of_script(self:cluster(), "queue", M.name_of(request))
  return self:find(request, { kinds = { "queue" }, any_codec = true, default = is_opened and "queue" or nil })
end

---The same for an object of one kind, which the first write creates.
---@param kind "map"|"queue"|"counter"
---@param request { name: string, stale?: boolean }
---@return any handle
function Call:open(kind, request)
  if not self.used[1] then
    local shared = handles.reuse(self.node, kind, request.name)
    local own = not shared and registry.first_of_script(self:cluster(), kind, request.name)
    self.used[1], self.may_keep_handle = shared, not self.operation.feed
    if shared or own then
      return shared and shared.handle or for_others(own)
    end
  end
  return self:find(request, { kinds = { kind }, default = kind })
end

---Run `f(seconds)`, which may wait so long, and cancel it if the caller leaves. What it takes then is given back.
---@generic T
---@param seconds? number
---@param f fun(seconds: number): T
---@return T|nil
function Call:wait(seconds, f)
  local watch = self.caller.watch
  seconds = math.min(seconds or 0, self.caller.wait_max or math.huge)
  self.may_keep_handle = self.may_keep_handle and seconds == 0
  if seconds == 0 or not watch then
    return f(seconds)
  end
  local ended, ok, result = core.gate(), true, nil
  local has_ended = false
  if trace.is_on then
    f = trace.bind(f)
  end
  local task = core.go_quiet(function()
    ok, result = pcall(f, seconds)
    has_ended = true
    ended:open()
  end)
  local _ <close> = defer(task.cancel, task)
  local _ <close> = watch(function()
    self.has_left = true
    ended:open()
  end, self.caller)
  while not has_ended and not self.has_left do
    if self.needs_member and health.is_unfit(self.node) then -- the caller asks again, and is then sent elsewhere
      self.has_left = true
    else
      core.doze(HEALTH_CHECK, math.huge, ended)
    end
  end
  if not ok then
    error(result, 0)
  end
  return result
end

---Whether the caller has left by now. A call that does not use `wait` asks this before it hands anything out.
---@return boolean
function Call:has_caller_left()
  local has_left = self.caller.has_left
  return has_left ~= nil and has_left(self.caller)
end

---Run `f`, and cancel it once the command that has asked with `needs_caller` has gone.
---@param f fun(): any, holt.Error?
---@return boolean is_finished False if it was canceled.
---@return any result
---@return holt.Error? err
function Call:while_caller_waits(f)
  local is_gone = self.caller.is_gone
  if not is_gone then
    return true, f()
  end
  local function await_leaving()
    repeat
      core.sleep(CALLER_POLL)
    until is_gone()
  end
  local winner, result, err = must(require("holt.script.concurrent").race({ f, await_leaving }))
  return winner == 1, result, err
end

---The call has waited only for a turn at its queue. So its handle can serve later calls, unless the wait was canceled.
function Call:keep_handle()
  self.may_keep_handle = not self.has_left
end

---Whether a later call has opened the object anew, because it was destroyed or has another codec than this call's handle.
---@return boolean
function Call:is_outdated()
  return self.used[1] ~= nil and handles.is_replaced(self.used[1])
end

---@param self holt.api.Call
local function release(self)
  for i = 1, #self.used do
    handles.release(self.used[i], self.may_keep_handle)
  end
end

function Call:__close()
  if not self.used[1] then
    return
  elseif not self.has_left then
    return release(self)
  end
  core.go_quiet(function() -- a canceled reserve needs its handle to give the job back
    core.sleep(2 * self.used[1].handle.timeout)
    release(self)
  end)
end

---@param node holt.Node
---@param operation holt.api.Operation
---@param caller? holt.api.Caller
---@return holt.api.Call
function M.new(node, operation, caller)
  return setmetatable({ node = node, operation = operation, caller = caller or {}, timeout = caller and caller.timeout, used = {} }, Call)
end

return M
