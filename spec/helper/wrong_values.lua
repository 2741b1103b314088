--- A script that calls each C function of holt with wrong values: `holt run wrong_values.lua -- SEED [NAME ...]`, in an empty folder.
-- It prints the name of each function before its calls (with names: only those functions, and each call), and "survived" at the end.
--
-- No text among the values has a slash or a colon, so none names a file outside the folder, or an address.
local core = require("holt.core")
local holt = require("holt")
local lists = require("holt.util.lists")
local native = require("holt.util.native")
local seeds = require("seeds") -- It lies beside this script.

local PLACES, PREFIXES = 7, 3 -- arguments of a call; lists of accepted arguments that each value follows

-- These signal, run or end a process, use its descriptors, reach other processes or hosts, or limit this script.
local LEFT_OUT = {}
for name in ([[spawn holt.process.__index.upvalue.kill holt.process.__index.upvalue.kill_family
  exit on_signal datagram connect listen node_connect node_listen control_find
  control_open control_path stdio poller edit_open screen_new feed_watchdog limit_tasks watch resolve udp]]):gmatch("%S+") do
  LEFT_OUT[name] = true
end

LEFT_OUT.forbid_waits = true -- a call without its counterpart would forbid all waits
LEFT_OUT.skew_wall = true -- it would set the clock for all later calls
LEFT_OUT["libpq.connect"] = true -- it would reach the default server of this machine

-- These make keys, sync a file or search all processes. A short run gives them only so many arguments; they read no more.
local COSTLY = { ["holt.room.keys"] = 4, keys_authority = 1, ["holt.keys_folder.write"] = 3,
  ["holt.process.__index.upvalue.adopt_writers"] = 1 }

local seed = tonumber(arg[1])
local only = arg[2] and lists.set({ table.unpack(arg, 2) })
io.stdout:setvbuf("no")
core.log_level("silent")

local MODULES = {
  [""] = core,
  ["wire."] = native("holt.http.wire", "spec", 1),
  ["replies."] = native("holt.redis.replies", "spec", 1),
  ["libpq."] = native("holt.postgres.libpq", "spec", 1),
  ["nats."] = { line = native("holt.nats.line", "spec", 1) },
  ["curl."] = { multi = native("holt.http.curl", "spec", 1) },
  ["mqtt."] = { handle = native("holt.mqtt.handle", "spec", 1) },
  ["coroutine."] = { resume = coroutine.resume, wrap = coroutine.wrap, close = coroutine.close },
}

local function nothing() end

local function sorted_keys(t)
  local keys = {}
  for key in pairs(t) do
    keys[#keys + 1] = key
  end
  table.sort(keys)
  return keys
end

--- Values ------------------------------------------------------------------------------------------------------------

local function new_process()
  return assert(core.spawn({ "true" }))
end

-- One of each userdata, by name, and a function that closes them. A given process is used, and stays open.
local function new_objects(process)
  local cluster = { members = 1, election_timeout = 0.01, heartbeat = 0.002 }
  local node = holt.node({ transport = "memory", drain_timeout = 0, cluster = cluster })
  assert(node:ready(20))
  local map, queue, log = node:map("a"), node:queue("q"), assert(node:journal("a", { codec = "json" }))
  assert(map:set("a", 1) and queue:put(1) and log:emit("a", 1))
  local step, _, _, loop = core.object_pairs(map[1])
  local listener, multi = assert(core.listen("127.0.0.1:0")), MODULES["curl."].multi()
  local draft = core.draft_new()
  assert(draft:enter(map, -1, true) and draft:enter(queue, -1, true))
  local objects = {
    node = node, node_box = node[1], map = map[1], queue = queue[1], journal = log[1], step = step, loop = loop,
    view = core.object_view(node, "a"), jobs = core.queue_view(node, "q", "ready"), copy = core.cluster_copy(node),
    state = core.state_new(), schema = core.schema_new(), gate = core.gate(), task = core.go_quiet(nothing),
    txn_draft = draft, inbox = core.inbox_new({}, "inbox"), subscriber = core.subscriber_new(nothing, nil, "nothing", {}),
    renewal = core.renewal(queue[1], core.gate()),
    listener = listener, stream = assert(core.connect(listener:address(), 20)), transport = core.transport_new(nothing),
    process = process or new_process(), descriptor = select(5, core.fs("open", arg[0])), folder = core.keys_folder("keys"),
    tls_context = core.tls_context(), rules = core.rules_read("allow read a"),
    room = core.sim_room(1, 100, 100), multi = multi, transfer = multi:start(1, {}), talk = MODULES["replies."].new(nothing),
    nats_line = MODULES["nats."].line(),
    sockets = MODULES["libpq."].sockets(), postgres = MODULES["libpq."].connect({ "sslmode" }, { "none" }), -- fails before it connects
    mqtt = MODULES["mqtt."].handle(),
    parser = MODULES["wire."].parser(100, 100), framer = MODULES["wire."].framer(100),
  }
  return objects, function()
    for _, name in ipairs(sorted_keys(objects)) do
      if objects[name] ~= process then
        pcall(function() objects[name]:close() end)
      end
    end
    core.object_close(map[1])
    core.object_close(queue[1])
  end
end

local function is_c_function(value)
  return type(value) == "function" and debug.getinfo(value, "S").what == "C"
end

local function finalize(value)
  if type(value) == "userdata" then
    getmetatable(value).__gc(value)
  end
end

local closed, close = new_objects()
close()
local NODE = getmetatable(closed.node)
local collected -- as the finaliser of another object may still meet them
collected, close = new_objects()
close()
collected.node = {}
collected.node_box = core.node_new({ transport = "memory" }, collected.node, nothing)
collected.node[1] = collected.node_box
for _, name in ipairs(sorted_keys(collected)) do
  if name ~= "multi" then -- its transfer goes first
    finalize(collected[name])
  end
end
finalize(collected.multi)

-- { name, value } each.
local function new_values(open)
  local values = {
    { "nil" }, { "true", true }, { "0", 0 }, { "1", 1 }, { "2", 2 }, { "-1", -1 }, { "0.5", 0.5 }, { "nan", 0 / 0 },
    { "maxinteger", math.maxinteger }, { "text", "a" }, { "bytes", "a\0\255\\" }, { "function", nothing }, { "null", core.null },
    { "pointer", core.current() }, { "thread", coroutine.create(nothing) }, { "file", io.stdin },
    { "{}", {} }, { "{ {} }", { {} } },
    { "numbers", { 1, 1, 1, 1, 1 } }, { "booleans", { true, true, true, true, true } }, { "texts", { "a", a = "a" } },
    { "operation", { 1, 1, "a", {}, { true, {} } } }, { "{ file }", { io.stdin } }, { "{ null }", { core.null } },
    { "{ map }", { open.map } }, { "{ node_box }", { open.node_box } }, { "{ collected map }", { collected.map } },
    { "table with a length", setmetatable({}, { __len = function() return 3 end }) },
  }
  for i, objects in ipairs({ open, closed, collected }) do
    for _, name in ipairs(sorted_keys(objects)) do
      values[#values + 1] = { ({ "", "closed ", "collected " })[i] .. name, objects[name] }
    end
  end
  return values
end

--- Functions ---------------------------------------------------------------------------------------------------------

local functions, seen = {}, {}

-- Note the C functions in a value: in its fields, its upvalues and its metatable.
local function find(name, value)
  if value == nil or value ~= value or seen[value] then
    return
  end
  seen[value] = true
  if is_c_function(value) then
    functions[name] = value
    for i = 1, debug.getinfo(value, "u").nups do
      local upvalue = select(2, debug.getupvalue(value, i))
      if type(upvalue) ~= "function" then -- a wrapped function is reached through its wrapper
        find(name .. ".upvalue", upvalue)
      end
    end
  elseif type(value) == "userdata" then
    find(name, getmetatable(value))
  elseif type(value) == "table" then
    name = rawget(value, "__name") or name
    for _, key in ipairs(sorted_keys(value)) do
      find(key == "__index" and type(value[key]) == "table" and name or (name:gsub("[^.]$", "%0.")) .. key, value[key])
    end
  end
end

local types = {}
for name, metatable in pairs(debug.getregistry()) do
  if type(name) == "string" and name:find("^holt%.") and type(metatable) == "table" and rawget(metatable, "__name") then
    types[name] = metatable
  end
end
find("map", closed.map) -- Its metatable is also an upvalue of the methods of a draft.
for _, name in ipairs(sorted_keys(types)) do
  find(name, types[name])
end
for _, name in ipairs(sorted_keys(closed)) do
  find(name, name ~= "node" and closed[name] or nil)
end
for _, prefix in ipairs(sorted_keys(MODULES)) do
  find(prefix, MODULES[prefix])
end
find("canceler()", select(2, core.go(core.canceler):join()))
find("lifetime()", core.lifetime())
find("coroutine.wrap()", coroutine.wrap(nothing))

for name in pairs(LEFT_OUT) do
  assert(functions[name], name .. " is left out, but has another name now")
end

--- Calls -------------------------------------------------------------------------------------------------------------

local function extended(prefix, value)
  local list = table.move(prefix, 1, #prefix, 1, {})
  list[#list + 1] = value
  return list
end

-- Call f with the prefix and each value. If a call waits, a new task makes the next ones; in the end all tasks are canceled.
-- Returns the lists that f does not refuse, and whether it refused any.
local function try_each(f, prefix, values)
  local accepted, wants_more = {}, false
  local arguments, last = {}, #prefix + 1
  for place, pair in ipairs(prefix) do
    arguments[place] = pair[2]
  end

  -- If pcall called f directly, Lua would search all loaded modules for its name at each refused argument.
  local function call(value)
    arguments[last] = value[2]
    f(table.unpack(arguments, 1, last))
  end

  local function try_value(value)
    if only then
      print(table.concat(lists.pluck(extended(prefix, value), 1), ", "))
    end
    local ok, err = pcall(call, value)
    local message = ""
    if not ok and type(err) == "string" then
      message = err
    end
    local refused = tonumber(message:match("bad argument #(%d+)"))
    wants_more = wants_more or message ~= ""
    local is_slow = message:find("nested too deeply", 1, true)
    if not is_slow and (not refused or refused > last) then
      accepted[#accepted + 1] = extended(prefix, value)
    end
  end

  local tasks, begun = {}, 0
  local function try_rest()
    while begun < #values do
      begun = begun + 1
      try_value(values[begun])
    end
  end
  while begun < #values do
    tasks[#tasks + 1] = core.go_quiet(try_rest)
    holt.sleep(0)
  end
  for _, task in ipairs(tasks) do
    task:cancel()
  end
  holt.sleep(0)
  return accepted, wants_more
end

-- A fork costs more than all calls of a function. Those that are not about processes see only its type, so they share one.
local shared_process = new_process()

-- Give each value at each place, after arguments that f accepts, until two places in a row accept all.
local function try(name, f)
  local open, close_all = new_objects(not name:find("process") and shared_process or nil)
  local values = new_values(open)
  if name:find("__gc$") then -- only the collector finalises a live value
    for i = #values, 1, -1 do
      local metatable = type(values[i][2]) == "userdata" and getmetatable(values[i][2])
      if metatable and metatable.__gc == f and not values[i][1]:find("^collected") then
        table.remove(values, i)
      end
    end
  end
  local prefixes, idle = { {} }, 0
  for _ = 1, seeds.sample_of(nil, COSTLY[name]) or PLACES do
    local checked, unchecked = {}, {} -- after a closed object f often looks at nothing more: prefer the other lists
    for _ = 1, math.min(PREFIXES, #prefixes) do
      local accepted, wants_more = try_each(f, table.remove(prefixes, math.random(#prefixes)), values)
      local into = wants_more and checked or unchecked
      table.move(accepted, 1, #accepted, #into + 1, into)
    end
    prefixes, idle = checked[1] and checked or unchecked, checked[1] and 0 or idle + 1
    if idle == 2 then
      break
    end
  end
  setmetatable(open.node, NODE) -- core.mark_err replaces it
  setmetatable(closed.node, NODE)
  close_all()
end

for _, name in ipairs(sorted_keys(functions)) do
  if not LEFT_OUT[name] and (not only or only[name]) then
    print(name)
    math.randomseed(seed) -- A function gets the same calls when it is tried alone.
    try(name, functions[name])
  end
end
collectgarbage()
print("survived")
os.exit(0)
