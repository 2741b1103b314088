--- holt watch PATTERN|OBJECT: events that a running node hears, or changes of a shared object.
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local json = require("holt.json")
local sessions = require("holt.cli.lib.ask.session")
local show = require("holt.util.show")
local term = require("holt.cli.lib.term")

local node_flag, control_flag = table.unpack(asking.flags())

local verb = {
  name = "watch",
  usage = "holt watch PATTERN|OBJECT [options]",
  summary = "Stream a node's events, or the changes to a shared object. If the argument names a shared object, the command prints its "
    .. "changes. Otherwise, it prints the matching events that the node sends or receives. It runs until Ctrl-C. Events that arrive too "
    .. "fast to print are only counted, so watching never blocks the node.",
  examples = {
    { "holt watch 'order.*' --node n1", "watch events such as order.new; the wildcard * matches one word" },
    { "holt watch '>' --json", "watch all events, as one JSON object per line" },
    { "holt watch stock --limit 1", "wait for the next change to the map stock" },
  },
  flags = {
    node_flag,
    control_flag,
    asking.CLUSTER,
    { "limit", "c", key = "count", value = "COUNT", help = "exit after COUNT events or changes", kind = "integer", min = 1 },
    { "events", help = "watch events even if a shared object has this name" },
    { "json", help = "print one JSON object per line" },
    table.unpack(asking.REMOTE),
  },
  arguments = { min = 1, max = 1, names = "PATTERN|OBJECT" },
}

local function json_line(item)
  local object = {}
  if item.type == "event" then
    object = { subject = item.subject, origin = item.origin, args = item.values }
  else
    object.change = item.change
    for i, name in ipairs(item.fields) do
      object[name] = item.values[i]
    end
  end
  return assert(json.encode(object))
end

local function event_line(item)
  local words = { term.paint(1, "cyan", item.subject), "from", item.origin }
  if #item.lines > 0 then
    words[#words] = item.origin .. ":"
    words[#words + 1] = table.concat(item.lines, ", ")
  end
  return table.concat(words, " ")
end

-- "update "apple" = 9 (was 10)"
local function change_line(item)
  local of, words = {}, { term.paint(1, "cyan", item.change) }
  for i, name in ipairs(item.fields) do
    of[name] = item.lines[i]
  end
  words[#words + 1] = of.key
  words[#words + 1] = of.value and (of.key and "= " or "") .. of.value
  words[#words + 1] = of.old and ("(was %s)"):format(of.old)
  return table.concat(words, " ")
end

-- Print one item; true when it was an event or a change.
local function take(item, values)
  if item.type == "missed" then
    term.say("%d more arrived too fast to be printed", item.count)
    return false
  elseif item.type ~= "event" and item.type ~= "change" then
    return false
  elseif values.json then
    term.print(json_line(item))
  else
    term.print(show.harmless(item.type == "event" and event_line(item) or change_line(item)))
  end
  return true
end

function verb.run(values, arguments)
  local client = asking.connect(values, true)
  local session <close> = sessions.new(client)
  local request = { name = arguments[1], only = values.events and "events" or nil, form = { is_json = values.json } }
  request.flush = client.path == "" and 1 or nil -- with --connect, no node knows this one yet
  local about, err = session:ask("watch", request)
  if about and about.what == "events" and client.deafness then
    err = client.deafness(about.name)
    if err and not values.events and not about.name:find("[*>]") then -- it may be an object that the certificate may not read
      local _, refusal = session:ask("watch", { name = about.name, only = "object", form = request.form })
      err = refusal and refusal.code == "denied" and refusal or err
    end
  end
  if not about or err then
    return term.stop(asking.EXIT[err.code] or 1, "watch: %s", tostring(err))
  end
  local function leave()
    session:close()
    core.exit(0)
  end
  core.on_signal("SIGINT", leave)
  core.on_signal("SIGTERM", leave)
  term.note("watching %s%s", about.what, about.what == "events" and (" of '%s'"):format(about.name) or (" '%s'"):format(about.name))
  local left = values.count or math.huge
  local exit, problem = session:follow(function(item)
    left = left - (take(item, values) and 1 or 0)
    return left <= 0 and 0 or nil
  end)
  return exit or term.stop(1, "%s", problem.message)
end

return verb
