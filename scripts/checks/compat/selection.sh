# shellcheck shell=bash disable=SC2034,SC2154 # for the caller
# Which files and specs of the last release `scripts/check released` runs. The functions filter the paths on standard input.

# These files are not about public behaviour.
files_left_out=(
  # They check the repository, its build and its packages.
  'project/(backend|bytecode|coming_from|convention|defaults|figures|guarantees|install|kubernetes|layers|limits_page|loading)'
  'project/(library_versions|measures|package|parts|pod_security|purity|reference|released|scripts|setup|site|timers|types)'
  'clients/again_all' 'outside/columns'
  # They need the programs of still earlier releases, with which today's specs run.
  'compat/([a-z_]*upgrade|mixed|verbs|workflow_[a-z]+)'
  # They call the private functions of holt.core, or plant faults in private modules.
  'script/wrong_values' 'workflow/workflow_planted'
)

# The same for single specs of other files, as Lua patterns of their names.
SPECS_LEFT_OUT=(
  '^the documentation has ' '^the documentation links ' '^the documentation names ' '^docs/internals' '^docs/start/install.md'
  '^the documentation would fail for a page that names ' '^lua/holt/types/' 'tells the editor where the types are'
  '%(HOLT_OLD' '%(HOLT_0_' '%(HOLT_PREVIOUS' '^the programs of release '
)

# The folders of the specs of shared objects.
SHARED='(emitter|map|queue|lock|txn|schedule|objects)'

# The continuous build has three minutes on two cores for these.
files_of_ci=(
  'examples/[a-z]+/[a-z_]+' 'project/(docs|guide|readme)'
  'http/(libraries(_node|_python)?|api|api_values|api_workflows|http_client|http_server)'
  'cli/(control|deploy|import|operations|queue_cli|running|shell_verbs|up|verb_convention|workflow_cli)'
  'bus/(call|groups|node)' 'clients/client_(calls|reads|writes)' 'cluster/(cluster|members|restore)'
  "$SHARED/(arguments|collections|emitters|fences|held|job_(cancel|life|outcomes|replies|steering)|jobs|maps)"
  "$SHARED/(queue_options|queues|ranges|revisions|schedule|tenants|transactions|workers)"
  "$SHARED/([a-z]+_calls|counters|locks|map_ttl|map_watch)"
  'compat/(hamok|hyperemitter|modules|verbose)' 'journal/journal(_cli|_group)?' 'kit/(kit|project|sim_history)'
  'outside/(mqtt_bridge|nats_bridge|net|postgres_session|udp)' 'security/(rules|tokens)'
  'script/(codec|json|process_file|raised|reload|require|schema|stop|tasks)'
  'workflow/workflow_(branches|children|signals|steps|undos|waits)'
)

public_files() { grep '_spec\.lua$' | grep -vE -f <(printf '^spec/%s_spec\n' "${files_left_out[@]}"); }

without_tags() { sed -E 's/ #(slow|server|browser|tool)//g'; }

# loses_lines PATH: whether today's file or folder lacks a line of the release. A spec may have moved to another folder.
loses_lines() {
  local file today
  for file in $(git diff --name-only --diff-filter=a --no-renames "$released" -- "$1"); do
    today=$file
    [[ -e $file || $file != spec/* ]] || today=$(compgen -G "spec/*/${file##*/}")
    [ -e "$today" ] || return 0
    [[ $'\n'$(diff <(git show "$released:$file" | without_tags) <(without_tags <"$today")) != *$'\n<'* ]] || return 0
  done
  return 1
}

# Today's tiers run a file again that has only grown. The specs of the manual, the examples and the libraries read further files.
not_run_today() {
  local path
  while read -r path; do
    case $path in
      spec/project/* | spec/http/libraries*) echo "$path" ;;
      examples/*) ! loses_lines "${path%/*}" || echo "$path" ;;
      *) ! loses_lines "$path" || echo "$path" ;;
    esac
  done
}

# The example of bugs searches many seeds for each bug.
ci_files() { public_files | grep -E -f <(printf '^(spec/)?%s_spec\n' "${files_of_ci[@]}") | grep -v '^examples/bugs/' | not_run_today; }
