--- What an export of a map or record holds besides keys and values, and the operations that put it back: the expiry of entries, and
-- the keys that `initial` has set. `object:export()` and `holt export` share these forms. holt.jobs.contents has those of a queue.
-- @module holt.objects.contents
local core = require("holt.core")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")

local M = {}

---The most bytes that one read of a view gives.
M.PIECE = 192 * 1024

local FAR = 1e12 -- seconds
local WRITTEN = core.constants.touch.written

---@alias holt.FieldRule fun(value: any): string|nil What the value must be, if it is something else.

--- For all kinds ------------------------------------------------------------------------------------------------------

---@param words string
---@return holt.FieldRule
function M.seconds_rule(words)
  return function(value)
    if type(value) ~= "number" or value ~= value or value < 0 or value > FAR then
      return "is a number of " .. words
    end
  end
end

---Seconds as milliseconds, rounded up unless the rest is an error of the float.
---@param value number|nil
---@return integer
function M.ms(value)
  if value and value > 0 then
    return math.max(1, math.ceil(math.min(value, FAR) * 1000 - 0.01))
  end
  return 0
end

---@param ms integer|nil
---@return number|nil seconds nil for 0.
function M.seconds_of(ms)
  return ms and ms ~= 0 and math.min(ms / 1000, FAR) or nil
end

---Raise at the script's line for a field that no export has, because a misspelled `ttls` or `jobs` would be lost.
---@param handle holt.Object
---@param given table An export.
---@param fields string[] All that an export of this kind can have.
function M.check_fields(handle, given, fields)
  local known = lists.set(fields)
  for name in pairs(given) do
    if not known[name] then
      local near = options.nearest(tostring(name), fields)
      local advice = near and ("did you mean '%s'?"):format(near) or "remove it"
      error(("%s:import: the field '%s' is unknown; %s"):format(handle.kind, tostring(name), advice), 4)
    end
  end
end

--- Maps and records ---------------------------------------------------------------------------------------------------

---Call `f` for each entry in a piece of a map's or record's view. A key without a value was set by `initial`, and removed.
---@param bytes string
---@param is_removed boolean The piece has such keys.
---@param now integer Of the view.
---@param f fun(key: string, value: string|nil, ttl: number|nil, is_initial: boolean)
function M.each_entry(bytes, is_removed, now, f)
  local at = 1
  while at <= #bytes do
    local key, value, ends, is_initial
    key, value, ends, is_initial, at = core.view_entry(bytes, at)
    f(key, not is_removed and value or nil, ends and M.seconds_of(math.max(1, ends - now)), is_removed or is_initial)
  end
end

---Add `entries` to the export of a map or record; and `ttls`, `initial` and the number of omitted `leased` entries, if it has any.
---@param handle holt.Map|holt.Record
---@param result table
function M.export_entries(handle, result)
  result.entries = {}
  for key, value in must(handle:pairs(object.OWN_READ)) do
    table.insert(result.entries, { key, value })
  end
  local view <close>, about = core.object_view(handle.node, handle.name, true)
  local default = handle.ttl and handle.ttl > 0 and 0 or nil -- an import would give such an entry the handle's ttl
  if not view or not about then
    return
  elseif about.marks == 0 and not default and not about.leased then
    return
  end
  if about.leased then -- The result includes leased entries, so it is rebuilt from the view, which omits them.
    result.leased = about.leased
    result.entries = {}
  end
  local ttls, initial = {}, {}
  repeat
    local bytes, is_removed = view:read(M.PIECE)
    M.each_entry(bytes, is_removed, about.now, function(key, value, ttl, is_initial)
      if value and about.leased then
        table.insert(result.entries, { object.decoded(handle[1], key, true), object.decoded(handle[1], value) })
      end
      if value and (ttl or default) then
        ttls[#ttls + 1] = { object.decoded(handle[1], key, true), ttl or default }
      end
      if is_initial then
        initial[#initial + 1] = object.decoded(handle[1], key, true)
      end
    end)
  until bytes == ""
  result.ttls, result.initial = ttls[1] and ttls, initial[1] ~= nil and initial or nil
end

local ttl_problem = M.seconds_rule("seconds")

---What can be wrong with an item of each optional list of an export.
---@type table<string, fun(item: any): string|nil>
local LISTS = {
  ttls = function(pair)
    return (type(pair) ~= "table" or pair[1] == nil or ttl_problem(pair[2])) and "must be { key, seconds }" or nil
  end,
  initial = function() end,
}

---What can be wrong with an item of the list that each export of a kind has.
---@type table<string, fun(item: any): string|nil>
local CONTENT = {
  map = function(entry)
    return (type(entry) ~= "table" or entry[1] == nil or entry[1] ~= entry[1] or entry[2] == nil) and "must be { key, value }" or nil
  end,
  record = function(entry)
    local is_wrong = type(entry) ~= "table" or type(entry[1]) ~= "string" or entry[2] == nil
    return is_wrong and "must be { field, value }, the field a string" or nil
  end,
}

local KNOWN = {
  map = { "kind", "name", "revision", "entries", "ttls", "initial", "leased" },
  record = { "kind", "name", "revision", "entries", "initial" },
}

---Raise at the script's line if a part of an export is wrong or unknown.
---@param handle holt.Object
---@param given table
function M.check(handle, given)
  object.check_export(handle, given, "entries", CONTENT[handle.kind], 4)
  for _, name in ipairs(KNOWN[handle.kind]) do
    if LISTS[name] and given[name] ~= nil then
      object.check_export(handle, given, name, LISTS[name], 4)
    end
  end
  M.check_fields(handle, given, KNOWN[handle.kind])
end

---Add `ttls` and `initial` of an export to the operations that set its entries.
---@param handle holt.Map|holt.Record
---@param given table
---@param list table[]
---@return table[] list
function M.import_marks(handle, given, list)
  local op, ttls = object.ops(handle.kind), {}
  for _, pair in ipairs(op.touch and given.ttls or {}) do
    ttls[core.object_encode(handle[1], pair[1], true) or pair] = pair[2]
  end
  for _, step in ipairs(next(ttls) and list or {}) do
    local ttl = ttls[core.object_encode(handle[1], step.key, true) or step]
    if ttl then
      step.also = ttl > 0 and { op.touch, { M.ms(ttl), WRITTEN } } or nil
    end
  end
  for _, key in ipairs(given.initial or {}) do
    list[#list + 1] = { op = op.mark_initial, key = key }
  end
  return list
end

return M
