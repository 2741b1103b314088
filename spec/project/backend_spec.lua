-- What differs between a member and a client is a field of both backends.

describe("the backend", function()
  it("has the same fields at a member and at a client", function()
    local function types_of(backend)
      local types = {}
      for name, value in pairs(backend) do
        types[name] = name ~= "readers" and type(value) or nil
      end
      return types
    end
    assert.same(types_of(require("holt.backend.member")), types_of(require("holt.backend.client")))
    assert.same(types_of(require("holt.emitter.member")), types_of(require("holt.emitter.client")))
    for _, part in ipairs({ require("holt.jobs.backend"), (require("holt.schedule.backend")) }) do
      assert.same(types_of(part.member), types_of(part.client))
    end
  end)
end)
