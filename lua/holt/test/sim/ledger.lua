--- Transactions: what each has read and written, and a search for one order of all calls that explains their results.
--
-- The checker in runtime/scripting/history judges each key alone. Keys that a transaction touches are judged here, together with all keys
-- that
-- transactions connect them to, also those of other objects. The search is that of Wing and Gong, with Lowe's memory of what it has seen.
-- @module holt.test.sim.ledger
local dice = require("holt.test.sim.dice")
local errors = require("holt.errors")
local parcel = require("holt.test.sim.parcel")
local tables = require("holt.util.tables")

local M = {}

local STEPS_MAX = 200000 -- beyond one for each call
local NEIGHBOURS_MAX = 6 -- calls that a report shows beside the one that fits nowhere

---A call. Values are texts, as `holt.test.sim.history` makes them; a cell is one key of one object.
---@class holt.test.sim.Call
---@field node string
---@field called integer
---@field returned? integer nil: it may take effect at any later time, or never.
---@field is_failed? boolean It has no effect.
---@field is_txn? boolean
---@field needs table<holt.test.sim.Cell, string>
---@field writes table<holt.test.sim.Cell, string>
---@field cells holt.test.sim.Cell[] All that it touches.

---@class holt.test.sim.Cell
---@field history holt.test.History
---@field label string For reports.
---@field parent? holt.test.sim.Cell Towards the root of the cells that transactions connect.
---@field is_in_txn? boolean

---@class holt.test.sim.Ledger
---@field histories table<string, holt.test.History>
---@field began number
---@field last table<string, integer> The latest time of each node.
---@field calls holt.test.sim.Call[]
---@field open table<string, table> Transactions, by "node id".
local Ledger = {}
Ledger.__index = Ledger

M.ABSENT = "nil"

---@param histories table<string, holt.test.History>
---@param began number `holt.now()` of the nodes at the start of the run.
---@return holt.test.sim.Ledger
function M.new(histories, began)
  return setmetatable({ histories = histories, began = began, last = {}, calls = {}, open = {} }, Ledger)
end

---Whether a call that has returned these values is certain to have no effect.
---@param first any
---@param second any
---@return boolean|nil is_failed nil: the call has succeeded.
function M.has_failed(first, second)
  if first == nil and errors.is(second) then
    return second.code ~= "unknown" and second.code ~= "closed"
  end
  return nil
end

---Microseconds since the start. With a node: what it does within one of them keeps its order.
---@param now number
---@param node? string
---@return integer
function Ledger:time(now, node)
  local time = math.floor(math.min(now - self.began, 1e12) * 1e6 + 0.5)
  if node then
    time = math.max((self.last[node] or -1) + 1, time)
    self.last[node] = time
  end
  return time
end

---@param node string
---@param called integer
---@return holt.test.sim.Call
function Ledger:add(node, called)
  table.insert(self.calls, { node = node, called = called, needs = {}, writes = {}, cells = {}, number = #self.calls + 1 })
  return self.calls[#self.calls]
end

---The call finds a value in a cell, or leaves one there, or both. What it finds behind its own write says nothing.
---@param call holt.test.sim.Call
---@param cell holt.test.sim.Cell
---@param found? string
---@param written? string
function M.touch(call, cell, found, written)
  if not (call.needs[cell] or call.writes[cell]) then
    call.needs[cell] = found
    table.insert(call.cells, cell)
  end
  call.writes[cell] = written or call.writes[cell]
  cell.is_in_txn = cell.is_in_txn or call.is_txn
end

-- --- What nodes report --------------------------------------------------------------------------------------------

---@param node string
---@param id integer
---@param now number
function Ledger:begun(node, id, now)
  self.open[node .. " " .. id] = { called = self:time(now, node), endings = {} }
end

---The body has run, and its steps are about to be proposed.
---@param node string
---@param id integer
---@param steps string[] Parcels: the object, the method, and what holt.test.sim.history takes for it.
function Ledger:drafted(node, id, steps)
  local txn = self.open[node .. " " .. id]
  txn.call = self:add(node, txn.called)
  txn.call.is_txn = true
  local function take(name, ...)
    txn.endings[#txn.endings + 1] = self.histories[name]:step(txn.call, ...)
  end
  for _, step in ipairs(steps) do
    take(parcel.open(step))
  end
end

---The draft has committed, or has not.
---@param node string
---@param id integer
---@param now number
---@param first any
---@param second any
function Ledger:ended(node, id, now, first, second)
  local txn, is_failed, time = self.open[node .. " " .. id], M.has_failed(first, second), self:time(now, node)
  if txn.call and is_failed ~= false then
    txn.call.is_failed, txn.call.returned = is_failed, time
    for _, ending in ipairs(txn.endings) do
      ending(time, is_failed)
    end
  end
  txn.call, txn.endings = nil, {}
end

-- --- The search ---------------------------------------------------------------------------------------------------

local function root_of(cell)
  while cell.parent do
    cell.parent, cell = cell.parent.parent or cell.parent, cell.parent
  end
  return cell
end

local function by_call(a, b)
  return a.called < b.called or a.called == b.called and a.number < b.number
end

-- The answered calls and the open ones in the order of their calls. An open call is left out if no call needs what it writes.
local function sort_out(calls)
  local answered, open, needed = {}, {}, {}
  table.sort(calls, by_call)
  for _, call in ipairs(calls) do
    for cell, value in pairs(call.needs) do
      needed[cell] = needed[cell] or {}
      needed[cell][value] = true
    end
  end
  for _, call in ipairs(calls) do
    local is_needed = false
    for cell, value in pairs(call.writes) do
      is_needed = is_needed or needed[cell] and needed[cell][value]
    end
    table.insert(call.returned and answered or is_needed and open or {}, call)
  end
  return answered, open
end

local function fits(search, call)
  for cell, value in pairs(call.needs) do
    if (search.state[cell] or M.ABSENT) ~= value then
      return false
    end
  end
  return true
end

-- The calls that can come next: none that is left has returned before they began.
local function frontier(search, first)
  local calls, horizon = {}, math.maxinteger
  for i = first, #search.answered do
    local call = search.answered[i]
    if call.called > horizon then
      break
    elseif not search.is_done[call] then
      calls[#calls + 1], horizon = call, math.min(horizon, call.returned)
    end
  end
  for _, call in ipairs(search.open) do
    calls[#calls + 1] = call.called <= horizon and not search.is_done[call] and call or nil
  end
  return calls
end

-- An open call can wait until another call depends on it. One that touches a single cell matters only by the value that it leaves.
local function is_due(search, call, others)
  for _, other in ipairs(others) do
    for _, cell in ipairs(other ~= call and call.cells or {}) do
      local wanted = other.needs[cell]
      local is_missed = wanted and wanted == call.writes[cell] and wanted ~= (search.state[cell] or M.ABSENT)
      if is_missed or call.cells[2] and (wanted or other.writes[cell]) then
        return true
      end
    end
  end
  return false
end

local function code_of(search, owner, value)
  local codes = search.codes[owner] or {}
  search.codes[owner], codes[value] = codes, codes[value] or search.random(1 << 52) << 11 ~ search.random(1 << 52)
  return codes[value]
end

local explain

local function explain_after(search, call, first, hash)
  local before = {}
  hash = hash ~ code_of(search, call, true)
  for _, cell in ipairs(call.cells) do
    local old = search.state[cell] or M.ABSENT
    before[cell], search.state[cell] = old, call.writes[cell] or old
    hash = hash ~ code_of(search, cell, old) ~ code_of(search, cell, search.state[cell])
  end
  search.is_done[call] = true
  local is_explained = explain(search, first, hash)
  search.is_done[call] = nil
  tables.assign(search.state, before)
  return is_explained
end

-- Whether the calls that are left have an order.
function explain(search, first, hash)
  while search.is_done[search.answered[first]] do
    first = first + 1
  end
  if not search.answered[first] then
    return true
  elseif search.seen[hash] or search.steps <= 0 then
    return false
  end
  search.seen[hash], search.steps = true, search.steps - 1
  local calls = frontier(search, first)
  if first > search.furthest then
    search.furthest, search.stuck = first, calls
  end
  for _, call in ipairs(calls) do
    if call.returned and not next(call.writes) and fits(search, call) then -- a read that fits now spoils no order
      return explain_after(search, call, first, hash)
    end
  end
  for _, call in ipairs(calls) do
    if fits(search, call) and (call.returned or is_due(search, call, calls)) and explain_after(search, call, first, hash) then
      return true
    end
  end
  return false
end

local function line_of(call)
  local parts = {}
  for _, cell in ipairs(call.cells) do
    parts[#parts + 1] = call.needs[cell] and ("found %s = %s"):format(cell.label, call.needs[cell])
    parts[#parts + 1] = call.writes[cell] and ("wrote %s = %s"):format(cell.label, call.writes[cell])
  end
  return ("  %s: %s%s, from %d to %s"):format(call.node, call.is_txn and "txn " or "", table.concat(parts, ", "), call.called,
    call.returned or "an unknown end")
end

local function judge(calls)
  local search = { state = {}, is_done = {}, seen = {}, codes = {}, random = dice(0, 0), steps = STEPS_MAX + #calls, furthest = 0 }
  search.answered, search.open = sort_out(calls)
  if explain(search, 1, 0) then
    return nil
  end
  local lines = { "no order of the calls explains the first call below, given the concurrent and earlier calls:" }
  for i = 1, math.min(#search.stuck, 1 + NEIGHBOURS_MAX) do
    lines[#lines + 1] = line_of(search.stuck[i])
  end
  for i = search.furthest - 1, math.max(1, search.furthest - NEIGHBOURS_MAX), -1 do
    lines[#lines + 1] = line_of(search.answered[i])
  end
  return search.steps <= 0 and "undecided" or "not_linearizable", table.concat(lines, "\n")
end

---Judge the keys of one object that transactions touch.
---@param history holt.test.History
---@return string|nil verdict nil: they have an order.
---@return string? why
function Ledger:check(history)
  local calls, groups, ours = {}, {}, {}
  for _, call in ipairs(self.calls) do
    if not call.is_failed and call.cells[1] and call.cells[1].is_in_txn then
      calls[#calls + 1] = call
      for _, cell in ipairs(call.cells) do
        local root, other = root_of(call.cells[1]), root_of(cell)
        other.parent = other ~= root and root or nil
      end
    end
  end
  for _, call in ipairs(calls) do
    local root = root_of(call.cells[1])
    groups[root] = groups[root] or {}
    table.insert(groups[root], call)
    for _, cell in ipairs(call.cells) do
      if cell.history == history and not ours[root] then
        ours[#ours + 1], ours[root] = groups[root], true
      end
    end
  end
  for _, group in ipairs(ours) do
    local verdict, why = judge(group)
    if verdict then
      return verdict, why
    end
  end
  return nil
end

return M
