-- Each connector has a whole column in spec/outside/conformance.
local holt = require("holt")
local rows = require("spec.outside.conformance.rows")

local function lines_of(command)
  return assert(holt.process.run({ "sh", "-c", command })).stdout:gmatch("[^\n]+")
end

describe("the conformance spec", function()
  local has_column = {}

  for path in lines_of("ls spec/outside/conformance/*_conformance_spec.lua") do
    local name = path:match("(%w+)_conformance_spec")
    local column = require("spec.outside.conformance." .. name)
    has_column[column.module] = true
    it(("has each row in the column %s, or the reason why not"):format(name), function()
      assert.same({}, rows.gaps(column))
    end)
  end

  it("has a column for each connector", function()
    local missing, count = {}, 0
    for path in lines_of([[grep -rlF '"holt.connector.dialer"' lua/holt]]) do
      local module = "holt." .. path:match("^lua/holt/([%w_]+)")
      missing[module], count = module ~= "holt.connector" and not has_column[module] or nil, count + 1
    end
    assert.is_true(count > 0)
    assert.same({}, missing)
  end)
end)
