# shellcheck shell=bash
# Which tests cannot run because the build left an optional part out. The build puts a note, FILE.missing, in the place of the part.
#
# A test file with the tag of that part is skipped as a whole (tags.sh). In any other file, a spec counts as skipped if its failure
# quotes the note.

parts_folder() {
  local program=${HOLT_PROGRAM:-build/release/holt}
  echo "${program%/*}/lib/holt"
}

# Prints a line for each part that is left out, as in "built without libnats 3.4 or later".
left_out() { find "$(parts_folder)" -name '*.missing' -exec grep -ho 'built without [^:]*' {} + 2>/dev/null; }

# why_skipped TEST: prints such a line if the whole file needs a part that is left out, and fails otherwise.
why_skipped() {
  local part file
  for part in "${!FILES_OF_PART[@]}"; do
    has_tag "$1" "$part" || continue
    for file in ${FILES_OF_PART[$part]}; do
      grep -so 'built without [^:]*' "$(parts_folder)/$file.missing" && return
    done
  done
  return 1
}
