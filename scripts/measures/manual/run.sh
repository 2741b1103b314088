# shellcheck shell=bash
# shellcheck disable=SC2154 # scripts/bench sets runs and repeated
# What `scripts/bench manual` measures for tables.md, `scripts/bench details` for details.md, and `scripts/bench counts` for counts.md.

failed=()

# In the lines of a run, `measure: NAME` precedes what that measure has printed. The conditions come last.
step() { # NAME [ARGUMENT...]
  [ ${#repeated[@]} = 0 ] || [[ " ${repeated[*]} " = *" $1 "* ]] || return 0
  echo "measure: $1" >>"$BENCH_WORK/lines"
  if [ ${#repeated[@]} -gt 0 ]; then
    measure "$@"
  elif ! try_measure "$@" && [[ " ${failed[*]} " != *" $1 "* ]]; then
    failed+=("$1")
  fi
}

has_http_servers() {
  has wrk && has nginx && has node && [ -f /usr/lib/nginx/modules/ngx_http_lua_module.so ] ||
    left_out "A part of the HTTP comparison" "wrk nginx libnginx-mod-http-lua lua-cjson nodejs"
}

has_connectors() { has mosquitto && has pgbench || left_out "A part of the comparison of connectors" "mosquitto postgresql"; }

has_counters() { has valgrind node nft tc || left_out "A tool for counting" "valgrind nodejs nftables iproute2"; }

check_installed() { # SYSTEM...
  local system missing=0
  for system in "$@"; do "has_$system" || missing=1; done
  [ $missing = 0 ] || refuse "The manual shows holt beside all of these; nothing was measured."
}

version_of() { "$@" 2>&1 | grep -oE '[0-9]+(\.[0-9]+){1,2}' | sed -n 1p; }

# The condition NAME: a system with the version that it tells.
version() { # NAME TITLE COMMAND...
  local number
  number=$(version_of "${@:3}") || refuse "$2 does not tell its version by: ${*:3}"
  echo "$1: $2 $number" >>"$BENCH_WORK/conditions"
}

conditions() { # VERB
  local build system
  build=$(sed -En 's/^CMAKE_(BUILD_TYPE|C_FLAGS):[A-Z]*=(.+)/\2/p' "${HOLT%/*}/CMakeCache.txt" 2>/dev/null | paste -sd ' ') || true
  system=$(sed -n 's/^PRETTY_NAME="\(.*\)"/\1/p' /etc/os-release)
  echo "build: $("$HOLT" --version)${build:+, build type $build}"
  echo "machine: $(machine)"
  echo "system: $system, Linux $(uname -r | cut -d. -f1,2), $(findmnt -no FSTYPE -T "$BENCH_WORK" | tail -n 1)"
  echo "command: scripts/bench $1 $runs $BENCH_SECONDS"
}

begin_run() { # VERB
  mkdir -p build
  conditions "$1" >"$BENCH_WORK/conditions"
}

common_versions() {
  version nats NATS nats-server --version
  version redis Redis redis-server --version
  version node Node.js node --version
}

# Figures can join those of an earlier run only if nothing but holt has changed.
check_repeated() {
  local name changed
  [ ${#repeated[@]} -gt 0 ] || return 0
  for name in "${repeated[@]}"; do
    grep -qsxF "measure: $name" "$raw" || refuse "$raw has no run with the measure '$name'; nothing was measured."
  done
  changed=$(grep -vE '^(build|command): ' "$BENCH_WORK/conditions" | grep -vxFf "$raw") || return 0
  refuse "The run in $raw had other conditions, so measure all again. Now there is: $changed"
}

lines_not_repeated() {
  awk -v names=" ${repeated[*]} " '/^measure: / { is_old = index(names, " " $2 " ") } /^build: / { is_old = 0 } !is_old' "$raw"
}

condition() { sed -n "s/^$1: //p" "$BENCH_WORK/conditions"; }

# A run that breaks off leaves the lines of the run before.
end_run() {
  if [ ${#repeated[@]} = 0 ]; then
    cat "$BENCH_WORK/conditions"
  else
    lines_not_repeated
    echo "again: A later run replaced some rows: \`$(condition command) ${repeated[*]}\`, with $(condition build)."
  fi >>"$BENCH_WORK/lines"
  cp "$BENCH_WORK/lines" "$raw"
  progress "done; the lines are in $raw"
  if [ ${#failed[@]} -gt 0 ]; then
    echo "No page was changed. Repeat the measures that have failed: $(condition command) ${failed[*]}" >&2
    exit 1
  fi
}

measure_manual() {
  local run name raw=build/figures.txt
  prepare
  . scripts/measures/lib/measure.sh
  check_installed nats zeromq etcd bullmq rq
  begin_run manual
  common_versions
  version zeromq ZeroMQ pkg-config --modversion libzmq
  version etcd etcd etcd --version
  version bullmq BullMQ node -p 'require("./build/tools/bullmq/node_modules/bullmq/package.json").version'
  check_repeated
  step sim 5
  step memory $(($(scaled 1) > 1 ? 100000 : $(scaled 100000)))
  step waiting-runs "$(scaled 20000)"
  step tenants
  step long-runs
  step owners
  step state-memory 200 1
  step state-memory 200 3
  step state-memory 1000 1
  step state-memory 1000 3
  step failover "$(scaled 5)"
  for ((run = 1; run <= runs; run++)); do
    step bus
    step members
    step emitter
    step locks
    step node-caller
    step python-caller
    step tls bus_raw_64B bus_call_64B
    for name in client-sets client-jobs member-jobs node-jobs workflows client-maps mass-expiry deliveries confirmations contention; do
      step "$name"
    done
  done
  end_run
}

measure_details() {
  local run name raw=build/details.txt
  prepare expire
  . scripts/measures/lib/measure.sh
  check_installed nats redis http_servers connectors
  begin_run details
  common_versions
  version nginx nginx nginx -v
  check_repeated
  step expire "$(scaled 100000)" $((2 + $(scaled 3)))
  step ring "$(scaled 2000)"
  step long-journal "$(scaled 1000000)"
  step http "$runs"
  step crowd "$(scaled 6)" none floods "sends frames" handshakes "never reads" "second good"
  for name in follower-burst big-value far-snapshot backlog mesh bystander watches idle-workers job-entries prefix snapshots clients journal-keys; do
    step "$name"
  done
  step waiting-puts
  step offline-copy "$(scaled 1000)"
  for ((run = 1; run <= runs; run++)); do
    step cluster cluster_{mem,durable}_{seq,c64} cluster_local_read
    step queue
    for name in echo postgres mqtt nats-bridge; do step "$name"; done
    step journal journal_durable_{seq,c64} journal_replicated journal_catchup_single
  done
  end_run
}

# Each count is taken once, whatever RUNS and SECONDS are.
measure_counts() {
  local raw=build/counts.txt traced=({job,work}{,-in-trace} batch node-job run)
  prepare
  . scripts/measures/lib/measure.sh
  check_installed counters
  begin_run counts
  version gcc gcc gcc -dumpfullversion
  echo "architecture: $(uname -m)" >>"$BENCH_WORK/conditions"
  check_repeated
  step instructions set txn api-set api-{set,put}-unopened job batch work node-{job,json} run client-{work,run} event notify publish start
  BENCH_SAMPLED=0.01 step instructions "${traced[@]}"
  step idle-client
  step narrow-link
  end_run
}

write_pages() { # MARK TABLES
  scripts/measures/manual/write "$1" "build/$1.txt" "scripts/measures/manual/$2" docs/run/performance.md docs/internals/benchmarks.md README.md
}

write_manual() { write_pages figures tables.md; }

write_details() { write_pages details details.md; }

write_counts() { write_pages counts counts.md; }
