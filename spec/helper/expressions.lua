-- Generates programs of nested `and`, `or`, comparisons, indexes and bit operations. Each comes with the value that it must return.
-- That value is computed here, by one operator at a time on variables, which every release of Lua compiles correctly.
local M = {}

local DEPTH = 3

local PROGRAM = [[
local UP, up, up_nil = { [true] = 17, [false] = 34 }, 12, nil
local function six() return 6 end
local function nothing() end
local function main(a, b, none, t, LOCAL)
%s
%s
end
return main(6, 9, nil, { x = 48, inner = { y = 3 } }, { [true] = 65, [false] = 66 })
]]

-- Each operand is its source and its value.
local CONSTANTS = { { "0", 0 }, { "1", 1 }, { "129", 129 }, { "70001", 70001 }, { "2199023255553", 2199023255553 } }
local INTEGERS = { { "a", 6 }, { "b", 9 }, { "up", 12 }, { "t.x", 48 }, { "t.inner.y", 3 }, { "six()", 6 }, table.unpack(CONSTANTS) }
local OTHERS = { { "none" }, { "up_nil" }, { "t.absent" }, { "nothing()" }, { "nil" }, { "false", false }, { "true", true } }
local TABLES = { { "UP", { [true] = 17, [false] = 34 } }, { "LOCAL", { [true] = 65, [false] = 66 } } }

local ARITHMETIC = {
  { "|", function(x, y) return x | y end },
  { "&", function(x, y) return x & y end },
  { "~", function(x, y) return x ~ y end },
  { "+", function(x, y) return x + y end },
}

local COMPARISONS = {
  { "==", function(x, y) return x == y end },
  { "~=", function(x, y) return x ~= y end },
  { "<", function(x, y) return x < y end },
  { ">=", function(x, y) return x >= y end },
}

local AND = { "and", function(x, y) return x and y end }
local OR = { "or", function(x, y) return x or y end }

local state

local function pick(list)
  state = state * 6364136223846793005 + 1442695040888963407
  return list[(state >> 33) % #list + 1]
end

local function apply(operator, left, right)
  return { ("(%s %s %s)"):format(left[1], operator[1], right[1]), operator[2](left[2], right[2]) }
end

local function negate(operand)
  return { ("(not %s)"):format(operand[1]), not operand[2] }
end

local new_integer, new_value

local function new_comparison(depth)
  local comparison = apply(pick(COMPARISONS), new_integer(depth), new_integer(depth))
  return pick({ comparison, comparison, negate(comparison) })
end

local INTEGER_FORMS = {
  function() return pick(INTEGERS) end,
  function(depth) return apply(OR, new_value(depth, true), new_integer(depth)) end,
  function(depth) return apply(OR, apply(AND, new_value(depth), new_integer(depth)), new_integer(depth)) end,
  function(depth) return apply(pick(ARITHMETIC), pick(CONSTANTS), new_integer(depth)) end,
  function(depth) return apply(pick(ARITHMETIC), new_integer(depth), new_integer(depth)) end,
  function(depth)
    local indexed, key = pick(TABLES), new_comparison(depth)
    return { ("%s[%s]"):format(indexed[1], key[1]), indexed[2][key[2]] }
  end,
  -- The last operand of `or` may be of any type if it is never the result.
  function(depth) return apply(pick(ARITHMETIC), pick(CONSTANTS), apply(OR, new_integer(depth), new_value(depth))) end,
}

local VALUE_FORMS = {
  function() return pick(OTHERS) end,
  function(depth) return new_integer(depth) end,
  function(depth) return new_comparison(depth) end,
  function(depth) return negate(new_value(depth)) end,
  function(depth) return apply(pick({ AND, OR }), new_value(depth), new_value(depth)) end,
}

function new_integer(depth)
  if depth == 0 then
    return pick(INTEGERS)
  end
  return pick(INTEGER_FORMS)(depth - 1)
end

function new_value(depth, is_never_true)
  local operand
  repeat
    if depth == 0 then
      operand = pick(pick({ INTEGERS, OTHERS }))
    else
      operand = pick(VALUE_FORMS)(depth - 1)
    end
  until not (is_never_true and operand[2] == true)
  return operand
end

-- Each returns the body of `main`, and its result. Those with variables have jumps that resemble the miscompiled ones.
local BODIES = {
  function(x) return "return " .. x[1], x[2] end,
  function(x, y) return ("local p, q = %s, %s return q | p"):format(x[1], y[1]), x[2] | y[2] end,
  function(x, y) return ("local p = %s local q = %s return p ~ q"):format(x[1], y[1]), x[2] ~ y[2] end,
  function(x, y) return ("t.x = %s return t.x + %s"):format(x[1], y[2]), x[2] + y[2] end,
  function(x) return ("local s = 0 for i = 1, 3 do if i == 2 then goto on end s = s + %s ::on:: end return s"):format(x[1]), 2 * x[2] end,
  function(x)
    local key = new_comparison(1)
    return ("UP[%s] = %s return UP[%s]"):format(key[1], x[1], key[2]), x[2]
  end,
  function()
    local condition = new_value(DEPTH)
    return ("if %s then a = 5 end return a | b"):format(condition[1]), (condition[2] and 5 or 6) | 9
  end,
}

---A statement that gives its function this many constants. It declares no variable, and sets the global `constants`.
function M.constants(count)
  local numbers = {}
  for i = 1, count do
    numbers[i] = i .. ".5"
  end
  return ("constants = { %s } "):format(table.concat(numbers, ","))
end

-- With 250, the function may pass 255 constants in the middle of an expression.
local PREFIXES = { "", "local " .. M.constants(250), "local " .. M.constants(260), "local " .. M.constants(260) }

---The source of a program, and the integer that it returns.
function M.generate(seed)
  state = seed
  local body, value = pick(BODIES)(new_integer(DEPTH), new_integer(DEPTH))
  return PROGRAM:format(pick(PREFIXES), body), value
end

return M
