# shellcheck shell=bash
# For measures in bash: figures, `holt bench`, and the other systems.
set -euo pipefail
work=${BENCH_WORK:?run this as scripts/bench NAME}
programs=scripts/measures/programs

# Without this trap, bash would go on after a program that handles Ctrl-C itself, as holt does.
trap 'exit 130' INT

check_counts() { # ARGUMENT...
  local count
  for count; do
    if [[ ! $count =~ ^[1-9][0-9]*$ ]]; then
      echo "Each argument is a whole number above 0, not '$count'." >&2
      exit 2
    fi
  done
}

tell() { # WORKLOAD METRIC VALUE UNIT
  printf '{"workload":"%s","metric":"%s","value":%s,"unit":"%s"}\n' "$@"
}

# Pass figures through, and keep them for `compare`.
keep() { tee -a "$work/kept"; }
rm -f "$work/kept"

kept_figure() { # WORKLOAD METRIC
  grep -F "\"workload\":\"$1\"" "$work/kept" | grep -F "\"metric\":\"$2\"" | tail -n 1
}

kept_value() { kept_figure "$@" | sed -E 's/.*"value":([^,}]*).*/\1/'; } # WORKLOAD METRIC

# compare WORKLOAD OTHER METRIC: tell the ratio of two kept figures, which is above 1 if WORKLOAD is better. A rate is better when it is
# higher, and any other figure when it is lower. It tells nothing if a figure is missing.
compare() {
  local own other ratio
  own=$(kept_value "$1" "$3") && other=$(kept_value "$2" "$3") || return 0
  if [[ $(kept_figure "$1" "$3") = *'/s"'* ]]; then ratio="$own / $other"; else ratio="$other / $own"; fi
  tell "$1" "$3 vs $2" "$(awk "BEGIN { print $ratio }")" times
}

# scaled COUNT: so many for each second that a workload takes.
scaled() { awk -v count="$1" -v seconds="$BENCH_SECONDS" 'BEGIN { printf "%d", count * seconds + 0.99 }'; }

# bench "PART [FLAG...]" [WORKLOAD...]: these workloads of `holt bench`, or all.
bench() {
  local command workload
  read -ra command <<<"$1 --json --seconds $BENCH_SECONDS"
  [ $# -gt 1 ] || "$HOLT" bench "${command[@]}"
  for workload in "${@:2}"; do "$HOLT" bench "${command[@]}" --only "$workload"; done
}

# built TARGET [ARGUMENT...]: run $programs/TARGET.c, which the build of HOLT has linked with the runtime.
built() {
  local program=${HOLT%/*}/bench/$1
  if [ ! -x "$program" ]; then
    echo "There is no $program; build the target $1 beside $HOLT." >&2
    return 1
  fi
  "$program" "${@:2}"
}

# --- What is installed ------------------------------------------------------------------------------------------------

compiled() { # NAME [LIBRARY]: $programs/NAME.c as $work/NAME
  [ -x "$work/$1" ] || gcc -O2 -o "$work/$1" "$programs/$1.c" "${@:2}"
}

left_out() { # SYSTEM PACKAGES
  echo "$1 is not installed: apt-get install $2" >&2
  return 1
}

has() { type -P "$@" >/dev/null; }
has_nats() { has nats-server && compiled beside_nats -lnats 2>/dev/null || left_out NATS "nats-server libnats-dev"; }
has_redis() { has redis-server && has redis-benchmark || left_out Redis "redis-server redis-tools"; }
has_etcd() { # the build uses Debian's sources of the Go client, and fetches nothing
  has etcd && has go && { [ -x "$work/beside_etcd" ] ||
    GO111MODULE=off GOPATH=/usr/share/gocode CGO_ENABLED=0 go build -o "$work/beside_etcd" "$programs/beside_etcd.go"; } ||
    left_out "etcd 3.4" "etcd-server golang-go golang-etcd-server-dev"
}
has_bullmq() { has_redis && { has node && has npm || left_out Node.js "nodejs npm"; } && scripts/setup --npm "$programs/bullmq"; }
has_rq() { has_redis && { /usr/bin/python3 -c 'import rq' 2>/dev/null || left_out RQ python3-rq; }; }
has_zeromq() { compiled beside_zmq -lzmq 2>/dev/null || left_out ZeroMQ libzmq3-dev; }

# --- Servers ----------------------------------------------------------------------------------------------------------

servers=()
stop_servers() {
  local pid
  for pid in "${servers[@]}"; do
    kill "$pid" 2>/dev/null || true
    wait "$pid" 2>/dev/null || true
  done
  servers=()
}

kill_servers() { # they need not hand over
  kill -KILL "${servers[@]}"
  stop_servers
} 2>/dev/null

is_open() { (: <"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

start() { # PORT COMMAND...: a server in an empty folder, until it listens
  local folder=$work/server-$1
  trap stop_servers EXIT
  if is_open "$1"; then
    echo "Port $1 is in use; $2 needs it." >&2
    return 1
  fi
  rm -rf "$folder"
  mkdir "$folder"
  (cd "$folder" && exec "${@:2}") >"$folder.log" 2>&1 &
  servers+=($!)
  for _ in {1..1200}; do
    is_open "$1" && return
    sleep 0.05
  done
  cat "$folder.log" >&2
  echo "$2 does not listen on port $1." >&2
  return 1
}

start_member() { # [FLAG...]: a cluster of one member, in memory unless a flag names a data directory
  echo 'node = require("holt").node { cluster = { members = 1 } }' >"$work/only_member.lua"
  start 14735 "$HOLT" run "$work/only_member.lua" --name member --listen 127.0.0.1:14735 --control none --log-level error "$@"
}

start_api_member() { # The same, with the API at port 14710.
  echo 'require("holt").node { cluster = { members = 1 } }:http { listen = "127.0.0.1:14710", api = true }' >"$work/api_member.lua"
  start 14710 "$HOLT" run "$work/api_member.lua" --name member --control none --log-level error
}

start_nats() { start 14222 nats-server -a 127.0.0.1 -p 14222 "$@"; }
start_redis() { start 16379 redis-server --bind 127.0.0.1 --port 16379 --save '' "$@"; }

# --- Workloads of the others ------------------------------------------------------------------------------------------

nats_client() { "$work/beside_nats" "$BENCH_SECONDS" "$@"; }

# redis_client COLUMN ARGUMENT...: of redis-benchmark's row; 2 is the rate, 5 the median in ms.
redis_client() { redis-benchmark -p 16379 --csv "${@:2}" | tail -n 1 | tr -d '"' | cut -d, -f"$1"; }

beside_jetstream() { # stream|queue
  local i routes=nats://127.0.0.1:14241,nats://127.0.0.1:14242,nats://127.0.0.1:14243
  for i in 1 2 3; do
    start "1423$i" nats-server -n "n$i" -a 127.0.0.1 -p "1423$i" -js -sd . --cluster_name beside \
      --cluster "nats://127.0.0.1:1424$i" --routes "$routes"
  done
  nats_client "$1" nats://127.0.0.1:1423
  stop_servers
}

beside_etcd() {
  local i members=n1=http://127.0.0.1:12381,n2=http://127.0.0.1:12382,n3=http://127.0.0.1:12383
  for i in 1 2 3; do
    start "1238$i" etcd --name "n$i" --data-dir data --initial-cluster "$members" \
      --listen-peer-urls "http://127.0.0.1:1238$i" --initial-advertise-peer-urls "http://127.0.0.1:1238$i" \
      --listen-client-urls "http://127.0.0.1:1237$i" --advertise-client-urls "http://127.0.0.1:1237$i"
  done
  "$work/beside_etcd" "$BENCH_SECONDS" 127.0.0.1:1237{1,2,3}
  kill -KILL "${servers[@]}" # a leader that is asked to stop waits for a successor
  stop_servers 2>/dev/null
}

beside_sync() { # the floor of one caller: append an entry's bytes, and sync them
  local count began
  count=$(scaled 2000)
  began=${EPOCHREALTIME/[.,]/}
  dd if=/dev/zero of="$work/appended" bs=240 count="$count" oflag=dsync status=none
  tell append_and_sync mean $(((${EPOCHREALTIME/[.,]/} - began) / count)) us
  rm "$work/appended"
}

# --- One script in the program ----------------------------------------------------------------------------------------

# run_program FILE [ARGUMENT...]: run $programs/FILE in HOLT.
run_program() { "$HOLT" run --control none --log-level error "$programs/$1" -- "${@:2}"; }

# script SIZES: run the Lua on standard input in HOLT, with the sizes in BENCH_SIZES.
script() {
  cat >"$work/script.lua"
  BENCH_SIZES=$1 "$HOLT" run "$work/script.lua" --control none --log-level error
}
