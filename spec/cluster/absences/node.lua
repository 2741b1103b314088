-- The script of each node. In each round, `probe` uses each object once.
-- The nodes print what has happened as lines of "> ROUND WHAT: RESULT", because the output of a node outlasts its restarts.
local holt = require("holt")

local kind = arg[1]
local member_count = tonumber(arg[2])
local names = arg[3]
local objects = arg[4]

local CLUSTERS = { members = { members = member_count }, clients = { client = true } }
local KINDS = { "members", "clients" }
local LEASE = 5

local node = holt.node { cluster = CLUSTERS[kind] }
local is_reloaded = holt.stash.has_run
holt.stash.has_run = true

local probes = {}
local open = {}

local function note(round, what, result)
  print(("> %d %s: %s"):format(round, what, result or "ok"))
end

local function add_probe(what, f)
  table.insert(probes, function(round, is_absent)
    local ok, err = f(round, is_absent)
    note(round, what, ok == nil and err.code or "ok")
  end)
end

-- Each node has its own subjects, which only the others handle, so that no node serves itself.
local function for_each_other(f)
  for name in names:gmatch("%S+") do
    if name ~= node.name then
      f(name)
    end
  end
end

function open.watches()
  local prices = node:map("prices")
  holt.go(function()
    for change in prices:watch { resync = true } do
      if change.key then
        note(change.value, "change from " .. change.key)
      end
    end
  end)
  add_probe("set", function(round) return prices:set(node.name, round) end)
end

function open.workers()
  local function work(body, job)
    note(body.round, body.what, job.attempts > 1 and "retried" or "ok")
  end
  local mail = node:queue("mail", { visibility = LEASE })
  mail:work(work)
  add_probe("put", function(round) return mail:put { round = round, what = "job from " .. node.name } end)

  -- The other workers of the shared queue would hide a worker that has stalled.
  local own = node:queue("mail of " .. node.name, { visibility = LEASE })
  own:work(work)
  add_probe("own put", function(round) return own:put { round = round, what = "own job" } end)
end

-- A member and a client with the same number contend for each lock. A longer wait queue would not fit into a round.
function open.locks()
  local function pass_through(name)
    local lock, err = node:lock(name .. " of pair " .. node.name:sub(2), { wait = 1, ttl = LEASE, try = true })
    if not lock then
      return nil, err
    end
    lock:close()
    return true
  end
  add_probe("lasting lock", function() return pass_through("lasting") end)

  -- The victim never has a lease on this lock.
  add_probe("new lock", function(round, is_absent)
    if is_absent then
      return true
    end
    return pass_through("round " .. round)
  end)
end

function open.services()
  for_each_other(function(name)
    assert(node:serve(("price.%s.%s"):format(kind, name), function() return true end))
  end)
  for _, servers in ipairs(KINDS) do
    add_probe("call to " .. servers, function() return node:call(("price.%s.%s"):format(servers, node.name)) end)
  end
end

function open.groups()
  for_each_other(function(name)
    node:on(("order.%s.%s"):format(kind, name), function(round) note(round, "order from " .. name) end, { group = kind })
  end)
  for _, group in ipairs(KINDS) do
    add_probe("emit to " .. group, function(round) return node:emit(("order.%s.%s"):format(group, node.name), round) end)
  end
end

-- The roster is read once, and again only at a `resync`. Otherwise the listeners alone keep it.
local function keep_roster(subscriptions)
  local roster = {}
  local function read()
    local entries = {}
    for event, name in subscriptions:pairs() do
      entries[event .. "@" .. name] = true
    end
    return entries
  end
  local function refill()
    while not pcall(function() roster = read() end) do
      holt.sleep(0.5)
    end
  end
  subscriptions:on("added", function(event, name) roster[event .. "@" .. name] = true end)
  subscriptions:on("removed", function(event, name) roster[event .. "@" .. name] = nil end)
  subscriptions:on("resync", refill)
  holt.go(refill)
  function _G.rosters()
    return { roster = roster, subscriptions = read() }
  end
end

function open.emitters()
  local news = node:emitter("news")
  keep_roster(news.subscriptions)
  if kind == "members" then
    _G.presence = node:presence("online")
  end
  assert(news:subscribe("sold", function(round, name) note(round, "event from " .. name) end, { timeout = math.huge }))
  if is_reloaded then
    assert(news:subscribe("recall", function() end))
  end
  add_probe("publish", function(round)
    local handled, err = news:publish("sold", round, node.name)
    for _, name in ipairs(handled or {}) do
      note(round, "confirmation from " .. name)
    end
    return handled, err
  end)
end

for object in objects:gmatch("%S+") do
  open[object]()
end

function _G.probe(round, is_absent)
  for _, f in ipairs(probes) do
    holt.go(f, round, is_absent)
  end
end
