--- The option `tls` of sockets, and the contexts of OpenSSL that its files make.
-- The files are read for each handshake, so renewed ones count at once. A context is made again only when their text has changed.
-- In a simulation no file is read and nothing is encrypted.
-- @module holt.net.tls
local arguments = require("holt.util.arguments")
local client_tls = require("holt.connector.tls")
local core = require("holt.core")
local errors = require("holt.errors")
local options = require("holt.util.options")
local pem = require("holt.util.pem")
local read_text = require("holt.util.text").read

local M = {}

local CACHE_MAX = 64 -- contexts
local SERVER = { authority = { "string" }, keys = { "string" }, certificate = { "string" }, key = { "string" } }

---A checked option `tls`.
---@class holt.TlsPlan
---@field key_files string[] With its own certificate and private key.
---@field authority? string
---@field has_system_trust? boolean
---@field name? string The server's; nil on a server.

local cache, cached = {}, 0 ---@type table<string, { keys?: string, authority?: string, context: userdata }>, integer

---@param what string
---@param problem string|nil
local function refuse(what, problem)
  arguments.refuse_if(what .. ": in option 'tls'", problem)
end

---@param terms holt.TlsTerms
---@return holt.TlsPlan
function M.plan_of(terms)
  return { key_files = { terms.keys }, authority = terms.authority, has_system_trust = terms.verifies and not terms.authority,
    name = terms.name }
end

---Raises at the script's line.
---@param what string
---@param given boolean|holt.ClientTls|nil
---@param host string The default of its `name`.
---@return holt.TlsPlan|nil
function M.check_client(what, given, host)
  if not given then
    return nil
  end
  local tls = given == true and {} or given
  refuse(what, options.problems(tls --[[@as table]], client_tls.RULES))
  return M.plan_of(assert(client_tls.terms(what, tls --[[@as holt.ClientTls]], host)))
end

---Raises at the script's line.
---@param what string
---@param given boolean|string|holt.ServerTls|nil
---@return holt.TlsPlan|nil
function M.check_server(what, given)
  if not given then
    return nil
  end
  local tls = type(given) == "table" and given or { keys = given ~= true and given or nil }
  refuse(what, options.problems(tls, SERVER))
  if (tls.keys == nil) == (tls.certificate == nil) or tls.keys and tls.key then
    refuse(what, "a server needs { keys = FILE }, or { certificate = FILE, key = FILE }")
  end
  return { key_files = { tls.keys or tls.certificate, tls.key }, authority = tls.authority }
end

---The texts of several PEM files as one. It does not wait.
---@param paths string[]
---@return string|nil text Nil without paths, too.
---@return holt.Error? err
function M.read_all(paths)
  local texts = {}
  for i, path in ipairs(paths) do
    local text, err = read_text(path)
    if text then
      text, err = pem.decode(text, path)
    end
    if not text then
      return nil, err
    end
    texts[i] = text
  end
  return texts[1] and table.concat(texts, "\n")
end

---@param plan holt.TlsPlan
---@return userdata|true|nil context `true` in a simulation.
---@return holt.Error? err
function M.context(plan)
  if core.is_simulated then
    return true
  end
  local bundle = plan.has_system_trust and client_tls.system_authorities() or nil
  if plan.has_system_trust and not bundle then
    return errors.fail("wrong_authority", client_tls.NO_AUTHORITIES)
  end
  local keys, keys_err = M.read_all(plan.key_files)
  local authority, authority_err = M.read_all({ plan.authority })
  if keys_err or authority_err then
    return nil, keys_err or authority_err
  end
  local key_files, trusted = table.concat(plan.key_files, " with "), plan.authority or bundle
  local id = key_files .. "\0" .. (trusted or "")
  local known = cache[id]
  if known and known.keys == keys and known.authority == authority then
    return known.context
  end
  local context, err = core.tls_context(keys, authority, bundle)
  if not context then
    local is_about_keys = keys and not core.tls_context(keys)
    return errors.fail(err and err.code or "invalid", ("%s: %s"):format(is_about_keys and key_files or trusted, err and err.message))
  end
  if cached >= CACHE_MAX then
    cache, cached = {}, 0
  end
  cache[id], cached = { keys = keys, authority = authority, context = context }, cached + 1
  return context
end

---Turn a stream into one of TLS.
---@param stream holt.Stream
---@param plan holt.TlsPlan
---@param timeout number
---@param context? userdata|true Default: that of the plan.
---@return holt.Error|nil err
function M.shake_hands(stream, plan, timeout, context)
  local err
  if not context then
    context, err = M.context(plan)
  end
  if context and context ~= true then
    err = select(2, stream:start_tls(context --[[@as userdata]], plan.name)) or select(2, stream:flush(timeout))
  end
  return err
end

return M
