--- `node:fleet` and `node:forget_client`, at a member and at a client alike.
-- @module holt.fleet.list
local arguments = require("holt.util.arguments")
local cluster = require("holt.cluster")
local core = require("holt.core")
local errors = require("holt.errors")
local layout = require("holt.fleet.layout")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local quota = require("holt.cluster.quota")
local records = require("holt.fleet.records")
local room = require("holt.fleet.room")
local show = require("holt.util.show")

local M = {}

---The worst first.
M.STATES = { "duplicate", "failing", "away", "behind", "ok" }

local RULES = {
  prefix = { "string" },
  state = { "string", values = M.STATES },
  digest = { "string" },
  release = { "string" },
  limit = { "integer", min = 0 },
  linearizable = { "boolean" },
  timeout = { "seconds" },
}
local BATCH = 250 -- Records between two turns of the loop.
local VERSIONS_MAX = 100
local EXPIRING_MAX = 10

---@param client holt.FleetClient
---@return holt.FleetState
local function state_of(client)
  local has_old_copy = client.copies ~= nil and client.copies ~= "current"
  if client.duplicates then
    return "duplicate"
  elseif not client.online then
    return "away"
  elseif client.problem then
    return "failing"
  elseif has_old_copy or (client.unsent or 0) > 0 then
    return "behind"
  end
  return "ok"
end

---@param client holt.FleetClient
---@param report holt.StoredReport
---@param now integer
local function add_report(client, report, now)
  client.reported, client.release, client.script, client.digest = report.time, report.release, report.script, report.digest
  client.unsent, client.copies, client.problem = report.unsent, report.copies, report.problem
  client.certificate_expires = report.certificate_expires
  if report.copies == "behind" then
    client.copy_age = (report.copy_age or 0) + math.max(0, now - report.time)
  elseif report.copies == "current" then -- It has followed the cluster for as long as the link was up.
    client.copy_age, client.copies = client.silence, client.online and "current" or "behind"
  end
end

---@param name string
---@param record holt.FleetRecord
---@param now integer
---@return holt.FleetClient
local function describe(name, record, now)
  local link = assert(records.latest(record))
  local is_online = record.links[1] ~= nil
  local last_contact = is_online and now or math.min(now, link.seen)
  ---@type holt.FleetClient
  local client = {
    name = name,
    state = "ok",
    online = is_online,
    member = show.utf8(link.member),
    address = link.address,
    last_contact = last_contact,
    silence = now - last_contact,
    is_estimated = link.is_estimated,
    duplicates = records.duplicates(record),
  }
  if link.report then
    add_report(client, link.report, now)
  end
  client.state = state_of(client)
  return client
end

---@param client holt.FleetClient
---@param wanted holt.FleetOptions
---@return boolean
local function is_wanted(client, wanted)
  if wanted.state and client.state ~= wanted.state then
    return false
  elseif wanted.release and (client.release or "unknown") ~= wanted.release then
    return false
  end
  return not wanted.digest or (client.digest or "unknown"):sub(1, #wanted.digest) == wanted.digest
end

---Of two clients in one state, the one with more at stake comes first.
---@param a holt.FleetClient
---@param b holt.FleetClient
---@return boolean
local function is_worse(a, b)
  if (a.problem == nil) ~= (b.problem == nil) then
    return a.problem ~= nil
  elseif (a.unsent or 0) ~= (b.unsent or 0) then
    return (a.unsent or 0) > (b.unsent or 0)
  elseif a.silence ~= b.silence then
    return a.silence > b.silence
  elseif (a.copy_age or 0) ~= (b.copy_age or 0) then
    return (a.copy_age or 0) > (b.copy_age or 0)
  end
  return a.name < b.name
end

---The first `limit` items in an order. It is a merge sort, during which other tasks run.
---@generic T
---@param list T[] Taken.
---@param limit integer
---@param is_before fun(a: T, b: T): boolean
---@return T[]
local function first_of(list, limit, is_before)
  local count = math.min(limit, #list)
  if #list <= BATCH then
    table.sort(list, is_before)
    return table.move(list, 1, count, 1, {})
  end
  local left = first_of(table.move(list, 1, #list // 2, 1, {}), limit, is_before)
  local right = first_of(table.move(list, #list // 2 + 1, #list, 1, {}), limit, is_before)
  local merged, next_left, next_right = {}, 1, 1
  for i = 1, count do
    local a, b = left[next_left], right[next_right]
    local is_left_first = a ~= nil and (b == nil or is_before(a, b))
    if is_left_first then
      merged[i], next_left = a, next_left + 1
    else
      merged[i], next_right = b, next_right + 1
    end
    if i % (10 * BATCH) == 0 then
      core.sleep(0)
    end
  end
  core.sleep(0)
  return merged
end

---@param versions table<string, holt.FleetVersion>
---@param client holt.FleetClient
local function count_version(versions, client)
  local key = ("%s\0%s\0%s"):format(client.script or "", client.digest or "", client.release or "")
  versions[key] = versions[key] or { script = client.script, digest = client.digest, release = client.release, count = 0 }
  versions[key].count = versions[key].count + 1
end

---@param versions table<string, holt.FleetVersion>
---@return holt.FleetVersion[]
local function commonest(versions)
  local keys, list = {}, {}
  for key in pairs(versions) do
    keys[#keys + 1] = key
  end
  keys = first_of(keys, VERSIONS_MAX, function(a, b)
    if versions[a].count ~= versions[b].count then
      return versions[a].count > versions[b].count
    end
    return a < b
  end)
  for i, key in ipairs(keys) do
    list[i] = versions[key]
  end
  return list
end

---@param clients holt.FleetClient[] Those whose certificates end soon. Taken.
---@return { count: integer, clients: holt.FleetClient[] }|nil
local function summarise_expiring(clients)
  if not clients[1] then
    return nil
  end
  local function ends_first(a, b)
    if a.certificate_expires ~= b.certificate_expires then
      return a.certificate_expires < b.certificate_expires
    end
    return a.name < b.name
  end
  return { count = #clients, clients = first_of(clients, EXPIRING_MAX, ends_first) }
end

---Why the list may lack clients, or be out of date. Only a member knows.
---@param node holt.Node
---@param map holt.Map
---@return string[]
local function warnings_of(node, map)
  local list, status = {}, node.backend.holds_state(node) and core.cluster_status(node)
  if not status then
    return list
  elseif layout.is_taken(node) then
    table.insert(list, layout.TAKEN)
  elseif not status.quorum then
    table.insert(list, "the list is not updated while the cluster has no quorum")
  elseif room.is_full(status) then
    table.insert(list, "the list is not updated while the cluster's quota is exceeded; see: holt explain full")
  elseif quota.is_near(status) then
    table.insert(list, "new clients are not listed while the cluster's state is near its quota; see: holt explain full")
  elseif room.left(status, must(map:size())) <= 0 then
    table.insert(list, ("the list is at its limit of %d clients, so new ones may be missing; raise the quota"):format(room.limit(status)))
  end
  return list
end

---@param node holt.Node
---@param map holt.Map
---@param wanted holt.FleetOptions
---@return holt.Fleet
local function collect(node, map, wanted)
  local by_state, counts, versions, read_count = {}, {}, {}, 0
  local expiring = {}
  local limit = wanted.limit or math.maxinteger
  for _, state in ipairs(M.STATES) do
    by_state[state], counts[state] = {}, 0
  end
  local range = { prefix = layout.CLIENT .. (wanted.prefix or ""), linearizable = wanted.linearizable ~= false, timeout = wanted.timeout }
  local entries = map:pairs(range)
  local now = math.floor((core.cluster_time(node)))
  for key, value in entries do
    local name, record = key:sub(#layout.CLIENT + 1), records.read(value)
    local client = record and not records.has_expired(name, record, now) and describe(name, record, now)
    if client and is_wanted(client, wanted) then
      local clients = by_state[client.state]
      table.insert(clients, client)
      if #clients // 2 >= math.max(limit, BATCH // 2) then -- Dropping the others early saves memory.
        by_state[client.state] = first_of(clients, limit, is_worse)
      end
      counts[client.state] = counts[client.state] + 1
      count_version(versions, client)
      if client.certificate_expires and client.certificate_expires < now + layout.EXPIRY_NOTICE then
        table.insert(expiring, client)
      end
    end
    read_count = read_count + 1
    if read_count % BATCH == 0 then
      core.sleep(0)
    end
  end
  local fleet = { clients = {}, count = 0, counts = counts, versions = commonest(versions), warnings = warnings_of(node, map) }
  fleet.expiring = summarise_expiring(expiring)
  for _, state in ipairs(M.STATES) do
    local clients = first_of(by_state[state], limit - #fleet.clients, is_worse)
    table.move(clients, 1, #clients, #fleet.clients + 1, fleet.clients)
    fleet.count = fleet.count + counts[state]
  end
  return fleet
end

---See node:fleet.
---@param node holt.Node
---@param opts? holt.FleetOptions
---@return holt.Fleet|nil
---@return holt.Error? err
function M.list(node, opts)
  cluster.check_member(node, "fleet", 2)
  local wanted = options.check("node:fleet", opts, RULES)
  local map <close> = layout.open(node)
  return object.caught(pcall(collect, node, map, wanted))
end

---See node:forget_client.
---@param node holt.Node
---@param name string
---@param opts? { timeout?: number }
---@return boolean|nil was_listed
---@return holt.Error? err
function M.forget(node, name, opts)
  cluster.check_member(node, "forget_client", 2)
  arguments.expect("node:forget_client", name, "string", "the name of a client")
  local timeout = arguments.trailing_timeout("node:forget_client", opts)
  local map <close> = layout.open(node)
  local ok, record = node:txn(function(t)
    local found = records.read(t:get(map, layout.CLIENT .. name))
    if found and not found.links[1] then
      t:remove(map, layout.CLIENT .. name)
    end
    return found
  end, { timeout = timeout })
  if not ok then
    return nil, record
  elseif record and record.links[1] then
    local text = "client '%s' is online at member '%s'; stop it, or revoke its keys, and then forget it"
    return errors.fail("name_in_use", text:format(name, record.links[1].member))
  end
  return record ~= nil
end

return M
