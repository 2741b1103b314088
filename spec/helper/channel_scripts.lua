--- Scripts with channels that meet a reload or a stop, in virtual time.
local assert = require("luassert")
local test = require("holt.test")

local M = {}

-- A round takes a second. `inbox` and `middle` outlive a reload.
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { %s }
  local stash = holt.stash
  stash.inbox, stash.middle, stash.run = stash.inbox or holt.channel(10), stash.middle or holt.channel(1), (stash.run or 0) + 1
  local inbox, middle, run = stash.inbox, stash.middle, stash.run
  local function work(value)
    holt.sleep(1)
    print(("@ %%s:%%s"):format(run, value))
  end
  local function consume(channel)
    for value in (channel or inbox):values() do work(value) end
  end
  %s
]]

local PLACES = {
  member = { { name = "a" }, options = "cluster = { members = 1 }," },
  client = { { name = "a", client = true }, { name = "hub" }, options = "" },
}

-- Four values come at once. `strike` runs half a second later. Returns "RUN:VALUE" for each finished round, and the warnings.
function M.play(code, strike, options, place)
  place = PLACES[place or "member"]
  local nodes, rounds, warnings = { table.unpack(place) }, {}, {}
  nodes[1].script = test.write("a.lua", SCRIPT:format(place.options .. (options or ""), code))
  local hub = test.write("hub.lua", "node = require('holt').node { cluster = { members = 1 } }")
  test.sim("loops", { script = hub, nodes = nodes, seeds = 1 }, function(s)
    s:run(2)
    s:eval("a", "for value = 1, 4 do assert(holt.stash.inbox:send(value)) end")
    s:run(0.5)
    strike(s)
    s:run(20)
    rounds, warnings = {}, {}
    for line in s:output("a"):gmatch("[^\n]+") do
      local round = line:match("^@ (%S+)")
      table.insert(round and rounds or warnings, round or line)
    end
  end)
  return table.concat(rounds, " "), warnings
end

function M.reload(s)
  assert(s:reload("a"))
end

function M.stop(s)
  s:stop("a")
end

function M.assert_quiet(expected, rounds, warnings)
  assert.same({ expected, {} }, { rounds, warnings })
end

return M
