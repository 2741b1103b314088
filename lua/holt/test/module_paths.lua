--- Hands busted's `lpath` and `cpath` to the nodes of a spec, where holt.script.loader searches them last.
-- The rest of the spec's package.path stays here: it has busted's own libraries, which a deployed node may lack.
-- @module holt.test.module_paths
local busted_state = require("holt.test.busted_state")
local core = require("holt.core")
local paths = require("holt.util.paths")

local M = {}

-- A node may have another working directory than the spec.
---@param templates? string
---@return string|nil
local function absolute(templates)
  local here = core.real_path(".") or "."
  if not templates or here:find("[;?]") then -- A template cannot contain these characters.
    return templates
  end
  return (templates:gsub("[^;]+", function(template)
    return paths.resolve(template, here)
  end))
end

---The variables for the environment of the programs that a spec starts.
---@return table<string, string>
function M.variables()
  local settings = busted_state.settings()
  return { HOLT_TEST_LPATH = absolute(settings.lpath), HOLT_TEST_CPATH = absolute(settings.cpath) }
end

return M
