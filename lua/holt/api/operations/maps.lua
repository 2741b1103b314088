--- The operations on maps. The revision of an entry is its ETag.
-- @module holt.api.operations.maps
local calls = require("holt.api.call")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local once = require("holt.api.once")
local schema = require("holt.api.schema")
local tables = require("holt.util.tables")
local txn_entries = require("holt.objects.txn.entries")

local fail = calls.fail
local PAGE_BYTES = 1 << 20 -- of the entries in one list; the entry that passes it is the last
local QUIET = 5 -- seconds without a change, after which a watch reports its progress and checks its member

local NAME, KEY = schema.text("The name of the map.", 255), schema.text("The key.", 4096)
local VALUE = { description = "Any JSON value but null." }
local REVISION = schema.integer("The revision of the entry: the index of its last write in the cluster's log.")
local PREFIX = schema.bytes("Only keys that begin with it.")
local IF_MATCH = schema.text("Only if the entry has this ETag, which may be weak.", 64)
local CHANGE = schema.object({ type = schema.text("insert, update, remove, expire or clear."), key = {}, value = VALUE,
  revision = REVISION }, "type", "revision")

---A proxy that compresses an answer makes its ETag weak. The revision still names one value.
---@param tag string
---@return integer
local function revision_of(tag)
  return math.tointeger(tonumber(tag:gsub("^W/", ""):match('^"?(%d+)"?$') or ""))
    or fail("invalid", 'If-Match takes one ETag of this API, such as "17"')
end

---@param call holt.api.Call
---@param request table
---@return table|nil lease For the option of that name.
local function lease_of(call, request)
  if not request.lease and not request.lock then
    return nil
  elseif not request.lease or not request.lock then
    fail("invalid", "a leased entry needs both 'lock', the name of the lock, and 'lease', which acquiring it has returned")
  elseif request.ttl then
    fail("invalid", "an entry has either 'ttl' or 'lease'; pass only one of them")
  end
  return (must(require("holt.objects.lock").find_detached(call:cluster(), request.lock, request.lease, call.timeout)))
end

---A write that has a condition or a record.
---@param call holt.api.Call
---@param map any
---@param request table
---@return table answer
local function write_in_txn(call, map, request)
  local key, is_set, revision = request.key, request.value ~= nil, request.if_match and revision_of(request.if_match)
  if request.if_none_match and request.if_none_match ~= "*" then
    fail("invalid", "If-None-Match takes only *")
  end
  local lease = lease_of(call, request)
  local answer = is_set and { revision = 0 } or { was_absent = false }
  local committed, err = once.commit(call, map, answer, function(t)
    if revision then
      t:expect(map, key, revision)
    end
    if request.if_none_match then
      t:expect(map, key, false)
    end
    if is_set then
      t:set(map, key, request.value, { ttl = request.ttl, lease = lease })
    else
      txn_entries.discard(t --[[@as any]], map, key, function(is_done) call.has_changed_nothing = not is_done end)
    end
    if request.fence then -- It comes after the write, because `was_absent` tells of the first operation.
      t:fence(map, request.fence)
    end
    if not is_set then
      return "was_absent"
    end
  end)
  if err and err.code == "contended" and (revision or request.if_none_match) then
    local entry, unread = map:entry(key, object.OWN_READ)
    local state = entry and "has the revision " .. entry.revision or unread and "does not meet the condition" or "has no entry"
    fail(revision and "contended" or "exists", "map '%s': the key %q %s", map.name, key, state)
  elseif err and err.code == "fenced" then
    fail("fenced", "map '%s': %s", map.name, (err.message:gsub("^node:txn: ", "")))
  end
  return { revision = must(committed, err).revision, was_absent = call.has_changed_nothing }
end

---Write or remove an entry. A plain write also tells the shell what was there.
---@param call holt.api.Call
---@param request table
---@return { revision?: integer, is_done?: boolean, was_absent?: boolean, old?: any }
local function write(call, request)
  local map = call:open("map", request)
  if call.caller.key or request.if_match or request.if_none_match then
    return write_in_txn(call, map, request)
  end
  local opts = { ttl = request.ttl, lease = lease_of(call, request), fence = request.fence, timeout = call.timeout, with_revision = true }
  opts.with_old = true -- The handle may be that of a script, with another default.
  if request.value == nil then
    local is_done, old = must(map:remove(request.key, opts))
    call.has_changed_nothing = not is_done
    return { is_done = is_done, was_absent = not is_done, old = old }
  end
  local _, old, revision = must(map:set(request.key, request.value, opts))
  return { revision = revision, old = old }
end

-- A map orders its integer keys first, then its texts, then all other keys. So it has only texts if its first key is one, and no key
-- follows the texts.
local BEHIND_TEXTS = "\x80" -- The MessagePack encoding of each key behind the texts begins with this byte or a higher one.
local ENDS = { { limit = 1 }, { limit = 1, after = BEHIND_TEXTS } }

---Refuse a list that would pass for the whole map, although it leaves keys out.
---@param map any
local function check_only_texts(map)
  for _, range in ipairs(ENDS) do
    local page, err = map.internal.page(map, range)
    if not page and err.code ~= "codec" then -- A list with `after` must get past an entry that cannot be read.
      error(err, 0)
    end
    local entry = page and page.entries[1]
    if entry and type(entry.key) ~= "string" then
      fail("invalid", "map '%s' has a key that is a %s, and the API lists only keys that are texts; to list those, add ?prefix= (empty)",
        map.name, type(entry.key))
    end
  end
end

---Refuse a watch that cannot begin, while the status can still say so.
---@param call holt.api.Call
---@param request table
---@return table answer
local function check_watch(call, request)
  local map, since = call:open("map", request), request.last_event_id or request.since
  local present = must(map:page({ limit = 0, linearizable = true })).revision
  if since and since > present then
    fail("compacted", "map '%s': the revision %d is not from this cluster; list the map again", map.name, since)
  elseif since then
    local watch <close> = map:watch({ prefix = request.prefix, since = since, timeout = 0 })
    watch() -- raises `compacted`
  end
  request.since = since or present
  return {}
end

---@param call holt.api.Call
---@param request table
---@param stream holt.EventStream
local function feed(call, request, stream)
  local map, told = call:open("map", request), request.since
  local watch <close> = map:watch({ prefix = request.prefix, since = told, timeout = QUIET })
  local is_open = stream:send({}, { event = "ready", id = told })
  while is_open and not (map.closed or watch.is_over) do
    local change = watch()
    if change then
      is_open = stream:send(schema.render(change, CHANGE), { id = watch.revision })
    else
      is_open = watch.revision == told or stream:send(nil, { id = watch.revision })
      call:check_health(request)
      must(call.node:ready(QUIET)) -- it outlasts an election
    end
    told = watch.revision
  end
end

---@type table<string, table>
return {
  map_get = {
    route = "GET /v1/maps/{name}/entries/{key}", query_route = "GET /v1/maps/{name}/entry?{key}", has_etag = true,
    rights = { name = "read" }, errors = { "not_found" },
    audit = "never",
    summary = "Read an entry.",
    request = schema.object({ name = NAME, key = KEY, stale = schema.STALE }, "name", "key"),
    answer = schema.object({ value = VALUE, revision = REVISION }, "value", "revision"),
    run = function(call, request)
      return must(call:open("map", request):entry(request.key, call:reading(request)))
        or fail("not_found", "map '%s' has no key %q", request.name, tostring(request.key))
    end,
  },
  map_set = {
    route = "PUT /v1/maps/{name}/entries/{key}", query_route = "PUT /v1/maps/{name}/entry?{key}", is_atomic = true, has_etag = true,
    rights = { name = "write" }, errors = { "contended", "exists", "fenced" }, statuses = { contended = 412, exists = 412 },
    audit = "manual",
    summary = "Write an entry.",
    request = schema.object({ name = NAME, key = KEY, value = VALUE, fence = schema.FENCE, if_match = IF_MATCH,
      if_none_match = schema.text("*: only if there is no such entry.", 64),
      ttl = schema.seconds("Seconds after which the entry expires; 0: never. Default: as the script has opened the map.", 0),
      lock = schema.text("The name of a lock that the caller holds. The entry expires when that hold ends.", 250),
      lease = schema.text("With `lock`: the lease that acquiring it has returned.", 64),
    }, "name", "key", "value"),
    answer = schema.object({ revision = schema.integer("The revision of this write. It can be absent until all members are updated.") }),
    run = write,
  },
  map_remove = {
    route = "DELETE /v1/maps/{name}/entries/{key}", query_route = "DELETE /v1/maps/{name}/entry?{key}", is_atomic = true,
    rights = { name = "write" }, errors = { "contended", "fenced" }, statuses = { contended = 412 },
    audit = "manual",
    summary = "Remove an entry, if there is one.",
    request = schema.object({ name = NAME, key = KEY, fence = schema.FENCE, if_match = IF_MATCH }, "name", "key"),
    answer = schema.object({ was_absent = schema.boolean("The map had no such entry.") }),
    run = write,
  },
  map_list = {
    route = "GET /v1/maps/{name}/entries", rights = { name = "read" },
    audit = "never",
    summary = "List the entries whose keys are texts, in ascending order. Each answer is a snapshot. "
      .. "If the map has other keys too, `prefix` is required, and may be empty.",
    request = schema.object({ name = NAME, prefix = PREFIX, after = schema.bytes("Begin after this key."), stale = schema.STALE,
      limit = schema.integer("At most this many. Default 100.", 1, 1000) }, "name"),
    answer = schema.object({
      entries = schema.list("", schema.object({ key = schema.bytes("The key."), value = VALUE, revision = REVISION },
        "key", "value", "revision")),
      has_more = schema.boolean("Ask again, with the last key as `after`."),
      revision = schema.integer("The revision of the snapshot. To miss no change, watch with the first page's revision as `since`."),
    }, "entries", "has_more", "revision"),
    run = function(call, request)
      local range = { prefix = request.prefix or "", after = request.after, limit = request.limit or 100, max_bytes = PAGE_BYTES }
      local map = call:open("map", request)
      local page = must(map:page(tables.merged(call:reading(request), range)))
      if not request.prefix then
        check_only_texts(map)
      end
      return page
    end,
  },
  map_watch = {
    route = "GET /v1/maps/{name}/changes", rights = { name = "read" }, errors = { "compacted", "limit" },
    audit = "never",
    summary = "Follow the changes of a map, as server-sent events. After a break, `Last-Event-ID` resumes at any member.",
    request = schema.object({ name = NAME, prefix = PREFIX, since = schema.integer("The changes after this revision. Default: now.", 0),
      last_event_id = schema.integer("The id of the last event that the client got. It wins over `since`.", 0) }, "name"),
    answer = CHANGE,
    run = check_watch,
    feed = feed,
  },
}
