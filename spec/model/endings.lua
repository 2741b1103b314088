--- Episodes that bring a job into a state, end it in one way, and look at all that the end must keep, send and free.
-- Random steps seldom get that far. An episode only chooses steps: the answers are those of the model.
local HOUR = require("spec.model.steps").HOUR
local objects = require("spec.model.objects")

local M = {}

local EPISODES = 6 -- of a seed
local TRAITS = { "key", "tenant", "result", "reply" }

---The operations that end a job in each state, beside those that end any job.
local ENDS = {
  { state = "ready", "pop" },
  { state = "delayed" },
  { state = "waiting" },
  { state = "leased", "ack", "txn_ack", "fail", "nack", "expire", "cancel_and_expire" },
  { state = "ready", is_letter = true, "pop", "retry" },
  { state = "leased", is_letter = true, "ack", "txn_ack" },
}
local NEEDS_SCRIPT = { txn_ack = true, expire = true, cancel_and_expire = true }

---Each end of each state, with each set of traits.
M.CROSSINGS = {}
for bits = (1 << #TRAITS) - 1, 0, -1 do
  for _, row in ipairs(ENDS) do
    for _, op in ipairs({ "cancel", "purge", "import", "destroy", table.unpack(row) }) do
      local crossing = { op = op, state = row.state, is_letter = row.is_letter }
      for i, trait in ipairs(TRAITS) do
        crossing[trait] = bits >> (i - 1) & 1 == 1
      end
      local needs_key = row.state == "waiting" or op == "cancel_and_expire"
      if crossing.key or not needs_key then
        table.insert(M.CROSSINGS, crossing)
      end
    end
  end
end

local Episode = {}
Episode.__index = Episode

function Episode:take(op, queue, step)
  step = step or {}
  step.op, step.name, step.kind = op, queue.name, "queue"
  return self.story:take_given(step)
end

function Episode:put(job)
  job.body = self.dice:roll(1000)
  job.key = self.crossing.key and "k" or nil
  job.tenant = self.crossing.tenant and "acme" or nil
  job.reply = self.crossing.reply and self.replies.name or nil
  self:take("put", self.queue, { jobs = { job }, needs_script = self.crossing.reply })
  return self.queue.jobs[#self.queue.jobs]
end

---@return table|nil lease
function Episode:reserve(queue)
  local job = self:take("reserve", queue, { count = 1, needs_script = NEEDS_SCRIPT[self.crossing.op] }).jobs[1]
  return job and job.lease
end

function Episode:fail()
  self:take(self.dice:pick({ "fail", "nack" }), self.queue, { lease = self:reserve(self.queue), error = "no" })
end

---Put a job and bring it into the state, at times by way of a retry or an export. Another job of its key and tenant follows it.
function Episode:prepare()
  local crossing, dice, queue = self.crossing, self.dice, self.queue
  self:take("configure", queue, { needs_script = not queue.exists, changes = { attempts = queue.attempts, dead = queue.dead,
    keep = crossing.result and HOUR, per_tenant = { workers = 1 } } })
  if crossing.state == "waiting" then
    self:put({})
  end
  local job = self:put({ id = dice:rarely(2, { self.id }), delay = crossing.state == "delayed" and HOUR or nil })
  local may_detour = crossing.state == "ready" or crossing.state == "leased"
  if may_detour and not crossing.reply and dice:roll(3) == 1 then -- The failure would use up the reply.
    self:fail()
    self:take("retry", self.letters)
  end
  if crossing.is_letter then
    self:fail()
  end
  self:put({})
  if dice:roll(4) == 1 then
    self:take("reimport", job.queue)
  end
  if crossing.state == "leased" then
    self:reserve(job.queue)
  end
  return job
end

function Episode:finish(job)
  local op, queue, step = self.crossing.op, job.queue, {}
  if op == "cancel" or op == "retry" and self.dice:roll(2) == 1 then
    queue = self.dice:pick({ queue, self.queue })
    step.id = job.worker_id
  elseif op == "ack" or op == "txn_ack" then
    step.lease, step.result = job.lease, job.body
  elseif op == "fail" or op == "nack" then
    step.lease, step.error = job.lease, "never"
  elseif NEEDS_SCRIPT[op] then
    step.lease = job.lease
  end
  self:take(op, queue, step)
end

function Episode:inspect(job)
  self:take("result", self.queue, { id = job.worker_id })
  self:take("job", self.queue, { id = job.worker_id })
  self:take("jobs", self.queue)
  if job.tenant then
    self:take("tenant_counts", self.queue, { tenant = job.tenant })
    self:take("page", self.queue, { tenant = job.tenant, state = self.dice:pick({ "ready", "waiting", "dead" }), limit = 1 })
  end
end

---Acknowledge each job that a worker can get.
function Episode:drain()
  for lease in function() return self:reserve(self.queue) end do
    self:take("ack", self.queue, { lease = lease })
  end
end

---The worker of a job that has ended comes back. An extension does not let go of the key, and any outcome does.
function Episode:let_go(lease)
  if self.dice:roll(3) == 1 then
    self:take("extend", lease.object, { lease = lease })
    self:drain()
  end
  local op = self.dice:pick({ "ack", "nack", "snooze" })
  self:take(op, lease.object, { lease = lease, seconds = op == "snooze" and 0 or nil })
  self:drain()
end

function Episode:tidy()
  for _, queue in ipairs({ self.letters, self.replies }) do
    self:take("jobs", queue)
    if queue.jobs[1] then
      self:take("purge", queue)
    end
  end
end

function Episode:play()
  local job = self:prepare()
  local lease = job.lease
  self:finish(job)
  self:inspect(job)
  self:put({ id = job.id })
  self:drain()
  if lease then
    self:let_go(lease)
  end
  self:take("result", self.queue, { id = job.worker_id })
  self:tidy()
end

---The objects of a seed.
function M.cast(seed)
  local name = "ends.s" .. seed
  return { { kind = "queue", name = name, attempts = 1, dead = name .. ".dead" }, { kind = "queue", name = name .. ".replies" },
    { kind = "queue", name = name .. ".dead" } }
end

---Play the episodes of a seed. Any hundred seeds in a row have all crossings.
function M.play(story)
  local queue, replies, letters = table.unpack(story.world.objects)
  for i = 1, EPISODES do
    local crossing = M.CROSSINGS[((story.seed - 1) * EPISODES + i - 1) % #M.CROSSINGS + 1]
    setmetatable({ story = story, dice = story.dice, crossing = crossing, id = "e" .. i, queue = queue, replies = replies,
      letters = letters }, Episode):play()
  end
end

---The names of the crossings that the model has not gone through.
---@param reached table<string, true>
function M.missed(reached)
  local missed = {}
  for _, crossing in ipairs(M.CROSSINGS) do
    local name = objects.name_crossing(crossing)
    if not reached[name] then
      table.insert(missed, name)
    end
  end
  return missed
end

return M
