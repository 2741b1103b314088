--- Requests that may be repeated, at any member: the map `holt.requests` has a record of each, with its answer.
--
-- - A write of a map or a queue creates its record in the same entry of the log, on condition that there is none. So it happens once.
-- - Any other request creates its record first, and adds the answer afterwards. If its member dies between the two, a repeat is told
--   that the outcome is unknown, and does not run.
-- @module holt.api.once
local calls = require("holt.api.call")
local classes = require("holt.collections.classes")
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local object = require("holt.collections.object")

local M = {}

local REMEMBER = 3600 -- seconds
local OP = object.ops("map")
local WRITTEN = 1 -- enum holt_touch
local REPEATED = {} -- raised by `commit`
local fail, must = calls.fail, calls.must

local handles = setmetatable({}, { __mode = "k" })

---@param call holt.api.Call
---@return any map
local function records_of(call)
  call:check_member()
  local node = call.node
  handles[node] = handles[node] or classes.of("map").new(node, "holt.requests", { key_codec = "raw", codec = "raw", ttl = REMEMBER }, 1)
  return handles[node]
end

---@param call holt.api.Call
---@param outcome table With `answer` or `error`; with neither while the request runs.
---@return string
local function record(call, outcome)
  return call.caller.fingerprint .. must(json.encode(outcome))
end

---The answer of the first request. This member has applied its record.
---@param call holt.api.Call
---@return table answer
local function recall(call)
  local fingerprint = call.caller.fingerprint or ""
  local revision, bytes = core.object_item(records_of(call)[1], call.caller.key)
  if not must(revision, bytes) then
    fail("again", "an earlier request with this Idempotency-Key has just failed; send this one again")
  elseif bytes:sub(1, #fingerprint) ~= fingerprint then
    local text = "this Idempotency-Key belongs to another request; a repeat must have the same URL and the same bytes in its body"
    error(errors.new("invalid", text, { http_status = 422 }), 0)
  end
  local outcome = json.keep_lists(must(json.decode(bytes:sub(#fingerprint + 1))))
  if outcome.error then
    error(errors.new(outcome.error.code, outcome.error.message), 0)
  elseif not outcome.answer then
    local text = "the first request with this Idempotency-Key is under way, or its member has died; it does not run again"
    error(errors.new("unknown", text, { http_status = 409 }), 0)
  end
  outcome.answer.revision = outcome.answer.revision and revision
  return outcome.answer
end

---Submit a command on one object, with the record of the request if it has a key. Conditions and operations are as for `core.command`.
---@param call holt.api.Call
---@param handle any
---@param conditions any[]
---@param ops any[]
---@param answer table What a repeat gets. Its `revision`, if it has one, becomes that of this command.
---@return boolean[]|nil done Of each operation; nil if a condition does not hold.
---@return any bytes Their results; or the number of that condition.
function M.commit(call, handle, conditions, ops, answer)
  local key, boxes = call.caller.key, { handle[1] }
  if key then
    boxes[2] = records_of(call)[1]
    conditions = table.move(conditions, 1, #conditions, 6, { 2, object.IF.absent, key, false, 0 })
    local own = { 2, OP.set, key, record(call, { answer = answer }), false, 2, OP.touch, key, false, { REMEMBER * 1000, WRITTEN } }
    table.move(own, 1, #own, #ops + 1, ops)
  end
  local ok, done, bytes = must(object.submit(call.node, core.now() + (call.timeout or handle.timeout), false, boxes, conditions, ops))
  if ok then
    return done, bytes
  elseif key and done == 1 then
    error(REPEATED, 0)
  end
  return nil, key and done - 1 or done
end

---@param err any
---@return boolean
local function has_changed_nothing(err)
  return errors.is(err) and not (err.may_have_run or err.hash or err.code == "unknown" or err.code == "remote_error"
    or err.code == "canceled")
end

---Run the operation of a request that has a key, unless it has run before.
---@param call holt.api.Call
---@param operation holt.api.Operation
---@param request table
---@return table answer
function M.run(call, operation, request)
  local records, key = records_of(call), call.caller.key
  if not operation.is_atomic and not must(records:insert(key, record(call, {}))) then
    return recall(call)
  end
  local ok, result = pcall(operation.run, call, request)
  if result == REPEATED then
    return recall(call)
  elseif not operation.is_atomic and (ok and call.has_left or not ok and has_changed_nothing(result)) then
    records:remove(key)
  elseif not operation.is_atomic and (ok or errors.is(result) and result.code ~= "canceled") then
    records:set(key, record(call, ok and { answer = result } or { error = jsonable.error(result) })) -- without it a repeat is `unknown`
  end
  return ok and result or error(result, 0)
end

return M
