--- What one row does in a transaction of the cluster. Its times count from its date, and its keys derive from its id, so a row that is
-- repeated after a restore has the same effect.
-- @module holt.outbox.effects
local errors = require("holt.errors")
local inboxes = require("holt.workflow.store.inbox")
local json_reader = require("holt.util.json_reader")
local layout = require("holt.workflow.store.layout")
local must = require("holt.util.must")
local signalling = require("holt.workflow.signalling")
local slips = require("holt.jobs.slips")
local spans = require("holt.workflow.spans")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local trace = require("holt.trace")
local trace_context = require("holt.trace.context")
local wide = require("holt.util.wide")

local M = {}

local LONG_NUMBER = "(" .. ("%d"):rep(40) .. ")%d+" -- An error shows only its first digits. PostgreSQL writes all 401 of 1e400.

---The kinds of rows that go to a workflow.
M.IS_OF_RUN = { start = true, signal = true }

---The columns of sql.READ, and what the relay has found out.
---@class holt.outbox.Row
---@field number integer
---@field id string
---@field kind string
---@field target string
---@field run string
---@field signal string
---@field body? string
---@field given_id? string
---@field key? string
---@field tenant? string
---@field priority? integer
---@field key_seed? string
---@field traceparent? string
---@field tracestate? string
---@field has_started? boolean It has started a run, which the cluster may have forgotten.
---@field dated number
---@field written number When the application made its call, in the cluster's time.
---@field was_held? boolean It got its number while the workflows were held. Only rows that release 0.5 has numbered have false.
---@field counts_from? number Of a signal: see signal_times.lua.
---@field restore? holt.workflow.Restore The same.
---@field delay? number
---@field at? number
---@field expires? number
---@field failure? string It cannot be relayed as it is.
---@field may_repeat? boolean Its run may have forgotten that it has had this signal.
---@field is_gone? boolean It was set aside, and then deleted from the database.

---The handles of the targets, which are opened before the transaction.
---@class holt.outbox.Targets
---@field node holt.Node
---@field queues table<string, any>
---@field workflows table<string, any>
---@field opened holt.Queue[] Those that the script does not share.
local Targets = {}
Targets.__index = Targets

---Raises if the row cannot have this target.
---@param row holt.outbox.Row
function Targets:open(row)
  local name = row.target
  if row.kind == "erased" then
    return
  elseif row.kind ~= "put" then
    self.workflows[name] = self.workflows[name] or self.node:workflow(name)
    return
  elseif self.queues[name] then
    return
  elseif name:find("^holt%.") or name:find("^lock:") or store.workflow_of(name) then
    error(errors.new("invalid", ("'%s' is one of holt's own names"):format(name)), 0)
  end
  local queue, is_new = must(self.node:object(name, { kinds = { "queue" }, default = "queue" }))
  self.queues[name] = queue
  if is_new then
    table.insert(self.opened, queue)
  end
end

---Drop all handles. An object may have come back with another codec.
function Targets:close()
  for _, queue in ipairs(self.opened) do
    queue:close()
  end
  self.queues, self.workflows, self.opened = {}, {}, {}
end

Targets.__close = Targets.close

---@param node holt.Node
---@return holt.outbox.Targets
function M.targets(node)
  return setmetatable({ node = node, queues = {}, workflows = {}, opened = {} }, Targets)
end

---The lane of the signals to the run of a row.
---@param row holt.outbox.Row
---@return string
function M.run_lane(row)
  return ("run\0%s\0%s"):format(row.target, row.run)
end

---@param lane string
---@param workflow string
---@return string|nil id Nil unless the lane has the signals to a run of this workflow.
function M.run_of_lane(lane, workflow)
  local target, id = lane:match("^run\0([^\0]*)\0(.*)$")
  return target == workflow and id or nil
end

---@param row holt.outbox.Row
---@return string|nil lane Nil if no other row has to wait for this one.
function M.lane(row)
  if row.kind == "signal" then
    return M.run_lane(row)
  end
  return row.key and ("%s\0%s\0%s"):format(row.kind, row.target, row.key)
end

---Whether a signal has stopped waiting at this time of the cluster.
---@param row holt.outbox.Row
---@param time number
---@return boolean
function M.has_expired(row, time)
  return row.kind == "signal" and row.expires ~= nil and row.dated + row.expires < time
end

---@param row holt.outbox.Row
---@return any
local function body_of(row)
  if not row.body then
    return nil
  end
  local problem = wide.problem(row.body, wide.is_lossy_numeric)
  if problem then
    problem.message = problem.message:gsub(LONG_NUMBER, "%1…")
    error(problem, 0)
  end
  return (must(json_reader.decode(row.body, true)))
end

---@param row holt.outbox.Row
---@return number|nil at
local function time_of(row)
  if row.delay then
    return row.dated + row.delay
  end
  return row.at
end

---False if the run has not kept the input with which it was started.
---@param t holt.Txn
---@param runs holt.Map
---@param id string
---@param head holt.workflow.Head
---@param input any
---@return boolean
local function has_other_input(t, runs, id, head, input)
  if head.round or head.trimmed then
    return false
  end
  local stored = layout.read_input(t, runs, store.head_key(id), head)
  return stored ~= nil and not tables.is_same(store.unpack(stored), store.unpack((assert(store.pack(input)))))
end

---A row may be relayed without an effect, as is a start whose run exists. A signal is "too_late" if its run has ended, and "expired" if
---its run has started after the signal's `expires`. A start is "taken" if its run exists with another input.
---@alias holt.outbox.Effect "started"|"taken"|"relayed"|"waiting"|"too_late"|"expired"

---`parent` is the trace context of the application.
---@type table<string, fun(t: any, row: holt.outbox.Row, targets: holt.outbox.Targets, parent?: string): holt.outbox.Effect, string?>
local EFFECTS = {}

function EFFECTS.put(t, row, targets, parent)
  local opts = { id = row.given_id or row.id, key = row.key, tenant = row.tenant, priority = row.priority, at = time_of(row) }
  if not row.given_id then
    opts.remember = 0 -- No second row has this id.
  end
  if row.expires then
    opts.expires_at = row.dated + row.expires
  end
  t:put(targets.queues[row.target], body_of(row), slips.relayed(opts))
  spans.put_in(t, parent, targets.queues[row.target], opts)
  return "relayed"
end

function EFFECTS.start(t, row, targets, parent)
  local workflow = targets.workflows[row.target]
  local opts = { key_seed = row.key_seed or row.id, key = row.key, tenant = row.tenant, priority = row.priority, at = time_of(row) }
  local input = body_of(row)
  if workflow.internal.start(workflow, t, row.run, input, slips.relayed(opts), parent) then
    local runs, key = workflow.store.runs, store.head_key(row.run)
    t:set(runs, key, tables.merged(t:get(runs, key), { started = row.dated, is_relayed = true }))
    return "started"
  end
  -- When this row was first relayed, an earlier run with its id had expired or was deleted. A restore has brought that run back.
  local existing = store.read_head(t, workflow.store, row.run)
  if existing and row.has_started and existing.started < row.dated then
    return "waiting", "an earlier run has this id; the row starts its run when that one has expired, or is deleted"
  elseif existing and has_other_input(t, workflow.store.runs, row.run, existing, input) then
    return "taken"
  end
  return "relayed"
end

function EFFECTS.signal(t, row, targets, parent)
  local message = must(signalling.message("t:signal", row.run, row.signal, body_of(row), { id = row.given_id }))
  message.at = row.dated
  message.written = row.counts_from
  if not row.given_id then
    message.row_id = row.id
  end
  local inbox = inboxes.open(t, targets.workflows[row.target].store, row.run)
  if inbox.head and M.has_expired(row, inbox.head.started) then
    return "expired"
  end
  local started = inbox.head and inbox.head.started or math.huge
  if row.restore and started <= (row.restore.answered_at or math.huge) then
    message.restore = row.restore
  end
  local is_open, refusal = signalling.add(inbox, message, parent)
  inbox:save()
  row.may_repeat = inbox.may_repeat
  if refusal then
    return "waiting", refusal.message
  end
  return is_open and "relayed" or "too_late"
end

function EFFECTS.erased()
  return "relayed"
end

---Add the effect of a row to a transaction. Raises, or aborts the transaction, if the row is wrong.
---@param t holt.Txn
---@param row holt.outbox.Row
---@param targets holt.outbox.Targets
---@return holt.outbox.Effect
---@return string? reason Why the row has to wait; nothing was written then.
function M.apply(t, row, targets)
  local effect = EFFECTS[row.kind] or error(errors.new("invalid", ("its kind is '%s', not put, start or signal"):format(row.kind)), 0)
  local parent = trace_context.parse(row.traceparent, row.tracestate)
  local _ <close> = trace.is_on and trace.within(parent) -- The relay itself makes no spans.
  return effect(t, row, targets, parent)
end

return M
