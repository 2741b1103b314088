--- Steering a queue: `queue:pause`, `queue:resume`, and `queue:retry` of dead letters.
-- @module holt.jobs.steering
local backlog = require("holt.jobs.admin")
local core = require("holt.core")
local counts = require("holt.jobs.counts")
local jobs = require("holt.jobs.job")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local queue_options = require("holt.jobs.options")
local tables = require("holt.util.tables")
local tenants = require("holt.jobs.tenants")

local M = {}

local OP = object.ops("queue")
local RETRIES_MAX = core.constants.limit.retries -- of one operation

local RESUME_RULES = { tenant = { "string" }, timeout = { "seconds" }, fence = { "integer", min = 1 } }
local PAUSE_RULES = tables.merged(RESUME_RULES, { seconds = { "seconds" } })
local RETRY_RULES = { from = { "string|table" }, id = { "string|integer" }, timeout = { "seconds" }, fence = { "integer", min = 1 } }

local function set_paused(self, method, rules, opts)
  local op, number = OP.pause, method == "pause" and 1 or 0
  local given = options.check("queue:" .. method, opts or nil, rules)
  if given.tenant then
    return tenants.pause(self, method, given)
  elseif given.seconds then
    op, number, opts = OP.pause_for, jobs.ms(opts.seconds), object.write_options(opts)
  end
  return object.change(self, method, op, opts, { numbers = { number } }, function()
    return true
  end)
end

---Stop all members from reserving jobs. A number stands for the option `seconds`.
function M.pause(self, opts)
  if type(opts) == "number" then
    opts = { seconds = opts }
  end
  return set_paused(self, "pause", PAUSE_RULES, opts)
end

---Let the members reserve jobs again.
function M.resume(self, opts)
  return set_paused(self, "resume", RESUME_RULES, opts)
end

-- A client asks for the stored options once, and its reserves keep them up to date.
---@param self holt.Queue
---@return boolean
local function has_learnt(self)
  return self.settings.stamp ~= nil and object.must_wait(self)
end

---@param self holt.Queue
---@return string|nil
local function dead_of_policy(self)
  return self.policy.dead ~= "" and self.policy.dead or nil
end

---The name of the queue that takes the dead letters of this handle's jobs; nil: there is none.
function M.dead_letter_queue(self, opts)
  opts = options.check_trailing("queue:dead_letter_queue", opts, object.READ_RULES)
  if not has_learnt(self) then
    local figures, err = object.read_checked(self, "dead_letter_queue", opts, queue_options.learn, self)
    if not figures then
      return nil, err
    end
  end
  return dead_of_policy(self)
end

---As `dead_letter_queue`, for holt's own use. It never fails: if the stored options cannot be read, it uses those that the handle knows.
---@param self holt.Queue
---@return string|nil
function M.find_dead_letter_queue(self)
  if not (queue_options.is_current(self) or has_learnt(self)) then
    queue_options.learn(self)
  end
  return dead_of_policy(self)
end

-- The option `from` of a retry, a name or a list of names, as a set. Nil: any queue.
local function wanted_origins(from)
  local wanted = {}
  for _, name in pairs(type(from) == "table" and from or { from }) do
    if type(name) ~= "string" or name == "" and name ~= from then
      error("queue:retry: option 'from' must be the name of a queue, or a list of names", options.script_level())
    end
    wanted[name] = true
  end
  return from and from ~= "" and wanted or nil
end

---@class holt.LetterMove
---@field holder string The queue that has the letters.
---@field origin string
---@field count integer

-- The moves of the letters that are in this queue. With `wanted` it does not look at the other origins.
---@param self holt.Queue
---@param wanted table<string, true>|nil
---@return holt.LetterMove[]
local function moves_out(self, wanted)
  local letters = wanted and {} or counts.letters(self)
  for origin in pairs(wanted or {}) do
    for _, holder in ipairs(counts.holders(self.node, origin)) do
      if holder.name == self.name then
        letters[origin] = holder.letters[origin]
      end
    end
  end
  local moves = {}
  for origin, count in pairs(letters) do
    moves[#moves + 1] = { holder = self.name, origin = origin, count = count }
  end
  return tables.sort_by(moves, "origin")
end

-- The moves of the letters that other queues have of this queue.
---@param self holt.Queue
---@param wanted table<string, true>|nil
---@return holt.LetterMove[]
local function moves_in(self, wanted)
  if wanted and not wanted[self.name] then
    return {}
  end
  local moves = {}
  for _, holder in ipairs(counts.holders(self.node, self.name)) do
    if holder.name ~= self.name then
      moves[#moves + 1] = { holder = holder.name, origin = self.name, count = holder.letters[self.name] }
    end
  end
  return tables.sort_by(moves, "holder")
end

-- Each move names its origin, so that the right to it is checked whatever letters arrive meanwhile. The retries of no letter check all
-- rights before the first move, and bring the member up to date. Raises its errors.
---@param self holt.Queue
---@param wanted table<string, true>|nil
---@param timeout? number For each command.
---@param fence? holt.QueueFence
---@return integer count
local function retry_all(self, wanted, timeout, fence)
  local function send_back(holder, origin, most)
    return must(backlog.retry_many(self.node, holder, origin, most, timeout or core.cap_timeout(self.timeout), fence))
  end
  for origin in pairs(wanted or { [""] = true }) do
    send_back(self.name, origin, 0)
  end
  local incoming = moves_in(self, wanted)
  for _, move in ipairs(incoming) do
    send_back(move.holder, move.origin, 0)
  end
  local all = 0
  for _, move in ipairs(lists.joined(moves_out(self, wanted), incoming)) do
    local left = move.count -- Letters that fail again meanwhile are queued behind, and stay.
    repeat
      local count = send_back(move.holder, move.origin, left)
      all, left = all + count, left - count
    until count < RETRIES_MAX or left <= 0
  end
  return all
end

---Put the dead letters that are in this queue, or from it, back into their original queues; or only those of some queues, or the one
---with an `id`. Returns how many. Each is moved atomically.
function M.retry(self, opts)
  opts = options.check("queue:retry", opts, RETRY_RULES)
  return M.retry_fenced(self, opts, backlog.fence_of(self, opts))
end

---As `retry` with checked options. The fence may guard another queue.
---@param self holt.Queue
---@param opts table
---@param fence? holt.QueueFence
function M.retry_fenced(self, opts, fence)
  local wanted = wanted_origins(opts.from)
  if self.closed then
    return object.fail(self, "closed", "this handle is closed")
  elseif opts.id then
    local id = type(opts.id) == "number" and math.tointeger(opts.id) or opts.id
    return object.caught(pcall(backlog.retry, self.node, self.name, id, wanted, opts.timeout or core.cap_timeout(self.timeout), fence))
  end
  return object.caught(pcall(retry_all, self, wanted, opts.timeout, fence))
end

return M
