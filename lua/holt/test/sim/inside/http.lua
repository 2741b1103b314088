--- Within a node: holt.http.curl on the simulated network and on lines to stand-ins. See runtime/modules/curl/transfers.c for its methods.
--
-- - A task for each transfer connects, sends the request and reads the response. Each request has a connection of its own.
-- - It follows the redirects that libcurl follows. It speaks no TLS, also for https, and uses no proxy.
-- - On real processes, libcurl gets the requests that are not for a stand-in.
-- @module holt.test.sim.inside.http
local core = require("holt.core")
local lines = require("holt.test.sim.inside.lines")
local options = require("holt.util.options")
local secret = require("holt.util.secret")
local syntax = require("holt.http.syntax")
local urls = require("holt.connector.url")

local BUFFER_BYTES, HEAD_BYTES = 256 * 1024, 256 * 1024
local PORTS = { http = 80, https = 443 }
local IDEMPOTENT = { GET = true, HEAD = true, PUT = true, DELETE = true, OPTIONS = true, TRACE = true }
local REDIRECTS = { [301] = true, [302] = true, [303] = true, [307] = true, [308] = true }
local CREDENTIALS = { authorization = true, cookie = true, host = true }

-- --- URLs ---------------------------------------------------------------------------------------------------------

local function without_dots(path)
  local kept = {}
  for segment, ends in path:gmatch("/([^/]*)()") do
    kept[#kept] = segment ~= ".." and kept[#kept] or nil
    kept[#kept + 1] = not segment:find("^%.%.?$") and segment or ends > #path and "" or nil
  end
  return "/" .. table.concat(kept, "/")
end

-- The parts of a URL, with `site` and `target` as they go into a request.
local function parse(text)
  local site, path, query = text:match("^(%a+://[^/?#]+)([^?#]*)([^#]*)")
  local url = site and urls.parse(site, PORTS)
  if not url then
    return nil
  end
  path = without_dots(path)
  return { scheme = url.scheme, user = url.user, password = url.password, host = url.host, port = url.port, site = site, path = path,
    target = path .. query, text = site .. path .. query }
end

local function resolve(base, location)
  if location:find("^%a[%w+.-]*:") then
    return location
  elseif location:find("^/") then
    return (location:find("^//") and base.scheme .. ":" or base.site) .. location
  end
  return base.site .. (location:find("^%?") and base.path or base.path:match("^.*/")) .. location
end

-- The simulated machine with this server, if there is one.
local function machine_of(url)
  local address = urls.address(url.host, url.port)
  if core.address_is_local(address) then
    return lines.http_ports[url.port] and address
  end
  return lines.hosts[url.host:lower()] and urls.address(lines.hosts[url.host:lower()], url.port)
end

-- --- One transfer -------------------------------------------------------------------------------------------------

local Transfer = {}
Transfer.__index = Transfer

---@return any never
local function fail(code, message)
  error({ code = code, message = message }, 0)
end

local function must(value, err)
  return value or fail(err.code == "connection_refused" and err.code or "connection_reset", err.message)
end

-- Wait until the client has given or taken something.
local function await_client(self)
  self.moved:shut()
  self.notify()
  self.moved:wait()
end

local function each_piece(self, send)
  while true do
    self.is_wanting = true
    await_client(self)
    if not self.piece then
      return
    elseif self.piece ~= "" then
      send(self.piece)
    end
  end
end

local function head_of(self, request, length)
  local url, head, given = request.url, {}, {}
  for _, line in ipairs(self.settings.HTTPHEADER) do
    local name, mark, value = line:match("^([^:;]*)(.)[ \t]*(.*)$")
    if request.is_first_site or not CREDENTIALS[name:lower()] then
      given[name:lower()], head[#head + 1] = true, (mark == ";" or value ~= "") and name .. ": " .. value or nil
    end
  end
  for _, header in ipairs {
    { "Host", url.site:match("([^/@]*)$") },
    { "Authorization", url.user and "Basic " .. core.to_base64(url.user .. ":" .. (url.password or "")) },
    { "User-Agent", self.settings.USERAGENT },
    { "Accept", "*/*" },
    { length == -1 and "Transfer-Encoding" or "Content-Length", length == -1 and "chunked" or length },
  } do
    head[#head + 1] = header[2] and not given[header[1]:lower()] and header[1] .. ": " .. header[2] or nil
  end
  return table.concat(head, "\r\n")
end

local function send(self, request)
  local url, body, length = request.url, request.body, request.length
  local is_stand_in, head = lines.find("http", url.host, url.port), head_of(self, request, length)
  local address = is_stand_in or machine_of(url) or fail("unknown_host", "neither a node nor a stand-in has the host " .. url.host)
  if is_stand_in then
    self.stream = must(lines.connect("http", url.host, url.port))
  else
    self.stream = assert(core.connect(address --[[@as string]]))
    self.stream:pace()
  end
  self.has_acted = self.has_acted or not IDEMPOTENT[request.method]
  if is_stand_in then
    local pieces = { body }
    if length and not body then
      each_piece(self, function(piece) table.insert(pieces, piece) end)
    end
    return self.stream.line:send(request.method, url.target, head, table.concat(pieces))
  end
  -- A server may answer and close before it has the whole body; so only reading tells a failure.
  self.stream:write(("%s %s HTTP/1.1\r\n%s\r\n\r\n"):format(request.method, url.target, head) .. (body or ""))
  if length and not body then
    each_piece(self, function(piece) self.stream:write(length == -1 and ("%x\r\n"):format(#piece) .. piece .. "\r\n" or piece) end)
    self.stream:write(length == -1 and "0\r\n\r\n" or "")
  end
end

local function read_up_to(self, mark)
  while true do
    local _, ends = self.unread:find(mark, 1, true)
    if ends then
      local text = self.unread:sub(1, ends)
      self.unread = self.unread:sub(ends + 1)
      return text
    elseif #self.unread > HEAD_BYTES then
      fail("too_large", "the head of the response is too long")
    end
    self.unread = self.unread .. must(self.stream:read())
  end
end

-- Hand on so many bytes of the body; with math.huge, all until the connection ends.
local function pass(self, length)
  while length > 0 do
    if self.unread == "" then
      local bytes, err = self.stream:read()
      if length == math.huge and not bytes and err.code == "end_of_stream" then
        return
      end
      self.unread = must(bytes, err)
    end
    local piece = self.unread:sub(1, math.min(length, #self.unread))
    self.unread, self.taken, length = self.unread:sub(#piece + 1), self.taken .. piece, length - #piece
    self.notify()
    while #self.taken >= BUFFER_BYTES do
      await_client(self)
    end
  end
end

local function read_head(self)
  local head, status
  self.unread = ""
  repeat
    head = read_up_to(self, "\r\n\r\n")
    status = tonumber(head:match("^HTTP/1%.%d (%d%d%d)") or fail("protocol", "the server does not speak HTTP"))
  until status >= 200 or status == 101
  return head, status, syntax.decode_headers(head)
end

local function read_body(self, headers)
  if not headers["transfer-encoding"] then
    return pass(self, math.tointeger(tonumber(headers["content-length"] or "")) or math.huge)
  end
  repeat
    local length = tonumber(read_up_to(self, "\r\n"):match("^%x+") or fail("protocol", "a chunk has no length"), 16)
    pass(self, length)
    read_up_to(self, "\r\n")
  until length == 0
end

local function follow(request, location, left)
  local url = parse(location) or fail("bad_address", "it is redirected to something that is not an HTTP URL")
  if left == 0 then
    fail("limit", "too many redirects (option 'redirects')")
  end
  request.url, request.is_first_site = url, url.site == request.first_site
end

local function exchange(self, url)
  local given = self.settings
  local request = { url = url or fail("bad_address", "the URL is malformed"), first_site = url.site, is_first_site = true }
  request.body = given.COPYPOSTFIELDS
  request.length = request.body and #request.body or given.POST and (given.POSTFIELDSIZE_LARGE or -1)
  request.method = given.CUSTOMREQUEST or request.length and "POST" or "GET"
  for left = given.MAXREDIRS, 0, -1 do
    send(self, request)
    local head, status, headers = read_head(self)
    local location = REDIRECTS[status] and headers.location and resolve(request.url, headers.location)
    if not location or given.FOLLOWLOCATION ~= 1 then
      self.final = { head, request.url.text, location }
      self.notify()
      return request.method == "HEAD" or status < 200 or status == 204 or status == 304 or read_body(self, headers)
    end
    self.stream:close()
    follow(request, location, left)
  end
end

local function perform(self, url)
  local ok, err = pcall(exchange, self, url) ---@type boolean, any
  self.result = ok and { "done" } or { "failed", err.code or "internal", err.message or err, self.has_acted or false }
  if self.stream then
    self.stream:close(not ok)
  end
  self.notify()
end

function Transfer:state()
  return table.unpack(self.result or { self.is_wanting and "wanting" or "running" })
end

function Transfer:head()
  return table.unpack(self.final or {})
end

function Transfer:take()
  local taken = self.taken
  self.taken = ""
  if not self.is_wanting then
    self.moved:open()
  end
  return taken ~= "" and taken or nil
end

function Transfer:give(piece)
  self.piece, self.is_wanting = piece, false
  self.moved:open()
end

function Transfer:close()
  self.task:cancel()
end

-- --- All of them --------------------------------------------------------------------------------------------------

local Multi = {}
Multi.__index = Multi

function Multi:start(number, settings, ...)
  local url = parse(settings.URL)
  if url and settings.CONNECT_TO then -- the URL has `tls.name` in place of the host
    url.host = settings.CONNECT_TO[1]:match("^::%[?(.-)%]?:$")
  end
  if not (url and lines.find("http", url.host, url.port)) then
    if self.real then
      return self.real:start(number, settings, ...)
    elseif url and not machine_of(url) then
      error(lines.advice("holt.http.request", secret.hide_url(url.site)), options.script_level())
    end
  end
  local transfer = setmetatable({ settings = settings, moved = core.gate(), taken = "" }, Transfer)
  function transfer.notify()
    table.insert(self.news, number)
    self.poller:wake()
  end
  transfer.task = core.go_quiet(perform, transfer, url)
  return transfer
end

function Multi:step()
  local news, more, seconds = self.news, {}, nil
  if self.real then
    more, seconds = self.real:step()
  end
  self.news = {}
  return table.move(more, 1, #more, #news + 1, news), seconds
end

---@param load_real fun(): function Loads the module in C.
---@param is_real? boolean
---@return fun(): table, table
return function(load_real, is_real)
  return function()
    local multi = setmetatable({ news = {}, poller = lines.poller() }, Multi)
    if is_real then
      local real, descriptor = load_real()()
      multi.real, multi.poller = real, assert(core.poller(descriptor))
    end
    return multi, multi.poller
  end
end
