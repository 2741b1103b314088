-- For each kind of store, a member's directory and the store of its remote map.
local holt = require "holt"
local file_store = require "file_store"
local servers = require "servers"
local writer = require "writer"

local function write(name, store)
  local node = writer.member("keeper", { data = "out/" .. name })
  local users = node:remote_map("users", { store = store })
  assert(users:insert("ada", { age = 36 }))
  assert(users:insert("bob", 1))
  assert(users:remove("bob"))
  assert(users:insert("eve", 2))
  node:close()
end

write("functions", file_store("out/functions.msgpack"))

local redis <close> = servers.redis()
write("redis", redis.client)
redis.dump("out/redis.lua")

if writer.since("0.2") then
  local server <close> = servers.postgres()
  local db = holt.postgres(server.url)
  write("postgres", db)
  db:close()
  server.dump("out/postgres.sql")
end
