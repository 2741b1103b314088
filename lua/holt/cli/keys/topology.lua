--- holt keys issue --topology: the keys that the nodes of a topology file still lack.
--
-- - All files go into the directory of the authority, because the paths in a topology may be those of other machines.
-- - The certificates for `http_keys` come from a second authority, in the subdirectory `http`.
-- - A valid file is replaced only if the topology gives the node other rules.
-- @module holt.cli.keys.topology
local addresses = require("holt.topology.addresses")
local advice = require("holt.cli.lib.launch.advice")
local core = require("holt.core")
local file_of = require("holt.link.grants").file_of
local folder = require("holt.cli.keys.folder")
local grant = require("holt.cli.keys.grant")
local host_names = require("holt.cli.keys.hosts")
local index = require("holt.cli.keys.index")
local lists = require("holt.util.lists")
local paths = require("holt.util.paths")
local rows = require("holt.topology.rows")
local term = require("holt.cli.lib.term")
local topology = require("holt.topology") ---@type table The public type has only the shapes.
local transfer = require("holt.cli.lib.transfer")

local IS_WILDCARD = lists.set({ "0.0.0.0", "::" })

---@class holt.WantedKeys
---@field name string Instances such as `worker#1` share the certificate of `worker`.
---@field rules? string Nil if the topology does not decide them.
---@field hosts string[]
---@field targets string[] The paths at which the node or its instances read the file.

---The hosts at which other machines reach a node, except those that would let it act under one of `names`.
---@param node holt.PlannedNode
---@param names string[]
---@return string[]
local function hosts_of(node, names)
  local hosts = {}
  for _, address in ipairs(lists.joined(addresses.all(node), { node.options.http })) do
    local host = host_names.parse(address:match("^(.*):%d+$") or "")
    if host and not IS_WILDCARD[host] and not core.address_is_local(address) then
      table.insert(hosts, host)
    end
  end
  return lists.filter(hosts, function(host)
    return not lists.any(names, function(name) return host_names.covers({ host }, name) end)
  end)
end

---The names of the topology's nodes and operators.
---@param plan holt.Plan
---@return string[]
local function names_in(plan)
  local names = {}
  for _, node in ipairs(plan.nodes) do
    names[node.name] = true
    for _, admin in ipairs(rows.listed(node.options.admin)) do
      names[tostring(admin)] = true
    end
  end
  return lists.keys(names)
end

---@param nodes holt.PlannedNode[]
---@param option "keys"|"http_keys"
---@param names string[] No host may be one of these.
---@return holt.WantedKeys[]
local function wanted_by(nodes, option, names)
  local list = {}
  for _, node in ipairs(nodes) do
    local name = rows.certificate_name(node.name)
    local wanted = lists.find_by(list, "name", name)
    if not wanted then
      wanted = { name = name, hosts = {}, targets = {} }
      table.insert(list, wanted)
    end
    local target = node.options[option]
    if target and not lists.find(wanted.targets, target) then
      table.insert(wanted.targets, target)
    end
    wanted.hosts = host_names.union(wanted.hosts, hosts_of(node, names))
    if option == "keys" and node.grant then
      wanted.rules = node.grant.rules
    end
  end
  return list
end

---@param path string
---@param list holt.WantedKeys[]
local function create_authority(path, list)
  for _, wanted in ipairs(list) do
    local file = lists.first(lists.joined({ path .. "/" .. file_of(wanted.name) }, wanted.targets), paths.exists)
    if file then
      transfer.fail("%s exists, but %s has no certificate authority, and keys of a new one would not match it; "
        .. "name the authority's directory with --dir", file, path)
    end
  end
  folder.create({ dir = path })
  term.note("made a certificate authority in %s; back up its authority.key, and keep it secret and off the nodes", path)
end

---@param authority holt.KeysFolder
---@param wanted holt.WantedKeys
---@param before holt.Issued
---@return boolean
local function is_up_to_date(authority, wanted, before)
  if wanted.rules and wanted.rules ~= (before.rules or "") then
    return false
  end
  local keys = core.keys_read(paths.read(authority.path .. "/" .. file_of(wanted.name)) or "")
  local has_file = keys ~= nil and lists.find_by(keys.certificates, "serial", before.serial) ~= nil
  return has_file and index.is_good(before, core.wall())
end

---@param authority holt.KeysFolder
---@param wanted holt.WantedKeys
---@param before holt.Issued
local function note_kept(authority, wanted, before)
  term.note("kept %s/%s, valid until %s", authority.path, file_of(wanted.name), index.date(before.expires):sub(1, 10))
  local hosts = host_names.union(host_names.of(before), wanted.hosts)
  if #hosts > #host_names.of(before) then
    local renew = ("renew %s --host %s"):format(folder.quote(wanted.name), table.concat(hosts, " --host "))
    term.note("  it lacks a host of the topology, which only HTTPS clients check; to add it: %s", folder.command(authority.path, renew))
  end
end

---@param authority holt.KeysFolder
---@param wanted holt.WantedKeys
---@param before? holt.Issued
---@param days integer
local function issue(authority, wanted, before, days)
  local previous_rules = before and before.rules or ""
  local rules = wanted.rules or previous_rules
  local path, entry = authority:issue(wanted.name, rules, days, host_names.union(host_names.of(before), wanted.hosts))
  term.print(path)
  local destination = "the node's machine, for --keys"
  if wanted.targets[1] then
    destination = table.concat(wanted.targets, ", ") .. " on the node's machine"
  end
  term.note("  valid for %s until %s; copy it to %s", table.concat(lists.joined({ entry.name }, host_names.of(entry)), ", "),
    index.date(entry.expires):sub(1, 10), destination)
  local note = rules ~= previous_rules and grant.still_valid(before)
  if note then
    term.note("  %s", note)
  end
end

---@param path string The directory of the authority.
---@param list holt.WantedKeys[]
---@param days integer
---@return integer count Of the nodes that get no keys, because they were revoked.
local function issue_all(path, list, days)
  if not paths.exists(path .. "/authority.pem") then
    create_authority(path, list)
  end
  local authority <close> = folder.open({ dir = path })
  local revoked_count = 0
  for _, wanted in ipairs(list) do
    local before = index.newest(authority.issued, wanted.name)
    if before and before.revoked then
      term.say("the keys of %s were revoked; %s issues new ones", wanted.name, folder.command(path, "issue " .. folder.quote(wanted.name)))
      revoked_count = revoked_count + 1
    elseif before and is_up_to_date(authority, wanted, before) then
      note_kept(authority, wanted, before)
    else
      issue(authority, wanted, before, days)
    end
  end
  return revoked_count
end

---The nodes with `http_keys`, except those whose file exists and does not come from the authority in `path`.
---@param plan holt.Plan
---@param path string
---@return holt.PlannedNode[]
local function http_nodes(plan, path)
  return lists.filter(plan.nodes, function(node)
    local target = node.options.http_keys
    if not target then
      return false
    end
    return not paths.exists(target) or paths.exists(path .. "/" .. file_of(rows.certificate_name(node.name)))
  end)
end

---@param values table
---@param arguments string[]
---@return integer exit
return function(values, arguments)
  local has_list = lists.any({ "allow", "deny", "host" }, function(flag) return (values[flag] or {})[1] end)
  if arguments[1] or has_list or values.no_rules then
    term.stop(2, "keys issue: --topology takes names, hosts and rules from the file; give only --dir and --days with it")
  end
  local plan = transfer.must(topology.load(values.topology))
  local misplaced = not values.dir and advice.misplaced_authority(plan.nodes[1])
  if misplaced then
    term.stop(2, "%s: %s", values.topology, misplaced)
  end
  local first_grant = plan.nodes[1].grant
  local planned_path = first_grant and first_grant.folder
  local path = values.dir or planned_path or folder.DEFAULT
  local days = values.days or grant.DAYS
  local names = names_in(plan)
  local revoked_count = issue_all(path, wanted_by(plan.nodes, "keys", names), days)
  local for_http = wanted_by(http_nodes(plan, path .. "/http"), "http_keys", names)
  if for_http[1] then
    revoked_count = revoked_count + issue_all(path .. "/http", for_http, days)
  end
  return revoked_count == 0 and 0 or 1
end
