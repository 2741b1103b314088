# shellcheck shell=bash
# Runs tests side by side, prints a line for each as it ends, and counts them. The caller provides $work, an empty folder.
#
#   start KIND LABEL COMMAND...   KIND says how to read the output: unit (cmocka), spec (busted), plain (the status)
#   finish                        waits for all that were started
#   summary                       names what was skipped, prints the totals, and fails unless all is well
: "${work:?}"
# shellcheck source=scripts/checks/parts.sh
. "$(dirname "${BASH_SOURCE[0]}")/parts.sh"

# For plain Lua and for copies of the program, which do not look in build/rocks.
[ ! -d build/rocks/lib ] || export LUA_CPATH="$PWD/build/rocks/lib/lua/5.4/?.so;${LUA_CPATH:-;}"

# These use fixed ports, or depend on the pace of the processor or the disk.
# shellcheck disable=SC2034 # for the caller
ALONE='/(crowd|faults|install|rolling|watchdog)_spec'

test_jobs=${HOLT_TEST_JOBS:-$((2 * $(nproc)))}
test_limit=1800 # seconds
passed=0
failed=0
skips=()
declare -A running=() # kinds by label

start() {
  local files=$work/${2//\//_} why
  if why=$(why_skipped "$2"); then
    skips+=("$2: the whole file ($why)")
    printf '  %-5s %s\n' skip "$2"
    return
  fi
  await_fewer "$test_jobs"
  running[$2]=$1
  {
    local started=$SECONDS
    # On a busy machine any code holds the loop for long, and that warning would be in the output that specs compare.
    [ "$1" != spec ] || grep -qE 'held the loop|handler_warning|slow_handler' "$2" || export HOLT_HANDLER_WARNING=0
    timeout -k 10 "$test_limit" "${@:3}" >"$files.log" 2>&1 </dev/null
    echo "$? $((SECONDS - started))" >"$files.end"
  } &
}

await_fewer() { while collect && [ ${#running[@]} -ge "$1" ]; do sleep 0.1; done; }

finish() { await_fewer 1; }

collect() {
  local label
  for label in "${!running[@]}"; do
    [ -s "$work/${label//\//_}.end" ] || continue
    report "${running[$label]}" "$label"
    unset 'running[$label]'
  done
}

# A reader takes a log and prints "PASSED FAILED", then a line for each test that was skipped; nothing if the log breaks off.
# A third number is that of the failures that count as skipped, because the build left a part out.
read_plain() { echo 1 0; }

read_unit() {
  awk '/^\[  PASSED  \] [0-9]+ test/ { passed += $4; has_ended = 1 }
       /^\[  FAILED  \] [0-9]+ test/ { failed += $4 }
       /^\[  FAILED  \] [^ ]+: [0-9]+ test/ { failed += $5 }
       /^\[  SKIPPED \] / && !/listed below/ && !seen[$0]++ { names = names "\n" substr($0, 14) }
       END { if (has_ended) print passed, failed + 0 names }' "$1"
}

# A skip has three lines: its place, its name, and why. A failure has its place, its name, and a message of any length.
read_spec() {
  LEFT_OUT=$(left_out) awk '
    BEGIN { split(ENVIRON["LEFT_OUT"], notes, "\n") }
    /^[0-9]+ success(es)? \/ [0-9]+ failures? \/ [0-9]+ errors? / { passed = $1; failed = $4 + $7; has_ended = 1 }
    /^Pending -> / { getline name; getline why; sub(/^[^ ]+:[0-9]+: /, "", why); names = names "\n" name (why ? " (" why ")" : "") }
    /^(Failure|Error) -> / { getline name; is_failure = 1 }
    is_failure {
      for (i in notes) {
        if (!is_failure || !index($0, notes[i])) continue
        names = names "\n" name " (" notes[i] ")"
        failed--
        excused++
        is_failure = 0
      }
    }
    END { if (has_ended) print passed, failed, excused + 0 names }' "$1"
}

report() {
  local label=$2 log=$work/${2//\//_}.log status seconds ok bad excused lines name verdict=ok more=
  read -r status seconds <"${log%.log}.end"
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
  for name in "${skipped[@]}"; do skips+=("$label: $name"); done
  [ "$ok" -gt 0 ] || verdict=skip
  [ "$bad" -eq 0 ] || { verdict=FAIL more=", $bad failed"; }
  [ ${#skipped[@]} -eq 0 ] || more+=", ${#skipped[@]} skipped"
  printf '  %-5s %-44s %5d passed %5d s%s\n' "$verdict" "$label" "$ok" "$seconds" "$more"
  [ "$bad" -eq 0 ] || grep -avE '^\[ +(RUN|OK) +\]' "$log" | awk 'NR <= 100 { print } { last = $0 } END { if (NR > 100) print "...\n" last }' |
    sed 's/^/        /'
}

summary() {
  [ ${#skips[@]} -eq 0 ] || printf 'skipped: %s\n' "${skips[@]}" | sort
  echo "$passed passed, $failed failed, ${#skips[@]} skipped"
  [ "$failed" -eq 0 ] && [ $((passed + ${#skips[@]})) -gt 0 ]
}

# The names on standard input, those of long tests first: a long one that starts last keeps all waiting.
longest_first() {
  sort | awk '/_sim|_search|_power|_book|faults|lifecycle|cancels|contract|wrong_values|kept|survival|stop_|jobs_|delivery|leadership|emitters|http_/ { print; next }
              { rest = rest $0 "\n" } END { printf "%s", rest }'
}
