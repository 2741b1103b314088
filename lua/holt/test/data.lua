--- Keeps the nodes of a spec out of the data folders of a topology: each such folder gets an empty substitute in the folder of the spec.
-- @module holt.test.data
local exists = require("holt.util.paths").exists
local folder = require("holt.test.folder")

local M = {}

local places = {} -- where the nodes of this spec keep their data, by the path that the topology has
local serial = 0

local function is_within(path, parent)
  return parent ~= "" and (path .. "/"):find(parent:gsub("/$", "") .. "/", 1, true) == 1 and not path:find("..", #parent + 1, true)
end

local function is_temporary(path)
  return is_within(path, "/tmp") or is_within(path, os.getenv("TMPDIR") or "")
end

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

---A spec has ended: the next one begins with empty folders.
function M.forget()
  places = {}
end

return M
