--- Secrets, tokens and passwords: the one reader for files, variables and options, and how a secret stays out of what people see.
--
-- The reader warns of bytes that editors and shells add. It leaves them in a secret or a password: the other side may have them too.
-- @module holt.util.secret
local core = require("holt.core")
local paths = require("holt.util.paths")
local tables = require("holt.util.tables")
local without_mark = require("holt.util.text").without_mark

local M = {}

M.HIDDEN = "(hidden)" -- what settings show in its place

local RANK = { script = 1, file = 2, environment = 3, flags = 4 }

local STRAY = {
  { "^\xEF\xBB\xBF", "begins with a byte-order mark" },
  { "\0", "has a zero byte, so it is not UTF-8 text" },
  { "^[\r\n]", "begins with a line end" },
  { "[\r\n]$", "ends with a line end" },
  { "^[ \t]", "begins with a space" },
  { "[ \t]$", "ends with a space" },
}

---A token without a byte-order mark, and without the spaces and line ends around it, which an HTTP header cannot carry. One that has
---nothing else stays whole, so that it still locks.
---@param text string
---@return string
function M.bare_token(text)
  local plain = without_mark(text)
  local first = plain:find("%S")
  return first and plain:match("^.*%S", first) or text
end

---@class holt.SecretKind
---@field effect string What stray bytes mean, for the warning.
---@field trim fun(text: string, is_file: boolean): string Takes off what is no part of the value, and needs no warning.

---@type table<string, holt.SecretKind>
local KINDS = {
  secret = {
    effect = "that is part of the secret, so this node links only with nodes that have the same bytes; take it out on all nodes at once",
    trim = function(text, is_file)
      return is_file and text:gsub("\r?\n$", "") or text
    end,
  },
  password = {
    effect = "that is sent as part of the password",
    trim = function(text)
      return (text:gsub("[\r\n]+$", ""))
    end,
  },
  token = {
    effect = "requests may leave out a UTF-8 byte-order mark, and spaces and line breaks around the token",
    trim = function(text)
      return text
    end,
  },
}

local told = {} ---@type table<string, true> Each warning comes once: a password is read for each connection.

---@param kind string
---@param place string
---@param text string
local function warn_of(kind, place, text)
  local found = {}
  for _, stray in ipairs(STRAY) do
    found[#found + 1] = text:find(stray[1]) and stray[2] or nil
  end
  local warning = text == "" and ("%s is empty, so it gives no %s"):format(place, kind)
    or found[1] and ("the %s in %s %s: %s"):format(kind, place, table.concat(found, " and "), KINDS[kind].effect)
  if warning and not told[warning] then
    told[warning] = true
    core.log("warn", warning)
  end
end

---@class holt.SecretSource One of a file, a variable, and an option with its text.
---@field file? string
---@field env? string
---@field option? string
---@field text? string

---Read a secret, a token or a password. Warns if it is empty or has stray bytes, and never quotes it.
---@param kind "secret"|"token"|"password"
---@param from holt.SecretSource
---@return string|nil value
---@return string? problem The file cannot be read, or the variable is not set.
function M.read(kind, from)
  local text, place, problem = from.text, ("the option '%s'"):format(from.option), nil
  if from.env then
    text, place, problem = os.getenv(from.env), from.env, "the environment has no variable " .. from.env
  elseif from.file then
    local file <close>, why, number = io.open(from.file, "rb")
    text, place = file and file:read("a"), "the file " .. from.file
    problem = ("cannot read the %s file %s"):format(kind, table.concat({ why or from.file, paths.owner_advice(number) }, "; "))
  end
  if not text then
    return nil, problem
  end
  text = KINDS[kind].trim(text, from.file ~= nil)
  warn_of(kind, place, text)
  return text
end

---Whether a node's secret is `cluster.secret`, and not the option `secret`. If both are set, the source with higher precedence wins.
---@param settings table
---@param origins table<string, string>
---@return boolean
local function is_in_cluster(settings, origins)
  if not (settings.cluster and settings.cluster.secret) then
    return false
  end
  return not settings.secret or (RANK[origins.cluster] or 1) > (RANK[origins.secret] or 1)
end

---The place that gives a node an empty secret, for a message. Nil if it has a secret, or was given none.
---@param settings table
---@param origins table<string, string>
---@param is_variable_empty boolean
---@return string|nil
function M.empty_place(settings, origins, is_variable_empty)
  local text = settings.secret
  local place = "the option 'secret'"
  if is_in_cluster(settings, origins) then
    text = settings.cluster.secret
    place = "the option 'cluster.secret'"
  elseif origins.secret == "flags" then
    place = "the file of --secret-file"
  end
  if text == "" then
    return place
  elseif not text and is_variable_empty then
    return "HOLT_SECRET"
  end
  return nil
end

---Take the secret out of a node's settings.
---@param settings table Changed: shows M.HIDDEN in its place.
---@param origins table<string, string>
---@return string|nil
function M.take(settings, origins)
  local own, cluster = settings.secret, settings.cluster
  local shared = cluster and cluster.secret
  local is_shared = is_in_cluster(settings, origins)
  if own then
    settings.secret = M.HIDDEN
  end
  if shared then
    settings.cluster = tables.merged(cluster, { secret = M.HIDDEN })
  end
  if is_shared then
    return type(shared) == "string" and M.read("secret", { option = "cluster.secret", text = shared }) or shared
  end
  local is_read = (RANK[origins.secret] or 1) >= RANK.environment -- from HOLT_SECRET or --secret-file
  return is_read and own or (M.read("secret", { option = "secret", text = own }))
end

local WEB_SCHEMES = { ["http://"] = true, ["https://"] = true, ["ws://"] = true, ["wss://"] = true }

---Whether an `@` behind the host is a part of the path or the query, as RFC 3986 says. HTTP and WebSockets read a URL that way.
---@param scheme string
---@param rest string
---@return boolean
local function is_web_url(scheme, rest)
  if scheme == "" then
    return rest:find("^/") ~= nil
  end
  local place = rest:match("^[^/?#]*"):gsub("^.*@", "")
  local host = place:gsub(":%d+$", "")
  local is_host = host:find("^[^:]+$") or host:find("^%[.*%]$")
  return WEB_SCHEMES[scheme:lower()] and is_host ~= nil
end

---A URL without its user, password, query and fragment. It also takes a malformed URL, in which any `@` may end a password.
---A password with a slash can make a valid URL: `ws://me:12/x@host` names the host `me`. So a path that may be its rest is hidden too.
---@param text string
---@param keeps_path? boolean The result is data for programs, and must have the path that the server gets.
---@return string
function M.hide_url(text, keeps_path)
  local scheme = text:match("^%s*(%a[%w+.-]*://)") or ""
  local rest = text:match("^%s*(.*)$"):sub(#scheme + 1)
  local front, query = rest:match("^([^?#]*)(.*)$")
  if is_web_url(scheme, rest) then
    if not keeps_path then
      front = front:gsub("^([^/:]*:[^/]*/).+@", "%1" .. M.HIDDEN .. "@")
    end
    return ((scheme .. front):gsub("//[^/]*@", "//"))
  elseif query:find("@", 1, true) then -- A password may lie in front of this `@`, or the rest of a query behind it.
    return scheme .. M.HIDDEN
  end
  return scheme .. front:gsub("^.*@", "")
end

---Take the option `proxy` out of a node's settings, since its URL may have a password.
---@param settings table Changed: shows M.HIDDEN in place of the user and the password.
---@return string|nil
function M.take_proxy(settings)
  local proxy = settings.proxy
  if proxy and proxy:find("@", 1, true) then
    local scheme = proxy:match("^%a+://") or ""
    local place = M.hide_url("proxy://" .. proxy:sub(#scheme + 1)):match("//(.*)") -- It has no path, so any `@` ends a password.
    settings.proxy = scheme .. M.HIDDEN .. "@" .. place
  end
  return proxy
end

return M
