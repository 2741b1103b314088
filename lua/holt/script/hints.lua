--- Lua's own messages about a mistyped name, completed with what was probably meant.
-- @module holt.script.hints
local lists = require("holt.util.lists")
local nodes = require("holt.script.nodes")
local options = require("holt.util.options")
local tables = require("holt.util.tables")

local M = {}

-- A name that differs by a letter, or by two if it is long. A script has objects of its own, whose names must not be mistaken.
local function nearest(word, names)
  local near = options.nearest(word, names)
  return near and options.distance(word, near) <= (#word > 7 and 2 or 1) and near or nil
end

local function functions(set)
  return lists.filter(tables.keys(set), function(name)
    return type(name) == "string" and type(set[name]) == "function" and name:find("^%l")
  end)
end

-- The line of the script that a message is about.
local function line_of(message)
  local path, number = message:match("^(.-):(%d+): ")
  local file <close> = path and io.open(path) or nil
  if not file then
    return ""
  end
  local at = 0
  for line in file:lines() do
    at = at + 1
    if at == tonumber(number) then
      return line
    end
  end
  return ""
end

-- A method of an open node or of its shared objects.
local function method(name)
  for _, node in ipairs(nodes.all()) do
    local near = nearest(name, functions(getmetatable(node).__index))
    if near then
      return "did you mean node:" .. near .. "?"
    end
    for _, handles in pairs(node.objects_open) do
      local handle = next(handles)
      near = handle and nearest(name, functions(getmetatable(handle).__index))
      if near then
        return ("did you mean %s:%s?"):format(handle.kind, near)
      end
    end
  end
end

-- What a function without its object is.
local function bare(name, _, api)
  for _, node in ipairs(nodes.all()) do
    if type(getmetatable(node).__index[name]) == "function" then
      return ("a node does that: node:%s(…)"):format(name)
    end
  end
  return type(api[name]) == "function" and ("write holt.%s(…)"):format(name) or nil
end

local function field(name, message, api)
  if not line_of(message):find("holt%s*%.%s*" .. name) then
    return nil
  end
  local near = nearest(name, functions(api))
  return bare(name, message, api) or near and ("did you mean holt.%s?"):format(near)
    or "holt has: " .. table.concat(functions(api), ", ")
end

local HINTS = {
  { "attempt to call a nil value %(method '([%w_]+)'%)", method },
  { "attempt to call a nil value %(field '([%w_]+)'%)", field },
  { "attempt to call a nil value %(global '([%w_]+)'%)", bare },
  { "attempt to index a nil value %(global 'holt'%)", function()
    return 'begin the script with: local holt = require "holt"'
  end },
  { "attempt to index a function value %(%l+ 'node'%)", function()
    return "holt.node makes a node when it is called: holt.node {}"
  end },
  { "calling '([%w_]+)' on bad self", function(name, message)
    return line_of(message):find("holt%s*:") and ("call it with a dot: holt.%s(…)"):format(name)
  end },
}

---The message with a hint, or as it was.
---@param message string
---@param api? table The table `holt`, if the script may not have loaded it.
---@return string
function M.add(message, api)
  for _, hint in ipairs(HINTS) do
    local name = message:match(hint[1])
    local ok, words = pcall(name and hint[2] or tostring, name, message, api or options.api)
    if name and ok and words then
      return message .. "; " .. words
    end
  end
  return message
end

return M
