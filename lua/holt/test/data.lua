--- Keeps the nodes of a spec out of the data folders of a topology: each such folder gets an empty substitute in the folder of the spec.
-- @module holt.test.data
local core = require("holt.core")
local folder = require("holt.test.folder")
local paths = require("holt.util.paths")

local M = {}

local exists, is_temporary, is_within = paths.exists, paths.is_temporary, paths.is_within

local KEYS_DAYS = 365

local places = {} -- where the nodes of this spec keep their data, by the path that the topology has
local serial, spec_count = 0, 0

-- Whether the spec has chosen this folder. A variable may also happen to name a real one, which exists and is not temporary.
local function is_chosen(path, env, is_from_table)
  if is_within(path, folder.path()) or is_from_table and is_temporary(path) then
    return true
  end
  for _, value in pairs(env) do
    if value and is_within(path, tostring(value)) and (is_temporary(path) or not exists(path)) then
      return true
    end
  end
  return false
end

---The folder that a node of a topology gets in place of its own; nil if it has none, or may use its own.
---@param node { env: table, options: table } As holt.topology resolves it.
---@param env table<string, string|false> The variables that the spec gives.
---@param is_from_table? boolean The spec gave the topology as a table, not as a file.
---@return string|nil
function M.substitute(node, env, is_from_table)
  local path = (node.env.HOLT_DATA or "") ~= "" and tostring(node.env.HOLT_DATA) or node.options.data
  if not path or path == "" then
    return nil
  elseif not places[path] then
    serial = serial + 1
    places[path] = is_chosen(path, env, is_from_table) and path or ("%s/.data%d"):format(folder.path(), serial)
  end
  return places[path] ~= path and places[path] or nil
end

---The value of HOLT_TEST_DATA for the nodes of this spec: how the substitutes for folders that a script names begin.
---@return string
function M.prefix()
  return ("%s/.script%d"):format(folder.path(), spec_count)
end

---A spec has ended: the next one begins with empty folders.
function M.forget()
  places, spec_count = {}, spec_count + 1
end

---The file of keys that a node gets in place of its own. The authority is in `keys`, in the folder of the spec.
---@param grant holt.TopologyGrant
---@return string path
function M.keys(grant)
  local path = folder.path() .. "/keys"
  local files <close> = assert(core.keys_folder(path))
  if not paths.read(path .. "/authority.pem") then
    local certificate, key = core.keys_authority()
    assert(files:write("authority.key", key))
    assert(files:write("issued.ndjson", ""))
    assert(files:write("authority.pem", certificate))
  end
  local certificate, key = assert(paths.read(path .. "/authority.pem")), assert(paths.read(path .. "/authority.key"))
  local own = assert(core.keys_issue(certificate .. key, grant.name, grant.rules, KEYS_DAYS))
  assert(files:write(grant.file, own .. certificate))
  return path .. "/" .. grant.file
end

return M
