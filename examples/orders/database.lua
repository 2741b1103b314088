-- The tables of schema.sql. Each write may be repeated, so after any error, `unknown` included, the caller just tries again.
local config = require "config"
local holt = require "holt"

local M = {}

local db = holt.postgres(config.database_url, { password = config.database_password, name = "orders", timeout = 5 })

local SELECT = "select id, customer, total, state, charge from orders where id = $1"
local INSERT = "insert into orders (id, customer, total) values ($1, $2, $3) on conflict (id) do nothing"
local INSERT_ITEM = "insert into order_items (order_id, position, sku, quantity, price) values ($1, $2, $3, $4, $5)"
local SETTLE = "update orders set state = $2, charge = $3 where id = $1 and state = 'open'"

local function first(rows, err)
  return rows and rows[1], err
end

---Store an order with all its items, or nothing. If the id is taken, the stored order stays as it is.
---@param order table
---@return table|nil row As it is stored.
---@return holt.Error? err
function M.store(order)
  return db:transaction(function(tx)
    local count, err = tx:execute(INSERT, order.id, order.customer, order.total)
    if not count then
      return nil, err
    end
    for position, item in ipairs(count == 1 and order.items or {}) do
      count, err = tx:execute(INSERT_ITEM, order.id, position, item.sku, item.quantity, item.price)
      if not count then
        return nil, err
      end
    end
    return first(tx:query(SELECT, order.id))
  end)
end

---Record the outcome of the payment.
---@param id string
---@param state "paid"|"declined"
---@param charge? string Its id at the payment API.
---@return integer|nil count 0 if it was recorded before.
---@return holt.Error? err
function M.settle(id, state, charge)
  return db:execute(SETTLE, id, state, charge)
end

---@param id string
---@return table|nil row nil without an error: there is none.
---@return holt.Error? err
function M.find(id)
  return first(db:query(SELECT, id))
end

return M
