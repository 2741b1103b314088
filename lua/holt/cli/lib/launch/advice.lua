--- What `holt up`, `holt run --topology` and `holt config` say of a node whose files are not where its plan expects them.
-- @module holt.cli.lib.launch.advice
local core = require("holt.core")
local data = require("holt.node.data")
local paths = require("holt.util.paths")

local M = {}

local MISPLACED = "%s is %s, since paths are relative to the topology file, but %s in the working directory has %s; "
  .. "move that there, or write an absolute path"

---@param written string
---@param planned string
---@return boolean
local function is_another_folder(written, planned)
  return core.real_path(written) ~= core.real_path(planned)
end

---Why a node must not start: the path of its `data`, taken from the working directory, leads to other data. Otherwise nil.
---@param node holt.PlannedNode
---@return string|nil
function M.misplaced_data(node)
  local written, planned = node.as_written.data, node.options.data
  if not written or node.env.HOLT_DATA or os.getenv("HOLT_DATA") then
    return nil
  elseif is_another_folder(written, planned) and data.has_state(written) then
    return MISPLACED:format(("the data directory of node '%s'"):format(node.name), planned, written, "data")
  end
end

---Why holt must not make a certificate authority beside the file: `authority`, taken from the working directory, has one. Otherwise nil.
---@param node holt.PlannedNode
---@return string|nil
function M.misplaced_authority(node)
  local written = node.as_written.authority
  if not (written and node.grant) then
    return nil
  elseif is_another_folder(written, node.grant.folder) and paths.exists(written .. "/authority.pem") then
    return MISPLACED:format("`authority`", node.grant.folder, written, "a certificate authority")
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
