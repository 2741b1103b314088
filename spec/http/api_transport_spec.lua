-- What the API's keys, values, streams and long polls go through on their way. nginx_spec.lua runs this file behind a proxy, too.
-- Tags: http
local holt = require("holt")
local nginx = require("spec.helper.nginx")
local test = require("holt.test")
local webs = require("spec.helper.web")

local PATIENCE = require("holt.test.waiting").timeout
local ADMIN, GUEST = "admin-0123456789abcdef", "guest-0123456789abcdef"
local MEMBER = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  web = assert(node:ready()) and node:http { listen = "127.0.0.1:0", api_tokens = %q }
  node:serve("echo", function(value) return value end)
  web:get("/files/*name", function(request) return request.params.name end)
  web:get("/pieces", function()
    local pieces = { "first" }
    return 200, function() return table.remove(pieces) or holt.sleep(3600) end
  end)
]]

describe("the way to the API", function()
  local member, url

  local function write_tokens(guest)
    local path = test.folder() .. "/transport/tokens" -- replaced in one step, or the node may read it empty
    assert(os.rename(test.write("transport/tokens.new", ("admin %s\n%s\n"):format(ADMIN, guest or "guest " .. GUEST)), path))
    return path
  end

  setup(function()
    member = test.start { name = "a", file = test.write("transport/member.lua", MEMBER:format(write_tokens())) }
    url = nginx.front({ (member:wait_for("web and web.url")) })[1]
  end)
  after_each(webs.close_all)

  local function ask(method, path, body, options)
    options = options or {}
    return assert(webs.request(url .. "/v1" .. path, { method = method, body = body, stream = options.stream, timeout = PATIENCE,
      headers = { Authorization = "Bearer " .. (options.token or ADMIN), ["If-Match"] = options.if_match,
        ["Idempotency-Key"] = options.key } }))
  end

  local function ok(...)
    local response = ask(...)
    assert.equal(200, response.status, response.body)
    return response.body
  end

  -- Read until the text has these words, or to a regular end.
  local function read(response, words)
    local text = ""
    repeat
      local piece, err = response:read()
      assert.is_nil(err, text)
      text = text .. (piece or "")
    until not piece or words and text:find(words, 1, true)
    assert.matches(words or "", text, 1, true)
    return text
  end

  local function follow(path, token)
    local response = webs.keep(ask("GET", path, nil, { stream = true, token = token }))
    read(response, "event: ready")
    return response
  end

  local function wait_for_places(count)
    member:wait_for("web.server.used.waiting == " .. count)
  end

  it("keeps the dots and slashes of a key, and of nothing else", function()
    for _, key in ipairs { "../shared/logo.png", "./index.html", "a/../b", "a/..", "a//b/", "/", "%2F", "a+b ?#&", "..\\é" } do
      local path = "/maps/files/entries/" .. holt.http.escape(key)
      ok("PUT", path, { value = key })
      assert.equal(key, member:eval(("node:map('files'):get(%q)"):format(key)))
      assert.equal(key, holt.json.decode(ok("GET", path)).value)
      ok("DELETE", path)
    end
    assert.equal(0, member:eval("node:map('files'):size()"))
    assert.equal(400, webs.request(url .. "/files/a%2F..%2Fb").status)
  end)

  it("keeps a key in the query that no path can carry", function()
    for _, key in ipairs { ".", "..", ("../"):rep(9) } do
      ok("PUT", "/maps/dots/entry?key=" .. holt.http.escape(key), { value = key })
      assert.equal(key, member:eval(("node:map('dots'):get(%q)"):format(key)))
    end
  end)

  local function nested(depth)
    return ('{"a":['):rep(depth // 2) .. "1" .. ("]}"):rep(depth // 2)
  end

  it("brings each value back as it was written, by every operation", function()
    local changes, events = follow("/maps/values/changes"), follow("/events/values")
    for i, text in ipairs { "9223372036854775807", "-9007199254740993", "9.0", "0.30000000000000004", "1e+300", "[]", "{}", "false", '""',
      "[[],{},[{}]]", "[null]", "[1,null,null]", '{"a":null}', '{"1":[]}', '{"":{}}', '{"\\u0000":"\\u0000n1"}', '"😀"', nested(96) } do
      ok("PUT", "/maps/values/entries/k" .. i, '{"value":' .. text .. "}")
      ok("POST", "/events/values", '{"values":[' .. text .. "]}")
      ok("POST", "/queues/bodies/jobs", '{"jobs":[{"body":' .. text .. "}]}")
      read(changes, '"value":' .. text)
      read(events, '"values":[' .. text .. "]")
      assert.matches('"value":' .. text, ok("GET", "/maps/values/entries/k" .. i), 1, true)
      assert.matches('"value":' .. text, ok("GET", "/maps/values/entries?limit=1&prefix=k" .. i), 1, true)
      assert.matches('"values":[' .. text .. "]", ok("POST", "/calls/echo", '{"value":' .. text .. "}"), 1, true)
      for _ = 1, 2 do
        assert.matches('"body":' .. text, ok("POST", "/queues/bodies/reserve", '{"visibility":600}', { key = "v" .. i }), 1, true)
      end
    end
  end)

  it("brings back the deepest value that it accepts, also from a repeated request", function()
    local value, body = "[" .. nested(98) .. "]", "[" .. nested(96) .. "]"
    ok("PUT", "/maps/deep/entries/k", '{"value":' .. value .. "}")
    assert.matches('"value":' .. value, ok("GET", "/maps/deep/entries"), 1, true)
    assert.equal(400, ask("PUT", "/maps/deep/entries/k", '{"value":[' .. value .. "]}").status)
    ok("POST", "/queues/deep.bodies/jobs", '{"jobs":[{"body":' .. body .. "}]}")
    for _ = 1, 2 do
      assert.matches('"body":' .. body, ok("POST", "/queues/deep.bodies/reserve", nil, { key = "deep" }), 1, true)
      assert.matches('"values":[' .. value, ok("POST", "/calls/echo", '{"value":' .. value .. "}", { key = "deep call" }), 1, true)
    end
  end)

  it("gives the exact form of an event's values beside the plain one", function()
    local events = follow("/events/bytes")
    member:eval("node:emit('bytes', '\\255', nil)")
    assert.matches('"values_exact":[{"$bytes":"/w=="},null]', read(events, "\n\n"), 1, true)
  end)

  it("joins a pair of surrogates, and refuses half of one", function()
    ok("PUT", "/maps/texts/entries/k", '{"value":"\\ud83d\\ude00"}')
    for _, half in ipairs { "\\ud83d", "\\ude00", "\\ud83dx", "\xED\xA0\xBD" } do
      assert.equal(400, ask("PUT", "/maps/texts/entries/k", '{"value":"' .. half .. '"}').status, half)
    end
    assert.equal("😀", holt.json.decode(ok("GET", "/maps/texts/entries/k")).value)
  end)

  it("takes an ETag back as the client got it", function()
    ok("PUT", "/maps/tags/entries/k", { value = 1 })
    local tag = ask("GET", "/maps/tags/entries/k").headers.etag
    assert.equal(nginx.form == "gzip", tag:find("^W/") ~= nil)
    ok("PUT", "/maps/tags/entries/k", { value = 2 }, { if_match = tag })
  end)

  it("passes each event on at once, in chunks, and so the pieces of a script's body", function()
    local changes = follow("/maps/conf/changes")
    assert.equal("chunked", changes.headers["transfer-encoding"])
    ok("PUT", "/maps/conf/entries/mode", { value = "eco" })
    read(changes, '"eco"')
    read(webs.keep(assert(webs.request(url .. "/pieces", { stream = true, timeout = PATIENCE }))), "first")
  end)

  for what, line in pairs { removed = "", replaced = "guest other-0123456789abcdef", changed = "guest " .. GUEST .. " deny emit a" } do
    it(("ends the quiet streams and long polls of a token that is %s, and no others #slow"):format(what), function()
      write_tokens()
      test.wait_until("the token is valid", function() return ask("POST", "/events/a", nil, { token = GUEST }).ok end)
      wait_for_places(0)
      local streams, other = { follow("/events/quiet", GUEST), follow("/maps/quiet/changes", GUEST) }, follow("/events/quiet")
      local poll = holt.go(ok, "POST", "/queues/" .. what .. "/reserve", { wait = 20 }, { token = GUEST })
      wait_for_places(4)
      write_tokens(line)
      for _, stream in ipairs(streams) do
        assert.matches('event: error\ndata: [^\n]*"code":"denied"', read(stream))
      end
      wait_for_places(1)
      ok("POST", "/queues/" .. what .. "/jobs", { jobs = { { body = 1 } } })
      assert.same({ true, '{"jobs":[]}' }, { poll:join() })
      ok("POST", "/events/quiet", { values = { "still there" } })
      read(other, "still there")
    end)
  end

  it("ends a stream when a reload names another file of tokens", function()
    local events = follow("/events/quiet")
    test.write("transport/member.lua", MEMBER:format(test.write("transport/others", "guest " .. GUEST)))
    assert.equal(0, member:holt("reload"):wait())
    assert.matches('"code":"denied"', read(events))
  end)
end)
