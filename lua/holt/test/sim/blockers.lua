--- Finds what keeps a long wait of a scenario from skipping quiet time. Times are microseconds.
--
-- The machines are sampled while the wait goes on. A timer that fires often is the nearest deadline in many samples, unlike the brief
-- timers of what it sets off.
-- @module holt.test.sim.blockers
local lists = require("holt.util.lists")

local M = {}

local LONG_WAIT = 3600e6
local SAMPLE_EVERY = 1e6
local WINDOW_EVENTS = 100000 -- The pace is measured over so many events.
local SLOW_EVENTS = 10000000 -- A wait is slow if it needs so many more at that pace.
local SHARE = 1 / 4 -- A blocker is named if it has this share of the samples of the most frequent one.
local NAMED_MAX = 3

---@class holt.test.sim.Blocker
---@field text string
---@field samples integer
---@field nodes table<string, true>

---@class holt.test.sim.Blockers
---@field machines holt.test.sim.Machines
---@field warn fun(text: string)
---@field sample_at number
---@field window? { began: integer, events: integer, by_text: table<string, holt.test.sim.Blocker> }
local Blockers = {}
Blockers.__index = Blockers

---@param by_text table<string, holt.test.sim.Blocker>
---@return string
local function describe(by_text)
  local ranked, parts = {}, {}
  for _, blocker in pairs(by_text) do
    ranked[#ranked + 1] = blocker
  end
  table.sort(ranked, function(a, b)
    if a.samples ~= b.samples then
      return a.samples > b.samples
    end
    return a.text < b.text
  end)
  for place, blocker in ipairs(ranked) do
    if place > NAMED_MAX or blocker.samples < ranked[1].samples * SHARE then
      break
    end
    parts[place] = blocker.text
    if next(blocker.nodes) then
      parts[place] = ("%s (%s)"):format(blocker.text, table.concat(lists.keys(blocker.nodes), ", "))
    end
  end
  return table.concat(parts, "; ")
end

---Call this whenever the machines have advanced.
---@param due integer When the scenario's wait ends.
function Blockers:sample(due)
  local now = self.machines.now
  if now < self.sample_at then
    return
  end
  self.sample_at = now + SAMPLE_EVERY
  if due - now < LONG_WAIT or due == math.maxinteger then
    self.window = nil
    return
  end
  local events, text, node = self.machines:blocker()
  local window = self.window or { began = now, events = events, by_text = {} }
  local blocker = window.by_text[text] or { text = text, samples = 0, nodes = {} }
  self.window, window.by_text[text], blocker.samples = window, blocker, blocker.samples + 1
  if node then
    blocker.nodes[node] = true
  end
  if events - window.events < WINDOW_EVENTS then
    return
  end
  self.window = nil
  local pace = (events - window.events) / (now - window.began)
  if pace * (due - now) >= SLOW_EVENTS then
    local warning = "at %.0f s the simulation cannot skip time, because of %s (docs/use/simulation.md#quiet-time)"
    self.warn(warning:format(now / 1e6, describe(window.by_text)))
    self.sample_at = math.huge
  end
end

---@param machines holt.test.sim.Machines Real ones skip no time, and are not sampled.
---@param warn fun(text: string) Runs at most once.
---@return holt.test.sim.Blockers
function M.new(machines, warn)
  return setmetatable({ machines = machines, warn = warn, sample_at = machines.blocker and 0 or math.huge }, Blockers)
end

return M
