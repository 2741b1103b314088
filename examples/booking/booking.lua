-- A booking holds seats, charges a card, waits two days for an approval, has a ticket rendered, and mails it to each passenger.
-- It goes on through crashes and deploys. If it is refused or canceled, the money and the seats go back.
--
--   holt up examples/booking/topology.lua
local holt = require "holt"
local services = require "services"

local FARE = 120
local REVIEW_SECONDS = tonumber(os.getenv("REVIEW_SECONDS") or (2 * 86400))

local node = holt.node { cluster = { name = "booking", members = 3 } }
local seats = node:map("seats") -- the booking that has each seat
local tickets = node:queue("tickets", { visibility = 10, attempts = 5 }) -- for render.py

-- The mail service takes 20 letters a second, from all bookings and members together.
local mailing = node:workflow("mailing", { rate = 20 }, function(w, letter)
  return w:step("send", function(step) return services.mail(step.key, letter) end)
end)

-- An order is { card = "4242", passengers = { { email = "ada@example.com", seat = "12A" }, … } }.
node:workflow("booking", function(w, order)
  local _, taken = w:txn("hold", function(t) -- all seats or none
    for _, passenger in ipairs(order.passengers) do
      if not t:insert(seats, passenger.seat, w.id) then
        t:abort(("seat %s is taken"):format(passenger.seat))
      end
    end
  end)
  if taken then
    return nil, taken
  end
  w:undo("release", function()
    return w:txn("free the seats", function(t) -- exactly once
      for _, passenger in ipairs(order.passengers) do
        t:remove(seats, passenger.seat)
      end
    end)
  end)

  -- The undo comes first: the bank may have charged the card although its answer was lost.
  w:undo("refund", function(step) return services.refund(step.key, w.id) end)
  if not w:step("charge", function(step) return services.charge(step.key, w.id, order.card, FARE * #order.passengers) end) then
    return nil, "the card is declined"
  end

  local verdict = w:wait("review", { "approved", "refused" }, { timeout = REVIEW_SECONDS })
  if verdict ~= "approved" then
    return nil, verdict or "not reviewed in time"
  end

  local ticket, why = w:job("render", tickets, { booking = w.id, passengers = order.passengers })
  if not ticket then
    return nil, why
  end

  local letters = {}
  for i, passenger in ipairs(order.passengers) do
    letters[i] = w:start("mail " .. passenger.seat, mailing, { to = passenger.email, text = ticket })
  end
  w:join(letters)
  return ticket
end)
