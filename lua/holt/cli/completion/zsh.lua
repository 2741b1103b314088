--- The completion of `holt` for zsh.
local catalog = require("holt.cli.lib.help.catalog")
local quote = require("holt.util.shell").quote

local OPENING = [[
#compdef holt
# zsh completion of holt, made by `holt completion zsh`.

_holt_nodes() {
  local -a names
  names=(${(f)"$(holt completion --nodes 2>/dev/null)"})
  compadd -a names
}

_holt_verbs() {
  local -a verbs
  verbs=("$@")
  _describe -t commands command verbs
}

_holt() {
  if ((CURRENT == 2)); then
    _holt_verbs@VERBS
    return
  fi
  local verb=$words[2]
  shift words
  ((CURRENT--))
  if ((CURRENT > 2)); then
    case "$verb $words[2]" in
      (@INNER)
        verb="$verb $words[2]"
        shift words
        ((CURRENT--))
        ;;
    esac
  fi
  case $verb in
]]

local CLOSING = [[
  esac
}

if [ "$funcstack[1]" = _holt ]; then
  _holt "$@"
else
  compdef _holt holt
fi
]]

-- Text within a specification of _arguments or _describe.
local function escape(text)
  return (text:gsub("[%[%]:\\]", "\\%0"))
end

local function action(offer)
  if type(offer) == "table" then
    return "(" .. table.concat(offer, " ") .. ")"
  end
  return ({ files = "_files", folders = "_files -/", nodes = "_holt_nodes" })[offer] or " "
end

local function described(words, verb)
  return quote(words .. ":" .. escape(catalog.sentence(verb)))
end

-- The specifications of a flag, one for each of its names.
local function flag_lines(flag)
  local long, short = "--" .. flag[1], flag[2] and "-" .. flag[2]
  local value = flag.value and (":%s:%s"):format(escape(flag.value), action(catalog.flag_offer(flag))) or ""
  local others = flag.is_repeatable and "*" or short and ("(%s %s)"):format(long, short) or ""
  local lines = { quote(("%s%s%s[%s]%s"):format(others, long, flag.value and "=" or "", escape(flag.help), value)) }
  if short then
    lines[2] = quote(("%s%s%s[%s]%s"):format(others, short, flag.value and "+" or "", escape(flag.help), value))
  end
  return lines
end

local function argument_line(verb)
  if not verb.arguments or verb.arguments.max == 0 then
    return nil
  end
  return quote(("*:%s:%s"):format(escape(verb.arguments.names), action(catalog.argument_offer(verb))))
end

-- A verb that has verbs of its own offers them in the place of its first argument.
local function inner_line(entries, place)
  local words = {}
  for i, name in ipairs(entries[place].verbs) do
    words[i] = described(name, entries[place + i].verb)
  end
  return ("      [[ $CURRENT == 2 && $words[2] != -* ]] && _holt_verbs %s\n"):format(table.concat(words, " "))
end

---@param entries holt.CatalogEntry[]
---@return string
return function(entries)
  local verbs, inner, cases = {}, {}, {}
  for place, entry in ipairs(entries) do
    if entry.words:find(" ", 1, true) then
      inner[#inner + 1] = ('"%s"'):format(entry.words)
    else
      verbs[#verbs + 1] = " \\\n      " .. described(entry.words, entry.verb)
    end
    local lines = {}
    for _, flag in ipairs(catalog.flags(entry.verb)) do
      table.move(flag_lines(flag), 1, 2, #lines + 1, lines)
    end
    lines[#lines + 1] = argument_line(entry.verb)
    cases[#cases + 1] = ('    ("%s")\n%s      _arguments -s -S \\\n        %s\n      ;;\n'):format(entry.words,
      #entry.verbs > 0 and inner_line(entries, place) or "", table.concat(lines, " \\\n        "))
  end
  local opening = OPENING:gsub("@(%u+)", { INNER = table.concat(inner, "|"), VERBS = table.concat(verbs) })
  return opening .. table.concat(cases) .. CLOSING
end
