--- The documented limits of the guarantees, for set-ups in which a node moves or two nodes restart.
local setups = require("spec.bus.outages.setups")

local M = {}

M.IN_FLIGHT = 0.1 -- Seconds in which an event may not have crossed its links.

local RECONNECT = 0.6 -- Seconds in which each neighbour is back at a node that has started.

local function is_between(time, from, to)
  return time >= from - M.IN_FLIGHT and time <= to
end

---A listener that stops without a link leaves no checkpoint, so it may miss or repeat events unreported.
function M.lacks_checkpoint(result, listeners)
  for _, name in ipairs(listeners) do
    local restart = result.restarts[name]
    if restart and not restart.had_link then
      return true
    end
  end
  return false
end

-- A publisher that stops during an outage loses its buffer, and reports that. After a move there is no outage any more.
local function is_dropped_at_close(setup, result, listeners, time)
  local publisher = setup.names[1]
  local restart = result.restarts[publisher]
  if not restart or not restart.absent_node then
    return false
  end
  local has_other_way = setup.hubs[1] and restart.had_link
  if has_other_way and restart.absent_node ~= listeners[1] then
    return false
  end
  return result.outputs[publisher]:find("dropped %d") and is_between(time, result.began, restart.exited)
end

-- A restarted node keeps nothing of a new publisher until one of its former peers is back.
local function is_before_first_return(setup, result, time)
  local publisher = result.restarts[setup.names[1]]
  local relay = result.restarts[setup.names[2]]
  if setup.hubs[1] or not setups.has_overlap(setup) then
    return false
  end
  return publisher and relay and is_between(time, relay.started, relay.started + RECONNECT)
end

-- Nothing is kept for the next start of a client.
local function is_client_away(result, listeners, time)
  local restart = result.restarts[listeners[1]]
  local is_single_client = #listeners == 1 and setups.kind_of(listeners[1]) == "client"
  return is_single_client and restart and is_between(time, restart.stopped, restart.ready)
end

-- A client keeps no ring and no checkpoints, so the restart of its only member loses all that was kept for an absent listener.
-- The next start of that listener has never heard from the origin, and may report no gap.
local function is_lost_with_only_member(setup, result, listeners, time)
  local member = result.restarts.m1
  local is_only_keeper = #setup.members == 1 and setups.kind_of(setup.names[1]) == "client"
  if not is_only_keeper or not member then
    return false
  end
  return member.absent_node == listeners[1] and is_between(time, result.began, result.ended)
end

---Whether one of the listeners must handle the event, or a gap must report it.
function M.is_owed(setup, result, listeners, number)
  local time = result.times[number]
  if M.lacks_checkpoint(result, listeners) and is_between(time, result.began, result.ended) then
    return false
  elseif is_lost_with_only_member(setup, result, listeners, time) then
    return false
  elseif is_dropped_at_close(setup, result, listeners, time) then
    return false
  end
  return not is_before_first_return(setup, result, time) and not is_client_away(result, listeners, time)
end

---Whether a gap may come in place of events that need a repair. Clients do not ask for one, and it chooses no node of a group.
function M.allows_gap(setup, result, listeners)
  local needs_repair = result.has_publisher_moved or setups.has_overlap(setup)
  local is_unrepaired = setup.medium == "group" or setups.kind_of(listeners[1]) == "client"
  return needs_repair and is_unrepaired
end

return M
