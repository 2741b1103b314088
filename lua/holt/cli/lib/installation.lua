--- Finds the files that were installed with this program.
-- @module holt.cli.lib.installation
local core = require("holt.core")

local M = {}

-- These paths start at the program's folder.
local PREFIX = "../"
local ROCK = "../lib/luarocks/rocks-5.4/holt/scm-1/"
local SOURCES = "../../"

---Returns the real path of an installed folder, with a closing slash. For a program in a build tree, that is the root of the sources.
---@param folder string The folder's path in an installation, such as "share/holt/".
---@param marker string A file that the folder must contain.
---@return string?
function M.find(folder, marker)
  local program = (core.executable() or ""):match("^(.*/)") or "./"
  for _, place in ipairs({ PREFIX .. folder, ROCK .. folder, SOURCES }) do
    if core.real_path(program .. place .. marker) then
      return core.real_path(program .. place) .. "/"
    end
  end
  return nil
end

return M
