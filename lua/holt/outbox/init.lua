--- The outbox: `node:outbox(db)` relays the jobs, starts and signals that applications commit into a table of PostgreSQL.
--
-- From the ground up. Each part requires only those before it:
--
--   sql.lua           the schema, and the statements of the relay
--   state.lua         what the cluster stores, and what operators do
--   server.lua        what a member tells a worker about the relay
--   startup.lua       how long this node defers timeouts after a start
--   lanes.lua         the rows that are set aside
--   db_clock.lua      the changes of the database's clock
--   signal_times.lua  the time from which a signal counts for deadlines
--   reading.lua       the rows, as the primary of the database has them
--   effects.lua       what one row does
--   batches.lua       rows and position in one entry of the log
--   overtaking.lua    the signals that go ahead while the state is full
--   answers.lua       what the relay tells the waits that are about to time out
--   relay.lua         the turns of the node that holds the lock
--
-- This file has the handle. It waits for the lock, and begins the relay anew after each error. The hold of the workflows is
-- workflow/store/outbox_hold.lua.
-- @module holt.outbox
local arguments = require("holt.util.arguments")
local audit = require("holt.workflow.deploy.audit")
local backoff = require("holt.util.backoff")
local batches = require("holt.outbox.batches")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local hold = require("holt.workflow.store.outbox_hold")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local options = require("holt.util.options")
local postgres = require("holt.postgres")
local relay = require("holt.outbox.relay")
local scope = require("holt.script.scope")
local show = require("holt.util.show")
local sql = require("holt.outbox.sql")
local startup = require("holt.outbox.startup")
local states = require("holt.outbox.state")
local store = require("holt.workflow.store")
local trace = require("holt.trace")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local NAME_MAX = 100
local RULES = { name = { "string" }, keep = { "seconds", min = 1 }, poll = { "seconds", min = 0.01 },
  ttl = { "seconds", min = 0.05 }, batch = { "integer", min = 1, max = 10000 }, feeds = { "list" } }
local INSTALL_RULES = { timeout = { "seconds" } }
local KEEP_MAX = 100 * 365 * 86400 -- seconds; PostgreSQL cannot go back much further
local WITNESS_AGAIN = 1 -- seconds between two looks at a hold
local LACKS_SCHEMA = lists.set({ "3F000", "42P01", "42883" }) -- no such schema, table or function
local LACKS_COUNTER = "P0002" -- A function has found no row.
local OF_SIZE = lists.set({ "timeout", "too_large", "unknown" }) -- A smaller batch may pass.

---@class holt.outbox.Handle
---@field node holt.Node
---@field db holt.Postgres
---@field name string
---@field keep number
---@field poll number
---@field ttl number
---@field batch integer
---@field feeds string[]
---@field limit integer Rows of the next batch.
---@field relayed integer
---@field news holt.WaitQueue Woken by each notification, and by each ask of a wait.
---@field _woken_at number The `core.now()` of the last of those.
---@field _startup holt.outbox.Startup
---@field _is_working? boolean The relay has finished a turn since it got the lock, and since its last problem.
---@field _recovered holt.WaitQueue Woken by the first such turn.
---@field _read? holt.outbox.Read
---@field _db_clock? holt.outbox.DbClock
---@field _db_error? holt.Error The last error of a statement of the relay.
---@field marks_changed holt.WaitQueue Woken when the hold of the workflows may have changed.
---@field pauses holt.Backoff
---@field tasks holt.Task[]
---@field lock? holt.Lock While this node relays.
---@field lanes? holt.outbox.Lanes
---@field scan? holt.outbox.Scan While the state is full.
---@field oldest? number The `core.now()` from which rows may not be relayed yet. Nil while the relay is idle.
---@field problem? holt.Error
---@field logged_code? string Of the last problem in the log.
---@field log_limits table<string, holt.LogLimit> By the kind of row.
---@field is_closed? boolean
local Outbox = {}
Outbox.__index = Outbox
Outbox.__name = "holt.outbox"

---@class holt.Node
---@field outboxes? holt.outbox.Handle[] Those that have started, and are not closed.

--- Problems -----------------------------------------------------------------------------------------------------------

---@param raised any
---@return holt.Error
local function explained(raised)
  if not errors.is(raised) then
    return errors.new("invalid", errors.text(raised))
  elseif LACKS_SCHEMA[raised.sqlstate] then
    return errors.new("not_found", ("the database has no outbox (%s); run the SQL that `holt outbox sql` prints"):format(raised.message))
  elseif raised.sqlstate == LACKS_COUNTER then
    return errors.new("not_found", "the table holt.outbox_numbers is empty; run the SQL that `holt outbox sql` prints")
  end
  return raised
end

---Log a problem once, and store it for `holt outbox list`.
---@param self holt.outbox.Handle
---@param problem holt.Error
local function note_problem(self, problem)
  local is_stopped = problem.code == "compacted"
  if self.logged_code ~= problem.code then
    core.log(is_stopped and "error" or "warn", ("%s: outbox '%s' relays nothing: %s"):format(self.node.name, self.name, problem.message))
  end
  self.problem, self.logged_code = problem, problem.code
  self._is_working = false
  local lock, text = self.lock, show.utf8(problem.message)
  if lock then
    pcall(states.change, self.node, self.name, function(state) -- The cluster itself may be the problem.
      local is_new = state.problem ~= text
      state.problem, state.is_stopped = text, is_stopped or nil
      return is_new and state.fence == lock.fence
    end)
  end
end

---Have the relay look at the table now.
function Outbox:_wake()
  self._woken_at = core.now()
  self.news:wake_all()
end

---The relay has finished a turn.
function Outbox:note_progress()
  if self.logged_code then
    core.log("info", ("%s: outbox '%s' is relaying rows again"):format(self.node.name, self.name))
  end
  self.problem, self.logged_code = nil, nil
  self.pauses:reset()
  if not self._is_working then
    self._is_working = true
    self._recovered:wake_all()
  end
end

---Call `f`. If it raises, note that, and pause.
---@param self holt.outbox.Handle
---@param f function
---@param ... any
local function attempt(self, f, ...)
  local ok, raised = pcall(f, ...) ---@type boolean, any
  if ok or raised == batches.OVERTAKEN then
    return
  elseif self.is_closed or not self.node:is_open() then
    error(raised, 0)
  end
  local problem = explained(raised)
  if OF_SIZE[problem.code] then
    self.limit = math.max(1, self.limit // 2)
  end
  note_problem(self, problem)
  local is_of_database = raised == self._db_error or problem.code == "compacted"
  if is_of_database or not errors.is_transient(problem) then
    self._startup:finish()
  end
  self.pauses:sleep()
end

--- The tasks ----------------------------------------------------------------------------------------------------------

---Notifications only shorten the wait. A pooler in transaction mode refuses the listener, and the relay then polls.
---Other refusals can end, as when a standby is promoted. Each is logged, so the relay tries again only when it begins to work.
---@param self holt.outbox.Handle
local function listen(self)
  local _ <close> = trace.suppress()
  local function wake()
    self:_wake()
  end
  while true do
    local recovery <close> = self._recovered:push()
    local listener <close>, err = self.db:listen(sql.CHANNEL, wake, { on_gap = wake })
    if listener then
      wake()
      core.gate():wait()
    elseif err and err.code == "unsupported" then
      return
    end
    recovery:wait()
  end
end

---@param self holt.outbox.Handle
local function lead(self)
  local lock <close> = must(self.node:lock(states.lock_name(self.name), { wait = math.huge, ttl = self.ttl, cancel = false, try = true }))
  local listening = core.go_uncounted(pcall, listen, self)
  local _ <close> = defer(function()
    listening:cancel()
    self.lock, self.lanes, self.scan, self.oldest, self.problem = nil, nil, nil, nil, nil
  end)
  self.lock, self.oldest = lock, core.now()
  self._is_working = false
  while lock:is_held() do
    attempt(self, relay.run, self, lock)
  end
end

---@param self holt.outbox.Handle
local function compete(self)
  local _ <close> = trace.suppress()
  while audit.await_ready(self.node) do
    self._startup:begin()
    self.problem = nil
    attempt(self, lead, self)
  end
end

---@param self holt.outbox.Handle
---@return boolean are_free
local function witness_all(self)
  local node, are_free = self.node, true
  must(core.cluster_wait(node, "barrier", node.cluster_settings.request_timeout))
  for _, workflow in ipairs(states.read(node, self.name).feeds) do
    are_free = hold.witness(store.open(node, workflow)) and are_free
  end
  return are_free
end

---Be a witness of the fed workflows, also while no worker has a run. So they stay free through elections while the database is away.
---@param self holt.outbox.Handle
local function witness(self)
  local node, changed = self.node, self.marks_changed
  local function wake()
    changed:wake_all()
  end
  node.events:on("leader_changed", wake)
  local _ <close> = defer(function() node.events:off("leader_changed", wake) end)
  while audit.await_ready(node) and not self.is_closed do
    local change <close> = changed:push()
    local is_read, are_free = pcall(witness_all, self)
    if self.is_closed then
      return
    end
    if is_read and are_free then
      change:wait()
    else
      change:wait(core.now() + WITNESS_AGAIN)
    end
  end
end

--- The handle ---------------------------------------------------------------------------------------------------------

---@param opts? { timeout?: number }
---@return true|nil
---@return holt.Error? err
function Outbox:install(opts)
  local timeout = options.check("outbox:install", opts, INSTALL_RULES).timeout
  local count, err = self.db:execute({ sql.SCHEMA, timeout = timeout })
  if err and err.code == "permission" then -- Only their owner may replace the functions.
    local found = self.db:query({ sql.IS_COMPLETE, timeout = timeout })
    if found and found[1].is_complete then
      return true
    end
  end
  return count and true, err
end

---@return holt.OutboxStatus
function Outbox:status()
  local status = { name = self.name, is_relaying = self.lock ~= nil, relayed = self.relayed }
  if self.problem then
    status.problem, status.problem_code = show.utf8(self.problem.message), self.problem.code
  end
  if self.lock then
    status.lag = self.oldest and core.now() - self.oldest or 0
  end
  if self.lanes then
    local counts, since = self.lanes.counts, self.lanes:waiting_since()
    status.waiting, status.failed, status.blocked = counts.waiting, counts.failed, counts.blocked
    status.oldest_waiting = since and math.max(0, clock.now(self.node) - since)
  end
  return status
end

---@return boolean
function Outbox:close()
  local was_open = not self.is_closed
  self.is_closed = true
  self.node.outboxes = lists.filter(self.node.outboxes or {}, function(outbox) return outbox ~= self end)
  scope.remove(self)
  for _, task in ipairs(self.tasks) do
    task:cancel()
  end
  return was_open
end

Outbox.__close = Outbox.close
options.check_self(Outbox, "outbox", "status close")

local OUTBOX = scope.kind({
  name = "bridge",
  is_kept = true,
  start = function(self)
    self.node.outboxes = lists.joined(self.node.outboxes or {}, { self })
    self.tasks = { core.go_uncounted(pcall, compete, self), core.go_uncounted(pcall, witness, self) }
  end,
  drain = Outbox.close,
})

---It begins when the script becomes active.
---@param node holt.Node
---@param db any
---@param opts any
---@return holt.Outbox
function M.new(node, db, opts)
  if not postgres.is_client(db) then
    arguments.refuse("node:outbox", "expected a client created by holt.postgres, got %s", type(db))
  end
  opts = options.check("node:outbox", opts, RULES)
  local name, batch = opts.name or "main", math.tointeger(opts.batch) or defaults.outbox.batch
  local feeds = lists.joined(opts.feeds or {}, {})
  for _, given in ipairs(lists.joined({ name }, feeds)) do
    if #given > NAME_MAX or not given:find("^[%w_-]+$") then
      arguments.refuse("node:outbox", "a name in 'name' or 'feeds' must have 1 to %d letters, digits, '_' and '-', got %s", NAME_MAX, given)
    end
  end
  local self = setmetatable({ node = node, db = db, name = name, keep = math.min(opts.keep or defaults.outbox.keep, KEEP_MAX),
    poll = opts.poll or defaults.outbox.poll, batch = batch, limit = batch, relayed = 0, news = wait_queue.new(), pauses = backoff.new(),
    ttl = opts.ttl or defaults.outbox.ttl, feeds = feeds, marks_changed = wait_queue.new(), tasks = {}, log_limits = {},
    _woken_at = -math.huge, _recovered = wait_queue.new() }, Outbox)
  local former = lists.find_by(node.outboxes or {}, "name", name) -- A reload neither restarts nor ends the deferral.
  self._startup = former and former._startup or startup.new(node, name, self.ttl)
  scope.add(OUTBOX, self, node)
  return self --[[@as holt.Outbox]]
end

return M
