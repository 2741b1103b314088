--- holt owners: the nodes that own the keys of a map, or the node and state of one key.
local objects = require("holt.cli.lib.objects")
local show = require("holt.util.show")
local term = require("holt.cli.lib.term")
local verbs = require("holt.cli.lib.objects.verbs")

local FAILURES_MAX = 20 -- Lines for people.
local STATE_NOTES = { unclaimed = "no node has claimed its partition", waiting = "its node has not taken it up yet" }

---@param value any The node sends bytes that are not UTF-8 as a table with `text`.
---@return string
local function text(value)
  if value == nil then
    return "-"
  end
  return show.line(tostring(type(value) == "table" and value.text or value))
end

---@param share holt.OwnerShare
---@return string
local function note_of(share)
  local notes = {}
  if share.is_leaving then
    table.insert(notes, "leaving")
  end
  if share.problem then
    table.insert(notes, text(share.problem.message))
  end
  return table.concat(notes, "; ")
end

---@param shares holt.OwnerShare[]
local function print_failures(shares)
  local rows = { { "FAILING KEY", "NODE", "ERROR" } }
  local count = 0
  for _, share in ipairs(shares) do
    count = count + (share.failing or 0)
    for _, failure in ipairs(share.failing_keys or {}) do
      if #rows <= FAILURES_MAX then
        table.insert(rows, { text(failure.key), text(share.node), text(failure.error) })
      end
    end
  end
  if count > 0 then
    term.print("\n" .. table.concat(show.aligned(rows), "\n"))
  end
  if count > #rows - 1 then
    term.say("these are %d of %d failing keys", #rows - 1, count)
  end
end

---@param answer { nodes: holt.OwnerShare[], partitions: integer, unclaimed: integer }
local function print_nodes(answer)
  local rows = { { "NODE", "SHARE", "KEYS", "FAILING", "" } }
  for _, share in ipairs(answer.nodes) do
    local fraction = ("%d/%d"):format(share.partitions, answer.partitions)
    table.insert(rows, { text(share.node), fraction, text(share.keys), text(share.failing), note_of(share) })
  end
  term.print(table.concat(show.aligned(rows), "\n"))
  if answer.unclaimed > 0 then
    term.say("warning: no node has claimed %d of the %d partitions, so their keys have no owner", answer.unclaimed, answer.partitions)
  end
  print_failures(answer.nodes)
end

---@param answer table
local function print_key(answer)
  local rows = { { "node", text(answer.node) }, { "state", answer.state } }
  if answer.error then
    table.insert(rows, { "error", text(answer.error) })
  end
  for _, note in ipairs({ STATE_NOTES[answer.state] or "", note_of(answer) }) do
    if note ~= "" then
      table.insert(rows, { "note", note })
    end
  end
  term.print(table.concat(show.aligned(rows), "\n"))
end

---@param request table
local function report_absence(request)
  local is_text = type(request.key) == "string"
  local key = is_text and ("'%s'"):format(text(request.key)) or text(request.key)
  local is_doubtful = is_text and type(objects.value_of(request.key)) ~= "string"
  term.say("map '%s' has no key %s%s", text(request.name), key, is_doubtful and "; for a key that is no string, give --json-key" or "")
end

return verbs.new("owners", {
  summary = "Show which nodes own the keys of a map. It lists each node with its share of the partitions, its number of keys, and its "
    .. "failing keys. With KEY, it shows that key's node and state. Exits with 1 if the map has no owners, or the key does not exist.",
  examples = {
    { "holt owners rooms --node n1", "list the owning nodes, and the keys that fail" },
    { "holt owners rooms lobby --node n1", "show the node and the state of the key lobby" },
    { "holt owners accounts 7 --json-key --connect 192.0.2.1:7001", "show a numeric key, from another machine" },
  },
  flags = { objects.KEY_JSON, { "json", help = "print the result as JSON" } },
  prepare = function(request, values)
    return objects.read_key(request, "key", values, "owners: ")
  end,
  show = function(answer, values, request)
    if answer.found == false then
      report_absence(request)
      return 1
    elseif values.json then
      verbs.print_json(answer)
    elseif answer.found then
      print_key(answer)
    else
      print_nodes(answer)
    end
  end,
})
