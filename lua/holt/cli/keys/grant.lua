--- What a certificate is asked for with: the flags of `holt keys issue` and `renew`.
-- @module holt.cli.keys.grant
local core = require("holt.core")
local folder = require("holt.cli.keys.folder")
local host_names = require("holt.cli.keys.hosts")
local index = require("holt.cli.keys.index")
local lists = require("holt.util.lists")
local term = require("holt.cli.lib.term")
local transfer = require("holt.cli.lib.transfer")

local M = {}

M.DAYS = 365
M.FLAGS = {
  folder.FLAG,
  { "days", value = "N", help = "days for which the certificate is valid (default: 365)", kind = "integer", min = 1 },
  { "host", value = "HOST", is_repeatable = true,
    help = "an IP address or dotted DNS name at which HTTPS clients reach the node (default: the hosts of its previous certificate)" },
  { "allow", value = "RULE", is_repeatable = true,
    help = 'an allow rule, written "PERMISSION PATTERN"; anything that is not allowed is then denied, and the previous rules are dropped' },
  { "deny", value = "RULE", is_repeatable = true,
    help = 'a deny rule, written "PERMISSION PATTERN"; without --allow and --no-rules, it is added to the previous rules' },
  { "no-rules", help = "drop the rules of the node's previous certificate; the new one allows everything that no --deny forbids" },
}

---@class holt.GivenRules
---@field list string[]
---@field replaces boolean The rules of the previous certificate are dropped.

---The rules that the flags give.
---@param values table
---@return holt.GivenRules
function M.rules(values)
  local list = {}
  for _, word in ipairs({ "allow", "deny" }) do
    for _, rule in ipairs(values[word] or {}) do
      if rule:find("[;\n]") then
        transfer.fail("--%s '%s': one rule at a time; give --%s again for the next one", word, rule, word)
      end
      list[#list + 1] = word .. " " .. rule
    end
  end
  local allows = (values.allow or {})[1] ~= nil
  if values.no_rules and allows then
    transfer.fail("--no-rules cannot be combined with --allow, which drops the previous rules itself; give one or the other")
  end
  return { list = list, replaces = allows or values.no_rules == true }
end

---A rule with single spaces, so that equal rules have equal texts.
---@param rule string
---@return string
local function normalize(rule)
  return table.concat(lists.matches(rule, "%S+"), " ")
end

---@param entry? holt.Issued
---@return string[]
local function rules_of(entry)
  local text = entry and entry.rules
  return lists.matches(text or "", "[^;%s][^;\n]*")
end

---The rules that `others` lacks, each once.
---@param rules string[]
---@param others string[]
---@return string[]
local function difference(rules, others)
  local is_known, list = {}, {}
  for i, rule in ipairs(lists.joined(others, rules)) do
    if i > #others and not is_known[normalize(rule)] then
      list[#list + 1] = rule
    end
    is_known[normalize(rule)] = true
  end
  return list
end

---The rules of a new certificate, as one text. The empty text allows everything.
---@param given holt.GivenRules
---@param before? holt.Issued The last certificate of that name.
---@return string
local function rules_after(given, before)
  if given.replaces then
    return table.concat(given.list, ";")
  end
  local inherited = rules_of(before)
  return table.concat(lists.joined(inherited, difference(given.list, inherited)), ";")
end

---The note for a certificate that was replaced by one with other rules; nil if it is not valid.
---@param before? holt.Issued
---@return string|nil
function M.still_valid(before)
  if before and index.is_good(before, core.wall()) then
    return ("the previous certificate keeps its rules until %s; to invalidate it now, revoke the name, and then issue it again"):format(
      index.date(before.expires):sub(1, 10))
  end
end

---@param entry holt.Issued
---@param before? holt.Issued
local function tell_rules(entry, before)
  local rules = rules_of(entry)
  local dropped = difference(rules_of(before), rules)
  if rules[1] then
    term.note("%s has these rules: %s", entry.name, table.concat(rules, "; "))
  else
    term.note("%s has no rules, so it has all permissions", entry.name)
  end
  if dropped[1] then
    term.note("these rules of its previous certificate are dropped: %s", table.concat(dropped, "; "))
  end
  local has_changed = dropped[1] or difference(rules, rules_of(before))[1]
  local note = has_changed and M.still_valid(before)
  if note then
    term.note("%s", note)
  end
end

---The hosts that the flags give, or nil if they give none.
---@param values table
---@return string[]|nil
local function hosts_of(values)
  local hosts = {}
  for i, text in ipairs(values.host or {}) do
    hosts[i] = host_names.parse(text)
      or transfer.fail("--host '%s': expected an IP address or a DNS name with a dot, such as n1.example.org, without a port", text)
  end
  return hosts[1] and host_names.union(hosts)
end

---Issue a certificate. Print where the node's file is, its rules, and what to type next.
---@param authority holt.KeysFolder
---@param name string
---@param given holt.GivenRules
---@param values table The flags.
function M.issue(authority, name, given, values)
  local before = index.newest(authority.issued, name)
  local path, entry = authority:issue(name, rules_after(given, before), values.days or M.DAYS, hosts_of(values))
  term.print(path)
  tell_rules(entry, before)
  if entry.hosts then
    term.note("%s has these hosts: %s", entry.name, table.concat(entry.hosts, ", "))
  end
  term.note("%s has the keys that node %s needs, valid until %s. Copy it to the node's machine, and start the node with it:\n"
    .. "  scp %s HOST:\n  holt run node.lua --name %s --keys %s", path, entry.name, index.date(entry.expires):sub(1, 10),
    folder.quote(path), folder.quote(entry.name), folder.quote(path:match("[^/]*$")))
end

return M
