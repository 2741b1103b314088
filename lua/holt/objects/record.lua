--- Shared records: `node:record(name)`, one object with named fields, each with a codec of its own if it needs one.
-- @module holt.objects.record
local codecs = require("holt.objects.codecs")
local contents = require("holt.objects.contents")
local core = require("holt.core")
local errors = require("holt.errors")
local initial = require("holt.objects.initial")
local invoke = require("holt.script.invoke")
local maps = require("holt.objects.map")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local tables = require("holt.util.tables")

local M = {}

local OP, IF = object.ops("record"), object.IF
local write = core.object_write

local RULES = tables.merged(maps.RULES, { codecs = { "table" }, initial = { "table" }, with_old = { "boolean" } })
RULES.max_batch_bytes = nil -- Each call of a record is one atomic write.
local FIELD_RULES = { set = object.OVERWRITE_RULES, insert = object.WRITE_RULES, remove = object.OVERWRITE_RULES }
local NO_OPTIONS = {}
local EVENTS = { "insert", "update", "remove", "clear", "resync", "close" }

---@class holt.Record: holt.Object
local Record = object.class()

-- The box whose codec is that of the field.
local function box_of(self, field)
  return self.views[field] or self[1]
end

-- Whether equal values of the field have equal bytes, so that the log can compare them.
local function is_canonical(self, field)
  return (self.spec.fields[field] or self.spec.value).canonical and not self.equal
end

local function check_field(method, field)
  if type(field) ~= "string" then
    error(("record:%s: the name of a field must be a string, got %s"):format(method, type(field)), 3)
  end
end

local function check_fields(self, method, given, what)
  object.check_table(self, method, given, 4)
  for field in pairs(given) do
    if type(field) ~= "string" then
      error(("record:%s: %s must have strings as keys, got a %s"):format(method, what or "the table", type(field)), 3)
    end
  end
end

---A field, or nil.
function Record:get(field, opts, extra)
  if type(self) ~= "table" or not self.kind then
    object.check_self(self, "get")
  end
  check_field("get", field)
  options.surplus("record:get", extra)
  local box = box_of(self, field)
  if opts == nil or object.are_lenient(opts) then
    local value, is_declined = core.object_get_at_once(box, field)
    if not is_declined then
      return value
    end
  end
  return object.read(self, "get", opts, core.object_get, box, field)
end

-- All fields, of one moment.
local function read_all(self)
  local next_field, problem, _, view = core.object_pairs(self.watched)
  if not next_field then
    return nil, problem
  end
  local all, _ <close> = {}, view
  for field, bytes in next_field do
    local good, value = core.object_decode(box_of(self, field), bytes)
    if not good then
      return nil, value
    end
    all[field] = value
  end
  return all
end

---All fields, of one moment.
function Record:get_all(opts)
  return object.read(self, "get_all", opts, read_all, self)
end

---For each field and its value, as they were when the loop began.
function Record:pairs(opts)
  local all, err = object.opened(opts, object.read(self, "pairs", opts, read_all, self))
  if not all then
    return nil, err
  end
  return next, all, nil
end

local function write_field(self, method, opts, field, value)
  opts = opts == nil and NO_OPTIONS or options.check("record:" .. method, opts, FIELD_RULES[method])
  local box = box_of(self, field)
  if opts.fence then
    return object.write_more(self, method, OP[method], opts, { key = field, value = value, box = box })
  end
  return write(box, OP[method], opts.timeout or core.cap_timeout(self.timeout), field, value, nil, false, object.omits_old(self, opts))
end

---Set a field: true and what was there.
function Record:set(field, value, opts)
  check_field("set", field)
  object.check_value(self, "set", value)
  return write_field(self, "set", opts, field, value)
end

---Set it if it is not there: true, or false and what is there.
function Record:insert(field, value, opts)
  check_field("insert", field)
  object.check_value(self, "insert", value)
  return invoke.answer(write_field(self, "insert", opts, field, value))
end

---Set it if it is `expected`: true, or false and what is there.
function Record:update_if(field, value, expected, opts)
  check_field("update_if", field)
  object.check_value(self, "update_if", value)
  object.check_value(self, "update_if", expected, "expected value")
  local timeout, box, fence = object.timeout(self, "update_if", opts), box_of(self, field), object.fence(opts)
  if not fence and is_canonical(self, field) then
    return invoke.answer(codecs.write_if_equal(expected, function(present)
      return write(box, OP.update_if, timeout, field, value, present)
    end, box, function(equal)
      return object.compare_and(self, box, "set", field, value, expected, timeout, { equal = equal })
    end))
  end
  return invoke.answer(object.compare_and(self, box, "set", field, value, expected, timeout, fence and { fence = fence }))
end

---Take a field out: true and what was there, or false.
function Record:remove(field, opts)
  check_field("remove", field)
  return write_field(self, "remove", opts, field)
end

local function fields_of(self, op, given)
  local list = {}
  for field, value in pairs(given) do
    list[#list + 1] = { op = op, key = field, value = value, box = box_of(self, field) }
  end
  return tables.sort_by(list, "key")
end

---Set each field that is not there: true, or false and those that were.
function Record:insert_all(given, opts)
  check_fields(self, "insert_all", given)
  return maps.write_all(self, "insert_all", fields_of(self, OP.insert, given), opts, true)
end

---Set several fields in one step: true and those that were there.
function Record:set_all(given, opts)
  check_fields(self, "set_all", given)
  return maps.write_all(self, "set_all", fields_of(self, OP.set, given), opts, true)
end

-- Conditions on all fields of `expected`: by bytes where they are canonical, else by revision once looked at.
-- Returns false where one does not hold already. `by_reading` has the fields whose stored bytes are not canonical.
local function conditions_on(self, expected, by_reading)
  local list = {}
  for field, value in pairs(expected) do
    local box = box_of(self, field)
    local n = #list
    if is_canonical(self, field) and not by_reading[field] then
      local bytes, err = core.object_encode(box, value)
      if not bytes then
        return nil, err
      end
      list[n + 1], list[n + 2], list[n + 3], list[n + 4], list[n + 5] = 1, IF.equal, field, bytes, 0
    else
      local revision, found = core.object_item(box, field)
      local equal = self.equal or codecs.same
      if by_reading[field] then
        equal = function(a, b) return codecs.encode_alike(box, a, b) end
      end
      if not revision and found then
        return nil, found
      elseif not revision or not equal(found, value) then
        return false
      end
      list[n + 1], list[n + 2], list[n + 3], list[n + 4], list[n + 5] = 1, IF.revision, field, false, revision
    end
  end
  return list
end

---If all fields of `expected` are so, set all of `new`, in one step: true, or false and the record as found.
function Record:update_all_if(new, expected, opts)
  check_fields(self, "update_all_if", new, "the new fields")
  check_fields(self, "update_all_if", expected, "the expected fields")
  local timeout = object.timeout(self, "update_all_if", opts)
  local deadline, fence = core.now() + timeout, object.fence(opts)
  local guard, ops = object.fenced(self, fence)
  for _, item in ipairs(fields_of(self, OP.set, new)) do
    local bytes, err = core.object_encode(item.box, item.value)
    if not bytes then
      return nil, err
    end
    local n = #ops
    ops[n + 1], ops[n + 2], ops[n + 3], ops[n + 4], ops[n + 5] = 1, OP.set, item.key, bytes, false
  end
  local is_replaced = {} -- These fields are expected in the form in which they were found.
  local by_reading = {}
  repeat
    if self.needs_looking or next(by_reading) then
      local ok, err = core.cluster_wait(self.node, "barrier", math.max(0, deadline - core.now()))
      if not ok then
        return nil, err
      end
    end
    local conditions, err = conditions_on(self, expected, by_reading)
    if conditions == nil then
      return nil, err
    elseif not conditions then
      return false, read_all(self)
    end
    table.move(guard, 1, #guard, #conditions + 1, conditions)
    local done, failed = object.submit(self.node, deadline, false, { self[1] }, conditions, ops, true)
    if done then
      return true
    elseif done == false and conditions[5 * (failed - 1) + 2] == IF.fence then
      return object.fail(self, "fenced", object.FENCED, fence)
    elseif done == nil then
      return nil, failed
    elseif conditions[5 * (failed - 1) + 2] == IF.equal then
      local field = conditions[5 * (failed - 1) + 3]
      local found, problem = read_all(self)
      if not found then
        return false, nil, problem
      elseif codecs.encode_alike(box_of(self, field), found[field], expected[field]) then
        by_reading[field] = true
      elseif is_replaced[field] or not codecs.differs_only_in_lists(found[field], expected[field]) then
        return false, found
      else
        expected, is_replaced[field] = tables.merged(expected, { [field] = found[field] }), true
      end
    end
  until core.now() >= deadline
  return errors.fail("contended", ("record '%s': others changed it each time before the deadline"):format(self.name))
end

function Record.internal.export_into(self, result)
  contents.export_entries(self, result)
  tables.sort_by(result.entries, 1)
end

Record.internal.check_import = contents.check

function Record.internal.import_list(self, given)
  local list = {}
  for i, entry in ipairs(given.entries) do
    list[i] = { op = OP.set, key = entry[1], value = entry[2], box = box_of(self, entry[1]) }
  end
  return contents.import_marks(self, given, list)
end

function Record.internal.decode_change(self, field, first, second)
  local box = box_of(self, field)
  if second then
    return field, object.decode(box, first), (object.decode(box, second))
  end
  return field, (object.decode(box, first))
end

Record.internal.changed = maps.changed

object.finish(Record, "record", "kind", { get = true })

---Get or create; returns at once.
function M.new(node, name, given, level)
  given = options.check("node:record", given, RULES)
  local known = node.cluster_settings.codecs
  local value = codecs.resolve_for_state("node:record", "codec", given.codec, known, level)
  local fields, needs_looking = {}, given.equal ~= nil or not value.canonical
  for field, codec in pairs(given.codecs or {}) do
    if type(field) ~= "string" then
      error("node:record: option 'codecs' must map fields to codecs: { photo = 'raw' }", level)
    end
    fields[field] = codecs.resolve_for_state("node:record", "codecs." .. field, codec, known, level)
    needs_looking = needs_looking or not fields[field].canonical
  end
  local self = object.new(node, Record, name, {
    kind = "record",
    value = value,
    fields = fields,
    events = EVENTS,
    options = given,
  })
  self.needs_looking, self.views = needs_looking, {}
  for field, codec in pairs(fields) do
    self.views[field] = object.view(self, codecs.raw, codec)
  end
  self.watched = object.view(self, codecs.raw, codecs.raw)
  for field in pairs(given.initial or {}) do
    if type(field) ~= "string" then
      error("node:record: option 'initial' must be a table of named fields", level)
    end
  end
  initial.entries(self, fields_of(self, OP.initial, given.initial or {}), level)
  return self
end

return M
