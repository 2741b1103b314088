-- Entries of `node:presence` without `boot`: one client has left, and one was online when the member stopped.
local writer = require "writer"

if not writer.since("0.4") or writer.since("0.10") then
  return
end

local office = writer.member("office", { listen = "office.sock" })
local presence, clients = office:presence("presence"), {}
for _, name in ipairs({ "gone", "stays", "returns" }) do
  clients[name] = writer.client(name, name)
  writer.await("the client is online", function() return presence:get(name) end)
end
clients.gone:close()
writer.await("the client is offline", function() return not presence:get("gone").online end)
assert(presence:get("stays").boot == nil)
office:close()
clients.stays:close()
clients.returns:close()
