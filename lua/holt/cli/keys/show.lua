--- holt keys show: the certificates of an authority, or what a file of PEM holds.
local core = require("holt.core")
local folder = require("holt.cli.keys.folder")
local index = require("holt.cli.keys.index")
local json = require("holt.json")
local lists = require("holt.util.lists")
local paths = require("holt.util.paths")
local pem = require("holt.util.pem")
local term = require("holt.cli.lib.term")
local tls_secret = require("holt.util.tls_secret")
local transfer = require("holt.cli.lib.transfer")

local COLOURS = { revoked = "red", expired = "red", ["ends soon"] = "yellow", replaced = "dim", good = "green" }

local function rules_of(entry)
  local rules = json.array()
  for rule in (entry.rules or ""):gmatch("[^;\n]+") do
    rules[#rules + 1] = rule:gsub("%c", "?"):match("^%s*(.-)%s*$")
  end
  return rules
end

local ENDINGS = { keys = true, pem = true, key = true, crt = true, crl = true } -- of files, not of nodes' names

-- For programs; dates as in the index.
local function object_of(entry, now)
  local object = { name = entry.name, serial = entry.serial, from = index.date(entry.from), expires = index.date(entry.expires) }
  object.revoked = entry.revoked and index.date(entry.revoked)
  object.days_left, object.state, object.rules = index.days_left(entry, now), index.state(entry, now), rules_of(entry)
  if (entry.chain_expires or entry.expires) < entry.expires then
    object.authority_expires = index.date(entry.chain_expires)
  end
  object.hosts = entry.hosts
  object.issuer, object.is_authority, object.has_key = entry.issuer, entry.is_authority, entry.has_key
  return object
end

local function print_table(issued, now)
  local width = 4
  for _, entry in ipairs(issued) do
    width = math.max(width, utf8.len(entry.name) or #entry.name)
  end
  local function pad(text)
    return text .. (" "):rep(width - (utf8.len(text) or #text))
  end
  if #issued > 0 then
    term.print(pad("name") .. "  good until  days left  state      rules")
  end
  for _, entry in ipairs(issued) do
    local state = index.state(entry, now)
    local line = ("%s  %s  %9d  %s  %s"):format(pad(entry.name), index.date(entry.expires):sub(1, 10), index.days_left(entry, now),
      term.paint(1, COLOURS[state], ("%-9s"):format(state)), table.concat(rules_of(entry), "; "))
    term.print((line:gsub("%s+$", "")))
  end
end

local function print_details(entry, now)
  local state = index.state(entry, now)
  local days = state ~= "revoked" and state ~= "expired" and (", %d days left"):format(index.days_left(entry, now)) or ""
  term.print((entry.is_authority and "authority  " or "node       ") .. entry.name)
  term.print("state      " .. term.paint(1, COLOURS[state], state) .. days)
  term.print("good       " .. index.date(entry.from) .. " to " .. index.date(entry.expires))
  if (entry.chain_expires or entry.expires) < entry.expires then
    term.print("           but a CA certificate in its chain expires on " .. index.date(entry.chain_expires))
  end
  if entry.revoked then
    term.print("revoked    " .. index.date(entry.revoked))
  end
  term.print("serial     " .. entry.serial)
  if entry.issuer and not entry.is_authority then
    term.print("issuer     " .. entry.issuer .. (entry.is_vouched and "" or ", which is NOT in this file"))
  end
  if entry.hosts then
    term.print("hosts      " .. table.concat(entry.hosts, ", "))
  end
  for i, rule in ipairs(rules_of(entry)) do
    term.print((i == 1 and "rules      " or "           ") .. rule)
  end
end

local function print_all(list, values, now)
  for i, entry in ipairs(list) do
    if values.json then
      term.print(assert(json.encode(object_of(entry, now))))
    else
      if i > 1 then
        term.print("")
      end
      print_details(entry, now)
    end
  end
end

-- What a file holds besides certificates, and what is wrong with it.
local function tell_file(found, path)
  for _, list in ipairs(found.lists) do
    term.note("%s holds revocation list %d of %s", path, list.number, list.issuer)
  end
  if found.has_key and not lists.find_by(found.certificates, "has_key", true) then
    term.say("warning: the private key in %s fits none of its certificates", path)
  end
  local exposed = found.has_key and tls_secret.exposed_key(path)
  if exposed then
    term.say("warning: other users of this machine may read the private key in %s; chmod 600 %s", exposed, folder.quote(exposed))
  end
end

local function show_file(path, text, values)
  local found, err = core.keys_read(text)
  if not found then
    transfer.fail("%s: %s", path, tostring(err))
  end
  print_all(found.certificates, values, core.wall())
  tell_file(found, path)
  return 0
end

local function show_name(name, values)
  local issued, path = folder.issued(values)
  folder.find(issued, name, path)
  local list = {}
  for i = #issued, 1, -1 do
    list[#list + 1] = issued[i].name == name and issued[i] or nil
  end
  print_all(list, values, core.wall())
  return 0
end

local function show_issued(values)
  local issued, now, places = folder.issued(values), core.wall(), {}
  for place, entry in ipairs(issued) do
    places[entry] = place
  end
  table.sort(issued, function(a, b)
    if a.name == b.name then
      return places[a] > places[b] -- the newest first
    end
    return a.name < b.name
  end)
  if values.json then
    print_all(issued, values, now)
  else
    print_table(issued, now)
  end
  return 0
end

return {
  name = "keys show",
  usage = "holt keys show [NAME | FILE] [options]",
  summary = "Show certificates and when they expire. The command shows all issued certificates, those of one node, or the contents of any "
    .. 'PEM file. A certificate that expires in less than 30 days is marked "ends soon".',
  examples = {
    { "holt keys show", "list all certificates" },
    { "holt keys show n2", "list the certificates of one node, newest first" },
    { "holt keys show n2.keys", "show what a file contains, and whether its parts match" },
    { "holt keys show --json | jq -r 'select(.state == \"ends soon\").name'", "list the nodes whose certificates expire soon" },
  },
  flags = { folder.FLAG, { "json", help = "print one JSON object per certificate" } },
  arguments = { min = 0, max = 1, names = "[NAME | FILE]" },
  run = function(values, arguments)
    local word = arguments[1]
    if not word then
      return show_issued(values)
    elseif paths.exists(word .. "/tls.crt") then
      return show_file(word, transfer.must(tls_secret.read(word)), values)
    end
    local text, why = paths.read(word)
    local is_file = ENDINGS[word:match("%.(%l+)$")]
    if text and (is_file or text:find("-----BEGIN ", 1, true)) then
      return show_file(word, transfer.must(pem.decode_lists(text, word)), values)
    elseif is_file then
      transfer.fail("%s", why)
    end
    return show_name(word, values)
  end,
}
