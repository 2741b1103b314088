# holt's alerting rules for Prometheus. Name this file under `rule_files` in prometheus.yml.
# A rule that combines the nodes of a cluster aggregates with `without`, so that it keeps the other labels of the scrape.
# A rule with holt_uptime_seconds also sees what a node has counted before its first scrape, which `increase` misses.
groups:
  - name: holt
    rules:
      - alert: HoltNodeDown
        expr: 'up{job="holt"} == 0'
        for: 1m
        labels: { severity: critical }
        annotations: { summary: 'Prometheus cannot scrape {{ $labels.instance }}' }
      - alert: HoltNoQuorum
        expr: 'holt_cluster_quorum == 0'
        for: 30s
        labels: { severity: critical }
        annotations: { summary: '{{ $labels.instance }} knows no leader with a majority; start the members that are down' }
      - alert: HoltClientUnserved
        expr: 'holt_client_served == 0'
        for: 1m
        labels: { severity: critical }
        annotations: { summary: 'No member serves the client {{ $labels.instance }}' }
      - alert: HoltMemberStalled
        expr: 'holt_member_health >= 2'
        for: 30s
        labels: { severity: critical }
        annotations: { summary: 'Member {{ $labels.member }} is stalled or has failed; look at its disk and its log' }
      - alert: HoltMemberSlow
        expr: 'holt_member_health == 1'
        for: 10m
        labels: { severity: warning }
        annotations: { summary: 'Member {{ $labels.member }} is slow; look at its disk and its log' }
      - alert: HoltDiskFull
        expr: 'holt_cluster_disk_full == 1'
        labels: { severity: critical }
        annotations: { summary: 'The disk of {{ $labels.instance }} is full' }
      - alert: HoltDataDeleted
        expr: 'holt_data_deleted == 1'
        labels: { severity: critical }
        annotations: { summary: 'Files in the data directory of {{ $labels.instance }} were deleted; make a backup before it stops' }
      - alert: HoltStateNearQuota
        expr: 'holt_cluster_state_bytes / holt_cluster_max_state_bytes >= 0.8'
        labels: { severity: warning }
        annotations: { summary: 'The state at {{ $labels.instance }} has reached 80 % of its quota' }
      - alert: HoltWritesRefused
        expr: 'increase(holt_cluster_refused_writes_total[5m]) > 0 or (holt_cluster_refused_writes_total > 0 and holt_uptime_seconds < 300)'
        labels: { severity: critical }
        annotations: { summary: '{{ $labels.instance }} has refused writes, because the state is full' }
      - alert: HoltMemberTooSmall
        expr: 'holt_cluster_state_bytes > holt_cluster_own_max_state_bytes and holt_cluster_max_state_bytes > holt_cluster_own_max_state_bytes'
        labels: { severity: warning }
        annotations: { summary: 'The state is larger than the setting of {{ $labels.instance }} allows' }
      - alert: HoltJournalStopped
        expr: 'holt_journal_writable == 0'
        labels: { severity: critical }
        annotations: { summary: 'Journal {{ $labels.journal }} at {{ $labels.instance }} cannot write' }
      - alert: HoltJournalStalled
        expr: 'holt_journal_stalls > 0'
        for: 1m
        labels: { severity: warning }
        annotations: { summary: 'A reader of journal {{ $labels.journal }} at {{ $labels.instance }} is stalled at one entry' }
      - alert: HoltJournalDamaged
        expr: 'increase(holt_journal_damaged_total[5m]) > 0 or (holt_journal_damaged_total > 0 and ignoring (journal) holt_uptime_seconds < 300)'
        labels: { severity: critical }
        annotations: { summary: 'Journal {{ $labels.journal }} at {{ $labels.instance }} has damaged entries' }
      - alert: HoltCopyStopped
        expr: 'holt_copy_stopped == 1'
        for: 1m
        labels: { severity: critical }
        annotations: { summary: 'The offline copy of {{ $labels.map }} at {{ $labels.instance }} cannot follow the cluster' }
      - alert: HoltCopyIsStale
        expr: 'holt_copy_age_seconds >= 300 and holt_copy_current == 0'
        for: 1m
        labels: { severity: warning }
        annotations: { summary: 'The offline copy of {{ $labels.map }} at {{ $labels.instance }} is 5 minutes old, or of unknown age' }
      - alert: HoltMemberAway
        expr: 'holt_member_linked == 0'
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'Member {{ $labels.member }} is down, or cut off from {{ $labels.instance }}; start it, or check the network' }
      - alert: HoltMemberLags
        expr: 'holt_member_lag_entries > 10000'
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'Member {{ $labels.member }} lacks over 10,000 entries of the log' }
      - alert: HoltManyElections
        expr: 'changes(holt_cluster_term[15m]) > 3'
        labels: { severity: warning }
        annotations: { summary: '{{ $labels.instance }} has seen over 3 elections in 15 minutes' }
      - alert: HoltWrongClock
        expr: 'abs(holt_cluster_clock_offset_seconds) > 3'
        for: 1m
        labels: { severity: warning }
        annotations: { summary: 'The clock of {{ $labels.instance }} differs from the time of the cluster by over 3 s' }
      - alert: HoltDuplicateClients
        expr: 'holt_cluster_duplicate_clients > 0'
        labels: { severity: critical }
        annotations: { summary: 'Several live clients have one name; "holt fleet" tells which' }
      - alert: HoltDuplicateNodes
        expr: 'holt_name_in_use == 1'
        labels: { severity: critical }
        annotations: { summary: 'Two live nodes have one name; the log of this node tells which' }
      - alert: HoltClientFails
        expr: 'max without (instance, pod) (holt_fleet_failing_clients) > 0'
        labels: { severity: warning }
        annotations: { summary: '{{ or $labels.client "Further clients" }}: {{ or $labels.problem "see holt fleet" }}' }
      - alert: HoltClientCertificateEnds
        expr: 'min without (instance, pod) (holt_fleet_certificate_expiry_timestamp_seconds) - time() < 14 * 86400'
        labels: { severity: warning }
        annotations: { summary: 'The certificate of {{ or $labels.client "a further client" }} ends within 14 days' }
      - alert: HoltEventsLost
        expr: 'increase(holt_events_lost_total[5m]) > 0 or (holt_events_lost_total > 0 and holt_uptime_seconds < 300)'
        labels: { severity: warning }
        annotations: { summary: 'Events may have been lost; the count is an upper bound' }
      - alert: HoltEventsDropped
        expr: 'increase(holt_events_dropped_total[5m]) > 0 or (holt_events_dropped_total > 0 and holt_uptime_seconds < 300)'
        labels: { severity: warning }
        annotations: { summary: '{{ $labels.instance }} has dropped events for a peer' }
      - alert: HoltLinkDown
        expr: 'holt_link_up == 0 unless ignoring (peer) holt_client_served'
        for: 5m
        labels: { severity: warning }
        annotations: { summary: '{{ $labels.instance }} has no link with {{ $labels.peer }}' }
      - alert: HoltSlowReceiver
        expr: 'holt_slow_receiver_lag_seconds > 0'
        for: 1m
        labels: { severity: warning }
        annotations: { summary: 'The slow receiver {{ $labels.receiver }} holds up events of {{ $labels.instance }}' }
      - alert: HoltSpansDropped
        expr: 'increase(holt_spans_dropped_total[5m]) > 0 or (holt_spans_dropped_total > 0 and ignoring (reason) holt_uptime_seconds < 300)'
        labels: { severity: warning }
        annotations: { summary: '{{ $labels.instance }} has dropped spans: {{ $labels.reason }}' }
      - alert: HoltHandlersRaise
        expr: 'increase(holt_handler_errors_total[5m]) > 0 or (holt_handler_errors_total > 0 and holt_uptime_seconds < 300)'
        labels: { severity: warning }
        annotations: { summary: 'A handler or task at {{ $labels.instance }} has raised an error; its log tells which' }
      - alert: HoltHandlerKeepsFailing
        expr: 'increase(holt_handler_failures_total[5m]) > 0'
        for: 10m
        labels: { severity: warning }
        annotations: { summary: 'The {{ $labels.kind }} handler {{ $labels.name }} at {{ $labels.instance }} keeps failing' }
      - alert: HoltHandlerEnded
        expr: 'holt_handler_ended == 1'
        labels: { severity: critical }
        annotations: { summary: 'An error has ended the {{ $labels.kind }} handler {{ $labels.name }} at {{ $labels.instance }}' }
      - alert: HoltHandlerHangs
        expr: 'holt_handler_oldest_call_age_seconds{kind=~"event|service|timer|watch|journal|listener|subscription|datagram|channel"} > 60'
        labels: { severity: warning }
        annotations: { summary: 'A call of the {{ $labels.kind }} handler {{ $labels.name }} at {{ $labels.instance }} has taken over a minute' }
      - alert: HoltWorkHangs
        expr: 'holt_handler_oldest_call_age_seconds{kind=~"job|workflow|step|schedule"} > 900'
        labels: { severity: warning }
        annotations: { summary: 'A call of the {{ $labels.kind }} handler {{ $labels.name }} at {{ $labels.instance }} has taken over 15 minutes' }
      - alert: HoltScheduleOverruns
        expr: 'holt_handler_backlog{kind="schedule"} > 0'
        labels: { severity: warning }
        annotations: { summary: 'A run of schedule {{ $labels.name }} at {{ $labels.instance }} has outlasted a due time' }
      - alert: HoltHandlerBacklogGrows
        expr: 'holt_handler_backlog >= 100 and deriv(holt_handler_backlog[5m]) > 0'
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'The backlog of the {{ $labels.kind }} handler {{ $labels.name }} at {{ $labels.instance }} grows' }
      - alert: HoltLimitReached
        expr: 'increase(holt_limit_reached_total[5m]) > 0 or (holt_limit_reached_total > 0 and ignoring (limit) holt_uptime_seconds < 300)'
        labels: { severity: warning }
        annotations: { summary: '{{ $labels.instance }} has reached the limit {{ $labels.limit }}' }
      - alert: HoltJobsFail
        expr: 'holt_queue_failing_jobs > 0'
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'Jobs of queue {{ $labels.queue }} are failing' }
      - alert: HoltJobsAreLate
        expr: 'holt_queue_oldest_job_age_seconds{queue!~".*[.]dead"} > 900'
        labels: { severity: warning }
        annotations: { summary: 'The oldest job of queue {{ $labels.queue }} is over 15 minutes old' }
      - alert: HoltNoWorker
        expr: 'min without (instance, pod) (holt_queue_unattended_seconds) > 60'
        labels: { severity: warning }
        annotations: { summary: 'Queue {{ $labels.queue }} has ready jobs and no worker' }
      - alert: HoltDeadLetters
        expr: 'holt_queue_jobs{state="dead"} > 0'
        labels: { severity: warning }
        annotations: { summary: 'Queue {{ $labels.queue }} has dead letters' }
      - alert: HoltRunsAreLate
        expr: 'max without (instance, pod) (holt_workflow_oldest_ready_run_age_seconds) > 900'
        labels: { severity: warning }
        annotations: { summary: 'A run of workflow {{ $labels.workflow }} has been ready for over 15 minutes' }
      - alert: HoltRunsStuck
        expr: 'max without (instance, pod, state) (holt_workflow_runs{state="stuck"}) > 0'
        for: 1m
        labels: { severity: warning }
        annotations: { summary: '"holt workflow runs {{ $labels.workflow }} --state stuck" tells why runs are stuck' }
      - alert: HoltTimeoutsHeld
        expr: 'max without (instance, pod) (holt_workflow_timeouts_held) == 1'
        labels: { severity: warning }
        annotations: { summary: 'The waits of workflow {{ $labels.workflow }} do not time out, because of journal {{ $labels.journal }}' }
      - alert: HoltOutboxStopped
        expr: 'max without (instance, pod) (holt_outbox_stopped) == 1'
        for: 1m
        labels: { severity: critical }
        annotations: { summary: 'The relay of outbox {{ $labels.outbox }} has a problem, or no node is the relay' }
      - alert: HoltOutboxLags
        expr: 'max without (instance, pod) (holt_outbox_lag_seconds) >= 60'
        labels: { severity: warning }
        annotations: { summary: 'Outbox {{ $labels.outbox }} is a minute or more behind its database' }
      - alert: HoltOutboxRowsFailed
        expr: 'max without (instance, pod) (holt_outbox_failed_rows) > 0'
        labels: { severity: warning }
        annotations: { summary: 'Outbox {{ $labels.outbox }} has rows that cannot be relayed' }
      - alert: HoltOutboxRowWaits
        expr: 'max without (instance, pod) (holt_outbox_oldest_waiting_row_age_seconds) >= 900'
        labels: { severity: warning }
        annotations: { summary: 'A row of outbox {{ $labels.outbox }} has waited for 15 minutes' }
      - alert: HoltSlowDisk
        expr: 'histogram_quantile(0.99, rate(holt_sync_duration_seconds_bucket[5m])) > 0.1'
        for: 10m
        labels: { severity: warning }
        annotations: { summary: 'Over 1 % of the syncs to the disk of {{ $labels.instance }} take more than 100 ms' }
      - alert: HoltCertificateInvalid
        expr: 'holt_certificate_valid == 0'
        labels: { severity: critical }
        annotations: { summary: 'The certificate of {{ $labels.instance }} is not valid, so no new link is possible' }
      - alert: HoltKeyFilesBroken
        expr: 'holt_key_files_valid == 0'
        labels: { severity: warning }
        annotations: { summary: 'The key files of {{ $labels.instance }} cannot be used; repair them before it restarts' }
      - alert: HoltSiteKeyFilesBroken
        expr: 'holt_http_key_files_valid == 0'
        labels: { severity: warning }
        annotations: { summary: 'The key files of the HTTPS server {{ $labels.address }} at {{ $labels.instance }} cannot be used' }
      - alert: HoltCertificateEnds
        expr: 'holt_certificate_expiry_timestamp_seconds - time() < 14 * 86400'
        labels: { severity: warning }
        annotations: { summary: 'The certificate of {{ $labels.instance }}, or its authority, ends within 14 days' }
      - alert: HoltSiteCertificateEnds
        expr: 'holt_http_certificate_expiry_timestamp_seconds - time() < 14 * 86400'
        labels: { severity: warning }
        annotations: { summary: 'The certificate of the HTTPS server {{ $labels.address }} at {{ $labels.instance }} ends within 14 days' }
