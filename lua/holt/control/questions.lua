--- The code that commands send as `eval`. A node knows it by its exact text, and so can tell it from an operator's own code, which is
-- audited. The commands of the previous release send the same texts, so neither these nor the modules that they name may change.
-- @module holt.control.questions
local lists = require("holt.util.lists")

local M = {}

M.PING = "true"
M.RELOAD = 'assert(require("holt.reload").run(nil, nil, %s))'
M.PROCESS = 'require("holt.core").pid(), require("holt.reload").is_on()'
M.UNREADY = [[(function(unready)
  for _, node in ipairs(require("holt.node").all()) do
    local reason = (unready or function() return select(2, node:ready(0)) end)(node)
    if reason then
      return tostring(reason)
    end
  end
  return false
end)(require("holt.monitor").unready)]]

-- The topology file of a node.
M.TOPOLOGY_OF = [[(function(file)
  return file == nil and os.getenv("HOLT_UP_FILE") or file
end)(require("holt.cli.run").topology_file)]]

-- What `holt up` tells its nodes stands in their environment.
M.LAUNCH = [[(function()
  local node = node
  local cluster = node and node.cluster_settings or {}
  return { kind = cluster.is_client and "client" or cluster.has_cluster and "member" or nil, name = node and node.name,
    pid = require("holt.core").pid(), up = os.getenv("HOLT_UP"),
    topology = os.getenv("HOLT_UP_FILE"), restarts = os.getenv("HOLT_UP_RESTARTS"),
    drain_timeout = node and (node:settings().drain_timeout or {}).value }
end)()]]

-- The absolute path of a node's data directory, or false.
M.DATA = [[(function(data)
  if not (data and data.value) then
    return false
  end
  return require("holt.core").real_path(data.value) or false
end)(node:settings().data)]]

M.EXPORT = 'require("holt.workflow.audit").%s(node, require("holt.workflow.store").unpack(require("holt.base64").decode("%s")))'

local READS = lists.set({ M.PING, M.PROCESS, M.UNREADY, M.TOPOLOGY_OF, M.LAUNCH, M.DATA })
local RELOADS = { [M.RELOAD:format(nil)] = true, [M.RELOAD:format(false)] = true, [M.RELOAD:format(true)] = true }
local EXPORTS = { "export_ids", "export_runs" }

---@param code string
---@return boolean
function M.only_reads(code)
  if READS[code] then
    return true
  end
  local arguments = code:match('^require%("holt%.workflow%.audit"%).-decode%("([%w+/=]*)"%)%)%)$')
  return lists.any(arguments and EXPORTS or {}, function(name)
    return code == M.EXPORT:format(name, arguments)
  end)
end

---@param code string
---@return boolean
function M.is_reload(code)
  return RELOADS[code] == true
end

return M
