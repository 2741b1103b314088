--- Turns the records of one run into its events, and into what each node has gone through.
local M = {}

local readers = {}

-- Times are rounded, so the record of a handler may precede that of the publisher.
local function event_of(history, origin, number)
  local key = origin .. " " .. number
  if not history.events[key] then
    history.events[key] = { origin = origin, number = tonumber(number), deliveries = {} }
  end
  return history.events[key]
end

function readers.sent(history, node, time, origin, number, subject)
  local event = event_of(history, origin, number)
  event.publisher = node
  event.time = time
  event.subject = subject
  table.insert(history.events, event)
end

-- Each subject has a handler of its own, but none of them waits, so the order holds across subjects.
function readers.handled(history, node, _, origin, number)
  local event = event_of(history, origin, number)
  local highest = node.highest_numbers[origin] or 0
  table.insert(event.deliveries, { node = node, is_disordered = event.number < highest })
  node.highest_numbers[origin] = math.max(highest, event.number)
end

function readers.late(history, node, _, origin, number)
  table.insert(event_of(history, origin, number).deliveries, { node = node, is_late = true })
end

function readers.gap(_, node, _, publisher_name, count)
  node.gaps[publisher_name] = (node.gaps[publisher_name] or 0) + tonumber(count)
end

function readers.refused(_, node, _, code)
  if not node.absence then
    table.insert(node.refusals, code)
  end
end

function readers.dropped(_, node)
  if node.absence then
    node.absence.has_dropped = true
  end
end

function readers.stops(_, node, time)
  node.absence = { from = time }
  table.insert(node.absences, node.absence)
end

function readers.exited(_, node)
  node.highest_numbers = {}
  node.hub = nil
end

function readers.ready(_, node, time)
  if node.absence then
    node.absence.to = time
    node.absence = nil
  end
end

-- A move lasts from the stop of a node's only hub until its link to another one.
function readers.linked(history, node, time, hub)
  if node.role.connect[1] ~= "balancer" then
    return
  end
  local absences = node.hub and history.nodes[node.hub].absences or {}
  if hub ~= node.hub and absences[1] then
    table.insert(node.moves, { from = absences[#absences].from, to = time })
  end
  node.hub = hub
end

function M.read(plan, records)
  local history = { events = {}, nodes = {} }
  for index, role in ipairs(plan.roles) do
    local node = { name = role.name, role = role, highest_numbers = {}, gaps = {}, refusals = {}, absences = {}, moves = {} }
    history.nodes[index] = node
    history.nodes[role.name] = node
  end
  for _, record in ipairs(records) do
    local word, rest = record.text:match("^(%a+) ?(.*)")
    if readers[word] then
      readers[word](history, history.nodes[record.name], record.time, rest:match("(%S*) ?(%S*) ?(%S*)"))
    end
  end
  return history
end

return M
