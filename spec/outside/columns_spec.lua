-- Each connector has a whole column in spec/outside/conformance.
local holt = require("holt")
local rows = require("spec.outside.conformance.rows")

local function lines_of(command)
  return assert(holt.process.run({ "sh", "-c", command })).stdout:gmatch("[^\n]+")
end

describe("the conformance spec", function()
  for path in lines_of("ls spec/outside/conformance/*_conformance_spec.lua") do
    local name = path:match("(%w+)_conformance_spec")
    local column = require("spec.outside.conformance." .. name)
    it(("has each row in the column %s, or the reason why not"):format(name), function()
      assert.same({}, rows.gaps(column))
    end)
  end
end)
