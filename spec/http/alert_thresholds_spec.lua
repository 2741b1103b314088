-- Each rule for Prometheus fires for a sick cluster, and not for a healthy one that the same Prometheus scrapes.
-- Tags: tool http
local holt = require("holt")
local json = require("holt.json")
local lists = require("holt.util.lists")
local test = require("holt.test")

local RISING = "0+1x20"
local ENDS_SOON = 13 * 86400 -- The clock of promtool begins in 1970.
local ENDS_LATER = 15 * 86400

-- The inputs of each rule: a series, its value in the sick cluster, and its value in the healthy one. A number lasts for 20 minutes.
-- A rule with `is_combined` fires once for a cluster, and any other once for each node.
local CASES = {
  HoltNodeDown = { { "up", 0, 1 } },
  HoltNoQuorum = { { "holt_cluster_quorum", 0, 1 } },
  HoltClientUnserved = { { "holt_client_served", 0, 1 } },
  HoltMemberStalled = { { "holt_member_health", 2, 1 } },
  HoltMemberSlow = { { "holt_member_health", 1, "0x14 1x5" } },
  HoltDiskFull = { { "holt_cluster_disk_full", 1, 0 } },
  HoltDataDeleted = { { "holt_data_deleted", 1, 0 } },
  HoltStateNearQuota = { { "holt_cluster_state_bytes", 80, 79 }, { "holt_cluster_max_state_bytes", 100, 100 } },
  HoltWritesRefused = { { "holt_cluster_refused_writes_total", RISING, 7 } },
  HoltMemberTooSmall = {
    { "holt_cluster_state_bytes", 101, 101 },
    { "holt_cluster_own_max_state_bytes", 100, 100 },
    { "holt_cluster_max_state_bytes", 200, 100 },
  },
  HoltJournalStopped = { { "holt_journal_writable", 0, 1 } },
  HoltJournalStalled = { { "holt_journal_stalls", 1, 0 } },
  HoltJournalDamaged = { { "holt_journal_damaged_total", RISING, 7 } },
  HoltCopyStopped = { { "holt_copy_stopped", 1, 0 } },
  HoltCopyIsStale = { { "holt_copy_age_seconds", 300, 300 }, { "holt_copy_current", 0, 1 } },
  HoltMemberAway = { { "holt_member_linked", 0, "1x17 0x2" } },
  HoltMemberLags = { { "holt_member_lag_entries", 10001, 10000 } },
  HoltManyElections = { { "holt_cluster_term", RISING, "_x9 4 6x5 7 9x3" } },
  HoltWrongClock = { { "holt_cluster_clock_offset_seconds", -4, 2 } },
  HoltDuplicateClients = { { "holt_cluster_duplicate_clients", 1, 0 } },
  HoltDuplicateNodes = { { "holt_name_in_use", 1, 0 } },
  HoltClientFails = { { 'holt_fleet_failing_clients{client="till",problem="full"}', 1, 0 }, is_combined = true },
  HoltClientCertificateEnds = {
    { 'holt_fleet_certificate_expiry_timestamp_seconds{client="till"}', ENDS_SOON, ENDS_LATER },
    is_combined = true,
  },
  HoltEventsLost = { { "holt_events_lost_total", RISING, 7 } },
  HoltEventsDropped = { { "holt_events_dropped_total", RISING, 7 } },
  HoltLinkDown = { { 'holt_link_up{peer="hub"}', 0, 0 }, { "holt_client_served", "_", 1 } },
  HoltSlowReceiver = { { "holt_slow_receiver_lag_seconds", 3, 0 } },
  HoltSpansDropped = { { "holt_spans_dropped_total", RISING, 7 } },
  HoltHandlersRaise = { { "holt_handler_errors_total", RISING, 7 } },
  HoltHandlerKeepsFailing = { { "holt_handler_failures_total", RISING, "0x17 1x2" } },
  HoltHandlerEnded = { { "holt_handler_ended", 1, 0 } },
  HoltHandlerHangs = {
    { 'holt_handler_oldest_call_age_seconds{kind="event"}', 61, 59 },
    { 'holt_handler_oldest_call_age_seconds{kind="job"}', 0, 61 },
  },
  HoltWorkHangs = { { 'holt_handler_oldest_call_age_seconds{kind="job"}', 901, 899 } },
  HoltScheduleOverruns = { { 'holt_handler_backlog{kind="schedule"}', 1, 0 }, { 'holt_handler_backlog{kind="event"}', 0, 1 } },
  HoltHandlerBacklogGrows = { { "holt_handler_backlog", "100+1x20", "500-1x20" } },
  HoltLimitReached = { { "holt_limit_reached_total", RISING, 7 } },
  HoltJobsFail = { { "holt_queue_failing_jobs", 1, "0x17 1x2" } },
  HoltJobsAreLate = {
    { 'holt_queue_oldest_job_age_seconds{queue="mail"}', 901, 899 },
    { 'holt_queue_oldest_job_age_seconds{queue="mail.dead"}', 0, 901 },
  },
  HoltNoWorker = { { 'holt_queue_unattended_seconds{queue="mail"}', 61, 59 }, is_combined = true },
  HoltDeadLetters = { { 'holt_queue_jobs{state="dead"}', 1, 0 }, { 'holt_queue_jobs{state="ready"}', 0, 1 } },
  HoltRunsAreLate = { { 'holt_workflow_oldest_ready_run_age_seconds{workflow="trip"}', 901, 899 }, is_combined = true },
  HoltRunsStuck = {
    { 'holt_workflow_runs{workflow="trip",state="stuck"}', 1, 0 },
    { 'holt_workflow_runs{workflow="trip",state="waiting"}', 0, 1 },
    is_combined = true,
  },
  HoltTimeoutsHeld = { { 'holt_workflow_timeouts_held{workflow="delivery",journal="scans"}', 1, 0 }, is_combined = true },
  HoltOutboxStopped = { { 'holt_outbox_stopped{outbox="main"}', 1, 0 }, is_combined = true },
  HoltOutboxLags = { { 'holt_outbox_lag_seconds{outbox="main"}', 60, 59 }, is_combined = true },
  HoltOutboxRowsFailed = { { 'holt_outbox_failed_rows{outbox="main"}', 1, 0 }, is_combined = true },
  HoltOutboxRowWaits = { { 'holt_outbox_oldest_waiting_row_age_seconds{outbox="main"}', 900, 899 }, is_combined = true },
  HoltSlowDisk = {
    { 'holt_sync_duration_seconds_bucket{le="0.1"}', 0, RISING },
    { 'holt_sync_duration_seconds_bucket{le="1"}', RISING, RISING },
    { 'holt_sync_duration_seconds_bucket{le="+Inf"}', RISING, RISING },
  },
  HoltCertificateInvalid = { { "holt_certificate_valid", 0, 1 } },
  HoltKeyFilesBroken = { { "holt_key_files_valid", 0, 1 } },
  HoltSiteKeyFilesBroken = { { "holt_http_key_files_valid", 0, 1 } },
  HoltCertificateEnds = { { "holt_certificate_expiry_timestamp_seconds", ENDS_SOON, ENDS_LATER } },
  HoltSiteCertificateEnds = { { "holt_http_certificate_expiry_timestamp_seconds", ENDS_SOON, ENDS_LATER } },
}

-- The label `subject` stands for any further label of a scrape. It also keeps the inputs of the rules apart.
local function scrape_labels(rule, cluster)
  return ('job="holt",cluster="%s",subject="%s"'):format(cluster, rule)
end

local function add_series(all, series, labels, values)
  local metric, own_labels = series:match("^([%w_]+){?(.-)}?$")
  if type(values) == "number" then
    values = values .. "x20"
  end
  for _, node in ipairs({ "n1", "n2" }) do
    table.insert(all, { series = ('%s{%s,instance="%s",pod="%s",%s}'):format(metric, labels, node, node, own_labels), values = values })
  end
end

describe("each rule for Prometheus", function()
  local rules = holt.file.read("scripts/packaging/alerts.yml")

  local function run_promtool(series, checks)
    local file = {
      rule_files = { test.write("rules.yml", rules) },
      tests = { { interval = "1m", input_series = series, promql_expr_test = checks } },
    }
    local result = holt.process.run({ "build/tools/promtool", "test", "rules", test.write("test.json", json.encode(file)) })
    assert.matches("SUCCESS", result.stdout .. result.stderr)
  end

  it("has a case here", function()
    local names = {}
    for name in rules:gmatch("alert: (%w+)") do
      names[name] = true
    end
    assert.same(lists.keys(names), lists.keys(CASES))
  end)

  it("fires with the labels of the sick cluster's scrape, and is quiet for the healthy cluster", function()
    local series = {}
    local checks = {}
    for rule, case in pairs(CASES) do
      for _, input in ipairs(case) do
        add_series(series, input[1], scrape_labels(rule, "sick"), input[2])
        add_series(series, input[1], scrape_labels(rule, "healthy"), input[3])
      end
      table.insert(checks, {
        expr = ('count by (job, cluster, subject) (ALERTS{alertstate="firing",alertname="%s",subject="%s"})'):format(rule, rule),
        eval_time = "20m",
        exp_samples = { { labels = ("{%s}"):format(scrape_labels(rule, "sick")), value = case.is_combined and 1 or 2 } },
      })
    end
    run_promtool(series, checks)
  end)

  it("for losses and errors fires for what a node counted before its first scrape, for five minutes", function()
    local series = {}
    local firing = {}
    for rule, counter in pairs({
      HoltEventsLost = "holt_events_lost_total",
      HoltEventsDropped = "holt_events_dropped_total",
      HoltHandlersRaise = "holt_handler_errors_total",
      HoltLimitReached = 'holt_limit_reached_total{limit="max_peers"}',
      HoltWritesRefused = "holt_cluster_refused_writes_total",
      HoltSpansDropped = 'holt_spans_dropped_total{reason="expired"}',
      HoltJournalDamaged = 'holt_journal_damaged_total{journal="sales"}',
    }) do
      for cluster, values in pairs({ sick = { 7, "10+60x20" }, healthy = { 0, "10+60x20" }, old = { 7, "900+60x20" } }) do
        add_series(series, counter, scrape_labels(rule, cluster), values[1])
        add_series(series, "holt_uptime_seconds", scrape_labels(rule, cluster), values[2])
      end
      table.insert(firing, { labels = ('{alertname="%s",cluster="sick"}'):format(rule), value = 2 })
    end
    local expr = "count by (alertname, cluster) (ALERTS)"
    run_promtool(series, { { expr = expr, eval_time = "4m", exp_samples = firing }, { expr = expr, eval_time = "5m" } })
  end)
end)
