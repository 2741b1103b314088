# shellcheck shell=bash disable=SC2034 # for the callers
# The earlier commits that upgrades start from and linters compare with. The file `released` has the releases from 0.2 on, the newest first.
{
  read -r released && read -r released_0_7 && read -r released_0_6 && read -r released_0_5 &&
    read -r released_0_4 && read -r released_old && read -r released_older
} <scripts/checks/released
untyped=e1a928dd97da301c63092f44efd172aa484027aa # its Lua files are older than the type checker; no release moves this
oldest=$untyped                                  # release 0.1, which has no quota and serves no clients

# has_commit COMMIT WHAT: whether this clone has that commit; if not, it names WHAT as skipped.
has_commit() {
  git cat-file -e "$1^{commit}" 2>/dev/null && return 0
  echo "skipped: $2: THIS CLONE LACKS THE COMMIT ${1:0:7}; get it with: git fetch --unshallow"
  return 1
}

# provide_release VARIABLE COMMIT: exports the path of that commit's program, built without optimisation, unless the variable is set.
provide_release() {
  local folder=build/released/${2:0:7}
  [ -z "${!1:-}" ] && has_commit "$2" "the specs with $1" || return 0
  export "$1=$PWD/$folder/build/holt"
  [ ! -x "${!1}" ] || return 0
  echo "Building the release ${2:0:7} for the upgrade specs ..." >&2
  rm -rf "$folder" && mkdir -p "$folder" && git archive "$2" | tar -x -C "$folder" || return 1
  cmake -S "$folder" -B "$folder/build" -G Ninja -DCMAKE_BUILD_TYPE=None -DHOLT_DEVELOP=OFF -DHOLT_SCHEMAS=OFF \
    -DCMAKE_COMPILE_WARNING_AS_ERROR=OFF >"$folder/log" 2>&1 &&
    cmake --build "$folder/build" -j "$(nproc)" --target holt >>"$folder/log" 2>&1 && return 0
  tail -n 50 "$folder/log"
  echo "The release ${2:0:7} does not build here."
  return 1
}

provide_releases() {
  provide_release HOLT_PREVIOUS "$released" && provide_release HOLT_0_7 "$released_0_7" &&
    provide_release HOLT_0_6 "$released_0_6" && provide_release HOLT_0_5 "$released_0_5" &&
    provide_release HOLT_0_4 "$released_0_4" && provide_release HOLT_OLD "$released_old" &&
    provide_release HOLT_OLDER "$released_older" && provide_release HOLT_OLDEST "$oldest"
}
