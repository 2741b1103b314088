--- Whether what was written with one schema is read as the same with another, told by the schemas alone.
-- Pure. Additions are compatible: messages, fields, values of enums; so are another name of a field and a wider type. The value that
-- a field has when an entry lacks it must stay the same, too, because proto3 does not write zeros.
-- @module holt.journal.compatible
local lists = require("holt.util.lists")

local M = {}

local MOST = 5 -- problems that are told

-- What a type may become without a stored value changing.
local WIDER = {
  int32 = { int64 = true },
  uint32 = { uint64 = true, int64 = true },
  sint32 = { sint64 = true },
  string = { bytes = true },
}

local IS_MANY = { repeated = true, map = true }

---@class holt.Compatible
---@field private problems string[]
---@field private count integer
local Comparison = {}
Comparison.__index = Comparison

local function fail(self, text, ...)
  self.count = self.count + 1
  if self.count <= MOST then
    self.problems[self.count] = text:format(...)
  end
end

-- What the new schema lacks is not misread, only unknown.
local function lack(self, text, ...)
  if not self.current then
    fail(self, text, ...)
  end
end

-- The items by one of their fields. Of several with the same value the first counts, as for the names of an enum's number.
local function index(list, key)
  local found = {}
  for _, item in ipairs(list) do
    found[item[key]] = found[item[key]] or item
  end
  return found
end

-- The fields of a message, extensions included.
local function fields_of(message)
  return lists.joined(message.fields, message.extensions)
end

-- Whether a number that the current schema does not use comes back under another name. Only a field in use can be renamed.
local function is_reused(self, message, field, now)
  if not self.current or field.name == now.name then
    return false
  end
  local current = self.current.messages[message.full_name] or index(self.current.list, "name")[message.name]
  return not (current and index(fields_of(current), "number")[field.number])
end

local function type_text(field)
  local name = field.message or field.enum or field.type or field.value
  if field.label == "map" then
    return ("map<%s, %s>"):format(field.key, name)
  end
  return field.label == "repeated" and "repeated " .. name or name
end

local function compare_enum(self, place, old, new)
  if self.seen[old .. " " .. new] then
    return
  end
  self.seen[old .. " " .. new] = true
  local values, by_name = index(self.new.enums[new].values, "number"), index(self.new.enums[new].values, "name")
  local names = index(self.old.enums[old].values, "number")
  for _, value in ipairs(self.old.enums[old].values) do
    local now = values[value.number]
    if by_name[value.name] and by_name[value.name].number ~= value.number then
      fail(self, "%s: value %s of enum %s was number %d, and is %d", place, value.name, old, value.number, by_name[value.name].number)
    elseif not now then
      lack(self, "%s: value %s (number %d) of enum %s is gone", place, value.name, value.number, old)
    elseif names[value.number] == value and now.name ~= value.name then
      fail(self, "%s: number %d of enum %s was called %s, and is %s", place, value.number, old, value.name, now.name)
    end
  end
end

local function is_same(a, b)
  return a == b or (a ~= a and b ~= b) -- NaN is a default, too
end

local function text_of(value)
  return value == nil and "nothing" or type(value) == "string" and ("%q"):format(value) or tostring(value)
end

-- The value for entries that lack the field: proto2's default, the first value of an enum, or nil if the schema tracks presence.
local function compare_absent(self, place, old, new)
  if IS_MANY[old.label] or old.label == "required" or is_same(old.absent, new.absent) then
    return
  end
  fail(self, "%s (number %d): where an entry has none it was read as %s, and would be as %s", place, old.number, text_of(old.absent),
    text_of(new.absent))
end

local compare_message

local function compare_type(self, place, old, new)
  local is_alike = old.type == new.type and old.key == new.key and not old.group == not new.group
  if IS_MANY[old.label] ~= IS_MANY[new.label] or (old.label == "map") ~= (new.label == "map") then
    is_alike = false
  elseif not is_alike and WIDER[old.type] and WIDER[old.type][new.type] and old.key == new.key then
    return compare_absent(self, place, old, new)
  end
  if not is_alike then
    return fail(self, "%s (number %d) was %s, and is %s", place, old.number, type_text(old), type_text(new))
  elseif old.message then
    compare_message(self, old.message, new.message)
  elseif old.enum then
    compare_enum(self, place, old.enum, new.enum)
  end
  compare_absent(self, place, old, new)
end

-- Fields that were independent and now exclude each other.
local function compare_oneofs(self, name, old, new)
  local first = {}
  for _, field in ipairs(new.fields) do
    local before = field.oneof and old[field.number]
    local other = before and first[field.oneof]
    if before and not other then
      first[field.oneof] = before
    elseif before and (before.oneof == nil or before.oneof ~= other.oneof) then
      fail(self, "%s: an entry may hold both %s and %s, which exclude each other now (oneof %s)", name, other.name, before.name,
        field.oneof)
    end
  end
end

function compare_message(self, old_name, new_name)
  if self.seen[old_name .. " " .. new_name] then
    return
  end
  self.seen[old_name .. " " .. new_name] = true
  local old, new = self.old.messages[old_name], self.new.messages[new_name]
  local old_fields, new_fields = fields_of(old), fields_of(new)
  local before, after, by_name = index(old_fields, "number"), index(new_fields, "number"), index(new_fields, "name")
  for _, field in ipairs(old_fields) do
    local place, now, namesake = ("%s.%s"):format(old.name, field.name), after[field.number], by_name[field.name]
    if namesake and namesake.number ~= field.number then
      fail(self, "%s was number %d, and is %d", place, field.number, namesake.number)
    elseif not now then
      lack(self, "%s (number %d) is gone", place, field.number)
    elseif is_reused(self, old, field, now) then
      fail(self, "%s has had number %d, so give %s another number", place, field.number, now.name)
    else
      compare_type(self, place, field, now)
    end
  end
  for _, field in ipairs(new_fields) do
    local was = before[field.number]
    if field.label == "required" and not (was and was.label == "required") then
      fail(self, "%s.%s (number %d) is required, which entries without it are not", new.name, field.name, field.number)
    end
  end
  compare_oneofs(self, old.name, before, new)
end

local function side(schema)
  local described = schema:describe()
  return { list = described.messages, messages = index(described.messages, "full_name"), enums = index(described.enums, "full_name") }
end

--- One entry -----------------------------------------------------------------------------------------------------------------

local function differ(self, old_name, new_name, a, b)
  local after = index(fields_of(self.new.messages[new_name]), "number")
  for _, field in ipairs(fields_of(self.old.messages[old_name])) do
    local now = after[field.number]
    local was, is = a[field.name], now and b[now.name]
    local is_set = now and was ~= nil
    if is_set and is_reused(self, self.old.messages[old_name], field, now) then
      return "." .. field.name, was, now.name .. " = " .. tostring(is)
    elseif is_set or (now and field.type == now.type) then -- else the field is unknown, or unset and of another type
      if was == nil then
        was = field.absent
      end
      if is == nil then
        is = now.absent
      end
      local place, one, other = self:value(field, now, was, is)
      if place then
        return "." .. field.name .. place, one, other
      end
    end
  end
end

-- The first place where two readings of a value differ, and both values; nothing if they are equal.
function Comparison:value(field, now, was, is)
  if type(was) ~= "table" or type(is) ~= "table" then
    local is_unnamed = field.enum and now.enum and type(was) ~= type(is) -- One of the enums lacks this number.
    if not is_same(was, is) and not (is_unnamed and is ~= nil) then
      return "", was, is
    end
  elseif field.message and not IS_MANY[field.label] then
    return differ(self, field.message, now.message, was, is)
  else
    local item, item_now = { message = field.message, enum = field.enum }, { message = now.message, enum = now.enum }
    for key, value in pairs(was) do
      local place, one, other = self:value(item, item_now, value, is[key])
      if place then
        return ("[%s]%s"):format(text_of(key), place), one, other
      end
    end
  end
end

---A function that describes how `new` reads an entry differently; it returns nil if both schemas read it alike.
---@param old holt.Schema
---@param new holt.Schema
---@param current? holt.Schema The schema in use, if `old` is an earlier one.
---@return fun(name: string, bytes: string): string|nil
function M.reader(old, new, current)
  local self = setmetatable({ old = side(old), new = side(new), current = side(current or old) }, Comparison)
  local bare = { defaults = false }
  return function(name, bytes)
    local before, after = old:message(name), new:message(name)
    local a, b = before and before.decode(bytes, bare), after and after.decode(bytes, bare)
    if a and b then
      local place, was, is = differ(self, before.full_name, after.full_name, a, b)
      return place and ("%s%s is read as %s, and would be as %s"):format(before.name, place, text_of(was), text_of(is)) or nil
    elseif a and after then
      return select(2, after.decode(bytes)).message
    end
  end
end

--- All possible entries ------------------------------------------------------------------------------------------------------

local function compare(old, new, current)
  local self = setmetatable({ old = side(old), new = side(new), current = current, seen = {}, problems = {}, count = 0 }, Comparison)
  for _, message in ipairs(self.old.list) do
    local is_ours = message.file:sub(1, 16) ~= "google/protobuf/"
    local now = is_ours and (self.new.messages[message.full_name] or new:message(message.name))
    if now then
      compare_message(self, message.full_name, now.full_name)
    elseif is_ours then
      lack(self, "message %s is gone", message.name)
    end
  end
  if self.count > MOST then
    self.problems[MOST + 1] = ("and %d more"):format(self.count - MOST)
  end
  return self.count > 0 and table.concat(self.problems, "; ") or nil
end

---What entries of `old` could be read wrongly, or not completely, with `new`; nil when there is nothing.
---@param old holt.Schema
---@param new holt.Schema
---@return string|nil problems
function M.problems(old, new)
  return compare(old, new, nil)
end

---Only what could be read wrongly: `new` may lack messages, fields and values of enums.
---@param old holt.Schema
---@param new holt.Schema
---@param current? holt.Schema The schema in use, if `old` is an earlier one.
---@return string|nil problems
function M.conflicts(old, new, current)
  return compare(old, new, side(current or old))
end

return M
