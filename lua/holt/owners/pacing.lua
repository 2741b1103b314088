--- The two loops that spread the starts and the ends of a host's owners over time.
--
-- Thousands of starts or last saves at once would flood a slow link, and thousands of cancels would hold the event loop. Either could
-- keep the offer from being renewed.
-- @module holt.owners.pacing
local core = require("holt.core")
local indexed_list = require("holt.util.indexed_list")
local must = require("holt.util.must")
local owner = require("holt.owners.owner")
local register = require("holt.owners.register")

local M = {}

local STARTS_PER_TURN = 8
local ENDS_PER_TURN = 256
local WAVE_MIN, WAVE_MAX = 8, 1024 -- Owners that start or end without a wait for the cluster.
local DELAY_SHARE = 1 / 20 -- The part of the TTL by which a wave may delay the node's writes.
local DELAY_MIN, DELAY_MAX = 0.05, 0.5 -- The bounds of that delay, in seconds.
local SAVES_TIMEOUT = 1 -- The most seconds that a wave of ends waits for the saves of the one before.

---@class holt.OwnerWaves
---@field size integer
---@field fastest number The seconds of the fastest wave. Mere distance must not count as a delay.

---@return holt.OwnerWaves
local function new_waves()
  return { size = WAVE_MIN, fastest = math.huge }
end

---The next wave is half as large if this one was too slow, and twice as large if twice its delay would still do.
---@param host holt.OwnerHost
---@param waves holt.OwnerWaves
---@param seconds number For which the wave has waited for the cluster.
local function adapt(host, waves, seconds)
  local allowed_delay = math.min(math.max(host.ttl * DELAY_SHARE, DELAY_MIN), DELAY_MAX)
  waves.fastest = math.min(waves.fastest, seconds)
  local delay = seconds - waves.fastest
  if delay > allowed_delay then
    waves.size = math.max(waves.size // 2, WAVE_MIN)
  elseif 2 * delay <= allowed_delay then
    waves.size = math.min(waves.size * 2, WAVE_MAX)
  end
end

---@param host holt.OwnerHost
---@param size integer
local function start_wave(host, size)
  for _ = 1, size // STARTS_PER_TURN do
    for _ = 1, STARTS_PER_TURN do
      local encoded_key = host:next_start()
      if encoded_key then
        host:start_if_due(encoded_key)
      end
    end
    core.sleep(0)
    if not host:next_start() then
      host.start_queue = indexed_list.new() -- An emptied table keeps its memory.
      return
    end
  end
end

---@param host holt.OwnerHost
function M.start_keys(host)
  local waves = new_waves()
  while true do
    host.start_requested:wait_until(function() return host:next_start() end)
    start_wave(host, waves.size)
    if host:next_start() then
      -- Nothing shows when a function has loaded its state. But a write queues behind the requests that the function has made.
      local began = core.now()
      must(register.of(host.map):touch(register.ABSENT_KEY, 1, { timeout = math.huge }))
      adapt(host, waves, core.now() - began)
    end
  end
end

---Take the next partition from the host's `end_queue`.
---@param host holt.OwnerHost
---@return holt.Activation[] owners A copy, since the partition's own table changes while they end.
local function take_owners(host)
  local partition = host.end_queue:next()
  local owners = {}
  for _, each in pairs(partition.owners) do
    table.insert(owners, each)
  end
  host.end_queue:remove(partition)
  return owners
end

---@param host holt.OwnerHost
---@param waves holt.OwnerWaves
local function await_saves(host, waves)
  if host.save_count == 0 then
    waves.size = math.min(waves.size * 2, WAVE_MAX)
    return
  end
  local began = core.now()
  host.saves_ended:wait(began + SAVES_TIMEOUT)
  adapt(host, waves, core.now() - began)
end

---Retire the obsolete owners of all queued partitions.
---@param host holt.OwnerHost
local function end_queued(host)
  local waves = new_waves()
  local count = 0 -- The owners of this wave.
  while host.end_queue.count > 0 do
    for _, each in ipairs(take_owners(host)) do
      if owner.retire_if_obsolete(each) then
        count = count + 1
        if count == waves.size or count % ENDS_PER_TURN == 0 then
          core.sleep(0)
        end
      end
      if count == waves.size then
        count = 0
        await_saves(host, waves)
      end
    end
  end
end

---@param host holt.OwnerHost
function M.end_owners(host)
  while true do
    host.end_requested:wait_until(function() return host.end_queue.count > 0 end)
    host.is_ending_owners = true
    end_queued(host)
    host.is_ending_owners = false
  end
end

return M
