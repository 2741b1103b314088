--- Values on their way between a spec and a node, which share no memory.
-- A function travels to the node with copies of the locals that it uses; a module by its name.
-- On the way back, what is not data becomes text.
-- @module holt.test.sim.parcel
local absent_fields = require("holt.util.absent_fields")
local core = require("holt.core")
local walks = require("holt.util.walk")

local M = {}

local load = require("holt.script.prompt").load

local TAG, DEPTH_MAX = "\0", 40
local DATA = { ["nil"] = true, boolean = true, number = true, string = true }
local ERROR = getmetatable(core.mark_err({}))
local next, type = next, type -- Lua's own: the order does not matter here

-- The name of the module that is, or has, this value; and the field.
local function origin_of(value)
  for name, module in next, package.loaded do
    if module == value then
      return name
    end
    for field, member in next, type(value) == "function" and type(module) == "table" and module or DATA do
      if member == value then
        return name, field
      end
    end
  end
end

local to_node

local function function_to_node(f, name, within)
  local is_lua, code = pcall(string.dump, f)
  if not is_lua then
    local module, field = origin_of(f)
    return module and { [TAG] = "module", module, field } or error(("'%s' is a C function, which cannot be sent to a node"):format(name), 0)
  end
  local locals = {}
  for i = 1, math.huge do
    local local_name, value = debug.getupvalue(f, i)
    if not local_name then
      return { [TAG] = "function", code, locals }
    end
    local module = local_name ~= "_ENV" and type(value) == "table" and origin_of(value)
    locals[i] = { local_name == "_ENV" and { [TAG] = "globals" } or value == f and { [TAG] = "itself" }
      or module and { [TAG] = "module", module } or to_node(value, local_name, within + 1) }
  end
end

local function can_be_copied(value)
  if type(value) ~= "table" then
    return type(value) == "function"
  end
  local is_object = (getmetatable(value) or DATA).__index
  return not is_object or absent_fields.is_message(value)
end

function to_node(value, name, depth)
  local kind = type(value)
  if DATA[kind] or value == core.null then
    return value
  elseif depth > DEPTH_MAX or not can_be_copied(value) then
    local advice = name == "node" and "rename this local variable, which hides the global 'node'" or "use it outside that function"
    error(("'%s' cannot go to a node: only plain data and functions can be copied there; %s"):format(name, advice), 0)
  elseif kind == "function" then
    return function_to_node(value, name, depth)
  end
  local copy = {}
  for key, item in next, value do
    copy[key] = to_node(item, name, depth + 1)
  end
  return copy
end

local function to_spec(value, walk)
  if DATA[type(value)] or value == core.null then
    return value
  end
  local class = getmetatable(value)
  if type(value) ~= "table" then
    return type(value)
  elseif class ~= ERROR and type(class) == "table" and class.__tostring then
    return tostring(value)
  end
  walk = walk or walks.new()
  if walks.enter(walk, value) then
    return "table"
  end
  local copy = { [TAG] = class == ERROR and "error" or nil }
  for key, item in next, value do
    if DATA[type(key)] then
      copy[key] = to_spec(item, walk)
    end
  end
  walks.leave(walk, value)
  return copy
end

local function restore(value, globals, itself)
  if type(value) ~= "table" then
    return value
  end
  local tag = value[TAG]
  if tag == "globals" or tag == "itself" then
    return tag == "globals" and globals or itself
  elseif tag == "module" then
    return value[2] and require(value[1])[value[2]] or require(value[1])
  elseif tag == "function" then
    local f = assert(load(value[1], nil, "b"))
    for i, box in ipairs(value[2]) do
      debug.setupvalue(f, i, restore(box[1], globals, f))
    end
    return f
  end
  value[TAG] = nil
  for key, item in next, value do
    value[key] = restore(item, globals)
  end
  return tag == "error" and core.mark_err(value) or value
end

-- Most values are plain, and few.
local function each(convert, a, b, ...)
  local count, first, second = select("#", ...), ...
  if count <= 2 and DATA[type(first)] and DATA[type(second)] then
    return ...
  end
  return convert(first, a, b), each(convert, a, b, select(2, ...))
end

---@param ... any
---@return string
function M.to_node(...)
  return assert(core.msgpack_encode(each(to_node, "an argument", 0, ...)))
end

---@param ... any
---@return string
function M.to_spec(...)
  return assert(core.msgpack_encode(each(to_spec, nil, nil, ...)))
end

---@param bytes string
---@param globals? table Those of the functions in it.
---@return any ...
function M.open(bytes, globals)
  return each(restore, globals, nil, select(2, assert(core.msgpack_decode(bytes))))
end

---The text of an error that code has raised in a node, with hints.
---@param raised any
---@return string
function M.describe_error(raised)
  local message = require("holt.script.hints").add(require("holt.errors").text(raised), require("holt"))
  return (message:gsub("%(global 'assert'%)", "%0; busted is not available inside a node: return the value, and assert in the spec"))
end

return M
