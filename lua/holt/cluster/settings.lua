--- The option `cluster` of a node: its rules, and what the C side and the node keep of it.
-- @module holt.cluster.settings
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local options = require("holt.util.options")
local tables = require("holt.util.tables")

local M = {}

local NEWEST_VERSION = core.constants.limit.version -- A hold keeps a cluster below it.

M.RULES = {
  name = { "string" },
  members = { "integer", min = 1, max = 16 },
  begin_alone = { "boolean" },
  client = { "boolean" },
  client_timeout = { "seconds", min = 0.1 },
  slow_heartbeat = { "boolean" },
  protect_offline_maps = { "boolean" },
  join = { "string|list" },
  election_timeout = { "seconds", min = 0.01 },
  heartbeat = { "seconds", min = 0.001 },
  can_lead = { "boolean" },
  voter = { "boolean" },
  priority = { "integer", min = 0, max = 10 },
  snapshot_threshold = { "integer", min = 1 },
  max_entry_bytes = { "integer", min = 1024, max = 7 * 1024 * 1024 },
  max_state_bytes = { "integer", min = 64 * 1024, max = 1 << 50, example = "256 << 20, the bytes of 256 MiB" },
  secret = { "string", is_hidden = true },
}
local OF_MEMBERS = { "members", "can_lead", "voter", "priority", "snapshot_threshold", "max_entry_bytes", "max_state_bytes",
  "client_timeout", "begin_alone" }
local HEARTBEAT = 0.05

local LISTEN_FROM = { flags = "the flag --listen", environment = "the variable HOLT_LISTEN", file = "'listen' of the topology file" }

---What is wrong with the option `cluster`, or nil.
---@param given table
---@param listens boolean Whether the node has an address to listen at.
---@param origins table<string, string> Where each setting comes from.
---@return string|nil
function M.problem(given, listens, origins)
  local problem = options.problems(given, M.RULES)
  if problem then
    return "option 'cluster': " .. problem
  elseif given.client and listens then
    local from = LISTEN_FROM[origins.listen] or "the option 'listen'"
    return ("a client does not listen: leave out %s, or make the node a member"):format(from)
  end
  local name = given.name
  if name and (name == "" and not given.client or #name > 64 or name:find("\0", 1, true)) then
    return "option 'cluster': a name has 1 to 64 bytes, none of them zero"
  end
  for _, option in ipairs(given.client and OF_MEMBERS or {}) do
    if given[option] ~= nil then
      return ("option 'cluster': '%s' is for members, and this node is a client; leave out one of the two"):format(option)
    end
  end
  if not given.members and not given.join and not given.client then
    return "option 'cluster' needs members = N (how many nodes bootstrap it), or join = { addresses of members }"
  end
end

---The message for something that has state, at a node that has not said where to keep it.
---@param what string
---@return string
function M.data_problem(what)
  local text = '%s needs a place for its state: give the node a data directory (data = "DIRECTORY", --data, HOLT_DATA), '
    .. "or data = false to keep the state in memory, where a stop loses it"
  return text:format(what)
end

---The message of an error that a node has met in opening its files, with the mends if the data directory cannot be written.
---@param err holt.Error
---@return string
function M.advise(err)
  if err.code == "permission" or err.message:find("^cannot open the folder") then
    return err.message .. ". Set `data` to a directory that the node can write, or data = false to keep the state in memory"
  end
  return err.message
end

---Merge the settings `client`, `join_only`, `begin_alone` and `cluster_name`, which a flag or a variable can give, into the option
---`cluster`. A client by this way drops the options of members, so that one script serves as both.
---@param settings table Changed; the script's table `cluster` is not.
function M.merge(settings)
  if settings.begin_alone ~= nil and M.is_member(settings) then
    settings.cluster = tables.merged(settings.cluster, { begin_alone = settings.begin_alone })
  end
  if settings.join_only and settings.cluster then
    settings.cluster = tables.merged({ join = {} }, settings.cluster)
    settings.cluster.members = nil
  end
  if not settings.client and not (settings.cluster and (settings.cluster_name or settings.client == false)) then
    return
  end
  local merged = tables.merged(settings.cluster or {})
  for _, name in ipairs(settings.client and OF_MEMBERS or {}) do
    merged[name] = nil
  end
  if settings.client ~= nil then
    merged.client = settings.client
  end
  merged.name = settings.cluster_name or merged.name
  settings.cluster = merged
end

---@param settings table Merged.
---@return boolean
function M.is_member(settings)
  return settings.cluster ~= nil and not settings.cluster.client
end

---A client does not listen.
---@param settings table Merged.
---@return boolean
function M.may_listen(settings)
  return not (settings.cluster and settings.cluster.client)
end

---The name of the cluster. A client without one has "", and uses the cluster that it connects to.
---@param given? table The option `cluster`.
---@return string
local function name_of(given)
  if given and given.name then
    return given.name
  end
  return given and given.client and "" or "default"
end

---What the C side takes.
---@param settings table
---@return table|nil
function M.for_core(settings)
  local given = settings.cluster
  if not given then
    return nil
  end
  local advertise = settings.advertise
  local own = { address = type(advertise) == "table" and advertise[1] or advertise or "", directory = settings.data or nil }
  own.name = name_of(given)
  own.barred_version = settings.hold_version and NEWEST_VERSION or nil
  return setmetatable(own, { __index = given })
end

---Begin: after the C side has made the node.
function M.attach(node, settings)
  node.app_data = settings.app_data or {}
  node.member_names = {}
  node.offices = {}
  node.cluster_settings = {
    request_timeout = settings.request_timeout or defaults.node.request_timeout,
    codecs = settings.codecs or {},
    has_cluster = settings.cluster ~= nil,
    has_cluster_flags = settings.join_only == true or settings.cluster_name ~= nil,
    is_client = settings.cluster ~= nil and settings.cluster.client == true,
    stays_learner = settings.cluster ~= nil and settings.cluster.voter == false,
    protects_offline_maps = settings.cluster and settings.cluster.protect_offline_maps, -- If absent, the kind of cluster decides.
    name = name_of(settings.cluster),
    data = settings.data or nil,
    is_durable = type(settings.data) == "string" and not (settings.cluster and settings.cluster.client),
    voter = settings.cluster and settings.cluster.voter,
    heartbeat = settings.cluster and settings.cluster.heartbeat or HEARTBEAT,
  }
end

return M
