-- A webhook that becomes an event: POST /hooks/NAME with JSON is `hook.NAME` at all other nodes. The caller signs the body.
--
--   WEBHOOK_SECRET=sesame holt run examples/webhook/webhook.lua --name door --listen :7701
--   holt run examples/webhook/listener.lua --name listener --connect :7701
--   signature=$(printf '{"order":7}' | openssl dgst -sha256 -hmac sesame -r | cut -c1-64)
--   curl -H "X-Signature: sha256=$signature" -d '{"order":7}' http://127.0.0.1:8080/hooks/paid
local holt = require("holt")

local secret = os.getenv("WEBHOOK_SECRET") or ""
assert(secret ~= "", "set WEBHOOK_SECRET to the key that callers sign with")
local node = holt.node {}
local web = node:http { listen = arg[1] or "127.0.0.1:8080" }
local hooks = holt.metric("hooks", "counter", { help = "Webhooks that became events." })

web:post("/hooks/:name", function(request)
  if not holt.crypto.equal(request.headers["x-signature"], "sha256=" .. holt.crypto.hmac("sha256", secret, request.body, "hex")) then
    return 401, { error = "the signature is wrong" }
  elseif not request.params.name:find("^[%w_]+$") then
    return 404, { error = "the name of a hook has letters, digits and _" }
  elseif #node:peers() == 0 then
    return 503, { error = "no node listens yet" } -- the caller tries again
  end
  assert(node:emit("hook." .. request.params.name, request:json()))
  hooks:add()
  return 202
end)

print("hooks at " .. web.url)
print([[try, with WEBHOOK_SECRET set:
  signature=$(printf '{"order":7}' | openssl dgst -sha256 -hmac "$WEBHOOK_SECRET" -r | cut -c1-64)
  curl -H "X-Signature: sha256=$signature" -d '{"order":7}' ]] .. web.url .. "/hooks/paid")
