--- Describes the nodes, the restarts and the findings of runs.
local M = {}

local NUMBERS_MAX = 12
local OF_EVENTS = { sent = true, handled = true, late = true, refused = true }
local OF_LINKS = { linked = true, unlinked = true }

local function describe_role(role)
  local parts = { role.name }
  for _, field in ipairs { "connect", "emits", "hears" } do
    if role[field] and role[field][1] then
      table.insert(parts, field .. " " .. table.concat(role[field], " "))
    end
  end
  return table.concat(parts, ", ")
end

local function describe_finding(finding)
  local text = ("%s: %d of %s at %s"):format(finding.kind, finding.count, finding.origin, finding.who)
  local events = finding.events
  if not events[1] then
    return text
  end
  local numbers = {}
  for index = 1, math.min(#events, NUMBERS_MAX) do
    numbers[index] = events[index].number
  end
  if #events > NUMBERS_MAX then
    table.insert(numbers, "... " .. events[#events].number)
  end
  return ("%s, sent from %.3f to %.3f s: %s"):format(text, events[1].time, events[#events].time, table.concat(numbers, " "))
end

local function is_detail(plan, record)
  local word = record.text:match("%a+")
  if OF_LINKS[word] then
    return plan.roles[record.name].is_hub
  end
  return OF_EVENTS[word]
end

---Returns a line for each breach.
function M.breaches(plan, verdict)
  local lines = {}
  for index, breach in ipairs(verdict.breaches) do
    lines[index] = ("seed %d: %s"):format(plan.seed, describe_finding(breach))
  end
  return table.concat(lines, "\n")
end

---Returns the nodes and what has happened to them. With `is_whole` it has every event.
function M.story(plan, records, is_whole)
  local lines = { ("The hubs of seed %d are %s."):format(plan.seed, plan.has_members and "members" or "plain nodes") }
  for _, role in ipairs(plan.roles) do
    table.insert(lines, "  " .. describe_role(role))
  end
  for _, record in ipairs(records) do
    if is_whole or not is_detail(plan, record) then
      table.insert(lines, ("%9.3f %-8s %s"):format(record.time, record.name, record.text))
    end
  end
  return table.concat(lines, "\n")
end

---Adds the findings of one seed to the totals of their kinds.
function M.add_up(totals, prefix, seed, findings)
  for _, finding in ipairs(findings) do
    local kind = prefix .. finding.kind
    local total = totals[kind] or { count = 0, seeds = {} }
    totals[kind] = total
    total.count = total.count + finding.count
    if total.seeds[#total.seeds] ~= seed then
      table.insert(total.seeds, seed)
    end
  end
end

function M.totals(totals)
  local lines = {}
  for kind, total in pairs(totals) do
    local examples = table.concat(total.seeds, " ", 1, math.min(#total.seeds, NUMBERS_MAX))
    table.insert(lines, ("  %s: %d events in %d seeds (%s)"):format(kind, total.count, #total.seeds, examples))
  end
  table.sort(lines)
  return table.concat(lines, "\n")
end

return M
