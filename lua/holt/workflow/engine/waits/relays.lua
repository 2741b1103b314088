--- A wait times out only after the relays that feed its workflow have read all that was committed before its deadline.
-- See holt.workflow.store.outbox_asks. An outbox of this node that has just started defers the timeouts of the other workflows too:
-- see holt.outbox.startup.
-- @module holt.workflow.engine.waits.relays
local ask = require("holt.backend.client.ask")
local asks = require("holt.workflow.store.outbox_asks")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local questions = require("holt.backend.server.parts")
local writes = require("holt.workflow.engine.writes")

local M = {}

local FENCE = "outboxes.fence"
local PAUSE_MIN = 1 -- seconds until a run that has no answer looks again
local PAUSE_FACTOR = 3 -- Later pauses last this many times its delay. They can be long, because a relay that answers wakes the run.

---@class holt.workflow.Store
---@field may_have_relays? boolean Until a write fails, a worker assumes that there is no note, and reads nothing.

---@class holt.workflow.Record
---@field asked? number The time up to which the relays must have read.
---@field outbox? string The outbox whose answer the wait lacks.

---What a wait does after its deadline. The lists have names of outboxes.
---@class holt.workflow.TimeoutPlan
---@field time number The relays must have read up to this time.
---@field notes table<string, holt.workflow.RelayNote>
---@field revision? integer Of the notes, if there are any.
---@field awaited string[] Unless it is empty, the wait goes on.
---@field starting string[] They do not feed the workflow yet, and cannot be asked. Unless it is empty, the wait goes on.
---@field gone string[] They have left a note, but feed the workflow no more. Their notes are removed.
---@field pause number

---A time that lies ahead is from before the clocks were set back.
---@param time? number
---@param needed number
---@param now number
---@return boolean
local function is_after(time, needed, now)
  return time ~= nil and needed < time and time < now + writes.SET_BACK
end

---The time after which a relay must have answered. An answer from before the run existed has left the run's signals set aside.
---The first record proves that it existed. The start time does not, because it is read before the start commits.
---@param run holt.workflow.LeasedRun
---@param record holt.workflow.Record
---@return number
local function time_to_ask(run, record)
  local due = assert(record.due)
  local first_began = record.began
  if first_began <= due then
    return due
  end
  for _, other in pairs(run.records) do
    if other.place == 1 then
      first_began = other.began
    end
  end
  return math.max(due, first_began)
end

---Whether the state of an outbox lacks the workflow, because its map was destroyed or replaced by an import. Then no relay answers, and
---`holt outbox release` does not reach the workflow. Raises error tables.
---@param self holt.workflow.Store
---@param name string
---@return boolean
local function is_gone(self, name)
  local node = self.node
  local outboxes = questions.of("outboxes", FENCE) --[[@as any]]
  local fence = outboxes.fence(node, self.name, name) or ask.call(node, node.cluster_settings.request_timeout, FENCE, self.name, name)
  return fence == 0
end

---@param plan holt.workflow.TimeoutPlan
---@param node holt.Node
local function add_starting(plan, node)
  for _, outbox in ipairs(node.outboxes or {}) do
    local pause = not plan.notes[outbox.name] and outbox._startup:deferral()
    if pause then
      table.insert(plan.starting, outbox.name)
      plan.pause = math.min(plan.pause, pause)
    end
  end
end

---Raises error tables.
---@param run holt.workflow.LeasedRun
---@param record holt.workflow.Record
---@param now number
---@return holt.workflow.TimeoutPlan
local function make_plan(run, record, now)
  local self = run.store
  local entry = self.may_have_relays and must(self.runs:entry(asks.NOTES)) or {}
  local time = math.min(record.asked or time_to_ask(run, record), now)
  local due = math.min(assert(record.due), time)
  local pause = record.asked and math.max(PAUSE_MIN, PAUSE_FACTOR * (now - time)) or PAUSE_MIN
  local plan = { time = time, notes = entry.value or {}, revision = entry.revision, awaited = {}, starting = {}, gone = {},
    pause = math.min(pause, asks.PAUSE_MAX) }
  self.may_have_relays = entry.revision ~= nil
  for _, name in ipairs(lists.keys(plan.notes)) do
    local note = plan.notes[name]
    if not (is_after(note.read_at, time, now) or is_after(note.passed_at, due, now)) then
      if record.asked and is_gone(self, name) then -- Only a wait whose first ask has got no answer pays for this read.
        table.insert(plan.gone, name)
      else
        table.insert(plan.awaited, name)
      end
    end
  end
  add_starting(plan, self.node)
  return plan
end

---@param run holt.workflow.LeasedRun
---@param record holt.workflow.Record Of a wait whose time is over.
---@param now number
---@return holt.workflow.TimeoutPlan|nil
---@return holt.Error? err
function M.plan(run, record, now)
  return writes.retrying(run.job, function() return object.caught(pcall(make_plan, run, record, now)) end)
end

---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param plan holt.workflow.TimeoutPlan
function M.write(t, run, plan)
  local runs = run.store.runs
  t:expect(runs, asks.NOTES, plan.revision or false)
  for _, name in ipairs(plan.gone) do
    asks.withdraw(t, runs, name)
  end
  for _, name in ipairs(plan.awaited) do
    asks.put(t, run, name, plan.time)
  end
  if plan.awaited[1] or plan.starting[1] then
    t:snooze(run.job, plan.pause)
  end
end

return M
