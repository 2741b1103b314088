--- What a script may not do in the body of a transaction, or in the function of `update`.
--
-- - A read without `t` adds no condition, so the commit would not notice that another writer has changed what was read.
-- - An event would be sent each time the function runs, even if nothing is committed.
--
-- Both raise an error. holt's own bodies may read as they like, and so may its other calls, by `reading.own` or `reading.OWN_READ`.
-- @module holt.objects.object.isolation
local core = require("holt.core")
local options = require("holt.util.options")

local M = {}

---These are not fields of the module, because a traceback would then name the script's function after its field.
---@class holt.RunningBody
---@field body function|false The body, or the function of `update`. It is false while a client's body waits, because other tasks run then.
---@field txn holt.TxnRun|false The transaction of `body`. It is false for the function of `update`, which has no `t`.
local running = { body = false, txn = false }
M.running = running

local ENTRY_READS = { get = "t:get", get_all = "t:get_all", entry = "t:entry", size = "t:size", is_empty = "t:size",
  page = "t:pairs", pairs = "t:pairs", keys = "t:pairs", values = "t:pairs" }

---The refused methods of each kind of object, and the nearest method of `t`.
---@type table<string, table<string, string>>
local READS = {
  map = ENTRY_READS,
  record = { get = "t:get", get_all = "t:pairs", size = "t:size", is_empty = "t:size", pairs = "t:pairs" },
  counter = { get = "t:get" },
  queue = { get = "t:pairs", size = "t:size", is_empty = "t:size", peek = "t:peek", page = "t:pairs", pairs = "t:pairs" },
}

---Raise an error at the script's line, unless the running body is holt's own.
---@param call string
---@param problem string
local function refuse(call, problem)
  local t = running.txn
  local body = t and t._wrapped or running.body --[[@as function]]
  if options.is_own(body) then
    return
  end
  local place = options.script_line() or core.place_of(body) -- A tail call leaves no frame of the body.
  local where = t and "the body of a transaction" or "the function of update"
  error(("%s: %s is not allowed in %s, %s"):format(place, call, where, problem), 0)
end

---A read of a script's handle calls this while `running.body` is set.
---@param handle holt.Readable
---@param method string
function M.check_read(handle, method)
  local reads = READS[handle.kind]
  local instead = reads and reads[method]
  if not instead then
    return
  end
  local advice = "read it before, or use node:txn"
  if running.txn and running.txn.node == handle.node then
    advice = "use " .. instead
  end
  refuse(handle.kind .. ":" .. method, "because it would detect no conflict; " .. advice)
end

core.on_unblockable_send(function(call)
  if running.body then
    refuse(call, "because it would send even if nothing is committed; send after the call has returned, or use t:put")
  end
end)

---@param body function|false
---@param t holt.TxnRun|false
---@param has_returned boolean
---@return any ...
local function leave(body, t, has_returned, ...)
  running.body = body
  running.txn = t
  if not has_returned then
    error((...), 0)
  end
  return ...
end

---Call the function of an `update`. It cannot wait.
---@param f function
---@param value any
---@return any ...
function M.call(f, value)
  local outer_body = running.body
  local outer_txn = running.txn
  running.body = f
  running.txn = false
  return leave(outer_body, outer_txn, pcall(core.unblockable, f, value))
end

return M
