--- The client's handshake of a WebSocket, for scripts and for links: connect, pass the proxy, begin TLS, and ask for the upgrade.
--
-- - All steps share one deadline. A failure or a cancellation closes the connection.
-- - An answer other than 101 becomes an error with its `status`, which names the likely cause. No redirect is followed.
-- - After a failure, the next connection tries the other addresses of the host name first.
-- - A simulation uses neither TLS nor a proxy.
-- @module holt.http.upgrade
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local json_reader = require("holt.util.json_reader")
local lists = require("holt.util.lists")
local proxies = require("holt.http.proxy")
local secret = require("holt.util.secret")
local show = require("holt.util.show")
local sockets = require("holt.http.socket")
local syntax = require("holt.http.syntax")
local tls = require("holt.net.tls")
local urls = require("holt.connector.url")

local M = {}

local HEAD_BYTES = 32 * 1024
local REASON_BYTES = 1024 -- The largest body in which a server of holt says why it refuses.
local QUOTE_BYTES = 160
local PORTAL = "a captive portal may be in the way"
local NO_SERVER = "the proxy reaches no server behind it"

local CODES = { [401] = "denied", [403] = "denied", [404] = "not_found", [407] = "denied", [429] = "limit", [511] = "denied" }
local CAUSES = {
  [200] = "that is a page, not a WebSocket; the path may be wrong, or " .. PORTAL,
  [401] = "it asks for credentials",
  [403] = "it does not let this client in",
  [404] = "there is no WebSocket at this path",
  [407] = "it asks for credentials: write the proxy as http://USER:PASSWORD@HOST:PORT",
  [426] = "a proxy must pass the headers Upgrade and Connection on",
  [429] = "it limits the rate of requests",
  [502] = NO_SERVER,
  [503] = "the server is not available",
  [504] = NO_SERVER,
  [511] = "a captive portal asks for a login",
}

---@class holt.UpgradePlan
---@field url holt.WebSocketUrl
---@field timeout number
---@field tls? holt.TlsPlan For wss://.
---@field proxy? string The option.
---@field headers? table<string, string|string[]> They are valid, and none belongs to the handshake.
---@field protocols? string[]
---@field on_asked? fun() It is called when only the server's answer is missing.

---@class holt.UpgradeAnswer
---@field status integer
---@field headers table<string, string>

--- Answers ------------------------------------------------------------------------------------------------------------

local function left(deadline)
  return math.max(0, deadline - core.now())
end

-- Words of the other side, made safe for a line of the log.
local function quote(text)
  return (show.utf8(text:sub(1, QUOTE_BYTES)):gsub("%c", " "))
end

---@param stream holt.Stream
---@param who string For messages: "the server".
---@param deadline number
---@return holt.UpgradeAnswer|nil, holt.Error?
local function read_head(stream, who, deadline)
  local head, err = stream:read_between(5, 5, left(deadline))
  if head == "HTTP/" then
    head, err = stream:read_until("\r\n\r\n", HEAD_BYTES, left(deadline))
  elseif head then
    return errors.fail("protocol", ("%s does not answer in HTTP; check the port, and whether it needs TLS"):format(who))
  end
  if head then
    local status = tonumber(head:match("^1%.[01] (%d%d%d)%f[%D]") or "")
    if not status then
      return errors.fail("protocol", ("the answer of %s has no status line"):format(who))
    end
    return { status = status, headers = syntax.decode_headers(head) }
  end
  ---@cast err holt.Error
  if err.code == "timeout" then
    return errors.fail("timeout", ("%s has not answered in time"):format(who))
  elseif err.code == "too_large" then
    return errors.fail("protocol", ("the headers of %s have more than %d bytes"):format(who, HEAD_BYTES))
  elseif err.code == "end_of_stream" then
    return errors.fail("connection_reset", ("%s closed the connection before it had answered"):format(who))
  end
  return nil, err
end

-- Send a request, and read the head of its final answer.
---@return holt.UpgradeAnswer|nil, holt.Error?
local function ask(stream, lines, who, deadline)
  local ok, err = stream:write(table.concat(lines, "\r\n") .. "\r\n\r\n", left(deadline))
  if not ok then
    return nil, err
  end
  while core.now() <= deadline do
    local answer, why = read_head(stream, who, deadline)
    if not answer or answer.status == 101 or answer.status // 100 ~= 1 then
      return answer, why
    end
  end
  return errors.fail("timeout", ("%s has not answered in time"):format(who))
end

-- What a server of holt says in the body of its refusal.
local function read_reason(stream, headers, deadline)
  local length = tonumber((headers["content-length"] or ""):match("^%d+$") or "")
  if headers["content-type"] ~= "application/json" or not length or length > REASON_BYTES then
    return nil
  end
  local body = json_reader.decode(stream:read_between(length, length, left(deadline)) or "")
  if type(body) == "table" and type(body.error) == "string" then
    return quote(body.error)
  end
end

---@return nil, holt.Error
local function refusal(stream, answer, who, deadline)
  local status, location = answer.status, answer.headers.location
  local cause = read_reason(stream, answer.headers, deadline) or CAUSES[status]
  if location and status // 100 == 3 then
    cause = ("it redirects to %s; the URL may be wrong, or %s"):format(quote(secret.hide_url(location)), PORTAL)
  end
  local usual_code = status >= 500 and "unreachable" or "protocol"
  local code = CODES[status] or usual_code
  return errors.fail(code, ("%s answered %d: %s"):format(who, status, cause or "it refuses the request"), { status = status })
end

--- Steps --------------------------------------------------------------------------------------------------------------

local function basic(login)
  return "Basic " .. core.to_base64((login.user or "") .. ":" .. (login.password or ""))
end

local function name_of(proxy)
  return "the proxy " .. urls.address(proxy.host, proxy.port)
end

---@return true|nil, holt.Error?
local function tunnel(stream, proxy, url, deadline)
  local address = urls.address(url.host, url.port)
  local lines = { ("CONNECT %s HTTP/1.1"):format(address), "Host: " .. address, "User-Agent: holt/" .. core.version }
  if proxy.user or proxy.password then
    table.insert(lines, "Proxy-Authorization: " .. basic(proxy))
  end
  local answer, err = ask(stream, lines, name_of(proxy), deadline)
  if not answer then
    return nil, err
  elseif answer.status // 100 == 2 then
    return true
  elseif proxy.user and (answer.status == 407 or answer.status == 401) then -- tinyproxy answers a wrong password with 401.
    local text = ("%s answered %d: it refuses this user and password"):format(name_of(proxy), answer.status)
    return errors.fail("denied", text, { status = answer.status })
  elseif answer.status == 403 then
    return errors.fail("denied", ("%s answered 403: it allows no tunnel to %s"):format(name_of(proxy), address), { status = 403 })
  end
  return refusal(stream, answer, name_of(proxy), deadline)
end

---@param plan holt.UpgradePlan
---@param key string
---@return string[] lines
local function request_of(plan, key)
  local url = plan.url
  local own, given = syntax.encode_headers(plan.headers or {})
  local lines = { ("GET %s HTTP/1.1"):format(syntax.ascii_url("ws://host" .. url.target):sub(#"ws://host" + 1)) }
  local function add(name, value)
    if value and not given[name:lower()] then
      table.insert(lines, name .. ": " .. value)
    end
  end
  add("Host", url.site)
  add("User-Agent", "holt/" .. core.version)
  add("Authorization", (url.user or url.password) and basic(url))
  add("Upgrade", "websocket")
  add("Connection", "Upgrade")
  add("Sec-WebSocket-Version", "13")
  add("Sec-WebSocket-Key", key)
  add("Sec-WebSocket-Protocol", table.concat(plan.protocols or {}, ", "):match(".+"))
  return lists.joined(lines, assert(own))
end

-- What is wrong with the headers of a 101, or nil.
local function problem_of(headers, key, protocols)
  local protocol = headers["sec-websocket-protocol"]
  local is_upgrade = (headers.connection or ""):lower():find("%f[%w]upgrade%f[%W]")
  if not is_upgrade or (headers.upgrade or ""):lower() ~= "websocket" then
    return "it is no upgrade to a WebSocket"
  elseif headers["sec-websocket-accept"] ~= sockets.accept_of(key) then
    return "its Sec-WebSocket-Accept does not fit the request"
  elseif (headers["sec-websocket-extensions"] or "") ~= "" then
    return "it names an extension that was not offered"
  elseif protocol and not lists.find(protocols or {}, protocol) then
    return "it names a subprotocol that was not offered"
  end
end

---Ask for the upgrade on an open connection. Frames that have come behind the answer stay unread.
---@param stream holt.Stream
---@param plan holt.UpgradePlan
---@param deadline number
---@return table<string, string>|nil headers Of the answer.
---@return holt.Error? err
function M.request(stream, plan, deadline)
  local key = core.to_base64(core.random_bytes(16))
  local answer, err = ask(stream, request_of(plan, key), "the server", deadline)
  if not answer then
    return nil, err
  elseif answer.status ~= 101 then
    return refusal(stream, answer, "the server", deadline)
  end
  local problem = problem_of(answer.headers, key, plan.protocols)
  if problem then
    return errors.fail("protocol", "the server answered 101, but " .. problem)
  end
  return answer.headers
end

local function give_up(stream)
  stream:shun()
  stream:close(true)
end

---@param plan holt.UpgradePlan
---@return holt.Stream|nil stream
---@return table<string, string>|holt.Error headers Of the answer; or the error.
function M.open(plan)
  local url, deadline = plan.url, core.now() + plan.timeout
  local proxy, problem = proxies.choose(url, core.is_simulated and "" or plan.proxy, os.getenv)
  if problem then
    return errors.fail("bad_address", problem)
  end
  local first = proxy or url
  local stream, err = core.connect(urls.address(first.host, first.port), plan.timeout)
  if not stream then
    ---@cast err holt.Error
    local reason = err.message:gsub("^cannot connect to %S+ ", "")
    return errors.fail(err.code, proxy and ("%s: %s"):format(name_of(proxy), reason) or reason)
  end
  local closing <close> = defer(give_up, stream)
  stream:pace()
  if proxy then
    err = select(2, tunnel(stream, proxy, url, deadline))
  end
  if plan.tls and not err then
    err = tls.shake_hands(stream, plan.tls, left(deadline))
  end
  if err then
    return nil, err
  elseif plan.on_asked then
    plan.on_asked()
  end
  local headers, why = M.request(stream, plan, deadline)
  if not headers then
    return nil, assert(why)
  end
  closing:dismiss()
  return stream, headers
end

return M
