-- What a webhook must be: signed, recent, and an order that the database will take.
local holt = require "holt"

local M = {}

local TOLERANCE = 300 -- seconds between the sender's clock and ours
local ITEMS_MAX, QUANTITY_MAX, PRICE_MAX = 100, 10000, 100000000 -- the total cannot overflow

---The signature covers the time stamp, so a recorded request is of no use later. Until then its id makes it harmless.
---@param request holt.HttpRequest
---@param secret string
---@return boolean is_signed
---@return string? why
function M.verify(request, secret)
  local stamp = request.headers["webhook-timestamp"] or ""
  local expected = holt.crypto.hmac("sha256", secret, stamp .. "." .. request.body, "hex")
  if not holt.crypto.equal(request.headers["webhook-signature"], expected) then
    return false, "Webhook-Signature must be the HMAC-SHA256 of TIMESTAMP.BODY, in hex"
  elseif not stamp:find("^%d+$") or math.abs(holt.time.now() - tonumber(stamp)) > TOLERANCE then
    return false, ("Webhook-Timestamp must be the seconds since 1970, within %d s of now"):format(TOLERANCE)
  end
  return true
end

---An id is safe in a URL, a header and a log.
---@param value any
---@return boolean
function M.is_id(value)
  return type(value) == "string" and #value <= 64 and value:find("^[%w_-]+$") ~= nil
end

local function is_within(value, least, most)
  return math.type(value) == "integer" and value >= least and value <= most
end

---The order in a body, with its total in cents. Bad input is refused here, so the sender gets 400 and does not repeat it.
---@param body string
---@return table|nil order
---@return string? problem
function M.order(body)
  local given = holt.json.decode(body)
  if type(given) ~= "table" then
    return nil, "the body must be a JSON object"
  elseif not (M.is_id(given.id) and M.is_id(given.customer)) then
    return nil, "id and customer must be 1 to 64 letters, digits, - and _"
  elseif type(given.items) ~= "table" or not is_within(#given.items, 1, ITEMS_MAX) then
    return nil, ("items must be a list of 1 to %d items"):format(ITEMS_MAX)
  end
  local order = { id = given.id, customer = given.customer, items = {}, total = 0 }
  for i, item in ipairs(given.items) do
    if not (type(item) == "table" and M.is_id(item.sku) and is_within(item.quantity, 1, QUANTITY_MAX)
      and is_within(item.price, 1, PRICE_MAX)) then
      return nil, ("item %d needs a sku, a quantity of 1 to %d, and a price of 1 to %d cents"):format(i, QUANTITY_MAX, PRICE_MAX)
    end
    order.items[i] = { sku = item.sku, quantity = item.quantity, price = item.price }
    order.total = order.total + item.quantity * item.price
  end
  return order
end

return M
