--- Requests to the store of a remote map: the request goes into the log, and its task waits until the answer is committed.
-- @module holt.remote_map.ask
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local messages = require("holt.remote_map.messages")
local object = require("holt.objects.object")
local redis_codes = require("holt.redis.codes")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local OP = object.ops("remote_map")
local BUSY, WAITS = core.constants.remote_refusal.busy, core.constants.remote_refusal.waits
local WRITES, RESETS = core.constants.remote_flag.writes, core.constants.remote_flag.clears

local function lost(self)
  return object.fail(self, "store_lost", "its store has lost writes (wiped, an old copy, or another database), or another cluster "
    .. "has taken it over; resume continues with what the store has, clear empties it")
end

-- Fetch a result from the cluster after its event was missed.
local function look_up(self, question)
  local ok, bytes = object.change(self, question.method, OP.result, { timeout = math.max(0, question.deadline - core.now()) }, {
    numbers = { question.index },
  }, function(done, bytes)
    return done, bytes
  end)
  if ok then
    question.answer = bytes
  elseif ok == false and core.result_of(OP.result, bytes) ~= WAITS then
    question.is_forgotten = true
  end
end

local await

local function unanswered(self, question)
  if question.is_forgotten and question.was_destroyed then
    return object.fail(self, messages.WRITES[question.verb] and "unknown" or "not_found", "it was destroyed before its store answered")
  elseif not messages.WRITES[question.verb] then
    return object.fail(self, "timeout", "its store has not answered in time (every member that may lead needs it)")
  elseif question.is_forgotten then
    return object.fail(self, "unknown", "it was done, but its answer is not kept")
  end
  local text = "its store has not answered in time (every member that may lead needs the store): "
    .. "the operation may have been done, or may yet be; err:outcome(timeout) waits for the answer"
  local _, err = object.fail(self, "unknown", text)
  err.outcome = function(_, opts)
    local timeout = arguments.unwrap_timeout("err:outcome", opts)
    question.deadline, question.is_missed = core.now() + (timeout or self.timeout), true
    return await(self, question)
  end
  return nil, err
end

-- Wait for the answer to a request in the log, and convert it to the results of the method.
function await(self, question)
  self.asked[question.nonce] = question
  local _ <close> = defer(function()
    self.asked[question.nonce] = nil
  end)
  while not question.answer do
    if self.closed then
      return object.fail(self, "closed", "this handle is closed")
    elseif question.is_missed then
      question.is_missed = false
      look_up(self, question)
    elseif question.is_forgotten or core.now() >= question.deadline then
      return unanswered(self, question)
    else
      question.changed:wait(question.deadline)
    end
  end
  if question.answer == "" and not question.is_empty then
    return lost(self)
  end
  local done, texts = messages.answer(question.answer)
  if not done and texts:sub(1, #messages.FOREIGN) == messages.FOREIGN then
    return object.fail(self, "foreign", "%s", texts:sub(#messages.FOREIGN + 1))
  elseif not done then
    local code = texts:find("^TOOLARGE") and "too_large" or redis_codes.of(texts)
    return object.fail(self, code, "its store refused: %s", texts)
  end
  if question.shape then
    return question.shape(done, texts)
  end
  return true
end

---Run one operation on the store, and return `shape(done, texts)` of its answer.
---@param self holt.RemoteMap
---@param method string For messages.
---@param verb string
---@param texts string[]
---@param opts? { timeout?: number, fence?: integer }
---@param shape? fun(done: boolean[], texts: (string|false)[]): ... Without it the result is true.
function M.ask(self, method, verb, texts, opts, shape)
  opts = opts or {}
  local question = {
    method = method,
    verb = verb,
    nonce = core.random(),
    changed = wait_queue.new(),
    deadline = core.now() + (opts.timeout or core.cap_timeout(self.timeout)),
    shape = shape,
    is_empty = method == "resume" and verb == "set", -- its answer has no entries, just as that of a lost store
  }
  local flags = messages.WRITES[verb] and WRITES or 0
  if verb == "clear" or question.is_empty then
    flags = flags | RESETS
  end
  local args = {
    value = messages.ask(verb, self.is_silent and messages.SILENT or 0, question.nonce, texts),
    numbers = { flags },
  }
  self.asked[question.nonce] = question -- the answer may arrive before this task continues
  local _ <close> = defer(function()
    self.asked[question.nonce] = nil
  end)
  local results = table.pack(object.change(self, method, OP.ask, { timeout = opts.timeout, fence = opts.fence }, args, function(done, bytes)
    local number = core.result_of(OP.ask, bytes)
    if done then
      question.index = number
      return await(self, question)
    elseif number == BUSY then
      return object.fail(self, "busy", "too many operations wait for its store; nothing was done, try again later")
    end
    return lost(self)
  end))
  local err = results[1] == nil and results[2]
  if errors.is(err) and err.outcome and not question.index then -- it is unknown whether the request is in the log
    local outcome = err.outcome
    err.outcome = function(of, given)
      local timeout = arguments.unwrap_timeout("err:outcome", given)
      question.deadline, question.is_missed = core.now() + (timeout or self.timeout), true
      return outcome(of, timeout)
    end
  end
  return table.unpack(results, 1, results.n)
end

---The values of keys, as bytes, by position; false for a missing key.
---@param self holt.RemoteMap
---@param method string
---@param keys string[]
---@param opts? table
---@return (string|false)[]|nil
---@return holt.Error? err
function M.fetch(self, method, keys, opts)
  return M.ask(self, method, "get", keys, opts, function(_, found)
    return found
  end)
end

---The texts of a request, or nil and the error.
---@param self holt.RemoteMap
---@param list any[] Entries, one after the other: each is a key, followed by its values.
---@param width integer The items of one entry.
---@return string[]|nil
---@return holt.Error? err
function M.encode(self, list, width)
  local texts = {}
  for i, item in ipairs(list) do
    local bytes, err = core.object_encode(self.coded, item, (i - 1) % width == 0)
    if not bytes then
      return nil, err
    end
    texts[i] = bytes
  end
  return texts
end

---@param self holt.RemoteMap
---@param bytes string
---@param is_key? boolean
---@return any value nil: it cannot be read.
---@return holt.Error? err
function M.decode(self, bytes, is_key)
  local ok, value = core.object_decode(self.coded, bytes, is_key)
  if not ok then
    return nil, value
  end
  return value
end

---The values that were found for these keys, by key; and the error of the first one that cannot be read.
---@param self holt.RemoteMap
---@param keys any[]
---@param found (string|false)[]
---@return table
---@return holt.Error? err
function M.by_key(self, keys, found)
  local result, first = {}, nil
  for i, key in ipairs(keys) do
    if found[i] then
      local value, err = M.decode(self, found[i])
      result[key], first = value, first or err
    end
  end
  return result, first
end

return M
