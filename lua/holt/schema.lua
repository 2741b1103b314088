--- Schemas: protobuf messages from a .proto text or file, read at run time.
-- The C side never touches a file: it says which import it lacks, and this module reads it.
-- @module holt.schema
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local digest = require("holt.script.digest")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local texts = require("holt.util.text")

local M = {}

local RULES = {
  name = { "string" },
  folders = { "list" },
  files = { "table" },
}
local DECODE_RULES = { defaults = { "boolean" } }
local LONGEST = 4 * 1024 * 1024

--- Messages --------------------------------------------------------------------------------------------------------

---@class holt.Message

local Message = {}
Message.__index = Message
Message.__name = "holt.message"

function Message:__tostring()
  return ("holt.message (%s)"):format(self.full_name)
end

local function check_bytes(what, bytes)
  arguments.expect(what, bytes, "string", "bytes, a string")
end

---@param schema table
---@param number integer
---@param name string
---@param bytes string
---@return table|nil
---@return holt.Error?
local function decode_keeping_absent(schema, number, name, bytes)
  local message, err = schema.handle:decode(number, bytes, false)
  if not message then
    return nil, err
  end
  return require("holt.util.absent_fields").complete(schema._layouts, name, message)
end

local function new_message(schema, number, described)
  local handle = schema.handle
  local absent_fields = require("holt.util.absent_fields")
  schema._layouts = schema._layouts or absent_fields.layouts(schema:describe())
  local has_optional_scalars = absent_fields.has_optional_scalars(schema._layouts, described.full_name)
  return setmetatable({
    name = described.name,
    full_name = described.full_name,
    schema = schema,
    canonical = true, -- equal values, equal bytes: for codecs of shared objects
    encode = function(value)
      return handle:encode(number, value)
    end,
    decode = function(bytes, opts)
      local has_defaults
      check_bytes("message.decode", bytes)
      if opts ~= nil then
        has_defaults = options.check("message.decode", opts, DECODE_RULES).defaults
      end
      if has_optional_scalars and has_defaults == nil then
        return decode_keeping_absent(schema, number, described.full_name, bytes)
      end
      return handle:decode(number, bytes, has_defaults ~= false)
    end,
    check = function(bytes)
      check_bytes("message.check", bytes)
      return handle:check(number, bytes)
    end,
  }, Message)
end

---Whether a value is a message of a schema.
---@param value any
---@return boolean
function M.is_message(value)
  return getmetatable(value) == Message
end

--- Schemas ---------------------------------------------------------------------------------------------------------

---@class holt.Schema
---@field messages table<string, holt.Message> By full name, or its end where only one message ends so; pairs() goes
--- over those that stand on the outermost level, imported ones included, google's not.
---@field is_from_text? boolean Its name is not that of a file.
---@field private handle userdata
local Schema = {}
M.Schema = Schema
Schema.__index = Schema
Schema.__name = "holt.schema"

function Schema:__tostring()
  return ("holt.schema (%s)"):format(self.name)
end

---The message of this name; nil and an error with the nearest name when there is none.
---@param name string
---@return holt.Message|nil
---@return holt.Error? err `schema`
function Schema:message(name)
  arguments.string("schema:message", "name", name)
  local number, err = self.handle:find(name)
  if not number then
    return nil, err
  end
  local message = self.by_number[number]
  if not message then
    message = new_message(self, number, self:describe().messages[number + 1])
    self.by_number[number] = message
  end
  return message
end

---Everything the schema says: root, files, messages with their fields, enums with their values.
---@return table
function Schema:describe()
  self.description = self.description or assert(self.handle:describe())
  return self.description
end

---The names of the messages on the outermost level, those of the root file first: without their package where that says it all.
---@return string[]
function Schema:names()
  local list = {}
  for number, described in ipairs(self:describe().messages) do
    local is_ours = described.file:sub(1, 16) ~= "google/protobuf/"
    if is_ours and not described.is_nested then
      list[#list + 1] = self.handle:find(described.name) == number - 1 and described.name or described.full_name
    end
  end
  return list
end

---The schema as bytes (a FileDescriptorSet) to be stored: with all imports, without comments; equal schemas have
---equal bytes. `holt.schema.load` reads them.
---@return string
function Schema:bytes()
  return assert(self.handle:bytes())
end

---The same for people: .proto text, all imports in it, each behind a comment with its name. `holt.schema` reads it again.
---@return string
function Schema:text()
  return assert(self.handle:text())
end

---A table that finds its values on demand, as `schema.messages` does; `pairs` goes over the names in their order.
---@param names_of fun(): string[]
---@param find fun(name: string): any
---@return table
function M.by_name(names_of, find)
  return setmetatable({}, {
    __index = function(_, name)
      return type(name) == "string" and find(name) or nil
    end,
    __pairs = function()
      local names, i = names_of(), 0
      return function()
        i = i + 1
        if names[i] then
          return names[i], (find(names[i]))
        end
      end
    end,
  })
end

local function finish(handle, root)
  local ok, err = handle:build(root)
  if not ok then
    return nil, err
  end
  local schema = setmetatable({ handle = handle, name = root, by_number = {} }, Schema)
  schema.messages = M.by_name(function() return schema:names() end, function(name) return schema:message(name) end)
  return schema
end

--- Reading ---------------------------------------------------------------------------------------------------------

local function add(handle, name, text)
  local decoded, err = texts.decode(text, name)
  if not decoded then
    return errors.fail("schema", err.message)
  end
  if not decoded:find("\n", 1, true) then -- A comment would hide all further lines that end with CR alone.
    decoded = decoded:gsub("\r", "\n")
  end
  return handle:add(name, decoded)
end

local function read(path)
  local file <close> = io.open(path, "rb")
  if not file then
    return nil
  end
  local text = file:read(LONGEST + 1) -- longer ones are refused by who reads it
  return text or (file:seek("end") == 0 and "" or nil) -- a folder opens, but cannot be read
end

-- The folders above a file, as far as its path names them, the nearest first. One of them may be the root of a tree of schemas.
local function folders_above(path)
  local list, folder = {}, path:match("^(.+)/[^/]+/[^/]*$")
  while folder do
    list[#list + 1] = folder
    folder = folder:match("^(.+)/")
  end
  if path:find("^[^/]+/") and not path:find("^%./") then
    list[#list + 1] = "."
  end
  return list
end

-- The text of an import; or nil, and where it was looked for.
local function find_import(name, given, folders)
  if given[name] then
    return given[name]
  end
  if name:find("^/") or ("/" .. name .. "/"):find("/../", 1, true) then
    return nil, "imports lie below the folder of the file"
  end
  for _, folder in ipairs(folders) do
    local text = read(folder .. "/" .. name)
    if text then
      return text
    end
  end
  return nil, #folders > 0 and ("looked for in " .. table.concat(folders, ", ")) or "there is no folder to look in"
end

local function add_imports(handle, given, folders)
  while true do
    local name, place = handle:missing()
    if not name then
      return place == nil or nil, place
    end
    local text, why = find_import(name, given, folders)
    if not text then
      return errors.fail("schema", ('%s: import "%s" was not found; %s'):format(place, name, why))
    end
    local ok, err = add(handle, name, text)
    if not ok then
      return nil, err
    end
  end
end

-- The files in a result of Schema:text, and the name of the last one, which imports the others. Nil if it has no imports.
---@return table<string, string>|nil files
---@return string? root
local function split_files(text)
  local lines, starts, names = "\n" .. text:gsub("\r\n", "\n"), {}, {}
  for start, name, word in lines:gmatch('\n()// ([^\n]+)\n(%l+) = "') do
    if word == "syntax" or word == "edition" then
      table.insert(starts, start)
      table.insert(names, name)
    end
  end
  if #names < 2 then
    return nil
  end
  local files = {}
  for i, name in ipairs(names) do
    files[name] = lines:sub(starts[i], (starts[i + 1] or 0) - 1)
  end
  return files, names[#names]
end

-- The schema of a file and its imports.
local function parse(name, text, files, folders)
  local handle, err = core.schema_new()
  if not handle then
    return nil, err
  end
  local ok
  ok, err = add(handle, name, text)
  if ok then
    ok, err = add_imports(handle, files, folders)
  end
  if not ok then
    return nil, err
  end
  return finish(handle, name)
end

-- A text has a line break, a semicolon or a bracket; the name of a file has none of them.
local function is_text(source)
  return source:find("[\n;{]") ~= nil or source == ""
end
M.is_text = is_text

---Read a schema.
---@param source string A .proto text, or the name of a file; imports are looked for in its folder, then in those above.
---@param opts? holt.SchemaOptions
---@return holt.Schema|nil
---@return holt.Error? err `schema`, with line and column; `not_found`; `unsupported`: the library is missing.
function M.new(source, opts)
  opts = options.check("holt.schema", opts, RULES)
  if type(source) ~= "string" then
    error(("holt.schema: a .proto text or the name of a file was expected, got %s"):format(type(source)), 2)
  end
  for name, text in pairs(opts.files or {}) do
    if type(name) ~= "string" or type(text) ~= "string" then
      error("holt.schema: option 'files' must map names to .proto texts", 2)
    end
  end
  local name, text, folders = opts.name or "schema.proto", source, {}
  if not is_text(source) then
    local folder, base = source:match("^(.*)/([^/]*)$")
    name, folders[1] = base or source, folder or "."
    text = (opts.files or {})[source] or read(source)
    if not text then
      return errors.fail("not_found", ("the schema '%s' cannot be read; is this the file's name?"):format(source))
    end
  end
  table.move(opts.folders or {}, 1, #(opts.folders or {}), #folders + 1, folders)
  if not is_text(source) then
    folders = lists.joined(folders, folders_above(source))
  end
  local schema, problem = parse(name, text, opts.files or {}, folders)
  if not schema then -- A text of several files is no valid file.
    local files, root = split_files(text)
    if files then
      schema, problem = parse(root, files[root], files, folders)
    end
  end
  if not schema then
    return nil, problem
  elseif folders[1] then -- A schema without files is a part of the script's text, or data.
    digest.add_schema(schema:bytes())
  end
  schema.is_from_text = is_text(source)
  return schema
end

---Read what `schema:bytes()` gave.
---@param bytes string
---@return holt.Schema|nil
---@return holt.Error? err `schema`, `unsupported`
function M.load(bytes)
  check_bytes("holt.schema.load", bytes)
  local handle, err = core.schema_new()
  if not handle then
    return nil, err
  end
  local root
  root, err = handle:load(bytes)
  if not root then
    return nil, err
  end
  return finish(handle, root)
end

options.take_none(Schema, "schema:", "message")
options.take_none(M, "holt.schema.", "load is_message")
options.check_self(Schema, "schema", "names describe bytes text")

return setmetatable(M, {
  __call = function(_, source, opts)
    return M.new(source, opts)
  end,
})
