--- holt emitter: publish on a shared emitter, and list its subscribers.
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local emit = require("holt.cli.emit")
local jobs = require("holt.cli.lib.terminal.jobs")
local limit = require("holt.cli.lib.terminal.limit")
local lists = require("holt.util.lists")
local term = require("holt.cli.lib.term")
local verbs = require("holt.cli.lib.objects.verbs")

local PADDED_MAX = 40 -- A longer text does not widen its column.

---Say on the standard error what has gone wrong with a publish.
---@param answer { handled: string[], silent: table[], failed: table[] }
---@param request { name: string, event: string }
---@return integer exit
local function judge(answer, request)
  for _, failure in ipairs(answer.failed) do
    term.say("a subscriber at %s has failed: %s", jobs.text(failure.node), failure.error)
  end
  local is_call_denied = false
  for _, failure in ipairs(answer.silent) do
    local outcome = failure.may_have_run and "may have got the event" or "has not got the event"
    term.say("%s %s: %s [%s]", jobs.text(failure.node), outcome, failure.error, failure.code)
    if failure.code == "denied" and failure.error:find("may not serve", 1, true) then
      term.say("the certificate of %s (for a client, also its member's) needs: --allow 'serve _holt.emitter.*'", jobs.text(failure.node))
    elseif failure.code == "denied" then
      is_call_denied = true
    end
  end
  if is_call_denied then
    term.say("the certificate of a node that publishes needs: --allow 'call _holt.emitter.*'")
  end
  if lists.find_by(answer.silent, "may_have_run", true) then
    return asking.EXIT.unknown
  elseif answer.silent[1] or answer.failed[1] then
    return 1
  elseif not answer.handled[1] then
    term.say("no node subscribes to '%s'; holt emitter subscribers %s lists the events that have subscribers", request.event, request.name)
    return asking.EXIT.no_responder
  end
  return 0
end

---@param subscribers { event: string|table, node: string, meta?: any }[]
local function print_table(subscribers)
  local rows = { { event = "event", node = "node", meta = "meta" } }
  for _, one in ipairs(subscribers) do
    local meta = one.meta == nil and "-" or assert(core.json_encode_sorted(one.meta))
    table.insert(rows, { event = jobs.text(one.event), node = jobs.text(one.node), meta = meta })
  end
  local event_width, node_width = 0, 0
  for _, row in ipairs(rows) do
    event_width = math.max(event_width, math.min(#row.event, PADDED_MAX))
    node_width = math.max(node_width, math.min(#row.node, PADDED_MAX))
  end
  local format = ("%%-%ds  %%-%ds  %%s"):format(event_width, node_width)
  for _, row in ipairs(rows) do
    term.print(format:format(row.event, row.node, row.meta))
  end
end

---@type table<string, holt.VerbText>
local texts = {}

texts.publish = {
  summary = "Publish an event, wait for its subscribers, and print the nodes that have handled it. A VALUE that is not valid JSON is sent "
    .. "as a string. Exits with 7 if no node subscribes, with 6 if a node has not responded and may have got the event, and with 1 "
    .. "if a subscriber has failed or has not got the event.",
  examples = {
    { "holt emitter publish alerts fire kitchen --node n1", "publish the event fire with one string" },
    { "holt emitter publish changes price '{\"item\": \"tea\"}' --timeout 30", "wait up to 30 seconds for slow subscribers" },
  },
  flags = {
    { "text", help = "treat values as strings, even if they are valid JSON" },
    { "json", help = "print one JSON object with the lists handled, silent and failed" },
  },
  prepare = function(request, values, arguments)
    request.values = emit.values_of("emitter publish", values, table.move(arguments, 2, #arguments, 1, {}))
    request.value = nil
    request.timeout = asking.TIMEOUT -- Otherwise the node uses the emitter's `request_timeout`, which may outlast this command.
  end,
  show = function(answer, values, request)
    if values.json then
      verbs.print_json(answer)
    else
      for _, node in ipairs(answer.handled) do
        term.print(jobs.text(node))
      end
    end
    return judge(answer, request)
  end,
}

texts.subscribers = {
  summary = "List which nodes subscribe to which events of an emitter, with their metadata.",
  examples = {
    { "holt emitter subscribers alerts --node n1", "list all subscriptions" },
    { "holt emitter subscribers alerts fire --json --node n1", "list the subscribers of one event" },
  },
  flags = { { "json", help = "print one JSON object per subscription" }, limit.flag("subscriptions") },
  show = function(answer, values, request)
    local subscribers = limit.cut(answer.subscribers, values)
    if values.json then
      for _, one in ipairs(subscribers) do
        verbs.print_json(one)
      end
    elseif subscribers[1] then
      print_table(subscribers)
    else
      local what = request.event and ("the event '%s' of "):format(request.event) or ""
      term.say("no node subscribes to %semitter '%s'", what, request.name)
    end
  end,
}

local verb = {
  name = "emitter",
  usage = "holt emitter COMMAND EMITTER [options]",
  summary = "Publish on a shared emitter, and list its subscribers.",
  examples = {
    { "holt emitter publish alerts fire kitchen --node n1", "publish an event, and print the nodes that have handled it" },
    { "holt emitter subscribers alerts --node n1", "show which nodes subscribe to which events" },
  },
  flags = {},
  arguments = { min = 0, max = 1000, names = "COMMAND" },
  verbs = { "publish", "subscribers" },
}

---@param word string
---@return holt.Verb
function verb.inner(word)
  return verbs.new("emitter " .. word, texts[word])
end

---@param _ table
---@param arguments string[]
---@return integer exit
function verb.run(_, arguments)
  return verbs.refuse("emitter", arguments[1], verb.verbs)
end

return verb
