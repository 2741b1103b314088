--- Draws the programs of one seed. A program is data: node.lua executes it, and model.lua says what it may do.
--
-- A program has one run. It has `rounds`, which `w:again` separates, and each round is a list of calls. The `id` of a call is unique in
-- the seed, while its `name` comes again in other rounds and programs. Times are seconds from the start of the simulation.
--
-- The second version of a program differs from the first in one call, whose field `edit` says how:
--
--   appended   Version 2 adds it at the end.
--   guarded    Version 2 adds it under `if w.version >= 2`.
--   retired    Version 2 keeps it only under `if w:has(name)`.
--   inserted   Version 2 adds it without a guard. This is a bad deploy.
--   removed    Version 2 lacks it. This is a bad deploy too.
local dice = require("holt.test.sim.dice")

local ROOTS, DEPTH_MAX = 4, 2
local SLOW = 3 -- Seconds of a slow step. The grace period of a stop has time for one such step, but not for a series.
local EDITS = { "appended", "guarded", "retired", "inserted", "removed" }
local PLAIN = { "step", "step", "step", "txn", "undo", "undo", "sleep" }
local BRANCHING = { "job", "join", "each", "detach" }
local OF_ROOTS = { "wait", "wait", "deadline", "loop" }

local Draw = {}
Draw.__index = Draw

function Draw:any(list)
  return list[self.random(#list)]
end

function Draw:one_in(times)
  return self.random(times) == 1
end

function Draw:seconds(most)
  return self.random(most * 100) / 100
end

-- Each of these fills in a call of its kind.
local FILL = {}

function FILL.step(draw, call, program)
  call.seconds = program.is_slow and SLOW or draw:any { 0, 0.1, 0.4, 0.9 }
  call.is_flaky = draw:one_in(5)
  call.form = draw:any { "plain", "plain", "options" }
end

function FILL.txn(draw, call)
  call.aborts = draw:one_in(5)
  call.form = draw:any { "plain", "plain", "options" }
end

function FILL.undo(draw, call, program)
  FILL.step(draw, call, program)
  call.by = draw:any { "function", "function", "w:txn", "w:job" }
end

function FILL.sleep(draw, call, program)
  if draw:any { "seconds", "at" } == "at" then
    call.at = program.starts + draw:seconds(4)
  else
    call.seconds = draw:seconds(2)
  end
end

-- The waits of a run share two names of signals, so the order of the inbox matters.
function FILL.wait(draw, call, program)
  call.signal = draw:any { "yes", "yes", "no" }
  table.insert(program.signals, { name = call.signal, value = call.id, pause = draw:any { 0, 0, 1, 3 } })
end

function FILL.deadline(draw, call, program)
  FILL.sleep(draw, call, program)
  if not draw:one_in(4) then
    table.insert(program.signals, { name = call.id, value = call.id, pause = draw:seconds(3) })
  end
end

function FILL.loop(draw, call)
  call.by = draw:any { "pairs", "next" }
  call.people = { ada = true, bob = true, [draw:any { "cy", "di", "ed" }] = true }
end

function FILL.job(draw, call)
  call.fails = draw:one_in(4)
  call.form = draw:any { "plain", "plain", "options" }
end

local function branch(draw, call, program, number, is_child)
  local id = call.id .. "." .. number
  if is_child then
    return { id = id, child = draw:program(program, { "done", "done", "done", "failed" }).id }
  end
  return { id = id, fails = draw:one_in(6) }
end

function FILL.join(draw, call, program)
  call.shape = draw:any { "list", "named" }
  call.branches = {}
  for i = 1, draw.random(2) do
    call.branches[i] = branch(draw, call, program, i, draw:one_in(2))
  end
end

function FILL.each(draw, call, program)
  call.has_children = draw:one_in(3)
  call.is_paged = draw:one_in(2)
  call.limit, call.failures = draw.random(2), draw.random(0, 1)
  call.branches = {}
  for i = 1, draw.random(0, 3) do
    call.branches[i] = branch(draw, call, program, i, call.has_children)
  end
end

-- Nothing joins this child. If its parent cannot end well, the child waits until the parent cancels it.
function FILL.detach(draw, call, program)
  call.child = draw:program(program, { program.ending == "done" and "done" or "canceled" }).id
  call.form = draw:any { "plain", "id" }
end

function Draw:call(program, kind, place)
  self.count = self.count + 1
  local call = { kind = kind, name = kind .. " " .. place, id = ("%s-%s%d"):format(program.id, kind, self.count) }
  FILL[kind](self, call, program)
  return call
end

function Draw:kind(program)
  if program.is_slow then
    return self:any { "step", "step", "step", "undo" }
  elseif program.depth < DEPTH_MAX and self:one_in(5) then
    return self:any(BRANCHING)
  elseif program.depth == 0 and self:one_in(3) then
    return self:any(OF_ROOTS)
  end
  return self:any(PLAIN)
end

function Draw:round(program)
  local calls = {}
  for place = 1, program.parent and self.random(2) or self.random(2, 6) do
    calls[place] = self:call(program, self:kind(program), place)
    if place > 1 and calls[place].kind == "step" then
      calls[place - 1].precedes_step = true
    end
  end
  return calls
end

function Draw:program(parent, endings)
  local program = { id = "p" .. #self.programs + 1, ending = self:any(endings), rounds = {}, signals = {} }
  table.insert(self.programs, program)
  self.programs[program.id] = program
  if parent then
    program.parent, program.depth, program.workflow = parent.id, parent.depth + 1, "child"
    program.starts, program.tenant = parent.starts, parent.tenant
  else
    program.depth, program.workflow = 0, "plain"
    program.key = self:one_in(3) and "account" or nil
    program.padding = self:any { 0, 0, 5000 } -- These bytes are added to its input and to each signal.
    program.is_slow = self:one_in(8)
    program.starts, program.tenant = 1 + self:seconds(4), self:any { "acme", "zenith", false } or nil
  end
  for round = 1, program.is_slow and 1 or self:any { 1, 1, 2 } do
    program.rounds[round] = self:round(program)
  end
  return program
end

function Draw:edit(program)
  local calls = self:any(program.rounds)
  local call = self:call(program, self:any { "step", "txn", "sleep" }, "edited")
  call.edit = self:any(EDITS)
  table.insert(calls, call.edit == "appended" and #calls + 1 or self.random(#calls), call)
  if call.edit == "guarded" then
    program.workflow = "versioned"
  end
end

---@param seed integer
---@return table programs A list, and also by id.
return function(seed)
  local draw = setmetatable({ random = dice(seed, 100), programs = {}, count = 0 }, Draw)
  for _ = 1, ROOTS do
    local program = draw:program(nil, { "done", "done", "failed", "failed", "canceled" })
    draw:edit(program)
    if program.ending == "canceled" or draw:one_in(8) then
      program.cancel_after = draw:seconds(5)
    end
  end
  return draw.programs
end
