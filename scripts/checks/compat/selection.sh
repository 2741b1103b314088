# shellcheck shell=bash disable=SC2034,SC2154 # for the caller
# What `scripts/check released` runs of the previous release. Its specs serve only as the readers of its manual and its examples.

# These files follow pages of the manual from their first spec to their last.
readers=(spec/project/{containers,device_update,devices_tutorial,docs,guide,guide_launch}_spec.lua
  spec/project/{postgres_tutorial,readme,readme_outages,three_machines}_spec.lua)

# In these files, only the specs with "docs/" in their names follow a page.
partial_readers=(spec/http/libraries_spec.lua spec/kit/{kit,sim,sim_changes,sim_outbox,sim_outside}_spec.lua
  spec/map/remote_map_spec.lua spec/outside/{mqtt,postgres,postgres_outbox,redis}_spec.lua)

# These specs check the pages themselves, or the sources and packages of holt. They are Lua patterns.
SPECS_LEFT_OUT=(
  '^the documentation has ' '^the documentation links ' '^the documentation names ' '^the documentation would fail '
  'docs/internals' 'docs/HACKING' '^docs/start/install.md' '^lua/holt/types/'
)

specs_in() { git ls-tree -r --name-only "$released" "$@" | grep '_spec\.lua$'; }

all_programs() {
  printf '%s\n' "${readers[@]}" "${partial_readers[@]}"
  specs_in templates examples
}

# Today's tiers run each example that is unchanged.
ci_programs() {
  local path
  printf '%s\n' spec/project/{docs,guide,readme}_spec.lua
  specs_in templates
  for path in $(specs_in examples); do
    git diff --quiet "$released" -- "${path%/*}" || echo "$path"
  done
}
