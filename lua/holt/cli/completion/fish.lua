--- The completion of `holt` for fish.
local catalog = require("holt.cli.lib.help.catalog")

local OPENING = [[
# fish completion of holt, made by `holt completion fish`.
function __holt_is --description 'Whether the command line is for this command of holt'
    set -l words (commandline -opc)
    set -l verb "$words[2]"
    if test (count $words) -gt 2; and contains -- "$words[2] $words[3]" @INNER
        set verb "$words[2] $words[3]"
    end
    test "$verb" = "$argv"
end

complete -c holt -f
complete -c holt -n '__holt_is ""' -l version -d 'print the version'
]]

local function quote(text)
  return "'" .. text:gsub("[\\']", "\\%0") .. "'"
end

local OFFERS = {
  files = " -F",
  folders = " -a '(__fish_complete_directories)'",
  nodes = " -a '(holt completion --nodes 2>/dev/null)'",
}

local function offer_options(offer)
  return type(offer) == "table" and " -a " .. quote(table.concat(offer, " ")) or OFFERS[offer] or ""
end

local function line(words, options, description)
  return ("complete -c holt -n %s%s%s\n"):format(quote('__holt_is "' .. words .. '"'), options,
    description and " -d " .. quote(description) or "")
end

---@param entries holt.CatalogEntry[]
---@return string
return function(entries)
  local inner, lines = {}, {}
  for _, entry in ipairs(entries) do
    local outer, name = entry.words:match("^(%S+) (%S+)$")
    if outer then
      inner[#inner + 1] = quote(entry.words)
    end
    lines[#lines + 1] = line(outer or "", " -a " .. (name or entry.words), catalog.sentence(entry.verb))
    local offer = catalog.argument_offer(entry.verb)
    if offer then
      lines[#lines + 1] = line(entry.words, offer_options(offer))
    end
    for _, flag in ipairs(catalog.flags(entry.verb)) do
      local options = " -l " .. flag[1] .. (flag[2] and " -s " .. flag[2] or "")
      if flag.value then
        local offer_of_flag = catalog.flag_offer(flag)
        options = options .. (offer_of_flag == "files" and " -r" or " -x") .. offer_options(offer_of_flag)
      end
      lines[#lines + 1] = line(entry.words, options, flag.help)
    end
  end
  return OPENING:gsub("@INNER", (table.concat(inner, " "):gsub("%%", "%%%%"))) .. table.concat(lines)
end
