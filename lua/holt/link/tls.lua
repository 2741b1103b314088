--- The keys of a node for TLS: read from files, and again while the node runs.
-- The file holds PEM texts in any order: the node's certificate, its private key, certificates of authorities, revocation lists.
-- A file `revoked.crl` in the same folder is read too. The keys may also be a folder: see holt.util.tls_secret.
-- @module holt.link.tls
local core = require("holt.core")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local log_limit = require("holt.script.log_limit")
local paths = require("holt.util.paths")
local pem = require("holt.util.pem")
local revocations = require("holt.link.revocations")
local tls_secret = require("holt.util.tls_secret")

local M = {}

---Seconds between two looks at the files.
M.interval = 10

local DAY = 24 * 60 * 60
local CERTIFICATE = "%-%-%-%-%-BEGIN CERTIFICATE%-%-%-%-%-.-%-%-%-%-%-END CERTIFICATE%-%-%-%-%-"
local SAVED_LISTS = "revocations.pem" -- in the data directory
local SOON = 30 * DAY -- a certificate that ends within this time is warned about

---@class holt.KeyFiles What a node knows about its files of keys.
---@field in_force string The keys that it uses.
---@field found? string The keys that it has read last.
---@field problem? string Why the keys in force are not those in the files.
---@field is_untimely? boolean The keys in the files are not valid by this node's clock, which may change.
---@field saved? string The keys whose lists are in the data directory.

---@type table<holt.Node, holt.KeyFiles>
local files_of = setmetatable({}, { __mode = "k" })

---@param path string A file or a folder of keys.
---@return string
local function list_path(path)
  local folder = tls_secret.is_folder(path) and path:gsub("/*$", "/", 1) or path:match("^(.*/)[^/]*$")
  return (folder or "") .. "revoked.crl"
end

---The text of the file of revocations; empty if there is no such file.
---@param path string A file or a folder of keys.
---@return string|nil
---@return holt.Error? err
local function read_list(path)
  local bytes, problem, number = paths.read(list_path(path))
  if not bytes and number == 2 then
    return ""
  elseif not bytes then
    local advice = paths.owner_advice(number)
    return errors.fail("io", "cannot read the list of revoked certificates: " .. table.concat({ problem, advice }, "; "))
  end
  return pem.decode_lists(bytes, list_path(path))
end

---The text of a file or folder of keys, with the revocation list.
---@param path string
---@return string|nil
---@return holt.Error? err
function M.read(path)
  if tls_secret.is_folder(path) then
    return tls_secret.read(path)
  end
  local bytes, why, number = paths.read(path)
  if not bytes then
    local code = number == 2 and "not_found" or number == 13 and "permission" or "io"
    local advice = paths.owner_advice(number) or "give the path of the node's PEM file"
    return errors.fail(code, ("cannot read the keys: %s; %s"):format(why, advice))
  end
  local text, err = pem.decode(bytes, path)
  if not text then
    return nil, err
  end
  local list, problem = read_list(path)
  if not list then
    return nil, problem
  end
  local _, damage = core.keys_read(list)
  if damage and damage.code == "corrupt" then
    return errors.fail(damage.code, ("%s: %s; copy the list there again"):format(list_path(path), damage.message))
  end
  return text .. "\n" .. list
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
  end
  return nil
end

---The dates of the node's certificate and the state of its files, for its status.
---@param node holt.Node
---@return { expires: integer, problem?: string, file_problem?: string }|nil
function M.certificate(node)
  local expires, problem = core.node_certificate(node)
  local files = files_of[node]
  return expires and { expires = expires, problem = problem, file_problem = files and files.problem }
end

---What to tell a person if the node's certificate, or an authority above it, ends soon.
---@param node holt.Node
---@return string|nil
function M.expiry_warning(node)
  local ends, _, is_of_authority = core.node_certificate(node)
  local left = ends and ends - os.time()
  if not left or left > SOON then
    return nil
  end
  local date = os.date("!%Y-%m-%d %H:%M UTC", ends)
  if not is_of_authority then
    return ("this node's certificate ends in %d days (%s); make a new one: holt keys renew %s"):format(left // DAY, date, node.name)
  end
  local when = left < 0 and "expired on " .. date or ("ends in %d days (%s)"):format(left // DAY, date)
  return ("an authority of this node's certificate %s, and new links fail from then on; renew or replace it at all nodes"):format(when)
end

---Tell when the node's certificate becomes valid or invalid. Repeat each day that it is invalid or about to end.
---@param node holt.Node
---@param told { is_invalid: boolean } The last warning.
local function tell_of_dates(node, told)
  local ends, problem = core.node_certificate(node)
  if not ends then
    return
  elseif told.is_invalid ~= (problem ~= nil) then
    told.is_invalid = problem ~= nil
    log_limit.reset(told, "dates")
    if not problem then
      core.log("info", ("%s: this node's certificate is valid now, so links are possible"):format(node.name))
    end
  end
  local warning = M.expiry_warning(node)
  if problem and log_limit.is_due(told, "dates", DAY) then
    core.log("warn", ("%s: this node cannot make or accept new links: %s"):format(node.name, problem))
  elseif warning and log_limit.is_due(told, "dates", DAY) then
    core.log("warn", ("%s: %s"):format(node.name, warning))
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

---@param text string
---@return table[]
local function certificates_in(text)
  local keys = core.keys_read(text)
  return keys and keys.certificates or {}
end

---Whether an authority in `keys` has signed a certificate that is not self-signed.
---@param certificate string
---@param keys string
---@return boolean
local function is_issued_by(certificate, keys)
  local alone = certificates_in(certificate)[1] or {}
  local with_keys = certificates_in(certificate .. "\n" .. keys)[1] or {}
  return with_keys.is_vouched == true and not alone.is_vouched
end

---Why a node must not use a text as its `http_keys`, or nil.
---@param node holt.Node
---@param path string Its option `keys`.
---@param text string
---@return string|nil
function M.http_keys_problem(node, path, text)
  local files = files_of[node]
  local keys = files and files.in_force
  if not keys then
    keys = M.read(path) or ""
  end
  local own = lists.find_by(certificates_in(keys), "has_key", true)
  if not own or not own.rules then
    return nil
  end
  for certificate in text:gmatch(CERTIFICATE) do
    if is_issued_by(certificate, keys) then
      return "its certificate is from the authority of the links, where it could bypass this node's rules; "
        .. "take http_keys from another authority: holt keys init --dir keys/http"
    end
  end
end

---Warn if the file of revocations exists, and has no list.
---@param path string
local function warn_of_list(path)
  local text = not core.is_simulated and paths.exists(list_path(path)) and read_list(path)
  if not text or revocations.has_list(text) then
    return
  elseif text:find("%S") then
    core.log("warn", ("%s is no revocation list in PEM or DER, so it revokes nothing; copy the certificate authority's list there")
      :format(list_path(path)))
  else
    core.log("warn", ("%s is empty, so it adds no revocations; if a node was ever revoked, copy the certificate authority's list there")
      :format(list_path(path)))
  end
end

---@param issuer string
---@param path string
---@return string problem
local function list_is_gone(issuer, path)
  return ("the revocation list of '%s' is gone from %s or from the keys, or an older one is in its place; it stays in force, "
    .. "but copy it there again. A revoked node needs a new certificate"):format(issuer, list_path(path))
end

---@param path string
local function warn_of_mode(path)
  local exposed = tls_secret.exposed_key(path)
  if exposed then
    core.log("warn", ("other users of this machine can read %s, which holds a private key; chmod 600 %s"):format(exposed, exposed))
  end
end

---Use the keys that were found, as far as they are good.
---@param node holt.Node
---@param path string
---@param found string
---@return string|nil problem
local function take(node, path, found)
  local files = files_of[node]
  local keys, issuer = revocations.retain(files.in_force, found)
  local _, err = core.node_renew_keys(node, keys)
  files.is_untimely = err and err.code == "expired"
  if err then
    return ("the keys in %s have changed and cannot be used, the former ones stay in use: %s"):format(path, tostring(err))
  end
  files.in_force = keys
  node.own_rules = rules_of(node, keys)
  core.log("info", ("%s: new keys are in use, from %s"):format(node.name, path))
  if issuer then
    return list_is_gone(issuer, path)
  end
  warn_of_list(path)
end

---A new revocation counts also while the rest of the files cannot be used.
---@param node holt.Node
---@param path string
local function take_list(node, path)
  local files = files_of[node]
  local keys = revocations.update(files.in_force, read_list(path) or "")
  if keys and core.node_renew_keys(node, keys) then
    files.in_force = keys
    core.log("info", ("%s: the node keeps its former certificate, and applies the revocation list %s"):format(node.name, list_path(path)))
  end
end

---Read the files again, and log each new problem once.
---@param node holt.Node
---@param path string
local function refresh(node, path)
  local files = files_of[node]
  local found, err = M.read(path)
  local is_changed = found ~= files.found
  local problem = files.problem
  if err then
    problem = "the former keys stay in use: " .. err.message
  elseif found and (is_changed or files.is_untimely) then
    problem = take(node, path, found)
  end
  local is_news = is_changed or (err and problem ~= files.problem)
  if problem and is_news then
    core.log("warn", ("%s: %s"):format(node.name, problem))
  end
  files.found, files.problem = found, problem
  if problem then
    take_list(node, path)
  end
end

---@param directory string
---@param text string
---@return true|nil ok
---@return holt.Error? err
local function write_lists(directory, text)
  local path = directory .. "/" .. SAVED_LISTS
  if paths.read(path) == text then
    return true
  elseif not paths.exists(directory) then -- A node outside a cluster has not made it.
    local folder, err = core.keys_folder(directory)
    if not folder then
      return nil, err
    end
    folder:close()
  end
  return require("holt.file").write(path, text)
end

---Save the lists in force for the next start. After a failure, the next check of the key files tries again.
---@param node holt.Node
---@param directory string
local function save_lists(node, directory)
  local files = files_of[node]
  local keys = files.in_force
  if keys == files.saved or not revocations.has_list(keys) then
    return
  end
  local text = revocations.public_part(keys)
  local is_saved, err = write_lists(directory, text)
  if is_saved then
    files.saved = keys
  elseif log_limit.is_due(files, "save", DAY) then
    core.log("warn", ("%s: cannot save the revocation lists, so a restart depends on revoked.crl: %s"):format(node.name, err))
  end
end

---The keys with which a node starts. The lists of its last run stay in force, unless the files replace them.
---@param text string The keys in its files.
---@param directory? string|false Its data directory.
---@return string keys
---@return string|nil issuer The authority of a list that had to be added.
function M.with_saved_lists(text, directory)
  local saved = directory and not core.is_simulated and paths.read(directory .. "/" .. SAVED_LISTS)
  return revocations.retain(saved or "", text)
end

---Look after the keys until the task is canceled: take changed ones, warn of a certificate that ends.
---@param node holt.Node
---@param path string
---@param text string The keys in the files when the node began.
---@param directory? string Its data directory.
---@return holt.Task
function M.watch(node, path, text, directory)
  if not files_of[node] then
    local keys, issuer = M.with_saved_lists(text, directory)
    files_of[node] = { in_force = keys, found = text, problem = issuer and list_is_gone(issuer, path) }
    node.own_rules = rules_of(node, text)
    warn_of_mode(path)
    if issuer then
      core.log("warn", ("%s: %s"):format(node.name, files_of[node].problem))
    else
      warn_of_list(path)
    end
  end
  return core.go(function()
    local told = { is_invalid = false }
    while true do
      tell_of_dates(node, told)
      if directory and not core.is_simulated then
        save_lists(node, directory)
      end
      core.doze(M.interval, math.huge)
      refresh(node, path)
    end
  end)
end

return M
