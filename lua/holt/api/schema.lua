--- The part of JSON Schema in which operations describe their fields. The same tables check a request and go into the OpenAPI document.
-- Pure.
-- @module holt.api.schema
local json = require("holt.json")
local options = require("holt.util.options")

local M = {}

---@class holt.api.Schema
---@field type? "string"|"integer"|"number"|"boolean"|"array"|"object" Without it: any value.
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
---@param least? integer
---@param most? integer
---@return holt.api.Schema
function M.integer(description, least, most)
  return { type = "integer", description = description, minimum = least, maximum = most }
end

---@param description string
---@param least number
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
  return { type = "object", properties = properties, required = ... and { ... } }
end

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

---@param value table
---@param schema holt.api.Schema
---@param place string
---@return string|nil
local function object_problem(value, schema, place)
  local prefix, properties = place ~= "" and place .. "." or "", schema.properties or {}
  for name, item in pairs(value) do
    local field = properties[name]
    if not field then
      local known = {}
      for other in pairs(properties) do
        known[#known + 1] = other
      end
      table.sort(known)
      local near = options.nearest(name:sub(1, 64), known)
      return ("there is no field '%s%s'; %s"):format(prefix, name:sub(1, 64),
        near and ("did you mean '%s'?"):format(near) or "there are: " .. table.concat(known, ", "))
    elseif item == json.null then
      value[name] = nil
    else
      local problem = M.problem(item, field, prefix .. name)
      if problem then
        return problem
      end
      value[name] = field.type == "integer" and math.tointeger(item) or item
    end
  end
  for _, name in ipairs(schema.required or {}) do
    if value[name] == nil then
      return ("the field '%s%s' is missing or null"):format(prefix, name)
    end
  end
end

---What is wrong with a decoded value, or nil. Fields that are null are taken out, and whole numbers become integers.
---@param value any
---@param schema holt.api.Schema
---@param place? string
---@return string|nil
function M.problem(value, schema, place)
  local kind = schema.type
  place = place or ""
  if kind and not has_type(value, kind) then
    return ("'%s' must be %s"):format(place, WORDS[kind])
  elseif kind == "object" then
    return object_problem(value, schema, place)
  elseif kind == "string" then
    local problem = range_problem(#value, schema.minLength, schema.maxLength)
    return problem and ("'%s' must have %s bytes"):format(place, problem)
      or (value:find("\0", 1, true) or not utf8.len(value)) and ("'%s' has a zero byte, or is not UTF-8"):format(place) or nil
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
      if M.problem(item, items) then -- only a faulty item gets its place written out
        return M.problem(item, items, ("%s[%d]"):format(place, i - 1))
      end
    end
  end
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
