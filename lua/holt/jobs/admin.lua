--- What an operator does to one job: cancel it, promote it, or retry its dead letter.
-- @module holt.jobs.admin
local core = require("holt.core")
local counts = require("holt.jobs.counts")
local errors = require("holt.errors")
local listing = require("holt.jobs.listing")
local lists = require("holt.util.lists")
local lookup = require("holt.jobs.lookup")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local registry = require("holt.objects.registry")

local M = {}

local OP = object.ops("queue")
local RAW = require("holt.objects.codecs").raw.core
local tables = require("holt.util.tables")

local STEER_RULES = { promote = object.WRITE_RULES, cancel = tables.merged(object.WRITE_RULES, { keep_origin = { "boolean" } }) }
local NOT_FOR_ORIGIN = { denied = true, wrong_kind = true, limit = true } -- a letter is canceled all the same

---The option `fence` of a call. It guards the queue of that call, also if the job is a dead letter in another queue.
---@alias holt.QueueFence { queue: holt.Queue, token: integer }

---@param queue holt.Queue
---@param opts { fence?: integer }
---@return holt.QueueFence|nil
function M.fence_of(queue, opts)
  return opts.fence and { queue = queue, token = opts.fence }
end

-- As object.submit, for queues of any codec. A fence that is too old gives the error `fenced`.
---@param node holt.Node
---@param deadline number
---@param names string[]
---@param conditions table
---@param ops table
---@param fence? holt.QueueFence
---@return any ...
local function submit(node, deadline, names, conditions, ops, fence)
  local boxes, places = {}, {}
  for i, name in ipairs(names) do
    boxes[i] = core.object_new(node, object.number("queue"), name, "", RAW, RAW, math.max(0, deadline - core.now()))
    places[name] = i
  end
  if not fence then
    return object.submit(node, deadline, false, boxes, conditions, ops)
  end
  local place = places[fence.queue.name] or #boxes + 1
  boxes[place] = fence.queue[1] -- Storing the fence may create the queue, which needs its codec.
  conditions = lists.joined({ place, object.IF.fence, false, false, fence.token }, conditions)
  ops = lists.joined(ops, { place, OP.fence, false, false, { fence.token } })
  local function checked(ok, done, ...)
    if ok == nil then
      return object.later(done, checked)
    elseif ok == false and done == 1 then
      return object.fail(fence.queue, "fenced", object.FENCED, fence.token)
    end
    return ok, done, ...
  end
  return checked(object.submit(node, deadline, false, boxes, conditions, ops))
end

-- Remove a dead letter from the queue `holder`, and free its id in its original queue if this node may write to that.
---@param node holt.Node
---@param holder string
---@param letter holt.StoredJob
---@param deadline number
---@param keeps_id? boolean
---@param fence? holt.QueueFence
---@return boolean|nil done
---@return holt.Error? err
local function cancel_letter(node, holder, letter, deadline, keeps_id, fence)
  local names, ops = { holder }, { 1, OP.cancel, false, false, { letter.number, "" } }
  if lookup.given_id(letter) and letter.from ~= holder and not keeps_id then
    names[2], ops = letter.from, lists.joined(ops, { 2, OP.remember, false, false, { 0, 0, letter.id } })
  end
  local ok, done = submit(node, deadline, names, {}, ops, fence)
  if not ok and names[2] and NOT_FOR_ORIGIN[done.code] then
    return cancel_letter(node, holder, letter, deadline, true, fence)
  end
  return object.applied(function(_, _, all)
    return all[1]
  end, nil, ok, done)
end

-- Run `cancel` or `promote` on the queue `name`, whatever its codec. A cancel that finds no job removes its dead letter.
---@param node holt.Node
---@param name string
---@param op integer
---@param id string|integer
---@param timeout number
---@param keeps_id? boolean
---@param fence? holt.QueueFence
---@return boolean|nil done
---@return holt.Error? err
local function steer(node, name, op, id, timeout, keeps_id, fence)
  local deadline = core.now() + timeout
  local function shape(_, _, done)
    if done[1] or op ~= OP.cancel then
      return done[1]
    end
    local letter, holder = object.catch(lookup.find_letter, node, name, id)
    if letter then
      return cancel_letter(node, holder, letter, core.now() + timeout, keeps_id, fence)
    elseif holder then
      return nil, holder
    end
    return false
  end
  local job
  if op == OP.cancel and not keeps_id then
    node.backend.limit_read(name, timeout)
    job = core.queue_job(node, name, lookup.address(id))
  end
  if job and job.from then
    return cancel_letter(node, name, job, deadline, keeps_id, fence)
  end
  local ops = { 1, op, false, false, { lookup.address(id) } }
  local ok, done = submit(node, deadline, { name }, {}, ops, fence)
  return object.applied(shape, nil, ok, done)
end

-- Move a letter from the queue `name` to its origin in one command. Gives 0 if the queue has changed since `revision`.
---@param node holt.Node
---@param name string
---@param revision integer
---@param letter holt.StoredJob
---@param deadline number
---@param fence? holt.QueueFence
---@return integer|nil count
---@return holt.Error? err
local function send_back(node, name, revision, letter, deadline, fence)
  local conditions = { 1, object.IF.unchanged, false, false, revision }
  local ops = { 1, OP.retry_one, false, false, { letter.number, letter.from } }
  local ok, done = submit(node, deadline, { name }, conditions, ops, fence)
  return object.applied(function(_, is_applied, results)
    return is_applied and results[1] and 1 or 0
  end, nil, ok, done)
end

-- The revision of a queue, or nil if there is no such queue. Raises at a client that may not read it.
---@param node holt.Node
---@param name string
---@return integer|nil
local function revision_of(node, name)
  local found = must(registry.find(node, name, true))
  return found and found.kind == "queue" and found.revision or nil
end

-- As lookup.locate. In a dead letter queue that several queues share, `from` chooses among the letters with the same id.
---@param node holt.Node
---@param name string
---@param id string|integer
---@param from table<string, true>|nil
---@return holt.StoredJob|nil
---@return string? holder
local function locate_from(node, name, id, from)
  local oldest
  if from and type(id) == "string" then
    for origin in pairs(from) do
      local letter = lookup.letter_in(node, name, origin, id)
      if letter and (not oldest or letter.number < oldest.number) then
        oldest = letter
      end
    end
  end
  if oldest then
    return oldest
  end
  return lookup.locate(node, name, id)
end

-- The dead letter with this id, if a retry can move it.
---@param node holt.Node
---@param name string
---@param id string|integer
---@param from table<string, true>|nil
---@return holt.StoredJob|nil letter
---@return any holder The name of the queue that has it.
---@return any revision Of that queue, no later than the letter was read.
local function find_movable(node, name, id, from)
  local holder = select(2, locate_from(node, name, id, from)) or name
  local revision = revision_of(node, holder)
  local letter, found_in = locate_from(node, name, id, from)
  if not (revision and letter and letter.from) then
    return nil
  end
  local has_origin = letter.from ~= holder and revision_of(node, letter.from)
  local is_ready = letter.state == "ready" and (found_in or name) == holder
  local is_wanted = not from or from[letter.from]
  if has_origin and is_ready and is_wanted then
    return letter, holder, revision
  end
  return nil
end

---Put one dead letter back into its original queue: one that is in the queue `name`, or from it. Gives 1; or 0 if there is no such
---letter, a worker has it, or its original queue does not exist. Raises the error of a reader.
---@param node holt.Node
---@param name string
---@param id string|integer
---@param from table<string, true>|nil Only if it is from one of these queues.
---@param timeout number
---@param fence? holt.QueueFence
---@return integer|nil count
---@return holt.Error? err
function M.retry(node, name, id, from, timeout, fence)
  local deadline = core.now() + timeout
  repeat
    must(core.cluster_wait(node, "barrier", math.max(0, deadline - core.now())))
    local letter, holder, revision = find_movable(node, name, id, from)
    if not letter then
      return 0
    end
    local count, problem = send_back(node, holder, revision, letter, deadline, fence)
    if count ~= 0 then
      return count, problem
    end
  until core.now() >= deadline
  return errors.fail("contended", ("queue '%s' changed during each attempt to move the dead letter; try again"):format(name))
end

---Put back at most `most` dead letters that the queue `holder` has of the queue `from`, or with "" of any queue.
---@param node holt.Node
---@param holder string
---@param from string
---@param most integer
---@param timeout number
---@param fence? holt.QueueFence
---@return integer|nil count
---@return holt.Error? err
function M.retry_many(node, holder, from, most, timeout, fence)
  local deadline = core.now() + timeout
  local ops = { 1, OP.retry, false, false, { most, from } }
  local function counted(ok, done, bytes)
    if ok == nil then
      return object.later(done, counted)
    end
    return (core.result_of(OP.retry, bytes[1]))
  end
  return counted(submit(node, deadline, { holder }, {}, ops, fence))
end

---Cancel or promote a job of the queue `name`, whatever its codec.
---@param node holt.Node
---@param name string
---@param method "cancel"|"promote"
---@param id string|integer
---@return boolean|nil done
---@return holt.Error? err
function M.steer(node, name, method, id)
  return steer(node, name, OP[method], id, node.cluster_settings.request_timeout)
end

---As `queue:cancel` with checked options. The fence may guard another queue.
---@param queue holt.Queue
---@param number integer
---@param opts { timeout?: number, keep_origin?: boolean }
---@param fence? holt.QueueFence
---@return boolean|nil done
---@return holt.Error? err
function M.cancel_fenced(queue, number, opts, fence)
  return steer(queue.node, queue.name, OP.cancel, number, opts.timeout or core.cap_timeout(queue.timeout), opts.keep_origin, fence)
end

---Add the methods for operators to a class of queues.
---@param Queue table
function M.extend(Queue)
  Queue.get, Queue.first_of, Queue.remembers = lookup.get, lookup.first_of, lookup.remembers
  Queue.counts = counts.counts
  Queue.jobs, Queue.page = listing.jobs, listing.page
  for _, method in ipairs({ "cancel", "promote" }) do
    Queue[method] = function(self, id, opts)
      lookup.check_id("queue:" .. method, id)
      opts = options.check("queue:" .. method, opts, STEER_RULES[method])
      if self.closed then
        return object.fail(self, "closed", "this handle is closed")
      end
      local timeout = opts.timeout or core.cap_timeout(self.timeout)
      return steer(self.node, self.name, OP[method], id, timeout, opts.keep_origin, M.fence_of(self, opts))
    end
  end
end

return M
