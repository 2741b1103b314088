--- The pages "Metrics" and "Alerts" of the reference, made of holt.monitor.catalog and the file of rules, and what these lack.
local catalog = require("holt.monitor.catalog")
local lists = require("holt.util.lists")
local markdown = require("scripts.manual.markdown")

local M = {}

M.METRICS_LEAD = [[
[Operations](../run/operations.md#monitoring) shows how to serve and scrape `/metrics`, and [Alerts](alerts.md) has the rules for
Prometheus.

A name that ends in `_total` is a counter, one that ends in `_duration_seconds` is a histogram, and any other is a gauge. Labels stand in
braces. A metric whose meaning begins with "Whether" is 1 or 0.]]

M.ALERTS_LEAD = [[
A node shows these alerts on its [dashboard](../run/dashboard.md), each with advice. The names in parentheses are the matching
[Prometheus rules](#prometheus-rules). Some rules wait before they fire.]]

local RULES_LEAD = [[
The rules and their expressions are in the file `share/holt/alerts.yml`, which the Debian package installs below `/usr`. In the sources it
is `%s`. Name that file under `rule_files` in `prometheus.yml`. The label `severity` is `critical` if work has
stopped or data is at risk, and otherwise `warning`.

These rules have no alert on the dashboard:
]]

-- The sections of the page "Metrics" in their order, each with the text below its list.
local TOPICS = {
  { "Nodes", [[
`holt_event_duration_seconds` is the sum of the event's waits inside nodes, in whole milliseconds, and the handler's time.
[Limits](limits.md) names the values of the label `limit`.]] },
  { "Links", [[
A receiver is *slow* if its [window](limits.md#events) is full, and it is two seconds behind or stalled. The metric, `slow` in the status,
and the sender's log then name it. A backlog that fits into the window is not reported, however old it is.]] },
  { "Handlers", [[
Up to 200 [handlers](../run/debugging.md) have series of their own; the rest are added up by kind under the name `(others)`.
Allocated memory includes what was freed again.
The backlog is absent where [the node cannot know it](../run/debugging.md#kinds-of-handlers).
Routes, tasks, connections, leaders and hooks may run indefinitely, so they never raise the alert `hung_handler`.]] },
  { "Cluster", [[
A scrape is not atomic, so the figures of two queues may be from different moments.
The dashboard of a follower shows the lag of members only if the leader runs with `--http` or `--trace`.]] },
  { "Clients", [[
A member exports `holt_cluster_clients`, `holt_cluster_client_sessions` and
[`holt_cluster_duplicate_clients`](../run/fleet.md#two-devices-of-one-name). Each `holt_fleet_…` metric
[names up to 50 clients](../run/fleet.md#alerts), and has no series for a healthy client.

A client exports `holt_cluster_quorum`, and the `holt_copy_…` metrics for each [offline copy](../use/offline-maps.md#age). Its `/health`
stays 200 while no member serves it, since a restart would not help.

A member's dashboard draws one circle for all its clients. A client's dashboard shows its member and the other members, but no objects.]] },
  { "Queues", [[
Notes on these figures:

- The wait of a job leaves out delays, backoffs and the wait for a key. No wait is counted for a job that returns through `promote`, or for
  a workflow run that a signal wakes. The run time leaves out canceled attempts.
- A batch counts as one busy worker for each job. Idle workers are the tasks that wait in `work` or `reserve`.
- `unattended_seconds` ignores jobs that a pause, a rate or a tenant's limit holds back. It also ignores a queue that contains dead
  letters, was last read by `pop`, or has seen nothing but `push`.
- Counters and histograms begin at 0 when a member starts or gets a snapshot from the leader. A `clear` resets only `failures_total`.

These series exist for every queue that has jobs or dead letters, and for the 1,000 most recently used others. At most 200 queues have
histogram buckets. `/status` has [the figures](queues.md#jobcounts) under `queues`, and `holt queue counts` prints them.]] },
  { "Workflows", [[
Numbered steps such as `mail-1` and `mail-2` share the label `mail-*`. After 50 different names, further names are counted as `(other)`.
On a port with API tokens, only a token that may read the runs sees the label `step`.]] },
  { "Outboxes", "[The outbox](../use/outbox.md#monitoring) tells which nodes have these series." },
  { "Journals", "`/status`, `holt status` and the dashboard show the same figures. A failed commit makes a journal unwritable." },
  { "Connectors", "Clients of one kind and [name](../use/libraries.md#clients-of-databases-and-brokers) share their series." },
  { "HTTP servers", "Only a server with TLS has the metrics of certificates and key files." },
  { "Spans", "Only a process that exports traces has these series. See [dropped spans](../run/tracing.md#dropped-spans)." },
}

local STEPS_OF_EVENTS = [[
[`holt why`](../run/operations.md#debug-the-delivery-of-an-event) collects an event's steps from all nodes except clients. Of the clients,
it asks the one that emitted the event, and up to 32 of each member that got the event. A client's member must record steps, too. The
command names the nodes that keep no steps or do not answer.]]

local function words(text)
  local list = {}
  for word in (text or ""):gmatch("%S+") do
    list[#list + 1] = word
  end
  return list
end

---All metrics by their whole names.
---@return table<string, { topic: string, labels: string[], help: string }>
function M.metrics()
  local metrics = {}
  for _, group in pairs(catalog.METRICS) do
    for _, definition in ipairs(group) do
      metrics["holt_" .. definition[1]] = { topic = group.topic, labels = words(definition.labels or group.labels), help = definition[3] }
    end
  end
  return metrics
end

---@return string[] lines
function M.metric_lines()
  local lines, metrics = {}, M.metrics()
  for _, topic in ipairs(TOPICS) do
    table.insert(lines, "## " .. topic[1] .. "\n")
    for _, name in ipairs(lists.keys(metrics)) do
      local one = metrics[name]
      if one.topic == topic[1] then
        local labels = one.labels[1] and "{" .. table.concat(one.labels, ",") .. "}" or ""
        table.insert(lines, ("- `%s%s`: %s"):format(name, labels, one.help))
      end
    end
    table.insert(lines, "\n" .. topic[2] .. "\n")
  end
  return lists.joined(lines, { "## Steps of events", "", STEPS_OF_EVENTS })
end

M.RULES_FILE = "scripts/packaging/alerts.yml"

---The rules of the file. Each field stands on one line there.
---@return { name: string, expr: string, severity?: string, summary?: string }[]
function M.rules()
  local rules = {}
  for line in io.lines(M.RULES_FILE) do
    local key, value = line:match("^[ -]+(%l+): (.*)")
    if key == "alert" then
      table.insert(rules, { name = value })
    elseif key == "expr" then
      rules[#rules].expr = value
    elseif key == "labels" then
      rules[#rules].severity = value:match("severity: (%l+)")
    elseif key == "annotations" then
      rules[#rules].summary = value:match("summary: '(.+)'")
    end
  end
  return rules
end

---@return string[] lines
function M.alert_lines()
  local named, by_code, has_alert = {}, {}, {}
  for _, kind in ipairs(lists.keys(catalog.ALERTS)) do
    local alert = catalog.ALERTS[kind]
    local text = ("%s (%s)"):format(alert.when, markdown.codes(words(alert.rules)))
    if alert.has_error_code then
      table.insert(by_code, "- " .. text)
    else
      table.insert(named, ("- `%s`: %s"):format(kind, text))
    end
    for _, name in ipairs(words(alert.rules)) do
      has_alert[name] = true
    end
  end
  local others = {}
  for _, rule in ipairs(M.rules()) do
    if not has_alert[rule.name] then
      local summary = assert(rule.summary):gsub("{{ %$labels%.(%l+) }}", string.upper)
      table.insert(others, ("- `%s`: %s."):format(rule.name, summary))
    end
  end
  return lists.joined(named, { "", "These alerts use the [error's code](errors.md) as their name:", "" }, by_code,
    { "", "## Prometheus rules", "", RULES_LEAD:format(M.RULES_FILE) }, others)
end

-- The kinds of alerts that some source file raises. A node refuses one that the catalog lacks, but only once its condition holds.
local function raised_kinds()
  local kinds = {}
  local found <close> = assert(io.popen([[grep -rhoE '\badd(_as)?\(("error"|"warning"|level), "[a-z_]+"' lua/holt]]))
  for line in found:lines() do
    kinds[line:match('"([%l_]+)"$')] = true
  end
  return lists.keys(kinds)
end

---Alerts without a rule, rules that can never fire, and metrics without a place in the reference.
---@param rules? { name: string, expr: string, severity?: string, summary?: string }[] Default: those of the file.
---@return string[]
function M.problems(rules)
  rules = rules or M.rules()
  local problems, metrics = {}, M.metrics()
  local function expect(is_true, format, ...)
    if not is_true then
      table.insert(problems, "lua/holt/monitor/catalog.lua: " .. format:format(...))
    end
  end
  for _, kind in ipairs(raised_kinds()) do
    expect(catalog.ALERTS[kind], "the alert %s has no entry", kind)
  end
  for kind, alert in pairs(catalog.ALERTS) do
    expect(words(alert.rules)[1], "the alert %s has no rule", kind)
    for _, name in ipairs(words(alert.rules)) do
      expect(lists.find_by(rules, "name", name), "the alert %s names the rule %s, which does not exist", kind, name)
    end
  end
  for _, rule in ipairs(rules) do
    expect(rule.severity == "critical" or rule.severity == "warning", "the rule %s has no severity", rule.name)
    expect(rule.summary, "the rule %s has no summary", rule.name)
    for name in rule.expr:gmatch("holt_[%l_]+") do
      expect(metrics[name:gsub("_bucket$", "")], "the rule %s reads the metric %s, which does not exist", rule.name, name)
    end
  end
  for name, one in pairs(metrics) do
    expect(lists.find_by(TOPICS, 1, one.topic), "the topic of %s is not among the TOPICS of scripts/manual/monitoring.lua", name)
  end
  return problems
end

return M
