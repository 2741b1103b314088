--- The calls of all nodes on one shared object, and the verdict on them: of the checkers in runtime/scripting/history on plain keys and
-- queues, of holt.test.sim.ledger on the keys of transactions, and of holt.test.sim.jobs on a queue with jobs.
-- @module holt.test.sim.history
local core = require("holt.core")
local jobs = require("holt.test.sim.jobs")
local ledger = require("holt.test.sim.ledger")
local options = require("holt.util.options")
local show = require("holt.util.show")
local text_of = require("holt.util.canonical")

local M = {}

local FIRST_VALUE, FIRST_CLIENT = 7000000000000000, 4000000000 -- the checkers take numbers; these stand out in their reports

---@class holt.test.History
---@field name string
---@field count integer
---@field ledger holt.test.sim.Ledger
---@field jobs holt.test.sim.Jobs
---@field open table<string, table> Calls without an answer, by "node id".
---@field unsure_pops table<table, true> The pops that may have taken an item, and have not returned it.
---@field kept_items table<string, true> The items that a node has kept for its next pop, as text.
local History = {}
History.__index = History

---@param name string
---@param reads string
---@param shared holt.test.sim.Ledger
---@return holt.test.History
function M.new(name, reads, shared)
  local self = setmetatable({ name = name, reads = reads, ledger = shared, count = 0, lines = {}, open = {}, numbers = {}, values = {},
    clients = {}, cells = {}, unsure_pops = {}, kept_items = {} }, History)
  self.jobs = jobs.new(self)
  return self
end

local function number_of(self, value)
  if value == nil then
    return "nil"
  end
  local text = text_of(value)
  if not self.numbers[text] then
    table.insert(self.values, value)
    self.numbers[text] = FIRST_VALUE + #self.values
  end
  return self.numbers[text]
end

local function cell_of(self, key)
  local text = text_of(key)
  self.cells[text] = self.cells[text] or { history = self, label = ("%s[%s]"):format(self.name, text) }
  return self.cells[text]
end

-- Write a call down for the checkers in runtime/scripting/history. Returns the function that writes its end.
local function add_lines(self, cell, node, time, method, key, ...)
  if not self.clients[node] then
    table.insert(self.clients, node)
    self.clients[node] = FIRST_CLIENT + #self.clients
  end
  self.count = self.count + 1
  local number = self.count
  local words = { "call", number, self.clients[node], method, number_of(self, key), time }
  for i = 1, select("#", ...) do
    words[#words + 1] = number_of(self, (select(i, ...)))
  end
  table.insert(self.lines, { text = table.concat(words, " "), cell = cell })
  return function(returned, is_failed, result)
    local text = is_failed and ("fail %d %d"):format(number, returned) or ("ok %d %d %s"):format(number, returned, number_of(self, result))
    table.insert(self.lines, { text = text, cell = cell })
  end
end

local function add_item(self, node, time, method, ...)
  local end_lines, end_job = add_lines(self, nil, node, time, method, self.name, ...), self.jobs:add(method, node, ...)
  return function(returned, is_failed, item)
    end_lines(returned, is_failed, item)
    end_job(returned, is_failed, item)
  end
end

-- What a method must find in order to write, and what it writes.
local EFFECTS = {
  get = function() end,
  set = function(value) return nil, text_of(value) end,
  insert = function(value) return ledger.ABSENT, text_of(value) end,
  update_if = function(value, expected) return text_of(expected), text_of(value) end,
  remove = function() return nil, ledger.ABSENT end,
  remove_if = function(expected) return text_of(expected), ledger.ABSENT end,
}

local function add_keyed(self, node, time, method, key, ...)
  local cell, call = cell_of(self, key), self.ledger:add(node, time)
  local end_lines, needed, written = add_lines(self, cell, node, time, method, key, ...), EFFECTS[method](...)
  ledger.touch(call, cell, needed, written)
  return function(returned, is_failed, result)
    end_lines(returned, is_failed, result)
    call.returned, call.is_failed, call.needs[cell] = returned, is_failed, text_of(result)
    call.writes[cell] = (not needed or needed == call.needs[cell]) and written or nil
  end
end

---A node has opened the object. Its initial entries go in at a moment that no call shows.
---@param node string
---@param now number
---@param initial? table
function History:opened(node, now, initial)
  for key, value in pairs(initial or {}) do
    add_keyed(self, node, self.ledger:time(now, node), "insert", key, value)
  end
  self.is_used = true
end

local VALUES = { get = 0, remove = 0, set = 1, insert = 1, remove_if = 1, update_if = 2 }

---@param node string
---@param id integer
---@param now number
---@param method string
---@param ... any Its arguments.
function History:called(node, id, now, method, ...)
  local call, time, arguments = { method = method }, self.ledger:time(now, node), { ... }
  if method == "push" then
    for i, item in ipairs(arguments) do
      call[i] = add_item(self, node, time, method, item)
    end
  elseif method == "pop" then
    call[1] = add_item(self, node, time, method)
    call.node = node
    call.time = time
    self.unsure_pops[call] = true
  elseif arguments[1] ~= nil then
    call[1] = add_keyed(self, node, time, method, table.unpack(arguments, 1, 1 + VALUES[method]))
    call.expected = arguments[1 + VALUES[method]]
  end
  self.open[node .. " " .. id] = call
end

---A pop is about to return an item that an earlier pop of its node has taken.
---@param _ string The node.
---@param item any
function History:kept(_, item)
  self.kept_items[text_of(item)] = true
end

-- The item left the queue with an earlier pop, so its call is written down as beginning with the node's oldest unsure one.
local function end_with_kept_item(self, call, time)
  local called = call.time
  for other in pairs(self.unsure_pops) do
    if other.node == call.node then
      called = math.min(called, other.time)
    end
  end
  call[1](time, true)
  call[1] = add_item(self, call.node, called, "pop")
end

-- What the call found in the object.
local function found(call, first, second)
  if call.method == "get" or call.method == "pop" then
    return first
  elseif first and call.method:find("_if$") then
    return call.expected
  end
  return second
end

---@param node string
---@param id integer
---@param now number
---@param first any
---@param second any
function History:answered(node, id, now, first, second)
  local call, time, is_failed = self.open[node .. " " .. id], self.ledger:time(now, node), ledger.has_failed(first, second)
  self.open[node .. " " .. id] = nil
  if is_failed ~= false then
    self.unsure_pops[call] = nil
  end
  if call.method == "pop" and first ~= nil and self.kept_items[text_of(first)] then
    end_with_kept_item(self, call, time)
  end
  for _, ending in ipairs(is_failed ~= false and call or {}) do
    if is_failed then
      ending(time, true)
    else
      self.has_answers = true
      ending(time, nil, found(call, first, second))
    end
  end
end

---One step of a transaction.
---@param call holt.test.sim.Call
---@param method "read"|"write"|"push"|"pop"|"put"|"ack"
---@param a any The key, the item, or the number of the job.
---@param b any The value, the id of the job, or its fence.
---@return fun(time: integer, is_failed?: boolean) ending
function History:step(call, method, a, b)
  local ending, popped
  if method == "push" then
    ending = add_item(self, call.node, call.called, method, a)
  elseif method == "pop" then
    ending, popped = add_item(self, call.node, call.called, method), a
  elseif method == "put" then
    ending = self.jobs:add(method, call.node, a, b)
  elseif method == "ack" then
    self.jobs:acknowledge(call, a, b)
  else
    ledger.touch(call, cell_of(self, a), method == "read" and text_of(b) or nil, method == "write" and text_of(b) or nil)
  end
  self.count = self.count + 1
  return function(time, is_failed)
    self.has_answers = self.has_answers or not is_failed
    if ending and is_failed then
      ending(time, true)
    elseif ending then
      ending(time, nil, popped)
    end
  end
end

local VERDICTS = {
  undecided = "is too complex to check; use more keys, or fewer calls at once",
  malformed = "cannot be checked; push each value only once",
  not_linearizable = "is not linearizable",
}

local function judge_lines(self)
  local lines = {}
  for _, line in ipairs(self.lines) do
    lines[#lines + 1] = not (line.cell and line.cell.is_in_txn) and line.text or nil
  end
  local verdict, why = assert(core.sim_judge(table.concat(lines, "\n")))
  return verdict ~= "ok" and verdict or nil, why:gsub("client (%d+)", function(number)
    return self.clients[number - FIRST_CLIENT]
  end):gsub("%d+", function(number)
    local value = self.values[number - FIRST_VALUE]
    return value ~= nil and show.text(value)
  end)
end

---Whether one object can have given all answers so far.
---@return true|nil ok
---@return string? why
function History:check()
  if not self.is_used then
    return nil, ("no node has opened a map, record or queue called '%s'"):format(self.name)
  end
  local verdict, why
  if self.jobs.is_used then -- leases, delays and priorities change the order of the items
    why = self.jobs:check()
    verdict = why and "jobs"
  else
    verdict, why = judge_lines(self)
  end
  if not verdict then
    verdict, why = self.ledger:check(self)
  end
  if not verdict then
    return true
  end
  return nil, ("the history of '%s' %s (times in microseconds):\n%s"):format(self.name, VERDICTS[verdict] or "is not that of a queue", why)
end

options.take_none(History, "history:", "check")

return M
