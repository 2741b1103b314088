--- What `holt up`, `holt run --topology` and `holt config` say of a node whose files are not where its plan expects them.
-- @module holt.cli.lib.launch.advice
local core = require("holt.core")
local paths = require("holt.util.paths")

local M = {}

---A warning if the node would start empty, although its data directory is beside the topology file; otherwise nil.
---@param node holt.PlannedNode
---@param file string
---@return string|nil
function M.misplaced_data(node, file)
  local folder, data = file:match("^(.*/)[^/]*$"), node.env.HOLT_DATA or node.options.data
  if not folder or type(data) ~= "string" or not data:find("^[^/]") then
    return nil
  elseif not core.real_path(data) and core.real_path(folder .. data) then
    return ("node '%s' starts with a new data directory %s, although %s exists; to use that one, start holt in %s"):format(node.name, data,
      folder .. data, folder)
  end
end

---What to do if the file's `authority` has not issued the node's keys yet; otherwise nil.
---@param node holt.PlannedNode
---@param file string
---@return string|nil
function M.missing_keys(node, file)
  if node.grant and not paths.exists(node.options.keys) then
    return ("%s does not exist yet; `holt up %s --only %s` issues it with the topology's rules, on the machine that has the CA")
      :format(node.options.keys, file, node.name)
  end
end

return M
