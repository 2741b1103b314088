--- Values for property tests, drawn by math.random, and a comparison that tells 9 from 9.0 and 0.0 from -0.0.
local holt = require("holt")

local M = {}

local INTEGERS = { 0, 1, -1, 7, 255, 1 << 31, (1 << 53) + 1, math.maxinteger, math.mininteger }
local FLOATS = { 0.0, -0.0, 9.0, 0.1, 19.99, 1 / 3, 1e15, 2 ^ 53, 2 ^ 63, -2 ^ 63, 1.2345678901234568e20, 1e23, 2 ^ 89, 5e-324,
  1.7976931348623157e308, math.huge, -math.huge, 0 / 0 }
local PIECES = { "", "a", "7", "NULL", "null", " ", '"', "'", "\\", "\\x00", "{", ",", "\r\n", "\0", "\0n1", "\127", "é", "😀", "\255",
  "89014103211118510721" }
local KEYS = { "a", "b", "", "7", "é", "\0", 0, 1, 2, 3, 7, -1, 4711 }

local function one_of(list)
  return list[math.random(#list)]
end

function M.integer()
  return math.random(2) == 1 and one_of(INTEGERS) or math.random(0) >> math.random(0, 63)
end

function M.float()
  local kind = math.random(3)
  if kind == 1 then
    return one_of(FLOATS)
  elseif kind == 2 then
    return math.random(-100000, 100000) / 100
  end
  return (string.unpack("<d", string.pack("<i8", math.random(0))))
end

function M.string()
  local parts = {}
  for i = 1, math.random(0, 3) do
    parts[i] = one_of(PIECES)
  end
  return table.concat(parts)
end

function M.number()
  return one_of({ M.integer, M.float })()
end

function M.list_of(draw)
  return function()
    local list = {}
    for i = 1, math.random(0, 3) do
      list[i] = math.random(6) == 1 and holt.null or draw()
    end
    return list
  end
end

function M.table(depth)
  local function inner()
    return M.any((depth or 0) + 1)
  end
  if math.random(3) == 1 then
    return M.list_of(inner)()
  end
  local result = {}
  for _ = 1, math.random(0, 3) do
    result[math.random(30) == 1 and one_of({ true, 1.5 }) or one_of(KEYS)] = inner()
  end
  return result
end

function M.any(depth)
  depth = depth or 0
  if depth < 3 and math.random(5) <= 2 then
    return M.table(depth)
  elseif math.random(5) == 1 then
    return one_of({ true, false, holt.null })
  end
  return one_of({ M.integer, M.float, M.string })()
end

---Values that every run tries, so that one seed meets each rule.
M.EDGES = {
  integer = INTEGERS,
  float = FLOATS,
  string = PIECES,
  table = { {}, { [4711] = 1 }, { [3] = 1 }, { 1, n = 1 }, { [7] = 1, ["7"] = 1 }, { [true] = 1 }, { holt.null }, { print }, PIECES,
    { "\0" }, { "\255" }, { 0 / 0 }, { -0.0, 9.0, 1e15, 2 ^ 63, 1e23 } },
  other = { true, false, holt.null },
}

---A text that is equal for exactly the equal values.
function M.show(value)
  if value ~= value then
    return "nan"
  elseif math.type(value) == "float" then
    return ("float %.17g"):format(value)
  elseif type(value) == "string" then
    return '"' .. value:gsub('[^ !#-[%]-~]', function(char) return ("\\%03d"):format(char:byte()) end) .. '"'
  elseif type(value) ~= "table" then
    return tostring(value)
  end
  local fields = {}
  for key, item in pairs(value) do
    fields[#fields + 1] = ("[%s] = %s"):format(M.show(key), M.show(item))
  end
  table.sort(fields)
  return "{" .. table.concat(fields, ", ") .. "}"
end

return M
