-- orders.lua
local holt = require "holt"

local node = holt.node {}
local db = holt.postgres(os.getenv "DATABASE_URL" or "postgres:///shop")
local mail = node:queue("mail", { attempts = 10 })
node:outbox(db, { feeds = { "order" } })

local CHARGE = "insert into payments values ($1, $2, $3) on conflict (key) do nothing"
local REFUND = "delete from payments where order_id = $1"
local SET_STATE = "update orders set state = $2 where id = $1"

node:workflow("order", { attempts = 20, timeout = 60 })
node:workflow("order", { version = 1 }, function(w, order)
  w:undo("mark canceled", function() return db:execute(SET_STATE, w.id, "canceled") end)
  w:undo("refund", function() return db:execute(REFUND, w.id) end)
  w:step("charge", function(step) return db:execute(CHARGE, step.key, w.id, order.cents) end)

  local signal = w:wait("warehouse", { "shipped", "out of stock" }, { timeout = 3 * 86400 })
  if signal ~= "shipped" then
    return nil, signal or "not shipped in time"
  end

  w:step("mark shipped", function() return db:execute(SET_STATE, w.id, "shipped") end)
  local receipt = w:job("notify", mail, { to = order.email, text = w.id .. " has shipped" })
  return receipt or "shipped, but the mail failed"
end)
