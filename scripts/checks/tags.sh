# shellcheck shell=bash
# The test files, and what each says of itself. Within its first ten lines a file may have "-- Tags: WORD ...", in C "/* Tags: WORD ... */".
# A single spec, or a describe block, leaves the quick tier by a tag at the end of its name.
SPEC_TAGS=slow,server,browser,tool # as in: it("shows the queues #browser", ...)

# A file with one of these needs is not in the quick tier.
NEEDS=(
  server  # a server of the connectors: Redis, PostgreSQL, Mosquitto or NATS
  browser # Chromium
  tool    # another program that only `scripts/setup --test` installs, such as nginx, npm, clang or MkDocs
  release # the program or the commit of the previous release
  alone   # the machine alone: it uses fixed ports, or depends on the pace of the processor or the disk
)

# A file with one of these tags is skipped if the build has left that optional part out.
declare -A FILES_OF_PART=(
  [schemas]=holt_schema.so
  [http]='http/wire.so http/curl.so'
  [redis]=redis/replies.so
  [postgres]=postgres/libpq.so
  [mqtt]=mqtt/handle.so
  [nats]=nats/line.so
)

# These change how a file is run.
EXTRAS=(
  asan   # .ci/run runs it under the address and undefined sanitizers too
  tsan   # scripts/check runs it under the thread sanitizer too
  twice  # its simulations repeat their first seed in every tier, to show that they are deterministic
  once   # its simulations do not repeat their first seed even in scripts/test --long, since each has only one
  timers # scripts/test --long runs it with the default timers too
)

# With `sample=N` the quick tier runs a fixed sample of the file's specs, one in N, and the slow tier the others.
sample_of() { if [[ ${tags_of[$1]:-} =~ \ sample=([0-9]+) ]]; then echo "${BASH_REMATCH[1]}"; else echo 1; fi; }

# A caller that runs one file names it in $only_file, which saves reading the tags of all others.
all_tests() {
  local roots=(spec examples)
  [ -z "${only_file:-}" ] || roots=("$only_file")
  find "${roots[@]}" \( -name '*_spec.lua' -o -name 'test_*.c' -o -name 'fuzz_*.c' \) -type f 2>/dev/null | sort
}

declare -A tags_of=() # By path, with a space before and after each word.

# Further tags follow from the text: `mixed` if both tiers have a part of the file, each tag of its specs with the "#", and `upgrades` if
# specs start the previous release.
read_tags() {
  local path words
  while read -r path words; do
    tags_of[$path]="${tags_of[$path]:- }$words "
  done < <(all_tests | xargs -r awk -v pattern=" #(${SPEC_TAGS//,/|})(\"| #)" '
    function tell(word) { if (!seen[FILENAME, word]++) print FILENAME, word }
    FNR <= 10 && sub(/^(--|\/\*) Tags: /, "") { sub(/ *\*\/$/, ""); print FILENAME, $0; if (/sample=/) tell("mixed") }
    /require.?"spec\.helper\.releases"/ { tell("mixed"); tell("upgrades") }
    {
      while (index($0, " #") && match($0, pattern)) {
        $0 = substr($0, RSTART + 1)
        match($0, /^#[a-z]+/)
        tell("mixed")
        tell(substr($0, 1, RLENGTH))
      }
    }')
}
read_tags

has_tag() { # PATH WORD...: whether the file has one of these tags
  local word
  for word in "${@:2}"; do [[ ${tags_of[$1]:-} != *" $word "* ]] || return 0; done
  return 1
}

tagged() { # WORD...: the files that have one of these tags
  local path
  for path in "${!tags_of[@]}"; do ! has_tag "$path" "$@" || echo "$path"; done | sort
}

# Fails for a tag that means nothing, since a misspelt need would move a file to another tier.
check_tags() {
  local known=" ${NEEDS[*]} ${!FILES_OF_PART[*]} ${EXTRAS[*]} " path word status=0
  for path in "${!tags_of[@]}"; do
    for word in ${tags_of[$path]}; do
      [[ "$known mixed upgrades " != *" $word "* && ! $word =~ ^(#|sample=[1-9][0-9]*$) ]] || continue
      echo "$path: there is no tag '$word'. The tags are:${known}sample=N" >&2
      status=1
    done
  done
  return $status
}
