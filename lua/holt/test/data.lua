--- Keeps the nodes of a spec out of real data folders: each such folder gets an empty substitute in the folder of the spec.
-- @module holt.test.data
local core = require("holt.core")
local folder = require("holt.test.folder")
local lists = require("holt.util.lists")
local merged = require("holt.util.tables").merged
local paths = require("holt.util.paths")
local under_test = require("holt.node.under_test")

local M = {}

local exists, is_temporary, is_within = paths.exists, paths.is_temporary, paths.is_within

local KEYS_DAYS = 365
local PATH_MAX = 4096

local places = {} -- where the nodes of this spec keep their data, by the path that the topology has
local is_new = {} -- Whether a path did not exist when this spec first named it.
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
  if not path or path == "" or path == "false" then
    return nil
  elseif not places[path] then
    serial = serial + 1
    places[path] = is_chosen(path, env, is_from_table) and path or ("%s/.data%d"):format(folder.path(), serial)
  end
  return places[path] ~= path and places[path] or nil
end

-- How the substitutes begin that nodes choose by themselves.
local function prefix()
  return ("%s/.script%d"):format(folder.path(), spec_count)
end

local function was_missing(path)
  if is_new[path] == nil then
    is_new[path] = not core.real_path(path)
  end
  return is_new[path]
end

local function is_path(word)
  return type(word) == "string" and #word < PATH_MAX and word:find("^[^%c/]*/%C*$") ~= nil
end

---The variables that keep a process, and those that it starts, out of real data folders. See holt.node.under_test.
---@param words? any[] The arguments that the spec gives.
---@param env? table The variables that the spec gives.
---@param directory? string Where the spec lets it run.
---@return table<string, string>
function M.variables(words, env, directory)
  local kept = { [(core.real_path(folder.path()) or folder.path()) .. "/"] = true }
  for _, word in pairs(merged(env, lists.joined(words))) do
    if is_path(word) then
      local path = word:gsub("/+$", "")
      kept[was_missing(word) and path .. "/" or path] = true
    end
  end
  for path, place in pairs(places) do
    if place == path then
      kept[path] = true
    end
  end
  local start = directory and core.real_path(directory)
  if start and is_temporary(start) then
    local project = assert(core.real_path("."))
    if not is_within(start, project) and not is_within(project, start) then
      kept[start .. "/"] = true
    end
  end
  return { HOLT_TEST_DATA = prefix(), HOLT_TEST_KEEP = table.concat(lists.keys(kept), "\n") }
end

---The data folder of a node in the process of the spec. A script that the spec has loaded gets a substitute.
---@param path any The option `data`.
---@param source string Of the function that has called holt.node.
---@param is_tail_call boolean The true caller is unknown then, and a folder that exists may be a real one.
---@return any
function M.in_process(path, source, is_tail_call)
  if not under_test.may_be_real(path) then
    return path
  end
  local is_spec = source:find("_spec%.lua$") or source:find("[@/]spec/")
  if is_spec and (not is_tail_call or was_missing(path)) then
    return path
  end
  return under_test.substitute(prefix(), path)
end

---A spec has ended: the next one begins with empty folders.
function M.forget()
  places, is_new, spec_count = {}, {}, spec_count + 1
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
