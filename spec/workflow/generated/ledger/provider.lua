--- A payment provider outside the cluster. It carries out the first request with each key, and only answers the repeats.
--
-- Its ledger has an entry for each payment that a request has named. `charges` counts how often it was taken, and `is_standing` says
-- that no refund has followed the last charge. `charged` is the time of that charge, `refunded` that of the last refund, and
-- `refund_asked` that of the last request for one. By each key of a charge, `keys` has the time of its last request.
local CRASHES_MAX = 2 -- Each costs the start of a process, so later answers are lost by an error.
local FREEZE = 2.5 -- seconds; a little more than a lease
local IS_DEATH = { crash = true, freeze = true }

local Provider = {}
Provider.__index = Provider

function Provider:expect(orders)
  for _, order in ipairs(orders) do
    for _, calls in ipairs(order.rounds) do
      for _, call in ipairs(calls) do
        self.calls[call.id] = call
      end
    end
  end
end

function Provider:entry(payment)
  self.ledger[payment] = self.ledger[payment] or { charges = 0, is_standing = false, requests = {}, keys = {} }
  return self.ledger[payment]
end

function Provider:carry_out(path, body)
  if self.is_used[body.key] then
    return
  end
  self.is_used[body.key] = true
  local entry = self:entry(body.payment)
  entry.is_standing = path == "/charges"
  if entry.is_standing then
    entry.charges, entry.charged = entry.charges + 1, self.s:now()
  else
    entry.refunded = self.s:now()
  end
end

function Provider:may_crash()
  return self.is_crashing and self.crashes < CRASHES_MAX
end

function Provider:strike(worker, fate)
  local s = self.s
  self.crashes, self.down = self.crashes + 1, self.down + 1
  if fate == "freeze" then
    s:pause(worker, FREEZE)
    return s:at(s:now() + FREEZE, function() self.down = self.down - 1 end)
  end
  s:crash(worker)
  s:at(s:now() + s:random(), function()
    if s:state(worker) == "down" then
      s:restart(worker)
    end
    self.down = self.down - 1
  end)
end

---Crash no more workers, and wait until all are up.
function Provider:spare_workers()
  self.is_crashing = false
  self.s:wait_until("the workers are up", function() return self.down == 0 end)
end

-- What happens to this request. See generator.lua.
function Provider:fate(path, payment)
  local call, requests = self.calls[payment], self:entry(payment).requests
  requests[path] = (requests[path] or 0) + 1
  if path == "/refunds" then
    if call.undo_death and requests[path] == 1 and self:may_crash() then
      return call.undo_death
    end
    return requests[path] <= call.undo_failures and "lost" or "answered"
  elseif IS_DEATH[call.fate] and not self.is_crashing then
    return "answered"
  elseif IS_DEATH[call.fate] and self:may_crash() then
    return requests[path] == 1 and call.fate or "answered"
  elseif call.fate and requests[path] <= call.failures then
    return IS_DEATH[call.fate] and "lost" or call.fate
  end
  return "answered"
end

function Provider:answer(request)
  local body = request:json()
  local fate = self:fate(request.path, body.payment)
  self.s:note("%s posts %s for %s with the key %s: %s", body.worker, request.path, body.payment, body.key:sub(1, 12), fate)
  if fate ~= "refused" then
    self:carry_out(request.path, body)
  end
  if request.path == "/refunds" then
    self:entry(body.payment).refund_asked = self.s:now()
  elseif self.is_used[body.key] then
    self:entry(body.payment).keys[body.key] = self.s:now()
  end
  local order_id = body.payment:match("^[^/]+")
  self.last_payments[order_id] = body.payment
  self.last_fates[order_id] = fate
  if IS_DEATH[fate] then
    self:strike(body.worker, fate)
  end
  return fate == "answered" and 200 or 503
end

---@param s holt.Scenario
---@param orders table
---@return table provider It crashes workers only while `is_crashing`, and counts those `crashes`. By the id of an order,
--- `last_payments` has the payment of its last request, and `last_fates` what has happened to that request.
return function(s, orders)
  local provider = setmetatable({ s = s, calls = {}, ledger = {}, is_used = {}, crashes = 0, down = 0, is_crashing = true }, Provider)
  provider.last_payments = {}
  provider.last_fates = {}
  provider:expect(orders)
  s:stand_in("http://pay.example", function(request) return provider:answer(request) end)
  return provider
end
