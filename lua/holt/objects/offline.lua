--- The handle of `node:map(name, { offline = true })`. It writes as any map does, and passes each read to one of two inner handles:
-- `whole` reads the cluster's map, and `nearby` the offline copy. A member has no copy, so there both read its own state.
-- @module holt.objects.offline
local arguments = require("holt.util.arguments")
local cluster_settings = require("holt.cluster.settings")
local core = require("holt.core")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local ranges = require("holt.objects.range")
local registry = require("holt.objects.registry")
local scope = require("holt.script.scope")
local tables = require("holt.util.tables")

local M = {}

---@param self table
---@param key any
---@return boolean
local function covers(self, key)
  local prefix = self.prefix
  if not prefix then
    return true
  end
  return type(key) == "string" and key:sub(1, #prefix) == prefix
end

---Whether the watches of a handle, offline or not, can have this key.
M.covers = covers

---@param self table
---@param opts any
---@return holt.Map
local function source(self, opts)
  if type(opts) == "table" and (opts.linearizable or opts.stale == false) then
    return self.whole
  end
  return self.nearby
end

---The options of a loop or watch, within the prefix of the handle.
---@param self table
---@param method string
---@param opts any
---@return any
local function narrowed(self, method, opts)
  if not self.prefix or type(opts or {}) ~= "table" then
    return opts
  end
  opts = opts or {}
  local has_key = method == "watch" and opts.key ~= nil
  local name = has_key and "key" or "prefix"
  if opts[name] == nil then
    return tables.merged(opts, { prefix = self.prefix })
  elseif not covers(self, opts[name]) then
    local text = "map:%s: option '%s' must start with '%s', the prefix of this handle; for other keys use node:map(name, {})"
    error(text:format(method, name, self.prefix), options.script_level())
  end
  return opts
end

---@param map holt.Map
---@param prefix string
---@return integer
local function count_keys(map, prefix)
  local next_entry, _, _, view = must(core.object_pairs(map[1], true, prefix))
  local count, _ <close> = 0, view
  for _ in next_entry do
    count = count + 1
  end
  return count
end

---A handle with a prefix shows only a part of what `clear` would remove.
---@param self table
---@param what string
function M.refuse_clear(self, what)
  local text = "%s: this handle has the prefix '%s', but clear removes all keys of the map; "
    .. "use remove_all for the keys of this handle, or node:map(%q, {}):clear() for all"
  error(text:format(what, self.prefix, self.name), options.script_level())
end

local Offline = {}

for _, method in ipairs({ "get", "entry" }) do
  Offline[method] = function(self, key, opts)
    local map = covers(self, key) and source(self, opts) or self.whole
    return map[method](map, key, opts)
  end
end

for _, method in ipairs({ "pairs", "keys", "values", "page" }) do
  Offline[method] = function(self, opts)
    local map = source(self, opts)
    return map[method](map, narrowed(self, method, opts))
  end
end

function Offline:get_all(keys, opts)
  local outage = object.check_keys(self, "get_all", keys)
  if outage then
    return object.fail_read(self, "get_all", opts, outage)
  end
  for _, key in ipairs(keys) do
    if not covers(self, key) then
      return self.whole:get_all(keys, opts)
    end
  end
  return source(self, opts):get_all(keys, opts)
end

function Offline:size(opts)
  local map = source(self, opts)
  if not self.prefix or self.node.backend.reads_copy(map[1]) then
    return map:size(opts)
  end
  return object.read(map, "size", opts, object.catch, count_keys, map, self.prefix)
end

function Offline:is_empty(opts)
  local count, err = self:size(opts)
  if not count then
    return nil, err
  end
  return count == 0
end

function Offline:watch(opts)
  local watch, state, control = self.nearby:watch(narrowed(self, "watch", opts))
  watch.era = self.kept and self.kept.history.era or watch.era
  self.open_watches[watch] = true
  return watch, state, control
end

function Offline:clear(opts)
  if self.prefix then
    M.refuse_clear(self, "map:clear")
  end
  return self.base.clear(self, opts)
end

function Offline:export(opts)
  return self.whole:export(opts)
end

function Offline:ready(timeout)
  if not self.kept or self.closed then
    return self.base.ready(self, timeout)
  end
  timeout = arguments.timeout("map:ready", timeout) or core.cap_timeout(self.timeout)
  local deadline = core.now() + timeout
  local size, err = self.nearby:size({ timeout = timeout, try = true })
  if not size then
    return nil, err
  end
  if self.kept.tracker:contact() and self.kept:while_in_contact(self.base.ready, self, math.max(0, deadline - core.now())) then
    self.kept:refresh(math.max(0, deadline - core.now()))
  end
  return true
end

function Offline:copy(opts)
  local timeout = arguments.trailing_timeout("map:copy", opts)
  if self.kept then
    self.kept.loaded:wait(timeout or core.cap_timeout(self.timeout))
    return self.kept:status()
  end
  local cluster = core.cluster_status(self.node) or {}
  local is_current = cluster.quorum == true and core.cluster_has_state(self.node)
  return { name = self.name, prefix = self.prefix, revision = core.cluster_revision(self.node) or 0, is_current = is_current,
    age = is_current and 0 or math.huge, is_age_estimated = not is_current }
end

function Offline:close()
  if self.kept and not self.closed then
    self.kept:release(self)
  end
  self.whole:close()
  self.nearby:close()
  return self.base.close(self)
end

object.finish(Offline, "map", "kind")

---@param self table
---@return boolean
local function is_stashed(self)
  for watch in pairs(self.open_watches) do
    if scope.is_stashed(watch) then
      return true
    end
  end
  return scope.is_stashed(self)
end

-- Other handles outlive a reload. This one would go on fetching, so it ends with the last run of the script that has asked for it.
local USE = scope.kind({
  name = "offline map",
  close = function(use, reason)
    local self = use.handle
    self.uses[use.run] = nil
    local is_replaced = reason == "reload" or reason == "refused"
    if is_replaced and next(self.uses) == nil and not is_stashed(self) then
      self:close()
    end
  end,
})

---@param self table
local function asked_for(self)
  local run = scope.current() or scope.process
  if not self.uses[run] then
    self.uses[run] = { handle = self, run = run }
    scope.add(USE, self.uses[run], self.node)
  end
end

---@param base table The class of maps.
---@return table
local function class_of(base)
  local class = tables.merged(base, Offline)
  class.base, class.__index, class.__close = base, class, Offline.close
  class.internal = tables.merged(base.internal, {
    asked_for = asked_for,
    find_key = function(self, key)
      return base.internal.find_key(covers(self, key) and self.nearby or self.whole, key)
    end,
    changed = function(self, type, key, ...)
      if key == nil or not self.prefix or covers(self, object.decoded(self[1], key, true)) then
        base.internal.changed(self, type, key, ...)
      end
    end,
  })
  return class
end

local class

---The open handle whose copy has this key, or without a key all keys.
---@param node holt.Node
---@param name string
---@param key? any
---@return holt.Map|nil
function M.with_copy_of(node, name, key)
  for _, handle in ipairs(registry.open_objects(node, "map", name)) do
    local copy = rawget(handle, "kept")
    if copy and copy.entries and covers(handle, key) then
      return handle
    end
  end
end

---Turn a new handle of a map into an offline one.
---@param self table
---@param prefix? string
function M.adopt(self, prefix)
  if self.node.cluster_settings.needs_data then
    error("node:map: " .. cluster_settings.data_problem("an offline map"), options.script_level())
  end
  ranges.new(self, "node:map", { prefix = prefix })
  local base = getmetatable(self)
  local function inner()
    local map = object.new(self.node, base, self.name, self.spec)
    map.ttl = self.ttl
    return map
  end
  self.prefix, self.whole, self.nearby = prefix, inner(), inner()
  self.nearby.is_stale = true
  self.uses, self.open_watches = {}, setmetatable({}, { __mode = "k" })
  self.kept = self.node.backend.open_copy(self, self.nearby[1])
  if self.kept then
    self.nearby.watches = self.kept.history
    self.watched = object.view(self, self.spec.key, self.spec.value)
    core.object_close(self.watched) -- The copy tells the listeners, so the member must not.
  end
  class = class or class_of(base)
  setmetatable(self, class)
end

return M
