-- One backend: few files know whether their node is a client, and Lua and C keep their inner forms to themselves.
local holt = require("holt")

-- The files below a folder that have a line with this extended regular expression.
local function files_with(expression, folder)
  local found, list = assert(holt.process.run({ "grep", "-rlE", expression, folder })), {}
  assert.equal("", found.stderr)
  for path in found.stdout:gmatch("[^\n]+") do
    list[#list + 1] = path
  end
  table.sort(list)
  return list
end

describe("the backend", function()
  it("leaves three Lua files that ask whether their node is a client", function()
    assert.same({
      "lua/holt/cluster/settings.lua",
      "lua/holt/link/peers.lua",
      "lua/holt/node/layers.lua",
    }, files_with([[cluster_settings\.is_client|settings\.cluster\.client\b|at_client|role\(\) [=~]= "client"]], "lua"))
  end)

  it("has the same fields at a member and at a client", function()
    local function types_of(backend)
      local types = {}
      for name, value in pairs(backend) do
        types[name] = name ~= "readers" and type(value) or nil
      end
      return types
    end
    assert.same(types_of(require("holt.backend.member")), types_of(require("holt.backend.client")))
    for _, part in ipairs({ require("holt.jobs.backend"), (require("holt.schedule.backend")) }) do
      assert.same(types_of(part.member), types_of(part.client))
    end
  end)

  it("is called by C without the name of a module", function()
    assert.same({}, files_with([["require"|"holt\.collections]], "runtime/binding"))
  end)

  it("needs no copy of a number of C in Lua", function()
    assert.same({}, files_with([[= -?(0x)?[0-9].* -- .*(enum holt_|HOLT_(CODEC|JOB|_)|runtime/collections)]], "lua"))
  end)
end)
