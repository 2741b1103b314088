--- The base class of shared objects: ready, listeners, size, export and import, destroy, close.
-- @module holt.objects.object.class
local arguments = require("holt.objects.object.arguments")
local check_timeout = require("holt.util.arguments").timeout
local commands = require("holt.objects.object.commands")
local core = require("holt.core")
local emitter = require("holt.script.emitter")
local errors = require("holt.errors")
local habits = require("holt.util.habits")
local handle = require("holt.objects.object.handle")
local kinds = require("holt.objects.object.kinds")
local must = require("holt.util.must")
local options = require("holt.util.options")
local reading = require("holt.objects.object.reading")
local registry = require("holt.objects.registry")

local M = {}

local CLOSED = commands.CLOSED
local count_listeners = handle.count_listeners

local IMPORT_RULES = { events = { "boolean" }, timeout = { "seconds" }, fence = { "integer", min = 1 } }

---@class holt.Object: holt.Readable
---@field name string
---@field kind string
---@field node holt.Node
---@field closed boolean
---@field timeout number
---@field ttl? number Of the entries of a map.
---@field existed boolean Whether it was there already when this handle was made.
local Object = {}

---Wait until the state is taken over from the others, and what `initial` says is in.
---@param given? holt.Timeout|number
function Object:ready(given)
  local timeout = check_timeout(self.kind .. ":ready", given) or core.cap_timeout(self.timeout)
  if self.closed then
    return errors.fail("closed", CLOSED:format(self.kind, self.name))
  end
  local deadline = core.now() + timeout
  local ok, err = core.cluster_wait(self.node, "ready", timeout)
  if ok then
    ok, err = core.cluster_wait(self.node, "barrier", math.max(0, deadline - core.now()))
  end
  if ok and self.begun then
    ok, err = self.begun:wait(math.max(0, deadline - core.now()))
  end
  if ok and self.not_begun then
    ok, err = nil, self.not_begun
  end
  if ok then
    ok, err = core.object_size(self[1]) -- an object of another kind may have this name
  end
  if not ok then
    return nil, err
  end
  return true
end

local function listen(self, method, name, f, opts)
  local has_room, err = core.subscription_room(self.node)
  if not has_room then
    return nil, err
  end
  emitter.add(self.events, method, name, f, opts)
  handle.note_listener(self, name)
  return self
end

---Run `f` at each event of this name, on every member, after it was applied.
function Object:on(name, f, opts)
  return listen(self, "on", name, f, opts)
end

---The same, for the next one only.
function Object:once(name, f, opts)
  return listen(self, "once", name, f, opts)
end

---Take a handler away; without one all of that name.
function Object:off(name, f)
  return self.events:off(name, f)
end

---Let go of this handle: its calls under way and later ones give `closed`, its listeners go; the data stays.
function Object:close()
  if self.closed then
    return false
  end
  self.closed = true
  core.object_close(self[1])
  core.object_close(self.watched)
  for _, box in pairs(self.views or {}) do
    core.object_close(box)
  end
  registry.forget(self)
  self.events:fire("close")
  for event in pairs(self.listening) do
    count_listeners(self, event, 0)
  end
  self.listening = nil
  emitter.clear(self.events)
  return true
end

Object.__close = Object.close

function Object:__tostring()
  return ("holt.%s (%s)"):format(self.kind, self.name)
end

---How many entries or items an object has.
---@param box holt.Box
---@return integer|nil
---@return holt.Error? err
function M.count(box)
  local count, err = core.object_size(box)
  if not count then
    return nil, err --[[@as holt.Error]]
  end
  return count
end

---How many entries or items there are.
function Object:size(opts)
  return reading.read(self, "size", opts, M.count, self[1])
end

---Whether there is none.
function Object:is_empty(opts)
  local count, err = reading.read(self, "is_empty", opts, M.count, self[1])
  if not count then
    return nil, err
  end
  return count == 0
end

---Take everything out, in one step.
function Object:clear(opts)
  local timeout = arguments.timeout(self, "clear", opts)
  if arguments.fence(opts) then
    return commands.write_more(self, "clear", kinds.ops(self.kind).clear, opts, {})
  end
  return core.object_write(self[1], kinds.ops(self.kind).clear, timeout)
end

---Remove the object from the cluster with all that it holds: true, or false if it did not exist. Handles stay open.
---@param opts? { timeout?: number, fence?: integer }
---@return boolean|nil
---@return holt.Error? err
function Object:destroy(opts)
  local deadline = core.now() + arguments.timeout(self, "destroy", opts)
  if self.is_beginning then -- else its initial values would create it again
    self.begun:wait(math.max(0, deadline - core.now()))
  end
  local may_exist, err = commands.may_exist(self, deadline) -- a command would count against max_objects
  if err then
    return nil, err
  elseif not may_exist then
    return false
  end
  local given = { timeout = math.max(0, deadline - core.now()), fence = arguments.fence(opts) }
  return commands.change(self, "destroy", kinds.ops(self.kind).destroy, given, {})
end

---The results of a read under pcall. Loops raise when a value cannot be decoded, or a client's read fails: that becomes nil, err.
---@param has_returned boolean
---@return any ...
function M.caught(has_returned, ...)
  local err = ...
  if has_returned then
    return ...
  elseif errors.is(err) and err.code ~= "canceled" and err.code ~= "cannot_block" then
    return nil, err
  end
  error(err, 0)
end

---Call `f`, with the results of `caught`.
---@param f function
---@return any ...
function M.catch(f, ...)
  return M.caught(pcall(f, ...))
end

local function export(self)
  local size, revision = core.object_size(self[1])
  if not size then
    return nil, revision
  end
  local result = { kind = self.kind, name = self.name, revision = revision }
  return M.caught(pcall(function()
    self.internal.export_into(self, result)
    return result
  end))
end

---The content as a table of plain values, of one moment.
function Object:export(opts)
  opts = options.trailing(self.kind .. ":export", opts)
  return reading.read(self, "export", opts, self.node.backend.with_contents, self, export)
end

---Put in what export gave, as one operation through the log: merged into a map or record, in place of what a
---queue held. Listeners hear of it with `{ events = true }` only.
function Object:import(given, opts)
  self.internal.check_import(self, given)
  opts = options.check(self.kind .. ":import", opts, IMPORT_RULES)
  local list = self.internal.import_list(self, given)
  return commands.run(self, list, opts.timeout or core.cap_timeout(self.timeout), nil, not opts.events, true, opts.fence)
end

-- How a script shares a value, by kind.
local WRITES = {
  map = "map:set(key, value)",
  remote_map = "remote_map:set(key, value)",
  record = "record:set(field, value)",
  queue = "queue:push(item)",
  counter = "counter:set(value)",
  emitter = "emitter:publish(event, value)",
}

-- Fields that holt adds to a handle after the script got it. They are set without a look at the caller.
local ADDED = {}
for name in ([[alone executor failure_limit has_dead has_read_results holds
  not_begun office others was_empty watches]]):gmatch("%S+") do
  ADDED[name] = true
end

---`map.fig = 3` would share nothing, so it raises. A script may replace methods, add functions, and add fields that begin with `_`.
function Object:__newindex(key, value)
  local is_handed_out = rawget(self, "given") ~= nil
  local is_own = value == nil or type(value) == "function" or ADDED[key] or (type(key) == "string" and key:find("^_"))
  local is_new = is_handed_out and not is_own and self[key] == nil
  if is_new and not options.is_own(debug.getinfo(2, "f").func) then
    local text = "%s '%s': the field '%s' of a handle would not be shared; to share a value write %s; "
      .. "for a field of this process, begin its name with '_'"
    error(text:format(self.kind, self.name, tostring(key), WRITES[self.kind]), 2)
  end
  rawset(self, key, value)
end

---Call this once the class has all of its methods: after that, each method checks that it is called on an object of the class, and
---warns of an argument that it does not take.
---@param class table
---@param kind string
---@param mark string A field of all objects of the class.
---@param checked? table<string, true> Methods called so often that they check it themselves, with arguments.check_self.
function M.finish(class, kind, mark, checked)
  local function is_other(self)
    return type(self) ~= "table" or not self[mark] or kind ~= (self.kind or kind)
  end
  local function refuse(name)
    error(("%s is a method: call it with a colon, %s:%s(…)"):format(name, kind, name), 3)
  end
  for name, method in pairs(class) do
    if type(method) == "function" and name:sub(1, 2) ~= "__" and not (checked and checked[name]) then
      local of, what = debug.getinfo(method, "u"), kind .. ":" .. name
      local count = of.nparams - 1
      assert(of.isvararg or count <= 4, what)
      if of.isvararg then
        class[name] = function(self, ...)
          if is_other(self) then
            refuse(name)
          end
          return method(self, ...)
        end
      elseif count == 1 then -- Such as `job:ack` and `queue:reserve`, which are called most.
        class[name] = function(self, a, b)
          if type(self) ~= "table" or not self[mark] or kind ~= (self.kind or kind) then
            refuse(name)
          elseif b then
            options.surplus(what, b)
          end
          return method(self, a)
        end
      else -- the same check in half the time
        class[name] = function(self, a, b, c, d, e)
          if type(self) ~= "table" or not self[mark] or kind ~= (self.kind or kind) then
            refuse(name)
          elseif count == 0 and a or count == 1 and b or count == 2 and c or count == 3 and d or count == 4 and e then
            options.surplus(what, (select(count + 1, a, b, c, d, e)))
          end
          return method(self, a, b, c, d)
        end
      end
    end
  end
end

---`pairs(map)` is the same as `map:pairs()`, and shows nothing of the handle.
function Object:__pairs()
  if self.pairs then
    return self:pairs()
  end
  return next, self
end

-- What to write instead of `#` or `ipairs`, by kind.
local READS = { counter = "write counter:get()", emitter = "write emitter.subscriptions:pairs()" }

---`#queue` is `queue:size()`, and raises the error of that call.
function Object:__len()
  if self.kind == "counter" then
    return habits.no_length(self, READS.counter)
  end
  return (must(self:size()))
end

---`ipairs(queue)` is `queue:pairs()`.
function Object:__holt_ipairs()
  if self.kind == "queue" then
    return self:pairs()
  end
  return habits.no_items(self, READS[self.kind] or "write pairs")
end

---Create a class with all of these methods, or with the named ones; M.finish completes it.
---@param only? string[]
function M.class(only)
  local class = {}
  for name, value in pairs(Object) do
    if not only or name:find("^__") then
      class[name] = value
    end
  end
  for _, name in ipairs(only or {}) do
    class[name] = Object[name]
  end
  class.internal = {} -- export_into(self, result), check_import(self, given), import_list(self, given), changed(self, …): for this module
  class.__index = class
  return class
end

return M
