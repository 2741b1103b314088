-- Right programs start, reload and stop under traffic. They lose nothing, get no warning, and do not wait out `drain_timeout`.
-- Tags: sample=6
local lists = require("holt.util.lists")
local programs = require("spec.helper.right_programs")
local test = require("holt.test")

local DRAIN_TIMEOUT = 60
local STOP_TIMEOUT = 10 -- Seconds of virtual time after which the simulation kills a node that has not stopped.

local SCRIPT = [[
  local holt = require "holt"
  local node = holt.node { drain_timeout = %d }
  local stash = holt.stash
  stash.run = (stash.run or 0) + 1
  local run = stash.run
  local function note(what, value) print(("@ %%s %%s"):format(what, value)) end
  local function next_number() stash.number = (stash.number or 0) + 1 return stash.number end
  local function accept(n) note("accepted", n) return n end
  local function fetch() return accept(next_number()) end
  local function serve(f) node:serve("request", function() f(fetch()) return true end) end
  local function work(...)
    holt.sleep(0.03)
    for _, n in ipairs { ... } do note("done", n) note("runs", run) end
  end
  holt.on_stop(function(reason) note("hooks", run .. ":" .. reason) end)
  %s
]]

-- Requests come faster than one task can handle them, so a reload or a stop meets work in progress and a backlog.
local CALLER = [[
  local holt = require "holt"
  local node = holt.node {}
  holt.every(0.023, function() holt.go(node.call, node, "request") end)
]]

-- The notes of the script by name. `log` has every other line.
local function read(output)
  local seen = { accepted = {}, done = {}, runs = {}, hooks = {}, log = {} }
  for line in output:gmatch("[^\n]+") do
    local what, value = line:match("^@ (%a+) (.*)")
    if what then
      table.insert(seen[what], tonumber(value) or value)
    else
      table.insert(seen.log, line)
    end
  end
  return seen
end

local function play(code)
  local script = test.write("a.lua", SCRIPT:format(DRAIN_TIMEOUT, code))
  local nodes = { { name = "a", script = script }, { name = "caller", connect = { "a" } } }
  local seen
  test.sim("right", { script = test.write("caller.lua", CALLER), nodes = nodes, seeds = 1 }, function(s)
    s:ready()
    s:run(0.5)
    assert(s:reload("a"))
    s:run(1)
    s:stop("a", { timeout = STOP_TIMEOUT })
    seen = read(s:output("a"))
    seen.exit_code = select(2, s:state("a"))
  end)
  return seen
end

local function check(program)
  local seen = play(program.code)
  assert.same({}, seen.log)
  assert.equal(0, seen.exit_code)
  assert.same({ "1:reload", "2:stop" }, seen.hooks)
  assert.same({ 1, 2 }, lists.keys(lists.set(seen.runs)))
  if not program.facts.is_ordered then
    table.sort(seen.accepted)
    table.sort(seen.done)
  end
  assert.same(seen.accepted, seen.done)
end

describe("a right program does all its work through a reload and a stop, without a warning:", function()
  for _, program in ipairs(programs) do
    it(program.name, function()
      check(program)
    end)
  end
end)
