--- Single entries of maps and records in a transaction. lua/holt/types/txn.lua describes the methods.
-- @module holt.objects.txn.entries
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local counters = require("holt.objects.txn.counters")
local invoke = require("holt.script.invoke")
local errors = require("holt.errors")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local objects = require("holt.objects.txn.objects")
local options = require("holt.util.options")
local table_keys = require("holt.objects.object.table_keys")
local write_options = require("holt.objects.write_options")

local Txn = {}
local M = { methods = Txn }

local IF, KEYED, enter, is_counter = object.IF, objects.KEYED, objects.enter, counters.is_counter
local INSERT_RULES = { map = write_options.rules("t:insert"), record = {} }
local SET_RULES = { map = write_options.rules("t:set"), record = {} }
local NO_OPTIONS = {}
local COPY_SIZE = 256 -- entries, doubled with each run that was overtaken

---Each field of a record may have its own codec.
---@param handle table
---@param key any
---@return holt.Box
local function box_for(handle, key)
  local views = handle.views
  return views and views[key] or handle[1]
end
M.box_for = box_for

---@param t holt.TxnRun
---@param handle any
---@param method string
---@param key any
---@return holt.Draft draft
---@return integer place
---@return holt.Box box
local function enter_key(t, handle, method, key)
  local draft, place, first = enter(t, handle, method, KEYED)
  if key == nil or key ~= key then
    objects.misuse(method, "the key is %s", key == nil and "nil" or "not a number (NaN)")
  elseif type(key) == "table" then
    local outage = table_keys.check(first, "t:" .. method, key)
    if outage then
      errors.raise_returnable(outage)
    end
  end
  return draft, place, first.views and box_for(first, key) or first[1]
end

---A client whose reads are overtaken again and again, since it reads other keys in each run, takes them from a copy of the object:
---the larger the object, the later.
---@param t holt.TxnRun
---@param place integer
---@param handle table
---@return table<string, { revision: integer, bytes: string }>|false
local function copy_of(t, place, handle)
  if (t.series.overtaken or 0) < 2 then
    return false
  end
  t.copies = t.copies or {}
  if t.copies[place] == nil then
    local copy = must(core.object_size(handle[1])) <= COPY_SIZE * 2 ^ t.series.overtaken and {}
    if copy then
      local next_entry, _, _, view = must(core.object_pairs(object.view(handle, codecs.raw, codecs.raw), true))
      local _ <close> = view
      for key, bytes, revision in next_entry do
        copy[key] = { revision = revision, bytes = bytes }
      end
    end
    t.copies[place] = copy
  end
  return t.copies[place]
end

---What is under a key, the draft's own writes included.
---@param t holt.TxnRun
---@param handle any
---@param method string
---@param key any
---@return any value
---@return integer|nil revision Of a stored value.
---@return integer place
---@return string key_bytes
local function read(t, handle, method, key)
  local draft, place, box = enter_key(t, handle, method, key)
  local bytes, is_written, value = draft:find(place, box, key)
  if is_written then
    return value, nil, place, bytes
  end
  local revision
  local copy = t.series.overtaken and copy_of(t, place, handle)
  if not copy then
    revision, value = core.object_item(box, key)
  elseif copy[bytes] then
    revision, value = copy[bytes].revision, object.decoded(box, copy[bytes].bytes)
  end
  if not revision and value then
    error(value, 0)
  end
  draft:read(place, bytes, revision)
  return value, revision, place, bytes
end

---@param t holt.TxnRun
---@param place integer
---@param handle table
---@param call string For messages.
---@param opts table
---@return integer|nil expiry Milliseconds, or the fence of a lease.
---@return boolean? is_leased
local function expiry_of(t, place, handle, call, opts)
  if opts.lease then
    return require("holt.objects.entry_lease").require_held(t, place, call, opts), true
  end
  local ttl = opts.ttl or handle.ttl
  if ttl and ttl > 0 then
    return object.ms(ttl)
  end
end

---@param t holt.TxnRun
function Txn.get(t, handle, key)
  if is_counter(handle) then
    options.surplus("t:get", key)
    return counters.get(t, handle)
  end
  return (read(t, handle, "get", key))
end

---At a client: get the entries that the draft has not written, with one round trip.
---@param t holt.TxnRun
---@param place integer
---@param handle table
---@param keys any[]
local function prefetch(t, place, handle, keys)
  local unwritten = {}
  for _, key in ipairs(keys) do
    local bytes, is_written = t.draft:find(place, handle[1], key)
    if not is_written then
      unwritten[#unwritten + 1] = bytes
    end
  end
  if unwritten[1] and not copy_of(t, place, handle) then
    must(t.node.backend.prefetch_items(handle[1], unwritten))
  end
end

---@param t holt.TxnRun
function Txn.get_all(t, handle, given)
  local _, place, first = enter(t, handle, "get_all", KEYED)
  local problem = object.keys_problem(given)
  if problem then
    objects.misuse("get_all", "%s", problem)
  end
  local keys = {} -- At a client, another task may change the given list while the body waits.
  for i, key in ipairs(given) do
    keys[i] = key
  end
  for _, key in ipairs(keys) do
    if type(key) == "table" then
      enter_key(t, handle, "get_all", key)
    end
  end
  if not t.node.backend.reads_locally then
    prefetch(t, place, first, keys)
  end
  local found = {}
  local methods = t --[[@as holt.Txn]] -- Its `get` begins in C.
  for _, key in ipairs(keys) do
    found[key] = methods:get(handle, key)
  end
  return found
end

---@param t holt.TxnRun
function Txn.entry(t, handle, key)
  local value, revision = read(t, handle, "entry", key)
  return value ~= nil and { key = key, value = value, revision = revision } or nil
end

---@param t holt.TxnRun
function Txn.expect(t, handle, key, revision)
  local draft, place, box = enter_key(t, handle, "expect", key)
  local bytes = must(core.object_encode(box, key, true))
  if revision ~= false and (math.type(revision) ~= "integer" or revision < 0) then
    objects.misuse("expect", "expected a revision, or false for no entry, got %s", tostring(revision))
  end
  local condition = revision and IF.revision or IF.absent
  draft:depend_on(place, condition, bytes, revision or 0, key)
end

---@param t holt.TxnRun
function Txn.set(t, handle, key, value, opts)
  if is_counter(handle) then
    counters.set(t, handle, key)
    options.surplus("t:set", value or opts)
    return
  end
  local draft, place, box = enter_key(t, handle, "set", key)
  if value == nil then
    objects.refuse_nil("set")
  end
  opts = opts ~= nil and options.check_trailing("t:set", opts, SET_RULES[handle.kind]) or NO_OPTIONS
  local expiry, is_leased = expiry_of(t, place, handle, "t:set", opts)
  if opts.keep_ttl and read(t, handle, "set", key) ~= nil then
    draft:set(place, box, key, value)
    draft:keep_ttl()
  else
    draft:set(place, box, key, value, expiry, is_leased)
  end
end

---@param t holt.TxnRun
function Txn.insert(t, handle, key, value, opts)
  local draft, place, box = enter_key(t, handle, "insert", key)
  if value == nil then
    objects.refuse_nil("insert")
  end
  opts = opts ~= nil and options.check_trailing("t:insert", opts, INSERT_RULES[handle.kind]) or NO_OPTIONS
  local found = read(t, handle, "insert", key)
  if found ~= nil then
    t._found = found
    return invoke.answer(false, found)
  end
  draft:set(place, box, key, value, expiry_of(t, place, handle, "t:insert", opts))
  return true
end

---@param t holt.TxnRun
function Txn.remove(t, handle, key)
  local found, _, place, bytes = read(t, handle, "remove", key)
  if found == nil then
    return false
  end
  t.draft:remove(place, bytes)
  return true, found
end

---@param t holt.TxnRun
---@param handle any
---@param key any
---@param on_result? fun(is_done: boolean) The commit tells it whether the key had an entry. The body must then not read the key again.
function M.discard(t, handle, key, on_result)
  local draft, place, box = enter_key(t, handle, "discard", key)
  draft:remove(place, must(core.object_encode(box, key, true)), on_result)
end

---@param t holt.TxnRun
function Txn.discard(t, handle, key)
  M.discard(t, handle, key)
end

return M
