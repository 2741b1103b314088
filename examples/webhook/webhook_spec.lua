-- Tags: http
local holt = require "holt"
local test = require "holt.test"

test.pedantic()

describe("the webhook example", function()
  it("makes an event of a call that is signed", function()
    local address = "127.0.0.1:" .. test.free_port()
    local nodes = test.up { nodes = {
      { name = "door", script = "examples/webhook/webhook.lua", args = { address }, env = { WEBHOOK_SECRET = "sesame" } },
      { name = "listener", script = "examples/webhook/listener.lua", connect = { "door" } },
    } }
    local function call(key, body)
      local signature = key and assert(holt.process.run({ "openssl", "dgst", "-sha256", "-hmac", key, "-r" }, { input = body })).stdout
      local options = { body = body, headers = { ["X-Signature"] = key and "sha256=" .. signature:match("%x+") } }
      return assert(holt.http.request("http://" .. address .. "/hooks/paid", options)).status
    end
    assert.same({ 401, 401, 400 }, { call(nil, '{"order":6}'), call("wrong", '{"order":6}'), call("sesame", "{") })
    assert.equal(202, call("sesame", '{"order":7}'))
    nodes.listener:wait_output('hook.paid {"order":7}')
    assert.not_matches('"order":6', nodes.listener:output())
  end)
end)
