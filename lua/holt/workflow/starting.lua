--- Starting runs, alone or in a transaction.
-- @module holt.workflow.starting
local checks = require("holt.workflow.checks")
local clock = require("holt.cluster.clock")
local feeds = require("holt.journal.feeds")
local keys = require("holt.workflow.store.keys")
local object = require("holt.objects.object")
local objects = require("holt.objects.txn.objects")
local producer = require("holt.workflow.store.producer")
local quota = require("holt.cluster.quota")
local signalling = require("holt.workflow.signalling")
local spans = require("holt.workflow.spans")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local trace = require("holt.trace")
local txn = require("holt.objects.txn")

---@class holt.workflow.Handle
local Workflow = { internal = {} }

local NEW_ID_MAX = checks.NEW_ID_MAX

---@param self holt.workflow.Handle
---@param what string
---@param id any
---@param input any
---@param entry? holt.Entry The option of t:start.
---@return holt.workflow.Head|nil head The caller sets `started`.
---@return holt.Error? err
local function new_head(self, what, id, input, entry)
  checks.name(what, "an id", id, NEW_ID_MAX)
  local bytes, err = store.pack(input)
  local member = feeds.current()
  local entry_time = member and feeds.entry_time(member, entry)
  return bytes and { input = bytes, started = 0, version = self.version, entry_time = entry_time }, err
end

---@param ok boolean|nil
---@param err any
---@return boolean|nil
---@return holt.Error? err
local function started(ok, err)
  if ok or err.code == "contended" then
    return ok == true
  end
  return object.later(err, started)
end

---@param t holt.Txn
---@param self holt.workflow.Handle
---@param id string
---@param head holt.workflow.Head
---@param opts holt.StartOptions
local function write_new(t, self, id, head, opts)
  store.expect_none(t, self.store, id)
  store.start(t, self.store, id, head, opts)
end

---@param self holt.workflow.Handle
---@param id string
---@param head holt.workflow.Head
---@param opts holt.StartOptions
---@return boolean|nil
---@return holt.Error? err
local function commit(self, id, head, opts)
  if producer.needs_member(self, "write") then
    local of_run = tables.merged(opts)
    of_run.timeout = nil
    local request = { run = id, value = head.input, version = self.version, options = of_run, timeout = opts.timeout, trace = head.trace,
      written = head.entry_time }
    return producer.write(self, "start", request)
  end
  local timeout = clock.await(self.node, opts.timeout)
  head.started = clock.now(self.node)
  head.seed = opts.key_seed and keys.seed_of_option(self.store.name, opts.key_seed)
  local outcome, err = txn.write(self.node, timeout, write_new, self, id, head, opts)
  local ok = outcome == "committed" or nil
  if outcome == "again" then
    ok, err = self.node:txn(function(t) write_new(t, self, id, head, opts) end, { optimistic = true, timeout = timeout })
  end
  local is_started, problem = started(ok, err)
  if problem and quota.is_refusal(problem) and store.find(self.store, id) then
    return false
  end
  return is_started, problem
end

---As `commit`, in the trace of `parent`.
---@param self holt.workflow.Handle
---@param id string
---@param head holt.workflow.Head
---@param opts holt.StartOptions
---@param parent string|nil A trace context.
---@return boolean|nil
---@return holt.Error? err
local function commit_traced(self, id, head, opts, parent)
  local span = spans.start(parent, self.name, id, opts.tenant)
  head.trace = span.context or parent
  if not span.is_sampled then
    return commit(self, id, head, opts)
  end
  local _ <close> = span
  span:end_at_exit()
  local is_new, err = span:pass(commit(self, id, head, opts))
  span:set("holt.run.is_new", is_new)
  return is_new, err
end

---@param id string
---@param input? any
---@param opts? holt.StartOptions
---@return boolean|nil
---@return holt.Error? err
function Workflow:start(id, input, opts)
  local head, err = new_head(self, "workflow:start", id, input)
  opts = checks.start_options("workflow:start", opts, true)
  if not head then
    return nil, err
  elseif trace.is_on then
    return commit_traced(self, id, head, opts, trace.current())
  end
  return commit(self, id, head, opts)
end

---As workflow:start, with a given parent.
---@param self holt.workflow.Handle
---@param id string
---@param input any
---@param opts holt.StartOptions
---@param parent string|nil A trace context. It is stored also while tracing is off.
---@return boolean|nil
---@return holt.Error? err
function Workflow.internal.start_alone(self, id, input, opts, parent)
  local head, err = new_head(self, "workflow:start", id, input)
  opts = checks.start_options("workflow:start", opts, true)
  if not head then
    return nil, err
  elseif trace.is_on then
    return commit_traced(self, id, head, opts, parent)
  end
  head.trace = parent
  return commit(self, id, head, opts)
end

---@param self holt.workflow.Handle
---@param t any
---@param id string
---@param input any
---@param opts holt.StartOptions|{ entry?: holt.Entry }|nil
---@param parent string|nil A trace context.
---@param entry_time? number That of the head, if a client's group asks for the start.
---@return boolean
function Workflow.internal.start(self, t, id, input, opts, parent, entry_time)
  opts = checks.start_options("t:start", opts, false)
  local entry = (opts --[[@as { entry?: holt.Entry }]]).entry
  local head, err = new_head(self, "t:start", id, input, entry)
  if not head then
    return t:abort(err) --[[@as any]]
  elseif store.exists(t, self.store, id) then
    return false
  end
  head.started = clock.now(self.node)
  head.entry_time = head.entry_time or entry_time
  head.trace = spans.start_in(t, parent, self.name, id, opts.tenant)
  if opts.key_seed then
    head.seed = keys.seed_of_option(self.store.name, opts.key_seed)
  else
    head.seed = keys.seed_in(t, self.store.name, id)
  end
  store.start(t, self.store, id, head, opts)

  local run = { entry = entry } ---@type holt.FollowUpRun
  if not head.seed then
    function run.set_cause(cause)
      local runs, key = self.store.runs, store.head_key(id)
      local seeded = tables.merged(t:get(runs, key), { seed = keys.seed_of_cause(cause, self.store.name, id) })
      local draft, place = objects.enter(t, runs, "set", objects.KEYED)
      draft:rewrite(place, runs[1], key, seeded)
    end
  end
  if run.entry or run.set_cause then
    t.started_runs = t.started_runs or {}
    table.insert(t.started_runs, run)
  end
  return true
end

Workflow.signal = signalling.send
Workflow.internal.signal = signalling.send_in

return Workflow
