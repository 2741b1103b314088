--- The script of each member and client in ../jobs_under_changes_spec.lua: a producer, two kinds of worker, and an operator.
-- A node prints what it does and what was acknowledged, because the output outlives its process and its disk.
local holt = require("holt")

local VISIBILITY, KEYS, TENANTS = 3, 4, 3

local node = holt.node({ cluster = { members = 3, snapshot_threshold = 100 } })
local orders = node:queue("orders", { visibility = VISIBILITY, attempts = 2, backoff = { min = 0.1, max = 0.5 }, keep = 86400,
  rate = 100, per_tenant = { workers = 2 } })
local letters, ledger = node:queue("orders.dead"), node:map("ledger")

-- The spec sets the global `is_closing` when the faults are over. From then on nothing is put, steered or failed on purpose.
_G.is_closing = false
_G.under_way = 0 -- Number of calls of the producer and the operator that have not returned.

local function note(what, fields)
  fields.what, fields.node, fields.time = what, node.name, holt.now()
  print("note " .. holt.json.encode(fields))
end

local function one_in(times)
  return not _G.is_closing and math.random(times) == 1
end

---Call `f` once in each interval, at a random time.
local function now_and_then(interval, f)
  holt.every(interval, function()
    holt.sleep(0.8 * interval * math.random())
    if not _G.is_closing then
      _G.under_way = _G.under_way + 1
      f()
      _G.under_way = _G.under_way - 1
    end
  end)
end

-- The producer

local function new_order(key, tenant)
  local order = ("%s-%08x"):format(node.name, math.random(0, 0xffffffff))
  local options = { reply = "replies" }
  options.id = one_in(2) and order or nil
  if not one_in(4) then
    options.key = "k" .. (key or math.random(KEYS))
  end
  if not one_in(4) then
    options.tenant = "t" .. (tenant or math.random(TENANTS))
  end
  options.delay = one_in(10) and 1 or nil
  note("offered", { order = order, key = options.key, tenant = options.tenant })
  return order, options
end

local function put_one(key, tenant)
  local order, options = new_order(key, tenant)
  local is_new, number = orders:put(order, options)
  assert(is_new ~= false, "a new id counts as a duplicate")
  if is_new then
    note("put", { order = order, number = number, id = options.id or tostring(number) })
  end
end

local function put_batch()
  local batch = { { new_order() }, { new_order() }, { new_order() } }
  local is_done = node:txn(function(t)
    for _, entry in ipairs(batch) do
      entry.receipt = t:put(orders, entry[1], entry[2])
    end
  end)
  for _, entry in ipairs(is_done and batch or {}) do
    note("put", { order = entry[1], number = entry.receipt.number, id = entry.receipt.id })
  end
end

now_and_then(2.5, function()
  if one_in(3) then
    put_batch()
  else
    put_one()
  end
end)

---Put a job for each key and each tenant. It stalls if an ended job has kept one of them.
function _G.probe()
  for key = 1, KEYS do
    put_one(key, key % TENANTS + 1)
  end
end

-- The workers

---Call the bank, with `job.id` as the idempotency key.
local function charge(job)
  note("charged", { order = job.body, id = job.id, number = job.number, fence = job.fence, key = job.key, tenant = job.tenant })
end

---Spend some time on jobs, and note each instant at which their leases certainly hold.
local function labour(jobs, is_held)
  for round = 0, one_in(5) and 6 or 1 do
    holt.sleep(round == 0 and 0 or 0.2)
    for _, job in ipairs(jobs) do
      if is_held(job) then
        note("held", { order = job.body, fence = job.fence })
      end
    end
  end
end

---Acknowledge jobs, and give each the next line of its tenant's account. The line comes from a read of a prefix.
local function book(jobs)
  local is_done, err = node:txn(function(t)
    for _, job in ipairs(jobs) do
      local prefix, line = (job.tenant or "none") .. "/", 1
      for _ in t:pairs(ledger, { prefix = prefix }) do
        line = line + 1
      end
      t:set(ledger, ("%s%s/%d"):format(prefix, job.body, job.fence), line)
      t:ack(job, { result = job.body })
    end
  end)
  for _, job in ipairs(is_done and jobs or {}) do
    note("acked", { order = job.body, fence = job.fence, is_booked = true })
  end
  return is_done, err
end

orders:work({ workers = _G.WORKERS }, function(order, job)
  charge(job)
  labour({ job }, job.is_held)
  if one_in(8) then
    return job:fail("declined")
  elseif one_in(6) then
    return nil, "declined"
  elseif one_in(12) then
    return job:snooze(0.3)
  elseif one_in(3) then
    return order
  end
  return book({ job })
end)

local function finish_by_hand(job)
  if one_in(4) then
    job:nack({ error = "declined" })
  elseif one_in(6) then
    job:detach() -- The lease expires.
  elseif job:ack({ result = job.body }) then
    note("acked", { order = job.body, fence = job.fence })
  end
end

-- This worker goes by its own clock, and does not hear of a cancel.
holt.every(2, function()
  local deadline = holt.now() + 0.9 * VISIBILITY
  local jobs = orders:reserve_many(3, { wait = 1 }) or {}
  if #jobs == 0 then
    return
  elseif #jobs > 1 then
    holt.mark("batch")
  end
  for _, job in ipairs(jobs) do
    charge(job)
  end
  labour(jobs, function() return holt.now() < deadline end)
  if one_in(2) and book(jobs) then
    return
  end
  for _, job in ipairs(jobs) do
    finish_by_hand(job)
  end
end)

-- The operator

local function any_job(state)
  local jobs = {}
  pcall(function() -- A client that has no member cannot list.
    for job in orders:jobs({ state = state }) do
      table.insert(jobs, job)
    end
  end)
  return jobs[math.random(math.max(#jobs, 1))]
end

local function cancel(state)
  local job = any_job(state)
  if not job then
    return
  end
  note("canceling", { order = job.body })
  if orders:cancel(job.id) then
    note("canceled", { order = job.body })
    holt.mark("cancel " .. job.state)
  end
end

local function retry(options)
  if (letters:retry(options) or 0) > 0 then
    holt.mark("retry")
  end
end

local function retry_one()
  local job = any_job("dead")
  return job and retry({ id = job.id })
end

local function purge()
  local purge_id = math.random(1 << 40)
  note("purging", { purge = purge_id })
  if (one_in(3) and letters or orders):clear() then
    note("purged", { purge = purge_id })
    holt.mark("purge")
  end
end

local function pause(tenant)
  if orders:pause({ seconds = 1, tenant = tenant }) then
    holt.mark("pause")
  end
end

local ACTS = { { cancel, "leased" }, { cancel, "leased" }, { cancel, "leased" }, { cancel, "dead" }, { cancel }, { cancel },
  { retry }, { retry_one }, { pause }, { pause, "t1" } }

now_and_then(3, function()
  if one_in(40) then
    purge()
  else
    local act = ACTS[math.random(#ACTS)]
    act[1](act[2])
  end
end)
