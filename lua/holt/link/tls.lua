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

-- Warn once a day while the node's certificate is about to end.
local function warn_of_end(node, told_at)
  local ends = core.node_certificate(node)
  local now = os.time()
  if not ends or ends - now > SOON or now - told_at < DAY then
    return told_at
  end
  local when = ends > now and ("ends in %d days"):format((ends - now) // DAY) or "has expired, and no new link is possible"
  core.log("warn", ("%s: this node's certificate %s (%s); make a new one: holt keys renew %s"):format(node.name, when,
    os.date("!%Y-%m-%d %H:%M UTC", ends), node.name))
  return now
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

local function take(node, path, text)
  local ok, err = core.node_renew_keys(node, text)
  if ok then
    node.own_rules = rules_of(node, text)
    core.log("info", ("%s: new keys are in use, from %s"):format(node.name, path))
  else
    core.log("warn", ("%s: the keys in %s have changed and cannot be used, the former ones stay in use: %s"):format(node.name, path,
      tostring(err)))
  end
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
    local told_at, problem = 0, nil
    while true do
      told_at = warn_of_end(node, told_at)
      core.sleep(M.interval)
      local found, err = M.read(path)
      if found and found ~= text then
        text = found
        take(node, path, text)
      elseif err and err.message ~= problem then
        core.log("warn", ("%s: the former keys stay in use: %s"):format(node.name, err.message))
      end
      problem = err and err.message
    end
  end)
end

return M
