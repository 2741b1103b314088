--- Draws the trials of one seed, and the trouble that they meet. node.lua executes a trial, and model.lua judges it.
--
-- A trial charges, sleeps for `lead` seconds, and waits for the signal "quit". With the signal it refunds, and without it it delivers.
-- The application writes the start and the signal into the outbox. The signal comes near the deadline, and the deadline near the trouble.
-- Some trials are children. The application starts the parent, which may start the trial after its signal and after its deadline.
-- All times are those of the simulation.
local dice = require("holt.test.sim.dice")

local TRIALS = 8
local CALM = 2.5 -- Seconds before the trouble begins.
local LONG_OUTAGE = 65 -- Seconds; a wait outlasts any absence of the relay.
local IS_RESTORE = { backup = true, directories = true }
local PHASES = { "before the run", "before the wait", "during the wait" } -- When the trouble begins, which for a restore is its backup.

---@class Trouble
---@field way string One of the `ways` of the conditions.
---@field begins number
---@field ends number
---@field downtime number Of a restore: seconds until the members start.
---@field relay_delay number Of a restore: further seconds until the relay reaches its database.

local Draw = {}
Draw.__index = Draw

function Draw:any(list)
  return list[self.random(#list)]
end

function Draw:one_in(times)
  return self.random(times) == 1
end

function Draw:between(least, most)
  return least + (most - least) * self.random(1000) / 1000
end

function Draw:trouble(conditions)
  local trouble = { way = self:any(conditions.ways), begins = self.now + CALM }
  trouble.ends = trouble.begins + self:between(3, 7)
  if conditions.may_last and self:one_in(12) then
    trouble.ends = trouble.ends + LONG_OUTAGE
  end
  trouble.downtime = self:any { 0, self:between(0, 3) }
  trouble.relay_delay = self:any { 0, self:between(0, 4) }
  return trouble
end

-- The times at which the run starts and its wait begins, if nothing delays them.
function Draw:beginning(phase, trouble)
  local before, after = self:between(self.now, trouble.begins - 1), trouble.begins + self:between(0.1, 1)
  if phase == "before the run" then
    return after, after + self:any { 0, self:between(0, 1) }
  elseif phase == "before the wait" then
    return before, after
  end
  return before, before + self:any { 0, self:between(0, 0.7) }
end

-- A signal is `written` by a transaction that `commits` at once, or slowly.
function Draw:signal(trial, deadline)
  local distance = self:any { self:between(0.06, 0.3), self:between(0.3, 2.5) }
  local written = math.max(trial.starts + 0.01, deadline + self:any { -distance, distance })
  return { written = written, commits = written + self:any { 0, 0, 0, self:between(0, 1) } }
end

-- A parent sleeps until the trial is due to start, and then spends `pricing` seconds in a step.
function Draw:parent(trial, trouble)
  local starts = self:between(self.now, math.min(trial.starts, trouble.begins - 1))
  return { starts = starts, pricing = self:any { 0, self:between(0, 1), self:between(1, 4) } }
end

function Draw:trial(id, trouble, conditions)
  local trial = { id = id, phase = self:any(PHASES), has_fixed_deadline = self:one_in(5) }
  local starts, waits = self:beginning(trial.phase, trouble)
  local deadline = self:between(math.max(waits + 0.5, trouble.begins - 0.5), math.min(trouble.ends, trouble.begins + 7) + 1.5)
  trial.starts, trial.lead, trial.timeout = starts, waits - starts, deadline - waits
  trial.signal = not self:one_in(8) and self:signal(trial, deadline) or nil
  if conditions.is_unlisted or self:one_in(2) then
    trial.parent = self:parent(trial, trouble)
    -- A child that starts again after a restore looks new, so only `at` keeps its deadline.
    trial.has_fixed_deadline = IS_RESTORE[trouble.way] or not self:one_in(4)
  end
  trial.rounds = { { { id = id .. "/charge", undo_failures = 0 }, { id = id .. "/delivery" } } } -- For the provider.
  return trial
end

---@param seed integer
---@param conditions table One of the `CONDITIONS` of scenario.lua.
---@param now number No trial starts before it.
---@return table[] trials
---@return Trouble
return function(seed, conditions, now)
  local draw = setmetatable({ random = dice(seed, 102), now = now }, Draw)
  local trouble, trials = draw:trouble(conditions), {}
  for number = 1, TRIALS do
    trials[number] = draw:trial("t" .. number, trouble, conditions)
  end
  return trials, trouble
end
