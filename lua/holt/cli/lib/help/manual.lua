--- Finds the manual that was installed with this program.
-- @module holt.cli.lib.help.manual
local core = require("holt.core")

local M = {}

-- From the program's folder: an installation, one by LuaRocks, a build tree.
local PLACES = { "../share/doc/holt/", "../lib/luarocks/rocks-5.4/holt/scm-1/share/doc/holt/", "../../" }

---The folder that holds `docs` and `examples`, with a closing slash; nil for a copied program and in the container.
---@return string?
function M.folder()
  local program = (core.executable() or ""):match("^(.*/)") or "./"
  for _, place in ipairs(PLACES) do
    if core.real_path(program .. place .. "docs/reference/errors.md") then
      return core.real_path(program .. place) .. "/"
    end
  end
  return nil
end

---`text`, in which each name of a page, such as docs/README.md, says where the reader finds that page.
---@param text string
---@return string
function M.locate(text)
  local folder = M.folder()
  return (text:gsub("docs/[%w/_-]+%.md", function(page)
    return folder and folder .. page or page .. " in holt's sources"
  end))
end

return M
