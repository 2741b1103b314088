--- Finds the manual that was installed with this program.
-- @module holt.cli.lib.help.manual
local M = {}

---`text`, in which each name of a page, such as docs/README.md, says where the reader finds that page.
---@param text string
---@return string
function M.locate(text)
  local folder = require("holt.cli.lib.installation").find("share/doc/holt/", "docs/reference/errors.md")
  return (text:gsub("docs/[%w/_-]+%.md", function(page)
    return folder and folder .. page or page .. " in holt's sources"
  end))
end

return M
