--- Holds the history of one run against the guarantees of events, with the limits of docs/reference/guarantees.md.
local lists = require("holt.util.lists")

local M = {}

local IN_FLIGHT = 0.15 -- Seconds in which an event may not have crossed its links.
local REPAIR_TIME = 1

local function period_of(periods, event)
  for _, period in ipairs(periods) do
    if event.time >= period.from - IN_FLIGHT and event.time <= period.to then
      return period
    end
  end
end

-- An audience is a list of nodes of which exactly one has to handle each event.
local function audiences_of(history)
  local audiences = {}
  local group = { name = "the group", kind = "group", nodes = {}, reporters = history.nodes }
  for _, node in ipairs(history.nodes) do
    if node.role.group then
      table.insert(group.nodes, node)
    elseif node.role.hears then
      local kind = node.role.is_client and "client" or "listener"
      table.insert(audiences, { name = node.name, kind = kind, nodes = { node }, reporters = { node } })
    end
  end
  if group.nodes[1] then
    table.insert(audiences, group)
  end
  return audiences
end

-- The backlog of a move stays in the buffer for the former hub, so only a repair delivers it. A client resends its own.
local function backlog_move_of(event)
  if not event.publisher.role.is_client then
    return period_of(event.publisher.moves, event)
  end
end

local function is_right_after(move, absence)
  return absence.from >= move.to and absence.from <= move.to + REPAIR_TIME
end

local function has_closed_after(publisher, move)
  return lists.any(publisher.absences, function(absence)
    return is_right_after(move, absence) and absence.has_dropped
  end)
end

local function count_gaps(audience, publisher)
  local count = 0
  for _, node in ipairs(audience.reporters) do
    count = count + (node.gaps[publisher.name] or 0)
  end
  return count
end

local function is_lost_at_close(event)
  local move = backlog_move_of(event)
  return move and has_closed_after(event.publisher, move)
end

-- Nothing is kept for the next start of a client, and a node does not hear its own events.
local function is_owed(audience, event)
  local node = audience.nodes[1]
  if node == event.publisher then
    return false
  elseif audience.kind == "client" and period_of(node.absences, event) then
    return false
  end
  return lists.find(node.role.hears, event.subject)
end

local function fault_of(audience, event)
  local deliveries = lists.filter(event.deliveries, function(delivery) return lists.find(audience.nodes, delivery.node) end)
  if #deliveries > 1 then
    return "repeated"
  elseif #deliveries == 0 then
    return is_owed(audience, event) and "lost" or nil
  elseif deliveries[1].is_late then
    return "late"
  elseif deliveries[1].is_disordered then
    return "out of order"
  end
end

local function add_event(findings, kind, audience, event)
  local key = table.concat({ kind, audience.name, event.origin }, " ")
  if not findings[key] then
    findings[key] = { kind = audience.kind .. ": " .. kind, who = audience.name, origin = event.origin, events = {}, count = 0 }
    table.insert(findings, findings[key])
  end
  table.insert(findings[key].events, event)
  findings[key].count = findings[key].count + 1
end

local function is_from_stop_of_only_member(history, audience, event)
  if audience.kind ~= "client" or history.nodes.hub2 then
    return false
  end
  return lists.any(history.nodes.hub1.absences, function(absence) return math.abs(event.time - absence.from) <= IN_FLIGHT end)
end

-- Returns whether the audience has missed an event of the publisher, so that a gap is not needless.
local function judge_events(verdict, history, audience, publisher)
  local gap_count = count_gaps(audience, publisher)
  local lost_count = 0
  for _, event in ipairs(history.events) do
    local fault = event.publisher == publisher and fault_of(audience, event)
    if fault == "lost" then
      lost_count = lost_count + 1
      local is_reported = lost_count <= gap_count
      if is_lost_at_close(event) then
        add_event(verdict.excused, "a publisher that closes right after a move loses its backlog", audience, event)
      elseif is_reported and is_from_stop_of_only_member(history, audience, event) then
        add_event(verdict.excused, "a client gets a gap for what its only member has not kept", audience, event)
      else
        add_event(verdict.breaches, is_reported and "lost with a gap" or "lost in silence", audience, event)
      end
    elseif fault then
      add_event(verdict.breaches, fault, audience, event)
    end
  end
  return lost_count > 0
end

local function may_see_needless_gap(plan, history, node)
  local has_only_hub_restarted = #plan.hubs == 1 and history.nodes.hub1.absences[1]
  return node.role.is_client and has_only_hub_restarted
end

-- Its backlog may have only events that nobody wants, but no other node can tell that.
local function has_closed_after_any_move(publisher)
  return lists.any(publisher.moves, function(move)
    return lists.any(publisher.absences, function(absence) return is_right_after(move, absence) end)
  end)
end

local function judge_publisher(verdict, plan, history, publisher)
  local may_report = {}
  for _, audience in ipairs(audiences_of(history)) do
    if judge_events(verdict, history, audience, publisher) then
      for _, node in ipairs(audience.reporters) do
        may_report[node] = true
      end
    end
  end
  for _, node in ipairs(history.nodes) do
    local count = node.gaps[publisher.name]
    local is_allowed = may_report[node] or may_see_needless_gap(plan, history, node) or has_closed_after_any_move(publisher)
    if count and not is_allowed then
      local kind = node.name:match("%a+") .. ": needless gap"
      table.insert(verdict.breaches, { kind = kind, who = node.name, origin = publisher.name, events = {}, count = count })
    end
  end
  if publisher.refusals[1] then
    local kind = "emit fails with " .. publisher.refusals[1]
    table.insert(verdict.breaches, { kind = kind, who = publisher.name, origin = publisher.name, events = {}, count = #publisher.refusals })
  end
end

---Returns the breaches, and the losses that a documented limit excuses.
function M.judge(plan, history)
  assert(history.events[1], "no event was sent")
  local verdict = { breaches = {}, excused = {} }
  for _, node in ipairs(history.nodes) do
    judge_publisher(verdict, plan, history, node)
    for origin, count in pairs(node.gaps) do
      if not history.nodes[origin] then
        table.insert(verdict.breaches, { kind = "gap of an unknown origin", who = node.name, origin = origin, events = {}, count = count })
      end
    end
  end
  return verdict
end

return M
