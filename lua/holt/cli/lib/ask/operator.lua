--- Verbs that ask a named node over links, as its operator. They see a connection like that to a control socket.
-- @module holt.cli.lib.ask.operator
local api = require("holt.api")
local finder = require("holt.admin.finder")
local remote = require("holt.cli.lib.ask.remote")
local tables = require("holt.util.tables")

local M = {}

-- The verbs use the names that control sockets of every release know.
local OPERATIONS = { status = "node_status", clients = "node_clients", object_transfer = "cluster_backup" }

---@param request table
---@return table request For a row of the table of operations.
local function translated(request)
  local name = request.op == "object" and api.by_method[request.method].name or request.op
  return tables.merged(request, { op = OPERATIONS[name] or name })
end

---@param values table Flags.
---@param timeout number For each step.
---@return holt.ControlClient|nil
---@return holt.Error? err
function M.client(values, timeout)
  local link, err = remote.plain(values, timeout)
  if not link then
    return nil, err
  end
  local session, problem = finder.open(link.node, values.node, timeout)
  if not session then
    link:close()
    return nil, problem
  end
  local client = { is_operator = true }
  function client.request(_, request, seconds)
    local answer, failure, has_answered = session:request(translated(request), seconds or timeout)
    if failure and not has_answered then
      rawset(failure, "silence", failure.message)
    end
    return answer, failure, has_answered
  end
  function client.close()
    link:close()
  end
  return client --[[@as holt.ControlClient]]
end

return M
