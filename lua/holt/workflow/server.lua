--- What a member does for a client that has the right `produce` to a workflow, and may not read or write its objects: it starts and
-- signals runs in place of the client, and reads how they have ended. The other side is holt.workflow.store.producer.
-- @module holt.workflow.server
local batches = require("holt.workflow.store.batches")
local clock = require("holt.cluster.clock")
local must = require("holt.util.must")
local signalling = require("holt.workflow.signalling")
local spans = require("holt.workflow.spans")
local store = require("holt.workflow.store")
local trace = require("holt.trace")

local M = { later = {} }

local REQUEST_ID_MAX = 64 -- bytes

---@param asker holt.Asker
---@param request holt.workflow.ProducerRequest
local function check_right(asker, request)
  local names = store.names(request.workflow)
  for _, name in ipairs({ names.runs, names.jobs, names.dead, names.replies }) do
    must(asker:may_produce(name))
  end
end

---The node keeps the objects of a handle open, so a name that no workflow has gets no handle.
---@param asker holt.Asker
---@param request holt.workflow.ProducerRequest
---@return holt.Workflow
local function open_existing(asker, request)
  check_right(asker, request)
  local runs = store.names(request.workflow).runs
  local handle, is_new = asker.node:object(runs, { timeout = request.timeout })
  if not handle then
    local err = is_new --[[@as holt.Error]]
    error(err.code == "not_found" and store.not_found({ name = request.workflow }, request.run) or err, 0)
  elseif is_new then
    handle:close()
  end
  return asker.node:workflow(request.workflow)
end

---A body of a transaction that does `write` once, also if the client repeats its request at another member.
---@param workflow any
---@param request holt.workflow.ProducerRequest
---@param write fun(t: holt.Txn, ...): boolean|nil, holt.Error? Returns whether it has written anything.
---@return fun(t: holt.Txn, ...): boolean|nil, holt.Error?
local function once(workflow, request, write)
  assert(#request.id <= REQUEST_ID_MAX, "not the id of a request")
  local runs, receipt = workflow.store.runs, store.receipt_key(request.id)
  return function(t, ...)
    if t:get(runs, receipt) then
      return true
    end
    local has_written, err = write(t, ...)
    if has_written then
      t:set(runs, receipt, true, { ttl = store.RECEIPT_TTL })
    end
    return has_written, err
  end
end

---@param asker holt.Asker
---@param request holt.workflow.ProducerRequest
---@return boolean is_new
function M.later.start(asker, request)
  check_right(asker, request)
  local workflow = asker.node:workflow(request.workflow, { version = request.version }) --[[@as any]]
  request.timeout = clock.await(asker.node, request.timeout)
  local given = spans.checked(request.trace)
  local _ <close> = given and trace.suppress() -- The client has made the span.
  local start = once(workflow, request, function(t)
    return workflow.internal.start(workflow, t, request.run, (store.unpack(request.value)), request.options, given, request.written)
  end)
  local _, is_new = must(asker.node:txn(start, { optimistic = true, timeout = request.timeout }))
  return is_new
end

---@param asker holt.Asker
---@param request holt.workflow.ProducerRequest
---@return boolean is_open
function M.later.signal(asker, request)
  check_right(asker, request)
  local workflow = request.waits and asker.node:workflow(request.workflow) or open_existing(asker, request)
  local value = store.unpack(request.value)
  local message = must(signalling.message("t:signal", request.run, request.signal, value, request.options))
  if request.written then
    request.timeout = clock.await(asker.node, request.timeout)
    signalling.date(asker.node, message, request.written, request.waits == true)
  end
  message.trace = spans.link_to(spans.checked(request.trace))
  local send = once(workflow, request, function(_, inbox) return inbox:add(message) end)
  return (must(batches.commit(workflow --[[@as any]], request.run, request.timeout, send)))
end

---@param asker holt.Asker
---@param request holt.workflow.ProducerRequest
---@return holt.workflow.ProducerOutcome
function M.later.outcome(asker, request)
  local workflow = open_existing(asker, request)
  local info = must(workflow:get(request.run, { timeout = request.timeout, stale = true, try = true }))
  if not info then
    error(store.not_found(workflow, request.run), 0)
  end
  return { id = info.id, state = info.state, result = info.result, error = info.error }
end

return M
