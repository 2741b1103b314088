--- Keeps one node of `holt up` running: starts it, tells how it ended, and starts it again by its policy.
--
-- - It ends: its policy says whether and when it comes back. Given up: it ends for good.
-- - `replace`: it is ended in an orderly way and comes back at once, with a new description or script.
-- - `holt up` stops: nothing is started any more.
-- @module holt.cli.lib.launch.keeper
local children = require("holt.cli.lib.launch.children")
local compiled_modules = require("holt.cli.lib.launch.compiled_modules")
local control = require("holt.control")
local core = require("holt.core")
local defer = require("holt.util.defer")
local launched = require("holt.cli.lib.launch.launched")
local probe = require("holt.cli.lib.launch.probe")
local restarts = require("holt.cli.lib.launch.restarts")
local sources = require("holt.cli.lib.launch.sources")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local READY_AFTER_MAX = 30 -- seconds until we stop looking whether a node is ready
local START_WAIT = 2 -- seconds for which the line "ready" waits for the script's start
local LOOK = 0.05 -- seconds between two questions to a node
local FINISH_POLL_MAX = 5 -- Most seconds between two polls of a running top level. The control socket gives no notice of its end.
local GRACE = 10 -- seconds between SIGTERM and SIGKILL
local LAST_LINES = 5

local SIGNALS = {
  SIGKILL = "killed by force, or by the system for lack of memory",
  SIGSEGV = "a crash: an invalid memory access",
  SIGBUS = "a crash: memory or a mapped file could not be read",
  SIGABRT = "a crash: it aborted, as after a failed assertion",
  SIGTERM = "it was asked to terminate",
  SIGINT = "it was interrupted",
  SIGHUP = "its terminal closed, or a reload came before the node was ready",
}

---@class holt.Keeper
---@field host holt.KeeperHost
---@field name string
---@field node table From the topology.
---@field version? integer Of the topology file that `node` is from.
---@field seeds? string[] Addresses that it dials besides those of its plan.
---@field cluster? string The name of the node's cluster, if the node is a member or waits to become one. A client has none.
---@field expected_cluster_id? string The cluster that it was in before a rolling restart. It is kept until the node is back there.
---@field data? string The data directory of the node, if `cluster` is set.
---@field is_volatile boolean `cluster` is set, and the node keeps the cluster's state only in memory.
---@field child table Its present or last process.
---@field count integer Restarts until now.
---@field mark string|false Of the files that its process has read; false if its script is a pipe.
---@field modules holt.CompiledModules The modules in other languages that its process has reported.
---@field has_failed boolean It ended for good, and not well.
---@field private is_given_up boolean `run` has returned: only `replace` starts it again.
---@field has_been_ready boolean
---@field has_finished_start? boolean One of its processes has reported `start_finished`.
---@field program string The file of holt that it runs.
---@field changed holt.WaitQueue Woken when it has a new process, and when `run` returns.
local Keeper = {}
Keeper.__index = Keeper

---@class holt.KeeperHost
---@field file string The topology file.
---@field group holt.Children
---@field keepers holt.Keeper[]
---@field takes_new boolean It starts the nodes that are added to the file.
---@field setting_flags string[] The flags that change the settings of all nodes.
---@field busy_with? string The change of its nodes that is in progress. There is one at a time.
---@field add fun(node: table, version?: integer, seeds?: string[]): holt.Keeper|nil Starts a node that it does not have yet.
---@field go fun(f: function, ...) Runs a task that `holt up` awaits before it ends.
---@field provide_keys fun(node: table): string[] Returns notes, and raises what stops a command.
---@field command fun(keeper: holt.Keeper): table As for holt.core.spawn.
---@field on_line fun(child: table, line: string, which: string): integer The number of the line, among those of all nodes.
---@field last_lines fun(keeper: holt.Keeper, lines: { text: string, number: integer }[]) Shows what it said before it ended.
---@field tell fun(keeper: holt.Keeper, kind: "good"|"bad"|"note", text: string)
---@field on_ready fun(keeper: holt.Keeper, status: table)
---@field readiness holt.Readiness
---@field unawaited_files table<string, true> By `Keeper:files_id`: scripts that did not finish their start within a restart's timeout.
---@field is_watching boolean A node that ended for good may be renewed.

---@param host holt.KeeperHost
---@param node table
---@param policy? string Instead of the node's.
---@return holt.Keeper
function M.new(host, node, policy)
  local place = #host.group.list + 1
  return setmetatable({
    host = host,
    name = node.name,
    node = node,
    policy = policy,
    program = core.command_target(),
    restarts = restarts.new(policy or node.restart),
    place = place,
    modules = compiled_modules.new(host.is_watching and launched.own_path("modules" .. place) or nil),
    wake = core.gate(),
    changed = wait_queue.new(),
    count = 0,
    lines = {},
  }, Keeper)
end

-- Look until the node answers on its control socket. Its status; nil if it has ended, or stays silent.
local function await_status(child)
  local path = child.control
  local deadline = core.now() + READY_AFTER_MAX
  while path and child.is_running and core.now() < deadline do
    local client = control.connect(path, 1)
    local status = client and client:request({ op = "status" }, 2)
    if client then
      client:close()
    end
    if type(status) == "table" and status.pid == child.process:pid() then
      child.drain_timeout = tonumber(status.drain_timeout)
      child.has_finished_start = status.start_finished
      return status
    end
    core.sleep(LOOK)
  end
  return nil
end

-- Look until the script of a ready node has started, or until the deadline. False if the node ends or falls silent before.
local function wait_started(child, status, deadline)
  while status and not status.started and core.now() < deadline do
    core.sleep(LOOK)
    status = await_status(child)
  end
  return status ~= nil
end

local function has_ended_well(child)
  return child.code == 0 and not child.signal
end

-- A rolling restart needs these facts also while the node is down or frozen.
local function note_membership(self, status)
  local is_member = status.cluster ~= nil and status.cluster.role ~= "client"
  self.cluster = is_member and status.cluster.name or nil
  self.is_volatile = is_member and status.cluster.disk == "none"
  self.data = nil
  if is_member and not self.is_volatile then
    core.go(function() self.data = probe.data_directory(self.child.control) end)
  end
end

-- A rolling restart must know whether the start had finished, also when the node is down or frozen by then.
local function follow_top_level(self, child)
  local delay = LOOK
  while self.child == child and child.is_running do
    local status = self:status()
    if status and status.start_finished then
      return
    end
    core.sleep(delay)
    delay = math.min(2 * delay, FINISH_POLL_MAX)
  end
end

-- Restarts and clients wait only until the node answers. The line "ready" also waits for its script, unless that fails.
local function follow_start(self, child)
  local _ <close> = defer(child.announced.open, child.announced)
  local status = await_status(child)
  child.is_ready = status ~= nil
  child.settled:open()
  if not status then
    return
  end
  note_membership(self, status)
  core.go(wait_started, child, status, core.now() + START_WAIT):join(START_WAIT) -- A script that computes delays the answer.
  self.has_finished_start = self.has_finished_start or child.has_finished_start
  core.go_quiet(follow_top_level, self, child)
  local is_well = child.is_running or has_ended_well(child)
  if is_well and not self.host.group.is_stopping then
    self.host.on_ready(self, status)
    self.has_been_ready = true
  end
end

---Start its process, in the place of the one before.
---@return true|nil
---@return holt.Error?
function Keeper:start()
  local host = self.host
  self.lines, self.began = {}, core.now()
  self.mark = (host.is_watching or core.real_path(self.node.script) ~= nil) and sources.read(self.node.script).mark
  self.modules:renew()
  if not core.real_path(self.program) then -- An upgrade has removed it.
    self.program = core.command_target()
  end
  local function on_line(child, line, which)
    table.insert(self.lines, { text = line, number = host.on_line(child, line, which) })
    if #self.lines > LAST_LINES then
      table.remove(self.lines, 1)
    end
  end
  local child, err = host.group:start(self.name, host.command(self), on_line, function() end, self.place)
  if not child then
    return nil, err
  end
  child.settled, child.announced, child.is_client = core.gate(), core.gate(), self.node.is_client
  local own_socket = self.node.env.HOLT_CONTROL
  child.control = own_socket ~= "" and own_socket or core.control_path(child.name)
  child.last_lines = self.lines
  self.child = child
  self.changed:wake_all()
  core.go(follow_start, self, child)
  return true
end

local function describe(child)
  local words = child.signal and SIGNALS[child.signal]
  return children.describe_end(child) .. (words and (" (%s)"):format(words) or "")
end

-- Tell how it ended, and when it comes back. Seconds until then, or nil.
local function conclude(self)
  local child, host = self.child, self.host
  local is_ok = has_ended_well(child)
  local delay, is_given_up = self.restarts:ended({ is_ok = is_ok, is_ready = child.is_ready, seconds = core.now() - self.began })
  local words = describe(child)
  if delay then
    words = ("%s; comes back in %.1f s"):format(words, delay)
  elseif host.is_watching then
    words = words .. "; comes back when its files change"
  end
  host.tell(self, is_ok and "note" or "bad", words)
  if not is_ok then
    host.last_lines(self, self.lines)
  end
  if not is_ok and not child.signal then -- The top level may have been slow and faulty, so the next rolling restart waits for it again.
    host.unawaited_files[self:files_id()] = nil
  end
  if is_given_up then
    host.tell(self, "bad", ("giving up: it exited %d times in a row before it was ready; fix the cause above%s"):format(restarts.TRIES,
      host.is_watching and ", and it restarts when its files change" or ", then start holt up again"))
  end
  self.has_failed = not delay and not is_ok
  return delay
end

local function is_over(self)
  return self.host.group.is_stopping or self.is_removed
end

---Look after it until `holt up` stops, or it has ended for good. Its first process runs already.
function Keeper:run()
  local _ <close> = defer(function()
    self.is_given_up = true
    self.changed:wake_all()
  end)
  while true do
    self.child.ended:wait()
    self.modules:remove_report()
    self.child.announced:wait()
    if not is_over(self) and not self.is_renewing then
      local delay = conclude(self)
      if not delay and not self.host.is_watching then
        return
      end
      self.wake:wait(delay)
    end
    if is_over(self) then
      return
    elseif self.is_renewing then
      self.restarts = restarts.new(self.policy or self.node.restart)
    end
    self.is_renewing, self.has_failed = false, false
    self.wake:shut()
    self.count = self.count + 1
    local ok, err = self:start()
    if not ok then
      self.has_failed = true
      self.host.tell(self, "bad", tostring(err))
      return
    end
  end
end

---@return boolean
function Keeper:is_running()
  return self.child.is_running
end

---@return holt.ProbedStatus|nil status Nil if it does not answer.
function Keeper:status()
  local status = self.child.is_running and probe.status(self.child.control) or nil
  -- follow_start gives up after READY_AFTER_MAX, so it has not recorded the membership of a node that opened later.
  if status and not self.child.is_ready then
    note_membership(self, status)
  end
  if status and status.start_finished then
    self.has_finished_start = true
    self.host.unawaited_files[self:files_id()] = nil
  end
  return status
end

---Identifies the versions of the script, its modules and the topology file with which its process has started.
---@return string
function Keeper:files_id()
  return ("%s %s"):format(self.mark, self.version)
end

---End its process and start another at once, with the current target of the launcher's own path. Whether there is a new one.
---@param node table Its description, which may have changed.
---@param version? integer
---@param seeds? string[]
---@return boolean
function Keeper:replace(node, version, seeds)
  local old = self.child
  if self.is_given_up then
    self.is_given_up = false
    self.host.go(self.run, self)
  end
  self.version = version
  self.seeds = seeds
  self.program = core.command_target()
  self.node, self.is_renewing, self.has_failed = node, true, false
  if old.is_running then
    children.end_one(old, GRACE)
  else
    self.wake:open() -- `run` waits there only after an end of its own; left open, the gate would undo the next back-off
  end
  self.changed:wait_until(function() return self.child ~= old or self.is_given_up end)
  return self.child ~= old
end

---Wait until its script has started, or it has ended. Returns true if the script started or exited with 0.
---@return boolean
function Keeper:await_start()
  local new = self.child
  new.announced:wait()
  local has_started = not new.is_ready or wait_started(new, await_status(new), math.huge) -- Without a control socket it cannot be asked.
  if new.is_running then
    return has_started
  end
  return has_ended_well(new)
end

---It is not wanted any more: end it.
function Keeper:remove()
  self.is_removed = true
  if self.child.is_running then
    children.end_one(self.child, GRACE)
  end
  self.wake:open()
  self.host.readiness:check_later()
end

return M
