# shellcheck shell=bash
# Which part of which test file a tier runs. Each function prints a line "PART PATH" for each of its files. The parts are:
#
#   quick    the specs without a tag in their name, or a sample of them, with one seed
#   slow     the other specs, with one seed
#   whole    all specs, with one seed
#   long     all specs, with all their seeds and sizes
#   timers   all specs, with the default timers
#
# The caller has read tags.sh.

has_need() { [[ $1 == spec/fuzz/* ]] || has_tag "$1" "${NEEDS[@]}"; }

quick_tier() {
  local path
  echo whole scripts/check-includes
  for path in $(all_tests); do has_need "$path" || echo quick "$path"; done
}

slow_tier() {
  local path
  for path in $(all_tests); do
    if has_need "$path"; then
      echo whole "$path"
    elif has_tag "$path" mixed; then
      echo slow "$path"
    fi
  done
}

all_tier() { { echo scripts/check-includes && all_tests; } | sed 's/^/whole /'; }

long_tier() {
  echo long scripts/checks/raft-bugs
  all_tests | sed 's/^/long /'
  tagged timers | sed 's/^/timers /'
}
