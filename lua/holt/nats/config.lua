--- The options of a NATS client: checked once, and turned into the settings of each session. And the words of libnats as our errors.
-- @module holt.nats.config
local arguments = require("holt.util.arguments")
local credentials = require("holt.nats.credentials")
local defaults = require("holt.util.defaults")
local hide_url = require("holt.util.secret").hide_url
local lists = require("holt.util.lists")
local pem = require("holt.util.pem")
local settings = require("holt.connector.settings")
local tls = require("holt.connector.tls")
local url = require("holt.connector.url")

local M = {}

local WHAT = "holt.nats"
local PORTS = { nats = 4222, tls = 4222 }
local RULES = settings.rules({
  url = { "string|list", is_hidden = true },
  token = { "table", is_hidden = true, example = "{ file = '/run/secrets/token' } or { env = 'NATS_TOKEN' }" },
  credentials = { "string" },
  buffer_bytes = { "integer", min = 1, max = 1 << 30 },
  keepalive = { "seconds", min = 0.01, max = 86400 },
  inbox = { "string" },
  echo = { "boolean" },
})

---@class holt.NatsServer
---@field address string "host:port"
---@field host string
---@field port integer
---@field place? integer In the list of servers.
---@field tls? holt.TlsTerms Nil: TLS only if the server requires it.
---@field user? string
---@field password? string

---@class holt.NatsConfig
---@field servers holt.NatsServer[]
---@field name string
---@field user? string
---@field password? holt.PasswordSource
---@field token? holt.PasswordSource
---@field credentials? string
---@field tls holt.ClientTls|false|nil
---@field timeout number
---@field keepalive number
---@field buffer_bytes integer
---@field inbox string
---@field echo boolean

---What is wrong with a subject, or nil.
---@param subject any
---@param is_pattern? boolean
---@return string|nil
function M.subject_problem(subject, is_pattern)
  if type(subject) ~= "string" then
    return ("the subject must be a string, got %s"):format(type(subject))
  elseif #subject > 1024 then
    return ("a subject has at most 1024 bytes, not %d"):format(#subject)
  end
  local dotted = "." .. subject .. "."
  if subject:find("[\0- \127]") or dotted:find("..", 1, true) then
    return ("a subject is words with dots between them, without spaces; got %q"):format(subject)
  elseif not is_pattern and dotted:find("%.[*>]%.") then
    return ("the wildcards * and > are for subscriptions; this subject is %q"):format(subject)
  elseif dotted:find("%.>%..") then
    return ("the wildcard > is the last word of a subject; got %q"):format(subject)
  end
end

---@param text string
---@param given table
---@return holt.NatsServer
local function read_server(text, given)
  local parts, problem = url.parse(text, PORTS)
  parts = parts or arguments.refuse(WHAT, "%s", problem) --[[@as holt.ServiceUrl]]
  if parts.path ~= "" or next(parts.query) then
    arguments.refuse(WHAT, "a NATS URL must have no path and no query: %s", hide_url(text))
  end
  return { address = url.address(parts.host, parts.port), host = parts.host, port = parts.port,
    tls = tls.terms(WHAT, given.tls, parts.host, parts.scheme == "tls" and "tls"), user = parts.user, password = parts.password }
end

-- A string may list several URLs, with commas between them.
---@param given table
---@return holt.NatsServer[]
local function read_servers(given)
  local servers, urls = {}, given.url or "nats://127.0.0.1"
  local texts = type(urls) == "table" and urls or lists.matches(urls:gsub(",%s*(%a+://)", "\0%1"), "[^\0]*")
  for i, text in ipairs(texts) do
    servers[i] = read_server(text, given)
    servers[i].place = i
  end
  return servers[1] and servers or arguments.refuse(WHAT, "option 'url' names no server")
end

---Check the arguments of `holt.nats`. Raises at the script's line.
---@param first? string|table
---@param second? table
---@return holt.NatsConfig
function M.read(first, second)
  local given = settings.check(WHAT, RULES, first, second)
  settings.check_source(WHAT, "token", given.token)
  given.servers, given.url = read_servers(given), nil
  for _, server in ipairs(given.servers) do
    local user = given.user or server.user
    if given.password and not user then
      arguments.refuse(WHAT, "option 'password' needs a user; for a token, use option 'token'")
    elseif given.user and not (given.password or server.password) then
      arguments.refuse(WHAT, "option 'user' needs a password")
    elseif (user and 1 or 0) + (given.token and 1 or 0) + (given.credentials and 1 or 0) > 1 then
      arguments.refuse(WHAT, "give only one way to log in: a user with a password, a token, or credentials")
    end
  end
  arguments.check_file(WHAT, "credentials", given.credentials)
  given.inbox, given.name = given.inbox or "_INBOX", given.name or given.servers[1].address
  arguments.refuse_if(WHAT .. ": in option 'inbox'", M.subject_problem(given.inbox) or #given.inbox > 255 and "it is longer than 255 bytes")
  given.timeout = math.min(given.timeout or defaults.nats.timeout, 86400)
  given.keepalive = given.keepalive or defaults.nats.keepalive
  given.echo = given.echo ~= false
  given.buffer_bytes = math.tointeger(given.buffer_bytes or defaults.nats.buffer_bytes)
  return given
end

-- libnats puts these texts into JSON as they are.
---@param text? string
---@return string|nil
local function escape(text)
  return text and (text:gsub('[\0-\31"\\]', function(byte)
    return ("\\u%04x"):format(byte:byte())
  end))
end

---The settings of one session; it reads the secrets anew. As in other clients of NATS, a URL's user without a password is a token.
---@param config holt.NatsConfig
---@param server holt.NatsServer
---@param address string One of the server's host.
---@param inbox string
---@return table|nil settings
---@return holt.Error? err
function M.session(config, server, address, inbox)
  local secret, err = settings.password(config.token or config.password or server.password)
  if err then
    return nil, err
  end
  local signer
  if config.credentials then
    signer, err = credentials.read(config.credentials)
    if not signer then
      return nil, err
    end
  end
  local user, terms = config.user or server.user, server.tls or { name = server.host ~= address and server.host or nil }
  err = pem.problem(terms.authority, terms.keys)
  if err then
    return nil, err
  end
  return {
    url = "nats://" .. url.address(address, server.port), address = address, port = tostring(server.port), inbox = inbox,
    name = escape(config.name), jwt = signer and signer.jwt, seed = signer and signer.seed,
    user = secret and escape(user), password = user and escape(secret), token = not (user and secret) and escape(user or secret),
    is_tls = server.tls ~= nil, server_name = terms.name, authority = terms.trusted, keys = terms.keys,
    is_unverified = terms.verifies == false, has_echo = config.echo, timeout_ms = math.ceil(config.timeout * 1000),
  }
end

-- By words of libnats, OpenSSL or the server, in lower case: our code, and advice.
local CAUSES = {
  { "^permissions violation", "permission" },
  { "auth%a+ timeout", "timeout" },
  { "maximum subscriptions", "limit", "; use wildcards, or raise the server's max_subscriptions" },
  { "maximum.* connections", "limit" },
  { "maximum control line", "too_large", "; shorten the subject, or raise the server's max_control_line" },
  { "maximum payload", "too_large" },
  { "invalid.* subject", "invalid" },
  { "stale connection", "connection_reset" },
  { "slow consumer", "buffer_full" },
  { "tls required", "needs_tls" },
  { "authoriz", "permission" },
  { "authentication", "permission" },
  { "mismatch", "wrong_name", "; tls.name says which name the certificate has" },
  { "certificate has expired", "expired" },
  { "not yet valid", "expired" },
  { "self.signed", "wrong_authority", "; name its authority with tls.authority" },
  { "issuer certificate", "wrong_authority", "; name its authority with tls.authority" },
  { "bad certificate", "no_certificate", "; the server asks for tls.keys from an authority that it trusts" },
  { "certificate required", "no_certificate", "; the server asks for tls.keys" },
}

---Why a session has ended, or what it has refused.
---@param code string
---@param text string
---@param was_up boolean
---@return string code
---@return string text
function M.explain(code, text, was_up)
  local words = text:gsub("^%(%S+%): ", "") -- the place in the source of libnats
  for _, cause in ipairs(CAUSES) do
    if words:lower():find(cause[1]) then
      return cause[2], words .. (cause[3] or "")
    end
  end
  if code == "connection_refused" then
    return code, "no server accepts the connection"
  elseif code == "no_tls" then
    return code, "the server does not speak TLS"
  elseif code == "unsupported" then
    return code, "the server does not support headers, or the option 'echo'"
  elseif was_up and code ~= "protocol" then
    return "connection_reset", "the connection broke"
  elseif code == "connection_reset" or words:find("got ''$") then
    return "connection_reset", "the server closed the connection before the login; with TLS it may ask for tls.keys that it trusts"
  end
  return code, words
end

local ESCAPES = { ['"'] = '"', ["\\"] = "\\" }

---Which subject the server's "Permissions Violation" is about. The server quotes as Go does, and libnats cuts long texts.
---@param text string
---@return string|nil action "Publish to", "Publish with Reply of" or "Subscription to".
---@return fun(subject?: string): boolean is_meant
function M.violation(text)
  local action, rest = text:match('Violation for ([%a ]+) "(.*)')
  local named, at = "", 1
  while rest and at <= #rest and rest:sub(at, at) ~= '"' do
    local piece, after = rest:match('^([^"\\]+)()', at)
    if not piece then
      piece, after = ESCAPES[rest:sub(at + 1, at + 1)], at + 2
    end
    if not piece then
      break
    end
    named, at = named .. piece, after
  end
  local is_whole = rest and rest:sub(at, at) == '"'
  return action, function(subject)
    return action ~= nil and subject ~= nil and (is_whole and subject or subject:sub(1, #named)) == named
  end
end

return M
