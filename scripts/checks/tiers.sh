# shellcheck shell=bash
# Which test is in which tier. A new file is quick until it is listed here.

# These need a server, a browser, npm or clang, or take long on real processes.
CONFORMANCE='spec/outside/conformance/[a-z]+_conformance_spec.lua' # needs only servers
slow=(
  'scripts/checks/raft-bugs' 'spec/fuzz/.*'
  'examples/(bugs|cache|gateway|orders)/[a-z]+_spec.lua'
  'spec/bus/(crowd|delivery|graphs|host_names|links)_spec.lua' 'spec/bus/ready_spec.lua' 'spec/clients/all_members_restart_spec.lua'
  'spec/cli/(bad_input|commands|import|queue_cli|repl|shell|shell_verbs|up|verb_convention)_spec.lua'
  'spec/clients/(offline_disk|again_(changes|held|jobs|maps|objects|remote)|client_(fleet|histories|idle|machines|kit|rights|starved|verbs|workers))_spec.lua'
  'spec/clients/fleet_list_spec.lua' 'spec/cli/fleet_command_spec.lua'
  'spec/clients/guaranteed_events_spec.lua' 'spec/clients/narrow_link_spec.lua' 'spec/compat/pieces_upgrade_spec.lua'
  'spec/cluster/(chain_of_shops|deploys|disk|faults|formation|growth|guaranteed|health|jobs_under_changes|joiner|log_memory|members|old_copy|rolling|sick_process|snapshot_rate|survival|synced|worker_faults|write_memory)_spec.lua'
  'spec/collections/(carry|redis|remote_map|remote_map_leader)_spec.lua'
  'spec/compat/(api_upgrade|clients_upgrade|job_lists_upgrade|jobs_upgrade|journal_upgrade|mixed|upgrade|verbs|workflow_signals_upgrade|workflow_upgrade)_spec.lua'
  'spec/cli/(launchers|plan)_spec.lua'
  'spec/cluster/strangers_spec.lua' 'spec/security/key_files_spec.lua'
  'spec/trace/job_(contexts|spans)_spec.lua'
  'spec/cluster/job_expiry_spec.lua' 'spec/collections/job_limits_spec.lua'
  'spec/cli/(top|planted_problems)_spec.lua' 'spec/http/handler_metrics_spec.lua'
  'spec/compat/workflow_(ended|steps)_upgrade_spec.lua'
  'spec/cluster/scrub_spec.lua' 'spec/kit/sim_quiet_month_spec.lua'
  'spec/cluster/hold_spec.lua' 'spec/compat/held_upgrade_spec.lua'
  'spec/cli/up_stop_spec.lua' 'spec/project/guide_launch_spec.lua'
  'spec/project/(devices|postgres)_tutorial_spec.lua' 'spec/cluster/moved_members_spec.lua'
  'spec/http/(dashboard|generated|libraries|monitor|nginx|run_timeline|why)_spec.lua'
  'spec/http/dashboard_(actions|search)_spec.lua'
  'spec/http/(links|links_nginx|websocket_client)_spec.lua'
  'spec/http/libraries_(conformance|python)_spec.lua' 'spec/trace/end_to_end_spec.lua'
  'spec/journal/journal_(authors|backup|beside|cli|damage|disk|full|health|key|majority|reads|store|tool)_spec.lua'
  'spec/kit/(bench|data|kit|sim|sim_changes)_spec.lua'
  'spec/outside/(mqtt|nats|postgres)[a-z_]*_spec.lua' 'spec/outside/redis_spans_spec.lua' "$CONFORMANCE"
  'spec/project/released_spec.lua'
  'spec/security/audit_spec.lua' 'spec/workflow/workflow_canceled_by_spec.lua' 'spec/clients/client_outage_words_spec.lua'
  'spec/project/(bytecode|site)_spec.lua'
  'spec/kit/keys_spec.lua' 'spec/cli/workflow_cli_spec.lua' 'spec/clients/client_networks_spec.lua' 'spec/http/run_figures_spec.lua'
  'spec/project/(docs|examples_faults|guide|install|kubernetes|layers|package|parts)_spec.lua'
  'spec/http/(libraries_node|failed_calls)_spec.lua' 'spec/script/contract_spec.lua'
  'spec/bus/(own_events|start)_spec.lua' 'spec/kit/(incidents|values)_spec.lua' 'spec/collections/(subscribers|update)_spec.lua'
  'spec/clients/client_notify_spec.lua' 'spec/compat/emitters_upgrade_spec.lua'
  'spec/script/(cancels|habits|handle_names|reload_modules)_spec.lua'
  'spec/kit/sim_(disks|outside|quiet)_spec.lua' 'spec/journal/missed_spec.lua' 'spec/workflow/workflow_(attempts|begun|deadlines)_spec.lua'
  'spec/bus/tree_spec.lua' 'spec/clients/client_(events|reads|waits)_spec.lua'
  'spec/cluster/(leadership|quota|status_waits)_spec.lua' 'spec/collections/kept_spec.lua' 'spec/kit/sim_history_spec.lua'
  'spec/script/(computing|lifecycle|wakeups|watchdog|wrong_values)_spec.lua'
  'spec/compat/workflow_(backlog|branches_upgrade|loops)_spec.lua'
  'spec/(compat|workflow)/workflow_misfits_spec.lua' 'spec/cli/workflow_check_spec.lua' 'spec/security/workflow_rights_spec.lua'
  'spec/workflow/workflow_(operations|orphans|overdraft|generated|ledger|planted|races)_spec.lua'
  'spec/kit/(addresses|dialers|waits_and_cuts)_spec.lua' 'spec/kit/sim_outbox_spec.lua'
  'spec/cluster/lock_waiters_spec.lua' 'spec/compat/locks_upgrade_spec.lua'
  'spec/journal/batch_spec.lua' 'spec/compat/groups_upgrade_spec.lua'
  'spec/journal/(journal_fork|journal_keep|settings)_spec.lua' 'spec/cluster/state_spec.lua' 'spec/http/api_operations_spec.lua'
  'spec/workflow/workflow_(ended|steering)_spec.lua' 'spec/security/tokens_spec.lua' 'spec/clients/offline_copy_spec.lua'
  'spec/clients/(restored_cluster|offline_cost)_spec.lua' 'spec/compat/(copies|remote_maps|turns)_upgrade_spec.lua'
  'spec/compat/formats_spec.lua' 'spec/model/model_spec.lua' 'spec/cli/deploy_spec.lua' 'spec/http/api_transport_spec.lua'
  'spec/workflow/workflow_(branches|children|each|missing|promises)_spec.lua' 'spec/journal/journal_keep_model_spec.lua'
  'spec/workflow/workflow_(wait_deploys|round_trips)_spec.lua'
  'spec/trace/runs(_elsewhere)?_spec.lua'
  'spec/trace/bus_ways_spec.lua' 'spec/compat/trace_bus_upgrade_spec.lua'
  'spec/security/(keys|producers|remote_verbs)_spec.lua' 'spec/collections/(held|job_slips)_spec.lua' 'examples/gateway/gateway_sim_spec.lua'
  'spec/trace/exporter_spec.lua'
  'examples/(booking|offline|orders)/[a-z]+_sim_spec.lua' 'examples/fence/fence_spec.lua'
  'spec/workflow/workflow_(deploys|keys|seams)_spec.lua' 'spec/cluster/(flow|seeds|time_of_day)_spec.lua'
  'spec/security/(boot_clock|secret)_spec.lua' 'spec/clients/large_call_spec.lua' 'spec/http/many_queues_spec.lua'
)
SLOW=$(IFS='|' && echo "^(${slow[*]})$")

# Of the files on standard input, those that the quick tier shortens: to one seed, and by the specs with the tag #slow. The slow tier
# runs them whole. The three exceptions judge several seeds together.
shortened() {
  grep -vE '/(crypto|failover|journal_kill)_spec' | xargs -r grep -lE 'HOLT_SEEDS|seeds_or|\.sim\b|\bsim\(|#slow|helper\.releases'
}

# A simulation runs its first seed twice, to show that it is deterministic. In the slow tier only these files pay for that.
repeated=(
  '(examples|spec/kit|spec/model)/.*' 'spec/workflow/workflow_(deploys|generated|keys|seams)_spec.lua'
  'spec/cluster/(flow|seeds|time_of_day)_spec.lua' 'spec/security/(boot_clock|secret)_spec.lua'
  'spec/clients/large_call_spec.lua' 'spec/http/many_queues_spec.lua'
)
# shellcheck disable=SC2034 # for the caller
REPEATED=$(IFS='|' && echo "^(${repeated[*]})$")

all_tests() {
  echo scripts/check-includes
  echo scripts/checks/raft-bugs
  find spec examples -name '*_spec.lua' -o -path 'spec/unit/*' -name 'test_*.c' -o -path 'spec/fuzz/*' -name 'fuzz_*.c'
}

quick_tests() { all_tests | grep -vE "$SLOW"; }

slow_tests() {
  all_tests | grep -E "$SLOW"
  quick_tests | shortened
}
