--- The model of shared objects: what the manual says of them, in plain Lua. No time passes: a lease expires only by a step.
--
-- An operation takes the world, its object and a step, and returns an outcome: a table of facts, or { error = code }.
-- The ways (ways/) say how each of them asks for a step, and how it tells an outcome.
local core = require("holt.core")
local values = require("spec.model.values")

local M = {}

local EXPIRED = "its lease ended before it was done"

---Each has `kind`, `right` and `run`. Without a kind it takes any object.
M.operations = {}

local function define(kind, right, runs)
  for name, run in pairs(runs) do
    M.operations[name] = { kind = kind, right = right, run = run }
  end
end

local function filter(list, is_kept)
  local kept = {}
  for _, item in ipairs(list) do
    kept[#kept + 1] = is_kept(item) and item or nil
  end
  return kept
end

local function first_of(list, limit)
  return table.move(list, 1, math.min(limit or #list, #list), 1, {}), #list > (limit or #list)
end

local function reset(object)
  object.exists, object.may_exist, object.fence = false, false, nil
  object.entries = {} -- of a map: by key
  object.floor = math.max(object.floor or 0, object.next or 0) -- of a queue: the number of its first job
  object.jobs, object.ids, object.next, object.is_paused = {}, {}, 0, false -- of a queue
  object.results = {} -- of a queue with `keep`: by number, and by id
  object.options = {} -- of a queue: those that only `configure` stores
  object.holds = object.holds or {} -- of a queue: the leases of removed jobs whose workers have not let go
  object.lines, object.paused_tenants = {}, {}
  object.sum = 0 -- of a counter
end

---@param declared { name: string, kind: string, attempts?: integer, dead?: string }[]
---@param reached table<string, true> Gets the name of each crossing in which a job ends.
function M.new(declared, reached)
  local world = { objects = declared, by_name = {}, revisions = {}, fences = {}, leases = {}, turn = 0, reached = reached }
  world.key_of, world.taken_keys = {}, {}
  for _, object in ipairs(declared) do
    world.by_name[object.name], object.changes = object, {}
    reset(object)
  end
  return world
end

---The revision of the step under way.
local function revision(world)
  world.revision = world.revision or values.unknown(world.revisions)
  return world.revision
end

-- Locks and fences

local function is_fenced(object, lease)
  if lease and lease.fence ~= lease.object.newest and object.fence and object.fence.rank > lease.fence.rank then
    return true
  elseif lease and not (object.fence and object.fence.rank > lease.fence.rank) then
    object.fence = lease.fence
  end
  return false
end

local function grant(world, object, step)
  local lease = { object = object, owner = step.owner, slot = #world.leases + 1, text = values.unknown() }
  world.leases[lease.slot] = lease
  return lease
end

---The entries of a hold expire at one revision, in the order of their encoded keys.
local function expire_entries(world, lease)
  for _, map in ipairs(world.objects) do
    local keys = {}
    for key, entry in pairs(map.entries) do
      if entry.hold == lease then
        table.insert(keys, key)
      end
    end
    table.sort(keys, function(a, b) return core.msgpack_encode(a) < core.msgpack_encode(b) end)
    for _, key in ipairs(keys) do
      map.entries[key] = nil
      table.insert(map.changes, { type = "expire", key = key, revision = revision(world) })
    end
  end
end

define("lock", "write", {
  lock = function(world, lock, step)
    if lock.lease then
      return { error = "locked" }
    end
    lock.lease, lock.newest = grant(world, lock, step), values.unknown(world.fences)
    lock.lease.fence = lock.newest
    return { lease = lock.lease }
  end,
  prolong = function(_, lock, step)
    return { done = lock.lease == step.lease }
  end,
  unlock = function(world, lock, step)
    local done = lock.lease == step.lease
    lock.lease = not done and lock.lease or nil
    expire_entries(world, step.lease)
    return { done = done }
  end,
})

define("lock", "read", {
  holders = function(_, lock)
    return { count = lock.lease and 1 or 0 }
  end,
})

-- Maps

local function normal(key)
  return math.type(key) == "float" and math.tointeger(key) or key
end

local function place_of(key)
  return math.type(key) == "integer" and 1 or type(key) == "string" and 2 or key == false and 3 or key == true and 4 or 5
end

local function precedes(a, b)
  if place_of(a) ~= place_of(b) then
    return place_of(a) < place_of(b)
  end
  return a ~= b and a < b
end

local function has_prefix(key, prefix)
  return prefix == nil or type(key) == "string" and key:sub(1, #prefix) == prefix
end

local function look(map, key)
  return map.entries[normal(key)] or {}
end

---Set an entry, or remove it.
local function write(world, map, key, value, ttl, hold)
  local old = look(map, key).value
  if old == nil and value == nil then
    return { done = false }
  end
  local entry = { key = normal(key), value = value, revision = revision(world), expires = ttl ~= nil, hold = hold }
  entry.type = value == nil and "remove" or old == nil and "insert" or "update"
  map.exists, map.entries[entry.key], map.changes[#map.changes + 1] = true, value ~= nil and entry or nil, entry
  return { done = true, found = old, revision = entry.revision }
end

local function write_if(holds)
  return function(world, map, step)
    local entry = look(map, step.key)
    return holds(entry, step) and write(world, map, step.key, step.value, step.ttl) or { done = false, found = entry.value }
  end
end

local function has_value(entry, step)
  return values.text(entry.value) == values.text(step.expected)
end

local function has_revision(entry, step)
  return entry.revision == step.revision
end

local function wipe(world, map)
  map.changes[#map.changes + 1] = map.exists and map.kind == "map" and { type = "clear", revision = revision(world) } or nil
  map.entries = {}
end

define("map", "write", {
  set = function(world, map, step)
    return is_fenced(map, step.lease) and { error = "fenced" } or write(world, map, step.key, step.value, step.ttl)
  end,
  set_leased = function(world, map, step)
    if step.lease.object.lease ~= step.lease then
      return { error = "fenced" }
    end
    return write(world, map, step.key, step.value, nil, step.lease)
  end,
  remove = write_if(function() return true end),
  insert = write_if(function(entry) return entry.value == nil end),
  update_if = function(world, map, step)
    local entry = look(map, step.key)
    local outcome = write_if(has_value)(world, map, step)
    outcome.drops_expiry = outcome.done and (entry.expires or entry.hold ~= nil)
    return outcome
  end,
  remove_if = write_if(has_value),
  update_at = write_if(has_revision),
  remove_at = write_if(has_revision),
  clear = function(world, map)
    map.exists = true
    wipe(world, map)
    return {}
  end,
})

define("map", "read", {
  get = function(_, map, step)
    return look(map, step.key)
  end,
  size = function(_, map)
    local size = 0
    for _ in pairs(map.entries) do
      size = size + 1
    end
    return { size = size }
  end,
  list = function(_, map, step)
    local list = {}
    for key, entry in pairs(map.entries) do
      list[#list + 1] = has_prefix(key, step.prefix) and (step.after == nil or precedes(normal(step.after), key)) and entry or nil
    end
    table.sort(list, function(a, b) return precedes(a.key, b.key) end)
    local entries, has_more = first_of(list, step.limit)
    return { entries = entries, has_more = has_more }
  end,
  watch = function(_, map, step)
    return { changes = filter(map.changes, function(change)
      return change.revision.rank > step.revision.rank and (change.type == "clear" or has_prefix(change.key, step.prefix))
    end) }
  end,
})

-- Counters

define("counter", "write", {
  add = function(_, counter, step)
    local sum = counter.sum + step.amount
    if (sum < counter.sum) ~= (step.amount < 0) then
      return { error = "too_large" }
    end
    counter.exists, counter.sum = true, sum
    return { sum = sum }
  end,
  assign = function(_, counter, step)
    if is_fenced(counter, step.lease) then
      return { error = "fenced" }
    end
    local old = counter.sum
    counter.exists, counter.sum = true, step.amount
    return { old = old }
  end,
})

define("counter", "read", {
  sum = function(_, counter)
    return { sum = counter.sum }
  end,
})

-- Queues. `jobs` has the order in which they were put or retried; `turn` is a job's place in the line of its priority.
-- `id` is the id of the put, and `worker_id` is the id that workers and replies have for the whole life of the job.

---Nil for a job that answers to the digits of its number.
local function given_id(job)
  if job.from then
    return job.worker_id
  end
  return job.id
end

local function by_number(jobs)
  local sorted = first_of(jobs)
  table.sort(sorted, function(a, b) return a.number < b.number end)
  return sorted
end

local function blocker_of(queue, job)
  for _, hold in ipairs(queue.holds) do
    if hold.key and hold.key == job.key and not job.from then
      return hold
    end
  end
  local first = job.key and not job.from and filter(queue.jobs, function(other) return other.key == job.key and not other.from end)[1]
  return first ~= job and first or nil
end

local function state_of(queue, job)
  return job.lease and "leased" or blocker_of(queue, job) and "waiting" or job.is_delayed and "delayed" or "ready"
end

local function ready_jobs(queue)
  local ready = filter(queue.jobs, function(job) return state_of(queue, job) == "ready" end)
  table.sort(ready, function(a, b) return a.priority > b.priority or a.priority == b.priority and a.turn < b.turn end)
  return ready
end

local function next_turn(world)
  world.turn = world.turn + 1
  return world.turn
end

local function line_of(job)
  return job.priority .. " " .. (job.tenant or "")
end

---The ready jobs of a tenant and a priority are a line. It gets the last turn when it begins, and when it was `served`.
local function update_lines(world, queue, served)
  local lines = {}
  for _, job in ipairs(ready_jobs(queue)) do
    local line = line_of(job)
    lines[line] = lines[line] or line ~= served and queue.lines[line] or next_turn(world)
  end
  queue.lines = lines
end

local function may_work_for(queue, tenant)
  local limits = queue.options.per_tenant
  if not tenant or not limits then
    return not queue.paused_tenants[tenant or ""]
  end
  local workers = #filter(queue.jobs, function(job) return job.lease and job.tenant == tenant end)
    + #filter(queue.holds, function(hold) return hold.tenant == tenant end)
  return workers < limits.workers and not queue.paused_tenants[tenant]
end

local function is_at_limit(queue)
  local leased = #filter(queue.jobs, function(job) return job.lease end)
  local held = #filter(queue.holds, function(hold) return hold.takes_place end)
  return leased + held >= (queue.options.concurrency or math.huge)
end

local function next_job(queue)
  if is_at_limit(queue) then
    return nil
  end
  local best
  for _, job in ipairs(filter(ready_jobs(queue), function(job) return may_work_for(queue, job.tenant) end)) do
    if not best or job.priority == best.priority and queue.lines[line_of(job)] < queue.lines[line_of(best)] then
      best = job
    end
  end
  return best
end

---A job without an id is renamed when its digits are the id of a dead letter beside it, or of a result. What a worker has seen stays.
local function rename_rivals(queue)
  for _, job in ipairs(filter(queue.jobs, function(job) return not job.id and not job.from end)) do
    local digits = tostring(job.number)
    if queue.results[digits] or filter(queue.jobs, function(other) return other.from and other.worker_id == digits end)[1] then
      job.id = "holt.job." .. digits
      job.worker_id = job.was_reserved and job.worker_id or job.id
      queue.ids[job.id] = { number = job.number, is_brief = true }
    end
  end
end

---A job has one key for life. No other job has it, unless that was put into the same queue with the same id.
local function unique_key(world, queue, id)
  local owner = id and queue.name .. "\0" .. id or {}
  return values.pattern(function(_, got)
    local is_free = world.key_of[owner] == nil and type(got) == "string" and not world.taken_keys[got]
    if is_free then
      world.key_of[owner], world.taken_keys[got] = got, true
    end
    return got ~= nil and world.key_of[owner] == got
  end, function() return world.key_of[owner] or "<a new key>" end)
end

---A job that comes back with its old `number` uses up a new number too.
local function enter(world, queue, job, number)
  queue.next = math.max(queue.next, queue.floor)
  job.queue, job.number, job.turn = queue, number or queue.next, next_turn(world)
  job.worker_id = job.worker_id or job.id or tostring(job.number)
  job.unique_key = job.unique_key or unique_key(world, queue, job.id)
  queue.results[given_id(job) or false], queue.results[job.number] = nil, nil
  queue.exists, queue.next, queue.jobs[#queue.jobs + 1], job.first_turn = true, queue.next + 1, job, job.turn
  rename_rivals(queue)
  update_lines(world, queue)
  return job
end

---For example "cancel of a leased job, key, reply".
function M.name_crossing(crossing)
  local traits = filter({ "key", "tenant", "result", "reply" }, function(trait) return crossing[trait] end)
  table.insert(traits, 1, ("%s of a %s %s"):format(crossing.op, crossing.state, crossing.is_letter and "dead letter" or "job"))
  return table.concat(traits, ", ")
end

local function note_crossing(world, job)
  local home = world.by_name[job.from] or job.queue
  world.reached[M.name_crossing({ op = world.op, state = state_of(job.queue, job), is_letter = job.from, key = job.key,
    tenant = job.tenant, result = home.options.keep, reply = job.reply or job.from and job.has_replied })] = true
end

local function leave(world, job)
  note_crossing(world, job)
  local line = filter(ready_jobs(job.queue), function(other) return line_of(other) == line_of(job) end)
  if #line == 1 and line[1] == job then -- Its line ends, also if the next job of its key begins that line again.
    job.queue.lines[line_of(job)] = nil
  end
  job.lease, job.queue.jobs = nil, filter(job.queue.jobs, function(other) return other ~= job end)
end

---A job that is taken from its worker keeps its key and its place among the workers of its tenant and of its queue.
local function hold(job)
  if job.lease then
    local key = not job.from and job.key
    local blocks_others = key or job.tenant
    table.insert(job.queue.holds, { lease = job.lease, tenant = job.tenant, key = key,
      takes_place = blocks_others or job.queue.options.concurrency })
  end
end

local function let_go(queue, lease)
  queue.holds = filter(queue.holds, function(held) return held.lease ~= lease end)
end

---A job sends one reply in its life.
local function reply(world, queue, job, result)
  if job.reply then
    enter(world, world.by_name[job.reply], { priority = 0, attempts = 0, is_delayed = false,
      body = { queue = queue.name, id = job.worker_id, state = result.state, result = result.result, error = result.why } })
    job.reply, job.has_replied = nil, true
  end
end

local function keep_result(job, result)
  local queue = job.queue
  if queue.options.keep then
    result.id = given_id(job)
    queue.results[job.number], queue.results[result.id or job.number] = result, result
  end
end

---The job leaves for good, and `result` says how.
local function finish(world, job, result)
  leave(world, job)
  keep_result(job, result)
  reply(world, job.queue, job, result)
end

local function make_dead_letter(world, queue, job)
  local result = { state = "failed", why = job.error }
  leave(world, job)
  keep_result(job, result)
  job.from, job.origin_number, job.is_failing = queue.name, job.number, false
  enter(world, world.by_name[queue.dead], job)
  reply(world, queue, job, result)
end

local function fail_attempt(world, queue, job, why, is_delayed)
  job.error, job.is_failing = why, not job.from
  if queue.attempts and job.attempts >= queue.attempts then
    make_dead_letter(world, queue, job)
  else
    job.lease, job.is_delayed, job.turn = nil, is_delayed, next_turn(world)
  end
end

---Whether the id names a job that is in the queue.
local function has_job(queue, id)
  return queue.ids[id] and filter(queue.jobs, function(job) return job.number == queue.ids[id].number and job.id == id end)[1]
end

local function letters_of(world, queue)
  return filter(queue.dead and world.by_name[queue.dead].jobs or {}, function(job) return job.from == queue.name end)
end

local function find(world, queue, id)
  local function is_named(job) return queue.ids[id] and job.number == queue.ids[id].number end
  local function is_letter(job) return job.from and job.worker_id == id end
  local function has_number(job) return job.number == id or not given_id(job) and tostring(job.number) == id end
  for _, is_meant in ipairs({ is_named, is_letter, has_number }) do
    local job = filter(queue.jobs, is_meant)[1]
    if job then
      return job
    end
  end
  return filter(letters_of(world, queue), function(job) return job.worker_id == id or job.origin_number == id end)[1]
end

---A job as a caller of `queue` sees it now.
local function view(queue, job)
  return job and { id = given_id(job) or tostring(job.number), number = job.number, queue = job.queue.name, body = job.body, key = job.key,
    state = job.queue == queue and state_of(queue, job) or "dead", priority = job.priority, attempts = job.attempts, error = job.error,
    from = job.from, lease = job.lease, tenant = job.tenant, reply = job.reply, worker_id = job.worker_id,
    origin_number = job.from and job.origin_number, unique_key = job.unique_key, expires_at = job.expires_at }
end

local function is_duplicate(queue, id)
  local known = id and queue.ids[id]
  return known and (not known.is_brief or filter(queue.jobs, function(job) return job.number == known.number end)[1])
end

local function count_new_jobs(queue, step)
  local added = {}
  local count = 0
  for i, job in ipairs(queue.kind == "queue" and step.jobs or {}) do
    if not added[job.id or i] and not is_duplicate(queue, job.id) then
      added[job.id or i] = true
      count = count + 1
    end
  end
  return count
end

local function exceeds_bound(queue, step)
  local count = count_new_jobs(queue, step)
  return count > 0 and #queue.jobs + count > (queue.options.max_jobs or math.huge)
end

local function put(world, queue, given)
  local known = given.id and queue.ids[given.id]
  if given.reply then
    world.by_name[given.reply].exists = true
  end
  if is_duplicate(queue, given.id) then
    return { is_duplicate = true, id = given.id, number = known.number }
  end
  local job = enter(world, queue, { body = given.body, id = given.id, key = given.key, priority = given.priority or 0, attempts = 0,
    tenant = given.tenant, reply = given.reply, expires_at = given.expires_at and given.expires_at + 0.0,
    is_delayed = given.delay ~= nil or (given.at or 0) > os.time() })
  if job.id then
    queue.ids[job.id] = { number = job.number }
  end
  return { is_duplicate = false, id = job.id or tostring(job.number), number = job.number }
end

local function put_all(world, queue, step)
  local results = {}
  for i, job in ipairs(step.jobs) do
    results[i] = put(world, queue, job)
  end
  return { jobs = results }
end

local function with_lease(act)
  return function(world, queue, step)
    local job = step.lease.job
    local done = job.lease == step.lease
    if done then
      act(world, queue, job, step)
    end
    return { done = done }
  end
end

---An outcome that a worker reports. If its job was removed, the outcome is refused, and the worker has let go.
local function outcome_of_worker(act)
  return function(world, queue, step)
    let_go(queue, step.lease)
    return with_lease(act)(world, queue, step)
  end
end

local function acknowledge(world, _, job, step)
  finish(world, job, { state = "done", result = step.result })
end

---The dead letters that a retry puts back. It looks for them in the dead letter queue of the queue that it names.
local function retried(world, queue, step)
  local letters = filter(ready_jobs(queue), function(job) return job.from end)
  if queue.dead then
    letters = filter(ready_jobs(world.by_name[queue.dead]), function(job) return job.from == queue.name end)
  end
  return filter(letters, function(job) return world.by_name[job.from].exists and (step.id == nil or job == find(world, queue, step.id)) end)
end

local function purge(world, queue)
  local jobs = by_number(queue.jobs)
  for _, job in ipairs(jobs) do
    note_crossing(world, job)
  end
  for _, job in ipairs(jobs) do
    hold(job)
    job.lease = nil
    reply(world, queue, job, { state = "failed", why = "it was purged" })
  end
  queue.jobs, queue.ids, queue.results = {}, {}, {}
  return { count = #jobs }
end

---An import may use up numbers. The answer tells the number of the next job, which must not have fallen.
local function later_next(queue)
  return values.pattern(function(_, got)
    queue.next = math.max(queue.next, got or 0)
    return queue.next == (got or 0)
  end, function() return ("<%d or more>"):format(queue.next) end)
end

define("queue", "write", {
  put = put_all,
  push = put_all,
  put_expired = function(world, queue, step) -- The step waits until the job has ended.
    local outcome = put_all(world, queue, step)
    if not outcome.jobs[1].is_duplicate then
      finish(world, queue.jobs[#queue.jobs], { state = "failed", why = "it expired before it could begin", reason = "expired" })
    end
    return outcome
  end,
  pop = function(world, queue)
    local job = ready_jobs(queue)[1]
    if job then
      finish(world, job, { state = "done" })
    end
    return { body = job and job.body }
  end,
  reserve = function(world, queue, step)
    local jobs = {}
    if queue.dead then -- The manual does not say which reserves create the dead letter queue.
      world.by_name[queue.dead].may_exist = true
    end
    for i = 1, queue.is_paused and 0 or step.count or math.huge do
      local job = next_job(queue)
      if not job then
        break
      end
      job.lease, job.attempts, job.was_reserved = grant(world, queue, step), job.attempts + 1, true
      job.lease.job, job.lease.fence, jobs[i] = job, values.unknown(world.fences), view(queue, job)
      update_lines(world, queue, line_of(job))
    end
    return { jobs = jobs }
  end,
  ack = outcome_of_worker(acknowledge),
  txn_ack = outcome_of_worker(acknowledge),
  snooze = outcome_of_worker(function(_, _, job, step)
    job.lease, job.attempts, job.is_delayed, job.turn = nil, job.attempts - 1, step.seconds > 0, job.first_turn
  end),
  fail = outcome_of_worker(function(world, queue, job, step)
    job.error = step.error
    make_dead_letter(world, queue, job)
  end),
  extend = with_lease(function() end),
  progress = with_lease(function(_, _, job) job.attempts, job.error, job.is_failing = 1, nil, false end),
  nack = outcome_of_worker(function(world, queue, job, step) fail_attempt(world, queue, job, step.error, step.delay ~= 0) end),
  expire = with_lease(function(world, queue, job) fail_attempt(world, queue, job, EXPIRED, false) end),
  cancel_and_expire = with_lease(function(world, queue, job, step)
    M.operations.cancel.run(world, queue, { id = job.number })
    update_lines(world, queue)
    let_go(queue, step.lease)
  end),
  cancel = function(world, queue, step)
    local job = find(world, queue, step.id)
    local before = view(queue, job)
    if job then
      hold(job)
      finish(world, job, { state = "failed", why = "it was canceled" })
      local home = job.id and (job.queue ~= queue or not step.is_part) and world.by_name[job.from]
      if home and not has_job(home, job.id) then
        home.ids[job.id] = nil
      end
      local known = job.queue.ids[job.id]
      job.queue.ids[job.id or false] = known and known.number ~= job.number and known or nil
    end
    return { done = job ~= nil, job = before }
  end,
  promote = function(world, queue, step)
    local job = find(world, queue, step.id)
    local outcome = { done = job ~= nil and job.queue == queue and job.is_delayed, job = view(queue, job) }
    if outcome.done then
      job.is_delayed, job.turn = false, job.first_turn -- the place of its put, also after a failed attempt
    end
    return outcome
  end,
  retry = function(world, queue, step)
    local letters = retried(world, queue, step)
    for _, job in ipairs(letters) do
      local home = world.by_name[job.from]
      local is_taken = filter(home.jobs, function(other) return other.number == job.origin_number end)[1]
        or (home.results[job.origin_number] or {}).state == "done"
      leave(world, job)
      job.from, job.attempts, job.is_failing = nil, 0, true
      job.id = not has_job(home, job.id or false) and job.id or nil
      home.next = math.max(home.next, job.origin_number + 1)
      enter(world, home, job, not is_taken and job.origin_number or nil)
      if job.id then -- an id that the queue has forgotten is known only as long as this job exists
        home.ids[job.id] = { number = job.number, is_brief = not home.ids[job.id] or home.ids[job.id].is_brief }
      end
    end
    return { count = #letters }
  end,
  pause = function(_, queue, step)
    queue.exists, queue.is_paused = true, step.is_paused
    return {}
  end,
  configure = function(_, queue, step)
    queue.exists, queue.has_default_backoff = true, false
    for _, name in ipairs({ "timeout", "remember", "keep", "per_tenant", "concurrency", "max_jobs" }) do
      if step.changes[name] ~= nil then
        queue.options[name] = step.changes[name] or nil
      end
    end
    return queue.options
  end,
  pause_tenant = function(_, queue, step)
    queue.exists, queue.paused_tenants[step.tenant] = queue.exists or step.is_paused, step.is_paused
    return {}
  end,
  purge = purge,
  import = function(world, queue) -- of the queue's options and pauses, without jobs
    queue.exists = true
    return purge(world, queue)
  end,
  reimport = function(_, queue) -- of an export that was just made
    queue.exists, queue.lines = true, {}
    for _, job in ipairs(queue.jobs) do
      if job.lease then -- Its attempt is spent.
        hold(job)
        job.lease, job.is_failing = nil, not job.from
      end
    end
    return { next = later_next(queue) }
  end,
})

local function jobs_in(world, queue, state)
  if state == "ready" then
    return ready_jobs(queue)
  elseif state == "dead" then
    return letters_of(world, queue)
  elseif state == "failing" then
    return filter(by_number(queue.jobs), function(job) return job.is_failing end)
  end
  return filter(by_number(queue.jobs), function(job) return state == nil or state == state_of(queue, job) end)
end

---`skip` is the number of jobs on the earlier pages. Nothing is written between two pages.
local function list_jobs(world, queue, step)
  local all = filter(jobs_in(world, queue, step.state), function(job) return step.tenant == nil or job.tenant == step.tenant end)
  local jobs, has_more = first_of({ table.unpack(all, (step.skip or 0) + 1) }, step.limit)
  for i, job in ipairs(jobs) do
    jobs[i] = view(queue, job)
  end
  return { jobs = jobs, has_more = has_more, cursor = has_more and values.unknown() or nil }
end

define("queue", "read", {
  peek = function(_, queue)
    return { body = (ready_jobs(queue)[1] or {}).body }
  end,
  job = function(world, queue, step)
    return { job = view(queue, find(world, queue, step.id)) }
  end,
  jobs = list_jobs,
  page = list_jobs,
  result = function(world, queue, step)
    local id, job = step.id, find(world, queue, step.id)
    local of_number = type(id) == "string" and queue.results[math.tointeger(id) or false]
    if type(id) == "string" and queue.results[id] then
      return queue.results[id]
    elseif job and job.queue == queue then
      return { state = "pending" }
    elseif of_number and not of_number.id then
      return of_number
    end
    return queue.results[id] or { state = "unknown" }
  end,
  options = function(_, queue)
    return queue.options
  end,
  counts = function(world, queue)
    local counts = { ready = 0, leased = 0, delayed = 0, waiting = 0, failing = 0 }
    counts.dead, counts.is_paused = #letters_of(world, queue), queue.is_paused
    for _, job in ipairs(queue.jobs) do
      local state = state_of(queue, job)
      counts[state], counts.failing = counts[state] + 1, counts.failing + (job.is_failing and 1 or 0)
    end
    return counts
  end,
  tenant_counts = function(world, queue, step)
    local function is_its(job) return job.tenant == step.tenant end
    local counts = { ready = 0, leased = 0, delayed = 0, waiting = 0, failing = 0 }
    counts.dead, counts.is_paused = #filter(letters_of(world, queue), is_its), queue.paused_tenants[step.tenant] or false
    counts.is_queue_paused = queue.is_paused or nil
    for _, job in ipairs(filter(queue.jobs, is_its)) do
      local state = state_of(queue, job)
      counts[state], counts.failing = counts[state] + 1, counts.failing + (job.is_failing and 1 or 0)
    end
    return counts
  end,
})

-- Any kind

define(nil, "write", {
  destroy = function(world, object)
    local existed = object.exists
    wipe(world, object)
    purge(world, object)
    reset(object)
    object.has_default_backoff = true -- The stored options are gone, and the API ignores a handle that `eval` has opened.
    return { done = existed }
  end,
})

-- Transactions. A step has `parts`, which are steps; it may have a `guard`, an entry with the revision that it expects.

local function run(world, step)
  local operation, object = M.operations[step.op], world.by_name[step.name]
  if operation.kind and operation.kind ~= object.kind then
    return { error = "wrong_kind" }
  elseif not step.is_part and exceeds_bound(object, step) then
    return { error = "full", never_fits = count_new_jobs(object, step) > object.options.max_jobs }
  end
  world.op = step.op
  local outcome = operation.run(world, object, step)
  for _, other in ipairs(world.objects) do
    update_lines(world, other)
  end
  return outcome
end

local function is_guard_broken(world, step)
  return step.guard and not has_revision(look(world.by_name[step.guard.name], step.guard.key), step.guard)
end

define(nil, "write", {
  txn = function(world, _, step)
    if step.aborts or is_guard_broken(world, step) then
      return { error = step.aborts and "canceled" or "contended" }
    elseif filter(step.parts, function(part) return exceeds_bound(world.by_name[part.name], part) end)[1] then
      return { error = "full" }
    end
    local parts = {}
    for i, part in ipairs(step.parts) do
      part.is_part = true
      parts[i] = run(world, part)
    end
    return { parts = parts }
  end,
})

-- Rights

local ALWAYS_WRITES = { set = true, put = true, push = true, add = true }

local function may_reply(step, may)
  local name = step.jobs and step.jobs[1].reply
  return not name or may("write", name)
end

local function allows_txn(world, step, may)
  local reads_all, writes_all, may_write, does_write = true, true, false, false
  for _, part in ipairs({ step.guard or step.parts[1], table.unpack(step.parts) }) do
    reads_all, writes_all = reads_all and may("read", part.name), writes_all and may("write", part.name)
    may_write = may_write or part.op and M.operations[part.op].right == "write"
    does_write = does_write or ALWAYS_WRITES[part.op]
    if part.id and not may("write", world.by_name[part.name].dead or part.name) or not may_reply(part, may) then
      return nil
    end
  end
  if writes_all or reads_all and not may_write then
    return true
  elseif (does_write or not may_write) and not step.aborts and not is_guard_broken(world, step) then
    return false
  end
end

---What these operations may do to the dead letter queue. Without that right, one way refuses where another hides the letters.
local LETTERS = { fail = "write", nack = "write", cancel = "write", retry = "write", job = "read", jobs = "read", counts = "read",
  promote = "read", page = "read" }

---Whether the caller has the rights for a step.
---@param may fun(right: string, name: string): boolean
---@return boolean|nil is_allowed nil where the manual does not say.
function M.allows(world, step, may)
  local right, object = M.operations[step.op].right, world.by_name[step.name]
  local letters = step.op == "retry" and retried(world, object, step)
  local finds_nothing = letters and not letters[1] or step.op == "destroy" and not object.exists
    or step.op == "purge" and not object.jobs[1] or step.op == "remove_at" and look(object, step.key).value == nil
    or (step.op == "update_if" or step.op == "remove_if") and not has_value(look(object, step.key), step)
  if step.op == "txn" then
    return allows_txn(world, step, may)
  elseif step.op == "set_leased" and step.owner.name == "api" and not may("read", "lock:" .. step.lease.object.name) then
    return nil -- The node that serves the API must read the lock, while the token needs no such right.
  elseif finds_nothing and not may("write", step.name) and may("read", step.name) then
    return nil -- a reader may be told that there is nothing to do
  elseif not may(right, object.kind == "lock" and "lock:" .. step.name or step.name) or not may_reply(step, may) then
    return false
  end
  local origin = step.op == "cancel" and (find(world, object, step.id) or {}).from
  if origin and not may("write", origin) then
    return nil -- the letter goes, and its id stays
  end
  for _, job in ipairs(letters or {}) do
    if not (may("write", job.from) and may("write", job.queue.name)) then
      return false
    end
  end
  local names_dead_queue = step.op == "reserve" or step.op == "configure"
  if letters and filter(object.jobs, function(job) return job.from and not may("write", job.from) end)[1] then
    return nil -- A letter that would stay may need the right too.
  elseif names_dead_queue and object.dead and not may("write", object.dead) then
    return false
  elseif object.dead and LETTERS[step.op] and not may(LETTERS[step.op], object.dead) then
    return nil
  end
  return true
end

function M.apply(world, step)
  world.revision = nil
  return run(world, step)
end

return M
