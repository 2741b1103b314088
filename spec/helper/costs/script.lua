-- The script of the simulated nodes of spec/objects/costs_spec.lua. The spec calls the functions of the global `costs`.
local fixtures = require("spec.helper.costs.fixtures")
local holt = require("holt")
local meter = require("spec.helper.costs.meter")
local tables = require("holt.util.tables")

local SETTLE = 0.1 -- Seconds in which the effects of a call are over.

local node = holt.node { handler_warning = 0, cluster = { members = 1 } }
local costs = { start = meter.start, stop = meter.stop }
local surroundings, parts = {}, {} -- Open handles.
local variables, fixture, is_used

-- Closes the handles of a list. Returns a function that adds a new one.
local function renew(handles)
  while handles[1] do
    table.remove(handles):close()
  end
  return function(handle)
    table.insert(handles, handle)
    return handle
  end
end

-- Runs a loop to its end. Returns whether it had a round.
local function all(...)
  local has_items = false
  for _ in ... do
    has_items = true
  end
  return has_items
end

function costs.surround(kind, name, sizes)
  local common = {
    holt = holt, node = node, all = all, concurrently = fixtures.concurrently, DAY = fixtures.DAY,
    f = function() end, value = ("x"):rep(sizes.payload),
  }
  fixture, variables = fixtures[kind], setmetatable(tables.merged(sizes, common), { __index = _G })
  fixture.surround(variables, name, renew(surroundings))
end

function costs.build(name)
  fixture.build(variables, name, renew(parts))
  is_used = false
end

---Be one of the subscribers of an emitter's fixture.
function costs.subscribe(name)
  local keep = renew(parts)
  assert(keep(node:emitter(name)):subscribe("news", function() end))
end

function costs.prepare(row)
  if is_used then
    fixture.tidy(variables)
  end
  is_used = true
  assert(load(row.before or "", "=before", "t", variables))()
  holt.sleep(3 * SETTLE) -- After a cancel, the holder of other jobs pauses before it watches them again.
end

function costs.measure(row, is_by_line)
  local call = assert(load("return " .. row[1], "=call", "t", variables))
  meter.start(is_by_line)
  local result, err = call()
  holt.sleep(SETTLE)
  local spent = meter.stop()
  if not result then
    error(("%s gives %s, %s"):format(row[1], result, err), 0)
  end
  return spent
end

_G.costs = costs
