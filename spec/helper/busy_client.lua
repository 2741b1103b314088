-- A script for scenarios. Its clients use every kind of shared object without rest, and check what a single client can check.
-- They print what only the spec can judge: "sum CALLED RETURNED SUM" and "holds TIME FENCE". `is_resting = true` ends their calls.
-- luacheck: globals node is_resting beats pace news heard
local holt = require("holt")

node = holt.node {
  timeout = 1,
  request_timeout = 3,
  cluster = { members = 3, election_timeout = 0.3, snapshot_threshold = 60, client_timeout = 1.5 },
}
local cells, line, sum = node:map("cells"), node:queue("line"), node:counter("sum")
local left, right = node:map("left"), node:map("right")
local jobs = node:queue("jobs", { visibility = 1, backoff = 0.1, attempts = 3 })
beats, pace, news, is_resting = node:map("beats"), node:counter("pace"), node:emitter("news"), false

if node:role() ~= "client" then
  return
end

local life, serial = ("%s-%x"):format(node.name, math.random(1 << 40)), 0 -- of this run of the script

local function fresh()
  serial = serial + 1
  return life .. "-" .. serial
end

local function again_and_again(seconds, f)
  holt.go(function()
    while node:is_open() do
      holt.sleep(2 * seconds * math.random())
      if not is_resting then
        f()
      end
    end
  end)
end

local function may_have_happened(err)
  return err.code == "unknown" or err.code == "closed"
end

node.events:on("rejoining", function() holt.mark("session ended") end)

-- --- For the checkers of s:history --------------------------------------------------------------------------------

again_and_again(0.1, function()
  local key, choice = "k" .. math.random(4), math.random(5)
  if choice == 1 then
    cells:set(key, fresh())
  elseif choice == 2 then
    cells:insert(key, fresh())
  elseif choice == 3 then
    cells:remove(key)
  else
    local found = cells:get(key, { linearizable = true })
    return choice == 4 and found and cells:update_if(key, fresh(), found)
  end
end)

again_and_again(0.2, function()
  return math.random(2) == 1 and line:push(fresh()) or line:pop()
end)

again_and_again(0.5, function()
  local key, amount, id = "k" .. math.random(3), math.random(9), fresh()
  if node:txn(function(t)
    t:set(left, key, (t:get(left, key) or 0) - amount)
    t:set(right, key, (t:get(right, key) or 0) + amount)
    t:put(jobs, id)
  end) then
    holt.mark("transfer")
  end
  jobs:put(fresh())
end)

again_and_again(0.5, function()
  local key = "k" .. math.random(3)
  local ok, total = node:txn(function(t) return (t:get(left, key) or 0) + (t:get(right, key) or 0) end)
  assert(not ok or total == 0, "a transaction sees half of a transfer")
end)

jobs:work({ workers = 2 }, function(_, job)
  holt.sleep(math.random() / 3)
  holt.mark("job")
  if math.random(8) == 1 then
    return nil, "unlucky"
  end
  return math.random(2) == 1 or node:txn(function(t)
    t:set(right, "done", (t:get(right, "done") or 0) + 1)
    t:ack(job)
  end)
end)

-- --- For the spec -------------------------------------------------------------------------------------------------

again_and_again(0.2, function()
  local called, result = holt.now(), sum:add(1)
  if result then
    print(("sum %.6f %.6f %d"):format(called, holt.now(), result))
  end
end)

again_and_again(0.3, function()
  local lock <close> = node:lock("lock", { ttl = 1, wait = 2, cancel = false, try = true })
  for _ = 1, lock and math.random(6) or 0 do
    local now = holt.now()
    if lock:is_held() then
      holt.mark("lock")
      print(("holds %.6f %d"):format(now, lock.fence))
    end
    holt.sleep(0.05)
  end
end)

-- --- Checked here -------------------------------------------------------------------------------------------------

-- A counter that only this client writes: each write counts once, and a plain read has it.
local own, least, most = node:counter(life), 0, 0
again_and_again(0.1, function()
  local result, err = own:add(1)
  if result then
    assert(result > least and result <= most + 1, ("add gives %d after %d to %d"):format(result, least, most))
    least, most = result, most + 1
  elseif may_have_happened(err) then
    most = most + 1
  end
  local found = own:get()
  assert(not found or found >= least, ("the client has written %d, and reads %s"):format(least, found))
end)

local highest = 0
again_and_again(0.05, function()
  local before, found = highest, sum:get()
  assert(not found or found >= before, ("a read goes back from %d to %s"):format(before, found))
  highest = math.max(highest, found or 0)
end)

-- Each change begins where the one before has ended, unless `resync` lies between them.
heard = {}
local function hear(name, old, new)
  assert(heard[name] == nil or heard[name] == old, ("%s changes from %s, but the last change was to %s"):format(name, old, heard[name]))
  heard[name] = new
  holt.mark("change")
end
beats:on("insert", function(_, value) hear("beats", nil, value) end)
beats:on("update", function(_, old, new) hear("beats", old, new) end)
pace:on("update", function(now) hear("pace", now - 1, now) end)
for name, object in pairs { beats = beats, pace = pace } do
  object:on("resync", function()
    heard[name] = nil
    holt.mark("resync")
  end)
end

-- So does each change of a watch. A watch that fails begins anew.
holt.go(function()
  while node:is_open() do
    local last
    local ok, err = pcall(function()
      for change in beats:watch { resync = true } do
        assert(not (last and change.old) or change.old == last.value and change.revision > last.revision, "a watch has a gap, or goes back")
        last = change.type ~= "reset" and change or nil
        heard.watch = change.value
      end
    end)
    assert(ok or type(err) == "table", err)
    holt.sleep(0.1)
  end
end)

-- No event of an emitter comes twice.
local is_heard = {}
holt.go(function()
  repeat
    holt.sleep(0.1)
  until news:subscribe("news", function(id)
    assert(not is_heard[id], "an event comes twice")
    is_heard[id], heard.news = true, id
  end)
end)

again_and_again(0.2, function()
  beats:set("last", fresh())
  pace:add(1)
  news:notify("news", fresh())
end)
