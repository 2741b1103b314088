--- The profiles that run in this process: one of time and one of memory at most. A new one replaces the old one of its kind.
-- The verb keeps asking for the result. A profile for which nobody asks ends.
-- @module holt.profile.runs
local core = require("holt.core")
local errors = require("holt.errors")
local heap = require("holt.profile.heap")
local json = require("holt.json")
local show = require("holt.util.show")

local M = {}

local ROUND = 0.1 -- seconds
local LEASE_ROUNDS = 50 -- It counts rounds, so a handler that holds the loop does not use it up.
local READ_SECONDS = 0.5

---@class holt.ProfileRun
---@field id integer
---@field kind "time"|"memory"
---@field lease integer Remaining rounds.
---@field outcome? { ok: boolean, value: any }

---@type table<string, holt.ProfileRun>
local current = {}
local last_id = 0

local function raise_ended()
  error(errors.new("canceled", "the profile has ended: another one has replaced it, or the verb was silent for too long; try again"), 0)
end

local function pause(run, seconds)
  core.sleep(seconds)
  if current[run.kind] ~= run then
    raise_ended()
  end
end

local MEASURE = {}

function MEASURE.time(run, seconds)
  local began = core.now()
  core.sample(true)
  repeat
    pause(run, math.min(ROUND, seconds))
  until core.now() >= began + seconds
  local counts, interval = core.sample(false)
  local stacks = json.array()
  for text, samples in pairs(counts) do
    stacks[#stacks + 1] = { text = show.utf8(text), samples = samples }
  end
  return { seconds = core.now() - began, interval = interval, stacks = stacks }
end

function MEASURE.memory(run)
  return heap.measure(function() pause(run, 0.001) end)
end

local function expire(run)
  while current[run.kind] == run do
    run.lease = run.lease - 1
    if run.lease < 0 then
      current[run.kind] = nil
    end
    core.sleep(ROUND)
  end
  if not current.time then
    core.sample(false)
  end
end

---@param kind "time"|"memory"
---@param seconds number For how long a profile of time samples.
---@return integer id
function M.start(kind, seconds)
  last_id = last_id + 1
  local run = { id = last_id, kind = kind, lease = LEASE_ROUNDS }
  current[kind] = run
  core.go_uncounted(expire, run)
  core.go_uncounted(function()
    local ok, value = pcall(MEASURE[kind], run, seconds)
    run.outcome = { ok = ok, value = value }
  end)
  return run.id
end

---Renew the lease, and wait briefly for the result. Raises `canceled`.
---@param kind "time"|"memory"
---@param id integer|nil
---@return table|nil result Nil while the profile runs.
function M.read(kind, id)
  local run, deadline = current[kind], core.now() + READ_SECONDS
  if not run or run.id ~= id then
    raise_ended()
  end
  while not run.outcome do
    run.lease = LEASE_ROUNDS
    if core.now() >= deadline then
      return nil
    end
    pause(run, ROUND)
  end
  current[kind] = nil
  if not run.outcome.ok then
    error(run.outcome.value, 0)
  end
  return run.outcome.value
end

return M
