--- Values as text, and patterns for what an answer may be.
local base64 = require("holt.base64")
local json = require("holt.json")

local M = {}

local Pattern = {}

local function quoted(text)
  return '"' .. text:gsub('[^ -~]', function(c) return ("\0%03d"):format(c:byte()) end):gsub('["\\]', "\\%0"):gsub("\0", "\\") .. '"'
end

---A value as a Lua expression in ASCII. Two values are equal if their texts are: 9 is not 9.0, and [] is not {}.
function M.text(value)
  if type(value) == "string" then
    return quoted(value)
  elseif math.type(value) == "float" then
    return value - value == 0 and json.encode(value) or ("%q"):format(value)
  elseif value == json.null then
    return "null"
  elseif type(value) ~= "table" then
    return ("%q"):format(value)
  elseif getmetatable(value) == Pattern then
    return value:describe()
  end
  local items, fields = {}, {}
  for i, item in ipairs(value) do
    items[i] = M.text(item)
  end
  for key, item in pairs(value) do
    if not items[key] then
      local is_word = type(key) == "string" and key:find("^[%a_]+$")
      fields[#fields + 1] = (is_word and key or "[" .. M.text(key) .. "]") .. " = " .. M.text(item)
    end
  end
  table.sort(fields)
  table.move(fields, 1, #fields, #items + 1, items)
  return items[1] and "{ " .. table.concat(items, ", ") .. " }" or json.encode(value) == "[]" and "array()" or "{}"
end

---The value of such a text.
function M.parse(text)
  return assert(load("return " .. text, "=answer", "t", { null = json.null, array = json.array }))()
end

---Whether `got` is the value `wanted`, in which patterns may stand.
function M.matches(wanted, got)
  if getmetatable(wanted) == Pattern then
    return wanted:accepts(got)
  elseif type(wanted) ~= "table" or type(got) ~= "table" or next(wanted) == nil then
    return M.text(wanted) == M.text(got)
  end
  for key in pairs(got) do
    if wanted[key] == nil then
      return false
    end
  end
  for key, item in pairs(wanted) do
    if not M.matches(item, got[key]) then
      return false
    end
  end
  return true
end

function M.pattern(accepts, describe)
  return setmetatable({ accepts = accepts, describe = describe }, Pattern)
end

M.ANY = M.pattern(function() return true end, function() return "<any>" end)
M.SOME = M.pattern(function(_, got) return got ~= nil end, function() return "<some>" end)

---A table with these fields, of which those in `names` may be nil. It may have others.
function M.with(fields, names)
  return M.pattern(function(_, got)
    for name in (names or ""):gmatch("%S+") do
      if type(got) == "table" and fields[name] == nil and got[name] ~= nil then
        return false
      end
    end
    for name, item in pairs(fields) do
      if type(got) ~= "table" or not M.matches(item, got[name]) then
        return false
      end
    end
    return true
  end, function() return M.text(fields) end)
end

function M.either(a, b)
  return M.pattern(function(_, got) return M.matches(a, got) or M.matches(b, got) end,
    function() return M.text(a) .. " or " .. M.text(b) end)
end

M.EMPTY = M.either({}, json.array())

---A list of `f(item)` for these items.
function M.list(items, f)
  local list = {}
  for i, item in ipairs(items) do
    list[i] = f(item)
  end
  return #list > 0 and list or M.EMPTY
end

---The same in any order.
function M.set(items, f)
  local list = M.list(items, f)
  return #items == 0 and list or M.pattern(function(_, got)
    local is_taken, count = {}, 0
    for _, item in ipairs(list) do
      for i, other in ipairs(type(got) == "table" and got or {}) do
        if not is_taken[i] and M.matches(item, other) then
          is_taken[i], count = true, count + 1
          break
        end
      end
    end
    return count == #list and #got == count
  end, function() return M.text(list) .. " in any order" end)
end

---What the cluster chooses, such as a lease: the first answer tells its `value`, and later answers must agree.
---With `series` it is an integer above the earlier ones of that list and below the later ones, as revisions and fences are.
function M.unknown(series)
  local unknown = M.pattern(function(self, got)
    if self.value ~= nil or got == nil or series and math.type(got) ~= "integer" then
      return got ~= nil and self.value == got
    end
    for rank, other in ipairs(series or {}) do
      if other.value and (other.value == got or (other.value < got) ~= (rank < self.rank)) then
        return false
      end
    end
    self.value = got
    return true
  end, function(self) return self.value and M.text(self.value) or series and "<its place in the series>" or "<some>" end)
  if series then
    series[#series + 1], unknown.rank = unknown, #series + 1
  end
  return unknown
end

---A value as plain JSON shows it, and whether that loses something.
local function plain(value)
  if type(value) == "string" and not utf8.len(value) then
    return M.with({ ["$type"] = "bytes" }), true
  elseif math.type(value) == "float" and value - value ~= 0 then
    return M.with({ ["$type"] = "float" }), true
  elseif type(value) ~= "table" or value == json.null or next(value) == nil then
    return value, false
  end
  local copy, is_lossy = {}, false
  for key, item in pairs(value) do
    local form, is_item_lossy = plain(item)
    copy[key], is_lossy = form, is_lossy or is_item_lossy
  end
  return copy, is_lossy
end

function M.shown(value)
  return (plain(value))
end

function M.needs_exact(value)
  return (select(2, plain(value)))
end

---The exact form of a value, as docs/use/api.md has it, and whether it differs from the value. A table of $pairs has one entry.
function M.exact(value)
  if type(value) == "string" and not utf8.len(value) then
    return { ["$bytes"] = base64.encode(value) }, true
  elseif math.type(value) == "integer" and math.abs(value + 0.0) >= 2 ^ 53 then
    return { ["$integer"] = tostring(value) }, true
  elseif math.type(value) == "float" and value == math.floor(value) then
    return { ["$float"] = value == math.huge and "inf" or json.encode(value) }, true
  elseif type(value) ~= "table" or value == json.null or next(value) == nil then
    return value, false
  end
  local copy, differs = {}, false
  for key, item in pairs(value) do
    local form, item_differs = M.exact(item)
    if type(key) == "string" and key:find("^%$") then
      return { ["$pairs"] = { { key, form } } }, item_differs
    end
    copy[key], differs = form, differs or item_differs
  end
  return copy, differs
end

---An answer in JSON: the fields in `twins` have an exact form beside them where they need one. Those in `names` may be nil.
function M.exactly(fields, twins, names)
  for name in twins:gmatch("%S+") do
    local form, differs = M.exact(fields[name])
    fields[name], fields[name .. "_exact"] = M.shown(fields[name]), differs and form or nil
    names = ("%s %s %s_exact"):format(names or "", name, name)
  end
  return M.with(fields, names)
end

return M
