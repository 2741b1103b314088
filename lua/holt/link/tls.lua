--- The keys of a node for TLS: read from files, and again while the node runs.
-- The file holds PEM texts in any order: the node's certificate, its private key, certificates of authorities, revocation lists.
-- A file `revoked.crl` in the same folder is read too. The keys may also be a folder: see holt.util.tls_secret.
-- @module holt.link.tls
local core = require("holt.core")
local errors = require("holt.errors")
local paths = require("holt.util.paths")
local tls_secret = require("holt.util.tls_secret")

local M = {}

---Seconds between two looks at the files.
M.interval = 10

local DAY = 24 * 60 * 60
local SOON = 30 * DAY -- a certificate that ends within this time is warned about

local REVOKED = "revoked.crl"

---The text of a file or folder of keys, with the revocation list.
---@param path string
---@return string|nil
---@return holt.Error? err
function M.read(path)
  if tls_secret.is_folder(path) then
    return tls_secret.read(path)
  end
  local text, why, number = paths.read(path)
  if not text then
    local code = number == 2 and "not_found" or number == 13 and "permission" or "io"
    return errors.fail(code, ("cannot read the keys: %s; give the path of the node's PEM file"):format(why))
  end
  local list, problem, problem_number = paths.read((path:match("^(.*/)[^/]*$") or "") .. REVOKED)
  if not list and problem_number ~= 2 then
    return errors.fail("io", "cannot read the list of revoked certificates: " .. problem)
  end
  return list and text .. "\n" .. list or text
end

---What is wrong with the settings for TLS, or nil.
---@param settings table
---@return string|nil
function M.problem(settings)
  local transport = settings.transport or "tcp"
  if not settings.keys then
    return transport == "tls" and "transport 'tls' needs keys; name the node's PEM file: keys = \"n1.pem\", or --keys n1.pem"
      or settings.accept_plain and "option 'accept_plain' is for nodes with keys; a node without them has no encryption anyway"
      or nil
  elseif settings.keys == "" then
    return "option 'keys' is an empty text: name the node's PEM file, or leave it out"
  elseif transport ~= "tcp" and transport ~= "tls" then
    local name = type(transport) == "table" and "a transport of your own" or ("the transport '%s'"):format(transport)
    return ("option 'keys' is for links over TCP, and %s shows no certificates; leave one of them out"):format(name)
  end
  return nil
end

---The dates of the node's certificate, for its status.
---@param node holt.Node
---@return { expires: integer, problem?: string }|nil
function M.certificate(node)
  local expires, problem = core.node_certificate(node)
  return expires and { expires = expires, problem = problem }
end

---Tell when the node's certificate becomes valid or invalid. Repeat each day that it is invalid or about to end.
---@param node holt.Node
---@param told { at: number, is_invalid: boolean } The last warning.
local function tell_of_dates(node, told)
  local ends, problem = core.node_certificate(node)
  if not ends then
    return
  elseif told.is_invalid ~= (problem ~= nil) then
    told.at, told.is_invalid = -math.huge, problem ~= nil
    if not problem then
      core.log("info", ("%s: this node's certificate is valid now, so links are possible"):format(node.name))
    end
  end
  local left = ends - os.time()
  if core.now() < told.at + DAY then
    return
  elseif problem then
    told.at = core.now()
    core.log("warn", ("%s: no new link is possible: %s"):format(node.name, problem))
  elseif left <= SOON then
    told.at = core.now()
    core.log("warn", ("%s: this node's certificate ends in %d days (%s); make a new one: holt keys renew %s"):format(node.name,
      left // DAY, os.date("!%Y-%m-%d %H:%M UTC", ends), node.name))
  end
end

---The rules of the node's own certificate, if it has any.
---@param node holt.Node
---@param text string Its keys.
---@return holt.Rules|nil
local function rules_of(node, text)
  local keys = core.keys_read(text)
  for _, certificate in ipairs(keys and keys.certificates or {}) do
    local is_own = certificate.name == node.name or certificate.name == node.name:match("^(.*)#")
    if is_own and certificate.rules then
      return (core.rules_read(certificate.rules))
    end
  end
end

---@param node holt.Node
---@param path string
---@param text string
---@param is_retry boolean These keys were refused before, and the log has said so.
---@return boolean is_untimely They are not valid by this node's clock, which may change.
local function take(node, path, text, is_retry)
  local _, err = core.node_renew_keys(node, text)
  if not err then
    node.own_rules = rules_of(node, text)
    core.log("info", ("%s: new keys are in use, from %s"):format(node.name, path))
    return false
  end
  local is_untimely = err.code == "expired"
  if not (is_retry and is_untimely) then
    core.log("warn", ("%s: the keys in %s have changed and cannot be used, the former ones stay in use: %s"):format(node.name, path,
      tostring(err)))
  end
  return is_untimely
end

---Look after the keys until the task is canceled: take changed ones, warn of a certificate that ends.
---@param node holt.Node
---@param path string
---@param text string What the node began with.
---@return holt.Task
function M.watch(node, path, text)
  node.own_rules = rules_of(node, text)
  local exposed = tls_secret.exposed_key(path)
  if exposed then
    core.log("warn", ("other users of this machine can read %s, which holds a private key; chmod 600 %s"):format(exposed, exposed))
  end
  return core.go(function()
    local told = { at = -math.huge, is_invalid = false }
    local is_untimely, problem = false, nil
    while true do
      tell_of_dates(node, told)
      core.doze(M.interval, math.huge)
      local found, err = M.read(path)
      if found and (found ~= text or is_untimely) then
        is_untimely = take(node, path, found, found == text)
        text = found
      elseif err and err.message ~= problem then
        core.log("warn", ("%s: the former keys stay in use: %s"):format(node.name, err.message))
      end
      problem = err and err.message
    end
  end)
end

return M
