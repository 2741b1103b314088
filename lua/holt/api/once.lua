--- Requests that may be repeated, at any member: the map `holt.requests` has a record of each, with its answer.
--
-- - A write of a map or a queue, and the start or signal of a run, creates its record in the same transaction, on condition that there
--   is none. So it happens once.
-- - Any other request claims its key first, and adds the answer afterwards. If its member dies between the two, a repeat is told that
--   the outcome is unknown, and does not run.
-- - Such a request never begins, or changes nothing: its member withdraws the claim, after an outage too.
-- @module holt.api.once
local backoff = require("holt.util.backoff")
local calls = require("holt.api.call")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local schema = require("holt.api.schema")
local txn = require("holt.objects.txn")
local txn_objects = require("holt.objects.txn.objects")
local uuid = require("holt.uuid")

local M = {}

local REMEMBER = 3600 -- seconds
local RECORDS = { key_codec = "raw", codec = "raw", ttl = REMEMBER }
local REPEATED = {} -- raised by `commit`
local NOTE_REFUSALS = object.ops("map").note_refusals
local fail = calls.fail
local handles = setmetatable({}, { __mode = "k" }) -- Each node's handle of the records.

M.TTL = schema.integer("Seconds for which the key is remembered. Default: an hour.", 1, REMEMBER)

---@param call holt.api.Call
---@return any map
local function records_of(call)
  local records = handles[call.node]
  if not records or records.closed then
    records = object.own(call:cluster():map("holt.requests", RECORDS))
    handles[call.node] = records
  end
  return records
end

---@param call holt.api.Call
---@param outcome table With `answer` or `error`; with `claim` while the request runs.
---@return string
local function record(call, outcome)
  return call.caller.fingerprint .. must(jsonable.encode(outcome))
end

---The answer of the first request. This node has seen its record.
---@param call holt.api.Call
---@return table answer
local function recall(call)
  local fingerprint, entry = call.caller.fingerprint or "", must(records_of(call):entry(call.caller.key))
  if not entry then
    fail("again", "an earlier request with this Idempotency-Key has just failed; send this request again")
  elseif entry.value:sub(1, #fingerprint) ~= fingerprint then
    local text = "this Idempotency-Key belongs to another request; a repeat must have the same URL and the same bytes in its body"
    error(errors.new("invalid", text, { http_status = 422 }), 0)
  end
  call.is_repeat = true
  local outcome = json.keep_lists(jsonable.decode(entry.value:sub(#fingerprint + 1)))
  if outcome.error then
    local err = outcome.error
    error(errors.new(err.code, err.message, { may_have_run = err.may_have_run, http_status = err.http_status }), 0)
  elseif not outcome.answer then
    local text = "the first request with this Idempotency-Key is under way, or its member has died; it does not run again"
    error(errors.new("unknown", text, { http_status = 409, may_have_run = true }), 0)
  end
  outcome.answer.revision = outcome.answer.revision and entry.revision
  return outcome.answer
end

---@param call holt.api.Call
---@param t any
---@param answer table
---@param field? string A list of `false` in the answer. The commit turns an item to `true` if it refuses the operation with that index.
---A single `false` stands for the first operation.
local function write_record(call, t, answer, field)
  local key, records, bytes = call.caller.key, records_of(call), record(call, { answer = answer })
  t:set(records, key, bytes, { ttl = call.caller.key_ttl })
  if field then
    local _, offset = assert(bytes:find(('"%s":%%[?'):format(field), #call.caller.fingerprint + 1))
    local count = answer[field] and #answer[field] or 1
    local draft, place = txn_objects.enter(t, records, "set", txn_objects.KEYED)
    draft:operate(place, NOTE_REFUSALS, nil, "true ", offset, #"false,", count, key)
  end
end

---@param t any
---@param call holt.api.Call
---@param records any The caller opens this map, outside the transaction.
---@param answer table
---@param body fun(t: holt.Txn): string?
---@return holt.Txn t
local function write_once(t, call, records, answer, body)
  local key = call.caller.key
  if key then
    t:expect(records, key, false)
  end
  local field = body(t)
  if key then
    write_record(call, t, answer, field)
  end
  return t
end

---Raises REPEATED if a transaction has failed because the request has a record.
---@param call holt.api.Call
---@param err any
---@return boolean is_worth_retry The transaction may have met a record that has expired since.
local function check_repeat(call, err)
  local key = call.caller.key
  if not key or err.code ~= "contended" then
    return false
  elseif must(records_of(call):entry(key)) then
    error(REPEATED, 0)
  end
  return true
end

---Run a transaction on one object, with the record of the request if it has a key.
---@param call holt.api.Call
---@param handle any
---@param answer table What a repeat gets; `body` may fill it. Its `revision`, if it has one, becomes that of this transaction.
---@param body fun(t: holt.Txn): string? It may return the `field` of `write_record`.
---@param is_second? boolean The second try, after a record that may have just expired.
---@return holt.Txn|nil committed
---@return holt.Error? err
function M.commit(call, handle, answer, body, is_second)
  local records = call.caller.key and records_of(call)
  local ok, result = call.node:txn(function(t)
    return write_once(t, call, records, answer, body)
  end, { timeout = call.timeout or handle.timeout, optimistic = true })
  if ok then
    return result
  elseif check_repeat(call, result) and not is_second then
    return M.commit(call, handle, answer, body, true)
  end
  return nil, result
end

---Like `commit`, but cheaper, for a body that always writes and never reads.
---@param call holt.api.Call
---@param handle any
---@param answer table
---@param body fun(t: holt.Txn): string?
---@return holt.Txn|nil committed
---@return holt.Error? err
function M.write(call, handle, answer, body)
  local records = call.caller.key and records_of(call)
  local outcome, err, t = txn.write(call.node, call.timeout or handle.timeout, write_once, call, records, answer, body)
  if outcome == "committed" then
    return t
  elseif outcome == "again" then
    return M.commit(call, handle, answer, body)
  elseif check_repeat(call, err) then
    return M.commit(call, handle, answer, body, true)
  end
  return nil, err
end

---Like `commit`, for a request with a key whose transaction has the writes of other requests too.
---@param call holt.api.Call
---@param commit fun(part: function): any, holt.Error? Runs `part(t, ...)` in the transaction, and gives what it returns.
---@param write fun(t: holt.Txn, ...): table|nil, holt.Error? Gives the answer.
---@return table answer
function M.commit_part(call, commit, write)
  local key, records = call.caller.key, records_of(call)
  local result = must(commit(function(t, ...)
    if t:get(records, key) then
      return REPEATED
    end
    local answer, err = write(t, ...)
    if answer then
      t:set(records, key, record(call, { answer = answer }), { ttl = call.caller.key_ttl })
    end
    return answer, err
  end))
  if result == REPEATED then
    error(REPEATED, 0)
  end
  return result
end

---Whether the result of a write calls for another attempt. A record that is too large stays so, and its repeats get `unknown`.
---@param done boolean|nil
---@param err? any
---@return boolean
local function is_pending(done, err)
  return done == nil and err.code ~= "too_large"
end

---Repeat a write of a record until the cluster has taken it, or the record has expired.
---@param node holt.Node
---@param write fun(): boolean|nil
local function insist(node, write)
  local pauses, deadline = backoff.new(), core.now() + REMEMBER
  repeat
  until not node:is_open() or not is_pending(write()) or not pauses:sleep(deadline)
end

---Write a record; if that fails, go on trying in a task.
---@param node holt.Node
---@param write fun(): boolean|nil
local function settle(node, write)
  if is_pending(write()) then
    core.go_quiet(insist, node, write)
  end
end

---Seconds for which a claim stays if it gets no answer. It outlasts the request, so that no repeat runs beside it.
---@param caller holt.api.Caller
---@return number
local function claim_ttl(caller)
  return math.min(REMEMBER, (caller.key_ttl or REMEMBER) + (caller.run_max or REMEMBER))
end

---Claim the key of a request. If this raises or is canceled, a claim that arrives later is withdrawn.
---@param call holt.api.Call
---@return (fun(): boolean|nil)|false withdraw False: the key has a record.
local function claim(call)
  local key, own = call.caller.key, record(call, { claim = uuid.v4() })
  local function withdraw()
    return records_of(call):remove_if(key, own)
  end
  local records = records_of(call)
  local claiming = core.go_quiet(records.insert, records, key, own, { ttl = claim_ttl(call.caller) })
  local unbegun <close> = defer(core.go_quiet, function()
    local _, is_new, err = claiming:join()
    while is_new == nil and errors.is(err) and err.outcome and call.node:is_open() do
      is_new, err = err:outcome(REMEMBER)
    end
    if is_new then
      insist(call.node, withdraw)
    end
  end)
  local is_new = must(select(2, assert(claiming:join())))
  unbegun:dismiss()
  return is_new and withdraw
end

---@param err holt.Error|table
---@return table
local function recorded_error(err)
  local fields = jsonable.error(err) --[[@as table]]
  if err.may_have_run then
    fields.http_status = err.http_status
  end
  return fields
end

---Run the operation of a request that has a key, unless it has run before.
---@param call holt.api.Call
---@param request table
---@param answer fun(call: holt.api.Call, request: table): table
---@return table answer
function M.run(call, request, answer)
  local withdraw = not call.operation.is_atomic and claim(call)
  if not withdraw and not call.operation.is_atomic then
    return recall(call)
  end
  local ok, result = pcall(answer, call, request)
  if result == REPEATED then
    return recall(call)
  end
  local had_no_effect = call.has_left
  if not ok then
    had_no_effect = withdraw and errors.has_changed_nothing(result)
  end
  if withdraw and had_no_effect then
    settle(call.node, withdraw)
  elseif withdraw and (ok or errors.is(result) and result.code ~= "canceled") then
    local bytes = record(call, ok and { answer = result } or { error = recorded_error(result) })
    settle(call.node, function()
      return records_of(call):set(call.caller.key, bytes, { ttl = call.caller.key_ttl, with_old = false })
    end)
  end
  return ok and result or error(result, 0)
end

return M
