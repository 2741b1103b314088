--- Options tables: unknown keys refused by name, with the nearest known one; wrong types say what was expected.
-- @module holt.util.options
local core = require("holt.core")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")

local M = {}

---The table `holt`, which registers itself here: messages about misuse recognise it and suggest its functions.
---@type table
M.api = {}

---How many letters must change to turn one word into the other (a swap of neighbours is one change).
---@param a string
---@param b string
---@return integer
function M.distance(a, b)
  local before, row = nil, {}
  for j = 0, #b do
    row[j] = j
  end
  for i = 1, #a do
    local fresh = { [0] = i }
    for j = 1, #b do
      local cost = a:byte(i) == b:byte(j) and 0 or 1
      local least = math.min(row[j] + 1, fresh[j - 1] + 1, row[j - 1] + cost)
      if before and a:byte(i) == b:byte(j - 1) and a:byte(i - 1) == b:byte(j) then
        least = math.min(least, before[j - 2] + 1)
      end
      fresh[j] = least
    end
    before, row = row, fresh
  end
  return row[#b]
end

-- The names that holt has for what other tools call differently. Messages suggest them.
M.FOREIGN_NAMES = { port = "listen", count = "limit", lines = "limit", db = "data", ["cluster-name"] = "cluster" }

---The known word that is a synonym of `word` or nearest to it, or nil when none is near enough to be meant.
---@param word string
---@param known string[]
---@return string|nil
function M.nearest(word, known)
  local synonym = M.FOREIGN_NAMES[word]
  if synonym and lists.find(known, synonym) then
    return synonym
  end
  local best, best_distance
  for _, candidate in ipairs(known) do
    local distance = M.distance(word:lower(), candidate:lower())
    if not best_distance or distance < best_distance or (distance == best_distance and candidate < best) then
      best, best_distance = candidate, distance
    end
  end
  local allowed = math.max(1, math.min(#word, #(best or "")) // 3 + 1)
  if best and best_distance <= allowed then
    return best
  end
  return nil
end

-- The known word that was probably meant: a near one, or the only one that adds a prefix.
local function meant(word, known)
  local longer = lists.filter(known, function(name) return name:sub(-#word - 1) == "_" .. word end)
  return M.nearest(word, known) or not longer[2] and longer[1]
end

local function unknown_option(name, known)
  local near, all = meant(name, known), table.concat(known, ", ")
  if near == all then
    return ("unknown option '%s', did you mean '%s'?"):format(name, near)
  elseif near then
    return ("unknown option '%s', did you mean '%s'? There are: %s"):format(name, near, all)
  elseif known[1] then
    return ("unknown option '%s'; there are: %s"):format(name, all)
  end
  return ("unknown option '%s'; it takes none"):format(name)
end

---The end of a message about a word that is not known: the nearest known word, or else all of them.
---@param word string
---@param known string[]
---@return string
function M.suggest(word, known)
  local near = meant(word, known)
  return near and (", did you mean '%s'?"):format(near) or "; there are: " .. table.concat(known, ", ")
end

---@class holt.OptionRule
---@field [1] string Type, or several joined by "|": one of the names of `checks` below.
---@field values? string[] The only values a string may have.
---@field min? number
---@field max? number
---@field is_hidden? boolean Messages do not quote the value.
---@field is_list? boolean A table is a list, though not only of strings.
---@field skips_nil? boolean The items after a nil count, so the list gets no warning.
---@field default? any The checks ignore it.
---@field example? string For the message about a value of another type.
---@field only? any The option has no effect, and this is its only value. No message suggests such an option.
---@field advice? string With `only`: what the message about another value tells the user to do.

local checks = {}
for _, kind in ipairs({ "string", "boolean", "function", "table" }) do
  checks[kind] = function(v)
    return type(v) == kind
  end
end
function checks.number(v)
  return type(v) == "number" and v == v
end
function checks.integer(v)
  return math.type(v) == "integer" or (type(v) == "number" and v % 1 == 0)
end
function checks.seconds(v)
  return type(v) == "number" and v >= 0
end
function checks.callable(v)
  local metatable = debug.getmetatable(v)
  return type(v) == "function" or metatable ~= nil and rawget(metatable, "__call") ~= nil
end
M.is_callable = checks.callable
checks["false"] = function(v)
  return v == false
end
function checks.any()
  return true
end
function checks.list(v)
  if type(v) ~= "table" then
    return false
  end
  for _, item in ipairs(v) do
    if type(item) ~= "string" then
      return false
    end
  end
  return true
end

local words = {
  seconds = "a number of seconds that is not negative",
  integer = "a whole number",
  list = "a list of strings",
  ["function"] = "a function",
  callable = "a function",
  number = "a number",
  string = "a string",
  boolean = "true or false",
  ["false"] = "false",
  table = "a table",
}

local function describe(value, is_hidden)
  if type(value) == "string" and not is_hidden then
    return ("the string %q"):format(value)
  elseif (type(value) == "number" or type(value) == "boolean") and not is_hidden then
    return tostring(value)
  elseif type(value) == "userdata" and value == core.null then
    return "null"
  end
  return "a " .. type(value)
end

---Warn if a list has items after a nil. It never raises.
---@param name string The option or function that takes the list.
---@param list any Other values than tables pass.
---@param place? string As for `warn`.
function M.warn_of_hole(name, list, place)
  local hole = type(list) == "table" and lists.first_hole(list)
  if hole then
    local text = "the list for '%s' has a hole: item %d is nil, which can hide the later items; add optional items with table.insert"
    M.warn(text:format(name, hole), place)
  end
end

---@param rule holt.OptionRule
---@return boolean
local function stops_at_nil(rule)
  local is_list = rule.is_list or rule[1]:find("list", 1, true) ~= nil
  return is_list and not rule.skips_nil
end

---What is wrong with one value, or nil. A list with a hole only gets a warning.
---@param name string
---@param value any
---@param rule holt.OptionRule
---@param place? string As for `warn`.
---@return string|nil
function M.problem(name, value, rule, place)
  if rule.only ~= nil and value ~= rule.only then
    return ("option '%s' cannot be %s; %s"):format(name, describe(value), rule.advice)
  end
  local only = checks[rule[1]]
  local fits, expected = only and only(value), nil
  if not fits then
    expected = {}
    for kind in rule[1]:gmatch("[^|]+") do
      fits = fits or checks[kind](value)
      expected[#expected + 1] = words[kind]
    end
  end
  if not fits then
    return ("option '%s' must be %s, but it is %s%s"):format(name, table.concat(expected, " or "),
      describe(value, rule.is_hidden), rule.example and "; write for example " .. rule.example or "")
  end
  if type(value) == "table" and stops_at_nil(rule) then
    M.warn_of_hole(name, value, place)
  end
  if rule.values and type(value) == "string" and not lists.find(rule.values, value) then
    local near = M.nearest(value, rule.values)
    return ("option '%s' cannot be %q%s; it may be: %s"):format(
      name,
      value,
      near and (" (did you mean %q?)"):format(near) or "",
      table.concat(rule.values, ", ")
    )
  end
  if type(value) == "number" then
    if rule.min and value < rule.min then
      return ("option '%s' must be at least %s, but it is %s"):format(name, rule.min, value)
    elseif rule.max and value > rule.max then
      return ("option '%s' must be at most %s, but it is %s"):format(name, rule.max, value)
    end
  end
  return nil
end

local PLAIN = { string = "string", boolean = "boolean", table = "table", ["function"] = "function" } -- Their check is that of the type.

local function are_fitting(options, rules, place)
  for name, value in pairs(options) do
    local rule = rules[name]
    if not rule then
      return false
    end
    local kind = type(value)
    local is_plain
    if kind == "number" then
      if rule[1] == "seconds" and not rule.max then
        is_plain = value >= (rule.min or 0)
      end
    else
      is_plain = PLAIN[rule[1]] == kind and not (rule.values or rule.is_list)
    end
    if not is_plain and M.problem(name, value, rule, place) then
      return false
    end
  end
  return true
end

---What is wrong with a table of options, or nil.
---@param options table
---@param rules table<string, holt.OptionRule>
---@param place? string As for `warn`.
---@return string|nil
function M.problems(options, rules, place)
  if are_fitting(options, rules, place) then
    return nil
  end
  for _, name in ipairs(tables.keys(options)) do
    local rule = rules[name]
    if not rule then
      if type(name) ~= "string" then
        return ("options must be written as name = value, but the table has the key %s"):format(describe(name))
      end
      return unknown_option(name, lists.filter(lists.keys(rules), function(known) return rules[known].only == nil end))
    end
    local problem = M.problem(name, options[name], rule, place)
    if problem then
      return problem
    end
  end
  return nil
end

local OWN = debug.getinfo(1, "S").source:match("^(.*)util/options%.lua$") or "@lua/holt/" -- how the source of each module begins

local own_c_functions = {}

---A script calls this function of C, which calls holt's Lua: errors and warnings name the line of its caller.
---@param f function
function M.count_as_own(f)
  own_c_functions[f] = true
end

---The level at which `error`, in the function that calls this, names the script's line: that of the nearest caller outside holt. A
---counted level misses it when a tail call or a wrapper lies between.
---@return integer
function M.script_level()
  local level, outermost = 2, 1
  while true do
    local frame = debug.getinfo(level + 1, "Sf")
    if not frame then
      return 0
    elseif frame.source:sub(1, #OWN) == OWN or own_c_functions[frame.func] then
      outermost = level
    elseif frame.what ~= "C" then
      return outermost + 1
    end
    level = level + 1
  end
end

---Whether a function is a part of holt.
---@param f function
---@return boolean
function M.is_own(f)
  return core.has_source(f, OWN)
end

---The nearest line of the script on the stack, also behind a function of C such as `ipairs`.
---@param thread? thread By default the running coroutine.
---@return string|nil place "file:line"
function M.script_line(thread)
  for level = 1, math.maxinteger do
    local frame = debug.getinfo(thread or coroutine.running(), level, "Slf")
    if not frame then
      break
    elseif frame.currentline > 0 and not M.is_own(frame.func) then
      return ("%s:%d"):format(frame.short_src, frame.currentline)
    end
  end
  return nil
end

local function passed(ok, ...)
  if ok then
    return ...
  elseif type(...) == "string" then
    error((...):gsub("^[^\n]-%.lua:%d+: ", "", 1), M.script_level())
  end
  error((...), 0)
end

---Call a function that checks the script's arguments itself; what it raises names the script's line.
---@param f function
---@param ... any
---@return any ...
function M.pass(f, ...)
  return passed(pcall(f, ...))
end

local function is_plain_table(value)
  return type(value) == "table" and getmetatable(value) == nil
end

local warned = {}

---Log a warning about a line of the script, once.
---@param text string
---@param place? string "file:line"; by default that of the nearest caller outside holt.
function M.warn(text, place)
  local frame = not place and debug.getinfo(M.script_level(), "Sl")
  place = place or frame and frame.currentline > 0 and ("%s:%d"):format(frame.short_src, frame.currentline) or "script"
  local id = place .. text:match("^%S*[^:;]*") -- without values from the text, which would fill the table
  if not warned[id] then
    warned[id] = true
    core.log("warn", ("%s: %s"):format(place, text))
  end
end

---Warn if a call has got an argument that it does not take.
---@param what string The function, for the message.
---@param value any That argument.
function M.surplus(what, value)
  if value ~= nil then
    M.warn(("%s: it takes no further argument; %s is ignored"):format(what, describe(value, true)))
  end
end

---Warn if an argument that a call does not take looks like options. Any other value passes, as the second result of `gsub` must.
---@param what string The function, for the message.
---@param value any That argument.
function M.surplus_options(what, value)
  if is_plain_table(value) and type(next(value)) == "string" then
    M.warn(what .. ": it takes no options; the table is ignored", M.script_line())
  end
end

-- Wrappers for the usual numbers of parameters, which cost a third of one with `...`.
local COUNTED = {
  [1] = function(what, f, report)
    return function(a, surplus)
      if surplus ~= nil then
        report(what, surplus)
      end
      return f(a)
    end
  end,
  [2] = function(what, f, report)
    return function(a, b, surplus)
      if surplus ~= nil then
        report(what, surplus)
      end
      return f(a, b)
    end
  end,
  [3] = function(what, f, report)
    return function(a, b, c, surplus)
      if surplus ~= nil then
        report(what, surplus)
      end
      return f(a, b, c)
    end
  end,
  [4] = function(what, f, report)
    return function(a, b, c, d, surplus)
      if surplus ~= nil then
        report(what, surplus)
      end
      return f(a, b, c, d)
    end
  end,
  [5] = function(what, f, report)
    return function(a, b, c, d, e, surplus)
      if surplus ~= nil then
        report(what, surplus)
      end
      return f(a, b, c, d, e)
    end
  end,
}

---`f`, with a call of `report(what, value)` for an argument behind the first `count`.
---@param what string
---@param f function
---@param count integer
---@param report fun(what: string, value: any)
---@return function
local function counted(what, f, count, report)
  if COUNTED[count] then
    return COUNTED[count](what, f, report)
  end
  return function(...)
    if select("#", ...) > count then
      report(what, (select(count + 1, ...)))
    end
    return f(...)
  end
end

---Make these functions warn of an argument behind those that they declare.
---@param class table Of methods.
---@param word string What messages call an object.
function M.count_arguments(class, word)
  for name, method in pairs(class) do
    local of = type(method) == "function" and name:sub(1, 2) ~= "__" and debug.getinfo(method, "u")
    if of and not of.isvararg then
      class[name] = counted(word .. ":" .. name, method, of.nparams, M.surplus)
    end
  end
end

---`f`, with a warning of options behind its parameters.
---@generic F: function
---@param what string The function, for the message.
---@param f F
---@param count? integer The number of its parameters, if it is written in C or with `...`.
---@return F
function M.optionless(what, f, count)
  return counted(what, f, count or core.parameter_count(f), M.surplus_options)
end

---Make these public functions warn of options, which they do not take. For a class, call it before `check_self`.
---@param functions table
---@param prefix string What messages write before a name: "holt.hex." or "log:".
---@param names string With spaces between them.
function M.take_none(functions, prefix, names)
  for name in names:gmatch("%S+") do
    functions[name] = M.optionless(prefix .. name, functions[name])
  end
end

---Make these methods of a class refuse a call with a dot. Those without parameters also warn of options.
---@param class table The metatable of its objects.
---@param word string What messages call an object.
---@param names string The methods, with spaces between them.
function M.check_self(class, word, names)
  for name in names:gmatch("%S+") do
    local method = class[name]
    if core.parameter_count(method) == 1 and not debug.getinfo(method, "u").isvararg then
      method = M.optionless(word .. ":" .. name, method, 1)
    end
    class[name] = function(self, ...)
      if getmetatable(self) ~= class then
        error(("%s is a method: call it with a colon, %s:%s(…)"):format(name, word, name), 2)
      end
      return method(self, ...)
    end
  end
end

---Check a table of options; raises at the script's line, and never at that of the function that calls this.
---@param what string The function, for the message: "holt.node"
---@param options table|nil
---@param rules table<string, holt.OptionRule>
---@return table options The same table, or an empty one.
function M.check(what, options, rules)
  if options == nil then
    return {}
  end
  if options == M.api and what:find("^holt%.") then
    error(("%s: call it with a dot, not with a colon: %s { … }"):format(what, what), math.max(3, M.script_level()))
  end
  if type(options) ~= "table" then
    error(("%s: options must be a table, but it is %s"):format(what, describe(options)), math.max(3, M.script_level()))
  end
  local problem = not are_fitting(options, rules) and M.problems(options, rules)
  if problem then
    error(what .. ": " .. problem, math.max(3, M.script_level()))
  end
  return options
end

---The options at the end of a call, unchecked. A value that is no table is a surplus argument, such as the second result of `gsub`,
---and only gets a warning.
---@param what string The function, for the message.
---@param value any
---@return table|nil options
function M.trailing(what, value)
  if value == nil or type(value) == "table" then
    return value
  end
  M.warn(("%s: options must be a table; %s is ignored"):format(what, describe(value, true)))
  return nil
end

---As `check`, for a place where a surplus argument may stand. See `trailing`.
---@param what string
---@param value any
---@param rules table<string, holt.OptionRule>
---@return table options
function M.check_trailing(what, value, rules)
  return M.check(what, M.trailing(what, value), rules)
end

return M
