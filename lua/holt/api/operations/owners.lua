--- The operation that shows the owners of a map. The register gives the nodes and their shares, and each node reports its keys.
-- @module holt.api.operations.owners
local calls = require("holt.api.call")
local core = require("holt.core")
local errors = require("holt.errors")
local must = require("holt.util.must")
local register = require("holt.owners.register")
local reports = require("holt.owners.report")
local schema = require("holt.api.schema")
local tables = require("holt.util.tables")

local REPORT_TIMEOUT = 2 -- Seconds for which a silent node delays the answer, unless the caller has a timeout.

local PROBLEM = schema.object({ code = schema.text(""), message = schema.bytes("") }, "code", "message")
local FAILING_KEY = schema.object({
  key = schema.bytes("As text."),
  is_string = schema.boolean("The key is a string. A node of 0.9.0 omits this field."),
  error = schema.bytes(""),
}, "key", "error")
local NODE = schema.object({
  node = schema.bytes("Its name. Absent if the node is leaving and has not answered."),
  partitions = schema.integer("Its share."),
  is_leaving = schema.boolean("It is handing its keys over."),
  keys = schema.integer(""),
  failing = schema.integer("The keys whose function has failed, and has not recovered."),
  failing_keys = schema.list("Up to ten of them.", FAILING_KEY),
  problem = PROBLEM,
}, "partitions")

---@class holt.OwnerShare
---@field offer_id? string The answer omits it.
---@field node? string
---@field partitions integer
---@field is_leaving? true
---@field keys? integer
---@field failing? integer
---@field failing_keys? holt.FailingKey[]
---@field problem? { code: string, message: string } Why the node has not reported.

---@param call holt.api.Call
---@param name string
---@param request table
---@return holt.Map|nil
local function find_map(call, name, request)
  local ok, found = pcall(call.find, call, { name = name, stale = request.stale }, { kinds = { "map" } })
  if ok then
    return found
  elseif not errors.has_code(found, "not_found") then
    error(found, 0)
  end
end

---@param call holt.api.Call
---@param request table
---@return holt.RegisterEntry[]
local function read_register(call, request)
  local map = #request.name <= register.MAX_NAME_BYTES and find_map(call, register.PREFIX .. request.name, request)
  if not map then
    return {}
  end
  return must(map:page(call:reading(request))).entries
end

---@param entries holt.RegisterEntry[]
---@return holt.OwnerShare[] shares One for each offer.
---@return table<integer, holt.OwnerShare> by_partition
local function shares_of(entries)
  local shares = {}
  local by_offer = {}
  for _, entry in ipairs(entries) do
    if type(entry.key) == "string" then
      local share = { offer_id = entry.key, node = entry.value or nil, is_leaving = not entry.value or nil, partitions = 0 }
      by_offer[entry.key] = share
      table.insert(shares, share)
    end
  end
  local by_partition = {}
  for _, entry in ipairs(entries) do
    local share = by_offer[entry.value]
    if share and math.type(entry.key) == "integer" then
      share.partitions = share.partitions + 1
      by_partition[entry.key] = share
    end
  end
  return shares, by_partition
end

---Add the report of its node to a share, or the reason why there is none.
---@param call holt.api.Call
---@param name string Of the map.
---@param share holt.OwnerShare
---@param encoded_key? string
---@return holt.OwnerReport|nil
local function add_report(call, name, share, encoded_key)
  local report, err = reports.ask(call.node, name, share.offer_id, call.timeout or REPORT_TIMEOUT, encoded_key)
  if report then
    share.node = share.node or report.node
    share.keys = report.keys
    share.failing = report.failing
    share.failing_keys = report.failing_keys
  elseif err then
    share.problem = { code = err.code, message = err.message }
  end
  return report
end

---Nodes without a report come first, and then those with the most failing keys.
---@param a holt.OwnerShare
---@param b holt.OwnerShare
---@return boolean
local function is_worse(a, b)
  if a.failing ~= b.failing then
    return (a.failing or math.huge) > (b.failing or math.huge)
  elseif a.node ~= b.node then
    return (a.node or "") < (b.node or "")
  end
  return a.offer_id < b.offer_id
end

---@param call holt.api.Call
---@param name string
---@param shares holt.OwnerShare[]
---@return table answer
local function describe_nodes(call, name, shares)
  local tasks = {}
  local unclaimed = register.PARTITIONS
  for i, share in ipairs(shares) do
    tasks[i] = core.go_quiet(add_report, call, name, share)
    unclaimed = unclaimed - share.partitions
  end
  for _, task in ipairs(tasks) do
    assert(task:join())
  end
  table.sort(shares, is_worse)
  for _, share in ipairs(shares) do
    share.offer_id = nil
  end
  return { nodes = shares, partitions = register.PARTITIONS, unclaimed = unclaimed }
end

---@param call holt.api.Call
---@param request table
---@param by_partition table<integer, holt.OwnerShare>
---@return table answer
local function describe_key(call, request, by_partition)
  local map = find_map(call, request.name, request) -- Nodes can own a map before its first key creates it.
  if not map or not must(map:entry(request.key, call:reading(request))) then
    return { found = false }
  end
  local encoded_key = must(core.object_encode(map[1], request.key, true))
  local partition = register.partition_of(encoded_key)
  local share = by_partition[partition]
  if not share then
    return { found = true, partition = partition, state = "unclaimed" }
  end
  local report = add_report(call, request.name, share, encoded_key)
  local answer = { found = true, partition = partition, node = share.node, is_leaving = share.is_leaving }
  if not report then
    return tables.merged(answer, { state = "unknown", problem = share.problem })
  end
  return tables.merged(answer, { state = report.state or "waiting", error = report.error })
end

---@type table<string, table>
return {
  owner_list = {
    method = "owners", verb = "owners MAP [KEY]", rights = { name = "read" }, errors = { "not_found" },
    audit = "never",
    summary = "List the nodes that own the keys of a map, the worst first. With a key, give its node and state.",
    request = schema.object({ name = schema.text("The name of the map.", 255), key = {}, stale = schema.STALE }, "name"),
    answer = schema.object({
      nodes = schema.list("Without a key.", NODE),
      partitions = schema.integer("Of the whole map."),
      unclaimed = schema.integer("The partitions that no node has."),
      found = schema.boolean("With a key: whether the map has it."),
      partition = schema.integer("Of the key."),
      node = NODE.properties.node,
      is_leaving = NODE.properties.is_leaving,
      state = { type = "string", enum = { "unclaimed", "waiting", "starting", "running", "serving", "failing", "ending", "unknown" } },
      error = schema.bytes("Of a failing key."),
      problem = PROBLEM,
    }),
    run = function(call, request)
      local name = calls.name_of(request)
      local shares, by_partition = shares_of(read_register(call, request))
      if not shares[1] then
        call:find(request, { kinds = { "map" }, any_codec = true }) -- It raises the better error if this is no map.
        calls.fail("not_found", "map '%s' has no owners: no running node has called map:own", name)
      elseif request.key == nil then
        return describe_nodes(call, name, shares)
      end
      return describe_key(call, request, by_partition)
    end,
  },
}
