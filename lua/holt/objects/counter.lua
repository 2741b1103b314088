--- Shared counters: `node:counter(name)`, a whole number that all members add to.
-- @module holt.objects.counter
local core = require("holt.core")
local initial = require("holt.objects.initial")
local object = require("holt.objects.object")
local options = require("holt.util.options")

local M = {}

local OP = object.ops("counter")
local COUNT = core.constants.place.count
local RULES = { initial = { "integer" }, request_timeout = { "seconds" }, events_max = { "integer", min = 1 }, stale = { "boolean" } }

---@class holt.Counter: holt.Object
local Counter = object.class({ "ready", "on", "once", "off", "export", "import", "destroy", "close" })

local function whole(method, value)
  local number = math.tointeger(value)
  if not number then
    error(("counter:%s: expected a whole number, got %s"):format(method, tostring(value)), 3)
  end
  return number
end

-- A write comes after the initial number, which only a new counter takes.
local function change(self, method, opts, number, shape)
  if self.is_beginning then
    local ok, err = self:ready(object.timeout(self, method, opts))
    if not ok then
      return nil, err
    end
  end
  return object.change(self, method, OP[method], opts, { numbers = { number } }, shape)
end

---Add a whole number, by default 1, and return the sum. `nil, err` (`too_large`) if it would not fit into 64 bits.
---@param amount? integer
---@param opts? { timeout?: number, fence?: integer }
---@return integer|nil sum
---@return holt.Error? err
function Counter:add(amount, opts)
  local by = whole("add", amount == nil and 1 or amount)
  return change(self, "add", opts, by, function(done, bytes)
    if not done then
      return object.fail(self, "too_large", "%d and %d do not fit into 64 bits", core.result_of(OP.add, bytes), by)
    end
    return core.result_of(OP.add, bytes)
  end)
end

---Set the number, and return the previous one.
---@param value integer
---@param opts? { timeout?: number, fence?: integer }
---@return integer|nil old
---@return holt.Error? err
function Counter:set(value, opts)
  return change(self, "set", opts, whole("set", value), function(_, bytes)
    return core.result_of(OP.set, bytes)
  end)
end

---The number, 0 at first.
---@param opts? holt.ReadOptions
---@return integer|nil
---@return holt.Error? err
function Counter:get(opts)
  if opts == nil or object.are_lenient(opts) then
    local number = core.object_number_at_once(self[1], COUNT)
    if number then
      return number
    end
  end
  return object.read(self, "get", opts, core.object_number, self[1], COUNT)
end

function Counter.internal.export_into(self, result)
  result.number = core.object_number(self[1], COUNT)
end

function Counter.internal.check_import(_, given)
  if type(given) ~= "table" or given.kind ~= "counter" or math.type(given.number) ~= "integer" then
    error("counter:import: pass the result of counter:export(): { kind = 'counter', number = … }", 3)
  end
end

function Counter.internal.import_list(_, given)
  return { { op = OP.set, args = { given.number } } }
end

function Counter.internal.changed(self, type, _, _, _, count)
  if type == "update" or type == "clear" then
    self.events:fire_bounded(0, "update", type == "clear" and 0 or count)
  else
    self.events:miss(type == "resync" and count or nil)
  end
end

object.finish(Counter, "counter", "kind")

---Get or create; returns at once.
---@param node holt.Node
---@param name string
---@param given? table
---@param level integer
---@return holt.Counter
function M.new(node, name, given, level)
  given = options.check("node:counter", given, RULES)
  local self = object.new(node, Counter, name, { kind = "counter", events = { "update", "resync", "close" }, options = given })
  if given.initial then
    initial.number(self, given.initial)
  end
  return self
end

return M
