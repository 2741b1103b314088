--- `holt.http.request`: libcurl on our loop.
--
-- - One task drives libcurl while there are transfers, and opens the gate of each that has news.
-- - The caller's task does the rest: it feeds a streamed body, and takes the response.
-- - The caller is canceled, or fails: its transfer is closed. One that is collected unread is closed, too.
-- - A request that is not idempotent gets no response: it is not sent again, and the error is `unknown`.
-- - libcurl follows the redirects of a plain GET or HEAD. Those of other requests are followed here, where each hop is checked.
-- @module holt.http.client
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local json = require("holt.json")
local link_tls = require("holt.link.tls")
local lists = require("holt.util.lists")
local native = require("holt.util.native")
local options = require("holt.util.options")
local origins = require("holt.http.origins")
local outages = require("holt.script.outages")
local pem = require("holt.util.pem")
local secret = require("holt.util.secret")
local syntax = require("holt.http.syntax")
local tables = require("holt.util.tables")
local tls = require("holt.connector.tls")
local trace = require("holt.trace")

local M = {}

local WHAT = "holt.http.request"
local SYSTEM_CACHED = 600 -- seconds; parsing the system's authorities holds the loop for tens of milliseconds
local RULES = {
  method = { "string" },
  headers = { "table" },
  query = { "table" },
  body = { "string|table|function" },
  form = { "table" },
  timeout = { "seconds", min = 0.001 },
  redirects = { "integer", min = 0, max = 100 },
  proxy = { "string", is_hidden = true },
  authority = { "string" },
  keys = { "string" },
  tls = { "boolean|table" },
  stream = { "boolean" },
  max_bytes = { "integer", min = 0 },
}

local CREDENTIALS = { authorization = true, cookie = true, host = true } -- No redirect takes these headers to another site.

local multi, poller, is_driven
local gates, started = {}, 0 -- of the transfers that a task waits for, by number
local daemons = {} -- The tasks whose transfers do not keep the process alive.
local holding = {} -- The numbers of the transfers that other tasks wait for.

--- Transfers ----------------------------------------------------------------------------------------------------------

local function drive()
  while next(gates) do
    local news, seconds = multi:step()
    for _, number in ipairs(news) do
      if gates[number] then
        gates[number]:open()
      end
    end
    poller:wait(seconds, next(holding) == nil)
  end
  is_driven = false
end

local function leave(number)
  gates[number], holding[number] = nil, nil
  poller:wake()
end

-- Wait for news of a transfer. False at the deadline.
local function await(call)
  local _ <close> = defer(leave, call.number)
  local is_daemon = daemons[core.current()]
  gates[call.number], holding[call.number] = core.gate(), not is_daemon or nil
  poller:wake()
  if not is_driven then
    is_driven = true
    core.go(drive)
  end
  local left = call.deadline - core.now()
  if left > 0 and is_daemon then
    return core.wait_as_daemon(gates[call.number], left)
  end
  return left > 0 and gates[call.number]:wait(left)
end

local function note_failure(call, err)
  if call.span then
    call.span:fail(err)
  end
  return nil, err
end

---Until the result is closed, the requests of the running task do not keep the process alive.
---@return holt.Guard
function M.as_daemon()
  local task = assert(core.current())
  daemons[task] = true
  return defer(function() daemons[task] = nil end)
end

local function fail(call, code, message)
  return note_failure(call, errors.new(code, ("%s: %s"):format(call.label, message)))
end

-- libcurl has one code for several failures of TLS. The words of its message, or of OpenSSL's, tell them apart.
local TLS_CODES = {
  ["no alternative certificate subject name"] = "wrong_name", ["does not match target host"] = "wrong_name",
  ["certificate has expired"] = "expired", ["certificate is not yet valid"] = "expired",
  ["alert certificate required"] = "no_certificate", ["alert unknown ca"] = "no_certificate", ["alert bad certificate"] = "no_certificate",
  ["wrong version number"] = "no_tls",
}

---@param call table
---@param code string
---@param message string
---@return holt.Error
local function error_of(call, code, message)
  for words, exact in pairs(TLS_CODES) do
    code = message:find(words, 1, true) and exact or code
  end
  local lacks_bundle = not tls.system_authorities() and message:find(tls.BUNDLES[1], 1, true)
  return errors.new(code, ("%s: %s"):format(call.label, message), { hint = lacks_bundle and tls.NO_AUTHORITIES or tls.HINTS[code] })
end

-- These say by themselves that the server got the request, or may have.
local AFTER_SENDING = { bad_address = true, limit = true, timeout = true, too_large = true, unknown = true }

-- The failure of a request that is not idempotent, after it has gone out.
local function in_doubt(err)
  if AFTER_SENDING[err.code] then
    return nil, err
  end
  return errors.fail("unknown", err.message .. "; the server may have acted, so the request was not sent again", { cause = err })
end

local function feed(call)
  local task = core.go_quiet(pcall, call.source)
  local _ <close> = defer(task.cancel, task)
  local has_ended, ok, piece, err = task:join(math.max(0, call.deadline - core.now()))
  if not has_ended then
    return fail(call, "timeout", ("the stream of the body did not end within %g s (option 'timeout')"):format(call.timeout))
  elseif not ok then
    error(piece, 0)
  elseif not call.transfer then
    return fail(call, "closed", "the response was closed")
  elseif piece ~= nil and type(piece) ~= "string" then
    error(("%s: the body stream must return strings, and nil at its end; got %s"):format(WHAT, type(piece)), 0)
  elseif piece == nil and err then
    return fail(call, errors.is(err) and err.code or "io", "the stream of the body failed: " .. errors.text(err))
  end
  call.transfer:give(piece)
  return true
end

-- Wait until the transfer's method gives something. nil without an error: it has ended.
local function pull(call, method)
  local transfer = call.transfer
  while true do
    local found, more = transfer[method](transfer)
    local state, code, message, has_acted = transfer:state()
    if found then
      return found, more
    elseif state == "done" then
      return nil
    elseif state == "failed" then
      local err = error_of(call, code, message)
      note_failure(call, err)
      if has_acted and method == "head" then
        return in_doubt(err)
      end
      return nil, err
    elseif state == "wanting" then
      local ok, err = feed(call)
      if not ok then
        return nil, err
      end
    elseif not await(call) then
      return fail(call, "timeout", ("not finished within %g s (option 'timeout')"):format(call.read_timeout or call.timeout))
    elseif not call.transfer then
      return fail(call, "closed", "the response was closed")
    end
  end
end

local function close(call)
  if call.transfer then
    call.transfer:close()
    call.transfer = nil
  end
  if gates[call.number] then
    gates[call.number]:open()
  end
end

--- Responses ----------------------------------------------------------------------------------------------------------

local streams = setmetatable({}, { __mode = "k" }) -- response -> its call

---@class holt.HttpResponse
local Response = {}
Response.__index = Response
Response.__name = "holt.response"

function Response:json()
  local value, err = json.decode(self.body or error("response:json: a response with stream = true has no body; use response:read()", 2))
  if err then
    return nil, err
  end
  return json.keep_lists(value)
end

function Response:read(opts)
  local call = streams[self] or error("response:read: this needs the option stream = true; the body is response.body", 2)
  if gates[call.number] then
    error("response:read: another task is reading this response", 2)
  elseif not call.transfer then
    return nil, call.err
  end
  core.before_take()
  call.read_timeout = arguments.trailing_timeout("response:read", opts) or call.timeout
  call.deadline = core.now() + call.read_timeout
  local piece, err = pull(call, "take")
  if not piece then
    call.err = err
    close(call)
  end
  return piece, err
end

function Response:close()
  local call = streams[self]
  if call and call.transfer then
    call.err = select(2, fail(call, "closed", "the response was closed"))
    close(call)
  end
end

Response.__close = Response.close

local function read_body(call, most)
  local parts, size = {}, 0
  while size <= most do
    local piece, err = pull(call, "take")
    if not piece then
      return not err and table.concat(parts) or nil, err
    end
    parts[#parts + 1], size = piece, size + #piece
  end
  return fail(call, "too_large", ("the response has more than %d bytes; raise max_bytes, or read it with stream = true"):format(most))
end

--- Requests -----------------------------------------------------------------------------------------------------------

local function misuse(message)
  error(WHAT .. ": " .. message, 4)
end

-- The body as a text or a function, and its type.
local function body_of(opts)
  local body = opts.body
  if opts.form then
    local text, problem = syntax.encode_query(opts.form)
    return body and misuse("give 'body' or 'form', not both") or text or misuse("option 'form': " .. problem),
      "application/x-www-form-urlencoded"
  elseif type(body) ~= "table" then
    return body, type(body) == "string" and utf8.len(body) and "text/plain; charset=utf-8" or "application/octet-stream"
  elseif type(body.read) == "function" then
    return function()
      return body:read()
    end, "application/octet-stream"
  end
  local text, err = json.encode(body)
  return text or misuse("the body: " .. err.message), "application/json"
end

local function with_query(url, query)
  local text, problem = syntax.encode_query(query)
  if text == "" and next(query) == nil then
    return url
  end
  url = url:match("^[^#]*")
  return url .. (url:find("?", 1, true) and "&" or "?") .. (text or misuse("option 'query': " .. problem))
end

local NEVER_EMPTY = { expect = true, host = true, ["transfer-encoding"] = true }

-- Lines of headers as libcurl takes them. It frames the body itself, because it would repeat the script's Content-Length in the GET
-- after a redirect. "Name:" leaves a header out, and "Name;" sends it empty.
local function for_libcurl(lines, has_body)
  local kept = {}
  for _, line in ipairs(lines) do
    local name, value = line:lower():match("^(.-):[ \t]*(.*)$")
    local is_framing = name == "content-length" and (has_body or value ~= "0") or name == "transfer-encoding" and value == "chunked"
    if not is_framing then
      kept[#kept + 1] = value == "" and not NEVER_EMPTY[name] and line:sub(1, #name) .. ";" or line
    end
  end
  return kept
end

---Whether a redirect to another site would take along a body or a header of the script.
---@param opts holt.HttpRequestOptions
---@return boolean
local function has_content(opts)
  for name in pairs(opts.headers or {}) do
    if not CREDENTIALS[name:lower()] then
      return true
    end
  end
  return opts.body ~= nil or opts.form ~= nil
end

-- The options of libcurl, by its names.
local function settings_of(url, method, body, body_type, opts, span)
  local headers = opts.headers
  if span then
    headers = require("holt.http.spans").with_context(headers, span.context)
  end
  local lines, given = syntax.encode_headers(headers or {})
  if not lines or not method:find(syntax.TOKEN) then
    misuse(lines and ("%q is not an HTTP method"):format(method) or given)
  end
  lines = for_libcurl(lines, body ~= nil)
  lines[#lines + 1] = body and not given["content-type"] and "Content-Type: " .. body_type or nil
  lines[#lines + 1] = not given.expect and "Expect:" or nil -- libcurl would wait a second for servers that ignore it
  local is_streamed = type(body) == "function"
  -- libcurl would turn a POST into a GET after 301, repeat other methods after 303, and take content from https to http.
  local is_read = method == "GET" or method == "HEAD"
  local is_plain_read = is_read and not opts.tls and not has_content(opts)
  return {
    URL = url,
    PROTOCOLS_STR = "http,https",
    CUSTOMREQUEST = method ~= (body and "POST" or "GET") and method or nil,
    NOBODY = method == "HEAD" and 1 or nil,
    POST = is_streamed and 1 or nil,
    POSTFIELDSIZE_LARGE = is_streamed and math.tointeger(tonumber(given["content-length"] or -1)) or nil,
    COPYPOSTFIELDS = not is_streamed and body or nil,
    HTTPHEADER = lines,
    USERAGENT = "holt/" .. core.version,
    ACCEPT_ENCODING = "",
    FOLLOWLOCATION = is_plain_read and opts.redirects ~= 0 and 1 or 0,
    MAXREDIRS = opts.redirects or defaults.http_request.redirects,
    SUPPRESS_CONNECT_HEADERS = 1,
    TCP_KEEPALIVE = 1,
    PROXY = opts.proxy,
    CAINFO = opts.authority or tls.system_authorities(),
    PROXY_CAINFO = tls.system_authorities(),
    CA_CACHE_TIMEOUT = opts.authority and math.floor(link_tls.interval) or SYSTEM_CACHED,
    CAPATH = false, -- with a folder, libcurl reads all authorities again for each connection
    SSLCERT = opts.keys,
  }
end

---Put the option `tls` into libcurl's options. libcurl takes the server's name from the URL: so the URL gets that name, and the
---connection and the header Host keep the host.
---@param settings table From `settings_of`.
---@param given holt.ClientTls
local function set_tls(settings, given)
  local terms = assert(tls.terms(WHAT, given, "localhost")) -- libcurl judges the host
  settings.CAINFO, settings.SSLCERT = terms.trusted, terms.keys
  settings.CA_CACHE_TIMEOUT = terms.authority and math.floor(link_tls.interval) or SYSTEM_CACHED
  if not terms.verifies then
    settings.SSL_VERIFYPEER, settings.SSL_VERIFYHOST = 0, 0
  end
  local front, place, rest = settings.URL:match("^(.-//[^/?#]-)([^/?#@]*)%f[/?#\0](.*)$")
  local host = (place or ""):gsub(":%d*$", "")
  if not given.name or host == "" then
    return
  end
  settings.URL = front .. (terms.name:find(":") and "[%s]" or "%s"):format(terms.name) .. place:sub(#host + 1) .. rest
  settings.CONNECT_TO = { "::" .. host .. ":" }
  if not table.concat(settings.HTTPHEADER, "\n"):lower():find("%f[^\n\0]host:") then
    table.insert(settings.HTTPHEADER, "Host: " .. place)
  end
end

local IDEMPOTENT = { GET = true, HEAD = true, PUT = true, DELETE = true, OPTIONS = true, TRACE = true }

---@param url string
---@return string|nil site All before the path.
local function site_of(url)
  return url:match("^.-//[^/?#]*")
end

---@param url string
---@return string origin Its scheme, host and port, as browsers write them.
local function origin_of(url)
  return origins.normalize(((site_of(url) or ""):gsub("//.*@", "//")))
end

---@param call table
---@param code string
---@param status string
---@param to string
---@param why string
---@return nil, holt.Error
local function refuse_redirect(call, code, status, to, why)
  local message = ("%s: the server redirects with %s to %s%s"):format(call.label, status, secret.hide_url(to), why)
  return note_failure(call, errors.new(code, message, { status = tonumber(status), location = to, may_have_run = true }))
end

local MOVED_POST = ", and may have processed the request, so it is neither sent again nor turned into a GET; "
  .. "if the address has moved, post to the new URL; if the redirect is the answer, pass redirects = 0 and GET its location"
local LEAVES_TLS = ", where the body or the headers would travel without TLS; "
  .. "mend the server's redirect, or pass redirects = 0 and follow it yourself"
local LEAVES_SITE = ", another site, which would get the header '%s'; if it may, pass redirects = 0 and request the location yourself"

-- The standard headers that describe a request or its body. Any other header may hold a secret.
local DESCRIBING = lists.set({ "accept", "accept-charset", "accept-encoding", "accept-language", "cache-control", "content-disposition",
  "content-encoding", "content-language", "content-length", "content-range", "content-type", "expect", "if-match", "if-modified-since",
  "if-none-match", "if-range", "if-unmodified-since", "origin", "pragma", "range", "referer", "traceparent", "tracestate", "user-agent" })

---@param headers table<string, any>
---@return string|nil name A header that must not go to another site.
local function find_private(headers)
  for _, name in ipairs(lists.keys(headers)) do
    if not DESCRIBING[name:lower()] then
      return name
    end
  end
  return nil
end

-- Follow a redirect as browsers do, unless that would lose a POST, send content without TLS, or give a private header to another site.
local function follow(call, method, status, from, to, opts)
  local again = tables.merged(opts)
  local is_same_site = origin_of(from) == origin_of(to)
  local drops_body = status == "303" and method ~= "HEAD"
  if method == "POST" and (status == "301" or status == "302") then
    return refuse_redirect(call, "protocol", status, to, MOVED_POST)
  end
  again.redirects, again.timeout = (opts.redirects or defaults.http_request.redirects) - 1, math.max(0.001, call.deadline - core.now())
  again.headers, again.query = {}, nil
  for name, value in pairs(opts.headers or {}) do
    local is_dropped = not is_same_site and CREDENTIALS[name:lower()] or drops_body and name:lower():find("^content%-")
    again.headers[name] = not is_dropped and value or nil
  end
  if type(opts.tls) == "table" and not is_same_site then
    again.tls = tables.merged(opts.tls)
    again.tls.name = nil
  end
  if drops_body then
    again.method, again.body, again.form = "GET", nil, nil
  end
  local leaves_tls = from:lower():find("^https:") and to:lower():find("^http:")
  local gains_tls = origin_of(to) == origin_of(from):gsub("^http:", "https:")
  local private = not (is_same_site or gains_tls) and find_private(again.headers)
  if leaves_tls and has_content(again) then
    return refuse_redirect(call, "no_tls", status, to, LEAVES_TLS)
  elseif private then
    return refuse_redirect(call, "protocol", status, to, LEAVES_SITE:format(private))
  elseif not drops_body and type(call.source) == "function" then
    return fail(call, "unsupported", "it is redirected, and a streamed body cannot be sent twice")
  elseif is_same_site and not site_of(to):find("@") then -- The URL's user and password hold for the whole site.
    to = site_of(from) .. to:sub(#site_of(to) + 1)
  end
  close(call)
  if call.span then
    call.span:finish()
  end
  local response, err = M.request(to:gsub(" ", "%%20"), again)
  if response and again.redirects == 0 and response.status // 100 == 3 and response.headers.location then
    response:close()
    return fail(call, "limit", "too many redirects (option 'redirects')")
  elseif err and not err.location and not IDEMPOTENT[method] then
    return in_doubt(err)
  elseif streams[response] then
    streams[response].timeout = call.timeout -- Each read has the whole timeout.
  end
  return response, err
end

local HAS_BODY = { POST = "", PUT = "", PATCH = "" }

---@param url string
---@param opts? holt.HttpRequestOptions
---@return holt.HttpResponse|nil, holt.Error?
function M.request(url, opts)
  if type(url) ~= "string" then
    error(("%s: the URL must be a string, got %s"):format(WHAT, type(url)), 2)
  end
  opts = options.check(WHAT, opts, RULES)
  local given_tls = tls.check(WHAT, opts.tls)
  if given_tls and (opts.authority or opts.keys) then
    arguments.refuse(WHAT, "when you pass the option 'tls', 'authority' and 'keys' belong inside it")
  elseif given_tls == false and url:lower():find("^https:") then
    arguments.refuse(WHAT, "https:// asks for TLS, but option 'tls' is false")
  end
  local body, body_type = body_of(opts)
  local method = (opts.method or body and "POST" or "GET"):upper()
  local call = { source = body, timeout = opts.timeout or defaults.http_request.timeout, number = started + 1 }
  local closing <close> = defer(close, call)
  started, call.deadline = call.number, core.now() + call.timeout
  call.label = method .. " " .. secret.hide_url(url)
  if not url:lower():find("^https?://") or url:find("[%c ]") then
    return fail(call, "bad_address", "a URL begins with http:// or https:// and has no spaces; holt.http.escape encodes its parts")
  elseif given_tls and not url:lower():find("^https:") then
    return fail(call, "no_tls", "the option 'tls' asks for TLS, but this URL has none")
  end
  local key_files = given_tls or opts
  local refusal = pem.problem(key_files.authority, key_files.keys)
  if refusal then
    return fail(call, refusal.code, refusal.message)
  end
  local given_url = url
  url = syntax.ascii_url(opts.query and with_query(url, opts.query) or url)
  if not multi then
    local made, descriptor = native("holt.http.curl", WHAT, 2)()
    multi, poller = made, assert(core.poller(descriptor))
  end
  local span <close> = trace.is_on and require("holt.http.spans").begin_call(method, given_url)
  call.span = span
  local settings = settings_of(url, method, body or HAS_BODY[method], body_type, opts, span)
  if given_tls then
    set_tls(settings, given_tls)
  end
  call.transfer = multi:start(call.number, settings, opts.stream)
  local head, last_url = pull(call, "head")
  if not head then
    return nil, last_url
  end
  local version, status = head:match("^HTTP/(%S+)%s+(%d+)")
  if not status then
    return fail(call, "protocol", "the response has no status line")
  end
  if span then
    require("holt.http.spans").received(span, tonumber(status) --[[@as integer]])
  end
  local headers = syntax.decode_headers(head)
  local is_redirect = status:find("^30[12378]$") and (headers.location or "") ~= ""
  if is_redirect and settings.FOLLOWLOCATION == 0 and opts.redirects ~= 0 then
    local _, err = read_body(call, defaults.http_request.max_bytes) -- libcurl resolves the location at the end
    if err and not IDEMPOTENT[method] then
      return in_doubt(err)
    elseif err then
      return nil, err
    end
    local to = select(3, call.transfer:head()) or headers.location
    if settings.CONNECT_TO and site_of(to) == site_of(last_url) then
      to = site_of(url) .. to:sub(#site_of(to) + 1)
    end
    return follow(call, method, status, url, to, opts)
  end
  local response = setmetatable({ status = tonumber(status), ok = status:find("^2") ~= nil, version = version,
    url = settings.CONNECT_TO and url or last_url, headers = headers }, Response)
  outages.note_response(response.status, call.number, started)
  if not response.ok then
    invoke.note_failed_response(response, ("%s: the response has the status %s"):format(call.label, status), "status")
  end
  if opts.stream then
    streams[response] = call
    closing:dismiss()
    return response
  end
  local err
  response.body, err = read_body(call, opts.max_bytes or defaults.http_request.max_bytes)
  return response.body and response, err
end

---Close the connections that are kept for later requests, unless a request is under way. For holt.test, which counts sockets.
function M.release()
  while is_driven and not next(gates) do
    core.sleep(0)
  end
  for _, call in pairs(streams) do
    if call.transfer then
      return
    end
  end
  if multi and not is_driven then
    multi, poller = nil, nil
    collectgarbage()
  end
end

options.take_none(Response, "response:", "json close")

return M
