-- Tags: server redis
local test = require "holt.test"

test.pedantic()

describe("the cache example", function()
  it("makes a page once for all nodes, anew when it is out of date, and does without a cache that is away", function()
    local port = tostring(test.free_port())
    local redis = test.program { "redis-server", "--port", port, "--bind", "127.0.0.1", "--dir", test.folder(), "--save", "" }
    redis:wait_output("Ready to accept connections")
    local nodes = test.up {
      script = "examples/cache/cache.lua",
      args = { port },
      nodes = { "a", { name = "b", connect = { "a" } } },
    }
    nodes:wait_output("ready")
    assert.equal("the page news, made by a", nodes.a:eval("page('news')"))
    assert.equal("the page news, made by a", nodes.b:eval("page('news')"))
    nodes.b:wait_output("news is cached: the page news, made by a")
    nodes.b:eval("forget('news')")
    nodes.a:wait_output("news is out of date")
    assert.equal("the page news, made by b", nodes.b:eval("page('news')"))
    redis:kill()
    assert.equal("the page news, made by a", nodes.a:eval("page('news')"))
  end)
end)
