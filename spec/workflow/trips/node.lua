-- The script of every member and client in spec/workflow/workflow_promises_spec.lua. It leaves evidence outside the engine: each step and
-- each undo calls the agency, which the spec stands in for, and each transactional step adds a line to the map `ledger`.
local holt = require("holt")

local VERSION = ... or 1
local OPTIONS = { version = VERSION, visibility = 3, backoff = { min = 0.1, max = 1 } }

local node = holt.node { cluster = { members = 3 } }
local ledger, tickets = node:map("ledger"), node:queue("tickets", { visibility = 3, backoff = 0.1 })

-- A step that returns the number that the agency has given to this call.
local function call(run, name)
  return function()
    local response, err = holt.http.request("http://agency/calls", { body = { run = run, name = name, began = holt.now() }, timeout = 2 })
    return response and response:json().number, err
  end
end

local function add_line(t, run, line)
  t:set(ledger, run, (t:get(ledger, run) or "") .. line .. "\n")
end

local function book(w, run, name, value)
  w:txn("book " .. name, function(t) add_line(t, run, name .. "=" .. tostring(value)) end)
end

local function stage(w, run, number)
  w:undo("undo " .. number, call(run, "undo " .. number))
  book(w, run, "step " .. number, w:step("step " .. number, call(run, "step " .. number)))
end

tickets:work(function(ticket, job)
  if ticket.fate == "job fails" then
    return job:fail("no paper")
  end
  return job:ack { result = "ticket of " .. ticket.id }
end)

local receipts = node:workflow("receipt", OPTIONS, function(w)
  book(w, "receipt of " .. w.id, "sent", true)
end)

local legs = node:workflow("leg", OPTIONS, function(w, leg)
  stage(w, leg.name, 1)
  if leg.fate == "canceled" then
    w:wait("never")
  elseif leg.fate == "child fails" then
    return nil, "no seat"
  end
  return leg.name
end)

-- It takes the signals of all trips, and begins anew after every second one. Each round has a child of the same name.
local tallies = node:workflow("tally", OPTIONS, function(w, round)
  for i = 1, 2 do
    local signal, trip = w:wait("wait " .. i, { "booked", "close" })
    if signal == "close" then
      return round
    end
    w:txn("count " .. i, function(t) add_line(t, "tally", trip) end)
  end
  book(w, "rounds", "round", w:join(w:start("leg", legs, { name = "round " .. round })))
  w:again(round + 1)
end)

node:workflow("trip", OPTIONS, function(w, fate)
  stage(w, w.id, 1)
  w:sleep("nap", 0.2)
  if w.version >= 2 then
    book(w, w.id, "insured", true)
  end
  for i = 1, 3 do
    book(w, w.id, "vote " .. i, select(2, w:wait("wait " .. i, "vote")))
  end
  w:txn("tell", function(t)
    add_line(t, w.id, "told=true")
    t:signal(tallies, "tally", "booked", w.id)
    t:start(receipts, w.id)
  end)
  stage(w, w.id, 2)
  local _, why = w:join {
    w:start("out", legs, { name = w.id .. " out", fate = fate ~= "child fails" and fate or nil }),
    w:start("back", legs, { name = w.id .. " back", fate = fate }),
  }
  if why then
    return nil, why
  end
  stage(w, w.id, 3)
  return w:job("ticket", tickets, { id = w.id, fate = fate })
end)
