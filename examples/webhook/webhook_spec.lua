local holt = require "holt"
local test = require "holt.test"

describe("the webhook example", function()
  it("makes an event of a call that has the token", function()
    local address = "127.0.0.1:" .. test.free_port()
    local nodes = test.up { nodes = {
      { name = "door", script = "examples/webhook/webhook.lua", args = { address }, env = { WEBHOOK_TOKEN = "sesame" } },
      { name = "listener", script = "examples/webhook/listener.lua", connect = { "door" } },
    } }
    local function call(token, body)
      local options = { body = body, headers = { Authorization = "Bearer " .. token } }
      return assert(holt.http.request("http://" .. address .. "/hooks/paid", options)).status
    end
    assert.same({ 401, 400, 202 }, { call("wrong", { order = 6 }), call("sesame", "{"), call("sesame", { order = 7 }) })
    nodes.listener:wait_output('hook.paid {"order":7}')
    assert.not_matches('"order":6', nodes.listener:output())
  end)
end)
