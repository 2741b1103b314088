-- The client of the payment API.
local config = require "config"
local holt = require "holt"

local M = {}

local durations = holt.metric("orders_charge_duration_seconds", "histogram", { help = "Calls of the payment API." })

---Charge an order. After an error the API may have charged it all the same. It answers a repetition with its first result.
---@param order { id: string, customer: string, total: integer }
---@param key string The same in each attempt.
---@return { state: "paid"|"declined", charge?: string }|nil payment
---@return holt.Error|string|nil err Try again.
function M.charge(order, key)
  local began = holt.now()
  local response, err = holt.http.request(config.payments_url .. "/charges", {
    headers = { ["Authorization"] = "Bearer " .. config.payments_key, ["Idempotency-Key"] = key },
    body = { order = order.id, customer = order.customer, amount = order.total },
    timeout = 20,
    redirects = 0,
  })
  durations:observe(holt.now() - began)
  if not response then
    return nil, err
  elseif response.status == 402 then
    return { state = "declined" } -- a result: another attempt would not change it
  end
  local charge = response.ok and response:json()
  if type(charge) ~= "table" or type(charge.id) ~= "string" then
    return nil, ("the payment API answered %d without a charge"):format(response.status)
  end
  return { state = "paid", charge = charge.id }
end

return M
