--- The operations on maps. The revision of an entry is its ETag.
-- @module holt.api.operations.maps
local calls = require("holt.api.call")
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local object = require("holt.collections.object")
local once = require("holt.api.once")
local schema = require("holt.api.schema")

local fail, must = calls.fail, calls.must
local OP, IF = object.ops("map"), object.IF
local WRITTEN = 1 -- enum holt_touch
local PAGE_BYTES = 1 << 20 -- of the values in one list; the entry that passes it is the last

local NAME, KEY = schema.text("The name of the map.", 255), schema.text("The key.", 4096)
local VALUE = { description = "Any JSON value but null." }
local REVISION = schema.integer("The revision of the entry: the place of its last write in the cluster's log.")
local PREFIX = schema.text("Only keys that begin with it.")
local STALE = { type = "boolean", description = "Read what this member has, without asking the others. It works without a quorum." }
local IF_MATCH = schema.text("Only if the entry has this ETag.", 64)
local FENCE = schema.integer("The fence of a lock or a job: the write is refused after one of a later holder.", 1)

---@param call holt.api.Call
---@param request table
---@return any map
local function open_to_read(call, request)
  local map = call:open("map", request.name)
  must(map:size({ linearizable = not request.stale, timeout = call.timeout }))
  return map
end

---@param map any
---@return integer
local function present(map)
  return (select(2, must(core.object_past(map[1]))))
end

---The revision of the last write since `since` that gave the key these bytes. Later writes may have been applied already.
---@param map any
---@param since integer
---@param request table
---@param key string
---@param value string
---@return integer|nil
local function revision_of(map, since, request, key, value)
  local revision
  repeat
    local from = since
    local list, upto = core.object_past(map[1], from, request.key)
    for i = 1, list and #list or 0, 5 do
      revision = list and list[i + 1] == key and list[i + 3] == value and list[i + 4] or revision
    end
    since = list and upto --[[@as integer]] or from
  until since == from
  return revision
end

---Write or remove an entry, under the conditions of the request. The shell gets the value before in place of the revision.
---@param call holt.api.Call
---@param request table
---@return table answer
local function write(call, request)
  local map, is_set = call:open("map", request.name), request.value ~= nil
  local key, value = must(core.object_encode(map[1], request.key, true)), is_set and must(core.object_encode(map[1], request.value))
  local conditions, ops = object.fenced(map, request.fence)
  local function add(list, ...)
    table.move({ 1, ... }, 1, 5, #list + 1, list)
  end
  if request.if_match then
    local revision = math.tointeger(tonumber(request.if_match:match('^"?(%d+)"?$') or ""))
    add(conditions, IF.revision, key, false, revision or fail("invalid", 'If-Match takes one ETag of this API, such as "17"'))
  end
  if request.if_none_match then
    add(conditions, IF.absent, key, false, request.if_none_match == "*" and 0 or fail("invalid", "If-None-Match takes only *"))
  end
  add(ops, is_set and OP.set or OP.remove, key, value, false)
  local ttl = is_set and (request.ttl or map.ttl)
  if ttl and ttl > 0 then
    add(ops, OP.touch, key, false, { math.ceil(ttl * 1000), WRITTEN })
  end
  local since = call.is_shell and 0 or present(map)
  local done, result = once.commit(call, map, conditions, ops, { revision = is_set and 0 or nil })
  if done and call.is_shell then
    return result[1] and { found = true, value = object.decode(map[1], result[1]) } or { found = false }
  elseif done then
    return { revision = is_set and revision_of(map, since, request, key, value) or nil }
  elseif request.fence and result == 1 then
    fail("fenced", "map '%s': " .. object.FENCED, map.name, request.fence)
  end
  local revision, unread = core.object_item(map[1], request.key)
  local state = revision and "has the revision " .. revision or unread and "does not meet the condition" or "has no entry"
  local text = ("map '%s': the key %q %s"):format(map.name, request.key, state)
  error(errors.new(request.if_match and "contended" or "exists", text, { http_status = 412 }), 0)
end

---@type holt.api.Operation[]
return {
  {
    name = "map_get", route = "GET /v1/maps/{name}/entries/{key}", right = "read", has_etag = true,
    summary = "Read an entry.",
    request = schema.object({ name = NAME, key = KEY, stale = STALE }, "name", "key"),
    answer = schema.object({ value = VALUE, revision = REVISION }, "value", "revision"),
    run = function(call, request)
      local revision, value = must(core.object_item(open_to_read(call, request)[1], request.key))
      if not revision then
        fail("not_found", "map '%s' has no key %q", request.name, tostring(request.key))
      end
      return { value = jsonable.value(value), revision = revision }
    end,
  },
  {
    name = "map_set", route = "PUT /v1/maps/{name}/entries/{key}", right = "write", is_atomic = true, has_etag = true,
    summary = "Write an entry.",
    request = schema.object({ name = NAME, key = KEY, value = VALUE, fence = FENCE, if_match = IF_MATCH,
      if_none_match = schema.text("*: only if there is no such entry.", 64),
      ttl = schema.seconds("Seconds after which the entry expires; 0: never. Default: as the script has opened the map.", 0),
    }, "name", "key", "value"),
    answer = schema.object({ revision = schema.integer("The new revision. It is left out if this member has caught up by a snapshot.") }),
    run = write,
  },
  {
    name = "map_remove", route = "DELETE /v1/maps/{name}/entries/{key}", right = "write", is_atomic = true,
    summary = "Remove an entry, if there is one.",
    request = schema.object({ name = NAME, key = KEY, fence = FENCE, if_match = IF_MATCH }, "name", "key"),
    answer = schema.object({}),
    run = write,
  },
  {
    name = "map_list", route = "GET /v1/maps/{name}/entries", right = "read",
    summary = "List the entries whose keys are texts, in ascending order. One answer shows one moment.",
    request = schema.object({ name = NAME, prefix = PREFIX, after = schema.text("Begin behind this key."), stale = STALE,
      limit = schema.integer("At most so many. Default 100.", 1, 1000) }, "name"),
    answer = schema.object({
      entries = schema.list("", schema.object({ key = KEY, value = VALUE, revision = REVISION }, "key", "value", "revision")),
      has_more = { type = "boolean", description = "Ask again, with the last key as `after`." },
      revision = schema.integer("Of that moment. Watch `since` the first page's to miss no change."),
    }, "entries", "has_more", "revision"),
    run = function(call, request)
      local map, limit, bytes = open_to_read(call, request), request.limit or 100, 0
      local answer = { entries = json.array({}), has_more = false, revision = present(map) }
      for key in map:keys({ prefix = request.prefix or "", after = request.after, limit = limit + 1 }) do
        answer.has_more = #answer.entries == limit or bytes > PAGE_BYTES
        if answer.has_more then
          break
        end
        local revision, value = must(core.object_item(map[1], key))
        local entry = jsonable.value({ key = key, value = value, revision = revision })
        answer.entries[#answer.entries + 1], bytes = entry, bytes + #must(json.encode(entry))
      end
      return answer
    end,
  },
  {
    name = "map_watch", route = "GET /v1/maps/{name}/changes", right = "read",
    summary = "Follow the changes of a map, as server-sent events. After a break, `Last-Event-ID` resumes at any member.",
    request = schema.object({ name = NAME, prefix = PREFIX, since = schema.integer("The changes after this revision. Default: now.", 0),
      last_event_id = schema.integer("The id of the last event that the client got. It wins over `since`.", 0) }, "name"),
    answer = schema.object({ type = schema.text("insert, update, remove, expire or clear."), key = {}, value = VALUE, revision = REVISION },
      "type", "revision"),
    run = function(call, request)
      local since = request.last_event_id or request.since
      local map = open_to_read(call, request)
      local list, oldest = must(core.object_past(map[1], since))
      if list == false then
        fail("compacted", "map '%s': the changes after revision %d are not kept; list it again. The oldest to begin from is %d", map.name,
          since, oldest)
      elseif since and since > present(map) then
        fail("compacted", "map '%s': the revision %d is not of this cluster; list it again", map.name, since)
      end
      request.since = since or present(map)
      return {}
    end,
    feed = function(call, request, stream)
      local watch <close> = call:open("map", request.name):watch({ prefix = request.prefix, since = request.since })
      stream:send({}, { event = "ready", id = request.since })
      for change in watch do
        local told = { type = change.type, key = change.key, value = change.value, revision = change.revision }
        if not stream:send(jsonable.value(told), { id = watch.revision }) then
          return
        end
      end
    end,
  },
}
