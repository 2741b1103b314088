--- Settings of a node and where each came from: flag over environment (HOLT_*) over launcher's file over script.
-- The first node that a process makes takes the flags, the environment and the launcher's file; further ones are the
-- script's alone.
-- @module holt.node.config
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local secret = require("holt.util.secret")
local under_test = require("holt.node.under_test")
local urls = require("holt.link.urls")

local M = {}

---Every option of holt.node that may come from outside too, and its rule. A `default` is only shown, by `holt config`; those that depend
---on other settings are left out.
---@type table<string, holt.OptionRule>
M.rules = {
  name = { "string" },
  -- During a rolling upgrade the same settings also start holt 0.9.0, which is safe only with this value.
  defaults = { "any", only = "0.9", advice = "remove it, and check the script against the steps to 0.10.0 in the changelog" },
  listen = { "string|list", example = 'listen = ":7001"' },
  connect = { "string|list", example = 'connect = ":7001"' },
  advertise = { "string|list" },
  channel = { "string", default = "holt" },
  insecure = { "boolean" },
  transport = { "string|table", values = { "tcp", "tls", "unix", "memory" }, default = "tcp" },
  keys = { "string" },
  admin = { "string|list", example = 'admin = "ops"' },
  accept_plain = { "boolean" },
  timeout = { "seconds", min = 0.001, default = 60 },
  ack_interval = { "seconds", min = 0.001, default = 1 },
  buffer_timeout = { "seconds", min = 0.001, default = 900 },
  buffer_max = { "integer", min = 1 },
  buffer_bytes = { "integer", min = 1, default = 16 << 20 },
  max_peers = { "integer", min = 1, default = 1000 },
  max_away = { "integer", min = 1, default = 1000 },
  max_clients = { "integer", min = 1, default = 10000 },
  max_calls = { "integer", min = 1, default = 100000 },
  max_requests = { "integer", min = 1, default = 100000 },
  max_subscriptions = { "integer", min = 1, default = 100000 },
  max_services = { "integer", min = 1, max = 4096, default = 4096 },
  max_tasks = { "integer", min = 1, default = 250000 },
  max_objects = { "integer", min = 1, default = 1000000 },
  overflow = { "string", values = { "drop_oldest", "wait", "error" }, default = "drop_oldest" },
  routing = { "string", values = { "tree", "flood" }, default = "tree" },
  max_connections = { "integer", min = 1 },
  max_connections_per_host = { "integer", min = 1 },
  max_handshakes = { "integer", min = 1 },
  max_handshakes_per_host = { "integer", min = 1 },
  handshake_rate = { "integer", min = 1 },
  handshake_rate_per_host = { "integer", min = 1 },
  flood_rate = { "integer", min = 100, default = 2000 },
  handshake_timeout = { "seconds", min = 0.001, default = 10 },
  max_link_memory = { "integer", min = 1048576 },
  frame_max = { "integer", min = 1024, max = 1073741824, default = 8 << 20 },
  backoff_min = { "seconds", min = 0.001, default = 0.1 },
  backoff_max = { "seconds", min = 0.001, default = 30 },
  start_timeout = { "seconds", default = 10 },
  drain_timeout = { "seconds", default = 5 },
  handler_warning = { "seconds", default = 0.1 },
  request_timeout = { "seconds", default = 5 },
  cluster = { "table" },
  client = { "boolean" },
  join_only = { "boolean" },
  begin_alone = { "boolean" },
  hold_version = { "boolean" },
  cluster_name = { "string" },
  secret = { "string", is_hidden = true },
  data = { "string|false", example = 'data = "data/n1"' },
  api = { "boolean" },
  api_tokens = { "string" },
  http = { "string", example = 'http = ":8080"' },
  http_reuse_port = { "boolean" },
  http_keys = { "string" },
  http_links = { "boolean" },
  dashboard_actions = { "boolean" },
  trusted_proxies = { "string|list", example = 'trusted_proxies = "10.0.0.0/8"' },
  proxy = { "string", is_hidden = true },
  https_authority = { "string" },
  trace = { "boolean" },
  log_level = { "string", values = { "trace", "debug", "info", "warn", "error", "silent" }, default = "warn" },
  app_data = { "table" },
  schema = { "string|table" },
  codec = { "string|table", default = "msgpack" },
  codecs = { "table" },
  subjects = { "table" },
}

-- From the strongest to the weakest; the script itself stands below all of them.
local order = { "flags", "environment", "file" }
local layers = {}
local own_cluster = nil
local default_data = nil
local is_taken = false

---Set what one place says: "flags" or "file". Unknown options and wrong types raise.
---@param name "flags"|"file"
---@param values table<string, any>
function M.set_layer(name, values)
  if name ~= "flags" and name ~= "file" then
    error("holt.node.config.set_layer: the layer must be 'flags' or 'file', not " .. tostring(name), 2)
  end
  layers[name] = options.check("settings from the " .. (name == "flags" and "command line" or "file"), values, M.rules)
end

---Set the `cluster` of the node's row, if the layer "file" has it merged over the file's.
---A client or a `join_only` node takes the row's alone, wherever it is made one.
---@param cluster? table
function M.set_own_cluster(cluster)
  own_cluster = cluster
end

---Set the data directory that the node of a topology file gets if it is a member without `data`.
---@param directory? string
function M.set_default_data(directory)
  default_data = directory
end

---The default data directory. It is only for the first node of the process, so it is nil once that node is open.
---@return string|nil
function M.default_data()
  return not is_taken and default_data or nil
end

-- The text of a HOLT_* variable as a value of its option.
local function parse(variable, text, rule)
  local kind = rule[1]
  if kind == "string|list" then
    return lists.matches(text, "[^,%s]+")
  elseif kind == "boolean" then
    local value = ({ ["1"] = true, ["true"] = true, yes = true, ["0"] = false, ["false"] = false, no = false })[text]
    if value == nil then
      error(("%s must be 1 or 0, but it is %q"):format(variable, text), 0)
    end
    return value
  elseif kind == "seconds" or kind == "integer" then
    local value = tonumber(text)
    if not value then
      error(("%s must be a number, but it is %q"):format(variable, text), 0)
    end
    return kind == "integer" and math.tointeger(value) or value
  end
  return text
end

---The variables that give these options.
---@param values table<string, any>
---@return table<string, string>|nil variables
---@return string? name Of an option that no variable can hold.
function M.as_variables(values)
  local variables = {}
  for name, value in pairs(values) do
    if type(value) == "table" then
      if #value == 0 or (M.rules[name] or {})[1] == "table" then
        return nil, name
      end
      value = table.concat(value, ",")
    elseif type(value) == "boolean" and name ~= "data" then
      value = value and "1" or "0"
    end
    variables["HOLT_" .. name:upper()] = tostring(value)
  end
  return variables
end

-- What HOLT_NAME, HOLT_LISTEN and their like say.
local function from_environment()
  local values = {}
  for name, rule in pairs(M.rules) do
    local variable = "HOLT_" .. name:upper()
    local text = name == "secret" and secret.read("secret", { env = variable }) or os.getenv(variable)
    if text and text ~= "" and rule[1] ~= "table" then
      values[name] = parse(variable, text, rule)
      local problem = options.problem(name, values[name], rule)
      if problem then
        error(("%s: %s"):format(variable, problem), 0)
      end
    end
  end
  if values.data == under_test.inherited_data then
    values.data = nil
  end
  return values
end

-- A flag or a variable can give false only as a text, and a script or a topology may pass that text on.
---@param value? string|false
---@return string|false|nil
local function data_of(value)
  return value ~= "false" and value
end

---Merge all layers over what the script says, until a node has taken them.
---@param script table<string, any>
---@return table<string, any> values
---@return table<string, "flags"|"environment"|"file"|"script"> origins
function M.resolve(script)
  local values, origins = {}, {}
  for name, value in pairs(script) do
    values[name], origins[name] = value, "script"
  end
  values.data = under_test.data(data_of(values.data))
  if is_taken then
    return values, origins
  end
  layers.environment = from_environment()
  for i = #order, 1, -1 do
    for name, value in pairs(layers[order[i]] or {}) do
      values[name], origins[name] = value, order[i]
    end
  end
  values.data = data_of(values.data)
  if origins.connect == "flags" then -- Only now is the transport known.
    values.connect = urls.split(values.connect, values)
  end
  if own_cluster and (values.client or values.join_only) then
    values.cluster = own_cluster
  end
  return values, origins
end

---Whether HOLT_SECRET applies to the next node, and is empty. `resolve` treats such a variable as absent.
---@return boolean
function M.has_empty_secret()
  return not is_taken and os.getenv("HOLT_SECRET") == ""
end

---A node stands: further ones are the script's alone. One that failed leaves the layers to the next try.
function M.take()
  is_taken = true
end

---Forget all layers, and that a node has taken them: for tests.
function M.reset()
  layers, own_cluster, is_taken = {}, nil, false
  default_data = nil
end

return M
