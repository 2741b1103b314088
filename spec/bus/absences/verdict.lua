--- Holds the records of one run against the rule: a start continues where the last one stopped, or knows that it does not.
local lists = require("holt.util.lists")
local plans = require("spec.bus.absences.plan")

local M = {}

local REPORTS = plans.LONG_STAY - 5 -- A start has reported each loss that is older.
local ROUNDING = 0.002
local LINKING = 1 -- A hub that has started needs so long for its first link.
local RELINKING = 15 -- After a cut, the hubs need so long to link again.

local readers = {}

function readers.starts(_, node, time, hubs)
  local start = { time = time, hubs = {}, handled = {}, gaps = {} }
  for hub in hubs:gmatch("[^,]+") do
    table.insert(start.hubs, hub)
  end
  table.insert(node.starts, start)
  node.start = start
end

function readers.stops(_, node, time)
  node.start.stopped = time
end

function readers.killed(_, node, time)
  node.start.killed = time
end

function readers.answer(_, node, time, answer)
  node.start.answer = answer
  node.start.answered = time
end

function readers.subscribed(_, node, time)
  node.start.subscribed = time
end

function readers.finished(_, node, time)
  node.start.finished = time
end

function readers.moves(_, node, _, hub)
  node.start.last_hubs = { hub }
end

-- The hubs are cut off from each other, or linked again.
function readers.is(history, _, time, state)
  if state == "cut" then
    table.insert(history.cuts, { from = time, to = math.huge })
  elseif history.cuts[1] then
    local cut = history.cuts[#history.cuts]
    cut.to = math.min(cut.to, time + RELINKING)
  end
end

function readers.sent(history, node, time, origin, number, subject)
  local event = { key = origin .. " " .. number, publisher = node.name, time = time, subject = subject, start = node.start }
  table.insert(history.events, event)
end

function readers.closed(_, node, _, manner)
  node.start.has_backlog = manner ~= "cleanly"
end

function readers.handled(_, node, _, origin, number)
  table.insert(node.start.handled, origin .. " " .. number)
end

-- A gap with the listener's own name takes its answer back.
function readers.gap(_, node, time, publisher, count)
  if publisher == node.name and node.start.answer == "yes" then
    node.start.answer = "taken back"
    node.start.taken_back = time
  end
  node.start.gaps[publisher] = (node.start.gaps[publisher] or 0) + tonumber(count)
end

local function read(plan, records)
  local history = { events = {}, cuts = {}, nodes = {}, has_backlogs = plan.has_backlogs }
  for _, role in ipairs(plan.roles) do
    history.nodes[role.name] = { name = role.name, role = role, starts = {} }
  end
  for _, record in ipairs(records) do
    local word, rest = record.text:match("^(%a+) ?(.*)")
    if readers[word] then
      readers[word](history, history.nodes[record.name], record.time, rest:match("(%S*) ?(%S*) ?(%S*)"))
    end
  end
  return history
end

-- A *run* begins with a start that has not resumed, and has all starts up to the next such one.
local function runs_of(node)
  local runs = {}
  for _, start in ipairs(node.starts) do
    if not runs[1] or (start.answer and start.answer ~= "yes") then
      table.insert(runs, {})
    end
    table.insert(runs[#runs], start)
  end
  return runs
end

-- The time up to which the run has had to handle or report each event.
local function accounted_until(node, run)
  local time = 0
  for _, start in ipairs(run) do
    local ended = start.stopped or start.killed
    if start.answer == "yes" and start == node.start then
      return math.huge
    elseif start.answer == "yes" and ended and ended - start.answered > REPORTS then
      time = ended - REPORTS
    end
  end
  return time
end

-- A running listener may get no gap for a publisher that has begun behind a cut, since it has never heard that origin.
local function has_begun_behind_cut(history, node, event)
  return lists.any(history.cuts, function(cut)
    if event.start.time < cut.from - LINKING or event.time > cut.to then
      return false
    end
    return lists.any(node.starts, function(start)
      return start.time < cut.from and (start.stopped or start.killed or math.huge) > event.time
    end)
  end)
end

local function judge_losses(breach, history, node, run)
  local from = math.max(run[1].subscribed or math.huge, run[1].taken_back or 0)
  local to = accounted_until(node, run)
  local is_handled = {}
  local gaps = {}
  for _, start in ipairs(run) do
    for _, key in ipairs(start.handled) do
      is_handled[key] = true
    end
    for publisher, count in pairs(start.gaps) do
      gaps[publisher] = (gaps[publisher] or 0) + count
    end
  end
  for _, event in ipairs(history.events) do
    local is_owed = event.time > from and event.time < to and lists.find(node.role.hears, event.subject)
    if is_owed and not is_handled[event.key] and not event.start.has_backlog then
      gaps[event.publisher] = (gaps[event.publisher] or 0) - 1
      if gaps[event.publisher] < 0 and not has_begun_behind_cut(history, node, event) then
        breach("silent loss", "%s, sent at %.3f", event.key, event.time)
      end
    end
  end
end

local function judge_repeats(breach, run)
  local is_handled = {}
  for _, start in ipairs(run) do
    for _, key in ipairs(start.handled) do
      if is_handled[key] and start.answer == "yes" then
        breach("repeat", "%s, in the start at %.3f", key, start.time)
      end
      is_handled[key] = true
    end
  end
end

local function has_run_through(hub, from, to)
  if hub.role.allow then
    return false
  end
  return lists.any(hub.starts, function(start)
    return start.time + LINKING < from and (start.stopped or start.killed or math.huge) > to
  end)
end

-- All its hubs must be such, since the first to answer may be any of them.
local function must_resume(history, node, former, start)
  if not former.finished or not former.stopped or former.stopped < former.finished + ROUNDING then
    return false
  end
  local has_slow_work = (node.role.style or "quick") ~= "quick"
  local was_cut = lists.any(history.cuts, function(cut) return cut.from < start.answered and cut.to > former.time end)
  if has_slow_work or was_cut or history.has_backlogs then
    return false
  end
  local has_left_checkpoint = lists.any(former.last_hubs or former.hubs, function(name) return not history.nodes[name].role.allow end)
  local lacks_witness = lists.any(start.hubs, function(name)
    return not has_run_through(history.nodes[name], former.stopped, start.answered)
  end)
  return has_left_checkpoint and not lacks_witness
end

-- The script has been told no, and has not come to the end of its top level.
local function owes_reload(start)
  if start.finished or start.killed or not start.answer then
    return false
  end
  return start.answer ~= "yes"
end

local function judge_answers(breach, history, node)
  for index = 2, #node.starts do
    local former, start = node.starts[index - 1], node.starts[index]
    if start.answer == "yes" and owes_reload(former) then
      breach("forgotten no", "the start at %.3f", start.time)
    elseif start.answer and start.answer ~= "yes" and must_resume(history, node, former, start) then
      breach("needless no", "%s at %.3f", start.answer, start.answered)
    end
  end
end

---Returns the breaches, each with a kind and a text, and how often each answer was given.
function M.judge(plan, records)
  local history = read(plan, records)
  local breaches = {}
  local answers = {}
  assert(history.events[1], "no event was sent")
  for _, name in ipairs(plan.listeners) do
    local node = history.nodes[name]
    local function breach(kind, text, ...)
      table.insert(breaches, { kind = kind, text = ("%s at %s: " .. text):format(kind, name, ...) })
    end
    for _, run in ipairs(runs_of(node)) do
      judge_losses(breach, history, node, run)
      judge_repeats(breach, run)
    end
    judge_answers(breach, history, node)
    for _, start in ipairs(node.starts) do
      answers[start.answer or "none"] = (answers[start.answer or "none"] or 0) + 1
    end
  end
  return breaches, answers
end

return M
