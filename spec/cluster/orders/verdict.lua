--- Judges the notes of shop.lua, together with what the cluster holds when all work is done.
local json = require("holt.json")

local M = {}

local TENANT_WORKERS = 2

---Fail with all that was noted of these orders.
local function check(is_true, fault, ...)
  if is_true then
    return
  end
  local lines = { fault }
  for _, order in ipairs({ ... }) do
    table.insert(lines, ("%s, with the id %s and the replies %s:"):format(order.name, order.id, json.encode(order.replies)))
    for _, note in ipairs(order.notes) do
      table.insert(lines, ("  %.3f %s %s %s"):format(note.time, note.node, note.what, note.fence or ""))
    end
  end
  error(table.concat(lines, "\n"), 0)
end

local function read_notes(output)
  local notes = {}
  for text in output:gmatch("note (%b{})\n") do
    local note = assert(json.decode(text))
    note.place = #notes + 1
    table.insert(notes, note)
  end
  table.sort(notes, function(a, b)
    if a.time ~= b.time then
      return a.time < b.time
    end
    return a.place < b.place
  end)
  return notes
end

---The orders, as a list and by name. Each has its `notes`, and under each kind of note the first of that kind.
local function gather(notes)
  local orders = {}
  for _, note in ipairs(notes) do
    if note.what == "offered" then
      table.insert(orders, { name = note.order, key = note.key, tenant = note.tenant, notes = {}, replies = {} })
      orders[note.order] = orders[#orders]
    end
    if note.order then
      local order = assert(orders[note.order], "a job has run that nobody has put")
      order[note.what] = order[note.what] or note
      table.insert(order.notes, note)
    end
  end
  return orders
end

---The bank charges once for each id. So an order needs one id for life, which no other order has.
local function check_identities(orders)
  local by_id = {}
  for _, order in ipairs(orders) do
    for _, note in ipairs(order.notes) do
      if note.id then
        order.id, order.number = order.id or note.id, order.number or note.number
        by_id[note.id] = by_id[note.id] or order
        check(note.id == order.id, "the bank charges an order twice", order)
        check(note.number == order.number, "the number of a job has changed", order)
        check(by_id[note.id] == order, "the bank takes two orders for one", order, by_id[note.id])
      end
      if note.what == "charged" then
        check(note.key == order.key and note.tenant == order.tenant, "a job has lost its key or its tenant", order)
      end
    end
  end
  return by_id
end

---The spans of time in which leases certainly held, by their start.
local function spans_of(notes, orders)
  local spans, by_lease = {}, {}
  for _, note in ipairs(notes) do
    if note.what == "held" then
      local lease = note.order .. " " .. note.fence
      if not by_lease[lease] then
        by_lease[lease] = { order = orders[note.order], from = note.time }
        table.insert(spans, by_lease[lease])
      end
      by_lease[lease].to = note.time
    end
  end
  return spans
end

local function check_overlaps(spans)
  for i, span in ipairs(spans) do
    local order, of_tenant = span.order, { span.order }
    for j = 1, i - 1 do
      local other = spans[j].order
      if spans[j].to > span.from then
        check(other ~= order, "two workers hold one job", order)
        check(not order.key or other.key ~= order.key, "two jobs of a key overlap", other, order)
        if order.tenant and other.tenant == order.tenant then
          table.insert(of_tenant, other)
        end
      end
    end
    check(#of_tenant <= TENANT_WORKERS, "a tenant has too many workers", table.unpack(of_tenant))
  end
end

---The time after which no purge can have taken effect. A purge without an answer may take effect at any later time.
local function end_of_purges(notes)
  local open, last = {}, 0
  for _, note in ipairs(notes) do
    if note.what == "purging" then
      open[note.purge] = true
    elseif note.what == "purged" then
      open[note.purge], last = nil, note.time
    end
  end
  return next(open) and math.huge or last
end

local function check_ledger(orders, ledger)
  local accounts = {}
  for _, entry in ipairs(ledger) do
    local tenant, name = entry.key:match("^(.-)/(.-)/")
    check(not orders[name].is_booked, "an order is booked twice", orders[name])
    orders[name].is_booked = true
    accounts[tenant] = accounts[tenant] or {}
    table.insert(accounts[tenant], entry.line)
  end
  for tenant, lines in pairs(accounts) do
    table.sort(lines)
    for i, line in ipairs(lines) do
      check(line == i, ("a read of a prefix has missed a write: the lines of %s are %s"):format(tenant, table.concat(lines, " ")))
    end
  end
end

local function check_ack(order)
  check(order.is_booked or not order.acked.is_booked, "an acknowledged transaction is lost", order)
  for _, note in ipairs(order.notes) do
    check((note.fence or 0) <= order.acked.fence, "a job has run after its acknowledgement", order)
    check(note.what ~= "acked" or note == order.acked, "a job was acknowledged twice", order)
  end
end

---A dead letter has sent its reply, so a job whose reply says "failed" may be done after a retry.
local function check_end(order, result, may_be_purged)
  check(#order.replies == 1, "a job has not sent exactly one reply", order)
  local reply = order.replies[1]
  local is_done = order.acked or order.is_booked
  if reply.state == "done" then
    check(order.charged and reply.result == order.name, "a reply has a result that no worker gave", order)
    is_done = true
  end
  check(not (is_done and order.canceled), "a job is both done and canceled", order)
  if may_be_purged then -- A purge removes results too.
    return
  elseif order.canceled then
    check(result.state == "failed", "the result of a canceled job is " .. result.state, order)
  elseif is_done or not order.canceling then
    check(result.state == "done" and result.result == order.name, "a job or its result is lost: it is " .. result.state, order)
  end
end

---@param output string Of all nodes.
---@param state { replies: table[], ledger: { key: string, line: integer }[], results: table<string, table> } Results are by id.
function M.judge(output, state)
  local notes = read_notes(output)
  local orders = gather(notes)
  local by_id, last_purge = check_identities(orders), end_of_purges(notes)
  for _, reply in ipairs(state.replies) do
    if by_id[reply.id] then -- Nobody knows the id of a job that never ran and whose put had no answer.
      table.insert(by_id[reply.id].replies, reply)
    end
  end
  check_overlaps(spans_of(notes, orders))
  check_ledger(orders, state.ledger)
  for _, order in ipairs(orders) do
    if order.acked then
      check_ack(order)
    end
    if order.id then
      check_end(order, state.results[order.id], order.offered.time <= last_purge)
    end
  end
end

return M
