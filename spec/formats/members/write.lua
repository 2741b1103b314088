-- The directories of three members at version 7. That is the newest version of 0.6 and 0.7, and 0.8 and 0.9 stay there by a hold.
local writer = require "writer"

if not writer.since("0.6") or writer.since("0.10") then
  return
end

local members, addresses = {}, {}
for i = 1, 3 do
  local name = "m" .. i
  members[i] = writer.open(name, { listen = name .. ".sock", connect = { table.unpack(addresses) }, hold_version = writer.since("0.8"),
    cluster = { name = "shop", members = 3 } })
  addresses[i] = name .. ".sock"
end
for i, member in ipairs(members) do
  assert(member:ready(60))
  assert(member:map("stock"):set(member.name, i))
end
assert(members[3]:transfer("m3"))
assert(members[3]:queue("mail"):put("letter"))
for _, member in ipairs(members) do
  assert(member:barrier(60))
  assert(member:status().cluster.version == 7)
end
for _, member in ipairs(members) do
  member:close()
end
