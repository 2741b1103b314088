--- The two loops that spread the starts and the ends of a host's owners over time.
--
-- Thousands of starts at once would flood a slow link with their reads, and thousands of cancels would hold the event loop. Either could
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
local WAVE_MIN, WAVE_MAX = 8, 1024 -- Starts between two writes to the cluster.
local DELAY_SHARE = 1 / 20 -- The part of the TTL by which a wave may delay a write.
local DELAY_MIN, DELAY_MAX = 0.05, 0.5 -- The bounds of that delay, in seconds.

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

---Nothing shows when a function has finished loading its state. But a write queues behind the requests that the function has made.
---@param host holt.OwnerHost
---@return number seconds
local function time_write(host)
  local began = core.now()
  must(register.of(host.map):touch(register.ABSENT_KEY, 1, { timeout = math.huge }))
  return core.now() - began
end

---Start the host's keys in waves. A wave doubles while the cluster keeps up, and is halved otherwise.
---@param host holt.OwnerHost
function M.start_keys(host)
  local size = WAVE_MIN
  local fastest = math.huge -- Mere distance must not count as a delay.
  while true do
    host.start_requested:wait_until(function() return host:next_start() end)
    start_wave(host, size)
    if host:next_start() then
      local seconds = time_write(host)
      local allowed_delay = math.min(math.max(host.ttl * DELAY_SHARE, DELAY_MIN), DELAY_MAX)
      fastest = math.min(fastest, seconds)
      if seconds - fastest > allowed_delay then
        size = math.max(size // 2, WAVE_MIN)
      else
        size = math.min(size * 2, WAVE_MAX)
      end
    end
  end
end

---Retire the obsolete owners of each partition in the host's `end_queue`.
---@param host holt.OwnerHost
function M.end_owners(host)
  local left = ENDS_PER_TURN
  while true do
    host.end_requested:wait_until(function() return host.end_queue.count > 0 end)
    local partition = host.end_queue:next()
    local owners = {}
    for _, each in pairs(partition.owners) do
      table.insert(owners, each)
    end
    host.end_queue:remove(partition)
    host.is_ending_owners = true
    for _, each in ipairs(owners) do
      owner.retire_if_obsolete(each)
      left = left - 1
      if left == 0 then
        left = ENDS_PER_TURN
        core.sleep(0)
      end
    end
    host.is_ending_owners = false
  end
end

return M
