-- Tags: http
local cluster = require("spec.helper.cluster")
local holt = require("holt")

describe("a route that a read or a lock ends", function()
  cluster.guard(before_each, after_each)

  it("answers as if it had returned the error", function()
    local node = cluster.start(1)[1]
    local heard = cluster.record(node, { "error" })
    local _ <close> = node:lock("door")
    local banned = node:map("banned")
    banned:close()
    local web <close> = node:http({ listen = "127.0.0.1:0" })
    web:get("/read", function() return { is_banned = banned:get("mallory") } end)
    web:get("/tried", function() return banned:get("mallory", { try = true }) end)
    web:get("/lock", function() return { fence = node:lock("door").fence } end)
    local function answer(path)
      local response = assert(holt.http.request(web.url .. path, { headers = { Connection = "close" } }))
      return { status = response.status, body = response:json() }
    end
    local read, lock = answer("/read"), answer("/lock")
    assert.same({ 503, "closed" }, { read.status, read.body.code })
    assert.same(answer("/tried"), read)
    assert.same({ 409, "locked" }, { lock.status, lock.body.code })
    assert.same({}, heard)
  end)
end)

describe("a route that returns a response of the HTTP client", function()
  cluster.guard(before_each, after_each)

  it("sends its body, also if that was not streamed", function()
    local web <close> = cluster.start(1)[1]:http({ listen = "127.0.0.1:0" })
    local function fetch(path) return assert(holt.http.request(web.url .. path, { headers = { Connection = "close" } })) end
    web:get("/up", function() return "sunny" end)
    web:get("/down", function() return 503, "later" end)
    web:get("/bare", function() return fetch("/up") end)
    web:get("/passed", function()
      local response = fetch("/down")
      return response.status, response
    end)
    local bare, passed = fetch("/bare"), fetch("/passed")
    assert.same({ 200, "sunny" }, { bare.status, bare.body })
    assert.same({ 503, "later" }, { passed.status, passed.body })
  end)
end)
