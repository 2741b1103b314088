--- The part of JSON Schema in which operations describe their fields. The same tables check a request, shape an answer and go
-- into the OpenAPI document. Pure.
--
-- A field that holds any value or any bytes has a twin, NAME_exact, for the values that plain JSON changes (holt.util.jsonable).
-- @module holt.api.schema
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local options = require("holt.util.options")
local show = require("holt.util.show")

local M = {}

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

local WORDS = { string = "a text", integer = "a whole number", number = "a number", boolean = "true or false", array = "a list",
  object = "an object" }

---@param value any
---@param wanted string
---@return boolean
local function has_type(value, wanted)
  if type(value) ~= "table" then
    return wanted == "integer" and type(value) == "number" and math.tointeger(value) ~= nil or type(value) == wanted
  end
  return wanted == "array" and (value[1] ~= nil or next(value) == nil) or wanted == "object" and value[1] == nil
end

---@param count number
---@param least? number
---@param most? number
---@return string|nil
local function range_problem(count, least, most)
  return least and count < least and "at least " .. least or most and count > most and "at most " .. most or nil
end

---@param name string
---@param properties table<string, holt.api.Schema>
---@return string
local function suggestion(name, properties)
  local known = {}
  for other, field in pairs(properties) do
    known[#known + 1] = field ~= M.EXACT and other or nil
  end
  table.sort(known)
  local near = options.nearest(name, known)
  return near and ("did you mean '%s'?"):format(near) or "there are: " .. table.concat(known, ", ")
end

---@param value table
---@param schema holt.api.Schema
---@param place string
---@param is_lenient? boolean
---@return string|nil
local function object_problem(value, schema, place, is_lenient)
  local prefix, properties, twins = place ~= "" and place .. "." or "", schema.properties or {}, nil
  for name, item in pairs(value) do
    local field = properties[name]
    if not field and not is_lenient then
      return ("there is no field '%s%s'; %s"):format(prefix, show.cut(name, 64), suggestion(name:sub(1, 64), properties))
    elseif item == json.null and not (is_lenient and field and not field.type) then
      value[name] = nil
    elseif field == M.EXACT then
      twins = twins or {}
      twins[name:sub(1, -#"_exact" - 1)], value[name] = item, nil
    elseif field then
      local problem = M.problem(item, field, prefix .. name, is_lenient)
      if problem then
        return problem
      end
      value[name] = field.type == "integer" and math.tointeger(item) or item
    end
  end
  for name, form in pairs(twins or NONE) do
    local item, err = jsonable.from_exact(form)
    local problem = err and ("'%s%s_exact': %s"):format(prefix, name, err.message)
      or M.problem(item, properties[name], prefix .. name .. "_exact", is_lenient)
    if problem then
      return problem
    end
    value[name] = item
  end
  for _, name in ipairs(schema.required or {}) do
    if value[name] == nil then
      return ("the field '%s%s' is missing or null"):format(prefix, name)
    end
  end
end

---What is wrong with a decoded value, or nil. Fields that are null are taken out, exact twins replace their fields, and whole numbers
---become integers.
---@param value any
---@param schema holt.api.Schema
---@param place? string
---@param is_lenient? boolean Check only types: unknown fields are ignored, null is a value, and there are no limits.
---@return string|nil
function M.problem(value, schema, place, is_lenient)
  local kind = schema.type
  place = place or ""
  if type(kind) == "table" then
    kind = has_type(value, kind[2]) and kind[2] or kind[1]
  end
  if kind and not has_type(value, kind) and not (is_lenient and kind == "boolean") then -- the shell's flags are true unless false
    return ("'%s' must be %s"):format(place, WORDS[kind])
  elseif kind == "object" then
    return object_problem(value, schema, place, is_lenient)
  elseif schema.enum then
    for _, word in ipairs(schema.enum) do
      if value == word then
        return nil
      end
    end
    return ("'%s' is one of: %s"):format(place, table.concat(schema.enum, ", "))
  elseif is_lenient then
    return nil
  elseif kind == "string" then
    local problem = range_problem(#value, schema.minLength, schema.maxLength)
    local is_odd = not schema["x-bytes"] and (value:find("\0", 1, true) or not utf8.len(value))
    return problem and ("'%s' must have %s bytes"):format(place, problem)
      or is_odd and ("'%s' has a zero byte, or is not UTF-8"):format(place) or nil
  elseif kind == "integer" or kind == "number" then
    local problem = range_problem(value, schema.minimum, schema.maximum)
    return problem and ("'%s' must be %s"):format(place, problem)
  elseif kind == "array" then
    local problem = range_problem(#value, schema.minItems, schema.maxItems)
    if problem then
      return ("'%s' must have %s items"):format(place, problem)
    end
    local items = schema.items or {}
    for i, item in ipairs(value) do
      problem = M.problem(item, items, items.type == "object" and place .. "[" .. i - 1 .. "]" or "")
      if problem then -- only a faulty text or number gets its place written out
        return items.type == "object" and problem or M.problem(item, items, ("%s[%d]"):format(place, i - 1))
      end
    end
  end
end

---An answer as JSON can say it: the fields of its schema, with exact twins where they are needed. Without a type it stays as it is.
---@param value any
---@param schema holt.api.Schema
---@return any
function M.render(value, schema)
  if schema.properties then
    local shown = {}
    for name, field in pairs(schema.properties) do
      local item = value[name]
      if item ~= nil and jsonable.is_plain_scalar(item) then
        shown[name] = item
      elseif item ~= nil and schema.properties[name .. "_exact"] then
        shown[name], shown[name .. "_exact"] = jsonable.value(item), jsonable.exact(item)
      elseif item ~= nil then
        shown[name] = M.render(item, field)
      end
    end
    return shown
  elseif schema.items then
    local shown = json.array({})
    for i, item in ipairs(value) do
      shown[i] = M.render(item, schema.items)
    end
    return shown
  end
  return schema.type == "string" and jsonable.value(value) or value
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
