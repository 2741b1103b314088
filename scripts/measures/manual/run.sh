# shellcheck shell=bash
# shellcheck disable=SC2154 # scripts/bench sets runs
# `scripts/bench manual`: what is measured for tables.md. With 3 runs of 1 second, all of it must fit into ten minutes on two cores.
# `scripts/bench compare`: the same for comparisons.md, which must fit into three.
raw=build/figures.txt

step() { # NAME [ARGUMENT...]
  printf '%4d s  %s\n' $((SECONDS - began)) "$*" >&2
  measure "$@" >>"$raw"
}

check_installed() {
  local missing=0
  has_nats || missing=1
  has_redis || missing=1
  has_zeromq || missing=1
  has wrk && has nginx && has node && [ -f /usr/lib/nginx/modules/ngx_http_lua_module.so ] ||
    left_out "A part of the HTTP comparison" "wrk nginx libnginx-mod-http-lua lua-cjson nodejs" || missing=1
  has mosquitto && has pgbench || left_out "A part of the comparison of connectors" "mosquitto postgresql" || missing=1
  [ $missing = 0 ] || refuse "The manual shows holt beside all of these; nothing was measured."
}

version_of() { "$@" 2>&1 | grep -oE '[0-9]+\.[0-9]+' | sed -n 1p; }

conditions() { # VERB OTHERS
  local build system
  build=$(sed -En 's/^CMAKE_(BUILD_TYPE|C_FLAGS):[A-Z]*=(.+)/\2/p' "${HOLT%/*}/CMakeCache.txt" 2>/dev/null | paste -sd ' ') || true
  system=$(sed -n 's/^PRETTY_NAME="\(.*\)"/\1/p' /etc/os-release)
  echo "build: $("$HOLT" --version)${build:+, build type $build}"
  echo "machine: $(machine)"
  echo "system: $system, Linux $(version_of uname -r), $(findmnt -no FSTYPE -T "$BENCH_WORK" | tail -n 1)"
  echo "command: scripts/bench $1 $runs $BENCH_SECONDS"
  echo "others: NATS $(version_of nats-server --version), Redis $(version_of redis-server --version), $2," \
    "Node.js $(version_of node --version)"
}

begin_run() { # VERB OTHERS
  began=$SECONDS
  mkdir -p build
  conditions "$@" >"$BENCH_WORK/conditions"
  : >"$raw"
}

end_run() {
  cat "$BENCH_WORK/conditions" >>"$raw" # last: a run that broke off has none, and cannot be written
  printf '%4d s  done; the lines are in %s\n' $((SECONDS - began)) "$raw" >&2
}

measure_manual() {
  local run began name
  prepare expire
  . scripts/measures/lib/measure.sh
  check_installed
  begin_run manual "ZeroMQ $(version_of pkg-config --modversion libzmq), nginx $(version_of nginx -v)"
  step expire "$(scaled 100000)" $((2 + $(scaled 3)))
  step sim 5
  step memory $(($(scaled 1) > 1 ? 100000 : $(scaled 100000)))
  step ring "$(scaled 2000)"
  step long-journal "$(scaled 1000000)"
  step http "$runs"
  step crowd "$(scaled 6)" none floods "sends frames" handshakes "never reads" "second good"
  step failover "$(scaled 5)"
  for name in follower-burst big-value far-snapshot backlog mesh bystander watches idle-workers job-entries prefix snapshots clients journal-keys; do
    step "$name"
  done
  for ((run = 1; run <= runs; run++)); do
    step bus
    step members
    step tls bus_raw_64B bus_call_64B
    step cluster cluster_{mem,durable}_{seq,c64} cluster_local_read
    step queue
    for name in echo postgres mqtt nats-bridge; do step "$name"; done
    step journal journal_durable_{seq,c64} journal_replicated journal_catchup_single
  done
  end_run
}

measure_comparisons() {
  local run began name raw=build/comparisons.txt
  prepare
  . scripts/measures/lib/measure.sh
  has_nats && has_etcd && has_bullmq || refuse "The manual shows holt beside all of these; nothing was measured."
  begin_run compare "etcd $(version_of etcd --version), BullMQ $(version_of grep '"bullmq"' spec/bench/bullmq/package.json)"
  for ((run = 1; run <= runs; run++)); do
    for name in client-sets client-jobs node-jobs; do step "$name"; done
  done
  end_run
}

write_pages() { # MARK LINES TABLES
  scripts/measures/manual/write "$1" "$2" "scripts/measures/manual/$3" docs/run/performance.md docs/internals/benchmarks.md README.md
}

write_manual() { write_pages figures "$raw" tables.md; }

write_comparisons() {
  write_pages comparisons build/comparisons.txt comparisons.md
  sed -n '/<!-- comparisons: /,/<!-- end -->/ { /^<!--/!p }' docs/run/performance.md
}
