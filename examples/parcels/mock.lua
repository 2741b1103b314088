-- A bank and a mail service to try the parcel service with. They print what they do, once for each key.
local holt = require "holt"

local web = holt.node {}:http { listen = os.getenv("SERVICES") or "127.0.0.1:8090" }
local is_done = {} -- by key

---@param request holt.HttpRequest
---@param text string
local function print_once(request, text)
  local key = request.headers["idempotency-key"]
  if not is_done[key] then
    is_done[key] = true
    print(text)
  end
end

web:post("/refunds", function(request)
  print_once(request, "refund for " .. request:json().parcel)
end)

web:post("/notices", function(request)
  local notice = request:json()
  print_once(request, ("notice: %s is %s"):format(notice.parcel, notice.status))
end)

print([[open http://127.0.0.1:8081/?parcel=P1, and try:
  curl -X POST 127.0.0.1:8091/scans/P1/accepted
  curl -X POST 127.0.0.1:8092/scans/P1/delivered]])
