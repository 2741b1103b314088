-- Tags: http
local test = require "holt.test"

local function call(body)
  local holt = require "holt"
  local headers = { ["X-Signature"] = "sha256=" .. holt.crypto.hmac("sha256", "sesame", body, "hex") }
  return assert(holt.http.request("http://127.0.0.1:8080/hooks/paid", { body = body, headers = headers })).status
end

test.sim("a hook that comes while the listener is down reaches its next start", { nodes = {
  { name = "door", script = "examples/webhook/webhook.lua", env = { WEBHOOK_SECRET = "sesame" } },
  { name = "listener", script = "examples/webhook/listener.lua", connect = { "door" } },
} }, function(s)
  s:ready()
  s:crash("listener")
  assert.equal(202, s:eval("door", call, '{"order":7}'))
  s:run(60)
  s:restart("listener")
  s:wait_output("listener", 'hook.paid {"order":7}')
end)
