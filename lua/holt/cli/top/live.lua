--- The live view of `holt top`. One task asks the node and another reads keys, so that keys work while the node is silent.
-- @module holt.cli.top.live
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local handlers = require("holt.monitor.handlers")
local layout = require("holt.cli.top.layout")
local show = require("holt.util.show")
local sizes = require("holt.util.sizes")
local term = require("holt.cli.lib.term")

local M = {}

local QUIT = { q = true, ["\3"] = true, ["\4"] = true, ["\28"] = true } -- also Ctrl-C, Ctrl-D and Ctrl-\
local SUSPEND = "\26" -- Ctrl-Z
local SCROLL = { j = 1, k = -1 }
local ARROWS = { A = "k", B = "j" }
local HELP = "[q]uit ↑↓  [t]ime [c]alls [e]rrors [a]lloc [r]unning [o]ldest [b]acklog [n]ame"

---@alias holt.TopReading { name: string, boot: string, now: number, tasks: integer, memory: integer, handlers: holt.TopRow[] }

---@class holt.TopView
---@field values table Flags.
---@field screen holt.Screen
---@field keys holt.Stream
---@field reading holt.TopReading
---@field first integer The first row on the screen.
---@field client? holt.ControlClient
---@field problem? string Why the reading is stale.
---@field is_over? boolean
local View = {}
View.__index = View

---Give each row its load and rate since the previous reading. Counters start at 0 after a restart, and may after a reload.
---@param reading holt.TopReading
---@param previous holt.TopReading
function M.add_rates(reading, previous)
  local seconds, before = reading.now - previous.now, {}
  local is_comparable = reading.boot == previous.boot and seconds > 0
  for _, row in ipairs(previous.handlers) do
    before[handlers.key(row)] = row
  end
  for _, row in ipairs(reading.handlers) do
    local old = before[handlers.key(row)] or row -- A reload may move a record to another place, with its counters.
    if old.calls > row.calls then
      old = { calls = 0, seconds = 0 } --[[@as table]]
    end
    row.load, row.rate = 0, 0
    if is_comparable then
      row.load = math.min(1, math.max(0, row.seconds - old.seconds) / seconds)
      row.rate = (row.calls - old.calls) / seconds
    end
  end
end

function View:draw()
  if self.is_over then
    return
  end
  local screen, reading, order = self.screen, self.reading, self.values.sort
  local width, height = screen:size()
  layout.sort(reading.handlers, order)
  self.first = math.max(1, math.min(self.first, #reading.handlers))
  local rows = math.min(height + 1, self.values.limit or math.maxinteger)
  local lines = layout.lines(screen, table.move(reading.handlers, self.first, self.first + rows - 1, 1, {}), order, width)
  local title = ("%s  handlers %d  tasks %d  Lua %s  by %s"):format(reading.name, #reading.handlers, reading.tasks,
    sizes.text(reading.memory), order)
  if self.first > 1 then
    title = ("%s, from row %d"):format(title, self.first)
  end
  local note = self.problem and "STALE: " .. self.problem or HELP
  table.insert(lines, 1, layout.cut(screen, show.line(title), width))
  table.insert(lines, 2, term.paint(1, self.problem and "red" or "dim", layout.cut(screen, show.line(note), width)))
  local frame = {}
  for row = 1, height do
    frame[row] = "\27[K" .. (lines[row] or "")
  end
  io.stdout:write("\27[H", table.concat(frame, "\n"))
  io.stdout:flush()
end

function View:handle_signals()
  for _, name in ipairs({ "SIGINT", "SIGTERM", "SIGHUP" }) do
    core.on_signal(name, function() self.keys:close() end)
  end
  core.on_signal("SIGWINCH", function() self:draw() end)
  core.on_signal("SIGCONT", function()
    if not self.is_over then
      self.screen:enter()
      self:draw()
    end
  end)
end

function View:disconnect()
  local client = self.client
  self.client = nil
  if client then
    client:close()
  end
end

---Take a new reading, over a new connection if the last one failed.
---@return string|nil problem
function View:refresh()
  if not self.client then
    local client, problem = asking.client(self.values)
    self:handle_signals() -- A link of --connect sets handlers of its own.
    if not client then
      return problem
    end
    self.client = client
  end
  local request = { op = "node_handlers", own = not self.values.via or nil }
  local reading, err, has_answered = self.client:request(request, self.values.timeout)
  if err then
    self:disconnect()
    return has_answered and tostring(err) or asking.silence(err)
  end
  M.add_rates(reading, self.reading)
  self.reading = reading
  return nil
end

function View:poll()
  while not self.is_over do
    core.sleep(self.values.interval)
    local _, problem = pcall(self.refresh, self)
    self.problem = problem and tostring(problem)
    self:draw()
  end
end

---@param key string
function View:press(key)
  if QUIT[key] then
    self.is_over = true
  elseif key == SUSPEND then
    self.screen:suspend()
  elseif SCROLL[key] then
    self.first = self.first + SCROLL[key]
  end
  for _, order in ipairs(layout.ORDERS) do
    if key == order:sub(1, 1) then
      self.values.sort, self.first = order, 1
    end
  end
end

---Show the node until the user quits.
---@param values table Flags.
---@param reading holt.TopReading The first one.
---@return integer exit
function M.run(values, reading)
  if values.via or not asking.wanted(values) then
    values.node = reading.name -- Stay with this node, whichever others start.
  end
  local screen <close> = core.screen_new()
  local view = setmetatable({ values = values, screen = screen, keys = assert(core.stdio(0)), reading = reading, first = 1 }, View)
  M.add_rates(reading, reading)
  view:handle_signals()
  screen:enter()
  local poller = core.go(view.poll, view)
  while not view.is_over do
    view:draw()
    local typed = view.keys:read() or "q"
    typed = typed:gsub("\27[%[O][%d;]*(.)", function(final) return ARROWS[final] or "" end)
    for key in typed:gmatch(".") do
      view:press(key)
    end
  end
  screen:leave()
  poller:cancel()
  view.keys:close()
  view:disconnect()
  return 0
end

return M
