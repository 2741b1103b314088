-- Tags: server
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local postgres = require("spec.helper.postgres")
local redis = require("spec.helper.redis")
local three = require("spec.helper.three")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

-- n3 never leads and writes without a pause; n1 and n2 lead in turn, and are killed while they do.
local WRITERS = [[
  tally = { counted = 0, inserted = 0, strange = {} }
  local is_over, tasks = false, {}
  local function settle(ok, found)
    if ok ~= nil then
      return ok, found
    elseif found.code == "unknown" then
      return settle(found:outcome(600))
    elseif found.code ~= "no_quorum" then -- then nothing was done
      table.insert(tally.strange, tostring(found))
    end
    holt.sleep(0.01)
  end
  local function count()
    local n = 0
    while not is_over do
      local ok, found = settle(users:update_if("n", n + 1, n))
      if ok then
        tally.counted, n = tally.counted + 1, n + 1
      else
        n = math.type(found) and found or users:get("n") or n
      end
    end
  end
  local function insert(who)
    for i = 1, math.huge do
      if is_over then return end
      local id, ok = ("id %d %d"):format(who, i)
      repeat
        ok = settle(users:insert(id, i))
      until ok ~= nil
      tally.inserted = tally.inserted + 1
      if not ok then table.insert(tally.strange, id .. " was there before it was put in") end
    end
  end
  function begin()
    assert(users:set("n", 0))
    for who = 1, 4 do
      table.insert(tasks, holt.go(count))
      table.insert(tasks, holt.go(insert, who))
    end
  end
  function finish()
    is_over = true
    for _, task in ipairs(tasks) do assert(task:join()) end
    tally.n, tally.size = assert(users:get("n")), assert(users:size())
    return tally
  end
]]

describe("a remote map on three members", function()
  after_each(redis.stop_all)
  after_each(postgres.stop_all)

  -- Kills and pauses the leader in turn. `store` is Lua.
  local function depose_leaders(store, rounds)
    local n1, n2, n3 = three.start({ "", "", "can_lead = false" }, "holt = holt or require('holt')\n")
    for _, node in ipairs({ n1, n2, n3 }) do
      node:eval(("users = node:remote_map('users', { store = %s })"):format(store))
    end
    n3:eval("holt = require('holt') " .. WRITERS .. " begin()")
    for round = 1, rounds do
      local before = n3:eval("tally.counted")
      n3:wait_for(("tally.counted > %d + 50"):format(before))
      local leader = n3:eval("node:leader()") == "n1" and n1 or n2
      if round % 2 == 0 then -- it goes on later, and believes for a moment that it leads
        leader:pause()
      else
        leader:kill()
      end
      n3:wait_for(("tally.counted > %d + 100"):format(before))
      if round % 2 == 0 then
        leader:resume()
      else
        leader:restart()
      end
      leader:eval(("assert(node:ready(600)) users = users or node:remote_map('users', { store = %s })"):format(store))
    end
    local tally = n3:eval("finish()")
    assert.same({}, tally.strange)
    assert.equal(tally.counted, tally.n)
    assert.equal(tally.inserted + 1, tally.size)
    return tally
  end

  it("does nothing twice and loses nothing it acknowledged when its leaders are killed or stand still", function()
    depose_leaders(redis.start():store(), 4)
  end)

  it("does the same on PostgreSQL", function()
    local server = postgres.start()
    local tally = depose_leaders(("require('holt').postgres(%q)"):format(server.url), 2)
    assert.equal(tostring(tally.inserted + 1), server:psql("select count(*) from holt_entries"))
  end)
end)

-- A database as users have one: one transaction at a time, taken back when it raises. Each step may wait.
local function database()
  local entries, kept, is_busy, store = {}, nil, false, {}
  function store.get(key)
    holt.sleep(0)
    return entries[key]
  end
  function store.set(key, value)
    entries[key] = value
    holt.sleep(0)
  end
  function store.remove(key)
    entries[key] = nil
  end
  function store.keys()
    local keys = {}
    for key in pairs(entries) do
      keys[#keys + 1] = key
    end
    return keys
  end
  function store.size()
    return #store.keys()
  end
  function store.clear()
    entries = {}
  end
  function store.atomic(change)
    while is_busy do
      holt.sleep(0)
    end
    is_busy = true
    local before = {}
    for key, value in pairs(entries) do
      before[key] = value
    end
    local ok, text = pcall(change, kept)
    is_busy = false
    if not ok then
      entries = before
      error(text, 0)
    end
    kept = text
  end
  return store
end

describe("a remote map in a database with an atomic index", function()
  cluster.guard(before_each, after_each)

  it("does nothing twice when leadership is handed on while it works", function()
    local list, store = cluster.start(3), database()
    local maps, counted, is_over = {}, 0, false
    for i, node in ipairs(list) do
      maps[i] = node:remote_map("users", { store = store })
    end
    maps[1]:set("n", 0)
    local tasks = {}
    for i = 1, 3 do
      tasks[i] = holt.go(function()
        while not is_over do
          local n = assert(maps[i]:get("n", { timeout = PATIENCE }))
          local ok, err = maps[i]:update_if("n", n + 1, n, { timeout = PATIENCE })
          assert(ok ~= nil, err)
          counted = counted + (ok and 1 or 0)
        end
      end)
    end
    for _ = 1, 6 do
      local leader = cluster.leader(list)
      local before = counted
      test.wait_until("ten more updates", function() return counted >= before + 10 end)
      leader:transfer(leader == list[1] and "n2" or "n1")
    end
    is_over = true
    for _, task in ipairs(tasks) do
      assert(task:join())
    end
    assert.equal(counted, maps[2]:get("n"))
  end)
end)
