--- The rows of spec/objects/kept_spec.lua: each kind of object in each state. This file runs inside the nodes.
-- A row has `fill(node, name, codec)`, and `check(node, name, codec, way)`, which compares with what `fill` put in. `way` is
-- { is_export = true } if only the content moves, and { is_new_cluster = true } if the members are others.
local core = require("holt.core")
local holt = require("holt")

local M = {}

local LONG = 5000 -- seconds that do not pass during a spec
local AT = 4102444800.25 -- in the year 2100
local BYTES = "\0\255\n\"\\ä"

local function is_same(a, b)
  if type(a) ~= "table" or type(b) ~= "table" or a == holt.null or b == holt.null then
    return math.type(a) == math.type(b) and (a == b or (a ~= a and b ~= b)) and (a ~= 0 or 1 / a == 1 / b)
  end
  for key in pairs(b) do
    if a[key] == nil then
      return false
    end
  end
  for key, value in pairs(a) do
    if not is_same(value, b[key]) then
      return false
    end
  end
  return true
end

local function same(wanted, found)
  if not is_same(wanted, found) then
    error(("wanted %s, found %s"):format(holt.json.encode(wanted) or wanted, holt.json.encode(found) or found), 2)
  end
end

local function is_nearly_long(seconds)
  return seconds > LONG - 100 and seconds <= LONG + 0.001
end

local function all_bytes()
  local list = {}
  for byte = 0, 255 do
    list[#list + 1] = string.char(byte)
  end
  return table.concat(list)
end

local function nested(depth)
  return depth == 0 and "core" or { nested(depth - 1) }
end

-- Each codec with values that are hard for it, at least four.
local function codecs()
  local message = assert(holt.schema('syntax = "proto3"; message M { bytes b = 1; int64 n = 2; }')):message("M")
  return {
    msgpack = { values = { "text", BYTES, 0, false, 9.0, -0.0, 0.1, 1e300, math.huge, 0 / 0, math.mininteger, "", holt.null, {}, nested(30),
      { [5] = "x", a = 1 }, { 1, 2.5, { b = BYTES } }, { object = "x", item = 1 } } },
    json = { option = "json", values = { "tëxt\0", 0, false, 0.1, math.maxinteger, { a = { 1, 2 }, b = { c = "d" } } } },
    raw = { option = "raw", values = { "text", "", all_bytes(), "0" } },
    own = { option = { encode = string.reverse, decode = string.reverse }, values = { "text", "", all_bytes(), "0" } },
    schema = { option = message, values = { { b = BYTES, n = 1 }, { b = "", n = 0 }, { b = "x", n = -1 }, { b = "y", n = 1 << 62 } } },
  }
end

local function map(node, name, codec)
  return node:map(name, { value_codec = codec.option })
end

local function record(node, name, codec)
  return node:record(name, { codecs = { special = codec.option } })
end

local function queue(node, name, codec)
  return node:queue(name, { codec = codec.option, attempts = 2, visibility = LONG })
end

local function dead(node, name, codec)
  return node:queue(name .. ".dead", { codec = codec.option })
end

-- The jobs of a queue in all states, without their bodies.
local function stored(handle)
  local view <close> = assert(core.queue_view(handle.node, handle.name))
  return view:jobs(1 << 20)
end

-- Reserve and acknowledge all ready jobs: these fields of each.
local function drain(handle, ...)
  local list = {}
  for job in function() return (handle:reserve()) end do
    local fields = {}
    for _, name in ipairs({ ... }) do
      fields[name] = job[name]
    end
    list[#list + 1] = fields
    assert(job:ack())
  end
  return list
end

local function promote(handle, number)
  local promoted = core.object_kinds().queue.ops.promote
  assert(core.command(handle.node, 5, false, { handle[1] }, {}, { 1, promoted, false, false, { number, "" } }))
end

local held = {} -- leases and locks stay until the node is killed

local function row(kind, state, open, fill, check)
  M[#M + 1] = { kind = kind, state = state, open = open, fill = fill, check = check }
end

--- Maps, records, counters -------------------------------------------------------------------------------------------

row("map", "with entries", map, function(handle, values)
  for i, value in ipairs(values) do
    assert(handle:set(i, value))
  end
  assert(handle:set(BYTES, values[1]) and handle:set(1.5, values[2]) and handle:set(false, values[3]))
end, function(handle, values)
  same(#values + 3, handle:size())
  for i, value in ipairs(values) do
    same(value, handle:get(i))
  end
  same({ values[1], values[2], values[3] }, { handle:get(BYTES), handle:get(1.5), (handle:get(false)) })
end)

row("map", "with entries that expire", map, function(handle, values)
  assert(handle:set("short", values[1], { ttl = LONG }) and handle:set("lasting", values[2]))
end, function(handle, values)
  same({ short = values[1], lasting = values[2] }, handle:get_all({ "short", "lasting" }))
  assert(is_nearly_long(handle:ttl_of("short")))
  same(nil, (handle:ttl_of("lasting")))
end)

for _, kind in ipairs({ "map", "record" }) do
  -- A handle that names no initial values, and the same object with them.
  local function open(node, name)
    return node[kind](node, name)
  end
  local function with_initial(handle, initial)
    handle:close()
    local again = handle.node[kind](handle.node, handle.name, { initial = initial })
    assert(again:ready(5))
    return again
  end
  row(kind, "with initial keys that were changed and removed", open, function(handle)
    handle = with_initial(handle, { changed = 1, removed = 2, later = 3 })
    assert(handle:set("changed", 10) and handle:remove("removed"))
  end, function(handle)
    assert(handle:remove("later"))
    handle = with_initial(handle, { changed = 1, removed = 2, later = 3, new = 4 })
    same({ 10, nil, nil, 4 }, { handle:get("changed"), handle:get("removed"), handle:get("later"), (handle:get("new")) })
  end)
  M[#M].has_no_codec = true
end

row("map", "that is empty", map, function(handle)
  assert(handle:clear())
end, function(handle)
  same({ true, 0 }, { select(2, core.object_size(handle[1])) > 0, (handle:size()) })
end)

row("map", "that was destroyed", map, function(handle, values)
  assert(handle:set("a", values[1]) and handle:destroy())
end, function(handle, _, way)
  same(nil, (handle:get("a")))
  same(true, way.is_export or select(2, core.object_size(handle[1])) == 0)
end)

row("record", "with fields", record, function(handle, values)
  assert(handle:set("special", values[2]) and handle:set("plain", { 1, BYTES }))
end, function(handle, values)
  same({ special = values[2], plain = { 1, BYTES } }, handle:get_all())
end)

for _, number in ipairs({ 0, 5, math.mininteger }) do
  row("counter", "at " .. number, function(node, name)
    return node:counter(name)
  end, function(handle)
    assert(handle:set(number))
  end, function(handle)
    same(number, handle:get())
  end)
  M[#M].has_no_codec = true
end

--- Queues ------------------------------------------------------------------------------------------------------------

row("queue", "with items", queue, function(handle, values)
  assert(handle:push(values[1]) and handle:pop() ~= nil and handle:push(table.unpack(values)))
end, function(handle, values)
  local wanted = {}
  for i, value in ipairs(values) do
    wanted[i] = { body = value, id = tostring(i), attempts = 1 }
  end
  same(wanted, drain(handle, "body", "id", "attempts"))
end)

row("queue", "with priorities", queue, function(handle, values)
  for i, priority in ipairs({ -100, 0, 100, 5 }) do
    assert(handle:put(values[i], { priority = priority }))
  end
end, function(handle, values)
  assert(handle:put(values[1], { priority = 6 }))
  same({ { body = values[3] }, { body = values[1] }, { body = values[4] }, { body = values[2] }, { body = values[1] } },
    drain(handle, "body"))
end)

row("queue", "with a delayed job, and one for a time of day", queue, function(handle, values)
  assert(handle:put(values[1], { delay = LONG }) and handle:put(values[2], { at = AT }))
end, function(handle, values)
  local jobs = stored(handle)
  assert(is_nearly_long(jobs[1].delay_ms / 1000))
  same(AT, jobs[2].at_ms / 1000)
  same({}, drain(handle))
  promote(handle, 0)
  promote(handle, 1)
  same({ { body = values[1] }, { body = values[2] } }, drain(handle, "body"))
end)

row("queue", "with jobs that wait behind their key", queue, function(handle, values)
  for i, priority in ipairs({ 0, 9, 0 }) do
    assert(handle:put(values[i], { key = "\255ä", priority = priority, delay = i == 3 and LONG or nil }))
  end
end, function(handle, values)
  same(1, handle:size())
  same({ { body = values[1], key = "\255ä" }, { body = values[2], key = "\255ä" } }, drain(handle, "body", "key"))
  promote(handle, 2)
  same({ { body = values[3] } }, drain(handle, "body"))
end)

row("queue", "with a job that waits for its next attempt", queue, function(handle, values)
  assert(handle:put(values[2]) and handle:reserve():nack({ delay = LONG, error = BYTES }))
end, function(handle, values)
  same({}, drain(handle))
  promote(handle, 0)
  same({ { body = values[2], attempts = 2, error = BYTES } }, drain(handle, "body", "attempts", "error"))
end)

row("queue", "with a leased job", queue, function(handle, values)
  assert(handle:put(values[1], { key = "k" }) and handle:put(values[2], { key = "k" }))
  held[#held + 1] = assert(handle:reserve())
end, function(handle, values, way)
  if way.is_export then
    same({ { body = values[1], attempts = 2 }, { body = values[2], attempts = 1 } }, drain(handle, "body", "attempts"))
  else
    local jobs = stored(handle)
    same({ "leased", 1, "waiting" }, { jobs[1].state, jobs[1].attempts, jobs[2].state })
    same(values[1], select(2, core.object_decode(handle[1], jobs[1].bytes)))
  end
end)

row("queue", "with ids of present and of finished jobs", queue, function(handle, values)
  assert(handle:put(values[1], { id = "done\255" }) and handle:reserve():ack() and handle:put(values[2], { id = "open" }))
  assert(handle:put(values[3], { priority = 1 }) and handle:reserve():ack())
end, function(handle, values, way)
  same({ false, 0 }, { handle:put(values[1], { id = "done\255" }) })
  same({ { body = values[2], id = "open" } }, drain(handle, "body", "id"))
  same({ false, 1 }, { handle:put(values[1], { id = "open" }) })
  local is_put, number = handle:put(values[1])
  if way.is_new_cluster then -- The old cluster may have given the next numbers. An epoch begins at the time in microseconds.
    same({ true, true }, { is_put, number > (os.time() - 86400) * 1000000 })
  else
    same({ true, 3 }, { is_put, number })
  end
end)

row("queue", "that is paused", queue, function(handle, values)
  assert(handle:put(values[1]) and handle:pause())
end, function(handle, values)
  same({}, drain(handle))
  assert(handle:resume())
  same({ { body = values[1] } }, drain(handle, "body"))
end)

row("queue", "with stored options, and paused for a time", queue, function(handle, values)
  assert(handle:put(values[1]) and handle:pause({ seconds = LONG }))
  assert(handle:configure({ rate = 0.5, backoff = 0, dead = "gone\255", per_tenant = { workers = 4 } }))
end, function(handle)
  same({ attempts = 2, visibility = LONG, rate = 0.5, backoff = { min = 0, max = 300 }, dead = "gone\255", per_tenant = { workers = 4 } },
    handle:options())
  local counts = handle:counts()
  same({ true, true }, { counts.is_paused, counts.resumes_in > LONG / 2 and counts.resumes_in <= LONG })
end)

row("queue", "with tenants, one of them paused", queue, function(handle, values)
  for i, tenant in ipairs({ "a", "a", "\255ä", "held\255" }) do
    assert(handle:put(values[i], { tenant = tenant }))
  end
  assert(handle:pause({ tenant = "held\255", seconds = LONG }) and handle:pause({ tenant = "idle" }))
end, function(handle, values)
  same({ { body = values[1], tenant = "a" }, { body = values[3], tenant = "\255ä" }, { body = values[2], tenant = "a" } },
    drain(handle, "body", "tenant"))
  assert(handle:counts({ tenant = "idle" }).is_paused and handle:resume({ tenant = "held\255" }))
  same({ { body = values[4], tenant = "held\255" } }, drain(handle, "body", "tenant"))
end)

row("queue", "with a job that replies, and waits for a promote", queue, function(handle, values)
  assert(handle:put(values[1], { id = "a", remember = 0, reply = handle.name .. ".replies" }) and handle:reserve():snooze(math.huge))
end, function(handle, values)
  local replies = handle.node:queue(handle.name .. ".replies")
  same({ "delayed", 0 }, { handle:get("a").state, replies:size() })
  assert(handle:promote("a") and handle:reserve():ack({ result = BYTES }))
  same({ queue = handle.name, id = "a", state = "done", result = BYTES }, replies:pop())
  assert(handle:put(values[1], { id = "a" }))
end)

row("queue", "with results, and the attempts of a job", queue, function(handle, values)
  assert(handle:configure({ keep = LONG }))
  assert(handle:put(values[1], { id = "done\255" }) and handle:reserve():ack({ result = { "\255", false } }))
  assert(handle:put(values[2]) and handle:cancel(1))
  assert(handle:put(values[3], { id = "tried" }) and handle:reserve({ worker = "w" }):nack({ error = "busy", delay = LONG }))
end, function(handle)
  same({ { true, { "\255", false } }, { false, "it was canceled" } }, { { handle:result("done\255") }, { handle:result(1) } })
  local history = handle:get("tried").history
  same({ 1, "w", "busy" }, { #history, history[1].worker, history[1].error })
end)

row("queue", "with dead letters", queue, function(handle, values)
  for i = 1, 2 do
    assert(handle:put(values[i], { key = "k", id = "id" .. i }))
    assert(handle:reserve():nack({ delay = 0 }) and handle:reserve():nack({ error = "no street " .. i }))
  end
end, function(handle, values, _, letters)
  local first = stored(letters)[1]
  same({ 2, handle.name, "no street 1", 2 }, { letters:size(), first.from, first.error, first.attempts })
  same(2, letters:retry())
  same({ { body = values[1], id = "id1", key = "k" }, { body = values[2], id = "id2", key = "k" } }, drain(handle, "body", "id", "key"))
end)
M[#M].other = dead

--- What stays in its cluster -----------------------------------------------------------------------------------------

row("semaphore", "that is held", function(node, name)
  return { node = node, name = name }
end, function(lock)
  held[#held + 1] = assert(lock.node:lock(lock.name, { ttl = LONG }))
end, function(lock, _, way)
  local taken <close>, err = lock.node:lock(lock.name, { try = true })
  same(not way.is_export and "locked" or nil, not taken and err.code or nil)
end)
M[#M].has_no_codec, M[#M].stays = true, "semaphore 'lock:"

row("emitter", "with a subscription", function(node, name)
  return node:emitter(name)
end, function(handle)
  assert(handle:subscribe("fire", function() end, { meta = { floor = BYTES } }))
end, function(handle, _, way)
  if way.is_export or way.is_new_cluster then
    same(0, handle.subscriptions:size())
  end
  local heard
  assert(handle:subscribe("fire", function(room)
    heard = room
  end) ~= nil)
  assert(handle:publish("fire", "attic"))
  same("attic", heard)
end)
M[#M].has_no_codec, M[#M].stays = true, "emitter '"

-- Its store is a folder, which outlives the node.
row("remote_map", "with entries in its store", function(node, name)
  local function path(key)
    return ("%s/%s %s"):format(M.folder, name, key)
  end
  return node:remote_map(name, { store = {
    get = function(key)
      return (holt.file.read(path(key)))
    end,
    set = function(key, value)
      assert(holt.file.write(path(key), value))
    end,
    remove = error,
    clear = error,
    size = error,
    keys = error,
  } })
end, function(handle)
  assert(handle:set("a", BYTES))
end, function(handle)
  same(BYTES, handle:get("a"))
end)
M[#M].has_no_codec, M[#M].stays = true, "remote_map '"

--- Running them ------------------------------------------------------------------------------------------------------

---Call `f(row, handle, values, other handle)` for each row and codec; returns the failures.
function M.each(node, f)
  local failures = {}
  for name, codec in pairs(codecs()) do
    for _, one in ipairs(M) do
      local label = ("%s %s, %s"):format(one.kind, one.state, name)
      if name == "msgpack" or not one.has_no_codec then
        local ok, err = pcall(function()
          f(one, one.open(node, label, codec), codec.values, one.other and one.other(node, label, codec))
        end)
        failures[#failures + 1] = not ok and ("%s: %s"):format(label, err) or nil
      end
    end
  end
  table.sort(failures)
  return failures
end

function M.fill(node)
  return M.each(node, function(one, handle, values)
    one.fill(handle, values)
  end)
end

function M.check(node, way)
  return M.each(node, function(one, handle, values, other)
    one.check(handle, values, way, other)
  end)
end

---Move every object from one node to another by `export` and `import`.
function M.move(from, to)
  local copies = {}
  local failures = M.each(from, function(one, handle, _, other)
    for _, source in ipairs(not one.stays and { handle, other } or {}) do
      copies[source.name] = assert(source:export())
    end
  end)
  return #failures > 0 and failures or M.each(to, function(one, handle, _, other)
    for _, target in ipairs(not one.stays and { handle, other } or {}) do
      assert(target:import(copies[target.name]))
    end
  end)
end

return M
