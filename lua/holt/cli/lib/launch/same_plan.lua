--- Whether a topology file gives the same plan in another process. Lua orders the keys of `pairs` anew in each.
-- @module holt.cli.lib.launch.same_plan
local core = require("holt.core")
local handover = require("holt.topology.handover")
local lists = require("holt.util.lists")
local literal = require("holt.util.literal")
local merged = require("holt.util.tables").merged
local paths = require("holt.util.paths")

local M = {}

M.ASKED = "HOLT_PRINT_PLAN" -- With this variable `holt config` only prints the fingerprint of its plan.
M.MARK = "holt plan: " -- Each line of a fingerprint begins with it.

local TRIES, TRIES_WITH_PAIRS = 2, 10 -- Two keys have the same order in every second process.
local TIMEOUT = 30

---A line for each setting of each node, with a checksum in place of the value, which may be a secret.
---@param nodes holt.PlannedNode[]
---@return string[]
function M.fingerprint(nodes)
  local lines = {}
  for _, node in ipairs(nodes) do
    local fields = merged(handover.of(node).settings, { script = node.script, args = node.args, env = node.env, restart = node.restart })
    fields["allow/deny"] = node.grant and node.grant.rules
    for name, value in pairs(fields) do
      lines[#lines + 1] = ("%s%s %s %d"):format(M.MARK, node.name, name, core.checksum(0, literal.of(value)))
    end
  end
  table.sort(lines)
  return lines
end

---@param one string[]
---@param other string[]
---@return string|nil line The first that the other list lacks.
local function first_missing(one, other)
  local has = lists.set(other)
  return lists.filter(one, function(line) return not has[line] end)[1]
end

---The fingerprint of the plan that another process makes of the file.
---@param path string
---@param only? string[] The names of the nodes, if not all are meant.
---@param opts table Options of holt.process.run.
---@return string[]|nil
---@return string? problem The error in the file, if it has run.
function M.fingerprint_elsewhere(path, only, opts)
  local flags = lists.map(only or {}, function(name) return "--only=" .. name end)
  local command = lists.joined({ core.executable(), "config" }, flags, { "--", path })
  local env = merged(opts.env, { [M.ASKED] = "1", HOLT_LOG_FORMAT = false })
  local exit = require("holt.process").run(command, merged(opts, { env = env }))
  if not exit then
    return nil
  elseif not exit.ok then
    return nil, exit.stderr:match(".*holt: ([^\n]*)") or "it does not load"
  end
  return lists.matches(exit.stdout, M.MARK .. "[^\n]*")
end

---What differs in another process; nil if nothing was seen to.
---@param path string Of the file.
---@param nodes holt.PlannedNode[] As this process has planned them.
---@param only? string[] Their names, if they are not all of the file's.
---@return string|nil
function M.difference(path, nodes, only)
  local own = M.fingerprint(nodes)
  local has_pairs = (paths.read(path) or ""):find("%f[%w]pairs")
  for _ = 1, has_pairs and TRIES_WITH_PAIRS or TRIES do
    local other = M.fingerprint_elsewhere(path, only, { timeout = TIMEOUT })
    if not other then
      return "the file fails to load there"
    end
    local line = first_missing(own, other) or first_missing(other, own)
    if line then
      local node, name = line:match("(%S+) (%S+) %S+$")
      return ("'%s' of node '%s' differs"):format(name, node)
    end
  end
end

return M
