--- The settings with which lua-language-server knows the types of holt and of busted.
-- @module holt.cli.lib.project.editor
local core = require("holt.core")
local json = require("holt.json")

local M = {}

M.FILE = ".luarc.json"

-- From the program's folder: an installation, a build tree, the folder of a rock.
local PLACES = { "../share/lua/5.4/", "../../lua/", "../../../../../../share/lua/5.4/" }

local SETTINGS = [[
{
  "runtime.version": "Lua 5.4",
  "workspace.library": [%s, "${3rd}/busted/library", "${3rd}/luassert/library"],
  "workspace.checkThirdParty": false,
  "diagnostics.globals": ["node", "holt"],
  "diagnostics.disable": ["lowercase-global"]
}
]]

local function types_folder()
  local program = (core.executable() or ""):match("^(.*/)") or "./"
  for _, place in ipairs(PLACES) do
    local found = core.real_path(program .. place .. "holt/types")
    if found then
      return found
    end
  end
  local file = package.searchpath("holt.types.holt", package.path)
  return file and core.real_path(file:match("^(.*)/"))
end

---The text of the file; nil if the types are not installed.
---@return string|nil
function M.settings()
  local folder = types_folder()
  local quoted = folder and json.encode(folder)
  return quoted and SETTINGS:format(quoted)
end

return M
