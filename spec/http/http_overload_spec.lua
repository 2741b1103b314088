-- An HTTP server at its limits.
-- Tags: http
local holt = require("holt")
local keys = require("spec.helper.keys")
local test = require("holt.test")
local webs = require("spec.helper.web")

local function get(path)
  return ("GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n"):format(path)
end

local function status_of(web, bytes)
  return tonumber(webs.read(webs.connect(web, bytes), "\n"):match("^HTTP/1.1 (%d+)"))
end

-- A server whose only place for a request is taken.
local function serve_full()
  local web, is_taken, is_over = webs.serve({ max_connections = 1 }), false, false
  web:get("/slow", function()
    is_taken = true
    test.wait_until(function() return is_over end)
  end)
  webs.keep({ close = function() is_over = true end })
  webs.connect(web, get("/slow"))
  test.wait_until(function() return is_taken end)
  return web
end

describe("an overloaded HTTP server", function()
  after_each(webs.close_all)

  it("decides on a refusal with as many instructions beside 200 connections as beside 2", function()
    local web = serve_full()
    local server = web.server
    local function instructions_beside(count)
      for _ = server.used.idle + 1, count do
        webs.connect(web, "")
      end
      test.wait_until(function() return server.used.idle == count end)
      local caller, place
      repeat
        caller, place = next(server.connections, caller)
      until place == "idle"
      local instructions, move = 0, coroutine.create(server.move)
      debug.sethook(move, function() instructions = instructions + 1 end, "", 1)
      assert.matches("max_connections", select(2, coroutine.resume(move, server, caller, "work")))
      return instructions
    end
    local few, many = instructions_beside(2), instructions_beside(200)
    assert(many <= 2 * few, ("%d and %d instructions"):format(few, many))
  end)

  it("refuses a request at its first byte", function()
    assert.equal(503, status_of(serve_full(), "P"))
  end)

  it("is alive to a supervisor, and not ready to a balancer", function()
    local web = serve_full()
    assert.equal(200, status_of(web, get("/health")))
    assert.equal(200, status_of(web, get("/live")))
    assert.equal(503, status_of(web, get("/ready")))
  end)

  it("lets nothing else in under the name of /health", function()
    local web = serve_full()
    assert.equal(503, status_of(web, "GET /health HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n"))
    assert.matches("^HTTP/1.1 200.*HTTP/1.1 503", webs.read(webs.connect(web, get("/health") .. get("/slow")), " 503 "))
    web:get("/health", function() return "the script's own" end)
    assert.equal(503, status_of(web, get("/health")))
    web:get("/:page", function() return "the script's own" end)
    assert.equal(503, status_of(web, get("/live")))
  end)

  it("closes the connection that has been idle longest, not the oldest one", function()
    webs.simulate('web = node:http { listen = ":0", max_connections = 2, max_waiting = 1 }', function(s)
      s:eval(1, "clients = {} for i = 1, 3 do clients[i] = connect(web, '') holt.sleep(0.2) end")
      s:eval(1, "clients[1]:write(...) holt.sleep(0.2) newest = connect(web, '')", get("/"))
      assert.equal("end_of_stream", s:eval(1, "select(2, clients[2]:read(nil, 1)).code"))
      assert.equal(3, s:eval(1, "web.server.used.open"))
    end)
  end)

  it("answers a crowd over TLS whose requests and ends arrive while their handshakes queue #slow", function()
    local web = webs.serve({ tls = keys.authority():issue("web") }):get("/", function() return "hello" end)
    local tasks = {}
    for i = 1, 40 do
      tasks[i] = holt.go(function()
        local connection <close> = assert(holt.net.connect(web.address, { tls = { verify = false } }))
        assert(connection:write(get("/")))
        assert(connection:shutdown())
        return assert(connection:read_line())
      end)
    end
    for _, task in ipairs(tasks) do
      assert.same({ true, "HTTP/1.1 200 OK" }, { task:join() })
    end
  end)
end)
