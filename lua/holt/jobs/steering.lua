--- Steering a queue: `queue:pause`, `queue:resume`, and `queue:retry` of dead letters.
-- @module holt.jobs.steering
local backlog = require("holt.jobs.admin")
local core = require("holt.core")
local jobs = require("holt.jobs.job")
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
local RETRY_RULES = { from = { "string|table" }, id = { "string|integer" }, timeout = { "seconds" } }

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

---Stop all members from reserving jobs.
function M.pause(self, opts)
  return set_paused(self, "pause", PAUSE_RULES, opts)
end

---Let the members reserve jobs again.
function M.resume(self, opts)
  return set_paused(self, "resume", RESUME_RULES, opts)
end

---The name of the queue that takes the dead letters of this handle's jobs; nil: there is none.
function M.dead_letter_queue(self)
  if not (self.settings.stamp and object.must_wait(self)) then -- a client asks once, and its reserves keep it up to date
    queue_options.learn(self)
  end
  return self.policy.dead ~= "" and self.policy.dead or nil
end

-- Put back at most `most` dead letters of the queue `from`, or with "" of any queue.
local function send_back(self, from, most, opts)
  local args = { numbers = { most }, texts = { from } }
  return object.change(self, "retry", OP.retry, opts.timeout and { timeout = opts.timeout }, args, function(_, bytes)
    return core.result_of(OP.retry, bytes)
  end)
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

-- The queues whose letters a retry moves. Each move names its queue, so that the right to it is checked whatever letters arrive
-- meanwhile. The retry of no letter checks all rights before the first move, and brings the member up to date.
local function origins_of(self, wanted, opts)
  for name in pairs(wanted or { [""] = true }) do
    local ok, err = send_back(self, name, 0, opts)
    if not ok then
      return nil, err
    end
  end
  local figures, err = core.object_jobs(self[1])
  if not figures then
    return nil, err
  end
  local origins = {}
  for name, count in pairs(figures.letters) do
    origins[#origins + 1] = (not wanted or wanted[name]) and { name = name, left = count } or nil
  end
  return tables.sort_by(origins, "name")
end

---Put the dead letters in this queue back into their original queues, or only those of some queues, or the one with an `id`.
---Returns how many. Each is moved atomically.
function M.retry(self, opts)
  opts = options.check("queue:retry", opts, RETRY_RULES)
  local wanted = wanted_origins(opts.from)
  if opts.id and self.closed then
    return object.fail(self, "closed", "this handle is closed")
  elseif opts.id then
    local id = type(opts.id) == "number" and math.tointeger(opts.id) or opts.id
    return object.caught(pcall(backlog.retry, self.node, self.name, id, wanted, opts.timeout or core.cap_timeout(self.timeout)))
  end
  local all, origins, err = 0, origins_of(self, wanted, opts)
  if not origins then
    return nil, err
  end
  for _, origin in ipairs(origins) do
    repeat
      local count, problem = send_back(self, origin.name, origin.left, opts)
      if not count then
        return nil, problem
      end
      all, origin.left = all + count, origin.left - count -- letters that fail again meanwhile are queued behind, and stay
    until count < RETRIES_MAX or origin.left <= 0
  end
  return all
end

return M
