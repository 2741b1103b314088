-- A member that starts again in its folder.
local cluster = require("spec.helper.cluster")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

describe("odd use of a restart", function()
  cluster.guard(before_each, after_each)

  local function start(folder, more)
    local settings = { name = "spec", members = 1, election_timeout = 0.2, heartbeat = 0.02 }
    for name, value in pairs(more or {}) do
      settings[name] = value
    end
    local started = cluster.node({ name = "again", listen = "odd-again", data = folder, cluster = settings })
    return started
  end

  it("tells listeners that were there before `ready`, and later ones, only what is new", function()
    local folder, told = test.folder() .. "/d", {}
    local first = start(folder)
    assert(first:ready(PATIENCE))
    assert(first:map("mail"):set("old", 1))
    first:close()
    local second = start(folder)
    local mail = second:map("mail")
    mail:on("insert", function(key)
      told[#told + 1] = "early " .. key
    end)
    mail:on("resync", function()
      told[#told + 1] = "resync " .. mail:size()
    end)
    assert(mail:ready(PATIENCE))
    test.wait_until("the resync", function()
      return told[1]
    end)
    mail:on("insert", function(key)
      told[#told + 1] = "late " .. key
    end)
    assert(mail:set("new", 1))
    test.wait_until("all is told", function()
      return #told >= 3
    end)
    assert.same({ "resync 1", "early new", "late new" }, told)
  end)

  it("in the same folder may follow a close at once", function()
    local folder = test.folder() .. "/d"
    for i = 1, 8 do
      local again = start(folder)
      local log = assert(again:journal("log"))
      assert(log:emit("said", tostring(i)))
      assert(again:ready(PATIENCE))
      assert(again:map("mail"):set("last", i))
      if i == 8 then
        local count = 0
        for _ in log:read({ filter = "said" }) do
          count = count + 1
        end
        assert.equal(8, count)
      end
      again:close()
    end
  end)

  it("with voter = false of a member that votes says that this has no effect, and what to do", function()
    local folder, told = test.folder() .. "/d", nil
    local first = start(folder)
    assert(first:ready(PATIENCE))
    first:close()
    local second = start(folder, { voter = false })
    second.events:on("error", function(err)
      told = err
    end)
    assert(second:ready(PATIENCE))
    test.wait_until("it is told", function()
      return told
    end)
    assert.equal("invalid", told.code)
    assert.matches("voter = false has no effect: 'again' is a member that votes; remove it", told.message, 1, true)
  end)
end)
