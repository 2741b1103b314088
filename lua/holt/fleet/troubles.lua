--- The clients of the whole cluster that have a problem, or whose certificates end soon, for a member's metrics and alerts.
--
-- The first request reads all records, and other tasks run meanwhile. From then on the member follows the changes of the map, so a
-- scrape decodes no record. After a change that names no key, such as a snapshot from the leader, the next request reads all again.
-- @module holt.fleet.troubles
local core = require("holt.core")
local layout = require("holt.fleet.layout")
local object = require("holt.objects.object")
local records = require("holt.fleet.records")

local M = {}

local NAMED_MAX = 50
local BATCH = 250 -- Records between two turns of the loop.
local CHANGES_MAX = 1000 -- If more changes of the map wait, all records are read again.

---@class holt.FleetIndex
---@field map holt.Map
---@field problems table<string, string> By the name of the client.
---@field expiries table<string, integer> The same.
---@field reader? holt.Task It reads all records. Absent while the index is out of date.

---@class holt.Node
---@field _fleet_index? holt.FleetIndex At a member whose metrics or dashboard have been requested.

---@class holt.FleetTrouble
---@field named { name: string, value: any }[] The clients with the least values, in that order.
---@field other_count integer
---@field other_least? any The least value of the other clients.

---An offline client counts only if it stays listed, as a device does.
---@param index holt.FleetIndex
---@param key any
local function update(index, key)
  local name = type(key) == "string" and key:match("^" .. layout.CLIENT .. "(.+)$")
  if not name then
    return
  end
  local record, report = records.read(index.map:get(key)), nil
  if record and not records.has_expired(name, record, math.maxinteger) then
    report = assert(records.latest(record)).report
  end
  index.problems[name], index.expiries[name] = report and report.problem, report and report.certificate_expires
end

---@param index holt.FleetIndex
local function read_all(index)
  local count = 0
  index.problems, index.expiries = {}, {}
  for key in index.map:keys({ prefix = layout.CLIENT }) do
    update(index, key)
    count = count + 1
    if count % BATCH == 0 then
      core.sleep(0)
    end
  end
end

---@param index holt.FleetIndex
local function discard(index)
  if index.reader then
    index.reader:cancel()
    index.reader = nil
  end
end

---@param index holt.FleetIndex
---@param change string
---@param key_bytes string
local function on_change(index, change, key_bytes)
  local is_updated = layout.KEYED_CHANGES[change] and pcall(update, index, object.decoded(index.map[1], key_bytes, true))
  if not is_updated then
    discard(index)
  end
end

---@param node holt.Node
---@return holt.FleetIndex
local function index_of(node)
  local index = node._fleet_index
  if not index then
    index = { map = layout.open(node), problems = {}, expiries = {} }
    core.object_watch(index.map[1], index, on_change, CHANGES_MAX)
    node._fleet_index = index
  end
  while node._fleet_index do
    local reader = index.reader or core.go_uncounted(read_all, index)
    index.reader = reader
    local is_read = reader:join()
    if index.reader == reader then
      index.reader = is_read and reader or nil -- After a failure, the next request tries again.
      break
    end
  end
  return index
end

---@param values table<string, any> By name.
---@param most integer How many clients may be named.
---@param bound? integer Only values below it count.
---@return holt.FleetTrouble
local function summarise(values, most, bound)
  local least, count = {}, 0
  local function is_before(name, value, other)
    if value ~= other.value then
      return value < other.value
    end
    return name < other.name
  end
  for name, value in pairs(values) do
    if not bound or value < bound then
      local place = #least + 1
      while place > 1 and is_before(name, value, least[place - 1]) do
        place = place - 1
      end
      if place <= most + 1 then
        table.insert(least, place, { name = name, value = value })
        least[most + 2] = nil
      end
      count = count + 1
    end
  end
  local other = least[most + 1]
  least[most + 1] = nil
  return { named = least, other_count = count - #least, other_least = other and other.value }
end

---As the state of this member has them; none at a client.
---@param node holt.Node
---@param rules holt.Rules Of the visitor. One who may not list the fleet learns no client's name or problem.
---@return { failing: holt.FleetTrouble, expiring: holt.FleetTrouble } troubles Their values are problems, and times of expiry.
function M.of(node, rules)
  if not layout.is_readable(node) or layout.is_taken(node) then
    return { failing = summarise({}, 0), expiring = summarise({}, 0) }
  end
  local soon = math.floor((core.cluster_time(node))) + layout.EXPIRY_NOTICE
  local index, most = index_of(node), rules:allow("read", layout.MAP) and NAMED_MAX or 0
  local failing = summarise(index.problems, most)
  core.sleep(0)
  return { failing = failing, expiring = summarise(index.expiries, most, soon) }
end

---The node has closed.
---@param node holt.Node
function M.stop(node)
  local index = assert(node._fleet_index)
  node._fleet_index = nil
  discard(index)
  index.map:close()
end

return M
