--- Codecs: how the arguments of an event become bytes. msgpack (the default), json, raw, or your own.
-- @module holt.codec
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local json = require("holt.json")
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local schemas = require("holt.schema")
local tables = require("holt.util.tables")

local M = {}

-- The numbers of the codecs we bring, but protobuf, which is there only with a schema.
M.ids = { raw = 0, msgpack = 1, json = 2 }
M.protobuf_id = 3
M.first_custom_id = defaults.codec.id

M.null = core.null
M.array = json.array

M.msgpack = { id = 1, encode = core.msgpack_encode, decode = core.msgpack_decode }
M.json = { id = 2, encode = json.encode_values, decode = json.decode_values }
M.raw = {
  id = 0,
  encode = function(...)
    local bytes = ...
    if select("#", ...) ~= 1 or type(bytes) ~= "string" then
      return errors.fail("codec", "raw takes one string, nothing else")
    end
    return bytes
  end,
  decode = function(bytes)
    return true, bytes
  end,
}

---The codec of a schema's messages: two values, the name of a message and the message. Its name goes with the bytes.
---@param schema holt.Schema
---@return holt.Codec
function M.protobuf(schema)
  return {
    id = M.protobuf_id,
    encode = function(...)
      local name, value = ...
      if select("#", ...) ~= 2 or type(name) ~= "string" then
        return errors.fail("schema", "protobuf takes the name of a message and the message, nothing else")
      end
      local message, err = schema:message(name)
      if not message then
        return nil, err
      end
      local bytes
      bytes, err = message.encode(value)
      if not bytes then
        return nil, err
      end
      return string.pack("<s2", message.full_name) .. bytes
    end,
    decode = function(bytes)
      local ok, name, place = pcall(string.unpack, "<s2", bytes)
      if not ok then
        return errors.fail("schema", "the name of the message is cut off")
      end
      local message, err = schema:message(name)
      if not message then
        return nil, err
      end
      local value
      value, err = message.decode(bytes:sub(place))
      if not value then
        return nil, err
      end
      return true, message.name, value
    end,
  }
end

local rules = { encode = { "function" }, decode = { "function" }, id = { "integer", min = 16, max = 255 } }

local function refuse(format, ...)
  error("holt.node: " .. format:format(...), options.script_level())
end

local function fail(label, cause)
  invoke.note_joined(cause, nil, label)
  return errors.fail("codec", ("%s: %s"):format(label, errors.text(cause)), { cause = cause })
end

---A codec of the user's, whose functions take and return plain values, in the shape the runtime calls. Errors begin with `label`.
function M.wrap(label, codec)
  return function(...)
    local ok, bytes, problem = pcall(codec.encode, ...)
    if not ok or type(bytes) ~= "string" then
      local cause = ok and (problem or ("encode gave a " .. type(bytes) .. ", not a string")) or bytes
      return fail(label, cause)
    end
    return bytes
  end, function(bytes)
    local results = table.pack(pcall(codec.decode, bytes))
    if not results[1] then
      return fail(label, results[2])
    end
    return table.unpack(results, 1, results.n) -- true, and the values
  end
end

-- Check a table { encode, decode, id? } and give its id and functions.
local function custom(name, codec)
  if type(codec) ~= "table" then
    refuse("codec '%s' must be a table { encode, decode }, but it is a %s", name, type(codec))
  elseif schemas.is_message(codec) then
    refuse("codec '%s' is a message type of a protobuf schema, not a codec; give the node its schema and use the codec 'protobuf'", name)
  end
  local given = { encode = codec.encode or codec[1], decode = codec.decode or codec[2], id = codec.id }
  if not given.encode or not given.decode then
    refuse("codec '%s' needs both functions, encode and decode", name)
  end
  arguments.refuse_if(("holt.node: codec '%s'"):format(name), options.problems(given, rules))
  local encode, decode = M.wrap(("codec '%s'"):format(name), given)
  return { id = given.id or M.first_custom_id, encode = encode, decode = decode }
end

-- The schema that the option means.
local function schema_of(given)
  if getmetatable(given) == schemas.Schema then
    return given
  end
  local schema, err
  if type(given) == "string" then
    schema, err = schemas.new(given)
  end
  if not schema then
    local why = err and err.message or "a schema is what holt.schema gives, a .proto text or the name of a file"
    refuse("option 'schema': %s", why)
  end
  return schema
end

---What `codec`, `codecs` and `subjects` of a node's options come to. Raises for misuse.
---@param settings table
---@return { default: integer, customs: table<integer, table>, subjects: { [1]: string, [2]: integer }[] }
function M.plan(settings)
  local ids, customs = tables.merged(M.ids), { [M.ids.json] = M.json }
  local function register(name, codec)
    codec = custom(name, codec)
    if customs[codec.id] then
      refuse("two codecs have the id %d; give each its own: id = 16 … 255, the same on all nodes", codec.id)
    end
    ids[name], customs[codec.id] = codec.id, codec
  end
  if settings.schema ~= nil then
    ids.protobuf, customs[M.protobuf_id] = M.protobuf_id, M.protobuf(schema_of(settings.schema))
  end
  for name, codec in pairs(settings.codecs or {}) do
    if type(name) ~= "string" or M.ids[name] or name == "protobuf" then
      refuse("'%s' cannot be the name of a codec of your own; use a string that no built-in codec has as its name", tostring(name))
    end
    register(name, codec)
  end
  local function resolve(what, codec)
    if type(codec) ~= "string" then
      register(what, codec)
      return ids[what]
    elseif codec == "protobuf" and not ids[codec] then
      refuse("%s names the codec 'protobuf', which needs the option 'schema'", what)
    elseif not ids[codec] then
      refuse("%s names the codec '%s', which is not known%s", what, codec, options.suggest(codec, lists.keys(ids)))
    end
    return ids[codec]
  end
  local plan = { default = M.ids.msgpack, customs = customs, subjects = {} }
  if settings.codec ~= nil then
    plan.default = resolve("option 'codec'", settings.codec)
  end
  for pattern, codec in pairs(settings.subjects or {}) do
    if type(pattern) ~= "string" then
      refuse("option 'subjects' must map patterns to codecs: { ['sensor.>'] = 'raw' }")
    end
    arguments.refuse_if("holt.node: option 'subjects'", core.subject_problem(pattern, true))
    plan.subjects[#plan.subjects + 1] = { pattern, resolve(("subject '%s'"):format(pattern), codec) }
  end
  -- The pattern that says most decides: words before wildcards, longer before shorter.
  table.sort(plan.subjects, function(a, b)
    local wild_a, wild_b = a[1]:find("[*>]") ~= nil, b[1]:find("[*>]") ~= nil
    if wild_a ~= wild_b then
      return wild_b
    elseif #a[1] ~= #b[1] then
      return #a[1] > #b[1]
    end
    return a[1] < b[1]
  end)
  return plan
end

options.take_none(M, "holt.codec.", "protobuf")

return M
