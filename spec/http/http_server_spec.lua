-- Tags: http asan
local holt = require("holt")
local keys = require("spec.helper.keys")
local languages = require("spec.helper.languages")
local nodes = require("holt.test")
local webs = require("spec.helper.web")

local curl, request = webs.curl, webs.request

local function echo(given)
  return 200, given.body
end

describe("an HTTP server", function()
  after_each(webs.close_all)

  it("answers 500 for a route that returns a failed response, and passes it on after its status", function()
    nodes.expect_error("status 503.*return response.status, response")
    local web = webs.serve()
    local function fetch(path) return request(web.url .. path, { stream = true }) end
    web:get("/down", function() return 503, "later" end)
    web:get("/bare", function() return fetch("/down") end)
    web:get("/passed", function()
      local response = fetch("/down")
      return response.status, response
    end)
    assert.equal(500, request(web.url .. "/bare").status)
    local passed = request(web.url .. "/passed")
    assert.same({ 503, "later" }, { passed.status, passed.body })
  end)

  it("routes by method and path, the most exact route first", function()
    local web = webs.serve()
    web:get("/orders/:id", function(r) return 200, { id = r.params.id, q = r.query.q } end)
    web:get("/orders/new", function() return "new" end)
    web:delete("/orders/:number", function(r) return 200, r.params end)
    web:any("/deep/:a/*rest", function(r) return r.params end)
    assert.same({ id = "a/ü", q = "x y&" }, holt.json.decode(curl(web.url .. "/orders/a%2F%C3%BC?q=x+y%26")))
    assert.equal("new", curl(web.url .. "/orders/new"))
    assert.equal('{"number":"new"}', curl("-X", "DELETE", web.url .. "/orders/new"))
    assert.same({ a = "1", rest = "2/3" }, request(web.url .. "/deep/1/2/3", { method = "PATCH" }):json())
    assert.matches("405.*Allow: DELETE, GET, HEAD", curl("-i", "-X", "PUT", web.url .. "/orders/1"))
    assert.equal(404, request(web.url .. "/orders/").status)
    assert.matches("Content%-Length: 3\r\n.*\r\n\r\n$", webs.read(webs.connect(web, "HEAD /orders/new HTTP/1.0\r\n\r\n")))
    assert.matches("http_server_spec.lua:%d+: web:get: there is a route GET /orders/:id",
      select(2, pcall(function() web:get("/orders/:x", print) end)))
  end)

  it("takes JSON and forms from curl and from fetch, and says what is wrong with them #slow", function()
    local web, _, raised = webs.serve()
    web:post("/json", function(r) return 201, r:json() end)
    web:post("/form", function(r) return { r:form() } end)
    assert.equal('{"n":[1,2]}', curl("--http2", "-d", '\xEF\xBB\xBF{"n":[1,2]}', web.url .. "/json"))
    assert.matches("400.*the body is not JSON", curl("-i", "-d", "{n:1}", web.url .. "/json"))
    assert.matches("400.*UTF%-8", curl("-i", "-d", '"\xFC"', web.url .. "/json"))
    assert.same({ { a = "1 2" }, { a = { "1 2", "3" } } }, holt.json.decode(curl("-d", "a=1+2&a=3", web.url .. "/form")))
    assert.equal(415, request(web.url .. "/form", { body = {} }).status)
    assert.same({ who = "ä", empty = "", file = { filename = "a;b.txt", type = "text/plain", body = "1\r\n--2" } }, languages.javascript(([[
      const body = new FormData();
      body.set("who", "ä"); body.set("empty", ""); body.set("file", new Blob(["1\r\n--2"], { type: "text/plain" }), "a;b.txt");
      return (await (await fetch("%s/form", { method: "POST", body })).json())[0];]]):format(web.url)))
    assert.same({}, raised)
  end)

  it("answers pipelined requests in order, chunked ones, and those that ask before they send", function()
    local web = webs.serve():post("/", echo)
    local stream = webs.connect(web, "POST / HTTP/1.1\r\nHost: a\r\nEmpty:\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n")
    assert.matches("100 Continue", webs.read(stream, "\r\n\r\n"))
    stream:write("one"
      .. ("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nt\r\n2\r\nwo\r\n0\r\nA: b\r\n\r\n"):rep(40)
      .. "POST / HTTP/1.0\r\nContent-Length: 3\r\n\r\nend")
    assert.equal("one" .. ("two"):rep(40) .. "end", (webs.read(stream):gsub("HTTP/1.1 200.-\r\n\r\n", "")))
  end)

  local POST = "POST / HTTP/1.1\r\nHost: a\r\n"
  for name, case in pairs({
    ["endless headers"] = { 431, POST .. ("X-Long: " .. ("x"):rep(500) .. "\r\n"):rep(2000) },
    ["too many headers"] = { 431, POST .. ("a:b\r\n"):rep(300) },
    ["an endless URL"] = { 414, "GET /" .. ("x"):rep(20000) },
    ["a length over the limit"] = { 413, POST .. "Content-Length: 1001\r\n\r\n" },
    ["chunks over the limit"] = { 413, POST .. "Transfer-Encoding: chunked\r\n\r\n" .. ("1\r\nx\r\n"):rep(1001) },
    ["endless trailers"] = { 413, POST .. "Transfer-Encoding: chunked\r\n\r\n0\r\n" .. ("a: b\r\n"):rep(10000) },
    ["a negative length"] = { 400, POST .. "Content-Length: -1\r\n\r\n" },
    ["two lengths"] = { 400, POST .. "Content-Length: 1\r\nContent-Length: 2\r\n\r\nab" },
    ["a length beside chunks"] = { 400, POST .. "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n" },
    ["a chunk that is longer than it says"] = { 400, POST .. "Transfer-Encoding: chunked\r\n\r\n1\r\nabc0\r\n\r\n" },
    ["a lone carriage return"] = { 400, POST .. "A:\rxB: c\r\n\r\n" },
    ["a body that is shorter than it says"] = { 408, POST .. "Content-Length: 5\r\n\r\nab" },
    ["a path with .."] = { 400, "GET /a/%2e%2E/b HTTP/1.1\r\nHost: a\r\n\r\n" },
    ["a request without a host"] = { 400, "GET / HTTP/1.1\r\n\r\n" },
    ["a packed body"] = { 415, POST .. "Content-Encoding: gzip\r\n\r\n" },
    ["another version"] = { 505, "GET / HTTP/2.0\r\n\r\n" },
    ["noise"] = { 400, "\22\3\1\0\0" },
  }) do
    it(("refuses %s with %d, and goes on"):format(name, case[1]), function()
      local web = webs.serve({ max_body_bytes = 1000, read_timeout = case[1] == 408 and 0.1 or 3600 }):post("/", echo)
      assert.matches("^HTTP/1.1 " .. case[1] .. '.*Connection: close.*"error"', webs.read(webs.connect(web, case[2]), "}$"))
      local answer = nodes.wait_until("a request is quicker than read_timeout", function()
        local response = request(web.url, { body = ("x"):rep(1000) })
        return response.status ~= 408 and response
      end)
      assert.equal(1000, #answer.body)
    end)
  end

  it("gives a sender of single bytes no more time, and closes idle connections", function()
    webs.simulate('web = node:http { listen = ":0", read_timeout = 0.2, idle_timeout = 0.3 }', function(s)
      assert.matches("^HTTP/1.1 408", (s:eval(1, [[local stream, answer = connect(web, "GET /"), nil
        while not answer and stream:write("x") do answer = stream:read(nil, 0.02) end
        return answer]])))
      assert.equal("", (s:eval(1, "connect(web, ''):read_all()")))
    end)
  end)

  it("waits for a body that comes slowly but steadily, and not for one that drips", function()
    webs.simulate([[
      web = node:http { listen = ":0", read_timeout = 0.5 }:post("/", function(r) return { #r.body } end)
      function send(head, piece)
        local stream = connect(web, head)
        for _ = 1, 15 do
          holt.sleep(0.05)
          stream:write(piece)
        end
        return stream:read_all()
      end]], function(s)
      local head = POST .. "Connection: close\r\nContent-Length: 4500\r\n\r\n"
      assert.matches("^HTTP/1.1 200.*%[4500%]", (s:eval(1, "send(...)", head, ("x"):rep(300))))
      assert.matches("^HTTP/1.1 408", (s:eval(1, "send(...)", head, "x")))
    end)
  end)

  it("reads the name of an upload as each kind of client writes it", function()
    local web = webs.serve():post("/", function(r) return r:form().file.filename end)
    for written, name in pairs({ ['"3\\" wide; \\\\.pdf"'] = '3" wide; \\.pdf', ['"3%22 wide"'] = '3" wide', ['"C:\\a\\"'] = "C:\\a\\",
      ["x; filename*=utf-8''K%C3%B6ln"] = "Köln" }) do
      local body = ('--cut\r\nContent-Disposition: form-data; filename=%s; name="file"\r\n\r\na\r\n--cut--'):format(written)
      assert.equal(name, request(web.url, { body = body, headers = { ["Content-Type"] = "multipart/form-data; boundary=cut" } }).body)
    end
  end)

  it("gives an empty list back as a list after it was stored", function()
    local web, node = webs.serve({}, { cluster = { members = 1 } })
    local orders, text = assert(node:ready()) and node:map("orders"), '{"items":[[],{}]}'
    web:put("/", function(r) return orders:set("7", r:json()) end):get("/", function() return 200, orders:get("7") end)
    assert.is_true(request(web.url, { method = "PUT", body = text }).ok)
    assert.equal(text, request(web.url).body)
    assert(orders:set("7", request(web.url):json()))
    assert.equal(text, request(web.url).body)
  end)

  it("lets slow senders make room at its limit, and says 503 when all connections are at work", function()
    webs.simulate([[
      gate, inside, web = require("holt.core").gate(), 0, node:http { listen = ":0", max_connections = 2 }
      web:get("/", function()
        inside = inside + 1
        gate:wait()
      end)
      function ask() return connect(web, "GET / HTTP/1.0\r\n\r\n") end
      function rest(stream) -- what comes before the end, which may be a reset
        local bytes, err = stream:read(nil, 1)
        return bytes or err and err.code == "timeout" and "no end" or ""
      end
      function status(stream) return tonumber(stream:read_line():match(" (%d+)")) end]], function(s)
      s:eval(1, "slow = { connect(web, 'GET'), connect(web, 'GET') }")
      s:run(0.3) -- they have had their time
      s:eval(1, "good = { ask(), ask() }")
      s:run(0.3)
      assert.same({ "", "", 2 }, { s:eval(1, "rest(slow[1]), rest(slow[2]), inside") })
      assert.equal(503, s:eval(1, "status(ask())"))
      assert.same({ 204, 204 }, { s:eval(1, "gate:open() return status(good[1]), status(good[2])") })
    end)
  end)

  it("tells the node what a handler raised, and the client only that it did", function()
    nodes.expect_error("the secret")
    nodes.expect_error("the header 'A'")
    nodes.expect_error("handler_timeout")
    local web, node, raised = webs.serve()
    local hasty = node:http({ listen = ":0", handler_timeout = 0.05 })
    web:get("/raises", function() error("the secret") end)
    web:get("/splits", function() return 200, "", { A = "b\r\nSet-Cookie: c" } end)
    hasty:get("/waits", function() holt.sleep(3600) end)
    web:get("/fails", function() return node:call("absent") end)
    web:get("/fails/:code", function(asked) return holt.errors.fail(asked.params.code, "try later") end)
    for _, code in ipairs({ "full", "again", "wrong_version" }) do
      assert.equal(503, request(web.url .. "/fails/" .. code).status)
    end
    assert.not_matches("secret", request(web.url .. "/raises").body)
    for _, case in ipairs({ { web.url .. "/splits", 500 }, { hasty.url .. "/waits", 504 }, { web.url .. "/fails", 503 } }) do
      assert.equal(case[2], request(case[1]).status)
    end
    assert.same({ 3, "handler of GET /raises", "timeout" }, { #raised, raised[1].handler, raised[3].code })
  end)

  it("streams a body, breaks off where that fails, and gives up a client that does not read", function()
    nodes.expect_error("no more")
    local web, node, raised = webs.serve()
    local hasty = node:http({ listen = ":0", write_timeout = 0.1 })
    local is_closed
    web:get("/words", function() return 200, ("a b c"):gmatch("%a") end)
    web:get("/broken", function() return 200, coroutine.wrap(function() coroutine.yield("a") error("no more") end) end)
    hasty:get("/endless", function()
      return 200, { read = function() return ("x"):rep(65536) end, close = function() is_closed = true end }
    end)
    assert.same({ "abc", "abc" }, { curl(web.url .. "/words"), curl("-0", web.url .. "/words") })
    assert.equal("connection_reset", select(2, request(web.url .. "/broken")).code)
    assert.matches("no more", raised[1].message)
    webs.connect(hasty, "GET /endless HTTP/1.0\r\n\r\n"):pace()
    nodes.wait_until(function() return is_closed end)
  end)

  it("serves the files of a folder, and nothing else", function()
    local root, large = nodes.folder() .. "/public", ("0123456789"):rep(300000)
    assert(holt.file.mkdir(root .. "/sub"))
    for name, text in pairs({ ["sub/index.html"] = "<p>", ["ä b.bin"] = large, [".env"] = "no", ["../public2"] = "no", empty = "" }) do
      assert(holt.file.write(root .. "/" .. name, text))
    end
    webs.output({ "ln", "-s", "../public2", root .. "/link" })
    webs.output({ "mkfifo", root .. "/pipe" })
    local url = webs.serve():files("/static", root).url .. "/static/"
    local page = request(url .. "sub")
    assert.same({ "<p>", "text/html; charset=utf-8", url .. "sub/" }, { page.body, page.headers["content-type"], page.url })
    assert.equal(304, request(page.url, { headers = { ["If-None-Match"] = page.headers.etag } }).status)
    local name = url .. holt.http.escape("ä b.bin")
    assert.is_true(large == curl(name))
    assert.same({ "234", "89", "" }, { curl("-r", "2-4", name), curl("-r", "-2", name), curl(url .. "empty") })
    local rest = assert(request(name, { headers = { Range = "bytes=2999998-" } }))
    assert.same({ "89", "bytes 2999998-2999999/3000000" }, { rest.body, rest.headers["content-range"] })
    assert.matches("416", curl("-i", "-r", "9000000-", name))
    for _, path in ipairs({ ".env", "link", "pipe", "../public2", "..%2fpublic2", "empty%00", "absent", "", "/empty", "%2Fempty" }) do
      assert.matches("^HTTP/1.1 40[04]", curl("-i", "--path-as-is", url .. path))
    end
  end)

  it("serves .well-known, and the folder that a link names now", function()
    local root = nodes.folder()
    for _, name in ipairs({ "one/.well-known/a", "one/.well-known/.b", "one/.well-known-not/a", "two/.well-known/a" }) do
      assert(holt.file.mkdir(root .. "/" .. name:match("^(.*)/")))
      assert(holt.file.write(root .. "/" .. name, name))
    end
    webs.output({ "ln", "-s", "one", root .. "/current" })
    local url = webs.serve():files("/", root .. "/current").url .. "/.well-known"
    assert.same({ "one/.well-known/a", 404, 404 }, { curl(url .. "/a"), request(url .. "/.b").status, request(url .. "-not/a").status })
    webs.output({ "ln", "-sfn", "two", root .. "/current" })
    assert.equal("two/.well-known/a", curl(url .. "/a"))
    assert(os.remove(root .. "/current"))
    assert.equal(404, request(url .. "/a").status)
  end)

  it("runs filters before every route", function()
    local web = webs.serve():get("/", function(r) return r.user end):events("/events", "a")
    web:before(function(r)
      r.user = r.headers.user
      return not r.user and 401 or r.user == "ada"
    end)
    assert.equal(403, request(web.url, { headers = { User = "eve" } }).status)
    assert.same({ 401, "ada" }, { request(web.url .. "/events").status, curl("-H", "User: ada", web.url) })
  end)

  it("speaks TLS with the node's keys or PEM files, and takes renewed ones #slow", function()
    local tls, first, second = require("holt.link.tls"), keys.authority(), keys.authority()
    local interval = tls.interval
    tls.interval = 0.05
    finally(function() tls.interval = interval end)
    local own, node = webs.serve({ tls = true }, { name = "localhost", keys = first:issue("localhost") })
    local other = node:http({ listen = ":0",
      tls = { certificate = first.folder .. "/localhost.crt", key = first.folder .. "/localhost.key" } })
    local function url(web) return web.url:gsub("127.0.0.1", "localhost") .. "/health" end
    assert.equal('{"ok":true}', curl("--cacert", first.folder .. "/ca.pem", url(own)))
    assert.equal('{"ok":true}', curl("--cacert", first.folder .. "/ca.pem", "--tls-max", "1.2", url(other)))
    assert.matches("use https://", curl("http://" .. own.address))
    assert.equal("wrong_authority", select(2, request(url(own))).code)
    assert(holt.file.rename(second:issue("localhost"), first.folder .. "/localhost.pem"))
    nodes.wait_until(function() return request(url(own), { authority = second.folder .. "/ca.pem" }) end)
  end)

  it("says why it does not listen", function()
    local web, node = webs.serve()
    for code, options in pairs({ insecure = { listen = "192.0.2.1:80" }, address_in_use = { listen = web.address },
      bad_address = { listen = "http://localhost:80" }, not_found = { listen = ":0", tls = "absent.pem" } }) do
      assert.equal(code, select(2, pcall(node.http, node, options)).code)
    end
    assert.matches("HOLT_HTTP_TOKEN", select(2, pcall(node.http, node, { listen = "192.0.2.1:80", tls = "a", monitor = true })).message)
    assert.matches("http_server_spec.lua:%d+: node:http: unknown option 'port', did you mean 'listen'",
      select(2, pcall(function() node:http({ port = 80 }) end)))
  end)

  it("answers requests under way when its node closes", function()
    local web, node = webs.serve({ listen = ":" .. nodes.free_port() }, { drain_timeout = 3600 })
    local closing
    web:get("/", function()
      closing = holt.go(node.close, node)
      holt.sleep(0.05)
      return { is_open = node:is_open() }
    end)
    assert.equal('{"is_open":true}', curl(web.url))
    assert(closing:join())
    assert.equal("connection_refused", select(2, request(web.url)).code)
  end)

  it("keeps its connections through a reload, and its routes through one that fails", function()
    local script = 'node = require("holt").node {} web = node:http { listen = ":0" } web:get("/", function() return "<%s>" end) %s'
    local node = nodes.start({ name = "a", script = script:format(1, "") })
    local stream = webs.connect({ address = node:eval("web.address") }, "")
    local function after_reload(text)
      nodes.write("a.lua", text)
      nodes.holt("reload", "--control", node.control):wait()
      stream:write("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
      return webs.read(stream, ">"):match("<(.)>")
    end
    assert.equal("2", after_reload(script:format(2, "")))
    assert.equal("2", after_reload(script:format(3, "error('no')")))
    assert.equal("4", after_reload(script:format(4, "")))
    assert.is_nil(after_reload('node = require("holt").node {}'))
  end)
end)
