--- The operations that take an object of whatever kind has the name. For maps and new jobs they run the operations that HTTP offers.
-- Only the verbs use them. A name without an object has no kind, so they give `not_found` where a map is empty and a counter 0.
-- @module holt.api.operations.objects
local calls = require("holt.api.call")
local core = require("holt.core")
local errors = require("holt.errors")
local jobs = require("holt.api.operations.jobs")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local lists = require("holt.util.lists")
local maps = require("holt.api.operations.maps")
local must = require("holt.util.must")
local schema = require("holt.api.schema")
local tables = require("holt.util.tables")

local fail = calls.fail
local KEYED, QUEUE = { "map", "record" }, { "queue" }

local SLICE = 250 -- entries of a long list that are encoded in one turn of the loop

local NAME, ANY = schema.text("The name of the object.", 255), {}
local FOUND = schema.object({ found = schema.boolean(""), value = ANY }, "found")

---@param value any
---@return table answer
local function found(value)
  return { found = value ~= nil, value = value }
end

---The JSON of some items of a list, without brackets. It has the limit of depth that the control socket has for an answer.
---@param slice any[]
---@return string
local function text_of(slice)
  local nested = { { slice } }
  return (json.encode(jsonable.value(nested)) or must(json.encode(jsonable.shallow(nested)))):sub(4, -4)
end

---The answer with the keys, or the entries, of a loop. A long list is encoded in slices, between which other tasks run.
---@param has_values boolean
---@param ... any An iterator.
---@return table answer
local function collect(has_values, ...)
  local slice, texts = {}, {}
  for key, value in ... do
    if #slice == SLICE then
      texts[#texts + 1], slice = text_of(slice), {}
      core.sleep(0)
    end
    slice[#slice + 1] = has_values and { key, value } or key
  end
  if not texts[1] then
    return has_values and found(slice) or slice
  end
  texts[#texts + 1] = text_of(slice)
  return jsonable.encoded((has_values and '{"found":true,"value":[%s]}' or "[%s]"):format(table.concat(texts, ",")))
end

---The handle whose offline copy can answer a local read of this key, or of all keys.
---@param call holt.api.Call
---@param request table
---@param key? any
---@return holt.Map|nil
local function offline_handle(call, request, key)
  if request.stale and not call:is_at_member() then
    return require("holt.objects.offline").with_copy_of(call.node, request.name, key)
  end
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function get(call, request)
  local copied = offline_handle(call, request, request.key)
  if copied and request.key ~= nil then
    return found((must(copied:get(request.key, call:reading(request)))))
  elseif copied then
    return collect(true, copied:pairs(call:reading(request) --[[@as holt.RangeOptions]]))
  end
  local handle, reading = call:find(request, { kinds = { "map", "record", "queue", "counter" } }), call:reading(request)
  if handle.kind == "queue" then
    return found((must(handle:peek(reading))))
  elseif handle.kind == "counter" and request.key ~= nil then
    fail("invalid", "counter '%s' has no keys; leave the key out", handle.name)
  elseif handle.kind == "counter" then
    return found((must(handle:get(reading))))
  elseif handle.kind == "map" and request.key == nil then
    return collect(true, handle:pairs(reading --[[@as holt.RangeOptions]]))
  elseif request.key == nil then
    return found(must(handle:export(reading)).entries)
  elseif handle.kind == "record" then
    return found((must(handle:get(request.key, reading))))
  end
  local ok, entry = pcall(maps.map_get.run, call, request)
  return found((ok or errors.has_code(entry, "not_found") or error(entry, 0)) and entry.value)
end

---The answer has the old value, also if the handle is that of a script with `with_old = false`.
---@param call holt.api.Call
---@param handle table
---@return table
local function overwrite_options(call, handle)
  return { timeout = call.timeout, with_old = handle.omits_old or nil }
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function set(call, request)
  local ok, handle = pcall(call.find, call, request, { kinds = KEYED, default = "map" })
  if not ok and handle.code == "wrong_kind" and pcall(call.find, call, request, { kinds = { "counter" } }) then
    fail("wrong_kind", "'%s' is a counter, not a map or a record; set it with: holt set %s NUMBER", request.name, request.name)
  elseif not ok then
    error(handle, 0)
  elseif handle.kind == "map" then
    return found(maps.map_set.run(call, { name = request.name, key = request.key, value = request.value }).old)
  end
  local _, old = must(handle:set(request.key, request.value, overwrite_options(call, handle)))
  return found(old)
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function remove(call, request)
  local handle = call:find(request, { kinds = KEYED })
  if handle.kind == "map" then
    local answer = maps.map_remove.run(call, { name = request.name, key = request.key })
    return { found = answer.is_done, value = answer.old }
  end
  local is_done, old = must(handle:remove(request.key, overwrite_options(call, handle)))
  call.has_changed_nothing = not is_done
  return { found = is_done, value = old }
end

---@param call holt.api.Call
---@param request table
---@return any[]
local function keys(call, request)
  if request.name then
    local handle = offline_handle(call, request) or call:find(request, { kinds = { "map", "record", "emitter" } })
    if handle.kind == "emitter" then
      return handle.subscriptions:events(call:reading(request))
    end
    return collect(false, handle:pairs(call:reading(request) --[[@as holt.RangeOptions]]))
  elseif not request.stale then
    must(call:cluster():barrier(call.timeout))
  end
  local all = must(call:cluster():objects({ timeout = call.timeout }))
  return lists.filter(all, function(about) return call:may("listed", about.name) end)
end

---@param call holt.api.Call
---@param request table
---@return any[]
local function key_range(call, request)
  local map = offline_handle(call, request, request.prefix) or call:find(request, { kinds = { "map" } })
  local range = { prefix = request.prefix, after = request.after, limit = request.limit or math.maxinteger }
  local is_valid, iterator, state, first = pcall(map.keys, map, tables.merged(call:reading(request), range))
  if not is_valid then
    error(errors.is(iterator) and iterator or errors.new("invalid", (tostring(iterator):gsub("^.-map:keys: ", ""))), 0)
  end
  return collect(false, iterator, state, first)
end

---Pop an item. If the caller leaves before it has the item, the queue keeps it.
---@param queue holt.Queue
---@param opts table As for `queue:pop`.
---@param call holt.api.Call
---@return any item
local function pop(queue, opts, call)
  local is_gone = call.caller.is_gone
  local _, item, err = call:while_caller_waits(function() return queue:pop(opts) end)
  if item ~= nil and is_gone and is_gone() then
    local bytes = must(core.object_encode(queue[1], item))
    require("holt.jobs.returns").expect_item(queue, function() return true, bytes end)
    return nil
  end
  return (must(item, err))
end

---@type table<string, table>
return {
  object_get = {
    method = "get", verb = "get OBJECT [KEY]", rights = { name = "read" }, errors = { "not_found" },
    audit = "never",
    summary = "The value of a key or field, the first item of a queue, or the number of a counter; without a key all entries. Gives "
      .. "`found` and `value`.",
    request = schema.object({ name = NAME, key = ANY, stale = schema.STALE }, "name"), answer = FOUND, run = get,
  },
  object_set = {
    method = "set", verb = "set OBJECT [KEY] VALUE", rights = { name = "write" },
    audit = "manual",
    summary = "Set the value of a key or field. Gives `found` and the `value` before.",
    request = schema.object({ name = NAME, key = ANY, value = ANY }, "name", "key", "value"), answer = FOUND, run = set,
  },
  object_remove = {
    method = "remove", verb = "remove OBJECT KEY", rights = { name = "write" }, errors = { "not_found" },
    audit = "manual",
    summary = "Remove a key or field. Gives `found` and the `value` before.",
    request = schema.object({ name = NAME, key = ANY }, "name", "key"), answer = FOUND, run = remove,
  },
  object_push = {
    method = "push", verb = "push QUEUE ITEM...", rights = { name = "write" },
    is_for_producers = true,
    audit = "manual",
    summary = "Append items to a queue.",
    request = schema.object({ name = NAME, values = schema.list("", ANY) }, "name"), answer = ANY,
    run = function(call, request)
      local list = {}
      for i, value in ipairs(request.values or {}) do
        list[i] = { body = value }
      end
      return jobs.job_put.run(call, { name = request.name, jobs = list }) ~= nil
    end,
  },
  object_pop = {
    method = "pop", verb = "pop QUEUE", rights = { name = "write" }, errors = { "not_found" },
    audit = "manual",
    summary = "Take the first item of a queue. Gives `found` and `value`. Waits up to `wait` seconds for an item.",
    request = schema.object({ name = NAME, wait = schema.seconds("Wait for an item (0).", 0) }, "name"), answer = FOUND,
    run = function(call, request)
      local queue = call:find(request, { kinds = QUEUE, default = (request.wait or 0) > 0 and "queue" or nil })
      local item = pop(queue, { wait = request.wait, timeout = call.timeout }, call)
      call.has_changed_nothing = item == nil
      return found(item)
    end,
  },
  object_keys = {
    method = "keys", verb = "keys [OBJECT]", rights = { name = "read", listed = "read" }, errors = { "not_found" },
    audit = "never",
    summary = "The keys of a map or record, or the events of an emitter; without a name all objects.",
    request = schema.object({ name = NAME, stale = schema.STALE }), answer = ANY, run = keys,
  },
  object_key_range = {
    method = "key_range", rights = { name = "read" }, errors = { "not_found" },
    audit = "never",
    summary = "The keys of a map that begin with `prefix` and follow the key `after`, in ascending order; at most `limit`.",
    request = schema.object({ name = NAME, prefix = schema.bytes(""), after = ANY, limit = schema.integer("", 0), stale = schema.STALE },
      "name"),
    answer = ANY, run = key_range,
  },
  object_destroy = {
    method = "destroy", verb = "destroy OBJECT", rights = { name = "write" }, errors = { "not_found", "locked" },
    audit = "always",
    summary = "Remove an object of any kind. A lock exists only while it is held, and needs `is_forced`. A remote map that the leader "
      .. "serves clears its store first, unless `is_forced`.",
    request = schema.object({ name = NAME, is_forced = schema.boolean("") }, "name"), answer = ANY,
    run = function(call, request)
      return (must(call:cluster():destroy(calls.name_of(request), { force = request.is_forced, timeout = call.timeout })))
    end,
  },
}
