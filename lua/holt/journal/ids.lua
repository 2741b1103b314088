--- The option `id` of `log:emit`. The id is the entry's key, so the index of keys finds an earlier entry, also after a restart.
--
-- That index has only durable entries, and an entry is written even if its emit times out or is canceled. So a task of its own writes the
-- entry, and until it ends, other emits with that id wait. Each emit then waits for the holders that it has asked for.
-- @module holt.journal.ids
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local errors = require("holt.errors")
local reader = require("holt.journal.reader")
local wait_queue = require("holt.util.wait_queue")

local M = {}

---The writes in progress, by journal, name and id. They belong to the node, since a journal may be closed and opened again meanwhile.
---@type table<holt.Node, table<string, holt.WaitQueue>>
local writes_of = setmetatable({}, { __mode = "k" })

---The hash of the first entry with this name and key; nil without an error if there is none. A damaged entry does not count.
---@param log holt.Log
---@param name string
---@param id string
---@return string|nil hash
---@return holt.Error? err
local function find(log, name, id)
  local position, limit = core.journal_bounds(log[1])
  if not position then
    return nil, limit --[[@as holt.Error]]
  end
  ---@cast limit integer
  while position < limit do
    local list, after, err = core.journal_read(log[1], position, 1, name, limit, id)
    if not list then
      return nil, after --[[@as holt.Error]]
    elseif list[1] then
      return list[1].hash
    elseif err and err.code ~= "corrupt" then
      return nil, err
    end
    position = after --[[@as integer]]
  end
  return nil
end

---@return nil
---@return holt.Error
local function fail_late()
  return errors.fail("timeout", "emit: not on the disk in time; an entry with this id is still being written", { may_have_run = true })
end

---Wait until an entry with this id is on the local disk, and write it if there is none.
---@param log holt.Log
---@param name string
---@param bytes string
---@param id string
---@param deadline? number
---@return string|nil hash
---@return holt.Error|true|nil err Or true, if the entry was there.
local function store(log, name, bytes, id, deadline)
  local writes = writes_of[log.node] or {}
  writes_of[log.node] = writes
  local key = string.pack("s1s1s1", log.name, name, id)
  while writes[key] do
    local hash, err = writes[key]:wait(deadline)
    if hash then
      return hash, true
    elseif not err then
      return fail_late()
    end -- That write has failed. The first waiter to wake up writes its own entry, and the others wait for that one.
  end
  local hash, err = find(log, name, id)
  if hash then
    return hash, true
  elseif err then
    return nil, err
  end
  local waiters = wait_queue.new()
  local waiter <close> = waiters:push()
  writes[key] = waiters
  core.go_uncounted(function()
    local written, failure
    if waiter.queue then
      written, failure = core.journal_emit(log[1], name, bytes, nil, nil, id)
    else -- The caller has stopped waiting before this task began: it was canceled, timed out, or could not yield.
      failure = errors.new("canceled", "emit: nothing was written")
    end
    writes[key] = nil
    waiters:wake_all(written, failure)
  end)
  hash, err = waiter:wait(deadline)
  if not hash and not err then
    return fail_late()
  end
  return hash, err
end

---@param log holt.Log
---@param name string As it stands in entries.
---@param bytes string
---@param opts holt.EmitOptions With an id.
---@param timeout? number
---@return string|nil hash
---@return holt.Error|true|nil err Or true, for a repeat.
function M.emit(log, name, bytes, opts, timeout)
  local id = assert(opts.id)
  reader.check_key(id, "log:emit")
  if opts.key and opts.key ~= id then
    arguments.refuse("log:emit", "an id is stored as the entry's key, so it cannot go with another 'key'; give only one of them")
  end
  local deadline = timeout and core.now() + timeout
  local hash, is_repeat = store(log, name, bytes, id, deadline)
  if not hash then
    return nil, is_repeat
  end
  if opts.majority or (opts.holders or 0) > 0 then
    local seconds_left = deadline and math.max(0, deadline - core.now())
    local _, err = core.journal_confirm(log[1], hash, opts.holders, seconds_left, opts.majority)
    if err then
      err.hash = hash
      err.may_have_run = true
      return nil, err
    end
  end
  if is_repeat then
    return hash, true
  end
  return hash
end

return M
