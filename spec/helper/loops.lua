--- A script that leaves a loop over each iterator of holt in each way, and prints what goes wrong. For `holt run` and plain Lua.
local holt = require("holt")

local node = holt.node({ transport = "memory", cluster = { members = 1 } })
assert(node:ready(20))
local map, queue, record = node:map("map"), node:queue("queue"), node:record("record")
local emitter, log = node:emitter("emitter"), assert(node:journal("log", { codec = "json" }))
local stored = {}
local remote = node:remote_map("remote", { store = {
  get = function(key) return stored[key] end,
  set = function(key, value) stored[key] = value end,
  remove = function(key) stored[key] = nil end,
  clear = function() stored = {} end,
  size = function() return 2 end,
  keys = function() return { next(stored), (next(stored, (next(stored)))) } end,
} })
for i, name in ipairs({ "a", "b" }) do
  assert(map:set(name, i) and queue:push(i) and record:set(name, i) and remote:set(name, i) and log:emit("Sold", i))
  assert(emitter:subscribe(name, print))
end
local path = os.tmpname()
assert(holt.file.write(path, "a\nb\n"))

-- Each gives at least two rounds.
local ITERATORS = {
  ["map:pairs"] = function() return map:pairs() end,
  ["map:keys"] = function() return map:keys() end,
  ["map:values"] = function() return map:values() end,
  ["pairs(map)"] = function() return pairs(map) end,
  ["map:watch"] = function() return map:watch({ resync = true, timeout = 0 }) end,
  ["queue:pairs"] = function() return queue:pairs() end,
  ["queue:jobs"] = function() return queue:jobs() end,
  ["record:pairs"] = function() return record:pairs() end,
  ["subscriptions:pairs"] = function() return emitter.subscriptions:pairs() end,
  ["remote_map:pairs"] = function() return remote:pairs() end,
  ["remote_map:keys"] = function() return remote:keys() end,
  ["remote_map:values"] = function() return remote:values() end,
  ["log:read"] = function() return log:read({}) end,
  ["log:read with a cursor"] = function() return log:read({ cursor = "c" }) end,
  ["channel:values"] = function()
    local channel <close> = holt.channel(2)
    assert(channel:send(1) and channel:send(2))
    return channel:values()
  end,
  ["file:lines"] = function() return assert(holt.file.open(path)):lines() end,
  ["pipe:lines"] = function() return assert(holt.process.spawn({ "seq", "2" })).stdout:lines() end,
  ["connection:lines"] = function()
    local server <close> = assert(holt.net.listen(":0"))
    local connection, other <close> = assert(holt.net.connect(server.address)), assert(server:accept(20))
    assert(other:write("a\nb\n"))
    return connection:lines()
  end,
}

local function closable()
  return setmetatable({}, { __close = function() end })
end

-- luacheck: ignore 211 512
local WAYS = {
  function(open)
    for value in open() do
      if pcall(function() return value end) then
        break
      end
    end
    local after <close> = closable()
    return "left"
  end,
  function(open)
    for _ in open() do
      local inner <close> = closable()
      break
    end
    local a, b, c, d, e = 1, 2, 3, 4, "left" -- they take the slots of the loop
    return e
  end,
  function(open)
    for value in open() do
      if pcall(function() return value end) then
        goto out
      end
    end
    ::out::
    return "left"
  end,
  function(open)
    for _ in open() do
      return "left"
    end
  end,
  function(open)
    return select(2, pcall(function()
      for _ in open() do
        error("left", 0)
      end
    end))
  end,
  function(open) -- to its end, with a break that is not taken
    local rounds = 0
    for value in open() do
      rounds = rounds + 1
      if not pcall(function() return value end) then
        break
      end
    end
    local after <close> = closable()
    return rounds == 2 and "left" or rounds .. " rounds"
  end,
}

local function try(name, open)
  for i, way in ipairs(WAYS) do
    local _, result = pcall(way, open)
    if result ~= "left" then
      print(("%s, way %d: %s"):format(name, i, result))
    end
  end
end

for name, open in pairs(ITERATORS) do
  try(name, open)
end
assert(node:txn(function(t)
  try("t:pairs", function() return t:pairs(map) end)
end))
os.remove(path)
node:close()
print("done")
