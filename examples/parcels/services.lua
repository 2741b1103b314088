-- The bank and the mail service. A step or job may run twice, so each request has an idempotency key.
local holt = require "holt"

local URL = "http://" .. (os.getenv("SERVICES") or "127.0.0.1:8090")

---@param path string
---@param key string
---@param body table
---@return true|nil ok After nil the step or job is retried.
---@return holt.Error|string|nil err
local function post(path, key, body)
  local response, err = holt.http.request(URL .. path, { headers = { ["Idempotency-Key"] = key }, body = body, timeout = 10 })
  if not response then
    return nil, err
  elseif not response.ok then
    return nil, ("%s answers %d"):format(path, response.status)
  end
  return true
end

return {
  refund = function(key, parcel) return post("/refunds", key, { parcel = parcel }) end,
  notify = function(key, notice) return post("/notices", key, notice) end,
}
