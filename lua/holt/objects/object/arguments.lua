--- Checks the arguments and options of the methods of shared objects.
-- @module holt.objects.object.arguments
local core = require("holt.core")
local kinds = require("holt.objects.object.kinds")
local options = require("holt.util.options")
local table_keys = require("holt.objects.object.table_keys")

local M = {}

local KINDS = kinds.KINDS

M.WRITE_RULES = { timeout = { "seconds" }, fence = { "integer", min = 1 } }
M.OVERWRITE_RULES = { timeout = M.WRITE_RULES.timeout, fence = M.WRITE_RULES.fence, with_old = { "boolean" } }
local UNFENCED_RULES = { timeout = { "seconds" } } -- of kinds without fences
local FAR = 1e12 -- seconds

---Milliseconds for the C side; infinity becomes a very large number.
---@param seconds number
---@return integer
function M.ms(seconds)
  return math.ceil(math.min(seconds, FAR) * 1000)
end

---For the methods that class.finish does not wrap. It raises at the line of the script that called the method.
function M.check_self(self, method)
  if type(self) ~= "table" or not self.kind then
    error(("%s is a method: call it with a colon, object:%s(…)"):format(method, method), 3)
  end
end

---@return holt.Error|nil outage See `table_keys.check`.
function M.check_key(self, method, key)
  if key == nil or key ~= key then
    error(("%s:%s: the key is %s"):format(self.kind, method, key == nil and "nil" or "not a number (NaN)"), 3)
  elseif type(key) == "table" then
    return table_keys.check(self, self.kind .. ":" .. method, key)
  end
end

function M.check_value(self, method, value, what)
  if value == nil then
    error(("%s:%s: the %s is nil; to store an empty value, pass holt.null"):format(self.kind, method, what or "value"), 3)
  end
end

function M.check_table(self, method, given, level)
  if type(given) ~= "table" then
    error(("%s:%s: expected a table, got %s"):format(self.kind, method, type(given)), level or 3)
  end
end

---Why this is no list of keys; nil if it is a list, and none of its keys is nil or NaN.
---@param keys any
---@return string|nil
function M.keys_problem(keys)
  if type(keys) ~= "table" then
    return ("expected a list of keys, got %s"):format(type(keys))
  end
  local count, most = 0, 0
  for place, key in pairs(keys) do
    if math.type(place) == "integer" and place > 0 then
      count = count + 1
      if place > most then
        most = place
      end
      if key ~= key then
        return ("key %d is not a number (NaN)"):format(place)
      end
    elseif place ~= "n" then -- of table.pack
      return ("expected a list of keys, { 'a', 'b' }, but got a table with the key %s"):format(tostring(place))
    end
  end
  return count ~= most and "a key in the list is nil" or nil
end

---@return holt.Error|nil outage See `table_keys.check`.
function M.check_keys(self, method, keys)
  local problem = M.keys_problem(keys)
  if problem then
    error(("%s:%s: %s"):format(self.kind, method, problem), 3)
  end
  for place = 1, #keys do
    local key = keys[place]
    if type(key) == "table" then
      local outage = table_keys.check(self, self.kind .. ":" .. method, key)
      if outage then
        return outage
      end
    end
  end
end

---What `export` gave is a table of this kind with a list of `field`; `problem(item)` says what is wrong with one of it.
---@param problem fun(item: any): string|nil
---@param level? integer 3 when called by a method that the user called.
function M.check_export(self, given, field, problem, level)
  level = level or 3
  local function refuse(format, ...)
    error(("%s:import: %s"):format(self.kind, format:format(...)), level + 1)
  end
  if type(given) ~= "table" then
    refuse("expected a table, got %s", type(given))
  elseif given.kind == nil then
    refuse("the table has no kind; it takes what %s:export() gave: { kind = '%s', %s = … }", self.kind, self.kind, field)
  elseif given.kind ~= self.kind then
    refuse("the table is the export of %s, which is another kind of object", kinds.a(tostring(given.kind)))
  elseif type(given[field]) ~= "table" then
    refuse("'%s' must be a list, got %s", field, type(given[field]))
  end
  local count = 0
  for key in pairs(given[field]) do
    if math.type(key) ~= "integer" then
      refuse("'%s' must be a list, it has the key %s", field, tostring(key))
    end
    count = math.max(count, key)
  end
  for i = 1, count do
    local item = given[field][i]
    local wrong = item == nil and "is missing" or problem(item)
    if wrong then
      refuse("%s[%d] %s", field, i, wrong)
    end
  end
end

---The timeout of one call.
function M.timeout(self, method, opts)
  if opts == nil then
    return core.cap_timeout(self.timeout)
  end
  local rules = KINDS[self.kind].ops.fence and M.WRITE_RULES or UNFENCED_RULES
  return options.check(self.kind .. ":" .. method, opts, rules).timeout or core.cap_timeout(self.timeout)
end

---Whether a write returns no old value, by its option `with_old` or else that of the handle.
---@param self table
---@param opts table
---@return boolean
function M.omits_old(self, opts)
  if opts.with_old == nil then
    return self.omits_old
  end
  return not opts.with_old
end

---The fencing token of one write; nil: none.
function M.fence(opts)
  return type(opts) == "table" and opts.fence or nil
end

return M
