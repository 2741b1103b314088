--- The stores of remote maps of each release, each with the directory of its member: spec/formats/remote_map.
-- Tags: server redis postgres
local file_store = require("spec.formats.remote_map.file_store")
local formats = require("spec.helper.formats")
local holt = require("holt")
local postgres = require("spec.helper.postgres")
local redis = require("spec.helper.redis")

formats.each("remote_map", "the remote map of release %s", function(stored)
  after_each(function()
    redis.stop_all()
    postgres.stop_all()
  end)

  -- A map whose progress marker is not understood fails with `store_lost`.
  local function check(name, store)
    local node <close> = stored:member("keeper", { data = stored:path(name) })
    local users = node:remote_map("users", { store = store })
    assert.same({ age = 36 }, (users:get("ada")))
    assert.same({ false, 2 }, { users:insert("eve", 3) })
    assert.is_true((users:insert("bob", 4)))
    assert.equal(4, (users:get("bob")))
  end

  it("goes on in a table of functions", function()
    check("functions", file_store(stored:path("functions.msgpack")))
  end)

  it("goes on in Redis", function()
    local client = redis.start().client
    for _, command in ipairs(dofile(stored:path("redis.lua"))) do
      assert(client:call(table.unpack(command)))
    end
    check("redis", client)
  end)

  if stored:since("0.2") then
    it("goes on in PostgreSQL", function()
      local server = postgres.start()
      server:psql(stored:read("postgres.sql"))
      local db <close> = holt.postgres(server.url)
      check("postgres", db)
    end)
  end

  it("notices a store that has lost its writes", function()
    local node <close> = stored:member("keeper", { data = stored:path("functions") })
    local users = node:remote_map("users", { store = file_store(stored:path("empty.msgpack")) })
    assert.equal("store_lost", select(2, users:insert("ada", 1)).code)
  end)
end)
