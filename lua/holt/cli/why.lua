--- holt why [ID]: the life of one event across nodes.
local asking = require("holt.cli.lib.ask")
local json = require("holt.json")
local term = require("holt.cli.lib.term")
local time = require("holt.time")

local WORDS = {
  emitted = "emitted %s",
  received = "received %s",
  duplicate = "came again from %s, ignored",
  forwarded = "forwarded to %s",
  kept = "kept for %s, which is away",
  dropped = "dropped for %s",
  withheld = "not sent to %s: its certificate does not let it hear this",
  unwanted = "not sent to %s: no node there or behind it listens to this",
  unheard = "no handler matches",
  waiting = "handler at %s has not ended",
  handled = "handled by %s in %s",
  raised = "handler at %s raised an error after %s",
}

local verb = {
  name = "why",
  usage = "holt why [ID] [options]",
  summary = "Show the steps of one event on all nodes that run with --trace or --http. ID is holt.event().id in a handler. Without ID, "
    .. "list a node's latest events.",
  examples = {
    { "holt why --node n1", "the latest events there, with their ids" },
    { "holt why 5f1c09a2b7e4d3c1-42 --node n1", "one event; n1 asks all other nodes" },
  },
  flags = asking.flags({ "json", help = "print the steps as JSON" }),
  arguments = { min = 0, max = 1, names = "[ID]" },
}

local function duration(seconds)
  return seconds < 1 and ("%.3f ms"):format(seconds * 1000) or ("%.2f s"):format(seconds)
end

local function print_life(steps)
  local width = 0
  for _, step in ipairs(steps) do
    width = math.max(width, #step.node)
  end
  term.print(("%s, from %s"):format(steps[1].id, time.format(steps[1].at)))
  for _, step in ipairs(steps) do
    local words = (WORDS[step.step] or "%s"):format(step.detail, duration(step.took or 0))
    term.print(("%12s  %s  %s"):format("+" .. duration(step.at - steps[1].at), step.node .. (" "):rep(width - #step.node), words))
  end
end

function verb.run(values, arguments)
  local answer, exit = asking.ask(values, { op = "why", event = arguments[1], own = true })
  if not answer then
    return exit
  end
  if values.json then
    term.print(assert(json.encode(answer)))
  elseif arguments[1] and answer.steps[1] then
    print_life(answer.steps)
  else
    for _, step in ipairs(answer.steps) do
      term.print(("%s  %s  %s %s"):format(step.id, time.format(step.at), step.step, step.detail))
    end
  end
  for _, missing in ipairs(answer.missing) do
    term.say("%s %s", missing.node, missing.reason)
  end
  if not answer.steps[1] then
    term.say(arguments[1] and "no node that answered has a step of this event; each keeps its latest 32,768" or "no event is known")
  end
  return answer.steps[1] and 0 or 1
end

return verb
