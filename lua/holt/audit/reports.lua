--- A command with --connect runs its operation in its own process, as a client, and its member sees only plain writes. So the command
-- reports each entry, and the member writes the line. The actor is the certificate of the link; the rest is the client's word.
-- @module holt.audit.reports
local ask = require("holt.backend.client.ask")
local audit = require("holt.audit")
local core = require("holt.core")

local M = { now = {} }

local REPORT_TIMEOUT = 0.5 -- seconds; less than the grace that a command gives its answer
local REPORTS_MAX = 1000 -- of one connection in a minute
local OPERATION_MAX = 40 -- bytes
local OUTCOMES = { done = true, refused = true, failed = true, unknown = true, started = true }
local OUTAGES = { no_quorum = true, timeout = true, unknown = true }

--- At the command -----------------------------------------------------------------------------------------------------

---@param entry holt.audit.Entry
---@return table<string, string>
local function texts_of(entry)
  local texts = { operation = entry.operation, outcome = entry.outcome }
  for _, name in ipairs(audit.FIELDS) do
    texts[name] = audit.text_of(entry[name])
  end
  return texts
end

-- The command waits for the line, so that it is written before the link ends; but not for a member that has just failed to answer.
-- The outcome of the command stands in any case.
---@param node holt.Node
---@param entry holt.audit.Entry
local function report(node, entry)
  if OUTAGES[entry.code] then
    ask.notify(node, "audit.report", texts_of(entry))
  else
    ask.call(node, REPORT_TIMEOUT, "audit.report", texts_of(entry))
  end
end

---@param node holt.Node That of the command.
---@return holt.audit.Origin
function M.origin(node)
  local origin = { actor = audit.certificate((select(4, core.node_certificate(node)))), via = "client" }
  local function has_member()
    return node.cluster_settings.has_cluster and node:is_open()
  end
  function origin.report(entry)
    if has_member() then
      report(node, entry)
    end
  end
  function origin.report_start(entry) -- It precedes the write on the link.
    if has_member() then
      ask.notify(node, "audit.start", texts_of(entry))
    end
  end
  return origin
end

--- At the member ------------------------------------------------------------------------------------------------------

---@param entry any
---@return boolean
local function is_valid(entry)
  if type(entry) ~= "table" or type(entry.operation) ~= "string" then
    return false
  elseif #entry.operation > OPERATION_MAX or not entry.operation:find("^[%l_]+$") then
    return false
  end
  return OUTCOMES[entry.outcome] == true
end

---Each kind of report has its own limit, so that starts cannot crowd out outcomes.
---@param what string
---@return fun(asker: holt.Asker, entry: any): true
local function new_writer(what)
  local limits = setmetatable({}, { __mode = "k" }) ---@type table<holt.Asker, fun(): boolean>
  return function(asker, entry)
    assert(is_valid(entry), "the report is malformed")
    limits[asker] = limits[asker] or audit.limit(REPORTS_MAX, what)
    if limits[asker]() then
      local _, _, certificate = core.client_identity(asker.node, asker.connection)
      audit.write(asker.node, { actor = audit.certificate(certificate), via = "client" }, entry)
    end
    return true
  end
end

M.now.report = new_writer("reports of one client")
M.now.start = new_writer("started operations of one client")

return M
