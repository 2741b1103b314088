--- Writes of shared objects: operations become commands for the log, and answers become values.
-- @module holt.objects.object.commands
local arguments = require("holt.objects.object.arguments")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local kinds = require("holt.objects.object.kinds")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local options = require("holt.util.options")
local unwrap_timeout = require("holt.util.arguments").unwrap_timeout

local M = {}

local KINDS = kinds.KINDS
local UNCHECKED_BYTES = 1 << 20 -- A smaller command may be built whole before it is refused.

local FENCED = "a newer holder has written to it; the fence %d is too old"
M.FENCED = FENCED
local LEASE_ENDED = "the lease has ended; nothing was written"
M.LEASE_ENDED = LEASE_ENDED
local CLOSED = "this handle of %s '%s' is closed"
M.CLOSED = CLOSED

---Fail with `err`. If its outcome can be known later, `err:outcome` returns what `f` makes of that.
---@param err holt.Error
---@param f function
---@return nil
---@return holt.Error
local function later(err, f)
  local ask = err.outcome
  err.outcome = ask and function(of, seconds)
    return f(ask(of, seconds))
  end
  return nil, err
end
M.later = later

-- The key and the value of an operation as bytes, false for one that it lacks; or nil and why not. `encoded` may stand for `value`.
local function encode(self, item)
  local key, value, err = false, item.encoded or false, nil
  if item.key ~= nil then
    key, err = core.object_encode(self[1], item.key, true)
  end
  if item.value ~= nil and key ~= nil then
    value, err = core.object_encode(item.box or self[1], item.value)
  end
  if key == nil or value == nil then
    return nil, err
  end
  return key, value
end

---Key and value of each operation as bytes, or nil and why not: before the first is sent, so that nothing is done then.
---@param is_whole? boolean They go in one command. If that is too large, this fails before it has encoded them all.
function M.encoded(self, list, is_whole)
  local keys, values = {}, {}
  local bytes = 0
  for i, item in ipairs(list) do
    keys[i], values[i] = encode(self, item)
    if keys[i] == nil then
      return nil, values[i]
    end
    if is_whole then
      bytes = bytes + #(keys[i] or "") + #(values[i] or "")
    end
    if bytes > UNCHECKED_BYTES then
      local fits, err = core.object_check_size(self[1], bytes)
      if not fits then
        return nil, err
      end
    end
  end
  return keys, values
end

-- A later step was not done: say how many operations were, for these stay.
local function partly(err, count, total)
  if count > 0 then
    err.done = count
    err.message = ("%s (%d of %d were done before, and stay)"):format(err.message, count, total)
  end
  return nil, err
end

---An error about this object.
---@param self holt.Object
---@param code string
---@param format string
---@return nil
---@return holt.Error
function M.fail(self, code, format, ...)
  return errors.fail(code, ("%s '%s': %s"):format(self.kind, self.name, format:format(...)))
end

---The options that all writes have.
function M.write_options(opts)
  return (opts.timeout or opts.fence) and { timeout = opts.timeout, fence = opts.fence } or nil
end

---The box of a second queue with the codec of this one: that of its dead letters. A command that names the box creates the queue.
local function beside(self, name)
  self.others = self.others or {}
  local box = self.others[name]
  if not box then
    local spec = self.spec
    box = core.object_new(self.node, KINDS[self.kind].number, name, self.agreement, spec.key.core, spec.value.core, self.timeout)
    self.others[name] = box
  end
  return box
end
M.beside = beside

---core.command with a deadline.
---@param node holt.Node
---@param deadline number
---@param omits_old? boolean The caller ignores the values that the command overwrites or removes.
---@return boolean|nil ok False: a condition has failed.
---@return any done By operation; or the number of that condition; or the error.
---@return any bytes By operation.
---@return integer? revision Of the command's entry.
function M.submit(node, deadline, is_silent, boxes, conditions, ops, omits_old)
  return core.command(node, math.max(0, deadline - core.now()), is_silent, boxes, conditions, ops, omits_old)
end

---The condition that no newer holder has written, and the operation that stores this holder's fence: the first of a command.
---@param fence? integer
---@return table conditions
---@return table ops
function M.fenced(self, fence)
  if not fence then
    return {}, {}
  end
  return { 1, kinds.IF.fence, false, false, fence }, { 1, kinds.ops(self.kind).fence, false, false, { fence } }
end

---Return `shape(subject, done, bytes)` for the results of core.object_apply, or their error, whose outcome gets the same shape.
---@generic T
---@param shape fun(subject: T, done: boolean, bytes: string|false): ...
---@param subject T
---@param done boolean|nil
---@param found string|false|holt.Error
---@return any ...
function M.applied(shape, subject, done, found)
  if done ~= nil then
    return shape(subject, done, found)
  end
  return later(found, function(...)
    return M.applied(shape, subject, ...)
  end)
end

local NONE = {}

local function whether_done(done)
  return done
end

local function succeeded()
  return true
end

-- The conditions, followed by one that the lease with this fence has not ended.
local function with_lease(conditions, fence)
  return lists.joined(conditions, { 1, kinds.IF.held, false, false, fence })
end

-- What M.change returns for the results of its command, whose operation is at `place`.
local function changed(self, shape, place, fence, ok, done, bytes, revision)
  if ok then
    return shape(done[place], bytes[place], revision)
  elseif ok == false and fence and done == 1 then
    return M.fail(self, "fenced", FENCED, fence)
  elseif ok == false then
    return M.fail(self, "fenced", LEASE_ENDED)
  end
  return later(done, function(...)
    return changed(self, shape, place, fence, ...)
  end)
end

---Run one operation of any shape, after the fence if there is one, and return `shape(done, bytes, revision)` of its answer.
---`is_held`: the operation concerns a job or lock that outlives the handle. `also.lease`: the fence of a hold that must last.
---@param self holt.Object
---@param method string For messages.
---@param op integer
---@param opts? { timeout?: number, fence?: integer }
---@param args table key, value, numbers, texts, beside, reply, also, box, is_held, context, omits_old; each may be absent
---@param shape? fun(done: boolean, bytes: string|false, revision: integer?): ... By default the result is `done`.
function M.change(self, method, op, opts, args, shape)
  opts = opts and options.check(self.kind .. ":" .. method, opts, arguments.WRITE_RULES) or NONE
  if self.closed and not args.is_held then
    return errors.fail("closed", CLOSED:format(self.kind, self.name))
  end
  local deadline = core.now() + (opts.timeout or core.cap_timeout(self.timeout))
  local key, value = encode(self, args)
  if key == nil then
    return nil, value
  end
  local given, texts = args.numbers or NONE, args.texts
  if texts then
    given = table.move(texts, 1, #texts, #given + 1, table.move(given, 1, #given, 1, {}))
  end
  local conditions, ops = NONE, { 1, op, key, value, given }
  if opts.fence then
    local own = ops
    conditions, ops = M.fenced(self, opts.fence)
    table.move(own, 1, 5, 6, ops)
  end
  if args.context then
    ops.contexts = { [#ops // 5] = args.context }
  end
  if args.also then -- a second operation on the same key
    table.move({ 1, args.also[1], key, false, args.also[2] }, 1, 5, #ops + 1, ops)
    if args.also.lease then
      conditions = with_lease(conditions, args.also.lease)
    end
  end
  self.alone = self.alone or { self[1] }
  local other = args.beside and beside(self, args.beside) or args.reply and args.reply[1]
  local boxes = other and { self[1], other } or self.alone
  shape = shape or whether_done
  local place = opts.fence and 2 or 1
  return changed(self, shape, place, opts.fence, M.submit(self.node, deadline, false, boxes, conditions, ops, args.omits_old))
end

---A write with a fence, a second operation or `with_revision`: true and the previous value, or false and the present value.
---@param self holt.Object
---@param args table As in M.change.
function M.write_more(self, method, op, opts, args)
  local with_revision = opts.with_revision
  args.omits_old = arguments.omits_old(self, opts)
  return M.change(self, method, op, M.write_options(opts), args, function(done, bytes, revision)
    if with_revision then
      return done, M.decode(args.box or self[1], bytes), revision
    elseif bytes then
      return done, M.decode(args.box or self[1], bytes)
    end
    return done
  end)
end

---Several operations on this object in one step, or in a few when they are many: { op, key, value, args, box, context } each.
---When a later step fails, err.done says how many of them were done. `also` of one: { op, arguments } of a second one on its key.
---@param list table[]
---@param timeout number
---@param shape? fun(done: boolean[], bytes: (string|false)[], list: table[]): ... What the answers come to; by default true.
function M.run(self, list, timeout, shape, is_silent, is_whole, fence)
  local keys, values = M.encoded(self, list, is_whole)
  if not keys then
    return nil, values
  end
  local all_done, all_bytes, boxes, places = {}, {}, { self[1] }, {}
  local omits_old = shape == nil
  shape = shape or succeeded
  local go_on -- from that operation on

  local function take(first, last, done, answers)
    for i = first, last do
      all_done[i], all_bytes[i] = done[places[i]], answers[places[i]]
    end
  end

  local function failed(err, first, last)
    local ask = err.outcome
    if ask then
      err.outcome = function(of, opts)
        local seconds = unwrap_timeout("err:outcome", opts)
        local deadline = core.now() + (seconds or self.timeout)
        local ok, done, answers = ask(of, seconds)
        if not ok then
          return partly(done, first - 1, #list)
        end
        take(first, last, done, answers)
        if last == #list then
          return shape(all_done, all_bytes, list)
        end
        return go_on(last + 1, deadline)
      end
    end
    return partly(err, first - 1, #list)
  end

  function go_on(first, deadline)
    repeat
      local left = math.max(0, deadline - core.now())
      if first > 1 and left == 0 then
        return partly(errors.new("timeout", ("%s '%s': timed out"):format(self.kind, self.name)), first - 1, #list)
      end
      local conditions, ops = M.fenced(self, fence)
      local bytes, last = 0, first - 1
      while last < #list and (is_whole or bytes < self.batch_bytes) do
        local key, value = keys[last + 1], values[last + 1]
        bytes = bytes + #(key or "") + #(value or "") + 8
        if not is_whole and bytes > self.batch_bytes and last >= first then
          break
        end
        last = last + 1
        local n, also = #ops, list[last].also
        places[last] = n // 5 + 1
        ops[n + 1], ops[n + 2], ops[n + 3], ops[n + 4], ops[n + 5] = 1, list[last].op, key, value, list[last].args or false
        if list[last].context then
          ops.contexts = ops.contexts or {}
          ops.contexts[places[last]] = list[last].context
        end
        if also then
          table.move({ 1, also[1], key, false, also[2] }, 1, 5, n + 6, ops)
        end
      end
      local ok, done, answers = M.submit(self.node, core.now() + left, is_silent or false, boxes, conditions, ops, omits_old)
      if ok == false then
        return partly(select(2, M.fail(self, "fenced", FENCED, fence)), first - 1, #list)
      elseif not ok then
        return failed(done, first, last)
      end
      take(first, last, done, answers)
      first = last + 1
    until first > #list
    return shape(all_done, all_bytes, list)
  end

  return go_on(1, core.now() + timeout)
end

---The value that an answer holds; nil when there is none.
function M.decode(box, bytes)
  if not bytes then
    return nil
  end
  local ok, value = core.object_decode(box, bytes)
  if ok then
    return value
  end
end

---The key or value that bytes stand for; raises `codec`.
---@param box holt.Box
---@param bytes string
---@param is_key? boolean
---@return any
function M.decoded(box, bytes, is_key)
  local _, value = must(core.object_decode(box, bytes, is_key))
  return value
end

---Values of the answers by key, of those that have one.
function M.by_key(list, bytes, box)
  local result = {}
  for i, item in ipairs(list) do
    if bytes[i] then
      result[item.key] = M.decode(item.box or box, bytes[i])
    end
  end
  return result
end

---update_if and remove_if where bytes cannot be compared: look, compare here, propose "if still at that revision".
---`false` never comes from a replica that is not confirmed.
---@param op "set"|"remove"|fun(): string A function chooses the operation once the expected value has been found.
---@param more? { fence?: integer, also?: table, equal?: function, read?: function } As in M.change. `equal` replaces that of the
---handle, and `read` replaces `core.object_item`.
function M.compare_and(self, box, op, key, value, expected, timeout, more)
  local deadline = core.now() + timeout
  local equal = self.equal or codecs.same
  if more and more.equal then
    equal = more.equal
  end
  local key_bytes, value_bytes = encode(self, { key = key, value = value, box = box })
  if key_bytes == nil then
    return nil, value_bytes
  end
  local fence = more and more.fence
  local read = more and more.read or core.object_item
  repeat
    local left = math.max(0, deadline - core.now())
    local ok, err = core.cluster_wait(self.node, "barrier", left)
    if not ok then
      return nil, err
    end
    local revision, found = read(box, key)
    if not revision and found then
      return nil, found
    elseif not revision then
      return false
    elseif not equal(found, expected) then
      return false, found
    end
    left = math.max(0, deadline - core.now())
    local conditions = { 1, kinds.IF.revision, key_bytes, false, revision }
    local name = type(op) == "function" and op() or op
    local ops = { 1, kinds.ops(self.kind)[name], key_bytes, value_bytes, false }
    if more then
      local also = more.also
      table.move(also and { 1, also[1], key_bytes, false, also[2] } or {}, 1, 5, 6, ops)
      table.move(fence and { 1, kinds.IF.fence, false, false, fence } or {}, 1, 5, 6, conditions)
      table.move(fence and { 1, kinds.ops(self.kind).fence, false, false, { fence } } or {}, 1, 5, #ops + 1, ops)
      if also and also.lease then
        conditions = with_lease(conditions, also.lease)
      end
    end
    local done, problem = M.submit(self.node, core.now() + left, false, { box }, conditions, ops, true)
    if done == false and fence and problem == 2 then
      return M.fail(self, "fenced", FENCED, fence)
    elseif done == false and problem > 1 then
      return M.fail(self, "fenced", LEASE_ENDED)
    end
    if done == nil then
      return later(problem, function(is_done, why)
        if is_done then
          return true
        end
        return is_done, why
      end)
    elseif done then
      return true
    end
  until core.now() >= deadline
  return errors.fail("contended", ("%s '%s': others changed it each time before the deadline"):format(self.kind, self.name))
end

---False if the object does not exist, which the other members confirm.
---@param self holt.Object
---@param deadline number
---@return boolean|nil
---@return holt.Error? err
function M.may_exist(self, deadline)
  local ok, err = core.cluster_wait(self.node, "barrier", math.max(0, deadline - core.now()))
  if not ok then
    return nil, err
  end
  local _, revision, in_sides = core.object_size(self[1])
  return revision ~= 0 or (in_sides or 0) > 0 -- a queue with nothing but options has no revision
end

return M
