# shellcheck shell=bash
# Runs tests side by side, prints a line for each as it ends, and counts them. The caller provides $work, an empty folder.
#
#   start KIND LABEL COMMAND...   KIND says how to read the output: unit (cmocka), spec (busted), plain (the status)
#   finish                        waits for all that were started
#   run_all FUNCTION              reads lines "PART PATH", and runs `FUNCTION PATH` for each, which calls `start`; $part is set
#   summary                       names what was skipped, prints the totals, and fails unless all is well
#
# `run_all` starts the longest test first, because a long one that starts last keeps all waiting. It knows the durations of earlier runs
# from build/test-durations. The files with the tag `alone` come last, one at a time.
: "${work:?}"
# shellcheck source=scripts/checks/tags.sh
. "$(dirname "${BASH_SOURCE[0]}")/tags.sh"
# shellcheck source=scripts/checks/parts.sh
. "$(dirname "${BASH_SOURCE[0]}")/parts.sh"
# shellcheck source=scripts/checks/logs.sh
. "$(dirname "${BASH_SOURCE[0]}")/logs.sh"

# For plain Lua and for copies of the program, which do not look in build/rocks.
[ ! -d build/rocks/lib ] || export LUA_CPATH="$PWD/build/rocks/lib/lua/5.4/?.so;${LUA_CPATH:-;}"

durations=$PWD/build/test-durations # Each line has a part, a path, and the milliseconds of the clock and of the processor.
test_jobs=${HOLT_TEST_JOBS:-$((3 * $(nproc)))}
test_limit=1800 # seconds
part=''
planned=0 ended=0 running=0
passed=0 failed=0
skips=()
ended_tests=()  # "PART PATH"
failed_tests=() # "PART PATH"

# Each test writes a line into this pipe when it ends.
rm -f "$work/ends" && mkfifo "$work/ends" && exec {ends}<>"$work/ends"

# Sets BUSTED. The option --lua would start a second interpreter, and pass patterns through a shell without quotes.
find_busted() {
  # shellcheck disable=SC2034 # for the caller
  BUSTED=(lua5.4 "$(command -v busted)" -o plainTerminal)
}

start() {
  local why
  [ -v left_out_notes ] || left_out_notes=$(left_out) # The build is done by now.
  if [ -n "$left_out_notes" ] && why=$(why_skipped "$2"); then
    skips+=("$2: the whole file ($why)")
    ended=$((ended + 1))
    printf '  %-5s %s\n' skip "$2"
    return
  fi
  await_fewer "$test_jobs"
  running=$((running + 1))
  {
    local log=$work/${2//\//_}.$part.log TIMEFORMAT='%3R %3U %3S' status times
    # On a busy machine any code holds the loop for long, and that warning would be in the output that specs compare.
    [ "$1" != spec ] || grep -qE 'held the loop|handler_warning|slow_handler' "$2" || export HOLT_HANDLER_WARNING=0
    { time timeout -k 10 "$test_limit" "${@:3}" >"$log" 2>&1 </dev/null {ends}>&-; } 2>"$log.time"
    status=$?
    mapfile -t times <"$log.time" # The shell may have named a signal first.
    echo "$1|$part|$2|$status|${times[-1]//[.,]/}" >&"$ends"
  } &
}

await_fewer() {
  local kind its_part label status times
  while [ "$running" -ge "$1" ]; do
    IFS='|' read -r -u "$ends" kind its_part label status times
    running=$((running - 1)) ended=$((ended + 1))
    report "$kind" "$its_part" "$label" "$status" "$times"
  done
}

finish() { await_fewer 1; }

report() { # KIND PART LABEL STATUS TIMES
  local label=$3 status=$4 log=$work/${3//\//_}.$2.log clock user system ok bad excused lines name verdict=ok more='' progress=''
  read -r clock user system <<<"$5"
  local clock_ms=$((10#$clock)) processor_ms=$((10#$user + 10#$system))
  mapfile -t lines < <("read_$1" "$log")
  read -r ok bad excused <<<"${lines[0]:-0 0}"
  if [ "${excused:-0}" -gt 0 ] && [ "$status" -eq 1 ]; then status=0; fi
  local skipped=("${lines[@]:1}")
  if [ "$bad" -eq 0 ] && { [ "$status" -ne 0 ] || [ $((ok + ${#skipped[@]})) -eq 0 ]; }; then
    [ "$1" = plain ] && ok=0
    bad=1
    case $status in
      0) echo "It ran no test." ;;
      124) echo "It did not end within $test_limit s." ;;
      *) echo "It ended with status $status." ;;
    esac >>"$log"
  fi
  passed=$((passed + ok))
  failed=$((failed + bad))
  ended_tests+=("$2 $label")
  for name in "${skipped[@]}"; do skips+=("$label: $name"); done
  [ "$ok" -gt 0 ] || verdict=skip
  [ "$bad" -eq 0 ] || { verdict=FAIL more=", $bad failed" failed_tests+=("$2 $label"); }
  [ ${#skipped[@]} -eq 0 ] || more+=", ${#skipped[@]} skipped"
  [ -z "$2" ] || echo "$2 $label $clock_ms $processor_ms" >>"$work/durations"
  [ "$planned" -eq 0 ] || printf -v progress '%*d/%d ' ${#planned} "$ended" "$planned"
  printf '  %-5s %s%-52s %5d passed %4d s%s\n' "$verdict" "$progress" "$label" "$ok" $((clock_ms / 1000)) "$more"
  [ "$bad" -eq 0 ] || excerpt "$log" | sed 's/^/        /'
}

# The beginning of each of busted's reports of a failure. Then the first 100 lines of the log, and the last; if those lack the first
# report, its first 60 lines come too.
excerpt() {
  grep -a -m 5 -A 2 -E '^(Failure|Error) -> ' "$1"
  grep -avE '^\[ +(RUN|OK) +\]' "$1" | awk '
    !report && /^(Failure|Error) -> / { report = NR; if (NR > 101) print "..." }
    NR <= 100 || NR < report + 60 { print; shown = NR }
    { last = $0 }
    END { if (NR > shown) print "...\n" last }'
}

# Sorts lines "PART PATH". The tests without a known duration come first, the largest file first.
longest_first() {
  local lines
  lines=$(cat)
  [ -n "$lines" ] || return 0
  awk 'file == "durations" { known[$1 " " $2] = $3; next }
       file == "sizes" { size[$2] = $1; next }
       { print ($0 in known ? 0 : 1), ($0 in known ? known[$0] : size[$2] + 0), $0 }' \
    file=durations <(cat "$durations" 2>/dev/null) file=sizes <(cut -d ' ' -f 2 <<<"$lines" | xargs wc -c 2>/dev/null) file=tests - <<<"$lines" |
    sort -k 1,1nr -k 2,2nr -k 4 | cut -d ' ' -f 3-
}

remember_durations() {
  [ -s "$work/durations" ] && mkdir -p "${durations%/*}" || return 0
  cat "$durations" "$work/durations" 2>/dev/null | awk '{ last[$1 " " $2] = $0 } END { for (test in last) print last[test] }' |
    sort >"$durations.$$"
  mv "$durations.$$" "$durations"
}

run_all() {
  local tests test part alone=()
  mapfile -t tests < <(longest_first)
  [ "$planned" -gt "$ended" ] || planned=$((ended + ${#tests[@]}))
  for test in "${tests[@]}"; do
    part=${test%% *}
    if has_tag "${test#* }" alone; then alone+=("$test"); else "$1" "${test#* }"; fi
  done
  for test in "${alone[@]}"; do
    finish
    part=${test%% *}
    "$1" "${test#* }"
  done
  finish
  remember_durations
}

# over_budget PART SECONDS: names the files of this run whose part took more processor time.
over_budget() {
  [ -e "$work/durations" ] || return 0
  sort -k 4,4nr "$work/durations" | awk -v part="$1" -v budget="$2" '
    $1 == part && $4 > 1000 * budget { printf "over its budget of %d s of processor time: %s (%.0f s)\n", budget, $2, $4 / 1000 }'
}

summary() {
  [ ${#skips[@]} -eq 0 ] || printf 'skipped: %s\n' "${skips[@]}" | sort
  [ ${#failed_tests[@]} -eq 0 ] || printf 'failed: %s\n' "${failed_tests[@]#* }" | sort
  echo "$passed passed, $failed failed, ${#skips[@]} skipped"
  [ "$failed" -eq 0 ] && [ $((passed + ${#skips[@]})) -gt 0 ]
}
