--- Runs a generated program in the simulation while the operator acts, and gathers what judge.lua needs.
local lists = require("holt.util.lists")
local script = require("spec.script.generated.script")
local test = require("holt.test")
local tokens = require("spec.script.generated.tokens")

local M = {}

local TIMEOUT = 120 -- Seconds in which the feeders and takers must end.
local SETTLES = script.LEASE_IN_OUTAGE + 2 -- Seconds in which items go back to their queues, and losses are reported.

---@class spec.Seen
---@field outputs table<string, string> By node.
---@field stops table<string, number[]> By node, when each of its processes was told to stop. All times are those of `holt.now`.
---@field meetings number[] When all nodes were linked, and knew each other's subscriptions.
---@field stored table<integer, { state: string, attempts: integer }> By token, what the queues hold at the end.
---@field holders table<integer, string[]> By place, the holders of a lock at the end.
---@field slots table<string, integer> By node, the slots that are taken at the end.
---@field is_stalled? boolean

local Play = {}
Play.__index = Play

function Play:now()
  return self.s:now() + self.offset
end

function Play:side_by_side(nodes, f)
  local left = #nodes
  for _, node in ipairs(nodes) do
    self.s:at(self.s:now(), function()
      f(node)
      left = left - 1
    end)
  end
  while left > 0 do
    self.s:run(0.01)
  end
end

function Play:restart(nodes, away)
  self:side_by_side(nodes, function(node)
    table.insert(self.seen.stops[node], self:now())
    self.s:stop(node)
    local _, code = self.s:state(node)
    assert(code == 0, node .. " has not stopped cleanly")
  end)
  self.s:run(away and away.seconds or 0)
  for _, node in ipairs(nodes) do
    self.s:restart(node, { args = { tostring(#self.seen.stops[node]) } })
  end
end

function Play:meet()
  self.s:ready()
  table.insert(self.seen.meetings, self:now())
end

function Play:act(act)
  local function reload(node)
    self.s:reload(node, { fail = act.kind == "bad_reload" })
  end
  self.s:run(act.after)
  if act.kind == "restart" then
    self:restart(act.nodes, act.away)
  elseif act.interrupt then
    for _, node in ipairs(act.nodes) do
      self.s:at(self.s:now(), function() reload(node) end)
    end
  else
    return self:side_by_side(act.nodes, reload)
  end
  if act.interrupt then
    self.s:run(act.interrupt.seconds)
    self:restart(act.nodes, act.away)
  end
  self:meet()
end

function Play:await_end()
  local deadline = self.s:now() + TIMEOUT
  repeat
    self.s:run(0.5)
    self.seen.is_stalled = self.s:now() > deadline
  until self.seen.is_stalled or self.s:count("require('spec.script.generated.tokens').running > 0") == 0
end

-- The manual lets a client that has moved report a gap only with the origin's next event. The token 0 is nobody's.
local LAST_EVENT = "node:emit(..., 0)"

local STORED = [[
  local stored = {}
  assert(node:barrier())
  for job in node:queue(...):jobs() do
    stored[job.body] = { state = job.state, attempts = job.attempts }
  end
  return stored]]

local READ_WATCH = [[
  local t, watch = require "spec.script.generated.tokens", holt.stash[...]
  repeat until not (watch and t.got(t.next_key(watch, 1)))]]

function Play:take_stock(program)
  local s, seen = self.s, self.seen
  for _, place in ipairs(program.places) do
    if place.kind == "pop" or place.kind == "job" then
      for token, job in pairs(s:eval("n1", STORED, "p" .. place.id)) do
        seen.stored[token] = job
      end
    elseif place.kind == "watch" and lists.find(program.nodes, place.node) then
      s:eval(place.node, READ_WATCH, "p" .. place.id)
    elseif place.kind == "lock" then
      seen.holders[place.id] = s:eval("n1", "assert(node:holders(...))", "p" .. place.id)
    end
  end
  seen.slots = s:each("#(holt.stash.slots or {})")
  for _, node in ipairs(program.nodes) do
    if lists.find_by(program.places, "node", node) then
      s:eval(node, "node:call('count.' .. node.name, 'end')")
    end
    seen.outputs[node] = s:output(node)
  end
end

local function play(s, program, seen)
  local self = setmetatable({ s = s, seen = seen }, Play)
  self.offset = s:eval("n1", "holt.now()") - s:now()
  s:run(tokens.BEGIN - 0.5 - self:now())
  self:meet()
  s:run(math.max(0, tokens.BEGIN - self:now()))
  for _, act in ipairs(program.acts) do
    self:act(act)
  end
  self:await_end()
  for _, place in ipairs(program.places) do
    if place.kind == "event" then
      s:each(LAST_EVENT, "p" .. place.id)
    end
  end
  s:run(SETTLES)
  self:take_stock(program)
end

local function nodes_of(program)
  local nodes = {}
  for i, name in ipairs(program.nodes) do
    local others = lists.filter(program.members, function(member) return member ~= name end)
    nodes[i] = { name = name, connect = others, client = not lists.find(program.members, name) or nil }
  end
  return nodes
end

---@param program table
---@param setup? function Runs in each node before the script.
---@return spec.Seen seen
---@return string? failure Why the run has not come to its end.
function M.run(program, setup)
  local seen = { outputs = {}, stops = {}, meetings = {}, stored = {}, holders = {} }
  local options = { script = test.write("generated.lua", script.write(program)), nodes = nodes_of(program), seed = program.seed }
  options.setup = setup
  options.allow = { "loadlib" } -- The scripts load nothing, but with this option the simulation does not run each seed twice.
  local report = test.sim.run(options, function(s)
    for _, node in ipairs(program.nodes) do
      seen.stops[node] = {}
    end
    play(s, program, seen)
  end)
  return seen, report.failure and report.failure.message
end

---What the operator does, in words.
---@param program table
---@return string[]
function M.describe(program)
  local lines = {}
  for i, act in ipairs(program.acts) do
    lines[i] = ("after %g s: %s of %s"):format(act.after, act.kind, table.concat(act.nodes, ", "))
    if act.interrupt then
      lines[i] = ("%s, and a restart %g s into it"):format(lines[i], act.interrupt.seconds)
    end
    if act.away then
      lines[i] = ("%s; a stopped node stays down for %g s"):format(lines[i], act.away.seconds)
    end
  end
  return lines
end

return M
