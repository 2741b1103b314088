-- Tags: http asan
local core = require("holt.core")
local holt = require("holt")
local keys = require("spec.helper.keys")
local languages = require("spec.helper.languages")
local nodes = require("holt.test")
local webs = require("spec.helper.web")

local PATIENCE = require("holt.test.waiting").timeout

local request = webs.request

local function mirror()
  return webs.serve({ max_body_bytes = 1 << 24 }):any("/", function(r)
    return { method = r.method, body = r.body, type = r.headers["content-type"], target = r.target, peer = r.peer, x = r.headers.x }
  end):any("/go/:status", function(r)
    return tonumber(r.params.status), "elsewhere", { Location = r.query.to or r.target }
  end)
end

local function code_of(...)
  return select(2, request(...)).code
end

-- A server of Node.js with TLS for localhost. `code` makes it from `keys`. Returns its URL and the options that trust it.
local function node_server(code)
  local pem = keys.authority():issue("localhost")
  local server = assert(holt.process.spawn({ "node", "-e", [[
    const read = require("fs").readFileSync, keys = { key: read(process.argv[1]), cert: read(process.argv[1].replace(/pem$/, "crt")) };
    const server = ]] .. code .. [[.listen(0, "127.0.0.1", () => console.log(String(server.address().port)));]], pem },
    { env = languages.ENV }))
  webs.keep({ close = function() return server:kill(), server:wait() end })
  return "https://localhost:" .. server.stdout:read_line(), pem, server
end

-- A server that cuts the connection of the first request for /dies, after it has taken it. `taken` lists those requests.
local function dying()
  local web, taken = mirror(), {}
  web:any("/dies", function(r)
    taken[#taken + 1] = r.method
    for connection in pairs(#taken == 1 and web.server.connections or {}) do
      connection.stream:close()
    end
  end)
  return web, taken
end

describe("holt.http.request", function()
  after_each(webs.close_all)

  it("takes the result of table.pack as a list, and warns of the names in a header's table", function()
    local web, log = mirror(), stub(core, "log")
    finally(function() log:revert() end)
    local seen = request(web.url, { query = { id = table.pack(1, 2) }, headers = { X = table.pack("a") } }):json()
    assert.same({ "/?id=1&id=2", "a" }, { seen.target, seen.x })
    assert.stub(log).was_not_called()
    for _ = 1, 2 do
      assert.equal("a", request(web.url, { headers = { X = { "a", path = "/" } } }):json().x)
    end
    assert.stub(log).was_called(1)
    assert.matches("the header 'X' is a table with names", log.calls[1].vals[2])
  end)

  for _, method in ipairs({ "POST", "PATCH", "LOCK" }) do
    it(("sends a %s once, and says unknown if no response comes"):format(method), function()
      for _, is_kept in ipairs({ true, false }) do
        local web, taken = dying()
        assert(not is_kept or request(web.url))
        assert.equal("unknown", code_of(web.url .. "/dies", { method = method, body = method ~= "LOCK" and "a" or nil }))
        assert.same({ method }, taken)
      end
    end)
  end

  it("sends an idempotent request again when a kept connection ends, also the GET after a POST", function()
    for _, case in ipairs({ { "GET", "/dies", "GET" }, { "PUT", "/dies", "PUT" }, { "POST", "/go/303?to=/dies", "GET" } }) do
      local web, taken = dying()
      assert(request(web.url))
      assert.equal(204, assert(request(web.url .. case[2], { method = case[1] })).status)
      assert.same({ case[3], case[3] }, taken)
    end
  end)

  it("says connection_refused only of a write that no server has got", function()
    local url, gone = mirror().url, mirror()
    gone:close()
    for _, method in ipairs({ "POST", "PATCH" }) do
      assert.equal("connection_refused", code_of(gone.url, { method = method }))
      local _, err = request(url .. "/go/303?to=" .. gone.url, { method = method })
      assert.same({ "unknown", "connection_refused" }, { err.code, err.cause.code })
    end
  end)

  for name, make in pairs({ ["HTTP/1.1"] = "require('https').createServer", ["HTTP/2"] = "require('http2').createSecureServer" }) do
    it(("sends a POST over a new connection when the server has closed the kept one: %s with TLS #slow"):format(name), function()
      -- It reads the body first. Node resets a stream that it has answered earlier, which libcurl 7.88 takes for an error.
      local url, pem, server = node_server(make .. [[(keys, (request, response) => request.resume().on("end", () =>
        response.end("taken", () => setTimeout(() => {
          request.stream ? session.close() : socket.end();
          setTimeout(() => console.log("closed"), 50);
        }, 50)))).on("secureConnection", s => globalThis.socket = s).on("session", s => globalThis.session = s)]])
      for _, body in ipairs({ "a", "b", ("c"):gmatch(".") }) do
        assert.equal("taken", assert(request(url, { body = body, authority = pem })).body)
        assert.equal("closed", server.stdout:read_line())
      end
    end)
  end

  it("sends tables in forms and queries with brackets, and refuses what has no text", function()
    local url = mirror().url
    local form = { amount = 20, details = { order = "A17" }, items = { { n = 1 }, { n = 2 } }, tag = { "b", "a" }, none = holt.null }
    assert.equal("amount=20&details[order]=A17&items[0][n]=1&items[1][n]=2&none=&tag=b&tag=a",
      (request(url, { form = form }):json().body:gsub("%%5B", "["):gsub("%%5D", "]")))
    assert.equal("/?a%5B1%5D=x&a%5B3%5D=z", request(url, { query = { a = { "x", nil, "z" } } }):json().target)
    local read_only = setmetatable({}, { __pairs = function() return pairs { a = 1 } end })
    assert.equal("/?a=1", request(url, { query = read_only }):json().target)
    assert.equal("/", request(url, { query = {} }):json().target)
    form.details.form = form
    for pattern, options in pairs({ ["option 'form': the field 'details' .* contains itself"] = { form = form },
      ["option 'query': the field 'a%[b%]' is a function"] = { query = { a = { b = print } } },
      ["the header 'X' must be a string"] = { headers = { X = { { "b" } } } } }) do
      assert.matches("http_client_spec.lua:%d+: .*" .. pattern, select(2, pcall(function() holt.http.request(url, options) end)))
    end
  end)

  it("encodes the letters of a URL that are not ASCII", function()
    assert.equal("/?town=K%C3%B6ln&a=%20", request(mirror().url .. "/?town=Köln&a=%20"):json().target)
  end)

  it("sends an empty header, and announces no body after a redirect has dropped it", function()
    local url = mirror().url
    assert.equal("", request(url, { headers = { X = "" } }):json().x)
    for name, value in pairs({ ["Content-Length"] = 3, ["Transfer-Encoding"] = "chunked" }) do
      assert.equal("fig", request(url, { body = "fig", headers = { [name] = value } }):json().body)
      assert.equal("fig", request(url, { body = ("fig"):gmatch("."), headers = { [name] = value } }):json().body)
      local seen = assert(request(url .. "/go/303?to=/", { body = "fig", headers = { [name] = value }, timeout = PATIENCE })):json()
      assert.same({ "GET", "" }, { seen.method, seen.body })
    end
  end)

  it("refuses options of TLS that contradict each other", function()
    for says, options in pairs { ["belong inside"] = { tls = true, keys = "x" }, ["is false"] = { tls = false },
      ["not a host name"] = { tls = { name = "a/b" } }, ["cannot read"] = { tls = { authority = "spec/none" } } } do
      assert.matches(says, select(2, pcall(request, "https://127.0.0.1:" .. nodes.free_port(), options)))
    end
  end)

  it("reads the file of authorities again #slow", function()
    local tls, old, new = require("holt.link.tls"), keys.authority(), keys.authority()
    local interval, trusted = tls.interval, old.folder .. "/ca.pem"
    tls.interval = 0.05
    finally(function() tls.interval = interval end)
    local url = webs.serve({ tls = new:issue("localhost") }).url:gsub("127.0.0.1", "localhost") .. "/health"
    assert.is_nil((request(url, { authority = trusted })))
    assert(holt.file.write(trusted, holt.file.read(new.folder .. "/ca.pem")))
    assert.equal(200, assert(request(url, { authority = trusted })).status)
  end)

  it("gives a streamed response of HTTP/2 a connection of its own, so that it waits for its reader #slow", function()
    local url, pem = node_server([[require("http2").createSecureServer(keys, (request, response) => {
      response.setHeader("port", request.socket.remotePort);
      request.url == "/open" ? response.write("more") : response.end();
    })]])
    local first <close> = assert(request(url .. "/open", { authority = pem, stream = true }))
    local second <close> = assert(request(url .. "/open", { authority = pem, stream = true }))
    local port = assert(request(url, { authority = pem })).headers.port
    assert.equal("2", first.version)
    assert.is_true(first.headers.port ~= second.headers.port and port ~= first.headers.port and port ~= second.headers.port)
  end)

  it("leaves no socket to a program that the script starts", function()
    local function sockets()
      return select(2, webs.output({ "ls", "-l", "/proc/self/fd" }):gsub("socket:", ""))
    end
    require("holt.http.client").release()
    local before = sockets()
    assert(request((mirror().url:gsub("127.0.0.1", "localhost"))))
    assert.equal(before, sockets())
  end)

  it("sends JSON, forms, queries and headers over one connection", function()
    local url = mirror().url
    local seen = request(url .. "?a=1", { body = { 1 }, query = { b = "x&y" }, headers = { X = { "1", "2" } } }):json()
    assert.same({ method = "POST", body = "[1]", type = "application/json", target = "/?a=1&b=x%26y", x = "1, 2", peer = seen.peer }, seen)
    assert.same({ method = "PUT", body = "a=%C3%A4", type = "application/x-www-form-urlencoded", target = "/", peer = seen.peer },
      request(url, { method = "put", form = { a = "ä" } }):json())
    assert.equal("a\0b", request(url, { body = "a\0b" }):json().body)
    assert.equal("POST", request(url, { method = "POST" }):json().method)
    assert.equal("", request(url, { method = "HEAD" }).body)
    assert.is_false(request(url .. "/absent").ok)
    assert.matches("http_client_spec.lua:%d+: .*without line breaks",
      select(2, pcall(function() holt.http.request(url, { headers = { X = "a\nb" } }) end)))
  end)

  it("follows redirects, to HTTP only", function()
    local url = mirror().url
    for _, case in ipairs({ { 303, "POST", "GET", "" }, { 307, "POST", "POST", "a" }, { 301, "PUT", "PUT", "a" },
      { 303, "PUT", "GET", "" }, { 303, "DELETE", "GET", "" } }) do
      local seen = request(url .. "/go/" .. case[1] .. "?to=/", { method = case[2], body = "a" }):json()
      assert.same({ case[3], case[4] }, { seen.method, seen.body })
    end
    assert.equal("elsewhere", request(url .. "/go/302", { redirects = 0 }).body)
    assert.same({ "limit", "limit" }, { code_of(url .. "/go/302"), code_of(url .. "/go/307", { method = "PUT" }) })
    assert.equal("bad_address", code_of(url .. "/go/302?to=file://" .. nodes.write("own", "text")))
  end)

  it("refuses a 301 or 302 to a POST at every hop, and neither repeats the POST nor turns it into a GET", function()
    local web, arrived = mirror(), {}
    web:any("/orders", function(r) table.insert(arrived, r.method) end)
    for _, status in ipairs({ 301, 302 }) do
      local moved = ("/go/%d?to=%s"):format(status, holt.http.escape("/orders?key=secret"))
      for _, path in ipairs({ moved, "/go/307?to=" .. holt.http.escape(moved) }) do
        for _, options in ipairs({ { body = "fig" }, { method = "POST" }, { form = { a = 1 }, stream = true } }) do
          local _, err = request(web.url .. path, options)
          assert.same({ "protocol", status, web.url .. "/orders?key=secret" }, { err.code, err.status, err.location })
          assert.is_false(holt.errors.is_transient(err))
          assert.matches("/orders, and may have processed the request.*new URL.*redirects = 0", err.message)
        end
      end
      assert.equal(status, request(web.url .. moved, { body = "fig", redirects = 0 }).status)
    end
    assert.same({}, arrived)
    assert.equal(204, request(web.url .. "/go/303?to=" .. holt.http.escape("/go/302?to=/orders"), { body = "fig" }).status)
    assert.same({ "GET" }, arrived)
  end)

  it("takes neither a body nor a header from https to http, at any hop", function()
    local authority = keys.authority()
    local plain, arrived = mirror(), {}
    plain:any("/pay", function(r) table.insert(arrived, r.method .. r.body .. (r.headers.x or r.headers.authorization or "")) end)
    local secure = webs.serve({ tls = authority:issue("localhost") }):any("/:status", function(r)
      return tonumber(r.params.status), "", { Location = r.query.to or plain.url .. "/pay" }
    end)
    local site = secure.url:gsub("127.0.0.1", "localhost")
    local function send(url, options)
      options.authority = authority.folder .. "/ca.pem"
      return request(url, options)
    end
    for _, case in ipairs({
      { site .. "/307", { body = "card" } },
      { site .. "/307", { body = ("card"):gmatch(".") } },
      { site .. "/308", { method = "PUT", form = { card = 1 } } },
      { site .. "/302", { headers = { X = "key" } } },
      { site .. "/303", { body = "card", headers = { X = "key" } } },
      { site .. "/308?to=/307", { body = "card" } },
      { plain.url .. "/go/302?to=" .. site .. "/302", { headers = { Accept = "text/plain" } } },
    }) do
      local _, err = send(case[1], case[2])
      assert.same({ "no_tls", plain.url .. "/pay" }, { err.code, err.location }, case[1])
    end
    assert.same({}, arrived)
    assert(send(site .. "/302", { headers = { Authorization = "me" } }))
    assert(send(site .. "/303", { body = "card", headers = { Authorization = "me", ["Content-Type"] = "text/csv" } }))
    assert.same({ "GET", "GET" }, arrived)
  end)

  it("takes no private header to another site, at any hop", function()
    local web, other = mirror(), mirror()
    local arrived = {}
    for _, site in ipairs({ web, other }) do
      site:any("/key", function(r) table.insert(arrived, r.headers["x-api-key"]) end)
    end
    local function go(status, to) return ("%s/go/%d?to=%s"):format(web.url, status, to) end
    local options = { headers = { ["X-Api-Key"] = "secret" } }
    for _, url in ipairs({ go(302, other.url .. "/key"), go(307, other.url .. "/key"), go(308, go(303, other.url .. "/key")) }) do
      local _, err = request(url, options)
      assert.same({ "protocol", other.url .. "/key" }, { err.code, err.location })
      assert.matches("'X%-Api%-Key'.*redirects = 0", err.message)
    end
    assert.same({}, arrived)
    assert(request(go(307, "/key"), options))
    assert.same({ "secret" }, arrived)
  end)

  it("follows a redirect alike with and without a header of the script", function()
    local web, other = mirror(), mirror()
    local function login(r) return r.path .. " " .. tostring(r.headers.authorization) end
    web:get("/a b", login)
    other:get("/a b", login)
    local function seen(location, headers)
      local url = web.url:gsub("//", "//ada:fig@") .. "/go/302"
      return assert(request(url, { query = { to = location }, headers = headers })).body
    end
    for _, headers in ipairs({ {}, { Accept = "text/plain" } }) do
      assert.equal("/a b Basic YWRhOmZpZw==", seen("/a b", headers))
      assert.equal("/a b Basic YWRhOmZpZw==", seen(web.url .. "/a b", headers))
      assert.equal("/a b nil", seen(other.url .. "/a b", headers))
    end
  end)

  it("gives up on a body that never comes, as the server does when its client has left", function()
    local web, gone = webs.serve({ handler_timeout = 0.1 }), core.gate()
    local function never() core.gate():wait() end
    web:any("/", function() return 404, setmetatable({}, { __index = { read = never, close = function() gone:open() end } }) end)
    assert.equal("timeout", code_of(web.url, { body = never, timeout = 0.1 }))
    assert(request(web.url, { stream = true })):close()
    assert.is_true(gone:wait(PATIENCE))
  end)

  it("goes through a proxy", function()
    assert.equal("http://shop.invalid/", request("http://shop.invalid/", { proxy = mirror().url }):json().target)
  end)

  it("runs many at once", function()
    local web, gate, inside, calls = webs.serve(), core.gate(), 0, {}
    web:get("/:n", function(r)
      inside = inside + 1
      if inside == #calls then gate:open() end
      return gate:wait() and r.params.n
    end)
    for i = 1, 200 do
      calls[i] = function() assert.equal(tostring(i), request(web.url .. "/" .. i).body) end
    end
    assert(holt.all(calls))
  end)

  it("streams in both directions, no faster than the script reads #slow", function()
    local web, text, pieces = mirror(), ("0123456789"):rep(200000), 0
    local file <close> = assert(holt.file.open(nodes.write("large", text)))
    assert.is_true(text == request(web.url, { body = file }):json().body)
    assert.equal("io", code_of(web.url, { body = function() return nil, "no disk" end }))
    web:get("/long", function()
      return 200, function()
        pieces = pieces + 1
        return pieces <= 50 and text or nil
      end
    end)
    local response <close>, size = request(web.url .. "/long", { stream = true }), 0
    for _ = 1, 100 do
      assert(request(web.url))
    end
    assert.is_true(pieces < 30)
    for piece in response.read, response do
      size = size + #piece
    end
    assert.equal(50 * #text, size)
    pieces = 0
    assert.equal("too_large", code_of(web.url .. "/long", { max_bytes = 1000 }))
  end)

  it("ends at its time-out or with its task, and keeps secrets out of errors", function()
    local listener = webs.keep(assert(core.listen(":0")))
    local _, err = request("http://ada:secret@" .. listener:address() .. "/a?key=secret", { timeout = 0.2 })
    assert.equal(("GET http://%s/a: not finished within 0.2 s (option 'timeout')"):format(listener:address()), err.message)
    listener = webs.keep(assert(core.listen(":0")))
    local task = holt.go(request, "http://" .. listener:address())
    local stream = webs.keep(listener:accept())
    webs.read(stream, "\r\n\r\n")
    task:cancel()
    assert.equal("", webs.read(stream))
    assert.equal("bad_address", code_of("localhost/a"))
  end)

  it("speaks HTTP/2 over TLS, shows a certificate, and unpacks #slow", function()
    local pem = keys.authority():issue("localhost")
    local server <close> = assert(holt.process.spawn({ "node", "-e", [[
      const read = require("fs").readFileSync, pem = read(process.argv[1]), cert = read(process.argv[1].replace(/pem$/, "crt"));
      const server = require("http2").createSecureServer({ key: pem, cert, ca: pem, requestCert: true }, (request, response) => {
        response.setHeader("content-encoding", "gzip");
        response.end(require("zlib").gzipSync(request.socket.getPeerCertificate().subject.CN.repeat(1e6)));
      }).listen(0, "127.0.0.1", () => console.log(String(server.address().port)));]], pem }, { env = languages.ENV }))
    local own = nodes.write("own.pem", holt.file.read(pem:sub(1, -4) .. "crt") .. holt.file.read(pem:sub(1, -4) .. "key"))
    local response = assert(request("https://localhost:" .. server.stdout:read_line(), { authority = pem, keys = own }))
    assert.same({ "2", 9000000, "localhost" }, { response.version, #response.body, response.body:sub(-9) })
    server:kill()
    server:wait()
  end)

  it("keeps no script alive, and is not loaded by one that does not call it", function()
    local script = nodes.write("once.lua", [[
      local holt = require("holt")
      local node <close> = holt.node {}
      local maps = io.open("/proc/self/maps"):read("a")
      print(maps:find("libcurl") or maps:find("wslay"), holt.http.request(..., { proxy = "" }).status)]])
    local program = nodes.holt("run", script, "--control", "none", "--", mirror().url)
    assert.same({ 0, "nil\t200" }, { program:wait(), program:output("stdout") })
  end)
end)
