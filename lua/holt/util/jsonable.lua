--- Any value as JSON can say it, for the control socket and HTTP: in a plain form to read, and in an exact form.
--
-- The exact form is the plain form, except that an object with one of these names stands for what JSON or its readers would change:
--
--   {"$bytes": "/wA="}                 a string that is not UTF-8, in base64
--   {"$integer": "9007199254740993"}   an integer of 2^53 or more, with either sign
--   {"$float": "9.0"}                  a float that is whole, or "nan", "inf", "-inf"
--   {"$pairs": [[1, "a"], [5, "b"]]}   a table with a key that is no UTF-8 text or begins with $; keys and values are exact forms
--
-- A table that arrives as $pairs with the keys 1 to n is a list. If its first key is written as $integer, it is a *kept map*: a list in
-- Lua and in the plain form, and $pairs in the exact one. Every release reads that key as the same number.
-- @module holt.util.jsonable
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local reader = require("holt.util.json_reader")
local show = require("holt.util.show")
local walks = require("holt.util.walk")

local M = {}

local DEPTH_MAX = core.constants.limit.depth + 4 -- with the tables of an answer around a value
local SHALLOW_DEPTH = 64
local SAFE_INTEGER_MAX = (1 << 53) - 1
local NOT_FINITE = { nan = 0 / 0, inf = math.huge, ["-inf"] = -math.huge }

-- The text of any value; its __tostring may raise, or give no text.
local function text_of(value)
  local ok, text = pcall(tostring, value)
  return ok and text or ("a %s whose __tostring raises"):format(type(value))
end

local function strange(value)
  return { ["$type"] = math.type(value) or type(value), text = show.utf8(text_of(value)) }
end

local function left_out(reason)
  return { ["$type"] = "table", text = reason }
end

-- The length of a table whose keys are 1 to n, whatever its metamethods say; nil for any other table.
local function list_length(value)
  local count = 0
  for _ in next, value do
    count = count + 1
    if rawget(value, count) == nil then
      return nil
    end
  end
  return count
end

local convert

local function convert_table(value, depth, walk)
  local reason = walks.enter(walk, value, depth > DEPTH_MAX)
  if reason then
    return left_out(reason)
  end
  local result, count = {}, list_length(value)
  if count and count > 0 then
    for i = 1, count do
      result[i] = convert(rawget(value, i), depth + 1, walk)
    end
  elseif count == 0 and core.json_is_exact(value) then -- The encoder would follow a __pairs.
    result = value -- an empty array or object stays what it was
  else
    for key, item in next, value do
      local name = show.utf8(type(key) == "string" and key or text_of(key))
      if result[name] == nil or not require("holt.util.json_keys").is_shadowed(value, key) then
        result[name] = convert(item, depth + 1, walk)
      end
    end
  end
  walks.leave(walk, value)
  return result
end

function convert(value, depth, walk)
  local kind = type(value)
  if kind == "nil" or value == json.null then
    return json.null
  elseif kind == "table" then
    return convert_table(value, depth, walk)
  elseif kind == "boolean" or (kind == "number" and value == value and value ~= math.huge and value ~= -math.huge) then
    return value
  elseif kind == "string" and utf8.len(value) then
    return value
  elseif kind == "string" then
    return { ["$type"] = "bytes", text = (value:gsub("[^\32-\126]", function(c)
      return ("\\x%02x"):format(c:byte())
    end)) }
  end
  return strange(value)
end

---A value as JSON can say it: nil becomes null; functions, objects, NaN and the like become { "$type", "text" }.
---Tables nest as deep as a node can store them: write the result with `encode`, or take `shallow`.
---@param value any
---@return any
function M.value(value)
  return convert(value, 1, walks.new())
end

---Like `value`, without the tables below a depth that every reader of JSON takes.
---@param value any
---@return any
function M.shallow(value)
  return convert(value, DEPTH_MAX - SHALLOW_DEPTH + 1, walks.new())
end

---Several values as a list.
---@param count integer
---@param ... any
---@return any[]
function M.list(count, ...)
  local list = {}
  for i = 1, count do
    list[i] = M.value((select(i, ...)))
  end
  return count > 0 and list or json.array({})
end

--- Text ---------------------------------------------------------------------------------------------------------------

-- holt.json takes 100 tables within tables. An answer has such values inside its own tables, and $pairs makes three tables of one.
local FORM_DEPTH_MAX = 4 * DEPTH_MAX

local Encoded = {}

---A whole answer that is JSON text already. Only `encode` takes it.
---@param text string
---@return table form
function M.encoded(text)
  return setmetatable({ text = text }, Encoded)
end

---@param form any
---@return boolean
function M.is_encoded(form)
  return getmetatable(form) == Encoded
end

---Like json.encode, at any depth that a plain or an exact form can have.
---@param form any
---@return string|nil text
---@return holt.Error? err
function M.encode(form)
  if M.is_encoded(form) then
    return form.text
  end
  local text, problem = core.json_encode(form, 1, FORM_DEPTH_MAX)
  if not text then
    return errors.fail("codec", "json: " .. problem:gsub("^argument 1[:,] ", "", 1))
  end
  return text
end

---The bytes that the plain form of a value takes as JSON text.
---@param value any
---@return integer
function M.size(value)
  if not core.json_is_exact(value) then
    value = M.value(value)
  end
  return #assert(M.encode(value))
end

---@param text string From `encode`.
---@return any form
function M.decode(text)
  local form, err = reader.decode(text)
  if err then
    return assert(core.json_decode(assert(reader.parser(FORM_DEPTH_MAX)), text))
  end
  return form
end

--- The exact form -----------------------------------------------------------------------------------------------------

-- Each of these returns the exact form, and whether the plain form loses something.
local exact

local function exact_number(value)
  if math.type(value) == "integer" then
    local is_wide = value > SAFE_INTEGER_MAX or value < -SAFE_INTEGER_MAX
    return is_wide and { ["$integer"] = tostring(value) } or value, is_wide
  elseif value == value and value ~= math.floor(value) then
    return value, false
  end
  return { ["$float"] = json.encode(value) or value ~= value and "nan" or value > 0 and "inf" or "-inf" }, true
end

local function by_number(a, b)
  return a[1] < b[1]
end

local function by_text(a, b)
  return (json.encode(a[1]) or "") < (json.encode(b[1]) or "")
end

local function exact_table(value, depth, walk)
  local reason = walks.enter(walk, value, depth > DEPTH_MAX)
  if reason then
    return left_out(reason), false
  end
  local is_list = list_length(value) ~= nil and not core.is_kept_map(value)
  local forms, is_lossy, needs_pairs = {}, false, false
  for key, item in next, value do
    local form, is_item_lossy = exact(item, depth + 1, walk)
    local is_odd_key = not is_list and not (type(key) == "string" and utf8.len(key))
    forms[key], is_lossy = form, is_lossy or is_item_lossy or is_odd_key
    needs_pairs = needs_pairs or is_odd_key or not is_list and key:sub(1, 1) == "$"
  end
  if needs_pairs then
    local list = {}
    for key, form in pairs(forms) do
      list[#list + 1] = { (exact(key, depth + 1, walk)), form }
    end
    table.sort(list, list_length(value) and by_number or by_text)
    forms = { ["$pairs"] = list }
  end
  walks.leave(walk, value)
  return forms, is_lossy
end

function exact(value, depth, walk)
  local kind = type(value)
  if kind == "number" then
    return exact_number(value)
  elseif kind == "string" and not utf8.len(value) then
    return { ["$bytes"] = core.to_base64(value) }, true
  elseif kind == "table" and next(value) ~= nil then
    return exact_table(value, depth, walk)
  end
  return convert(value, depth, walk), false
end

---The exact form of a value. What no node can store or send, such as a function, keeps its plain form.
---@param value any
---@return any form nil: the plain form is exact.
function M.exact(value)
  local form, is_lossy = exact(value, 1, walks.new())
  return is_lossy and form or nil
end

---Several values as a text for `unpack`, if `list` would change any of them. A null among them counts as nil.
---@param ... any
---@return string|nil text
function M.pack(...)
  local boxes, is_lossy = table.pack(...), false
  for i = 1, boxes.n do
    local value = boxes[i]
    local form, is_changed = exact(value, 1, walks.new())
    is_lossy = is_lossy or is_changed
    boxes[i] = { is_nil = value == nil or value == json.null, form = form }
  end
  boxes.n = nil
  return is_lossy and M.encode(boxes) or nil
end

local restore

-- By the name of a tag: what it holds, in words, and the value for such content; nil for other content.
local TAGS = {
  ["$bytes"] = { "a text in base64", function(text)
    return type(text) == "string" and core.from_base64(text) or nil
  end },
  ["$integer"] = { "the digits of an integer of 64 bits, as a text", function(text)
    local number = type(text) == "string" and tonumber(text)
    return math.type(number or 0.0) == "integer" and tostring(number) == text and number or nil
  end },
  ["$float"] = { 'a number as a text, or "nan", "inf" or "-inf"', function(text)
    local number = type(text) == "string" and (NOT_FINITE[text] or reader.decode(text))
    return type(number) == "number" and number * 1.0 or nil
  end },
  ["$pairs"] = { "a list of [key, value], with no key that is null or NaN", function(list, is_own)
    local result = {}
    for _, pair in ipairs(type(list) == "table" and list_length(list) and list or { false }) do
      if type(pair) ~= "table" or list_length(pair) ~= 2 then
        return nil
      end
      local key = restore(pair[1], is_own)
      if is_own and type(key) == "table" then
        key = key["$type"] and key.text or key
      elseif not is_own and (key == json.null or key ~= key) then
        return nil
      end
      result[key] = restore(pair[2], is_own)
    end
    local first_key = list[1] and list[1][1]
    if type(first_key) == "table" and list_length(result) then
      core.keep_map(result)
    end
    return result
  end },
}

-- With `is_own` the form comes from `pack`, and may have the plain form of a function or the like.
function restore(form, is_own)
  if type(form) ~= "table" or next(form) == nil then
    return is_own and form or json.keep_lists(form)
  elseif is_own and form["$type"] then
    return form
  end
  local result = {}
  for key, item in pairs(form) do
    if type(key) == "string" and key:sub(1, 1) == "$" then
      local tag = next(form, (next(form))) == nil and TAGS[key]
        or error("a name with $ is $bytes, $integer, $float or $pairs, alone in its object; other names with $ go into $pairs", 0)
      return tag[2](item, is_own) or error(("%s takes %s"):format(key, tag[1]), 0)
    end
    result[key] = restore(item, is_own)
  end
  return result
end

---The value that an exact form stands for.
---@param form any As `decode` gives it.
---@return any value nil on failure; null is holt.null.
---@return holt.Error? err `invalid`
function M.from_exact(form)
  local ok, value = pcall(restore, form)
  if not ok then
    return errors.fail("invalid", "in an exact value, " .. tostring(value))
  end
  return value
end

---@param text string From `pack`.
---@return { n: integer, [integer]: any } values
function M.unpack(text)
  local boxes = M.decode(text)
  local values = { n = #boxes }
  for i, box in ipairs(boxes) do
    if not box.is_nil then
      values[i] = restore(box.form, true)
    end
  end
  return values
end

--- Errors -------------------------------------------------------------------------------------------------------------

---What was raised, as the fields of an error.
---@param value any
---@return { code: string, message: string, hint?: string, node?: string, may_have_run?: true }
function M.error(value)
  if errors.is(value) then
    local message = value.message and show.utf8(tostring(value.message))
    return { code = value.code, message = message, hint = value.hint, node = value.node, may_have_run = value.may_have_run == true or nil }
  end
  local code = type(value) == "table" and type(value.code) == "string" and value.code or "script_error"
  local text = errors.text(value):gsub("^lua/holt/[%w_/]+%.lua:%d+: ", "") -- no positions in holt's code
  return { code = code, message = show.utf8(text) }
end

return M
