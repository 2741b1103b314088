--- The option `tls` of every client: what it may say, and what it means. The client hands the result to its library.
-- @module holt.connector.tls
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local options = require("holt.util.options")

local M = {}

---How a client speaks TLS.
---@class holt.ClientTls
---@field authority? string PEM file with the authorities that it trusts. Default: those of the system.
---@field keys? string PEM file with its own certificate and private key.
---@field name? string The name that the server's certificate must have. Default: the host.
---@field verify? boolean `false`: it accepts any certificate. Default true.

M.RULES = { authority = { "string" }, keys = { "string" }, name = { "string" }, verify = { "boolean" } }

---What to do about an error, by its code.
M.HINTS = {
  wrong_authority = "name its authority: tls = { authority = FILE }",
  wrong_name = "give the name that its certificate has: tls = { name = NAME }",
  no_certificate = "the server asks for a certificate that it trusts: tls = { keys = FILE }",
}
M.NO_AUTHORITIES = "this system has no CA certificates: install the package ca-certificates, or set SSL_CERT_FILE"

-- A library knows only the place of the distribution that built it, and the archive runs on others.
M.BUNDLES = {
  "/etc/ssl/certs/ca-certificates.crt", -- Debian, Ubuntu, Arch, Gentoo, NixOS
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", -- Fedora, RHEL
  "/etc/pki/tls/certs/ca-bundle.crt", -- Amazon Linux
  "/etc/ssl/ca-bundle.pem", -- SUSE
  "/etc/ssl/cert.pem",
}

local bundle ---@type string?

---The PEM file with the authorities that clients trust by default.
---@return string? path Nil if the system has none in a known place.
function M.system_authorities()
  for _, path in ipairs(M.BUNDLES) do
    bundle = bundle or core.real_path(path) and path
  end
  return (os.getenv("SSL_CERT_FILE") or ""):match(".+") or bundle
end

---Check the option, and that its files can be read now. Raises at the script's line.
---@param what string The function, for the message: "holt.mqtt".
---@param given? boolean|table
---@return holt.ClientTls|false|nil tls `true` becomes an empty table.
function M.check(what, given)
  if type(given) ~= "table" then
    return given and {}
  end
  what = what .. ": in option 'tls'"
  arguments.refuse_if(what, options.problems(given, M.RULES))
  arguments.check_file(what, "authority", given.authority)
  arguments.check_file(what, "keys", given.keys)
  return given
end

---What the option means for one server.
---@class holt.TlsTerms
---@field name string The name to send, and that the certificate must have.
---@field verifies boolean
---@field trusted? string The PEM file of the ONLY authorities to trust. Nil if it does not verify, or the system has none: then trust none.
---@field authority? string `trusted`, if the script has named it.
---@field keys? string

---A host as a certificate names it: without a final dot, or the zone of an IPv6 address.
---@param host string
---@return string|nil name Nil if it is not a host name.
function M.name_of(host)
  local name = host:gsub("%.$", ""):gsub("%%.*", "")
  return #name <= 253 and name:match("^[%w_:][%w_:.-]*$") or nil
end

---The terms of a connection. With terms a client never goes on without TLS. Raises at the script's line.
---@param what string
---@param tls? holt.ClientTls|false From `M.check`.
---@param host string
---@param secure_scheme? string|false The scheme of the URL if that asks for TLS: "mqtts".
---@return holt.TlsTerms|nil terms Nil: the script has not asked for TLS.
function M.terms(what, tls, host, secure_scheme)
  if secure_scheme and tls == false then
    arguments.refuse(what, "%s:// asks for TLS, but option 'tls' is false", secure_scheme)
  elseif not tls and not secure_scheme then
    return nil
  end
  tls = tls or {}
  local name = M.name_of(tls.name or host)
  if not name then
    arguments.refuse(what .. ": in option 'tls'", "%q is not a host name", tls.name or host)
  end
  ---@cast name string
  local verifies = tls.verify ~= false
  local authority = verifies and tls.authority or nil
  return { name = name, verifies = verifies, authority = authority, trusted = authority or verifies and M.system_authorities() or nil,
    keys = tls.keys }
end

return M
