-- A database with the outbox's schema of the release, and the directory of its relay.
-- Round 1 is relayed, a signal waits for the run "late", and round 2 was committed after the relay had stopped.
local holt = require "holt"
local servers = require "servers"
local writer = require "writer"

if not writer.since("0.5") then
  return
end

local ROUND = "select holt.put('mail', '%d', delay => '600 months'), holt.start('tab', 't'), holt.signal('tab', 't', 'paid', '%d')"

local server <close> = servers.postgres()
server.psql(writer.run(writer.program, "outbox", "sql"))
local node = writer.member("keeper", {})
local db = holt.postgres(server.url)
local outbox = node:outbox(db, { poll = 0.05, ttl = 1, keep = 1e9 })
server.psql(ROUND:format(1, 1))
server.psql("select holt.signal('tab', 'late', 'paid', '0')")
writer.await("the rows are relayed", function() return outbox:status().relayed == 3 and outbox:status().waiting == 1 end)
outbox:close()
db:close()
node:close()
server.psql(ROUND:format(2, 2))
server.dump("out/database.sql")
