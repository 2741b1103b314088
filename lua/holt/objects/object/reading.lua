--- Every read of a shared object passes here. This module decides how fresh the read is, and what its failure does.
--
-- - A read is *fresh* unless the call or its handle says `stale`. The backend knows what that takes: see its `read_fresh`.
-- - A read that fails raises its error, unless the call says `try`.
-- - The readers of `core` do neither. holt's housekeeping uses them, or a handle from `M.own`, or the options `M.OWN_READ`.
-- - Only these may read in the body of a transaction: see holt.objects.object.isolation.
-- @module holt.objects.object.reading
local core = require("holt.core")
local errors = require("holt.errors")
local isolation = require("holt.objects.object.isolation")
local must = require("holt.util.must")
local options = require("holt.util.options")

local M = {}

local running = isolation.running

M.READ_RULES = { linearizable = { "boolean" }, stale = { "boolean" }, timeout = { "seconds" }, try = { "boolean" } }
local LENIENT = { stale = true, try = true }

---The options of a read that holt makes through a script's handle, for itself or as a part of another read.
M.OWN_READ = { stale = true, try = true }

---True while a predicate of a simulation runs, which cannot wait. Its reads are as those of a handle from `M.own`.
M.is_observing = false

local NO_OPTIONS = {} ---@type holt.ReadOptions

---What a read needs of its handle.
---@class holt.Readable
---@field node holt.Node
---@field kind string
---@field name string
---@field timeout number
---@field closed? boolean
---@field is_stale? boolean The option `stale` of the handle.
---@field is_own? boolean See `M.own`.

---Mark the handle of an object that holt keeps for itself. Its reads are stale unless the call says otherwise, and return `nil, err`.
---@generic Handle
---@param handle Handle
---@return Handle
function M.own(handle)
  local readable = handle --[[@as holt.Readable]]
  readable.is_stale = true
  readable.is_own = true
  return handle
end

---Do what `linearizable` and `timeout` ask for: true, or nil and why not.
---@param self holt.Readable
---@param opts holt.ReadOptions They are checked.
---@return true|nil
---@return holt.Error? err
function M.prepare(self, opts)
  local began, ok, err = core.now(), true, nil ---@type number, boolean|nil, holt.Error?
  if opts.linearizable and not self.closed then
    ok, err = self.node.backend.await_barrier(self.node, opts.timeout or core.cap_timeout(self.timeout))
  elseif opts.timeout and not self.closed then
    ok, err = self.node.backend.await_state(self.node, opts.timeout)
  end
  if not ok then
    return nil, err
  elseif opts.timeout then
    self.node.backend.limit_read(self.name, math.max(0, began + opts.timeout - core.now()))
  end
  return true
end

---@param self holt.Readable
---@param opts holt.ReadOptions
---@param read function
---@return any ...
local function prepare_and_read(self, opts, read, ...)
  local ok, err = M.prepare(self, opts)
  if not ok then
    return nil, err
  end
  return read(...)
end

---The results of a read, or of a request for a lock. If they are `nil, err`, the error is raised, unless the caller has asked for it.
---@param self { is_own?: boolean }
---@param opts { try?: boolean }
---@return any ...
function M.conclude(self, opts, ...)
  local result, err = ...
  if result ~= nil or err == nil then
    return ...
  elseif opts.try or self.is_own or M.is_observing then
    return nil, errors.as_returned(err) or err
  end
  errors.raise_returnable(err, errors.TRY_ADVICE)
end

---End a read that has failed before its options were checked.
---@param self holt.Readable
---@param method string
---@param opts any
---@param err holt.Error
---@return any ...
function M.fail_read(self, method, opts, err)
  return M.conclude(self, options.check(self.kind .. ":" .. method, opts, M.READ_RULES), nil, err)
end

---Raise the error of a loop's later page. `try` does not apply here, because an iterator cannot return an error.
---@return any ...
function M.continued(...)
  local result, err = ...
  if result == nil and err ~= nil then
    errors.raise_returnable(err)
  end
  return ...
end

---Refuse options that contradict each other.
---@param kind string
---@param method string
---@param opts holt.ReadOptions
---@return holt.ReadOptions opts
function M.check_freshness(kind, method, opts)
  if opts.stale and opts.linearizable then
    error(("%s:%s: give 'stale' or 'linearizable', not both"):format(kind, method), options.script_level())
  end
  return opts
end

---Whether a read with these options may miss recent writes.
---@param self holt.Readable
---@param opts holt.ReadOptions
---@return boolean
local function is_stale(self, opts)
  if opts.linearizable then
    return false
  elseif opts.stale == nil then
    return self.is_stale or M.is_observing
  end
  return opts.stale == true
end
M.is_stale = is_stale

---As `read_checked`, for a `read` that calls `M.prepare` itself.
---@param self holt.Readable
---@param method string
---@param opts holt.ReadOptions
---@param read function
---@return any ...
function M.read_composed(self, method, opts, read, ...)
  if opts.stale then
    M.check_freshness(self.kind, method, opts)
  end
  if running.body and not self.is_own and opts ~= M.OWN_READ then
    isolation.check_read(self, method)
  end
  if is_stale(self, opts) or self.closed then
    return M.conclude(self, opts, read(...))
  end
  return M.conclude(self, opts, self.node.backend.read_fresh(self, opts, read, ...))
end

---As `read`, for options that are checked, and may have further fields.
---@param self holt.Readable
---@param method string
---@param opts holt.ReadOptions
---@param read function
---@return any ...
function M.read_checked(self, method, opts, read, ...)
  if opts.linearizable or opts.timeout then
    return M.read_composed(self, method, opts, prepare_and_read, self, opts, read, ...)
  end
  return M.read_composed(self, method, opts, read, ...)
end

---Whether these options only say what happens to a read that cannot be answered at once, so that it may be tried without them.
---@param opts any
---@return boolean
function M.are_lenient(opts)
  if type(opts) ~= "table" or getmetatable(opts) then
    return false
  end
  for name, value in next, opts do
    if value ~= true or not LENIENT[name] then
      return false
    end
  end
  return true
end

---Run `read(...)` as a read of this handle with the caller's options. `read` returns `nil, err` when it fails.
---@param self holt.Readable
---@param method string
---@param opts any
---@param read function
---@return any ...
function M.read(self, method, opts, read, ...)
  if opts == nil then
    return M.read_composed(self, method, NO_OPTIONS, read, ...)
  end
  return M.read_checked(self, method, options.check(self.kind .. ":" .. method, opts, M.READ_RULES), read, ...)
end

---The results of a read that opens a loop. A `for` cannot take `nil, err`, so a handle from `M.own` raises here too.
---@param opts? holt.ReadOptions
---@return any ...
function M.opened(opts, ...)
  if opts and opts.try then
    return ...
  end
  return must(...)
end

return M
