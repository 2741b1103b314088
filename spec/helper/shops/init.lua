-- The chain of shops of examples/offline over the years: the options of its simulation, and the scenario.
local draws = require("spec.helper.shops.draws")
local inside = require("spec.helper.shops.inside")
local merged = require("holt.util.tables").merged
local new_chain = require("spec.helper.shops.chain")

local M = {}

function M.options(given)
  return merged({ topology = "examples/offline/topology.lua", env = { SHOPS = "2" }, setup = inside,
    faults = { "all", every = 3 }, changes = { "clock", "slow_disk" } }, given)
end

-- Seeds take these draws in turn. From the second turn on, one seed in three adds another draw. In one seed of four, the second shop
-- has a narrow link from the start.
function M.scenario(names)
  return function(s)
    local chain = new_chain(s)
    local drawn = { names[(s.seed - 1) % #names + 1] }
    if s:random(3) == 1 and s.seed > #names then
      table.insert(drawn, 1, chain:any(names))
    end
    if s:random(4) == 1 then
      chain:throttle(chain.shops[2], chain:any { 8000, 4000 }, 0.1)
    end
    chain:change_prices(200)
    for _, name in ipairs(drawn) do
      chain:trade(s:random(10))
      s:note("the seed draws '%s'", name)
      draws[name](chain)
    end
    chain:trade(s:random(5))
    chain:calm()
    chain:settle()
    s:run(7) -- The lease of a dead member ends, and its successor might count again.
    chain:settle()
  end
end

return M
