--- Arguments of a verb: long and short flags, values, and words that say what was mistyped. Pure.
-- @module holt.cli.lib.args
local lists = require("holt.util.lists")
local options = require("holt.util.options")

local M = {}

---@class holt.Flag
---@field [1] string Long name, without dashes.
---@field [2]? string Short name, one letter.
---@field value? string What stands for the value in the help; a flag without one is a switch.
---@field help string
---@field key? string The key of its value. Default: the long name, with underscores.
---@field kind? "seconds"|"integer"|"time" How its value is read; a text when not said.
---@field values? string[] The only values it may have.
---@field is_repeatable? boolean Gathered in a list.
---@field is_single? boolean A second one is refused; without this, the last one counts.
---@field default? any Its value where it is not given.
---@field min? number Least value.
---@field is_hidden? boolean Not for people: left out of the help and of suggestions.

---@class holt.Verb
---@field name string
---@field usage string
---@field summary string Its first sentence also stands alone, in lists of commands.
---@field examples string[][] Command and what it does; `group` is a heading above it.
---@field find? fun(argv: string[]): holt.Verb|nil The inner verb that the arguments of the program mean.
---@field verbs? string[] The names of its inner verbs.
---@field inner? fun(word: string): holt.Verb Makes an inner verb that has no file.
---@field flags holt.Flag[]
---@field arguments? { min: integer, max: integer, names: string }
---@field takes_rest? boolean Whatever follows `--` is kept apart.
---@field run fun(values: table, arguments: string[], rest: string[]): integer|nil

---The flags that are meant for people.
---@param verb holt.Verb
---@return holt.Flag[]
function M.shown_flags(verb)
  return lists.filter(verb.flags, function(flag) return not flag.is_hidden end)
end

local function find(verb, name, is_short)
  return (lists.find_by(verb.flags, is_short and 2 or 1, name))
end

---The key of a flag's value.
---@param flag holt.Flag
---@return string
function M.key(flag)
  return flag.key or (flag[1]:gsub("-", "_"))
end

local SHORT_NAME = 3 -- letters; two edits turn such a name into almost any other

-- Whether `near` resembles `name` only because that is short.
---@param name string
---@param near string
---@return boolean
local function is_near_by_chance(name, near)
  if options.FOREIGN_NAMES[name] == near then
    return false
  end
  return #name <= SHORT_NAME and options.distance(name:lower(), near) > #name // 2
end

local function unknown(verb, shown, name)
  local names = lists.joined(lists.pluck(M.shown_flags(verb), 1), { "help" })
  local near = options.nearest(name, names)
  table.sort(names)
  local all = "--" .. table.concat(names, ", --")
  if verb.verbs then
    all = ("%s; further options belong to a subcommand: %s (see the --help of each)"):format(all, table.concat(verb.verbs, ", "))
  end
  if near and not is_near_by_chance(name, near) then
    return ("unknown option %s, did you mean --%s? There are: %s"):format(shown, near, all)
  end
  return ("unknown option %s (see: holt %s --help); there are: %s"):format(shown, verb.name, all)
end

local EARLIEST_TIME = 1e8 -- seconds since 1970; a smaller number is meant as a duration

---@param shown string The flag, for the message.
---@param text string
---@return number|nil seconds Since 1970.
---@return string? problem
local function convert_time(shown, text)
  local seconds = tonumber(text) or require("holt.time").parse(text)
  if seconds and seconds >= EARLIEST_TIME and seconds < math.huge then
    return seconds
  end
  return nil, ("%s takes a time such as 2026-05-01T09:30:00Z, or seconds since 1970, not '%s'"):format(shown, text)
end

local function convert(flag, shown, text)
  if flag.kind == "time" then
    return convert_time(shown, text)
  elseif flag.kind then
    local number = tonumber(text)
    if not number or number ~= number or number < 0 or (flag.kind == "integer" and number % 1 ~= 0) then
      local words = flag.kind == "integer" and "a whole number" or "a number of seconds"
      return nil, ("%s takes %s, not '%s'"):format(shown, words, text)
    end
    if flag.min and number < flag.min then
      return nil, ("%s must be at least %s, not %s"):format(shown, flag.min, text)
    end
    return flag.kind == "integer" and math.tointeger(number) or number
  end
  if flag.values and not lists.find(flag.values, text) then
    local near = options.nearest(text, flag.values)
    return nil, ("%s cannot be '%s'%s; it may be: %s"):format(shown, text, near and (" (did you mean " .. near .. "?)") or "",
      table.concat(flag.values, ", "))
  end
  return text
end

local function store(values, flag, value)
  local key = M.key(flag)
  if flag.is_repeatable then
    values[key] = values[key] or {}
    table.insert(values[key], value)
  else
    values[key] = value
  end
end

-- The flag that `word` begins, its attached value, and how to call it in messages.
local function split(verb, word)
  local long, attached = word:match("^%-%-([^=]+)=?(.*)$")
  if long then
    return find(verb, long), word:find("=", 1, true) and attached or nil, "--" .. long, long
  end
  local short = word:sub(2, 2)
  local rest = word:sub(3)
  return find(verb, short, true), rest ~= "" and rest:gsub("^=", "") or nil, "-" .. short, short
end

---Read the arguments of a verb.
---@param verb holt.Verb
---@param argv string[]
---@return table|nil values By long name with underscores; `help` when it was asked for.
---@return string[]|string arguments Or what is wrong.
---@return string[]? rest What followed `--`.
function M.parse(verb, argv)
  local values, arguments, rest = {}, {}, {}
  local i = 1
  while i <= #argv do
    local word = argv[i]
    if word == "--" then
      if verb.takes_rest then
        rest = table.move(argv, i + 1, #argv, 1, {})
      else
        table.move(argv, i + 1, #argv, #arguments + 1, arguments)
      end
      break
    elseif word == "--help" or word == "-h" then
      return { help = true }, {}, {}
    elseif word:find("^%-%D") then -- A negative number is an argument.
      local flag, value, shown, name = split(verb, word)
      if not flag then
        return nil, unknown(verb, shown, name)
      elseif flag.is_single and values[M.key(flag)] ~= nil then
        return nil, shown .. " is given twice; it takes one value"
      elseif not flag.value then
        if value then
          return nil, shown .. " takes no value"
        end
        store(values, flag, true)
      else
        if not value then
          i = i + 1
          value = argv[i]
          if not value then
            return nil, ("%s needs a value: %s %s"):format(shown, shown, flag.value)
          end
        end
        local converted, problem = convert(flag, shown, value)
        if converted == nil then
          return nil, problem
        end
        store(values, flag, converted)
      end
    else
      arguments[#arguments + 1] = word
    end
    i = i + 1
  end
  local wanted = verb.arguments or { min = 0, max = 0, names = "" }
  if #arguments < wanted.min then
    return nil, ("%s is missing; usage: %s"):format(wanted.names, verb.usage)
  elseif #arguments > wanted.max then
    for _, word in ipairs(argv) do
      local long = word:match("^%-(%l[%l-]+)$")
      if long and find(verb, long) then
        return nil, ("write --%s, with two dashes"):format(long)
      end
    end
    return nil, ("'%s' is one argument too many; usage: %s"):format(arguments[wanted.max + 1], verb.usage)
  end
  for _, flag in ipairs(verb.flags) do
    local key = M.key(flag)
    values[key] = values[key] or flag.default
  end
  return values, arguments, rest
end

local HELP_WIDTH = 100

---Wrap `text` to the width of the help. The first line starts with `head`, and the others are indented as far.
---@param head string
---@param text string
---@return string
local function wrap(head, text)
  local lines = {}
  local line ---@type string|nil
  local joined = text:gsub("(%(%l+:) ", "%1\0") -- "(default:" and "(env:" stay on the line of their value.
  for word in joined:gmatch("%S+") do
    if not line then
      line = head .. word
    elseif utf8.len(line) + 1 + utf8.len(word) <= HELP_WIDTH then
      line = line .. " " .. word
    else
      lines[#lines + 1] = line
      line = (" "):rep(#head) .. word
    end
  end
  lines[#lines + 1] = line
  return (table.concat(lines, "\n"):gsub("\0", " "))
end

---The first sentence of a verb's summary.
---@param verb holt.Verb
---@return string
function M.sentence(verb)
  return verb.summary:match("^(.-%.) ") or verb.summary
end

---The row of a command in a list of commands.
---@param word string
---@param verb holt.Verb
---@return string
function M.command_row(word, verb)
  return wrap(("  %-10s "):format(word), M.sentence(verb))
end

local NAMES_WIDTH = 28

-- Names that are too long for their column get a line of their own.
local function flag_row(flag)
  local short = flag[2] and ("-" .. flag[2] .. ", ") or "    "
  local value = flag.value and (" " .. flag.value) or ""
  local names = short .. "--" .. flag[1] .. value
  if #names >= NAMES_WIDTH then
    return "  " .. names .. "\n" .. wrap((" "):rep(NAMES_WIDTH + 3), flag.help)
  end
  return wrap("  " .. names .. (" "):rep(NAMES_WIDTH + 1 - #names), flag.help)
end

---The help text of a verb: what it does, examples, usage, inner verbs and options.
---@param verb holt.Verb
---@param find_inner? fun(word: string): holt.Verb Without it, the inner verbs are not listed.
---@return string
function M.help(verb, find_inner)
  local lines = { wrap("", verb.summary), "\nExamples:" }
  for _, example in ipairs(verb.examples) do
    if example.group then
      lines[#lines + 1] = "\n" .. example.group
    end
    lines[#lines + 1] = "  " .. example[1]
    lines[#lines + 1] = wrap("      ", example[2])
  end
  lines[#lines + 1] = "\nUsage: " .. verb.usage
  if verb.verbs and find_inner then
    lines[#lines + 1] = ("\nCommands (see holt %s COMMAND --help):"):format(verb.name)
    for _, word in ipairs(verb.verbs) do
      lines[#lines + 1] = M.command_row(word, find_inner(word))
    end
  end
  lines[#lines + 1] = "\nOptions:"
  for _, flag in ipairs(M.shown_flags(verb)) do
    lines[#lines + 1] = flag_row(flag)
  end
  lines[#lines + 1] = flag_row({ "help", "h", help = "show this help" })
  return table.concat(lines, "\n") .. "\n"
end

return M
