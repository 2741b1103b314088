--- Writes the trials of a seed into the outbox, and meanwhile takes the relay or the quorum away, or restores the cluster.
-- An operator who finds a run stuck asks the provider: a trial that was delivered times out, and any other takes its signal.
local backups = require("spec.workflow.generated.ledger.backups")
local generate = require("spec.workflow.generated.ledger.deadlines.generator")
local judge = require("spec.workflow.generated.ledger.deadlines.model")
local lists = require("holt.util.lists")
local new_provider = require("spec.workflow.generated.ledger.provider")
local tables = require("holt.util.tables")

local SCRIPT = "spec/workflow/generated/ledger/deadlines/node.lua"
local POLL = 1 -- Seconds between two looks at the runs.
local TIMEOUT = 60 -- Seconds in which the runs must end after the trouble.

local RELAY_AWAY = { "relay stopped", "relay crashed", "relay frozen", "relay without cluster", "relay without database" }
local QUORUM_LOST = { "majority crashed", "majority frozen", "members cut off", "all members stopped" }
local ALL_DOWN = { "all members stopped", "all members crashed" }

local M = {}

---`relays` and `workers` are patterns for the names of nodes. Each seed draws one of the `ways`.
---With `is_unlisted`, all trials are children, and the option `feeds` lacks their workflow.
M.CONDITIONS = {
  ["no trouble"] = { members = 1, relays = "n", workers = "n", ways = { "none" } },
  ["an absent relay, at members"] = { members = 1, clients = 1, relays = "c1", workers = "n", ways = RELAY_AWAY, may_last = true },
  ["an absent relay, at clients"] = { members = 1, clients = 2, relays = "c1", workers = "c2", ways = RELAY_AWAY, may_last = true },
  ["a lost quorum, at members"] = { members = 3, relays = "n", workers = "n", ways = QUORUM_LOST },
  ["a lost quorum, at clients"] = { members = 3, clients = 2, relays = "c1", workers = "c2", ways = QUORUM_LOST },
  ["unlisted children, at one member"] = { members = 1, relays = "n", workers = "n", ways = ALL_DOWN, is_unlisted = true },
  ["unlisted children, at three members"] = { members = 3, relays = "n", workers = "n", ways = ALL_DOWN, is_unlisted = true },
  ["a restored backup, at members"] = { members = 1, relays = "n", workers = "n", ways = { "backup" } },
  ["a restored backup, at clients"] = { members = 1, clients = 2, relays = "c1", workers = "c2", ways = { "backup" } },
  ["restored directories, at members"] = { members = 3, relays = "n", workers = "n", ways = { "directories" } },
  ["restored directories, at clients"] = { members = 1, clients = 2, relays = "c1", workers = "c2", ways = { "directories" } },
}

---The options of `test.sim` under these conditions, with `more` added.
function M.options(conditions, more)
  local env = { MEMBERS = tostring(conditions.members), RELAYS = conditions.relays, WORKERS = conditions.workers }
  env.FEEDS = conditions.is_unlisted and "plan" or "trial"
  return tables.merged({ script = SCRIPT, nodes = conditions.members, clients = conditions.clients, env = env }, more)
end

local Play = {}
Play.__index = Play

function Play:run_until(time)
  self.s:run(math.max(0, time - self.s:now()))
end

-- Call a method of `s` for each of these nodes.
function Play:all(method, names)
  for _, name in ipairs(names) do
    self.s[method](self.s, name)
  end
end

-- The application and the operator

function Play:write(trial)
  local s, signal = self.s, trial.signal
  local wait = { timeout = trial.timeout }
  if trial.has_fixed_deadline then
    wait = { at = self.epoch + trial.starts + trial.lead + trial.timeout }
  end
  local workflow = "trial"
  local input = { lead = trial.lead, wait = wait }
  if trial.parent then
    workflow = "plan"
    input = { at = self.epoch + trial.starts, pricing = trial.parent.pricing, trial = input }
  end
  s:at((trial.parent or trial).starts, function()
    self.db:commit(function(outbox) outbox:start(workflow, trial.id, input) end)
    if signal then
      self:run_until(signal.written)
      self.db:commit(function(outbox)
        outbox:signal("trial", trial.id, "quit")
        self:run_until(signal.commits)
      end)
      s:note("the signal for %s is committed", trial.id)
    end
  end)
end

local LOOK = [[
  local found = {}
  for _, id in ipairs(...) do
    local run = trials:get(id) or { steps = {} }
    local wait = require("holt.util.lists").find_by(run.steps, "kind", "wait") or {}
    found[id] = { state = run.state, error = run.error, held_by = run.held_by and run.held_by.kind, due = wait.due }
    found[id].parent_state = (plans:get(id) or {}).state
  end
  return found]]

function Play:look()
  local found = assert(self.s:eval("n1", LOOK, lists.pluck(self.trials, "id")))
  for _, run in pairs(found) do
    run.deadline = run.due and run.due - self.epoch
  end
  return found
end

function Play:is_delivered(id)
  return self.seen.ledger[id .. "/delivery"] ~= nil
end

function Play:decide(id, why)
  local skip = self:is_delivered(id) and "cooling off" or nil
  self.s:note("%s is stuck, and gets a %s: %s", id, skip and "skip" or "retry", why)
  self.seen.runs[id].stuck = why
  self.s:eval("n1", "trials:retry(...)", id, { skip = skip })
end

function Play:see_to_end()
  local deadline = self.s:now() + TIMEOUT
  repeat
    self.s:run(POLL)
    local found, open = self:look(), 0
    for _, trial in ipairs(self.trials) do
      local run = found[trial.id]
      self.seen.runs[trial.id] = tables.merged(self.seen.runs[trial.id], run)
      if run.state == "stuck" then
        self:decide(trial.id, run.error)
      end
      local is_open = run.state ~= "done" and run.state ~= "failed"
      local has_open_parent = trial.parent and run.parent_state ~= "done"
      if is_open or has_open_parent then
        open = open + 1
      end
    end
  until open == 0 or self.s:now() > deadline
end

-- The trouble

-- The model needs what the restore is about to erase.
function Play:remember()
  for id, run in pairs(self:look()) do
    self.seen.runs[id].former_deadline = run.deadline
  end
end

-- The members are down, and have their old data.
function Play:start_restored()
  local s = self.s
  s:note("the cluster is restored")
  self.seen.is_restored = true
  for _, row in ipairs(self.db:outbox()) do
    if row.kind == "signal" then
      self.seen.runs[row.run].was_numbered = row.number ~= nil
    end
  end
  for id, run in pairs(self.seen.runs) do
    run.was_delivered = self:is_delivered(id)
  end
  s:cut(self.relays, self.db)
  s:run(self.trouble.downtime)
  self:all("restart", self.members)
  s:run(self.trouble.relay_delay)
  s:heal(self.relays, self.db)
end

-- Each way begins its trouble, and returns the function that ends it.
local WAYS = {}

function WAYS.none()
  return function() end
end

local function outage(begin, finish, nodes_of)
  return function(self)
    local names = nodes_of(self)
    self:all(begin, names)
    return function() self:all(finish, names) end
  end
end

local function relays(self)
  return self.relays
end

local function members(self)
  return self.members
end

local function majority(self)
  local names = lists.joined(self.members)
  table.remove(names, self.s:random(#names))
  return names
end

WAYS["relay stopped"] = outage("stop", "restart", relays)
WAYS["relay crashed"] = outage("crash", "restart", relays)
WAYS["relay frozen"] = outage("pause", "resume", relays)
WAYS["relay without cluster"] = outage("cut", "heal", relays)
WAYS["majority crashed"] = outage("crash", "restart", majority)
WAYS["majority frozen"] = outage("pause", "resume", majority)
WAYS["all members stopped"] = outage("stop", "restart", members)
WAYS["all members crashed"] = outage("crash", "restart", members)

WAYS["relay without database"] = function(self)
  self.s:cut(self.relays, self.db)
  return function() self.s:heal(self.relays, self.db) end
end

WAYS["members cut off"] = function(self)
  self.s:cut(self.members, self.members)
  return function() self.s:heal(self.members, self.members) end
end

function WAYS.backup(self)
  local backup = assert(self.s:eval("n1", backups.TAKE))
  return function()
    self:remember()
    assert(self.s:eval("n1", backups.RESTORE, backup))
    self.s:stop("n1")
    self:start_restored()
  end
end

function WAYS.directories(self)
  local copies = {}
  for _, name in ipairs(self.members) do
    copies[name] = self.s:copy_disk(name)
  end
  return function()
    self:remember()
    for _, name in ipairs(self.members) do
      self.s:restore_disk(name, copies[name])
    end
    self:start_restored()
  end
end

local AWAIT_RELAY = [[
  local states = require("holt.outbox.state")
  while not states.read(node, "main").feeds[1] do
    require("holt").sleep(0.05)
  end
  return require("holt.core").wall()]]

---@param s holt.Scenario
---@param conditions table One of `CONDITIONS`.
---@return table<string, string> broken See model.lua.
function M.play(s, conditions)
  local play = setmetatable({ s = s, db = s:stand_in("postgres://db") }, Play)
  local provider = new_provider(s, {})
  play.members = lists.filter(s.nodes, function(name) return name:find("^n") end)
  play.relays = lists.filter(s.nodes, function(name) return name:find(conditions.relays) end)
  s:ready()
  play.epoch = s:eval("n1", AWAIT_RELAY) - s:now() -- The time of day at which the simulation has begun.
  play.trials, play.trouble = generate(s.seed, conditions, s:now())
  play.seen = { runs = {}, ledger = provider.ledger }
  provider:expect(play.trials)
  for _, trial in ipairs(play.trials) do
    play.seen.runs[trial.id] = {}
    play:write(trial)
  end
  play:run_until(play.trouble.begins)
  s:note("the trouble begins: %s", play.trouble.way)
  local finish = WAYS[play.trouble.way](play)
  play:run_until(play.trouble.ends)
  finish()
  s:ready()
  play:see_to_end()
  return judge(play.trials, play.trouble, play.seen)
end

return M
