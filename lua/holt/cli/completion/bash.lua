--- The completion of `holt` for bash. It needs no other package.
local catalog = require("holt.cli.lib.help.catalog")

local OPENING = [=[
# bash completion of holt, made by `holt completion bash`.

# Names of nodes are quoted, and never expanded: they may hold $(...).
_holt_nodes() {
  local name
  while IFS= read -r name; do
    printf -v name %q "$name"
    [[ $name == "$2"* ]] && COMPREPLY+=("$name")
  done < <("$1" completion --nodes 2>/dev/null)
}

_holt() {
  local cur=${COMP_WORDS[COMP_CWORD]} prev=${COMP_WORDS[COMP_CWORD-1]} verb=${COMP_WORDS[1]} inner=${COMP_WORDS[2]} offer=
  COMPREPLY=()
  if [[ $cur == = ]]; then
    cur=
  elif [[ $prev == = ]]; then
    prev=${COMP_WORDS[COMP_CWORD-2]}
  fi
  if ((COMP_CWORD > 2)); then
    case "$verb $inner" in
      @INNER) verb="$verb $inner" ;;
    esac
  fi
  if ((COMP_CWORD == 1)); then
    offer="@VERBS --help --version"
  else
    case "$verb $prev" in
]=]

local MIDDLE = [=[
      *)
        if [[ $cur == -* ]]; then
          case $verb in
]=]

local BETWEEN = [=[
          esac
        else
          case $verb in
]=]

local CLOSING = [=[
          esac
        fi
        ;;
    esac
  fi
  case $offer in
    :files) compopt -o filenames 2>/dev/null; mapfile -t COMPREPLY < <(compgen -f -- "$cur") ;;
    :folders) compopt -o filenames 2>/dev/null; mapfile -t COMPREPLY < <(compgen -d -- "$cur") ;;
    :nodes) _holt_nodes "$1" "$cur" ;;
    *) mapfile -t COMPREPLY < <(compgen -W "$offer" -- "$cur") ;;
  esac
}
complete -F _holt holt
]=]

local function offer_text(offer)
  return type(offer) == "table" and table.concat(offer, " ") or offer and ":" .. offer or ""
end

local function names_of(flag)
  return flag[2] and { "--" .. flag[1], "-" .. flag[2] } or { "--" .. flag[1] }
end

-- One case: these words, and what is offered then.
local function case(indent, patterns, offer)
  return ('%s%s) offer="%s" ;;\n'):format((" "):rep(indent), patterns, offer)
end

---@param entries holt.CatalogEntry[]
---@return string
return function(entries)
  local verbs, inner, values, flags, arguments = {}, {}, {}, {}, {}
  for _, entry in ipairs(entries) do
    local quoted = ('"%s"'):format(entry.words)
    table.insert(entry.words:find(" ", 1, true) and inner or verbs, entry.words:find(" ", 1, true) and quoted or entry.words)
    local known = {}
    for _, flag in ipairs(catalog.flags(entry.verb)) do
      known[#known + 1] = "--" .. flag[1]
      if flag.value then
        local patterns = {}
        for i, name in ipairs(names_of(flag)) do
          patterns[i] = ('"%s %s"'):format(entry.words, name)
        end
        values[#values + 1] = case(6, table.concat(patterns, "|"), offer_text(catalog.flag_offer(flag)))
      end
    end
    flags[#flags + 1] = case(12, quoted, table.concat(known, " "))
    local offer = offer_text(#entry.verbs > 0 and entry.verbs or catalog.argument_offer(entry.verb))
    if offer ~= "" then
      arguments[#arguments + 1] = case(12, quoted, offer)
    end
  end
  local opening = OPENING:gsub("@(%u+)", { INNER = table.concat(inner, "|"), VERBS = table.concat(verbs, " ") })
  return opening .. table.concat(values) .. MIDDLE .. table.concat(flags) .. BETWEEN .. table.concat(arguments) .. CLOSING
end
