-- A script for scenarios. Members and clients write a key, and then send news of it along a drawn route. Each member or client on
-- the route reads the key, and raises an error if the read succeeds without it. Nodes whose names begin with "r" are in no cluster.
-- Arguments: the ways that news may take, then "stale" to make every read stale. `is_resting = true` ends the writes.
-- luacheck: globals node is_resting
local holt = require("holt")

local MEMBERS, CLIENTS, RELAYS = { "n1", "n2", "n3" }, { "c1", "c2" }, { "r1", "r2" }
local ALL = { "n1", "n2", "n3", "c1", "c2", "r1", "r2" }
local NEEDS_CLUSTER = { notify = true, publish = true, job = true }
local IS_LAST = { http = true, socket = true } -- holt does not see these pass a node.

local ROLES = {}
for role, names in pairs { member = MEMBERS, client = CLIENTS, relay = RELAYS } do
  for _, name in ipairs(names) do
    ROLES[name] = role
  end
end

local ways = {}
for way in arg[1]:gmatch("%a+") do
  ways[#ways + 1] = way
end

local options = { timeout = 1, request_timeout = 3 }
if ROLES[os.getenv("NAME")] ~= "relay" then
  options.cluster = { members = 3, election_timeout = 0.3, snapshot_threshold = 60 }
end
node = holt.node(options)
is_resting = false

local role = ROLES[node.name]
local cells = role ~= "relay" and node:map("cells", arg[2] == "stale" and { stale = true } or {})
local emitter = role ~= "relay" and node:emitter("news")
local log = assert(node:journal("news", { codec = "json" }))

local function one_of(list)
  return list[math.random(#list)]
end

--- Reading ------------------------------------------------------------------------------------------------------------

local READS = {
  function(key) return cells:get(key) ~= nil end,
  function(key) return cells:entry(key) ~= nil end,
  function(key) return cells:get_all({ key })[key] ~= nil end,
  function(key) return select(2, node:txn(function(t) return t:get(cells, key) ~= nil end)) ~= false end,
  function(key) return #cells:page({ prefix = key }).entries > 0 end,
  function(key)
    local count = 0
    for _ in cells:pairs { prefix = key } do
      count = count + 1
    end
    return count > 0
  end,
}

local function check(news)
  local has_read, is_found = pcall(one_of(READS), news.key)
  if not has_read then
    assert(is_found.code, is_found)
    return holt.mark("a failed read")
  end
  assert(is_found, ("%s misses '%s', of which it has heard by %s"):format(node.name, news.key, news.story))
  holt.mark(("%s at a %s"):format(news.way, role))
end

--- Passing news on ----------------------------------------------------------------------------------------------------

local replies = {} -- The news that waits for the next call of a node, by its name.
for _, name in ipairs(ALL) do
  replies[name] = holt.channel(1000)
end

local SEND = {
  event = function(to, news) node:emit("event." .. to, news) end,
  call = function(to, news) node:call("call." .. to, news) end,
  reply = function(to, news) replies[to]:send(news) end,
  notify = function(to, news) emitter:notify(to, news) end,
  publish = function(to, news) emitter:publish(to, news) end,
  job = function(to, news) node:queue("jobs." .. to):put(news) end,
  journal = function(to, news) log:emit(to, news) end,
  http = function(to, news) holt.http.request(("http://%s:8080/news"):format(to), { method = "POST", body = news }) end,
  socket = function(to, news)
    local socket <close> = holt.net.connect(to .. ":9000")
    if socket then
      socket:write(holt.json.encode(news) .. "\n")
    end
  end,
}

local function pass_on(news)
  local way, to = one_of(ways), one_of(ALL)
  if to == node.name or NEEDS_CLUSTER[way] and role == "relay" then
    return pass_on(news)
  elseif ROLES[to] == "relay" and (NEEDS_CLUSTER[way] or IS_LAST[way] or news.hops == 1) then
    return pass_on(news)
  end
  news.way = way
  news.hops = IS_LAST[way] and 0 or news.hops - 1
  news.story = ("%s, %s to %s"):format(news.story, way, to)
  SEND[way](to, news)
end

-- A node passes half of the news on unread, since a read could teach it the revision that the news should have brought.
local function hear(news)
  if role ~= "relay" and (news.hops == 0 or math.random(2) == 1) then
    check(news)
  end
  if news.hops > 0 then
    holt.go(pass_on, news)
  end
  return true
end

--- Hearing news -------------------------------------------------------------------------------------------------------

node:on("event." .. node.name, hear)
node:serve("call." .. node.name, hear)
log:on(node.name, hear)

node:serve("reply." .. node.name, function(caller)
  return replies[caller]:receive(2) or false
end, { concurrency = 100 })

for _, name in ipairs(ALL) do
  holt.go(function()
    while name ~= node.name and node:is_open() do
      local news = node:call("reply." .. name, node.name, { wait = 1 })
      if news then
        hear(news)
      elseif news == nil then
        holt.sleep(0.2)
      end
    end
  end)
end

if role == "relay" then
  return
end

node:queue("jobs." .. node.name, { visibility = 2 }):work(hear)
node:http({ listen = "0.0.0.0:8080", insecure = true }):post("/news", function(request) return hear(request:json()) end)
assert(holt.net.listen("0.0.0.0:9000", { insecure = true }, function(socket)
  local line = socket:read_line()
  if line then
    hear(holt.json.decode(line))
  end
end))

--- Writing ------------------------------------------------------------------------------------------------------------

holt.go(function()
  emitter:subscribe(node.name, hear, { timeout = math.huge })
  local life = ("%s-%x"):format(node.name, math.random(1 << 40))
  for serial = 1, math.maxinteger do
    holt.sleep(0.4 * math.random())
    local key = ("%s-%d."):format(life, serial)
    if not node:is_open() then
      return
    elseif not is_resting and cells:set(key, true) then
      holt.go(pass_on, { key = key, hops = math.random(3), story = "a write of " .. node.name })
    end
  end
end)
