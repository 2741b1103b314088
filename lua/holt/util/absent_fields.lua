--- Completes a protobuf message that was decoded without defaults, so that encoding it again sets no absent field.
--
-- An optional scalar of proto2 gets its default from a metatable, which encoders do not read. Lists, maps and the plain scalars of
-- proto3 are filled in, because their empty values are never encoded.
-- @module holt.util.absent_fields
local core = require("holt.core")
local lists = require("holt.util.lists")

local M = {}

---@class holt.MessageLayout
---@field fields table[] The descriptions of its fields, without extensions.
---@field nested table[] The descriptions of the fields and extensions that hold messages.
---@field metatable? table Only a message with optional scalars of proto2 has one.

---@alias holt.MessageLayouts table<string, holt.MessageLayout> By the message's full name.

---@param message table
---@return holt.MessageLayout
local function layout_of(message)
  local layout = { fields = message.fields, nested = {} }
  local defaults = {}
  for _, field in ipairs(lists.joined(message.fields, message.extensions or {})) do
    if field.message then
      table.insert(layout.nested, field)
    elseif field.label == "optional" then
      defaults[field.name] = field.absent
    end
  end
  if next(defaults) then
    layout.metatable = { __index = defaults, _is_message = true }
  end
  return layout
end

---@param description table The result of `schema:describe`.
---@return holt.MessageLayouts
function M.layouts(description)
  local layouts = {}
  for _, message in ipairs(description.messages) do
    layouts[message.full_name] = layout_of(message)
  end
  return layouts
end

---Whether a message, or one within it, has an optional scalar of proto2.
---@param layouts holt.MessageLayouts
---@param name string
---@return boolean
function M.has_optional_scalars(layouts, name)
  local names = { name }
  local seen = { [name] = true }
  for _, reached in ipairs(names) do
    if layouts[reached].metatable then
      return true
    end
    for _, field in ipairs(layouts[reached].nested) do
      if not seen[field.message] then
        seen[field.message] = true
        table.insert(names, field.message)
      end
    end
  end
  return false
end

---@param field table
---@return any
local function empty_value(field)
  if field.label == "repeated" then
    return setmetatable({}, core.array_metatable)
  elseif field.label == "map" then
    return {}
  elseif field.label == "plain" then
    return field.absent
  end
  return nil
end

---@param layouts holt.MessageLayouts
---@param name string
---@param message table It is changed in place.
---@return table message
function M.complete(layouts, name, message)
  local layout = layouts[name]
  for _, field in ipairs(layout.nested) do
    local value = message[field.name]
    local holds_many = field.label == "repeated" or field.label == "map"
    if value and holds_many then
      for _, item in next, value do
        M.complete(layouts, field.message, item)
      end
    elseif value then
      M.complete(layouts, field.message, value)
    end
  end
  for _, field in ipairs(layout.fields) do
    if message[field.name] == nil then
      message[field.name] = empty_value(field)
    end
  end
  return setmetatable(message, layout.metatable)
end

---Whether a table has the metatable of a completed message. Such a table is data, although it has an `__index` as objects do.
---@param value table
---@return boolean
function M.is_message(value)
  local metatable = debug.getmetatable(value)
  return metatable ~= nil and rawget(metatable, "_is_message") == true
end

return M
