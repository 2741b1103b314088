--- The option `initial` of maps, records, counters and queues: it takes effect once in the life of an object.
--
-- - The cluster marks each key that `initial` names, and sets none that has a mark.
-- - An object that was stored before version 3 has no marks. A key that the retained changes show in it is only marked.
-- - A queue needs no mark: the number of its next job is 0 only until its first job, and outlasts a clear and an export.
-- @module holt.objects.initial
local core = require("holt.core")
local errors = require("holt.errors")
local object = require("holt.objects.object")
local quota = require("holt.cluster.quota")
local table_keys = require("holt.objects.object.table_keys")

local M = {}

local LASTING = { codec = true, too_large = true, wrong_kind = true, option_conflict = true, denied = true } -- trying again does not help
local PAUSE = 0.1 -- seconds after a failure

---@class holt.InitialEntry
---@field key any
---@field value any
---@field box? userdata The box with the codec of this value.
---@field also? table A second operation on the key, as in object.run.

---@class holt.Initial
---@field set fun(): boolean|nil, holt.Error? One attempt.
---@field is_due fun(): boolean, holt.Error? Whether the object is a new one, which has not got its initial values.
---@field is_under_way? boolean

---@class holt.Object
---@field initial? holt.Initial
---@field is_beginning? boolean While the initial values, or the options of a queue, are being stored.
---@field holds? integer How many tasks do that.
---@field begun? holt.Gate|false Opens when that has ended.
---@field not_begun? holt.Error Why it failed.

---@param self holt.Object
---@param attempt fun(): boolean|nil, holt.Error?
---@return holt.Error? err One that lasts.
local function persist(self, attempt)
  local _ <close> = quota.use_reserve()
  repeat
    local ok, err = core.cluster_wait(self.node, "ready", 60)
    if ok then
      ok, err = attempt()
    end
    if ok or err and LASTING[err.code] then
      return not ok and err or nil
    end
    core.sleep(PAUSE)
  until self.closed or not self.node:is_open()
end

---The handle is beginning until each such hold is released.
---@param self holt.Object
---@return fun() release A second call does nothing.
function M.hold(self)
  if not self.is_beginning then
    self.begun, self.is_beginning, self.holds = core.gate(), true, 0
  end
  local begun, share = self.begun --[[@as holt.Gate]], 1
  self.holds = self.holds + 1
  return function()
    self.holds, share = self.holds - share, 0
    if self.holds == 0 then
      self.is_beginning = false
      begun:open()
    end
  end
end

---@param self holt.Object
---@param attempt? fun(): boolean|nil, holt.Error?
local function start(self, attempt)
  local release = M.hold(self)
  self.not_begun, self.initial.is_under_way = nil, true
  core.go_quiet(function()
    self.not_begun = persist(self, attempt or self.initial.set)
    self.initial.is_under_way = false
    if self.not_begun then -- the script may never call `ready`
      core.log("warn", ("%s: %s '%s': its option 'initial' has no effect: %s"):format(self.node.name, self.kind, self.name,
        tostring(self.not_begun)))
    end
    release()
  end)
end

---@param self holt.Object
---@param entries holt.InitialEntry[]
---@param keys string[] Their keys as bytes.
---@return boolean|nil
---@return holt.Error? err
local function set_entries(self, entries, keys)
  local marks, problem = core.object_marks(self[1])
  if not marks then
    return nil, problem
  end
  local OP, list = object.ops(self.kind), {}
  local old = {} ---@type table<string, true>|nil
  if marks < #entries then
    old, problem = core.object_old_keys(self[1])
  end
  if not old then
    return nil, problem
  end
  for i, entry in ipairs(entries) do
    if type(entry.key) == "table" then
      local refusal, outage = table_keys.problem(self, entry.key)
      if refusal then
        return errors.fail("codec", refusal)
      elseif outage then
        return nil, outage
      end
    end
    if old[keys[i]] then
      list[i] = { op = OP.mark_initial, key = entry.key }
    else
      list[i] = { op = OP.initial, key = entry.key, value = entry.value, box = entry.box, also = entry.also }
    end
  end
  return object.run(self, list, self.timeout)
end

---Give a map or record its initial entries, once the node is ready. An entry that cannot be encoded is misuse.
---@param self holt.Object
---@param entries holt.InitialEntry[]
---@param level integer
function M.entries(self, entries, level)
  if #entries == 0 then
    return
  end
  local keys, problem = object.encoded(self, entries)
  if not keys then
    self:close()
    error(("node:%s: option 'initial': %s"):format(self.kind, assert(problem).message), level + 1)
  end
  self.initial = {
    set = function()
      return set_entries(self, entries, keys)
    end,
    is_due = function()
      local marks, err = core.object_marks(self[1])
      return marks == 0, err
    end,
  }
  start(self)
end

---Give a counter its first number, unless it exists.
---@param self holt.Counter
---@param number integer
function M.number(self, number)
  local is_new = { 1, object.IF.unchanged, false, false, 0 }
  local set = { 1, object.ops("counter").set, false, false, { number } }
  self.initial = {
    set = function()
      local done, err = object.submit(self.node, core.now() + self.timeout, false, { self[1] }, is_new, set)
      return done ~= nil, err
    end,
    is_due = function()
      local size, revision = core.object_size(self[1])
      return revision == 0, (not size and revision or nil) --[[@as holt.Error?]]
    end,
  }
  start(self)
end

---Give a queue its first items in one step, unless it has ever had a job. An item that cannot be encoded is misuse.
---@param self holt.Queue
---@param items any[]
---@param level integer
function M.items(self, items, level)
  local pushes = {}
  for _, item in ipairs(items) do
    local bytes, problem = core.object_encode(self[1], item)
    if not bytes then
      self:close()
      error(("node:queue: option 'initial': %s"):format(assert(problem).message), level + 1)
    end
    table.move({ 1, object.ops("queue").push, false, bytes, false }, 1, 5, #pushes + 1, pushes)
  end
  local function is_due()
    local head, tail = core.object_ends(self[1])
    return tail == 0, (not head and tail or nil) --[[@as holt.Error?]]
  end
  local function set()
    local size, revision = core.object_size(self[1]) -- first: a job that comes between the two reads fails the condition
    if not size then
      return nil, revision --[[@as holt.Error]]
    end
    local is_new, err = is_due()
    if not is_new then
      return not err, err
    end
    local is_unchanged = { 1, object.IF.unchanged, false, false, revision }
    local done, problem = object.submit(self.node, core.now() + self.timeout, false, { self[1] }, is_unchanged, pushes)
    if done == false then
      return set()
    end
    return done, not done and problem or nil
  end
  self.initial = { set = set, is_due = is_due }
  start(self)
end

---The script asks again for a handle with `initial`: an object that was destroyed meanwhile gets its values anew.
---@param self holt.Object
function M.again(self)
  if not self.initial or self.initial.is_under_way then
    return
  elseif object.must_wait(self) then -- the caller does not
    start(self, function()
      local is_due, err = self.initial.is_due()
      if is_due then
        return self.initial.set()
      end
      return not err, err
    end)
  elseif self.initial.is_due() then
    start(self)
  end
end

return M
