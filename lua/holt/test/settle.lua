--- Whether the nodes of a spec are at rest: every event was handled, every link is up, each cluster agrees and serves its clients.
-- Nodes that were killed or paused, and links that were cut, are not waited for.
-- @module holt.test.settle
local core = require("holt.core")
local links = require("holt.test.links")
local lists = require("holt.util.lists")
local progress = require("holt.test.progress")
local waiting = require("holt.test.waiting")

local M = {}

local QUIET_TIMEOUT = 2 -- seconds that a start waits for a quiet log
local STARTING_QUIET = 0.1 -- seconds without an entry that make a log quiet while the top level of a script still runs
local TIMEOUT_MIN = 0.001 -- seconds for a request that is sent after the deadline

---@class holt.test.Place A node as it is looked at: one of the kit, or one of the process of the spec.
---@field name string
---@field status fun(self: table, opts?: { timeout: number }): table|nil, string?
---@field ask_member fun(self: table) A client asks any question. An idle client hears of new entries only with a reply.
---@field handler_records fun(self: table): holt.HandlerFigures[]
---@field wants? string[] Names of the nodes that it dials.

local function sum(statuses, name)
  local total = 0
  for _, status in pairs(statuses) do
    total = total + status.stats[name]
  end
  return total
end

-- What there is between two nodes: the peers of one that lead to the other.
local function peers_to(status, name)
  local is_up, buffered = false, 0
  for _, peer in ipairs(status.peers) do
    if peer.name == name then
      is_up = is_up or peer.up
      buffered = buffered + (peer.up and peer.buffered or 0)
    end
  end
  return is_up, buffered
end

local function is_client(status)
  return status.cluster ~= nil and status.cluster.role == "client"
end

local function links_problem(places, statuses, has_cut)
  for _, place in ipairs(places) do
    local wants = { table.unpack(place.wants or {}) }
    for _, peer in ipairs(statuses[place.name].peers) do
      wants[#wants + 1] = peer.up and peer.name or nil -- then the other side has to know it, too
    end
    for _, other in ipairs(wants) do
      local is_roaming = statuses[other] and (is_client(statuses[place.name]) or is_client(statuses[other]))
      if statuses[other] and not is_roaming and not has_cut(place.name, other) then
        if not (peers_to(statuses[place.name], other) and peers_to(statuses[other], place.name)) then
          return ("there is no link from %s to %s"):format(place.name, other)
        end
      end
    end
  end
end

local function work_problem(statuses, has_cut)
  for name, status in pairs(statuses) do
    if status.stats.queued > 0 then
      return ("%d events wait for the handlers of %s"):format(status.stats.queued, name)
    end
    for what, limit in pairs({ ["events"] = status.limits.handlers, ["requests"] = status.limits.requests }) do
      if limit and limit.used > 0 then
        return ("%s has %d handlers of %s that have not ended"):format(name, limit.used, what)
      end
    end
    for other in pairs(statuses) do
      local _, buffered = peers_to(status, other)
      if buffered > 0 and not has_cut(name, other) then
        return ("%s has not handled %d messages from %s"):format(other, buffered, name)
      end
    end
  end
end

-- The members that can reach `name`, over others too: a list, and a set.
local function side_of(name, members, has_cut)
  local side, is_seen = { name }, { [name] = true }
  for _, from in ipairs(side) do -- it grows meanwhile
    for to in pairs(members) do
      if not is_seen[to] and not has_cut(from, to) then
        is_seen[to] = true
        side[#side + 1] = to
      end
    end
  end
  return side, is_seen
end

---@alias holt.test.LogGoals table<string, integer> The index of each leader's last entry when it was first seen, by its name and term.

-- A new term gets a new goal, because its leader may have discarded the entry that was awaited.
---@param goals holt.test.LogGoals
---@param leader table What the leader says of its cluster.
---@return integer
local function goal_of(goals, leader)
  local key = ("%s %d"):format(leader.leader, leader.term)
  goals[key] = goals[key] or leader.last
  return goals[key]
end

local function agreement_problem(side, is_reachable, members, goals)
  local first = members[side[1]]
  for _, name in ipairs(side) do
    local found = members[name]
    if not found.leader or found.leader == "" then
      return ("%s knows no leader of the cluster"):format(name)
    elseif found.leader ~= first.leader or found.term ~= first.term then
      return ("%s says that %s is the leader, but %s says that it is %s"):format(side[1], first.leader, name, found.leader)
    elseif not is_reachable[found.leader] then
      return ("%s says that %s is the leader, but cannot reach it"):format(name, found.leader)
    elseif goals then
      local goal = goal_of(goals, members[found.leader])
      if found.applied < goal then
        return ("%s has applied %d of the %d log entries of the cluster"):format(name, found.applied, goal)
      end
    elseif found.applied ~= first.last or found.last ~= first.last then
      return ("%s has applied %d of the %d log entries of the cluster"):format(name, found.applied, math.max(first.last, found.last))
    end
  end
end

-- What the members say of their clusters, by the name of the cluster and of the member; and how many members each cluster has.
local function clusters_of(statuses)
  local clusters, count = {}, {}
  for name, status in pairs(statuses) do
    local found = status.cluster
    if found and not is_client(status) then
      clusters[found.name] = clusters[found.name] or {}
      clusters[found.name][name] = found
      count[found.name] = math.max(count[found.name] or 1, #status.members)
    end
  end
  return clusters, count
end

local function cluster_problem(statuses, has_cut, goals)
  local clusters, count = clusters_of(statuses)
  for cluster, members in pairs(clusters) do
    for name in pairs(members) do
      local side, is_reachable = side_of(name, members, has_cut)
      if 2 * #side > count[cluster] then -- the others cannot agree on anything
        local problem = agreement_problem(side, is_reachable, members, goals)
        if problem then
          return problem
        end
      end
    end
  end
end

-- The members of a majority that a client knows of and can reach, by name.
local function useful_members(place, statuses, has_cut)
  local clusters, count = clusters_of(statuses)
  local names, useful = lists.joined(place.wants, lists.pluck(statuses[place.name].members, "name")), {}
  for _, name in ipairs(names) do
    local found = statuses[name] and not is_client(statuses[name]) and statuses[name].cluster
    local is_in_reach = found and found.leader and not has_cut(place.name, name)
    if is_in_reach and 2 * #side_of(name, clusters[found.name], has_cut) > count[found.name] then
      useful[name] = found
    end
  end
  return useful
end

-- A client needs one link, to any member that is of use. `is_whole`: it has heard of all entries, too.
local function clients_problem(places, statuses, has_cut, is_whole)
  for _, place in ipairs(places) do
    local own = statuses[place.name].cluster
    local useful = is_client(statuses[place.name]) and useful_members(place, statuses, has_cut) or {}
    local via = next(useful) and useful[own.via]
    if next(useful) and not (via and own.leader == via.leader) then
      return ("no member with a leader serves the client %s%s"):format(place.name, own.problem and ": " .. own.problem or "")
    elseif via and is_whole and own.applied < via.applied then
      place:ask_member()
      return ("the client %s has seen %d of the %d log entries of the cluster"):format(place.name, own.applied, via.applied)
    end
  end
end

local function handlers_problem(places, statuses, seen)
  local problem
  for _, place in ipairs(places) do
    problem = progress.problem(seen, place.name, place:handler_records(), statuses[place.name].journals or {}) or problem
  end
  return problem
end

---Look at all nodes once.
---@param places holt.test.Place[]
---@param part? "links"|"start" Only whether links are up; or that, and whether clusters agree.
---@param seen? holt.test.Progress Without it, the records of handlers are not read.
---@param goals? holt.test.LogGoals Without it, each member must have applied the whole log.
---@return string|nil problem The first thing that is not at rest.
---@return string moved Another text whenever events have moved.
local function look(places, part, seen, goals)
  local statuses = {}
  for _, place in ipairs(places) do
    local status, problem = place:status()
    if not status then
      return problem, ""
    end
    statuses[place.name] = status
  end
  local cuts = lists.set(links.ask("cut_ways", lists.keys(statuses)) or {})
  local function has_cut(a, b)
    return cuts[a .. " " .. b]
  end
  local problem = links_problem(places, statuses, has_cut) or part ~= "links" and cluster_problem(statuses, has_cut, goals)
    or clients_problem(places, statuses, has_cut, not part) or not part and work_problem(statuses, has_cut) or nil
  if seen then
    local at_work = handlers_problem(places, statuses, seen)
    problem = problem or at_work
  end
  return problem, ("%d %d"):format(sum(statuses, "emitted"), sum(statuses, "received"))
end

-- The number of log entries and of applied entries, each summed over all members that answer in time and have a leader.
---@param places holt.test.Place[]
---@param time_left fun(): number
---@return { entry_count: integer, applied_count: integer }
local function log_totals(places, time_left)
  local totals = { entry_count = 0, applied_count = 0 }
  for _, place in ipairs(places) do
    local status = place:status({ timeout = time_left() }) or {}
    local cluster = status.cluster or {}
    if (cluster.leader or "") ~= "" and not is_client(status) then
      totals.entry_count = totals.entry_count + cluster.last
      totals.applied_count = totals.applied_count + cluster.applied
    end
  end
  return totals
end

---Give scripts time to store their seed data. This wait never fails, because a script may write for ever.
---@param places fun(): holt.test.Place[]
---@param is_starting fun(time_left: fun(): number): boolean Whether the top level of a script still runs.
---@param timeout? number
function M.wait_quiet_log(places, is_starting, timeout)
  timeout = math.min(waiting.scaled(QUIET_TIMEOUT), timeout or math.huge)
  local deadline = core.now() + timeout
  local function time_left() -- It is the timeout of each request, since a node that blocks does not answer.
    return math.max(TIMEOUT_MIN, deadline - core.now())
  end
  local entry_count, changed_at
  waiting.until_or_deadline(function()
    local asked_at = core.now()
    local quiet_time = is_starting(time_left) and STARTING_QUIET or 0
    local totals = log_totals(places(), time_left)
    if totals.entry_count ~= entry_count or totals.applied_count < entry_count then
      entry_count = totals.entry_count
      changed_at = core.now()
      return false
    end
    return asked_at - changed_at >= quiet_time
  end, timeout)
end

---Wait until all is at rest.
---@param places fun(): holt.test.Place[] The nodes that run.
---@param timeout? number
---@param part? "links"|"start" Of being at rest; default all.
---@return boolean has_log Only for "start": some cluster has a leader.
function M.wait(places, timeout, part)
  local problem, moved, before
  local seen = not part and {} or nil
  local goals = part == "start" and {} or nil -- A script may write without a pause.
  local work_deadline = core.now() + (timeout or waiting.timeout) / 2 -- A script may make jobs or entries for ever.
  waiting.until_true(function()
    if core.now() > work_deadline then
      seen = nil
    end
    before = moved
    problem, moved = look(places(), part, seen, goals)
    return not problem and (part or moved == before) -- two looks: an event may pass between nodes that were looked at and others
  end, timeout, function()
    return ("waited %s for the nodes to %s: %s"):format(waiting.seconds(timeout), part and "find each other" or "settle",
      problem or "events keep moving")
  end)
  return goals ~= nil and next(goals) ~= nil
end

return M
