-- Remote maps at clients.
-- Tags: asan
local cluster = require("spec.helper.cluster")

describe("a remote map at a client", function()
  cluster.guard(before_each, after_each)

  it("needs no store of its own", function()
    local entries = {}
    local store = {
      get = function(key) return entries[key] end,
      set = function(key, value) entries[key] = value end,
      remove = function(key) entries[key] = nil end,
      clear = function() entries = {} end,
      size = function() return 0 end,
      keys = function() return {} end,
    }
    for _, member in ipairs(cluster.start(3)) do
      member:remote_map("users", { store = store, codec = "raw", key_codec = "raw" })
    end
    local users = cluster.client("c"):remote_map("users", { codec = "raw", key_codec = "raw" })
    local told = cluster.record(users, { "insert" })
    assert(users:set("ada", "1815"))
    assert.same({ ada = "1815" }, entries)
    assert.equal("1815", users:get("ada"))
    cluster.expect({ "insert ada 1815" }, told)
  end)
end)
