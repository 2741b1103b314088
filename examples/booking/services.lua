-- The bank and the mail service. A step may run twice, so each request has its key, by which the service knows a repetition.
local holt = require "holt"

local URL = "http://" .. (os.getenv("SERVICES") or "127.0.0.1:8090")

---@param path string
---@param key string
---@param body table
---@return boolean|nil is_accepted False is the service's last word. After nil the step is tried again.
---@return holt.Error|string|nil err
local function post(path, key, body)
  local response, err = holt.http.request(URL .. path, { headers = { ["Idempotency-Key"] = key }, body = body, timeout = 10 })
  if response and (response.ok or response.status == 402) then
    return response.ok
  end
  return nil, response and ("%s answers %d"):format(path, response.status) or err
end

return {
  charge = function(key, booking, card, amount) return post("/charges", key, { booking = booking, card = card, amount = amount }) end,
  refund = function(key, booking) return post("/refunds", key, { booking = booking }) end,
  mail = function(key, letter) return post("/letters", key, letter) end,
}
