--- Finds the system's CA certificates. libcurl knows only the place of the distribution that built it, and the archive runs on others.
-- @module holt.connector.authorities
local core = require("holt.core")

local M = {}

local BUNDLES = {
  "/etc/ssl/certs/ca-certificates.crt", -- Debian, Ubuntu, Arch, Gentoo, NixOS
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", -- Fedora, RHEL
  "/etc/pki/tls/certs/ca-bundle.crt", -- Amazon Linux
  "/etc/ssl/ca-bundle.pem", -- SUSE
  "/etc/ssl/cert.pem",
}

---@type string?
local found

---The PEM file with the authorities that requests trust by default.
---@return string? path Nil if the system has none in a known place.
function M.of_system()
  for _, path in ipairs(BUNDLES) do
    found = found or core.real_path(path) and path
  end
  return (os.getenv("SSL_CERT_FILE") or ""):match(".+") or found
end

---What to add to libcurl's message about a failed request; "" if the failure is not about authorities.
---@param code string
---@param message string
---@return string
function M.advice(code, message)
  if code == "wrong_authority" then
    return "; the option 'authority' names a file to trust"
  elseif not M.of_system() and message:find(BUNDLES[1], 1, true) then
    return "; this system has no CA certificates: install the package ca-certificates, or set SSL_CERT_FILE"
  end
  return ""
end

return M
