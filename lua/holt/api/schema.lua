--- The part of JSON Schema in which operations describe their fields. The same tables check a request, shape an answer and go
-- into the OpenAPI document. At its first use a schema is turned into a function, so it must not change after that. Pure.
--
-- A field that holds any value or any bytes has a twin, NAME_exact, for the values that plain JSON changes (holt.util.jsonable).
-- @module holt.api.schema
local core = require("holt.core")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local show = require("holt.util.show")

local M = {}

local is_exact, is_text, null = core.json_is_exact, core.is_text, json.null
local next, type = next, type

local NONE = {}
M.EXACT = { description = "The field without `_exact`, in a form that loses nothing. An answer has it only where plain JSON is not "
  .. "exact; in a request it wins." }

---@class holt.api.Schema
---@field type? "string"|"integer"|"number"|"boolean"|"array"|"object"|string[] Without it: any value.
---@field ["x-bytes"]? boolean A text that may have any bytes.
---@field enum? string[]
---@field description? string
---@field minimum? number
---@field maximum? number
---@field minLength? integer Counted in bytes here.
---@field maxLength? integer
---@field minItems? integer
---@field maxItems? integer
---@field items? holt.api.Schema
---@field properties? table<string, holt.api.Schema>
---@field required? string[]
---@field additionalProperties? boolean

---@param description string
---@param most? integer Bytes; with it the text is not empty.
---@return holt.api.Schema
function M.text(description, most)
  return { type = "string", description = description, minLength = most and 1, maxLength = most }
end

---@param description string
---@param most? integer
---@return holt.api.Schema
function M.bytes(description, most)
  return { type = "string", description = description, maxLength = most, ["x-bytes"] = true }
end

---@param description string
---@return holt.api.Schema
function M.boolean(description)
  return { type = "boolean", description = description }
end

---@param description string
---@param least? integer
---@param most? integer
---@return holt.api.Schema
function M.integer(description, least, most)
  return { type = "integer", description = description, minimum = least, maximum = most }
end

---@param description string
---@param least? number
---@param most? number Default: a year.
---@return holt.api.Schema
function M.seconds(description, least, most)
  return { type = "number", description = description, minimum = least, maximum = most or (365 * 86400) }
end

---@param description string
---@param items holt.api.Schema
---@param least? integer
---@param most? integer
---@return holt.api.Schema
function M.list(description, items, least, most)
  return { type = "array", description = description, items = items, minItems = least, maxItems = most }
end

---@param properties table<string, holt.api.Schema>
---@param ... string The names of those that must be there.
---@return holt.api.Schema
function M.object(properties, ...)
  local all = {}
  for name, field in pairs(properties) do
    all[name] = field
    if field ~= M.EXACT and (not field.type or field["x-bytes"] or field.items and not field.items.type) then
      all[name .. "_exact"] = M.EXACT
    end
  end
  return { type = "object", properties = all, required = ... and { ... } }
end
M.STALE = M.boolean("Read what this member has, without asking the others. It works without a quorum.")
M.FENCE = M.integer("The fence of a lock or a job: the write is refused once a later holder has written.", 1)

---A table that prepares a schema when it is first looked up.
---@param prepare fun(schema: holt.api.Schema, is_lenient?: boolean): function
---@param is_lenient? boolean
---@return table<holt.api.Schema, function>
local function cache(prepare, is_lenient)
  return setmetatable({}, { __mode = "k", __index = function(self, schema)
    self[schema] = prepare(schema, is_lenient)
    return self[schema]
  end })
end

--- Requests -----------------------------------------------------------------------------------------------------------

---What is wrong with a value. Its place is put together on the way out, so a good value pays nothing for it.
---@class holt.api.Fault
---@field format string For the place and the detail.
---@field detail? string
---@field place string Within the checked value, such as ".jobs[0].id".

---@alias holt.api.Check fun(value: any): holt.api.Fault|nil

local WORDS = { string = "a text", integer = "a whole number", number = "a number", boolean = "true or false", array = "a list",
  object = "an object" }

---@param value any
---@param wanted string
---@return boolean
local function has_type(value, wanted)
  if wanted == "null" then
    return value == null
  elseif type(value) ~= "table" then
    return wanted == "integer" and type(value) == "number" and math.tointeger(value) ~= nil or type(value) == wanted
  end
  return wanted == "array" and (value[1] ~= nil or next(value) == nil) or wanted == "object" and value[1] == nil
end

---@param format string
---@param detail? string
---@return holt.api.Fault
local function new_fault(format, detail)
  return { format = format, detail = detail, place = "" }
end

---@param step string
---@param fault holt.api.Fault
---@return holt.api.Fault
local function within(step, fault)
  fault.place = step .. fault.place
  return fault
end

---@param kind string
---@return holt.api.Fault
local function type_fault(kind)
  return new_fault("'%s' must be %s", WORDS[kind])
end

---@param format string
---@param count number It is outside the range.
---@param least number
---@param most number
---@return holt.api.Fault
local function range_fault(format, count, least, most)
  return new_fault(format, count < least and "at least " .. least or "at most " .. most)
end

---@param name string
---@param properties table<string, holt.api.Schema>
---@return string
local function suggestion(name, properties)
  local known = lists.filter(lists.keys(properties), function(other) return properties[other] ~= M.EXACT end)
  local near = options.nearest(name, known)
  local opening = near and ("did you mean '%s'? There"):format(near) or "there"
  return ("%s are: %s"):format(opening, table.concat(known, ", "))
end

local prepare_check ---@type fun(schema: holt.api.Schema, is_lenient?: boolean): holt.api.Check

local function accept() end

---@param kind string
---@return holt.api.Check
local function type_check(kind)
  return function(value)
    if not has_type(value, kind) then
      return type_fault(kind)
    end
  end
end

---@param schema holt.api.Schema
---@param kind string
---@return holt.api.Check
local function enum_check(schema, kind)
  local is_listed = lists.set(schema.enum)
  return function(value)
    if not has_type(value, kind) then
      return type_fault(kind)
    elseif not is_listed[value] then
      return new_fault("'%s' is one of: %s", table.concat(schema.enum, ", "))
    end
  end
end

---@param schema holt.api.Schema
---@return holt.api.Check
local function string_check(schema)
  local least, most, takes_bytes = schema.minLength or 0, schema.maxLength or math.maxinteger, schema["x-bytes"]
  return function(value)
    local is_odd = not is_text(value)
    if is_odd and type(value) ~= "string" then
      return type_fault("string")
    elseif #value < least or #value > most then
      return range_fault("'%s' must have %s bytes", #value, least, most)
    elseif is_odd and not takes_bytes then
      return new_fault("'%s' has a zero byte, or is not UTF-8")
    end
  end
end

---@param schema holt.api.Schema
---@param kind string
---@return holt.api.Check
local function number_check(schema, kind)
  local least, most = schema.minimum or -math.huge, schema.maximum or math.huge
  return function(value)
    if not has_type(value, kind) then
      return type_fault(kind)
    elseif value < least or value > most then
      return range_fault("'%s' must be %s", value, least, most)
    end
  end
end

---@param schema holt.api.Schema
---@return holt.api.Check
local function array_check(schema)
  local least, most = schema.minItems or 0, schema.maxItems or math.maxinteger
  local check_item = prepare_check(schema.items or NONE)
  return function(value)
    if not has_type(value, "array") then
      return type_fault("array")
    elseif #value < least or #value > most then
      return range_fault("'%s' must have %s items", #value, least, most)
    end
    for i = 1, #value do
      local fault = check_item(value[i])
      if fault then
        return within(("[%d]"):format(i - 1), fault)
      end
    end
  end
end

---Set the fields of an object that were given in their exact forms.
---@param value table
---@param forms table<string, any>
---@param checks table<string, holt.api.Check>
---@return holt.api.Fault|nil
local function take_exact(value, forms, checks)
  for name, form in pairs(forms) do
    local item, err = jsonable.from_exact(form)
    local fault = err and new_fault("'%s': %s", err.message) or checks[name](item)
    if fault then
      return within("." .. name .. "_exact", fault)
    end
    value[name] = item
  end
end

---@param schema holt.api.Schema
---@param is_lenient? boolean
---@return holt.api.Check
local function object_check(schema, is_lenient)
  local properties, required, checks, keeps_null = schema.properties or NONE, schema.required or NONE, {}, {}
  for name, field in pairs(properties) do
    checks[name] = prepare_check(field, is_lenient)
    keeps_null[name] = is_lenient and not field.type
  end
  return function(value)
    if type(value) ~= "table" or value[1] ~= nil then
      return type_fault("object")
    end
    local forms
    for name, item in next, value do
      local field = properties[name]
      if not field and not is_lenient then
        return within("." .. show.cut(name, 64), new_fault("there is no field '%s'; %s", suggestion(name:sub(1, 64), properties)))
      elseif item == null and not keeps_null[name] then
        value[name] = nil
      elseif field and field.type then
        local fault = checks[name](item)
        if fault then
          return within("." .. name, fault)
        elseif field.type == "integer" then
          value[name] = math.tointeger(item)
        end
      elseif field == M.EXACT then
        forms = forms or {}
        forms[name:sub(1, -#"_exact" - 1)], value[name] = item, nil
      end
    end
    local fault = forms and take_exact(value, forms, checks)
    if fault then
      return fault
    end
    for i = 1, #required do
      if value[required[i]] == nil then
        return within("." .. required[i], new_fault("the field '%s' is missing or null"))
      end
    end
  end
end

---@param schema holt.api.Schema
---@param kind? string One of its types.
---@param is_lenient? boolean
---@return holt.api.Check
local function check_as(schema, kind, is_lenient)
  if not kind or is_lenient and kind == "boolean" then -- The shell's flags are true unless they are false.
    return accept
  elseif kind == "object" then
    return object_check(schema, is_lenient)
  elseif schema.enum then
    return enum_check(schema, kind)
  elseif is_lenient or kind == "boolean" or kind == "null" then
    return type_check(kind)
  elseif kind == "string" then
    return string_check(schema)
  elseif kind == "array" then
    return array_check(schema)
  end
  return number_check(schema, kind)
end

function prepare_check(schema, is_lenient)
  local kinds = schema.type
  assert(kinds or not schema.enum, "internal error: a schema with 'enum' must also have 'type'")
  if type(kinds) ~= "table" then
    return check_as(schema, kinds, is_lenient)
  end
  local checks = {}
  for i, kind in ipairs(kinds) do
    checks[i] = check_as(schema, kind, is_lenient)
  end
  return function(value)
    for i = 2, #kinds do
      if has_type(value, kinds[i]) then
        return checks[i](value)
      end
    end
    return checks[1](value)
  end
end

local strict_checks, lenient_checks = cache(prepare_check), cache(prepare_check, true)

---What is wrong with a decoded value, or nil. Fields that are null are taken out, exact twins replace their fields, and whole numbers
---become integers.
---@param value any
---@param schema holt.api.Schema
---@param place? string
---@param is_lenient? boolean Check only types: unknown fields are ignored, null is a value, and there are no limits.
---@return string|nil
function M.problem(value, schema, place, is_lenient)
  local checks = is_lenient and lenient_checks or strict_checks
  local fault = checks[schema](value)
  if fault then
    local path = (place or "") .. fault.place
    return fault.format:format(path:gsub("^%.", ""), fault.detail)
  end
end

--- Answers ------------------------------------------------------------------------------------------------------------

local Rendered = {}

---Mark a list that `render` need not check or copy: it is exact, and its items have only the fields of their schema.
---@param list any[] It is not empty.
---@return any[] list
function M.rendered(list)
  return setmetatable(list, Rendered)
end

local prepare_render ---@type fun(schema: holt.api.Schema): fun(value: any): any

---@param schema holt.api.Schema
---@return boolean
local function is_leaf(schema)
  return not schema.properties and not schema.items
end

---@param properties table<string, holt.api.Schema>
---@return fun(value: any): any
local function object_render(properties)
  local names, leaves, branches, twins, renders = {}, {}, {}, {}, {}
  for name, field in pairs(properties) do
    twins[name] = properties[name .. "_exact"] and name .. "_exact"
    renders[name] = prepare_render(field)
    table.insert(names, name)
    if twins[name] or is_leaf(field) then
      table.insert(leaves, name)
    else
      table.insert(branches, name)
    end
  end
  return function(value)
    if type(value) ~= "table" then
      return value
    end
    local shown, has_all_leaves = core.json_pick(value, leaves)
    local rest = has_all_leaves and branches or names
    for i = 1, #rest do
      local name = rest[i]
      local item = value[name]
      local is_missing = item ~= nil and shown[name] == nil
      if is_missing and twins[name] then
        shown[name], shown[twins[name]] = jsonable.value(item), jsonable.exact(item)
      elseif is_missing then
        shown[name] = renders[name](item)
      end
    end
    return shown
  end
end

---@param items holt.api.Schema
---@return fun(value: any): any
local function array_render(items)
  local render_item = prepare_render(items)
  return function(value)
    if type(value) ~= "table" or getmetatable(value) == Rendered then
      return value
    end
    local shown = json.array({})
    if is_leaf(items) and is_exact(value) then
      return table.move(value, 1, #value, 1, shown)
    end
    for i, item in ipairs(value) do
      shown[i] = render_item(item)
    end
    return shown
  end
end

local function render_string(value)
  if is_exact(value) then
    return value
  end
  return jsonable.value(value)
end

local function unchanged(value)
  return value
end

function prepare_render(schema)
  if schema.properties then
    return object_render(schema.properties)
  elseif schema.items then
    return array_render(schema.items)
  end
  return schema.type == "string" and render_string or unchanged
end

local renders = cache(prepare_render)

---An answer as JSON can say it: the fields of its schema, with exact twins where they are needed. Without a type it stays as it is.
---The users' values in it are not copied, unless JSON would change them.
---@param value any
---@param schema holt.api.Schema
---@return any
function M.render(value, schema)
  return renders[schema](value)
end

---The value for a text from a URL or a header. A text that does not fit stays, so that `problem` names it.
---@param text string
---@param schema? holt.api.Schema
---@return any
function M.from_text(text, schema)
  local kind = schema and schema.type
  if kind == "boolean" and (text == "true" or text == "false") then
    return text == "true"
  end
  return (kind == "integer" or kind == "number") and text:find("^%-?[%d.]+$") and tonumber(text) or text
end

return M
