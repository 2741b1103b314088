--- `holt up --watch`: nodes whose files changed are restarted one at a time, each when the script of the one before has started.
--
-- - A file is looked at once it is the same in two looks: an editor may be writing it.
-- - A script or topology file with an error is not taken; its nodes go on as they are.
-- - A node that does not come back well with the new files holds up the others: they keep what they have.
--   That includes the nodes of other scripts that share one of the changed modules.
-- - Nodes that are down come first, so that a second broken script does not take down a second node.
-- @module holt.cli.lib.launch.follow
local core = require("holt.core")
local lists = require("holt.util.lists")
local reload = require("holt.script.reload")
local sources = require("holt.cli.lib.launch.sources")
local topology = require("holt.topology")

local M = {}

local LOOK = 0.3 -- seconds between two looks

---@class holt.FollowHost
---@field file string The topology file.
---@field keepers holt.Keeper[]
---@field is_over fun(): boolean
---@field say fun(format: string, ...)
---@field add fun(node: table) Start a node that is new in the file.
---@field takes_new boolean

local Follower = {}
Follower.__index = Follower

---@param host holt.FollowHost
function M.new(host)
  local self = setmetatable({ host = host, seen = {}, told = {}, refused = {}, suspects = {} }, Follower)
  self.topology = sources.read(host.file).mark
  for _, keeper in ipairs(host.keepers) do
    self.told[keeper.node.script] = keeper.mark -- the node itself tells its first errors
  end
  return self
end

-- Whether a file looks as it did the last time, and its error, told once, does not keep it from being taken.
local function is_settled(self, path, found)
  local before = self.seen[path]
  self.seen[path] = found.mark
  if before ~= found.mark then
    return false
  elseif found.problem and self.told[path] ~= found.mark then
    self.told[path] = found.mark
    self.host.say("%s; not applied, the nodes keep running unchanged", found.problem)
  end
  return not found.problem
end

-- A node has failed with its present files: suspect those that were not among its files `before`, or were suspected then.
local function suspect(self, keeper, before)
  local old, earlier, suspects = sources.versions(before), self.suspects[keeper] or {}, {}
  for version in pairs(sources.versions(keeper.mark)) do
    if earlier[version] or not old[version] then
      suspects[version] = true
    end
  end
  self.suspects[keeper] = suspects
end

-- Whether the files of `mark` would give a running node a file with which another node has failed.
local function would_spread(self, keeper, mark)
  if not keeper.child.is_running then
    return false
  end
  local old, new = sources.versions(keeper.mark), sources.versions(mark)
  for _, other in ipairs(self.host.keepers) do
    for version in pairs(self.suspects[other] or {}) do
      if new[version] and not old[version] then
        return true
      end
    end
  end
  return false
end

local function renew(self, keeper, node, why, mark)
  if self.refused[mark] then
    return
  end
  self.host.say("%s: %s; restarting it", keeper.name, why)
  local before = keeper.mark
  if keeper:renew(node) then
    self.suspects[keeper] = nil
  elseif not self.host.is_over() then
    self.refused[mark] = true
    suspect(self, keeper, before)
    self.host.say("%s failed to restart; the other nodes keep running the old code until the files change again", keeper.name)
  end
end

-- A copy of the list of keepers, in the order in which they are renewed.
local function down_first(keepers)
  local down, running = {}, {}
  for _, keeper in ipairs(keepers) do
    table.insert(keeper.child.is_running and running or down, keeper)
  end
  return lists.joined(down, running)
end

local function look_at_topology(self)
  local host = self.host
  local found = sources.read(host.file)
  if found.mark == self.topology or not is_settled(self, host.file, found) then
    return
  end
  self.topology = found.mark
  local plan, err = topology.load(host.file)
  if not plan then
    host.say("%s; not applied, the nodes keep running unchanged", tostring(err))
    return
  end
  local known = {}
  for i = #host.keepers, 1, -1 do
    local keeper = host.keepers[i]
    known[keeper.name] = true
    if not plan.by_name[keeper.name] then
      host.say("%s is not in %s any more; stopping it", keeper.name, host.file)
      table.remove(host.keepers, i)
      keeper:remove()
    end
  end
  for _, keeper in ipairs(down_first(host.keepers)) do
    local node = plan.by_name[keeper.name]
    if not host.is_over() and not reload.is_alike(keeper.node, node) then
      renew(self, keeper, node, "its settings changed", found.mark)
    end
  end
  for _, node in ipairs(plan.nodes) do
    if not known[node.name] and host.takes_new and not host.is_over() then
      host.say("%s is new in %s; starting it", node.name, host.file)
      host.add(node)
    end
  end
end

local function look_at_scripts(self)
  local found, settled = {}, {}
  for _, keeper in ipairs(down_first(self.host.keepers)) do
    local script = keeper.node.script
    if not found[script] then
      found[script] = sources.read(script)
      settled[script] = is_settled(self, script, found[script])
    end
    local mark = found[script].mark
    local is_due = settled[script] and keeper.mark ~= mark
    if is_due and not (self.host.is_over() or would_spread(self, keeper, mark)) then
      renew(self, keeper, keeper.node, "its script changed", mark)
    end
  end
end

---Look until `holt up` stops.
function Follower:run()
  while not self.host.is_over() do
    core.sleep(LOOK)
    look_at_topology(self)
    look_at_scripts(self)
  end
end

return M
