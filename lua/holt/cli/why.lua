--- holt why [ID]: the life of one event across nodes.
local asking = require("holt.cli.lib.ask")
local json = require("holt.json")
local limit = require("holt.cli.lib.terminal.limit")
local lists = require("holt.util.lists")
local term = require("holt.cli.lib.term")
local time = require("holt.time")

local NAMES_MAX = 3 -- of the nodes in a folded line
local WORDS = {
  emitted = "emitted %s",
  received = "received %s",
  duplicate = "received again from %s, ignored",
  forwarded = "forwarded to %s",
  kept = "buffered for %s, which is disconnected",
  dropped = "dropped for %s",
  withheld = "not sent to %s: its certificate does not let it receive this",
  unwanted = "not sent to %s: no subscriber is there or reachable through it",
  unheard = "no handler matches",
  waiting = "handler at %s has not ended",
  handled = "handled by %s in %s",
  raised = "handler at %s raised an error after %s",
}
local FOLDED_WORDS = {
  withheld = "not sent to %s: their certificates do not let them receive this",
  unwanted = "not sent to %s: no subscriber is there or reachable through them",
}

local verb = {
  name = "why",
  usage = "holt why [ID] [options]",
  summary = "Trace the path of one event across nodes. The command shows the event's steps on all nodes that run with --trace or --http. "
    .. "In a handler, the ID is holt.event().id. Without ID, it lists a node's most recent events.",
  examples = {
    { "holt why --node n1", "list the most recent events on n1, with their ids" },
    { "holt why 5f1c09a2b7e4d3c1-42 --node n1", "trace one event; n1 queries all other nodes" },
  },
  flags = asking.flags({ "json", help = "print the steps as JSON" }, limit.flag("events or steps")),
  arguments = { min = 0, max = 1, names = "[ID]" },
}

local function duration(seconds)
  return seconds < 1 and ("%.3f ms"):format(seconds * 1000) or ("%.2f s"):format(seconds)
end

---@param names string[]
---@return string
local function names_text(names)
  if #names <= NAMES_MAX then
    return table.concat(names, ", ")
  end
  return ("%s and %d more"):format(table.concat(names, ", ", 1, NAMES_MAX), #names - NAMES_MAX)
end

-- The peers that a node passed over for one reason become one step, whose `names` is the set of them.
---@param steps table[]
---@return table[]
local function folded(steps)
  local list, folds = {}, {}
  for _, step in ipairs(steps) do
    local key = step.step .. " " .. step.node
    if folds[key] then
      folds[key][step.detail] = true
    else
      list[#list + 1] = step
      if FOLDED_WORDS[step.step] then
        step.names = { [step.detail] = true }
        folds[key] = step.names
      end
    end
  end
  return list
end

---@param step table
---@return string
local function words_of(step)
  local names = lists.keys(step.names or {})
  if #names > 1 then
    return FOLDED_WORDS[step.step]:format(names_text(names))
  end
  return (WORDS[step.step] or "%s"):format(step.detail, duration(step.took or 0))
end

-- A node that the event was sent to keeps a line of its own. The others with one reason share a line.
---@param missing { node: string, reason: string }[]
---@param steps table[]
local function print_missing(missing, steps)
  local forwards = lists.filter(steps, function(step) return step.step == "forwarded" end)
  local receivers, by_reason = lists.set(lists.pluck(forwards, "detail")), {}
  for _, entry in ipairs(missing) do
    if receivers[entry.node] then
      term.say("%s %s", entry.node, entry.reason)
    else
      by_reason[entry.reason] = by_reason[entry.reason] or {}
      table.insert(by_reason[entry.reason], entry.node)
    end
  end
  for _, reason in ipairs(lists.keys(by_reason)) do
    local names = by_reason[reason]
    term.say(#names > 1 and "each of %s %s" or "%s %s", names_text(names), reason)
  end
end

local function print_life(steps)
  local width = 0
  for _, step in ipairs(steps) do
    width = math.max(width, #step.node)
  end
  term.print(("%s, from %s"):format(steps[1].id, time.format(steps[1].at)))
  for _, step in ipairs(steps) do
    local words = words_of(step)
    term.print(("%12s  %s  %s"):format("+" .. duration(step.at - steps[1].at), step.node .. (" "):rep(width - #step.node), words))
  end
end

function verb.run(values, arguments)
  local answer = asking.must_ask(values, { op = "why", event = arguments[1], own = true })
  while values.limit and #answer.steps > values.limit do
    table.remove(answer.steps, arguments[1] and #answer.steps or 1) -- Of a list of events, the latest stay.
  end
  if values.json then
    term.print(assert(json.encode(answer)))
  elseif arguments[1] and answer.steps[1] then
    print_life(folded(answer.steps))
  else
    for _, step in ipairs(answer.steps) do
      term.print(("%s  %s  %s %s"):format(step.id, time.format(step.at), step.step, step.detail))
    end
  end
  print_missing(answer.missing, answer.steps)
  if not answer.steps[1] then
    term.say(arguments[1] and "no node that answered has a record of this event; each keeps its latest 32,768 steps"
      or "this node has not sent or received an event since it began to record them; emit one, and ask again")
  end
  return answer.steps[1] and 0 or 1
end

return verb
