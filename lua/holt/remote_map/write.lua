--- The write methods of a remote map.
-- @module holt.remote_map.write
local asking = require("holt.remote_map.ask")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local invoke = require("holt.script.invoke")
local lists = require("holt.util.lists")
local messages = require("holt.remote_map.messages")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local tables = require("holt.util.tables")
local updates = require("holt.objects.update")

local ask, fetch, encode, decode = asking.ask, asking.fetch, asking.encode, asking.decode

---@class holt.RemoteMap
local RemoteMap = {}

-- An operation on one key: true and the previous value, or false and the present value.
local function write(self, method, list, opts)
  opts = options.check("remote_map:" .. method, opts, object.WRITE_RULES)
  local texts, err = encode(self, list, #list)
  if not texts then
    return nil, err
  end
  return ask(self, method, method, texts, opts, function(done, found)
    if found[1] then
      return done[1], (decode(self, found[1]))
    end
    return done[1]
  end)
end

---Set the value of a key: true and the previous value.
function RemoteMap:set(key, value, opts)
  local outage = object.check_key(self, "set", key)
  if outage then
    return nil, outage
  end
  object.check_value(self, "set", value)
  return write(self, "set", { key, value }, opts)
end

---Set the value if the key does not exist: true, or false and the present value.
function RemoteMap:insert(key, value, opts)
  local outage = object.check_key(self, "insert", key)
  if outage then
    return nil, outage
  end
  object.check_value(self, "insert", value)
  return invoke.answer(write(self, "insert", { key, value }, opts))
end

---Remove a key: true and the previous value, or false.
function RemoteMap:remove(key, opts)
  local outage = object.check_key(self, "remove", key)
  if outage then
    return nil, outage
  end
  return write(self, "remove", { key }, opts)
end

-- A write under a condition that bytes cannot decide: read the value, compare it here, and use the bytes that were found as the condition.
local function write_by_reading(self, method, entry, expected, opts, equal)
  local texts, problem = encode(self, entry, #entry)
  if not texts then
    return nil, problem
  end
  opts = options.check("remote_map:" .. method, opts, object.WRITE_RULES)
  local deadline = core.now() + (opts.timeout or core.cap_timeout(self.timeout))
  repeat
    local left = { timeout = math.max(0, deadline - core.now()), fence = opts.fence }
    local found, err = fetch(self, method, { texts[1] }, left)
    if not found then
      return nil, err
    elseif not found[1] then
      return false
    end
    local value
    value, err = decode(self, found[1])
    if err then
      return nil, err
    elseif not equal(value, expected) then
      return false, value
    end
    texts[#entry + 1] = found[1]
    left.timeout = math.max(0, deadline - core.now())
    local ok
    ok, err = ask(self, method, method, texts, left, function(done)
      return done[1]
    end)
    if ok ~= false then
      return ok, err
    end
  until core.now() >= deadline
  return object.fail(self, "contended", "others changed it each time before the deadline")
end

local function write_if(self, method, entry, expected, opts)
  if not self.is_canonical then
    return write_by_reading(self, method, entry, expected, opts, self.equal or codecs.same)
  end
  return codecs.write_if_equal(expected, function(present)
    return write(self, method, lists.joined(entry, { present }), opts)
  end, self.coded, function(equal)
    return write_by_reading(self, method, entry, expected, opts, equal)
  end)
end

---Set the value if the present one equals `expected`: true, or false and the present value.
function RemoteMap:update_if(key, value, expected, opts)
  local outage = object.check_key(self, "update_if", key)
  if outage then
    return nil, outage
  end
  object.check_value(self, "update_if", value)
  object.check_value(self, "update_if", expected, "expected value")
  return invoke.answer(write_if(self, "update_if", { key, value }, expected, opts))
end

---Remove the key if its value equals `expected`: true, or false and the present value.
function RemoteMap:remove_if(key, expected, opts)
  local outage = object.check_key(self, "remove_if", key)
  if outage then
    return nil, outage
  end
  object.check_value(self, "remove_if", expected, "expected value")
  return invoke.answer(write_if(self, "remove_if", { key }, expected, opts))
end

-- Write `value`, or with nil remove the entry, if its bytes are still `found`.
local function swap(self, key, found, value, opts)
  local texts, problem = encode(self, { key, value }, 2)
  if not texts then
    return nil, problem
  end
  local verb = "insert"
  if found then
    verb = value == nil and "remove_if" or "update_if"
    table.insert(texts, found)
  end
  return ask(self, "update", verb, texts, opts, function(done)
    return done[1], value
  end)
end

local function update_in_store(self, key, update)
  local function left()
    return { timeout = math.max(0, update.deadline - core.now()), fence = update.fence }
  end
  local texts, problem = encode(self, { key }, 1)
  if not texts then
    return nil, problem
  end
  repeat
    local found, err = fetch(self, "update", texts, left())
    local present
    if found and found[1] then
      present, err = decode(self, found[1])
    end
    if err then
      return nil, err
    end
    local wish, value = updates.decide(update, present)
    if wish == "keep" and type(present) == "table" then
      updates.check_unchanged(update, self.coded, present, (decode(self, found[1])))
    end
    if wish == "fail" then
      return nil, value
    elseif wish == "keep" then
      return false
    elseif wish == "remove" and not found[1] then
      return true, nil
    end
    local ok, result = swap(self, key, found[1], value, left())
    if ok ~= false then
      return ok, result
    end
  until core.now() >= update.deadline
  return object.fail(self, "contended", "others changed it each time before the deadline")
end

---Replace a value by what `f` makes of it, atomically: true and the new value.
function RemoteMap:update(key, f, opts)
  local outage = object.check_key(self, "update", key)
  if outage then
    return nil, outage
  end
  return updates.run(self, key, f, options.check("remote_map:update", opts, object.WRITE_RULES), update_in_store)
end

---Remove all entries. This also resets a map whose store has lost data.
function RemoteMap:clear(opts)
  return ask(self, "clear", "clear", {}, options.check("remote_map:clear", opts, object.WRITE_RULES))
end

---After `store_lost` or `foreign`: go on with the entries that the store has.
function RemoteMap:resume(opts)
  opts = options.check("remote_map:resume", opts, object.WRITE_RULES)
  local ok, err
  for _ = 1, 2 do -- the first round may be the operation that discovers the loss
    ok, err = ask(self, "resume", "set", {}, opts, function() -- a write of no entries, which members of every release can run
      return ask(self, "resume", "sync", {}, { timeout = opts.timeout })
    end)
    if ok then
      return true
    elseif err.code ~= "store_lost" then
      break
    end
  end
  return nil, err
end

-- Write many keys, in as many steps as their size requires: true and the previous values by key. An insert gives true, or false and the
-- present values. `list` has the entries of `keys`, in their order.
local function write_all(self, verb, keys, list, opts)
  local method, width = verb .. "_all", messages.WRITES[verb]
  opts = options.check("remote_map:" .. method, opts, object.WRITE_RULES)
  local texts, problem = encode(self, list, width)
  if not texts then
    return nil, problem
  end
  local all_done, all_found = {}, {}
  local function go_on()
    local from, bytes, step = #all_done * width + 1, 0, {}
    while from + #step <= #texts and (#step == 0 or bytes < self.batch_bytes) do
      for i = from + #step, from + #step + width - 1 do
        bytes = bytes + #texts[i]
        step[#step + 1] = texts[i]
      end
    end
    if #step == 0 and verb == "insert" and not lists.find(all_done, false) then
      return true
    elseif #step == 0 then
      return verb ~= "insert", (asking.by_key(self, keys, all_found))
    end
    local results = table.pack(ask(self, method, verb, step, opts, function(done, found)
      table.move(done, 1, #done, #all_done + 1, all_done)
      table.move(found, 1, #found, #all_found + 1, all_found)
      return go_on()
    end))
    local err = results[1] == nil and results[2]
    if err and #all_done > 0 and not err.done then
      err.done = #all_done
      err.message = ("%s (%d of %d were done before, and stay)"):format(err.message, #all_done, #keys)
    end
    return table.unpack(results, 1, results.n)
  end
  return go_on()
end

-- Write the entries of a table, in an order that is the same each time.
local function write_entries(self, verb, given, opts)
  local keys, list = tables.keys(given), {}
  for i = 1, #keys do
    local key = keys[i]
    if type(key) == "table" then
      local outage = object.check_key(self, verb .. "_all", key)
      if outage then
        return nil, outage
      end
    end
    list[2 * i - 1], list[2 * i] = key, given[key]
  end
  return write_all(self, verb, keys, list, opts)
end

---Set all entries of a table: true and the previous values by key.
function RemoteMap:set_all(given, opts)
  object.check_table(self, "set_all", given)
  return write_entries(self, "set", given, opts)
end

---Add the entries whose keys do not exist: true, or false and the present values by key.
function RemoteMap:insert_all(given, opts)
  object.check_table(self, "insert_all", given)
  return write_entries(self, "insert", given, opts)
end

---Remove several keys: true and the previous values by key.
function RemoteMap:remove_all(keys, opts)
  local outage = object.check_keys(self, "remove_all", keys)
  if outage then
    return nil, outage
  end
  return write_all(self, "remove", keys, keys, opts)
end

return RemoteMap
