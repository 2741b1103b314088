--- A rolling restart, as `holt up` performs it for `holt restart`.
--
-- - steps.lua checks the edited topology, and orders the nodes.
-- - A node stops when quorum.lua allows it. If it was ready, the next node waits until it is ready again.
-- - Added, stopped and unready nodes may need each other, so they are awaited together, before a ready node stops.
-- - A failure, a timeout or the end of the command leaves the remaining nodes as they are.
-- - If a node has ever finished a start, its new top level must finish too before the next running node stops.
-- - The failure of a new process ends the restart also after it was ready.
-- @module holt.cli.lib.launch.rolling
local children = require("holt.cli.lib.launch.children")
local core = require("holt.core")
local lists = require("holt.util.lists")
local paths = require("holt.util.paths")
local probe = require("holt.cli.lib.launch.probe")
local quorum = require("holt.cli.lib.launch.rolling.quorum")
local steps = require("holt.cli.lib.launch.rolling.steps")

local M = {}

local EXIT = { failed = 1, usage = 2, no_quorum = 3, timeout = 4 }
local POLL = 0.05 -- Seconds. A node's control socket gives no notice of a change.
local EXPLAIN_AFTER = 2 -- After this many seconds, the command says what it waits for.
local RELINK_WAIT = 3 -- A node without a cluster has this many seconds to regain its links, which the edited file may have taken away.

---The command that has asked for a restart.
---@class holt.RestartCaller
---@field names? string[] The default is all nodes.
---@field timeout number Seconds for each wait.
---@field tell fun(line: string)
---@field is_there fun(): boolean

---A new process whose top level may still raise an error.
---@class holt.PendingStart
---@field keeper holt.Keeper
---@field child table
---@field files_id string
---@field deadline number

---@class holt.RollingRestart
---@field host holt.KeeperHost
---@field caller holt.RestartCaller
---@field plan holt.RestartPlan
---@field unchanged string[] The names of the nodes whose step has not begun.
---@field unawaited holt.Keeper[] These have started, but are not known to be ready.
---@field pending_starts holt.PendingStart[]
---@field watched table[] The new processes whose failure ends the restart at any time.
local Restart = {}
Restart.__index = Restart

---@param exit integer
---@param format string
local function fail(exit, format, ...)
  error({ exit = exit, message = format:format(...) }, 0)
end

---The restart fails if the process has ended with an error.
---@param child table
function Restart:check_child(child)
  if child.is_running or (child.code == 0 and not child.signal) then
    return
  end
  for _, line in ipairs(child.last_lines) do
    self.caller.tell(("%s | %s"):format(child.name, line.text))
  end
  fail(EXIT.failed, "%s %s", child.name, children.describe_end(child))
end

function Restart:check_may_go_on()
  if self.host.group.is_stopping then
    fail(EXIT.failed, "holt up is stopping")
  elseif not self.caller.is_there() then
    fail(EXIT.failed, "the command was interrupted")
  end
  for _, child in ipairs(self.watched) do
    self:check_child(child)
  end
end

---Wait until `find_problem` finds none.
---@param subject string What a problem means, such as "n1 is not ready".
---@param exit integer The exit code after the timeout.
---@param find_problem fun(): string|nil
function Restart:await(subject, exit, find_problem)
  local deadline = core.now() + self.caller.timeout
  local explain_at = core.now() + EXPLAIN_AFTER
  for problem in find_problem do
    self:check_may_go_on()
    if core.now() >= deadline then
      fail(exit, "%s after %g s: %s", subject, self.caller.timeout, problem)
    elseif core.now() >= explain_at then
      explain_at = math.huge
      self.caller.tell(("%s; waiting up to %g s: %s"):format(subject, self.caller.timeout, problem))
    end
    core.sleep(POLL)
  end
end

---Whether the process of a node has done its work and ended. If it has failed, so does the restart.
---@param child table
---@return boolean
function Restart:has_ended(child)
  if child.is_running then
    return false
  end
  self:check_child(child)
  self:check_may_go_on()
  return true
end

---@param keeper holt.Keeper
---@param before? holt.ProbedStatus Of its previous process.
function Restart:await_ready(keeper, before)
  self:await_top_levels()
  local child = keeper.child
  local relink_until = core.now() + RELINK_WAIT
  self:await(keeper.name .. " is not ready", EXIT.timeout, function()
    local status = keeper:status()
    if self:has_ended(child) or not child.is_ready then
      return nil
    elseif not status then
      return "it does not answer"
    elseif status.cluster then
      return quorum.return_problem(keeper, status, before)
    elseif before and core.now() < relink_until and probe.link_count(status) < probe.link_count(before) then
      return "it has fewer links than before"
    end
    return nil
  end)
  if not child.is_running then
    self.caller.tell(keeper.name .. " has run to its end")
  elseif child.is_ready then
    keeper.expected_cluster_id = nil
    self.caller.tell(keeper.name .. " is ready")
  else
    self.caller.tell(keeper.name .. " runs, but has no control socket at which it could be checked")
  end
end

---The running nodes that the topology connects to this one, and those of its cluster. An empty node dials them itself, so that it
---bootstraps no second cluster while they have not dialled it yet.
---@param node holt.PlannedNode
---@param cluster? string
---@return string[] addresses
function Restart:seeds_of(node, cluster)
  local seeds = {}
  for _, keeper in ipairs(self.host.keepers) do
    local planned = self.plan.topology.by_name[keeper.name]
    local address = keeper:is_running() and keeper.node.listen[1]
    if keeper.name ~= node.name and address then
      local will_dial = planned and lists.find(planned.connect, node.listen[1])
      local is_of_cluster = cluster and keeper.cluster == cluster -- The edited file may have removed it.
      if (will_dial or is_of_cluster) and not lists.find(node.connect, address) then
        table.insert(seeds, address)
      end
    end
  end
  return seeds
end

---Wait until a top level has returned or has called `holt.started()`. An edit may have made it endless on purpose, so the timeout is
---no failure, and the same files are not awaited again.
---@param start holt.PendingStart
function Restart:await_top_level(start)
  local name, timeout = start.keeper.name, self.caller.timeout
  local explain_at = core.now() + EXPLAIN_AFTER
  while not self.host.unawaited_files[start.files_id] do
    local status = start.keeper:status()
    if self:has_ended(start.child) or (status and status.start_finished) then
      return
    end
    self:check_may_go_on()
    if core.now() >= start.deadline then
      self.host.unawaited_files[start.files_id] = true
      local warning = "warning: %s has not finished its start after %g s, and the restart goes on; "
        .. "a top level that never returns should call holt.started()"
      self.caller.tell(warning:format(name, timeout))
    elseif core.now() >= explain_at then
      explain_at = math.huge
      local note = "%s is still starting; waiting up to %g s until its top level returns or calls holt.started()"
      self.caller.tell(note:format(name, timeout))
    end
    core.sleep(POLL)
  end
end

function Restart:await_top_levels()
  while self.pending_starts[1] do
    self:await_top_level(table.remove(self.pending_starts, 1))
  end
end

---Start a node with its new plan, after stopping its process. Returns when its script has started.
---@param step holt.RestartStep
---@return holt.Keeper
function Restart:start(step)
  local node = assert(step.node)
  local seeds
  if quorum.starts_empty(step) then
    seeds = self:seeds_of(node, step.keeper and step.keeper.cluster)
  end
  local keeper = step.keeper
  local old_data = keeper and keeper.data
  local has_finished_start = keeper and keeper.has_finished_start
  if not keeper then
    keeper = self.host.add(node, self.plan.version, seeds)
  elseif not keeper:replace(node, self.plan.version, seeds) then
    keeper = nil
  end
  self:check_may_go_on()
  if not keeper then
    fail(EXIT.failed, "%s could not be started; holt up says why", step.name)
  end ---@cast keeper -nil
  local child = keeper.child
  local pending = { keeper = keeper, child = child, files_id = keeper:files_id(), deadline = core.now() + self.caller.timeout }
  local starting = core.go(keeper.await_start, keeper)
  self:await(step.name .. " is not ready", EXIT.timeout, function()
    if self:has_ended(child) or starting:join(POLL) then
      return nil
    end
    return "its script has not started"
  end)
  self:has_ended(child)
  table.insert(self.watched, child)
  if has_finished_start and child.is_ready then -- Without a control socket it cannot be asked.
    table.insert(self.pending_starts, pending)
  end
  if old_data and keeper.is_volatile then -- The script may name the directory, so only the new process can tell.
    local warning = "warning: %s no longer uses %s, and keeps the cluster's state only in memory; give it `data` again to keep it on disk"
    self.caller.tell(warning:format(step.name, old_data))
  end
  return keeper
end

---@param keeper holt.Keeper
---@param before? holt.ProbedStatus
function Restart:remove(keeper, before)
  keeper:remove()
  lists.remove(self.host.keepers, keeper)
  local was_voter = quorum.is_voter(before, keeper.name) and not keeper.is_volatile
  if was_voter then
    self.caller.tell(("%s has stopped, but stays a voter until you run: holt member remove %s"):format(keeper.name, keeper.name))
  elseif keeper.cluster and not before then
    self.caller.tell(("%s has stopped; if holt member still lists it, run: holt member remove %s"):format(keeper.name, keeper.name))
  else
    self.caller.tell(keeper.name .. " has stopped")
  end
end

---A running node loads a new key file by itself, so each gets its own only when its turn has come.
---@param node holt.PlannedNode
function Restart:provide_keys(node)
  for _, note in ipairs(self.host.provide_keys(node)) do
    self.caller.tell(note)
  end
  if node.grant and not paths.exists(node.options.keys) then
    fail(EXIT.failed, "%s has no keys", node.name)
  end
end

---Wait until a running node may stop.
---@param step holt.RestartStep
---@return holt.ProbedStatus|nil status
function Restart:await_turn(step)
  local keeper = assert(step.keeper)
  self:await_top_levels()
  local status = keeper:status()
  if not status then
    self.caller.tell(step.name .. " does not answer; it will be killed unless it stops in time")
  end
  if not step.node or (status and not status.unready) then
    self:await_started_nodes()
  end
  self:await(step.name .. " may not stop", EXIT.no_quorum, function()
    return quorum.stop_problem(step, self.host.keepers)
  end)
  return status and keeper:status()
end

---@param number integer
---@param step holt.RestartStep
function Restart:take(number, step)
  local keeper = step.keeper
  local action = "starting"
  local before
  if keeper and keeper:is_running() then
    action = "restarting"
    before = self:await_turn(step)
  end
  self:check_may_go_on()
  if step.node then
    self:provide_keys(step.node)
  end
  if keeper and not keeper.expected_cluster_id then
    keeper.expected_cluster_id = quorum.cluster_id(before)
  end
  lists.remove(self.unchanged, step.name)
  self.caller.tell(("[%d/%d] %s %s"):format(number, #self.plan.steps, step.node and action or "removing", step.name))
  if not step.node then
    self:remove(assert(keeper), before)
  elseif before and not before.unready then
    self:await_ready(self:start(step), before)
  else
    table.insert(self.unawaited, self:start(step))
  end
end

function Restart:await_started_nodes()
  while self.unawaited[1] do
    self:await_ready(table.remove(self.unawaited, 1))
  end
end

function Restart:run()
  for number, step in ipairs(self.plan.steps) do
    self:take(number, step)
  end
  self:await_started_nodes()
  for _, child in ipairs(self.watched) do
    self:check_child(child)
  end
end

---@param host holt.KeeperHost
---@param caller holt.RestartCaller
---@return integer exit Of the command.
---@return string? problem
function M.run(host, caller)
  local program, is_path_broken = core.command_target()
  if is_path_broken then
    caller.tell(("warning: the path by which holt up was started now leads to no file, so the nodes run %s"):format(program))
  end
  local plan, problem = steps.plan(host, caller)
  if not plan then
    return EXIT.usage, "nothing was restarted: " .. problem
  end
  local restart = setmetatable({
    host = host,
    caller = caller,
    plan = plan,
    unchanged = lists.pluck(plan.steps, "name"),
    unawaited = {},
    pending_starts = {},
    watched = {},
  }, Restart)
  local ok, failure = pcall(restart.run, restart) ---@type boolean, any
  if ok then
    return 0
  elseif type(failure) ~= "table" or not failure.exit then
    error(failure, 0)
  elseif restart.unchanged[1] then
    return failure.exit, ("%s; not restarted: %s"):format(failure.message, table.concat(restart.unchanged, ", "))
  end
  return failure.exit, failure.message
end

return M
