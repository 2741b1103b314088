--- holt fleet: the clients of a cluster, the worst first.
local duplicates = require("holt.fleet.duplicates")
local jobs = require("holt.cli.lib.terminal.jobs")
local term = require("holt.cli.lib.term")
local verbs = require("holt.cli.lib.objects.verbs")

local STATES = { "duplicate", "failing", "away", "behind", "ok" }
local ROWS, VERSIONS_MAX = 50, 10 -- Lines for people.
local HEAD = { "CLIENT", "STATE", "LAST CONTACT", "MEMBER", "SCRIPT", "DIGEST", "RELEASE", "COPIES", "UNSENT" }

---@param value? string
---@return string
local function text(value)
  return value and (jobs.text(value):gsub("\t", "\\t")) or "-"
end

---@param client holt.FleetClient
---@return string
local function contact_text(client)
  if client.online then
    return "now"
  end
  return ("%s%s ago"):format(client.is_estimated and ">= " or "", jobs.span(client.silence))
end

---@param client holt.FleetClient
---@return string
local function copies_text(client)
  if client.copies == "behind" then
    return jobs.span(client.copy_age) .. " old"
  end
  return client.copies or "-"
end

---@param rows string[][]
local function print_columns(rows)
  local widths = {}
  for _, row in ipairs(rows) do
    for i, cell in ipairs(row) do
      widths[i] = math.max(widths[i] or 0, utf8.len(cell))
    end
  end
  for _, row in ipairs(rows) do
    local cells = {}
    for i, cell in ipairs(row) do
      cells[i] = i < #row and cell .. (" "):rep(widths[i] - utf8.len(cell)) or cell
    end
    term.print(table.concat(cells, "  "))
  end
end

---@param fleet holt.Fleet
local function print_summary(fleet)
  local counts, rows = {}, {}
  for _, state in ipairs(STATES) do
    if fleet.counts[state] > 0 then
      table.insert(counts, ("%d %s"):format(fleet.counts[state], state))
    end
  end
  term.print(("%d client%s: %s"):format(fleet.count, fleet.count == 1 and "" or "s", table.concat(counts, ", ")))
  for i = 1, math.min(#fleet.versions, VERSIONS_MAX) do
    local version = fleet.versions[i]
    local release = version.release and "holt " .. text(version.release) or "no report, as from holt 0.4"
    rows[i] = { "", tostring(version.count), text(version.script), text(version.digest), release }
  end
  print_columns(rows)
  if #fleet.versions > VERSIONS_MAX then
    term.print("  and further versions")
  end
end

---@param clients holt.FleetClient[]
local function print_clients(clients)
  local rows = { HEAD }
  for _, client in ipairs(clients) do
    table.insert(rows, { text(client.name), client.state, contact_text(client), text(client.member), text(client.script),
      text(client.digest), text(client.release), copies_text(client), tostring(client.unsent or "-") })
  end
  term.print("")
  print_columns(rows)
  for _, client in ipairs(clients) do
    if client.duplicates then
      term.print(text(duplicates.sentence({ name = client.name, places = client.duplicates })))
    end
    if client.problem then
      term.print(("%s: %s"):format(text(client.name), text(client.problem)))
    end
  end
end

local verb = verbs.new("fleet", {
  summary = "List the clients of a cluster, also absent ones. Each has its last contact, script, release, the age of its offline "
    .. "copies and its unsent journal entries. The worst come first.",
  examples = {
    { "holt fleet --node office1", "how many are in each state, what they run, and the worst 50" },
    { "holt fleet --state away --prefix shop --node office1", "the shops that are away" },
    { "holt fleet --json --node office1 | jq -r 'select(.silence > 86400) | .name'", "those that have been away for a day" },
    { "holt fleet forget shop7 --node office1", "a retired device" },
  },
  flags = {
    { "prefix", value = "TEXT", help = "only clients whose names begin with it" },
    { "state", value = "STATE", values = STATES, help = "only clients that are duplicate, failing, away, behind or ok" },
    { "digest", value = "DIGEST", help = "only clients whose digest begins with it; or unknown" },
    { "release", value = "RELEASE", help = "only clients of this release of holt; or unknown" },
    { "limit", value = "N", kind = "integer", min = 0, help = ("the most clients to print (%d; with --json all)"):format(ROWS) },
    { "json", help = "one JSON object a client" },
  },
  prepare = function(request, values)
    if not values.json then
      request.limit = request.limit or ROWS
    end
  end,
  show = function(fleet, values)
    if values.json then
      for _, client in ipairs(fleet.clients) do
        verbs.print_json(client)
      end
    elseif fleet.count == 0 then
      term.say("no client is listed; a client appears five seconds after it has connected, and one without a data directory "
        .. "after a minute")
    else
      print_summary(fleet)
      if fleet.clients[1] then
        print_clients(fleet.clients)
      end
    end
    if #fleet.clients < fleet.count and not values.limit then
      term.say("these are the worst %d of %d; --limit, --state and --prefix show others", #fleet.clients, fleet.count)
    end
    for _, warning in ipairs(fleet.warnings) do
      term.say("warning: %s", text(warning))
    end
  end,
})

verb.verbs = { "forget" }

---@return holt.Verb
function verb.inner()
  return verbs.new("fleet forget", {
    summary = "Remove an absent client from the list. It is listed again if it returns. Exit code 1 when it is online, or not listed.",
    examples = { { "holt fleet forget shop7 --node office1", "a retired device; holt keys revoke keeps it out" } },
    show = function(answer, _, request)
      if not answer.found then
        term.say("no client '%s' is listed", text(request.client))
        return 1
      end
    end,
  })
end

return verb
