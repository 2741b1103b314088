-- The tables of schema.sql. Each write may be repeated, so after any error, `unknown` included, the caller just tries again.
local config = require "config"
local holt = require "holt"

local db = holt.postgres(config.database_url, { password = config.database_password, name = "orders", timeout = 5 })

local M = { client = db }

local SELECT = "select id, customer, total, state, charge from orders where id = $1"
local INSERT = "insert into orders (id, customer, total) values ($1, $2, $3) on conflict (id) do nothing"
local INSERT_ITEM = "insert into order_items (order_id, position, sku, quantity, price) values ($1, $2, $3, $4, $5)"
local START_PAYMENT = "select holt.start('payment', $1, $2::jsonb, key_seed => $1)"
local SETTLE = "update orders set state = $2, charge = $3 where id = $1 and state = 'open'"
local ARCHIVE = "insert into payment_runs (order_id, reruns, run) values ($1, $2, $3::jsonb) on conflict do nothing"

---Store an order with all its items and start its payment, or do nothing. If the id is taken, the stored order stays as it is.
---@param order table
---@return "accepted"|"repeated"|nil outcome
---@return holt.Error? err
function M.place(order)
  return db:transaction(function(tx)
    local count, err = tx:execute(INSERT, order.id, order.customer, order.total)
    if not count then
      return nil, err
    elseif count == 0 then
      return "repeated"
    end
    for position, item in ipairs(order.items) do
      count, err = tx:execute(INSERT_ITEM, order.id, position, item.sku, item.quantity, item.price)
      if not count then
        return nil, err
      end
    end
    count, err = tx:execute(START_PAYMENT, order.id, { id = order.id, customer = order.customer, total = order.total })
    return count and "accepted", err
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

---Keep an ended run of the workflow, with its steps.
---@param run table
---@return integer|nil count 0 if it was stored before.
---@return holt.Error? err
function M.archive(run)
  return db:execute(ARCHIVE, run.id, run.reruns, run)
end

---@param id string
---@return table|nil row nil without an error: there is none.
---@return holt.Error? err
function M.find(id)
  local rows, err = db:query(SELECT, id)
  return rows and rows[1], err
end

return M
