-- The progress marker of a remote map between this release and the previous one.
-- Tags: server redis postgres release
local postgres = require("spec.helper.postgres")
local redis = require("spec.helper.redis")
local releases = require("spec.helper.releases")
local test = require("holt.test")

describe("the marker of a remote map", function()
  after_each(function()
    test.stop_all()
    redis.stop_all()
    postgres.stop_all()
  end)

  for name, make in pairs({
    Redis = function() return redis.start():store("timeout = 30") end,
    PostgreSQL = function() return ("holt.postgres(%q)"):format(postgres.start().url) end,
    ["a table of functions"] = function()
      return ("dofile(%q)(%q)"):format(require("holt.core").real_path("spec/formats/remote_map/file_store.lua"), test.folder() .. "/store")
    end,
  }) do
    releases.previous("in " .. name .. " is understood by both releases, and is taken over while it has no name", function(old, new)
      local store = make()
      local function swap(program, cluster, value)
        test.executable = program
        local node = test.start({ name = "n1", flags = { "--data", test.folder() .. "/" .. cluster }, script = ([[
          holt = require "holt"
          node = holt.node { cluster = { name = %q, members = 1 }, request_timeout = 30 }
          users = node:remote_map("users", { store = %s })]]):format(cluster, store) })
        node:wait_for("users ~= nil")
        local previous = node:eval(("select(2, assert(users:set('ada', %d))) or 0"):format(value))
        node:stop()
        return previous
      end
      assert.equal(0, swap(old, "first", 1))
      assert.equal(1, swap(new, "shop", 2))
      assert.equal(2, swap(old, "shop", 3))
      assert.equal(3, swap(new, "shop", 4))
    end)
  end
end)
