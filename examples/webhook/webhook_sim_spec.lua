local test = require "holt.test"

local function call(body)
  local caller = assert(require("holt.core").connect("127.0.0.1:8080"))
  caller:write("POST /hooks/paid HTTP/1.1\r\nHost: 127.0.0.1:8080\r\nAuthorization: Bearer sesame\r\n"
    .. ("Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s"):format(#body, body))
  return caller:read():match("%d%d%d")
end

test.sim("a hook that comes while the listener is down reaches its next start", { nodes = {
  { name = "door", script = "examples/webhook/webhook.lua", env = { WEBHOOK_TOKEN = "sesame" } },
  { name = "listener", script = "examples/webhook/listener.lua", connect = { "door" } },
} }, function(s)
  s:ready()
  s:crash("listener")
  assert.equal("202", s:eval("door", call, '{"order":7}'))
  s:run(60)
  s:restart("listener")
  s:wait_output("listener", 'hook.paid {"order":7}')
end)
