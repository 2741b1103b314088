--- Options of a job that are valid, but that no script can mean, such as a time in milliseconds.
-- A script's call raises an error. A job that holt relays is accepted with a warning, because its author cannot get the error.
-- @module holt.jobs.slips
local arguments = require("holt.util.arguments")
local clock = require("holt.cluster.clock")
local contents = require("holt.jobs.contents")
local core = require("holt.core")

local M = {}

-- As milliseconds, this is the year 2286. A later time may be in a still smaller unit, or may stand for "never".
local MILLISECONDS_MAX = 1e13

local RELAYED = {} -- The metatable of relayed options.

---Mark options that come from an outbox's row or a stored run, and not from a script's call.
---Those without a time need no mark, and `t:put` is faster without it.
---@param opts table
---@return table opts
function M.relayed(opts)
  if opts.at or opts.expires or opts.expires_at then
    setmetatable(opts, RELAYED)
  end
  return opts
end

---Log a warning, once for a handle.
---@param queue holt.Queue
---@param method string
---@param text string
function M.warn_once(queue, method, text)
  if not queue.doubts[text] then
    queue.doubts[text] = true
    core.log("warn", ("%s: queue '%s': %s: %s"):format(queue.node.name, queue.name, method, text))
  end
end

---@param method string
---@param opts table
---@param queue? holt.Queue
---@param text string
local function report(method, opts, queue, text)
  if getmetatable(opts) ~= RELAYED then
    arguments.refuse(method, "%s", text)
  elseif queue then
    M.warn_once(queue, method, text)
  end
end

-- `contents.NEVER` itself is what a parked job shows as its `at`, and a script may copy that.
---@param method string
---@param opts table
---@param queue? holt.Queue
---@param name "at"|"expires_at"
local function check_time(method, opts, queue, name)
  local time = opts[name]
  if time <= contents.NEVER or time == math.huge then
    return
  end
  local text = ("option '%s' is thousands of years ahead; give seconds since 1970, not milliseconds"):format(name)
  if time <= MILLISECONDS_MAX then
    report(method, opts, queue, text)
  elseif queue then
    M.warn_once(queue, method, text)
  end
end

---Check options whose types are right.
---@param method string For messages.
---@param opts table
---@param queue? holt.Queue Without it nothing is logged.
function M.check(method, opts, queue)
  if opts.at then
    check_time(method, opts, queue, "at")
  end
  if opts.expires_at then
    check_time(method, opts, queue, "expires_at")
  end
  local expires = opts.expires or 0
  if expires >= clock.EARLIEST and expires < math.huge then
    report(method, opts, queue, "option 'expires' is a duration in seconds, but looks like a timestamp; for a timestamp, use 'expires_at'")
  end
  if not opts.id and (opts.remember or 0) > 0 then
    report(method, opts, queue, "option 'remember' has no effect without 'id'; give the job an id to deduplicate it")
  end
end

return M
