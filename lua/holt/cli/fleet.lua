--- holt fleet: the clients of a cluster, the worst first.
local duplicates = require("holt.fleet.duplicates")
local jobs = require("holt.cli.lib.terminal.jobs")
local show = require("holt.util.show")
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
  for _, line in ipairs(show.aligned(rows)) do
    term.print(line)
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
    local release = version.release and "holt " .. text(version.release) or "no report"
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

---@param expiring { count: integer, clients: holt.FleetClient[] }
local function warn_of_expiring(expiring)
  for _, client in ipairs(expiring.clients) do
    local name = text(client.name)
    local date = os.date("!%Y-%m-%d", math.max(0, client.certificate_expires))
    term.say("warning: the certificate of %s is valid until %s; give it a new one with holt keys renew", name, date)
  end
  if expiring.count > #expiring.clients then
    term.say("warning: the certificates of %d more clients end soon; --json shows them all", expiring.count - #expiring.clients)
  end
end

local verb = verbs.new("fleet", {
  summary = "List a cluster's clients, including those that are offline. For each client, it shows the last contact, the script, the holt "
    .. "release, the age of its offline copies, and its unsent journal entries. The least healthy clients come first.",
  examples = {
    { "holt fleet --node office1", "count the clients by state and version, and list the 50 least healthy" },
    { "holt fleet --state away --prefix shop --node office1", 'list the offline clients whose names start with "shop"' },
    { "holt fleet --json --node office1 | jq -r 'select(.silence > 86400) | .name'",
      "list the clients that have been offline for more than a day" },
    { "holt fleet forget shop7 --node office1", "remove a retired device from the list" },
  },
  flags = {
    { "prefix", value = "TEXT", help = "list only clients whose names start with TEXT" },
    { "state", value = "STATE", values = STATES, help = "list only clients in this state: duplicate, failing, away, behind or ok" },
    { "digest", value = "DIGEST", help = 'list only clients whose script digest starts with DIGEST; also accepts "unknown"' },
    { "release", value = "RELEASE", help = 'list only clients that run this holt release; also accepts "unknown"' },
    { "limit", value = "N", kind = "integer", min = 0,
      help = ("maximum number of clients to print (default: %d; all with --json)"):format(ROWS) },
    { "json", help = "print one JSON object per client" },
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
      term.say("these are the %d least healthy of %d clients; --limit, --state and --prefix show others", #fleet.clients, fleet.count)
    end
    if fleet.expiring and not values.json then
      warn_of_expiring(fleet.expiring)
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
    summary = "Remove an offline client from the fleet list. The client is listed again if it reconnects. Exits with 1 if the client is "
      .. "online or is not listed.",
    examples = { { "holt fleet forget shop7 --node office1",
      "forget a retired device; to keep it from reconnecting, use holt keys revoke" } },
    show = function(answer, _, request)
      if not answer.found then
        term.say("no client '%s' is listed", text(request.client))
        return 1
      end
    end,
  })
end

return verb
