--- The leader's part of a remote map: it runs the waiting operations of the log on the store, in order, and commits the answers.
--
-- - The store cannot be reached: operations wait, and the leader retries with growing pauses.
-- - Another member becomes leader: the store gives it the answers of completed operations, and runs nothing twice.
-- - The store has lost completed operations: all waiting ones end with `store_lost`.
-- - The store belongs to a cluster of another name: operations are refused with `foreign`, until `resume` takes the store over.
-- - The cluster was restored, and the store is ahead of it: the store keeps its entries, and goes back to the cluster's step.
-- @module holt.remote_map.serve
local backoff = require("holt.util.backoff")
local cluster_status = require("holt.cluster.status")
local core = require("holt.core")
local defer = require("holt.util.defer")
local messages = require("holt.remote_map.messages")
local object = require("holt.objects.object")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local OP = object.ops("remote_map")
local AT_ONCE, AT_ONCE_BYTES = 64, 1024 * 1024 -- operations that are sent to the store together
local PAUSE_MIN, PAUSE_MAX = 0.02, 1 -- seconds
local REPORT_TIMEOUT = 5
local FOREIGN = "its store belongs to the cluster '%s', and was left alone. Give each cluster its own prefix or database, and then call "
  .. "map:resume(). With this store, map:resume() takes the entries over from that cluster"

---What the leader and the store tell each other about a map.
---@class holt.RemoteState
---@field name string
---@field cluster string The name of this cluster, which each write leaves in the store.
---@field owner? string Set by the store: the name of the other cluster, if it has stopped with "foreign".
---@field id integer The map's identity, which differs between clusters.
---@field sure integer The last step that the store must have.
---@field is_foreign? boolean Set by the store: a write or a loss has met the entries of a map with another identity.
---@field ahead? integer Set by the store: its last step, if it has passed a write, and has no answer with that nonce.
---@field rewind? integer While this is the store's last step, it drops its answers, and runs such a write.

---The state of the operations at the leader.
---@class holt.RemoteExecutor
---@field inbox table<integer, string> The waiting operations, by index.
---@field next integer|nil The next index to run; nil: ask the cluster.
---@field changed holt.WaitQueue Woken when there is work, and when the executor ends or is replaced.
---@field is_stale? boolean The event of a waiting operation was missed.
---@field is_destroyed? boolean The map does not exist: wait for its first operation.
---@field batch? table[] The operations that the store is running, until their answers are committed.
---@field passed? { index: integer, step: integer } The operation that the store has last been ahead of, and `ahead` of that time.
---@field is_finishing? boolean No further operations are run.
---@field owner? string The other cluster that has the store, if that was logged.
---@field problem? string Why the store did not answer last, if that was logged.

-- Ask the cluster for the waiting operations again. Its answer has the expected state of the store at the same moment.
local function look(self, executor, map)
  executor.inbox = {}
  local args = { numbers = { core.random() } }
  local ok, bytes = object.change(self, "serve", OP.tell, { timeout = REPORT_TIMEOUT }, args, function(done, bytes)
    return done, bytes
  end)
  if ok == nil then
    return false
  elseif not ok then -- there is no such map, unless an operation has come meanwhile
    executor.is_destroyed = next(executor.inbox) == nil and not executor.is_stale
    return true
  end
  map.id, map.sure, executor.next = core.result_of(OP.tell, bytes)
  for index in pairs(executor.inbox) do
    if index < executor.next then
      executor.inbox[index] = nil
    end
  end
  return true
end

local function take(executor)
  local list, bytes = {}, 0
  while #list < AT_ONCE and bytes < AT_ONCE_BYTES do
    local asked = executor.inbox[executor.next + #list]
    if not asked then
      break
    end
    bytes = bytes + #asked
    list[#list + 1] = messages.asked(asked)
  end
  return list
end

-- Commit answers, in as many steps as their size requires. False: another leader was or may have been faster.
local function report(self, executor, map, list, answers)
  local from, most = 1, self.batch_bytes
  while from <= #answers do
    local ops, bytes, last = {}, 0, from - 1
    while last < #answers and (last < from or bytes + #answers[last + 1] < most) do
      last = last + 1
      bytes = bytes + #answers[last]
      table.move({ 1, OP.done, false, answers[last], { executor.next + last - from } }, 1, 5, #ops + 1, ops)
    end
    local ok, done = core.command(self.node, REPORT_TIMEOUT, false, { self[1] }, {}, ops)
    if not ok and done.code == "too_large" and last > from then
      most = bytes // 2
    elseif not ok and done.code == "too_large" then
      local is_write = list[from].is_write -- the write is done, even if its answer is too large
      answers[from] = is_write and messages.shortened(answers[from]) or messages.refusal("TOOLARGE its answer is too large for the log")
    elseif not ok or not done[#done] then
      return false
    else
      for i = from, last do
        executor.inbox[executor.next] = nil
        executor.next = executor.next + 1
        map.sure = list[i].is_write and list[i].step or map.sure
      end
      from = last + 1
    end
  end
  return true
end

-- Log that the store does not answer, once for each reason.
local function complain(self, executor, err)
  if executor.problem ~= err.code then
    executor.problem = err.code
    local text = "%s: the store of remote_map '%s' does not answer, so operations on the map wait: %s"
    core.log("warn", text:format(self.node.name, self.name, err.message))
  end
end

local function warn_of_takeover(self)
  local text = "%s: remote_map '%s' takes over the entries of another cluster, or of a destroyed map; "
    .. "if that cluster still runs, its calls fail: give each cluster its own prefix or database"
  core.log("warn", text:format(self.node.name, self.name))
end

local function warn_of_loss(self, is_foreign)
  local text = "%s: remote_map '%s' is stopped: its store has lost writes (wiped, an old copy, or another database); "
    .. "call map:resume() to continue with what the store has, or map:clear() to empty it"
  if is_foreign then
    text = "%s: remote_map '%s' is stopped: another cluster has taken its store over; "
      .. "give each cluster its own prefix or database before you resume, since clear and destroy would remove the entries of both"
  end
  core.log("error", text:format(self.node.name, self.name))
end

-- End all waiting operations with `store_lost`. The next `resume` or `clear` restarts the map.
local function stop_map(self, executor)
  object.change(self, "serve", OP.lost, { timeout = REPORT_TIMEOUT }, { numbers = { executor.next } }, function() end)
  executor.next = nil
end

-- Refuse the operations without an answer, up to the first `resume`.
local function refuse_foreign(self, executor, map, list, answers)
  local text = FOREIGN:format(map.owner)
  for i = #answers + 1, #list do
    if messages.is_resume(list[i]) then
      return
    elseif executor.owner ~= map.owner then
      executor.owner = map.owner
      core.log("error", ("%s: remote_map '%s': %s"):format(self.node.name, self.name, text))
    end
    answers[i] = messages.refusal(messages.FOREIGN .. text)
  end
end

-- A store drops an answer only after the cluster has committed it. So if the cluster was asked again, and that write still waits, the
-- store has the steps of a history that the cluster has lost. The write then goes alone, since later ones may reach that step again.
local function rewind_if_restored(self, executor, map, list)
  local passed = executor.passed
  map.ahead, map.rewind, executor.passed = nil, nil, nil
  if not passed or passed.index ~= executor.next then
    return list
  end
  local text = "%s: the store of remote_map '%s' has writes that the cluster has lost, as after a restore; "
    .. "the map goes on with the entries of the store"
  core.log("warn", text:format(self.node.name, self.name))
  map.rewind = passed.step
  return { list[1] }
end

---Run while this node leads.
---@param self holt.RemoteMap
function M.run(self)
  if not self.store then
    local text = "%s is the leader, but has no store for remote_map '%s', so operations on the map wait"
    core.log("warn", text:format(self.node.name, self.name))
    return
  end
  local executor = { inbox = {}, changed = wait_queue.new() }
  local _ <close> = defer(function()
    if self.executor == executor then
      self.executor = nil
    end
    executor.changed:wake_all()
  end)
  if self.executor then
    self.executor.changed:wake_all()
  end
  self.executor = executor
  local map = { name = self.name, cluster = cluster_status.name(self.node) }
  local pauses = backoff.new(PAUSE_MIN, PAUSE_MAX, false)
  while not executor.is_finishing do
    local news <close> = executor.changed:push()
    if executor.is_stale then
      executor.is_stale, executor.next = false, nil
    end
    local list = executor.next and take(executor)
    if not list and not executor.is_destroyed then
      if not look(self, executor, map) then
        core.sleep(PAUSE_MIN)
      end
    elseif not list or #list == 0 then
      news:wait()
    else
      list = rewind_if_restored(self, executor, map, list)
      executor.batch, map.is_foreign = list, false
      local answers, stop = self.store:run(map, list)
      if stop == "foreign" then
        refuse_foreign(self, executor, map, list, answers)
      elseif map.is_foreign and #answers > 0 then
        executor.owner = nil
        warn_of_takeover(self)
      end
      local is_reported = report(self, executor, map, list, answers)
      executor.batch = nil
      if not is_reported then
        executor.next = nil
      elseif stop == "lost" then
        warn_of_loss(self, map.is_foreign)
        stop_map(self, executor)
      elseif stop == "foreign" and #answers < #list then -- The second round of that `resume` begins anew, and so takes the store over.
        stop_map(self, executor)
      elseif stop == "past" then
        executor.passed = map.ahead and { index = executor.next, step = map.ahead }
        executor.next = nil
      end
      if #answers > 0 and executor.problem then
        core.log("info", ("%s: the store of remote_map '%s' answers again"):format(self.node.name, self.name))
        executor.problem = nil
      end
      if type(stop) == "table" then
        complain(self, executor, stop)
      end
      if not stop or #answers > 0 then
        pauses:reset()
      end
      if stop and stop ~= "lost" and stop ~= "foreign" then
        pauses:sleep()
      end
    end
  end
end

---End behind the operations that the store is running.
---@param executor holt.RemoteExecutor
function M.finish(executor)
  executor.is_finishing = true
  executor.changed:wake_all()
end

---A new operation waits.
---@param executor holt.RemoteExecutor
---@param index integer
---@param bytes string
function M.arrived(executor, index, bytes)
  executor.is_destroyed = false
  if not executor.next or index >= executor.next then
    executor.inbox[index] = bytes
    executor.changed:wake_all()
  end
end

---Some events were missed: ask the cluster.
---@param executor holt.RemoteExecutor
---@param is_destroyed boolean The map was destroyed: wait for the first operation of its next life before that.
function M.missed(executor, is_destroyed)
  executor.is_stale, executor.is_destroyed = true, is_destroyed
  executor.changed:wake_all()
end

return M
