--- The methods of a node that open shared objects, take locks and run transactions. holt.node.layers gives them to the nodes.
-- @module holt.objects
local arguments = require("holt.util.arguments")
local classes = require("holt.objects.classes")
local cluster = require("holt.cluster")
local core = require("holt.core")
local listed = require("holt.objects.listed")
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local reading = require("holt.objects.object.reading")
local registry = require("holt.objects.registry")
local tables = require("holt.util.tables")

local check_member = cluster.check_member

local Node = {}
local M = { methods = Node }

---Check the options of a method that lists objects. A member that has just started waits for the state.
---@param self holt.Node
---@param method string
---@param opts any
---@param rules? table
---@return boolean|nil ok
---@return holt.Error? err
function M.await_state(self, method, opts, rules)
  check_member(self, method, 3)
  local timeout = options.check("node:" .. method, opts, rules or { timeout = { "seconds" } }).timeout
    or self.cluster_settings.request_timeout
  if core.cluster_has_state(self) then
    return true
  end
  return core.cluster_wait(self, "state", timeout)
end

---All shared objects there are: name, kind, size, bytes, state_bytes, revision.
function Node:objects(opts)
  local ok, problem = M.await_state(self, "objects", opts)
  if not ok then
    return nil, problem
  end
  local list, err = core.cluster_objects(self)
  if not list then
    return nil, err
  end
  list = lists.filter(list, function(found) return listed.is_listed(self, found) end)
  for _, object in ipairs(list) do
    object.options = nil
  end
  return list
end

--- Shared objects ----------------------------------------------------------------------------------------------------

local BACKOFF_RULES = { min = { "any" }, max = { "any" } }

-- How deep the tables of an option are compared by their content. Others, such as a `store`, must be the same table.
local DEPTHS = { backoff = 1, per_tenant = 1, codec = 1, key_codec = 1, value_codec = 1, codecs = 2 }

-- Whether two values are equal, with plain tables compared down to `depth`.
local function is_equal(a, b, depth)
  if a == b or depth == 0 or type(a) ~= "table" or type(b) ~= "table" or getmetatable(a) or getmetatable(b) then
    return a == b
  end
  return tables.equal(a, b, is_equal, depth - 1)
end

-- Whether two values of the option `key` ask for the same.
local function is_same_option(a, b, _, key)
  if key == "initial" and a ~= b and require("holt.objects.codecs").same(a, b) then
    return true
  end
  return is_equal(a, b, DEPTHS[key] or 0)
end

local function check_object(self, method, name, level)
  check_member(self, method, level + 1)
  if type(name) ~= "string" or name == "" or #name > 255 or name:find("\0", 1, true) then
    error(("node:%s: invalid name: a name is a string of 1 to 255 bytes without zero bytes, got %s"):format(method, tostring(name)),
      level + 1)
  end
end

---@param handle any
---@return any handle
local function hand_out(handle)
  registry.note(handle)
  if handle.internal.asked_for then
    handle.internal.asked_for(handle)
  end
  return handle
end

---@param kind string
---@param given table
local function check_options(kind, given)
  if given.codec and given.value_codec then
    arguments.refuse("node:" .. kind, "give 'codec' or 'value_codec', not both")
  end
  if kind == "queue" and type(given.backoff) == "table" then
    options.check("node:queue: backoff", given.backoff, BACKOFF_RULES)
  end
end

local has_warned_of_choice = setmetatable({}, { __mode = "k" }) ---@type table<holt.Object, true>

---The name alone has given this handle, which is one of several. Call it from `open`.
---@param handle table
local function warn_of_choice(handle)
  local caller = debug.getinfo(4, "f")
  if caller and options.is_own(caller.func) then
    return
  end
  has_warned_of_choice[handle] = true
  local choice = next(handle.given) and "the newest one" or "the one without options"
  local text = "%s '%s' has handles with different options, so opening it by name alone returns %s; pass the options, or {} for none"
  options.warn(text:format(handle.kind, handle.name, choice))
end

local function open(self, kind, name, given)
  check_object(self, kind, name, 3)
  if given == nil then
    local own, count = registry.by_name(self, kind, name)
    if own and count > 1 and not has_warned_of_choice[own] then
      warn_of_choice(own)
    end
    if own then
      return own
    end
  end
  local list = registry.open_objects(self, kind, name)
  for i = #list, 1, -1 do
    if (given == nil or type(given) == "table") and tables.equal(given or {}, list[i].given, is_same_option) then
      if given and given.initial then
        require("holt.objects.initial").again(list[i])
      end
      return hand_out(list[i])
    end
  end
  if type(given) == "table" then
    check_options(kind, given)
  end
  local object = classes.of(kind).new(self, name, given, 4)
  object.given = {}
  for key, value in pairs(given or {}) do -- a copy: the script may change its table
    object.given[key] = (key == "backoff" or key == "per_tenant") and type(value) == "table" and tables.merged(value) or value
  end
  registry.add(object)
  return hand_out(object)
end

---The method of a node that gets or creates a shared object of this kind. The first write creates it for everyone.
---@param kind string
---@return fun(self: holt.Node, name: string, opts?: table): any
function M.opener(kind)
  return function(self, name, opts)
    local handle = open(self, kind, name, opts) -- no tail call: misuse is told by counting levels
    return handle
  end
end

for _, kind in ipairs({ "map", "record", "counter" }) do
  Node[kind] = M.opener(kind)
end

---The handle of an object of any kind, with its stored codecs; and whether the handle is new, so that the caller closes it.
function Node:object(name, opts)
  check_object(self, "object", name, 2)
  return require("holt.objects.stored")(self, name, opts)
end

---Remove an object of any kind by its name.
function Node:destroy(name, opts)
  check_object(self, "destroy", name, 2)
  opts = options.check("node:destroy", opts, { force = { "boolean" }, timeout = { "seconds" } })
  return require("holt.objects.destroy")(self, { name = name, is_forced = opts.force, timeout = opts.timeout })
end

local function check_lock(self, method, name)
  check_member(self, method, 3)
  if type(name) ~= "string" or name == "" or #name > 250 or name:find("\0", 1, true) then
    error(("node:%s: the name must be a string of 1 to 250 bytes without a zero byte"):format(method), 3)
  end
end

---Take a lock that has one holder at a time in the whole cluster. Returns the lock, which the caller closes. It fails as a read
---does (`locked`, `timeout`).
function Node:lock(name, opts)
  check_lock(self, "lock", name)
  local lock, err = require("holt.objects.lock").acquire(self, "lock", name, 1, opts, 3)
  return reading.conclude({}, opts or {}, lock, err)
end

---The same for one of `limit` places.
function Node:semaphore(name, limit, opts)
  check_lock(self, "semaphore", name)
  if math.type(limit) ~= "integer" or limit < 1 then
    error("node:semaphore: the limit must be a whole number above 0, got " .. tostring(limit), 2)
  end
  local lock, err = require("holt.objects.lock").acquire(self, "semaphore", name, limit, opts, 3)
  return reading.conclude({}, opts or {}, lock, err)
end

---Set a new end for a lock that any node has detached. False: its lease has ended.
function Node:extend_lock(name, lease, ttl, opts)
  check_lock(self, "extend_lock", name)
  if type(ttl) ~= "number" or ttl ~= ttl or ttl <= 0 then
    error("node:extend_lock: expected a number of seconds above 0, got " .. tostring(ttl), 2)
  end
  return require("holt.objects.lock").change_detached(self, name, lease, ttl, arguments.trailing_timeout("node:extend_lock", opts))
end

---Release a lock that any node has detached. False: its lease has ended.
function Node:release_lock(name, lease, opts)
  check_lock(self, "release_lock", name)
  return require("holt.objects.lock").change_detached(self, name, lease, nil, arguments.trailing_timeout("node:release_lock", opts))
end

---The names of the nodes that hold a lock or semaphore.
function Node:holders(name, opts)
  check_lock(self, "holders", name)
  return require("holt.objects.lock").holders(self, name, opts)
end

local transactions -- The module is loaded by the first transaction.

---Run `body(t)` with reads and writes of several objects that happen at one moment, or not at all.
function Node:txn(body, opts)
  check_member(self, "txn", 2)
  transactions = transactions or require("holt.objects.txn")
  return transactions.run(self, body, opts)
end

options.count_arguments(Node, "node")

return M
