# shellcheck shell=bash
# Counts the tests in the log of one test program.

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
  LEFT_OUT=${left_out_notes:-} awk '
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
