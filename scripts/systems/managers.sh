# shellcheck shell=bash
# What scripts/setup does with dnf, apk and pacman; $manager says which. These functions take the place of those for apt.
# They enable no repository, and refresh no lists of pacman, which would make the installation a partial upgrade.
: "${manager:?}" "${top:?}"

declare -A package_for=() # by the name in Debian
while read -r debian dnf apk pacman; do
  [[ $debian =~ ^(#|$) ]] && continue
  case $manager in
    dnf) package_for[$debian]=$dnf ;;
    apk) package_for[$debian]=$apk ;;
    pacman) package_for[$debian]=$pacman ;;
  esac
done <"$top/scripts/systems/packages"

# names_here PACKAGE: what this system needs for that package of Debian
names_here() {
  local names=${package_for[$1]}
  [ "$names" != - ] || names="-$1"
  [ "$names" = . ] || echo "${names//,/ }"
}

is_installed() {
  [[ $1 != -* ]] || return 1
  case $manager in
    dnf) rpm -q --whatprovides "$1" ;;
    apk) apk info -e "$1" ;;
    pacman) pacman -T "$1" ;;
  esac >/dev/null 2>&1
}

# available NAME...: prints a name a line, among them those of the arguments that the repositories have. It needs no privileges.
available() {
  case $manager in
    dnf) dnf -q repoquery --qf '%{name}\n' "$@" ;;
    apk) apk search --no-cache -q -e "$@" ;;
    pacman) pacman -Slq ;;
  esac </dev/null
}

# Splits `missing` into the names that the repositories have, and the others.
sort_out() {
  local package name names=() listed=
  known=() unknown=()
  for package in "${missing[@]}"; do
    [[ $package != -* ]] || continue
    for name in ${package//|/ }; do names+=("$name"); done
  done
  if [ ${#names[@]} -gt 0 ]; then
    listed=$(available "${names[@]}") || echo "$manager could not list its packages; the reason is above." >&2
  fi
  for package in "${missing[@]}"; do
    for name in ${package//|/ }; do
      [[ $'\n'$listed$'\n' == *$'\n'"$name"$'\n'* ]] || continue
      known+=("$name")
      continue 2
    done
    unknown+=("${package%%|*}")
  done
}

install_known() {
  [ ${#known[@]} -gt 0 ] || return 0
  local command
  case $manager in
    dnf) command=(dnf install -y --setopt=install_weak_deps=False "${known[@]}") ;;
    apk) command=(apk add --no-cache "${known[@]}") ;;
    pacman) command=(pacman -S --needed --noconfirm "${known[@]}") ;;
  esac
  if [ "$(id -u)" -ne 0 ]; then
    command -v sudo >/dev/null || { echo "Run as root: ${command[*]}" >"${log:?}" && return 1; }
    command=(sudo "${command[@]}")
  fi
  echo "Installing: ${known[*]}" >&2
  "${command[@]}" >"$log" 2>&1 </dev/null
}

name_repositories() {
  case $manager in
    dnf) echo "On RHEL and its relatives, some packages are in the repositories CRB and EPEL, which scripts/setup does not enable." ;;
    apk) echo "Some packages are in the repository community, which scripts/setup does not enable." ;;
    pacman) echo "If the lists of packages are absent or old, run as root: pacman -Syu" ;;
  esac >&2
}

install_missing() {
  [ ${#missing[@]} -gt 0 ] || return 0
  local name has_sought=
  sort_out
  install_known || { [ "$manager" != pacman ] || name_repositories; fail; }
  for name in "${unknown[@]}"; do
    lacks "$name"
    [[ $name == -* ]] || has_sought=1
  done
  [ -z "$has_sought" ] || name_repositories
  missing=()
}
