--- Where a client connects to: its URL and options as the keywords of libpq, and its hosts one by one.
-- @module holt.postgres.target
local library = require("holt.postgres.library")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")
local tls = require("holt.connector.tls")
local url = require("holt.connector.url")

local M = {}

local ESCAPES = "in a URL, write the characters / @ % of a user or a password as %2F %40 %25"
local ATTEMPT_ONLY_HOST = require("holt.util.defaults").postgres.connect_timeout
local ATTEMPT_EACH_HOST = 3 -- seconds

---@class holt.PostgresHost: holt.DialTarget
---@field host string A name, an address, or the folder of a Unix socket, whose address is ""; "" is libpq's default folder.
---@field wanted string The value of `target_session_attrs`.
---@field port string

---@class holt.PostgresTarget
---@field label string "postgres HOST:PORT/DATABASE", for messages.
---@field database? string
---@field keywords table<string, string> For every host.
---@field hosts holt.PostgresHost[] In the order in which they are tried.
---@field attempt number Seconds for one address.
---@field password? holt.PasswordSource
---@field tls_name? string

---@param text? string
---@return string[]
local function split(text)
  return lists.matches((text or "") .. ",", "([^,]*),")
end

---@param text string
---@return table<string, string>|nil keywords
---@return string? problem
local function parse(text)
  if text:find("\0", 1, true) then
    return nil, "the URL has a zero byte"
  elseif text:find("^%s*%a+://") and not (text:find("^%s*postgres://") or text:find("^%s*postgresql://")) then
    return nil, ("the URL must begin with postgres:// or postgresql://, not with %s"):format(text:match("%a+://"))
  elseif text:find("://[^/@]*[/@][^?]*@") then -- libpq would take a part of the password for a host
    return nil, ESCAPES
  end
  local keywords, problem = library.libpq().parse(text:match("^%s*(.*%S)") or "")
  if keywords then
    return keywords
  end
  local parameter = problem:match('^invalid URI query parameter: "([%w_]+)"')
  return nil, parameter and ("libpq knows no parameter '%s'"):format(parameter)
    or ("this is not a URL like postgres://user@host:5432/database (%s); %s"):format(problem:gsub('".*"', "…"):match("[^\n]*"), ESCAPES)
end

---@param keywords table<string, string>
---@param defaults table<string, string>
---@return holt.PostgresHost[]|nil
---@return string? problem
local function hosts_of(keywords, defaults)
  local names, ports = split(keywords.host or defaults.host), split(keywords.port or defaults.port)
  local addresses, hosts = split(keywords.hostaddr or defaults.hostaddr), {}
  for i = 1, math.max(#names, #addresses) do
    local port = (ports[#ports > 1 and i or 1] or ""):match(".+") or "5432"
    if not port:find("^%d+$") or tonumber(port) < 1 or tonumber(port) > 65535 then
      return nil, "the port must be a number from 1 to 65535"
    end
    local address = (addresses[i] or ""):match(".+")
    local host = (names[i] or ""):match(".+") or address or ""
    address = address or (host == "" or host:find("^[/@]")) and "" or nil
    hosts[i] = { host = host, addresses = address and { address }, port = port,
      wanted = keywords.target_session_attrs or defaults.target_session_attrs or "any" }
  end
  return hosts
end

---@param keywords table<string, string>
---@param given? holt.ClientTls|false
---@return string|nil name In place of each host's.
local function add_tls(keywords, given)
  local terms = tls.terms("holt.postgres", given, "localhost")
  if not terms then
    keywords.sslmode = given == false and "disable" or keywords.sslmode
    return nil
  elseif terms.verifies then
    keywords.sslmode, keywords.sslrootcert = "verify-full", terms.authority or keywords.sslrootcert or terms.trusted
  else
    keywords.sslmode, keywords.sslrootcert = "require", "/nonexistent" -- libpq verifies whenever it finds authorities
  end
  keywords.sslcert, keywords.sslkey = terms.keys or keywords.sslcert, terms.keys or keywords.sslkey
  return given and given.name and terms.name or nil
end

-- What holds where the URL is silent: the connection service, then the environment.
---@param service? string
---@return table<string, string>|nil defaults
---@return string? problem
local function defaults_of(service)
  if not service or service == "" then
    return library.libpq().parse()
  end
  local defaults, problem = library.libpq().service(service)
  if not defaults then
    return nil, problem:match("[^\n]*") .. "; services are defined in ~/.pg_service.conf, or in the file that PGSERVICEFILE names"
  end
  return defaults
end

---@param settings table The checked options.
---@return holt.PostgresTarget|nil
---@return string? problem It quotes no password.
function M.new(settings)
  local keywords, problem = parse(settings.url or "")
  if not keywords then
    return nil, problem
  end
  local service = keywords.service or os.getenv("PGSERVICE")
  local defaults, unread = defaults_of(service)
  if not defaults then
    return nil, unread
  elseif service then -- Our own defaults must not hide these.
    keywords.sslrootcert = keywords.sslrootcert or defaults.sslrootcert
    keywords.sslpassword = keywords.sslpassword or defaults.sslpassword
  end
  local hosts, wrong = hosts_of(keywords, defaults)
  if not hosts then
    return nil, wrong
  end
  local tls_name = add_tls(keywords, settings.tls)
  keywords.user = settings.user or keywords.user
  keywords.client_encoding, keywords.fallback_application_name = "UTF8", "holt"
  keywords.gssencmode = keywords.gssencmode or defaults.gssencmode == "require" and "require" or "disable" -- Kerberos blocks
  keywords.sslpassword = keywords.sslpassword or "-" -- without one OpenSSL asks at the terminal
  local places = {}
  for i = 1, #hosts do
    local host = hosts[i]
    places[i] = url.address(host.host, tonumber(host.port) --[[@as integer]])
    if host.wanted == "prefer-standby" then -- all hosts a second time
      host.wanted, hosts[#hosts + 1] = "standby", tables.merged(host, { wanted = "any" })
    end
  end
  local attempt = tonumber(keywords.connect_timeout or defaults.connect_timeout or "") or 0
  return {
    label = ("postgres %s/%s"):format(table.concat(places, ","), keywords.dbname or defaults.dbname or ""),
    database = keywords.dbname or defaults.dbname,
    keywords = keywords,
    hosts = hosts,
    attempt = attempt > 0 and attempt or places[2] and ATTEMPT_EACH_HOST or ATTEMPT_ONLY_HOST,
    password = settings.password,
    tls_name = tls_name,
  }
end

return M
