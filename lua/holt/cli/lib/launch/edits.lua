--- Finds the settings of a running node that were edited in its topology file. A reload names them, since only a restart applies them.
--
-- The edited file runs in another process, because it could change the globals and modules of the script.
-- @module holt.cli.lib.launch.edits
local core = require("holt.core")
local lists = require("holt.util.lists")
local same_plan = require("holt.cli.lib.launch.same_plan")
local sources = require("holt.cli.lib.launch.sources")

local M = {}

local TIMEOUT = 0.75 -- A reload waits at most this many seconds for the edited file.

---The plan with which a node was started.
---@class holt.PlanBaseline
---@field version integer Of the topology file.
---@field fingerprint string[] Of the node's settings.
---@field env table<string, string|false> The variables of the node's `env`, as the file saw them.

---A checksum of a topology file and its modules.
---@param path string
---@return integer|nil version Nil for a pipe, which can be read only once.
function M.version(path)
  local status = require("holt.file").stat(path)
  if status and status.kind == "file" then
    return core.checksum(0, sources.read(path).mark)
  end
  return nil
end

---@param version? integer
---@param node holt.PlannedNode
---@return holt.PlanBaseline|nil
function M.baseline(version, node)
  local env = {}
  for name, value in pairs(node.env) do
    local inherited = os.getenv(name)
    -- Keep an inherited value only if `env` extends it, as with PATH. Other values may be secrets, and must not reach the child process.
    if not inherited or tostring(value):find(inherited, 1, true) then
      env[name] = inherited or false
    end
  end
  return version and { version = version, fingerprint = same_plan.fingerprint({ node }), env = env }
end

---@param before string[]
---@param now string[]
---@return string[] names Of the settings in which two fingerprints differ.
local function changed_settings(before, now)
  local changed = {}
  for _, line in ipairs(lists.joined(before, now)) do
    if not (lists.find(before, line) and lists.find(now, line)) then
      changed[line:match("(%S+) %S+$")] = true
    end
  end
  return lists.keys(changed)
end

---The function that returns the note for a reload, or nil if the file still says the same about the node.
---@param path string
---@param name string
---@param baseline holt.PlanBaseline
---@return fun(): string|nil
function M.reporter(path, name, baseline)
  local directory = core.real_path(".")
  local advice = os.getenv("HOLT_UP") and "; run: holt restart " .. name or ""
  return function()
    if M.version(path) == baseline.version then
      return nil
    end
    local process = { directory = directory, env = baseline.env, timeout = TIMEOUT }
    local fingerprint, problem = same_plan.fingerprint_elsewhere(path, { name }, process)
    if not fingerprint then
      return ("%s: %s has changed, but the node keeps its settings until a restart%s"):format(name, path, problem and "; " .. problem or "")
    end
    local changed = changed_settings(baseline.fingerprint, fingerprint)
    if changed[1] then
      return ("%s: changes in %s need a restart: %s%s"):format(name, path, table.concat(changed, ", "), advice)
    end
    return nil
  end
end

return M
