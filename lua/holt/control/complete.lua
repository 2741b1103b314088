--- Completion of Lua that is typed at a prompt of a running node: names, fields, methods; within a text, subjects, events,
-- shared objects, locks and journals.
-- Nothing is called: only tables are looked into, as they are.
-- @module holt.control.complete
local core = require("holt.core")
local json = require("holt.json")
local kinds = require("holt.objects.object.kinds")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")

local M = {}

local WORDS_MAX = 200
local KEYWORDS = { "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "goto", "if", "in", "local", "nil", "not",
  "or", "repeat", "return", "then", "true", "until", "while" }
local OF_SUBJECTS = { on = true, once = true, off = true, emit = true, call = true, serve = true }
local OF_EVENTS = { on = true, once = true, off = true }
local KINDS = { -- of the shared objects whose names a method takes
  map = "map", queue = "queue", record = "record", emitter = "emitter", counter = "counter", remote_map = "remote_map",
  semaphore = "semaphore", lock = "semaphore", holders = "semaphore",
}

-- The tables that a value's fields are looked for in, the nearest first.
local function tables_of(value)
  local list = {}
  while value ~= nil and #list < 10 do
    if type(value) == "table" then
      list[#list + 1] = value
    end
    local meta = debug.getmetatable(value)
    value = type(meta) == "table" and (rawget(meta, "__methods") or rawget(meta, "__index")) or nil
    if type(value) ~= "table" then
      break
    end
  end
  return list
end

local function field_of(value, name)
  for _, holder in ipairs(tables_of(value)) do
    local found = rawget(holder, name)
    if found ~= nil then
      return found
    end
  end
end

-- What a path such as "node.events" leads to.
local function value_at(env, path)
  local value
  for name in path:gmatch("[^.:]+") do
    if value == nil then
      value = env[name]
    else
      value = field_of(value, name)
    end
    if value == nil then
      return nil
    end
  end
  return value
end

local function add(found, name, value, partial, only_functions)
  if type(name) ~= "string" or not name:find("^[%a_][%w_]*$") or name:sub(1, #partial) ~= partial then
    return
  elseif (name:sub(1, 1) == "_" and partial == "") or (only_functions and type(value) ~= "function") then
    return
  end
  found[name] = type(value) == "function" and name .. "(" or name
end

local function list_of(found)
  local list = json.array()
  for _, word in pairs(found) do
    list[#list + 1] = word
  end
  table.sort(list)
  return table.move(list, 1, math.min(#list, WORDS_MAX), 1, json.array())
end

-- The journals of a node. While none is open, nothing is looked up: that would make their file.
local function journals(node)
  return next(node.journals_open) and core.journal_names(node) or {}
end

local function subjects_of(node, prefix)
  local list = core.node_subjects(node)
  return lists.joined(list, node.backend.further_subjects(node, prefix))
end

-- The names of the events that an object has: node.events and its like.
local function events_of(object)
  return type(object) == "table" and rawget(object, "handlers") and rawget(object, "names")
end

-- Names within quotes: what the method of `object` before them takes.
local function quoted_words(node, object, method, partial, quote)
  local found = {}
  local function offer(name)
    if name:sub(1, #partial) == partial and not name:find(quote, 1, true) then
      found[name] = name .. quote
    end
  end
  local choices = OF_EVENTS[method] and events_of(object) or method == "journal" and journals(node)
  if choices then
    for _, name in ipairs(choices) do
      offer(name)
    end
  elseif OF_SUBJECTS[method] then
    for _, subject in ipairs(subjects_of(node, partial)) do
      if method:sub(1, 2) == "on" or method == "off" or not subject:find("[*>]") then
        offer(subject)
      end
    end
  elseif KINDS[method] and node.cluster_settings.has_cluster then
    local kind = KINDS[method]
    local prefix = kind == "semaphore" and "lock:" .. partial or partial
    for _, shared in ipairs(core.cluster_objects(node, nil, false, kinds.number(kind), prefix, WORDS_MAX) or {}) do
      offer(kind == "semaphore" and shared.name:match("^lock:(.+)") or shared.name)
    end
  end
  return { words = list_of(found), length = #partial }
end

-- Names that stand alone.
local function names(env, kept, partial)
  local found = {}
  for name, value in pairs(tables.merged(_G, kept)) do
    add(found, name, value, partial)
  end
  for _, name in ipairs({ "node", "holt", "print" }) do
    add(found, name, env[name], partial)
  end
  for _, word in ipairs(partial ~= "" and KEYWORDS or {}) do
    add(found, word, true, partial)
  end
  return { words = list_of(found), length = #partial }
end

---What may stand in the place of the last `length` bytes of a line.
---@param env table The environment of what is typed.
---@param kept table<string, any> Locals of the prompt.
---@param node holt.Node
---@param line string The text before the cursor.
---@return { words: string[], length: integer }
function M.words(env, kept, node, line)
  local method, quote, inside = line:match("[.:]([%a_]+)%s*%(?%s*([\"'])([^\"']*)$")
  if method then
    local path = line:match("([%a_][%w_.:]*)[.:][%a_]+%s*%(?%s*[\"'][^\"']*$")
    return quoted_words(node, path and value_at(env, path), method, inside, quote)
  elseif select(2, line:gsub('"', "")) % 2 == 1 then
    return { words = json.array(), length = 0 }
  end
  local path, mark, partial = line:match("([%a_][%w_.:]*)([.:])([%w_]*)$")
  if not path then
    return names(env, kept, line:match("[%a_][%w_]*$") or "")
  end
  local value = value_at(env, path)
  local found = {}
  for _, holder in ipairs(tables_of(value)) do
    for name, field in next, holder do
      if not found[name] then
        add(found, name, field, partial, mark == ":")
      end
    end
  end
  return { words = list_of(found), length = #partial }
end

return M
