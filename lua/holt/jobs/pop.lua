--- `queue:pop`. An item that reaches no task goes to holt.jobs.returns, from where the node's next `pop` takes it.
-- @module holt.jobs.pop
local core = require("holt.core")
local defer = require("holt.util.defer")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local popped = require("holt.jobs.popped")
local queue_options = require("holt.jobs.options")
local returns = require("holt.jobs.returns")
local scope = require("holt.script.scope")
local tables = require("holt.util.tables")

local M = {}

local POP = object.ops("queue").pop
local RULES = tables.merged(object.WRITE_RULES, { wait = { "seconds" } })

-- The local functions of this file return true and the item, false if there is none, or nil and an error.

---@param queue holt.Queue
---@param unknown holt.Error It loses its `outcome`.
local function abandon(queue, unknown)
  local outcome = assert(unknown.outcome)
  unknown.outcome = nil
  returns.expect_item(queue, function()
    return returns.await_outcome(queue.node, unknown, outcome)
  end)
end

---@param queue holt.Queue
---@param is_taken boolean|nil
---@param found any The bytes of the item, or an error.
---@return boolean|nil is_taken
---@return any item_or_error
local function decoded(queue, is_taken, found)
  if is_taken then
    return core.object_decode(queue[1], found)
  elseif is_taken == false then
    return false
  end
  return object.later(found, function(...) return decoded(queue, ...) end)
end

---By handle: copies of the errors of pops that have failed with `unknown`, and whose callers have not learnt the outcome.
---@type table<holt.Queue, table<holt.Error, true>>
local unresolved = setmetatable({}, { __mode = "k" })

---Let the caller ask for the outcome until the handle's next pop. That pop takes the item over, so the outcome then has none.
---@param queue holt.Queue
---@param unknown holt.Error Its outcome has the bytes of the item.
---@return nil
---@return holt.Error unknown Its outcome has the item.
local function offer_outcome(queue, unknown)
  local pop = tables.merged(unknown)
  local function keep()
    unresolved[queue] = unresolved[queue] or {}
    unresolved[queue][pop] = true
  end
  local function outcome(_, timeout)
    if not pop.outcome then
      return false
    elseif unresolved[queue] then
      unresolved[queue][pop] = nil
    end
    local unless_known <close> = defer(keep)
    local is_taken, found = pop:outcome(timeout)
    if is_taken ~= nil then
      unless_known:dismiss()
    elseif found.outcome then
      found.outcome = outcome
    end
    return is_taken, found
  end
  keep()
  unknown.outcome = outcome
  return decoded(queue, nil, unknown)
end

---@param queue holt.Queue
local function take_over_unresolved(queue)
  local pops = unresolved[queue]
  unresolved[queue] = nil
  for pop in pairs(pops) do
    abandon(queue, pop)
  end
end

---@param queue holt.Queue
---@param send function `core.object_write`, or `core.object_claim`, which the leader may decline without an entry of the log.
---@param timeout number
---@return boolean|nil is_taken
---@return any item_or_error
local function pop_plain(queue, send, timeout)
  local task = returns.begin_pop(queue)
  local has_returned, result, found = pcall(send, queue[1], POP, timeout)
  if not has_returned and type(result) == "table" and result.cause then
    abandon(queue, result.cause)
    result.cause = nil
  elseif has_returned and result == nil and found.code == "closed" then
    if found.outcome then
      abandon(queue, tables.merged(found))
    end
    found.outcome = nil
  end
  returns.end_pop(queue, task)
  if not has_returned then
    error(result, 0)
  elseif result == nil and found.outcome then
    return offer_outcome(queue, found)
  end
  return result --[[@as boolean|nil]], found
end

---@param is_taken boolean
---@param bytes string|false
---@return boolean is_taken
---@return string|false bytes
local function undecoded(is_taken, bytes)
  return is_taken, bytes
end

---A pop with a fence, which a lasting task sends.
---@class holt.FencedPop
---@field answered holt.Gate
---@field results? table What `pcall` has returned.
---@field is_begun? boolean
---@field is_withdrawn? boolean

---@param queue holt.Queue
---@param pop holt.FencedPop
---@param opts { timeout: number, fence: integer }
local function send_fenced(queue, pop, opts)
  if not pop.is_withdrawn then
    pop.is_begun = true
    pop.results = table.pack(pcall(object.change, queue, "pop", POP, opts, {}, undecoded))
    pop.answered:open()
  end
end

---@param queue holt.Queue
---@param pop holt.FencedPop
---@return boolean|nil is_taken
---@return any bytes_or_error
local function await_fenced(queue, pop)
  pop.answered:wait()
  local has_returned, is_taken, found = table.unpack(pop.results, 1, 3)
  if not has_returned then
    return false
  elseif is_taken == nil and found.outcome then
    return returns.await_outcome(queue.node, found, found.outcome)
  end
  return is_taken, found
end

---A command with a condition tells a canceled caller nothing of its outcome, so a task of its own sends it.
---@param queue holt.Queue
---@param timeout number
---@param fence integer
---@return boolean|nil is_taken
---@return any item_or_error
local function pop_fenced(queue, timeout, fence)
  local pop = { answered = core.gate() } ---@type holt.FencedPop
  core.go_lasting(send_fenced, queue, pop, { timeout = timeout, fence = fence })
  local task = returns.begin_pop(queue)
  local _ <close> = defer(function() returns.end_pop(queue, task) end)
  local if_canceled <close> = defer(function()
    pop.is_withdrawn = true
    if pop.is_begun then
      returns.expect_item(queue, function() return await_fenced(queue, pop) end)
    end
  end)
  pop.answered:wait()
  core.raise_if_canceled()
  if_canceled:dismiss()
  local has_returned, is_taken, found = table.unpack(pop.results, 1, 3)
  if not has_returned then
    error(is_taken, 0)
  elseif is_taken == nil and found.outcome then
    return offer_outcome(queue, found)
  end
  return decoded(queue, is_taken, found)
end

---Call `take`, as work for which a stop or a reload waits.
---@param take fun(queue: holt.Queue, ...: any): boolean|nil, any
---@param queue holt.Queue
---@param ... any
---@return boolean|nil is_taken
---@return any item_or_error
local function take_as_work(take, queue, ...)
  local item <close> = popped.expect(queue)
  local is_taken, found = take(queue, ...)
  if item then
    item.is_taken = is_taken
  end
  return is_taken, found
end

---@param queue holt.Queue
---@param send function
---@param timeout number
---@param fence? integer
---@return boolean|nil is_taken
---@return any item_or_error
local function pop_once(queue, send, timeout, fence)
  if fence then
    return take_as_work(pop_fenced, queue, timeout, fence)
  end
  return take_as_work(pop_plain, queue, send, timeout)
end

---Pop in the turns that the dispatcher gives, until the deadline, the close of the handle, or `is_over`.
---@param queue holt.Queue
---@param deadline number
---@param timeout number
---@param fence? integer
---@param is_over fun(): boolean
---@return boolean|nil is_taken
---@return any item_or_error
local function pop_in_turn(queue, deadline, timeout, fence, is_over)
  local is_eager = true
  repeat
    local is_admitted, refusal = scope.admit(queue.node)
    if not is_admitted then
      return nil, refusal
    end
    local turn <close> = queue.pop_waits:wait(deadline, is_over, 1, is_eager)
    is_eager = false
    if turn and scope.may_take(queue.node) then
      local is_taken, found = pop_once(queue, core.object_claim, timeout, fence)
      if is_taken then
        turn:report("leased", 1)
      else
        turn:report("empty", 0)
      end
      if is_taken ~= false then
        return is_taken, found
      end
    end
  until queue.closed or is_over() or core.now() >= deadline
  return false
end

---Only the cluster can check a fence, so a pop with one takes no item that the node keeps.
---@param queue holt.Queue
---@param fence? integer
---@return boolean
local function has_kept_item(queue, fence)
  return not fence and not queue.closed and returns.has_item(queue)
end

---@param queue holt.Queue
---@param timeout number
---@return boolean|nil is_taken
---@return any item_or_error
local function pop_kept(queue, timeout)
  if not scope.admit(queue.node) then
    return false
  end
  return take_as_work(returns.take_item, queue, timeout)
end

---@param queue holt.Queue
---@param deadline? number Without one it does not wait for an item.
---@param timeout number
---@param fence? integer
---@return boolean|nil is_taken
---@return any item_or_error
local function pop_from_cluster(queue, deadline, timeout, fence)
  if deadline then
    local function is_over()
      return has_kept_item(queue, fence)
    end
    local is_taken, found = pop_in_turn(queue, deadline, timeout, fence, is_over)
    if is_taken ~= false or is_over() then
      return is_taken, found
    elseif not queue.closed then
      local may_have_item, err = queue.pop_waits:may_have_item(timeout)
      if not may_have_item then
        return may_have_item, err
      end
    end
  end
  local is_admitted, refusal = scope.admit(queue.node)
  if not is_admitted then
    return nil, refusal
  end
  return pop_once(queue, core.object_write, timeout, fence)
end

---@param is_taken boolean|nil
---@param found any
---@return any item
---@return holt.Error? err
local function item_of(is_taken, found)
  if is_taken == nil then
    return object.later(found, item_of)
  elseif is_taken then
    return found
  end
  return nil
end

---Take the first item: it, or nil when there is none. `{ wait = seconds }` waits for one.
---@param self holt.Queue
---@param opts? { wait?: number, timeout?: number, fence?: integer }
---@return any item
---@return holt.Error? err
function M.pop(self, opts)
  local timeout, deadline, fence = core.cap_timeout(self.timeout), nil, nil
  if opts ~= nil then
    opts = options.check("queue:pop", opts, RULES)
    timeout, fence = opts.timeout or timeout, opts.fence
  end
  core.before_take()
  popped.finish()
  if unresolved[self] then
    take_over_unresolved(self)
  end
  timeout = queue_options.after_initial(self, timeout)
  if opts and (opts.wait or 0) > 0 then
    deadline = core.now() + opts.wait
  end
  local is_taken, found = false, nil ---@type boolean|nil, any
  if has_kept_item(self, fence) then
    is_taken, found = pop_kept(self, timeout)
  end
  while is_taken == false do
    is_taken, found = pop_from_cluster(self, deadline, timeout, fence)
    if is_taken ~= false or not has_kept_item(self, fence) then
      break
    end
    is_taken, found = pop_kept(self, timeout)
    if not deadline or core.now() >= deadline then -- Other tasks may go on canceling pops for ever.
      break
    end
  end
  return item_of(is_taken, found)
end

return M
