--- What a seed draws: the names of its objects, the rules of its tokens, and steps with awkward keys and values.
local json = require("holt.json")
local objects = require("spec.model.objects")

local M = {}

M.HOUR = 3600 -- of every delay, lease and time to live: none ends during a run

local PAST, FUTURE = 1000000000, 4000000000 -- seconds since 1970
local WORDS = { "pay", "mail", "conf" }

local function joined(a, b)
  return table.move(b, 1, #b, #a + 1, table.move(a, 1, #a, 1, {}))
end

local TEXT_KEYS = { "a", "a", "ab", "a/b", "b", "7", ".", "..", "../a", "a//b", "/", "a b+c", "%2F", "?x=1#y", "é", "a\0b", "a\n", "",
  ("k"):rep(300) }
local BYTE_KEYS, OTHER_KEYS = { "\255", "a\200" }, { 7, 7.0, -1, 300, math.maxinteger, false, true, 1.5 }
local PLAIN_VALUES = { 0, 1, 9, 9.0, -0.0, 0.1, 1e300, (1 << 53) + 1, math.mininteger, false, true, "", "x", "9", "null", "é\0\n\"\\",
  ("v"):rep(3000), {}, { 1, "two", { three = 3.0 } }, { a = { b = false }, [""] = json.null }, { ["$bytes"] = "/wA=" } }
local LISTS, NOT_JSON = { json.array(), { list = json.array() } }, { "\255\0", "\255\\x00", { blob = "\200" }, math.huge }

---By what a way speaks.
local KEYS = { lua = joined(joined(TEXT_KEYS, BYTE_KEYS), OTHER_KEYS), json = joined(TEXT_KEYS, OTHER_KEYS),
  http = joined(TEXT_KEYS, BYTE_KEYS) }
local VALUES = { lua = joined(PLAIN_VALUES, NOT_JSON), json = joined(PLAIN_VALUES, LISTS),
  http = joined(joined(PLAIN_VALUES, LISTS), NOT_JSON) }
local IDS, AMOUNTS = { "j1", "j2", "j3", "a/b", "..", "é ?" }, { 1, 1, 5, -3, 0, 1 << 53, math.maxinteger, math.mininteger }

local TENANTS = { "acme", "acme", "b", "é /?" }
local STATES = { "ready", "ready", "leased", "delayed", "waiting", "dead", "failing" }

local Dice = {}
Dice.__index = Dice

---Chance from a seed alone (splitmix64), since several seeds run at a time.
function M.dice(seed)
  return setmetatable({ state = seed }, Dice)
end

function Dice:roll(sides)
  self.state = self.state + 0x9e3779b97f4a7c15
  local z = (self.state ~ self.state >> 30) * 0xbf58476d1ce4e5b9
  z = (z ~ z >> 27) * 0x94d049bb133111eb
  return ((z ~ z >> 31) >> 1) % sides + 1
end

function Dice:pick(list)
  return list[self:roll(math.max(#list, 1))]
end

---One of the list at one time in `times`, else nil.
function Dice:rarely(times, list)
  if self:roll(times) == 1 then
    return self:pick(list)
  end
end

local function rule(dice, declared)
  local verb, word = dice:pick({ "read", "write", "write", "lock" }), dice:pick(WORDS)
  local pattern = dice:pick({ ">", word .. ".>", "*." .. word .. ".>", word .. ".*.*", "*.*.*", dice:pick(declared).name,
    dice:pick(declared).name, verb == "lock" and "*.*" or "lock:" .. word .. ".>" })
  return ("%s %s %s"):format(dice:pick({ "allow", "allow", "deny" }), verb, pattern)
end

---The objects and tokens of a seed. The rules of certificates are fixed, so the names decide what each client may do.
function M.cast(seed)
  local dice, declared, tokens = M.dice(~seed), {}, {}
  for i, kind in ipairs({ "map", "map", "counter", "lock", "queue", "queue", "queue" }) do
    declared[i] = { kind = kind, name = ("%s.%s.s%d-%d"):format(dice:pick(WORDS), dice:pick(WORDS), seed, i) }
  end
  local first, second, dead = table.unpack(declared, 5)
  dead.name = dice:pick({ dead.name, first.name .. ".dead" })
  first.attempts, first.dead = dice:roll(2), dead.name
  if dice:roll(2) == 1 then
    second.attempts, second.dead = 1, dead.name
  end
  for i = 1, 3 do
    tokens[i] = { name = ("t%d-%d"):format(seed, i), secret = ("secret-of-seed-%d-%d"):format(seed, i), rules = {} }
    for j = 1, i == 1 and 0 or dice:roll(4) do
      tokens[i].rules[j] = rule(dice, declared)
    end
  end
  return declared, tokens
end

-- Each function below draws the fields of an operation. `d` has the dice, the world, the object, the way and its owner of leases.

local function key(d)
  local present = {}
  for _, candidate in ipairs(KEYS[d.way.speaks]) do
    present[#present + 1] = d.object.entries[candidate] and { candidate } or nil
  end
  return (d.dice:roll(3) > 1 and d.dice:pick(present) or { d.dice:pick(KEYS[d.way.speaks]) })[1]
end

local function value(d)
  return d.dice:pick(VALUES[d.way.speaks])
end

local function keyed(d)
  return { key = key(d) }
end

local function written(d)
  return { key = key(d), value = value(d), ttl = d.way.has_options and d.dice:rarely(5, { M.HOUR }) or nil }
end

local function expecting(draw)
  return function(d)
    local step = draw(d)
    step.expected = value(d)
    for _, candidate in ipairs(d.dice:roll(3) > 1 and VALUES.lua or {}) do
      if d.object.entries[step.key] and d.object.entries[step.key].value == candidate then
        step.expected = candidate
      end
    end
    return step
  end
end

---A revision that an answer has told: the present one of the key, or any.
local function at_revision(draw)
  return function(d)
    local step = draw(d)
    step.revision = (d.dice:roll(3) > 1 and d.object.entries[step.key] or d.dice:pick(d.object.changes) or {}).revision
    return step.revision and step.revision.value and step
  end
end

local function leases(d, is_wanted)
  local list = {}
  for _, lease in ipairs(d.world.leases) do
    list[#list + 1] = is_wanted(lease) and lease or nil
  end
  return list
end

local function leased(d)
  local own = leases(d, function(lease) return lease.object == d.object and lease.owner == d.owner end)
  return own[1] and { lease = d.dice:roll(3) > 1 and own[#own] or d.dice:pick(own) }
end

---Half of these steps have the fence of a holder of the lock, present or past.
local function fenced(draw)
  return function(d)
    local step = draw(d)
    step.lease = d.way.has_options and d.dice:rarely(2, leases(d, function(lease) return lease.object.kind == "lock" end)) or nil
    return step
  end
end

---A write whose lease is a hold of this caller, mostly its last one.
local function written_with_lease(d)
  local own = leases(d, function(lease) return lease.object.kind == "lock" and lease.owner == d.owner end)
  return own[1] and { key = key(d), value = value(d), lease = d.dice:rarely(4, own) or own[#own] }
end

local function prefix(d)
  return d.dice:rarely(2, { "", "a", "a/", ".", "é" })
end

local function job(d)
  local dice = d.dice
  local drawn = { body = value(d), id = dice:rarely(2, IDS), key = dice:rarely(3, { "k", "k", "é" }) }
  drawn.priority, drawn.delay = dice:rarely(4, { -100, 1, 100 }), dice:rarely(6, { M.HOUR })
  drawn.at = not drawn.delay and dice:rarely(8, { PAST, FUTURE }) or nil
  drawn.tenant, drawn.expires_at = dice:rarely(2, TENANTS), dice:rarely(4, { FUTURE })
  drawn.reply = d.way.name == "script" and d.object.dead and dice:rarely(2, { d.object.dead }) or nil
  return drawn
end

local function job_id(d)
  local known = d.dice:pick(d.dice:roll(3) == 1 and d.object.dead and d.world.by_name[d.object.dead].jobs or d.object.jobs)
  local id = known and d.dice:pick({ known.worker_id, known.id or known.number, known.number })
  return { id = id or d.dice:pick(IDS) }
end

local function batch(d, draw)
  local jobs = {}
  for i = 1, d.dice:roll(d.way.batch or 1) do
    jobs[i] = draw(d)
  end
  return { jobs = jobs }
end

local function acknowledged(d)
  local step = leased(d)
  return step and { lease = step.lease, result = d.dice:rarely(1, { false, 7, "é", { a = { 1.5 } } }) }
end

local function still_leased(d)
  local step = leased(d)
  return step and step.lease.job.lease == step.lease and step
end

---The manual does not say which rights an import needs for the queues that its jobs and options name.
local function imported(d)
  return d.object.exists and not d.owner.rules[1] and {}
end

local function plain()
  return {}
end

local function amount(d)
  return { amount = d.dice:pick(AMOUNTS) }
end

---By operation: how often, and its fields; no fields if the world has nothing to do it with.
local DRAWS = {
  set = { 8, fenced(written) },
  set_leased = { 16, written_with_lease },
  insert = { 2, written },
  remove = { 2, keyed },
  update_if = { 2, expecting(written) },
  remove_if = { 1, expecting(keyed) },
  update_at = { 4, at_revision(written) },
  remove_at = { 2, at_revision(keyed) },
  clear = { 1, plain },
  get = { 5, keyed },
  size = { 1, plain },
  list = { 4, function(d)
    local step = { prefix = prefix(d) or d.way.speaks == "http" and "" or nil, limit = d.dice:pick({ 1, 2, 100 }) }
    if d.dice:roll(3) == 1 then
      step.after = key(d)
    end
    return d.way.name == "shell" and step.limit == 100 and { limit = 100 } or step -- two of its forms list only whole maps
  end },
  watch = { 3, at_revision(function(d) return { prefix = prefix(d) } end) },
  add = { 4, amount },
  assign = { 2, fenced(amount) },
  sum = { 2, plain },
  lock = { 4, plain },
  prolong = { 2, leased },
  unlock = { 8, leased },
  holders = { 1, plain },
  put = { 10, function(d) return batch(d, job) end },
  push = { 2, function(d) return batch(d, function() return { body = value(d) } end) end },
  put_expired = { 5, function(d)
    local drawn = job(d)
    drawn.expires_at = PAST
    return not d.owner.rules[1] and { jobs = { drawn } } -- The wait needs the right to read.
  end },
  pop = { 2, plain },
  reserve = { 12, function(d) return (d.object.jobs[1] or d.dice:roll(6) == 1) and { count = d.dice:roll(d.way.batch or 1) } end },
  ack = { 8, acknowledged },
  txn_ack = { 4, acknowledged },
  expire = { 6, still_leased },
  cancel_and_expire = { 0 }, -- Only endings.lua takes this step.
  import = { 1, imported },
  reimport = { 1, imported },
  snooze = { 5, function(d)
    local step = leased(d)
    return step and { lease = step.lease, seconds = d.dice:pick({ 0, M.HOUR }) }
  end },
  fail = { 10, function(d)
    local step = d.object.dead and leased(d)
    return step and step.lease.job.lease == step.lease and { lease = step.lease, error = "never" }
  end },
  result = { 4, function(d) return d.dice:roll(2) == 1 and job_id(d) or { id = d.dice:pick({ d.dice:pick(IDS), 0, 1, "0" }) } end },
  extend = { 3, leased },
  progress = { 5, leased },
  nack = { 40, function(d)
    local step = leased(d)
    local usual_delay = d.object.has_default_backoff and M.HOUR or nil -- The default of a second may end during a run.
    return step and (step.lease.job.lease or d.dice:roll(8) == 1)
      and { lease = step.lease, error = d.dice:pick({ "no", "é\n" }), delay = d.dice:rarely(2, { 0, 0, M.HOUR }) or usual_delay }
  end },
  cancel = { 4, job_id },
  promote = { 3, job_id },
  retry = { 6, function(d)
    local has_letters = d.world.by_name[d.object.dead or d.object.name].jobs[1]
    local step = (has_letters or d.dice:roll(6) == 1) and { id = d.dice:rarely(2, { job_id(d).id }) }
    return step and { id = step.id }
  end },
  pause = { 1, function(d) return { is_paused = not d.object.is_paused and d.dice:roll(2) == 1 } end },
  configure = { 3, function(d) -- with the options of the scripts, which a destroy may have removed
    local times = { M.HOUR, 2 * M.HOUR, false }
    return { changes = { attempts = d.object.attempts, dead = d.object.dead, backoff = { min = M.HOUR, max = M.HOUR },
      [d.dice:pick({ "timeout", "remember" })] = d.dice:pick(times), keep = d.dice:roll(5) > 1 and M.HOUR,
      per_tenant = d.dice:roll(2) == 1 and { workers = d.dice:roll(2) }, concurrency = d.dice:roll(2) == 1 and d.dice:roll(3),
      max_jobs = d.object.dead ~= nil and d.dice:roll(3) == 1 and d.dice:roll(5) } }
  end },
  options = { 1, plain },
  pause_tenant = { 2, function(d) return { tenant = d.dice:pick(TENANTS), is_paused = d.dice:roll(3) == 1 } end },
  tenant_counts = { 2, function(d) return { tenant = d.dice:pick(TENANTS) } end },
  purge = { 1, function(d) return d.dice:roll(2) == 1 and {} end },
  peek = { 1, plain },
  job = { 3, job_id },
  jobs = { 3, function(d)
    return { state = d.dice:rarely(1, { "ready", "leased", "delayed", "waiting", "dead", "failing", false }) or nil,
      limit = d.way.speaks ~= "lua" and d.dice:pick({ 1, 100 }) or nil }
  end },
  page = { 8, function(d)
    local some = d.dice:pick(d.object.jobs)
    return some and { state = d.dice:rarely(2, STATES), tenant = d.dice:rarely(2, { some.tenant }), limit = d.dice:pick({ 1, 1, 2 }) }
  end },
  counts = { 2, plain },
  destroy = { 1, function(d) return d.object.kind ~= "lock" and {} end },
}

local PARTS = { map = { "set", "set", "insert", "remove", "get", "list", "size" }, counter = { "add", "sum" },
  queue = { "put", "put", "push", "pop", "peek", "cancel", "promote" } }

---One part for each of some objects; a write of a map may be read again.
DRAWS.txn = { 6, function(d)
  local step = { parts = {}, aborts = d.dice:roll(10) == 1 }
  for _, object in ipairs(d.world.objects) do
    local inner, op = setmetatable({ object = object }, { __index = d }), d.dice:rarely(3, PARTS[object.kind] or {})
    if (op == "pop" or op == "peek") and object == d.world.objects[#d.world.objects] and step.parts[1] then
      op = nil -- a transaction does not see the replies that its earlier parts send
    end
    for _, name in ipairs({ op, op and object.kind == "map" and d.dice:rarely(2, { "get", "list", "size" }) or nil }) do
      local part = DRAWS[name][2](inner)
      part.op, part.name, part.kind, part.lease = name, object.name, object.kind, nil
      step.parts[#step.parts + 1] = (name ~= "add" or math.abs(object.sum + 0.0) + math.abs(part.amount + 0.0) < 2 ^ 62) and part or nil
    end
    if object == d.object and object.kind == "map" and d.dice:roll(2) == 1 then
      step.guard = at_revision(keyed)(inner) or keyed(inner)
      step.guard.name = object.name
    end
  end
  return step.parts[1] and step
end }

local URN, CREATES = {}, { set = true, put = true, push = true, add = true }
for name in pairs(objects.operations) do
  for _ = 1, DRAWS[name][1] do
    URN[#URN + 1] = name
  end
end
table.sort(URN)

---A step that this way can ask for, or nil. `focus` is the kind of object that most steps of the seed concern.
function M.draw(dice, world, focus, way, owner)
  local op, object = dice:pick(URN), dice:pick(world.objects)
  local kind = objects.operations[op].kind or object.kind
  local is_stray = kind ~= object.kind and CREATES[op] and object.exists and dice:roll(30) == 1
  if not way.forms[op] or kind ~= object.kind and not is_stray or kind ~= focus and dice:roll(4) > 1 then
    return nil
  end
  local step = DRAWS[op][2]({ dice = dice, world = world, object = object, way = way, owner = owner })
  if step then
    step.op, step.name, step.kind, step.owner, step.is_stray = op, object.name, kind, owner, is_stray
  end
  return step or nil
end

return M
