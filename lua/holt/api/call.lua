--- One operation under way: the handles that it has opened, and its waits.
-- @module holt.api.call
local classes = require("holt.collections.classes")
local core = require("holt.core")
local errors = require("holt.errors")
local object = require("holt.collections.object")
local registry = require("holt.collections.registry")
local shell = require("holt.collections.shell")

local M = {}

---@class holt.api.Caller What asks for an operation.
---@field may? fun(right: string, name: string): boolean Default: everything is allowed.
---@field key? string Names the request in the whole cluster, if it may be repeated.
---@field fingerprint? string A digest of the request; it goes with `key`.
---@field wait_max? number
---@field watch? fun(leave: function): table Calls `leave` when the caller has gone, until the result is closed.

---@class holt.api.Call
---@field node holt.Node
---@field caller holt.api.Caller
---@field has_left? boolean
---@field is_shell? boolean It is a request of a verb, or one in that form at the control socket.
---@field handle? any The shell has opened the object.
---@field timeout? number The shell's, which replaces that of the handle.
---@field package used holt.api.SharedHandle[]
local Call = {}
Call.__index = Call

---A handle of an object that the script has not opened. Calls share it, so that a new job wakes only one of them.
---@class holt.api.SharedHandle
---@field id string
---@field handle any
---@field users integer

local shared = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, table<string, holt.api.SharedHandle>>

---@param code string
---@param format string
---@param ... any
function M.fail(code, format, ...)
  error(errors.new(code, format:format(...)), 0)
end

---Raise the error of a result.
---@param value any
---@param err? any
---@param ... any
---@return any ...
function M.must(value, err, ...)
  if value == nil and err then
    error(err, 0)
  end
  return value, err, ...
end

local fail, must = M.fail, M.must

function Call:check_member()
  if not self.node.cluster_settings.has_cluster then
    fail("unsupported", "node '%s' is in no cluster; ask a member", self.node.name)
  end
end

---@param node holt.Node
---@param name string
---@return table|nil about
local function look_up(node, name)
  local view, about = core.object_view(node, name)
  if view then
    view:close()
    return about
  elseif about then
    error(about, 0)
  end
end

---The script's handle of an object, with its codecs and options; else one with the object's codecs.
---@param kind "map"|"queue"
---@param name string
---@return any handle
function Call:open(kind, name)
  self:check_member()
  local node, id = self.node, kind .. "\0" .. name
  local own = self.handle or registry.open_objects(node, kind, name)[1]
  if own then
    return own
  end
  for other in pairs(object.KINDS) do -- an object exists only from its first write on
    if registry.open_objects(node, other, name)[1] then
      fail("wrong_kind", "'%s' is %s, not %s", name, object.a(other), object.a(kind))
    end
  end
  local handles = shared[node] or {}
  shared[node] = handles
  local about = not handles[id] and (look_up(node, name) or must(node:barrier()) and look_up(node, name))
  if about and about.kind ~= kind then
    fail("wrong_kind", "'%s' is %s, not %s", name, object.a(about.kind), object.a(kind))
  elseif not handles[id] then
    local given = about and shell.options_of({ kind = kind, name = name, options = about.options }) or nil
    handles[id] = { id = id, handle = classes.of(kind).new(node, name, given, 1), users = 0 }
  end
  local one = handles[id]
  one.users, self.used[#self.used + 1] = one.users + 1, one
  return one.handle
end

---Run `f(seconds)`, which may wait so long, and cancel it if the caller leaves. What it takes then is given back.
---@generic T
---@param seconds? number
---@param f fun(seconds: number): T
---@return T|nil
function Call:wait(seconds, f)
  local watch = self.caller.watch
  seconds = math.min(seconds or 0, self.caller.wait_max or math.huge)
  if seconds == 0 or not watch then
    return f(seconds)
  end
  local ended, ok, result = core.gate(), true, nil
  local task = core.go_quiet(function()
    ok, result = pcall(f, seconds)
    ended:open()
  end)
  local stopping <close> = setmetatable({}, { __close = function() task:cancel() end }) -- luacheck: ignore 211
  local watching <close> = watch(function() -- luacheck: ignore 211
    self.has_left = true
    ended:open()
  end)
  ended:wait()
  if not ok then
    error(result, 0)
  end
  return result
end

---@param self holt.api.Call
local function release(self)
  for _, one in ipairs(self.used) do
    one.users = one.users - 1
    if one.users == 0 then
      shared[self.node][one.id] = nil
      one.handle:close()
    end
  end
end

function Call:__close()
  if not (self.has_left and self.used[1]) then
    return release(self)
  end
  core.go_quiet(function() -- a canceled reserve needs its handle to give the job back
    core.sleep(2 * self.used[1].handle.timeout)
    release(self)
  end)
end

---@param node holt.Node
---@param caller? holt.api.Caller
---@return holt.api.Call
function M.new(node, caller)
  return setmetatable({ node = node, caller = caller or {}, used = {} }, Call)
end

return M
