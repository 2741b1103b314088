# shellcheck shell=bash disable=SC2034 # for the callers
# The earlier commits that upgrades start from and linters compare with. The file `released` has that of the previous release.
read -r released <scripts/checks/released
untyped=e1a928dd97da301c63092f44efd172aa484027aa # its Lua files are older than the type checker; no release moves this

# has_commit COMMIT WHAT: whether this clone has that commit; if not, it names WHAT as skipped.
has_commit() {
  git cat-file -e "$1^{commit}" 2>/dev/null && return 0
  echo "skipped: $2: THIS CLONE LACKS THE COMMIT ${1:0:7}; get it with: git fetch --unshallow"
  return 1
}

# Exports HOLT_PREVIOUS, unless it is set: the path of the previous release's program, built without optimisation.
provide_previous_release() {
  local folder=build/released/${released:0:7}
  [ -z "${HOLT_PREVIOUS:-}" ] && has_commit "$released" "the specs with the previous release" || return 0
  export HOLT_PREVIOUS=$PWD/$folder/build/holt
  [ ! -x "$HOLT_PREVIOUS" ] || return 0
  echo "Building the release ${released:0:7} for the upgrade specs ..." >&2
  rm -rf "$folder" && mkdir -p "$folder" && git archive "$released" | tar -x -C "$folder" || return 1
  cmake -S "$folder" -B "$folder/build" -G Ninja -DCMAKE_BUILD_TYPE=None -DHOLT_DEVELOP=OFF -DHOLT_SCHEMAS=OFF \
    -DCMAKE_COMPILE_WARNING_AS_ERROR=OFF >"$folder/log" 2>&1 &&
    cmake --build "$folder/build" -j "$(nproc)" --target holt >>"$folder/log" 2>&1 && return 0
  tail -n 50 "$folder/log"
  echo "The release ${released:0:7} does not build here."
  return 1
}
