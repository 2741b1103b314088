# shellcheck shell=bash
# For scripts/setup: the modules that the system lacks for Lua 5.4 come from LuaRocks, into build/rocks.
: "${top:?}" "${tools:?}"
rocks=$top/build/rocks

# Prints the path of the program that runs Lua 5.4.
find_lua() {
  local name
  for name in lua5.4 lua54 lua; do
    "$name" -e 'os.exit(_VERSION == "Lua 5.4" and 0 or 1)' 2>/dev/null && command -v "$name" && return
  done
  return 1
}

# has_module NAME: Lua 5.4 can load it from the system or from build/rocks.
has_module() {
  local lua
  if ! lua=$(find_lua); then # The demo needs no interpreter, only cjson.
    compgen -G "/usr/lib*/lua/5.4/$1.so" >/dev/null || compgen -G "/usr/lib/*/lua/5.4/$1.so" >/dev/null
    return
  fi
  ROCKS=$rocks "$lua" -e "
    local rocks = os.getenv('ROCKS')
    package.path = rocks .. '/share/lua/5.4/?.lua;' .. rocks .. '/share/lua/5.4/?/init.lua;' .. package.path
    package.cpath = rocks .. '/lib/lua/5.4/?.so;' .. package.cpath
    require('$1')" 2>/dev/null
}

find_luarocks() { command -v luarocks || command -v luarocks-5.4; }

# provide_rock ROCK MODULE
provide_rock() {
  local luarocks source=()
  ! has_module "$2" || return 0
  find_lua >/dev/null || need "the rock $1" lua5.4
  find_luarocks >/dev/null || need "the rock $1" luarocks make unzip curl ca-certificates
  install_missing
  ! has_module "$2" || return 0 # The interpreter may look in more places.
  if ! luarocks=$(find_luarocks); then
    echo "This system has no $1 for Lua 5.4, and no luarocks to install it with. Install one of the two." >&2
    return 1
  fi
  [ -z "${HOLT_ROCKS:-}" ] || source=(--only-server "$HOLT_ROCKS")
  echo "This system has no $1 for Lua 5.4. Installing the rock into build/rocks." >&2
  "$luarocks" --lua-version 5.4 --tree "$rocks" "${source[@]}" install "$1" >"${log:?}" 2>&1 </dev/null && has_module "$2" && return
  cat "$log" >&2
  echo "The rock $1 could not be installed; the output of luarocks is above. HOLT_ROCKS can name a folder of rocks." >&2
  return 1
}

# The tests call lua5.4 and busted by these names, with build/tools at the start of PATH.
provide_test_commands() {
  local lua
  lua=$(find_lua) || return 0
  if [ "${lua##*/}" != lua5.4 ]; then
    mkdir -p "$tools"
    ln -sf "$lua" "$tools/lua5.4"
  fi
  if [ -d "$rocks/share/lua/5.4/busted" ] || ! command -v busted >/dev/null; then
    mkdir -p "$tools"
    [ "$tools/busted" -ef "$top/scripts/systems/busted" ] || ln -sf "$top/scripts/systems/busted" "$tools/busted"
  fi
}
