--- The system's CA certificates, for libcurl.
-- @module holt.connector.authorities
local tls = require("holt.connector.tls")

local M = { of_system = tls.system_authorities }

---What to add to libcurl's message about a failed request; "" if the failure is not about authorities.
---@param code string
---@param message string
---@return string
function M.advice(code, message)
  if code == "wrong_authority" then
    return "; the option 'authority' names a file to trust"
  elseif not M.of_system() and message:find(tls.BUNDLES[1], 1, true) then
    return "; " .. tls.NO_AUTHORITIES
  end
  return ""
end

return M
