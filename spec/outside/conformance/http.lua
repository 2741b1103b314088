--- The column of the HTTP client. The server is the nginx of PATH, with HTTP/2 over TLS. Its page /stored takes a PUT.
local assert = require("luassert")
local certificates = require("spec.helper.certificates")
local holt = require("holt")
local keys = require("spec.helper.keys")
local nginx = require("spec.helper.nginx")
local rows = require("spec.outside.conformance.rows")
local tables = require("holt.util.tables")
local test = require("holt.test")

local column = {}

local SITE = [[
  server {
    listen %s:%d %s; root %q; dav_methods PUT;
    location /echo { return 200 "$request_method $http_host $ssl_server_name $args"; }
    %s
  }]]

local function start(config, listen, host)
  local port = test.free_port()
  host = host or "127.0.0.1"
  nginx.start(SITE:format(host, port, listen or "", test.folder(), config), host .. ":" .. port)
  return { port = port }
end

local function start_tls(files, config)
  local lines = ("ssl_certificate %q; ssl_certificate_key %q; ssl_protocols TLSv1.2 TLSv1.3;"):format(files.certificate, files.key)
  return start(lines .. config, "ssl http2")
end

local function guarded(password)
  return ("auth_basic holt; auth_basic_user_file %q;"):format(test.write("users", "holt:{PLAIN}" .. password))
end

function column.start(situation)
  local tls = situation.tls
  local demand = situation.wants_certificate and ("ssl_verify_client on; ssl_client_certificate %q;"):format(tls.authority)
  return tls and start_tls(tls, demand or "") or start(situation.password and guarded(situation.password) or "")
end

local Client = { close = function() require("holt.http.client").release() end }
Client.__index = Client

function Client:request(path, options)
  return holt.http.request(self.site .. path, tables.merged(self.options, options or {}))
end

function column.client(wish)
  local login = ""
  if wish.password then
    login = ("holt:%s@"):format(holt.http.escape(assert(require("holt.util.text").read(wish.password.file))))
  end
  return setmetatable({ site = ("%s://%s%s:%d"):format(wish.tls and "https" or "http", login, wish.host, wish.port),
    options = { tls = wish.tls, timeout = wish.timeout, proxy = "" } }, Client)
end

-- Any status is a response, whose `ok` says whether it is a refusal. The rows want a refusal as an error.
local function outcome(response, err)
  if response and not response.ok then
    return nil, { code = response.status == 401 and "permission" or tostring(response.status), message = response.body }
  end
  return response, err
end

function column.use(client)
  return outcome(client:request("/stored", { method = "PUT", body = "x" }))
end

local function tls_client(config)
  local files = certificates.get()
  return rows.client(column, start_tls(files, config), { tls = { authority = files.authority } })
end

column.tls_client = tls_client

local function refusal(code, says, config, options)
  return { code = code, says = says, provoke = function()
    return outcome(rows.client(column, start(config)):request("/stored", options))
  end }
end

local function over_tls(code, says, config, options)
  return { code = code, says = says, provoke = function() return outcome(tls_client(config):request("/stored", options)) end }
end

column.refusals = {
  ["a forbidden page"] = refusal("403", "Forbidden", "deny all;"),
  ["a method that the page lacks"] = refusal("405", "Not Allowed", "", { method = "PATCH", body = "x" }),
  ["a server that is overloaded"] = refusal("503", "Unavailable", "return 503;", { body = "x" }),
  ["a header that is too large"] = refusal("400", "Too Large", "", { headers = { cookie = ("x"):rep(20000) } }),
  ["a body that is far too large"] = refusal("413", "Too Large", "", { body = ("x"):rep(16 << 20) }),
  ["a body that is far too large, with HTTP/2"] = over_tls("413", "Too Large", "", { body = ("x"):rep(16 << 20) }),
  ["a GET without an answer"] = refusal("connection_reset", nil, "return 444;"),
  ["a POST without an answer"] = refusal("unknown", "may have acted", "return 444;", { body = "x" }),
  ["a POST whose stream of HTTP/2 is reset"] = over_tls("unknown", "may have acted", "return 444;", { body = "x" }),
  ["redirects without end"] = refusal("limit", "redirects", "return 302 /again;"),
  ["redirects without end, over TLS"] = over_tls("limit", "redirects", "absolute_redirect off; return 302 /again;"),
  ["a redirect away from TLS"] = over_tls("no_tls", "asks for TLS", "return 302 http://127.0.0.1:$server_port/;"),
  ["a request without TLS at a port with TLS"] = { code = "400", says = "plain HTTP", provoke = function()
    return column.use(rows.client(column, column.start({ tls = certificates.get() })))
  end },
  ["a certificate that has expired"] = { code = "expired", provoke = function()
    local authority = keys.authority()
    local pem = authority:issue(rows.NAME, 0)
    local server = start_tls({ certificate = pem:gsub("pem$", "crt"), key = pem }, "")
    return column.use(rows.client(column, server, { tls = { authority = authority.folder .. "/ca.pem" } }))
  end },
  ["a handshake without the client's certificate"] = { code = "no_certificate", provoke = function()
    local files = certificates.get()
    local tls = { certificate = files.certificate, key = files.key, authority = files.authority }
    local server = rows.keep(assert(holt.net.listen(":0", { tls = tls }, function() end)))
    return rows.client(column, { port = tonumber(server.address:match("%d+$")) }, { tls = { authority = files.authority } }):request("/")
  end },
}

column.limits = {
  ["the size of a body"] = { code = "413", prepare = function()
    local client = tls_client("client_max_body_size 100000;")
    return 100000, function(size)
      local body = ("x"):rep(size)
      local response, err = outcome(client:request("/stored", { method = "PUT", body = body }))
      assert(not response or assert(client:request("/stored")).body == body)
      return response, err
    end
  end },
}

column.own = {
  name = function()
    local files = certificates.get()
    local other = start_tls(files, "")
    local server = start_tls(files, ([[absolute_redirect off; location /near { return 303 /echo?near; } location /kept { return 307 /echo; }
      location /far { return 302 https://127.0.0.1:%d/echo; }]]):format(other.port))
    local function request(name, path, options)
      return rows.client(column, server, { host = "127.0.0.1", tls = { authority = files.authority, name = name } }):request(path, options)
    end
    local place = "127.0.0.1:" .. server.port
    local response = assert(request(rows.NAME, "/near", { body = "x" }))
    assert.same({ ("GET %s %s near"):format(place, rows.NAME), ("https://%s/echo?near"):format(place) }, { response.body, response.url })
    assert.equal(("POST shop %s "):format(rows.NAME), assert(request(rows.NAME, "/kept", { body = "x", headers = { Host = "shop" } })).body)
    assert.equal("wrong_name", select(2, request(rows.NAME, "/far")).code)
    assert.equal("wrong_name", select(2, request(nil, "/echo")).code)
    assert.equal("wrong_name", select(2, request("other.test", "/echo")).code)
  end,

  no_tls = function()
    local client = rows.client(column, start(""), { tls = true })
    assert.equal("no_tls", select(2, column.use(client)).code)
    client.site = client.site:gsub("^https", "http")
    assert.equal("no_tls", select(2, column.use(client)).code)
  end,

  -- libcurl looks names up by itself, and gives localhost the addresses 127.0.0.1 and ::1.
  addresses = function()
    local six <close> = holt.net.listen("[::1]:0")
    for _, host in ipairs({ "127.0.0.1", six and "[::1]" or nil }) do
      local server = start(guarded(rows.PASSWORD), "", host)
      assert(column.use(rows.client(column, server, { host = "localhost", password = { file = test.write("password", rows.PASSWORD) } })))
      assert.equal("permission", select(2, column.use(rows.client(column, server, { host = "localhost" }))).code)
    end
  end,
}

column.cannot = {
  capabilities = "a server of HTTP announces only its version, and libcurl takes the one that is offered",
  optional_tls = "a port of HTTP has TLS or has none",
  events = "a request has no client that stays connected",
  primary = "HTTP has no primary; a redirect is among the steps of the row `name`",
  slow_handler = "HTTP has no heartbeat; spec/http/http_client_spec.lua has the kept connection that its server closes",
}

return column
