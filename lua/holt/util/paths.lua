--- Paths of files and folders.
-- @module holt.util.paths
local M = {}

---Whether a file or folder exists that this user may read.
---@param path string
---@return boolean
function M.exists(path)
  local file <close> = io.open(path)
  return file ~= nil
end

---Whether `path` is the folder `parent` or lies in it, by its text alone.
---@param path string
---@param parent string
---@return boolean
function M.is_within(path, parent)
  return parent ~= "" and (path .. "/"):find(parent:gsub("/$", "") .. "/", 1, true) == 1 and not path:find("..", #parent + 1, true)
end

---@param path string
---@return boolean
function M.is_temporary(path)
  return M.is_within(path, "/tmp") or M.is_within(path, os.getenv("TMPDIR") or "")
end

return M
