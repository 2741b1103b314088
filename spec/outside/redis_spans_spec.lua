-- The spans of commands, against one real server.
-- Tags: server redis
local holt = require("holt")
local redis = require("spec.helper.redis")
local spans_of = require("spec.helper.spans")

describe("the spans of Redis", function()
  after_each(redis.stop_all)

  it("name the command and the database, and hold no key, value or quoted argument", function()
    local server, spans = redis.start(), spans_of.collect()
    finally(spans.stop)
    local client <close> = holt.redis({ port = server.port, database = 2 })
    assert(holt.span("cache", client.call, client, "set", "secret", "secret"))
    assert.is_nil((client:call("NOSUCH", "secret")))
    assert.equal(spans.named.cache.span_id, spans.named.SET.parent_id)
    assert.same({ ["db.system.name"] = "redis", ["db.operation.name"] = "SET", ["db.namespace"] = "2", ["server.address"] = "127.0.0.1",
      ["server.port"] = server.port }, spans.named.SET.attributes)
    assert.same({ type = "ERR", message = "" }, spans.named.NOSUCH.error)
  end)

  it("keep the server's message out of the spans around them", function()
    local server, spans = redis.start(), spans_of.collect()
    finally(spans.stop)
    local client <close> = holt.redis({ port = server.port })
    local _, err = holt.span("returns", client.call, client, "NOSUCH", "secret")
    assert.matches("secret", err.message)
    pcall(holt.span, "raises", error, tostring(err), 0)
    local label = ("redis 127.0.0.1:%d…"):format(server.port)
    assert.same({ type = "remote_error", message = label }, spans.named.returns.error)
    assert.same({ type = "script_error", message = label }, spans.named.raises.error)
  end)
end)
