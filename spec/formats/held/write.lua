-- The directory of a member that has stored a hold. A new cluster with a hold begins one version below the newest of its release.
local writer = require "writer"

if not writer.since("0.5") or writer.since("0.10") then
  return
end

local node = writer.member("keeper", { hold_version = true })
assert(node:map("stock"):set("apple", 3))
assert(node:queue("mail"):put("letter"))
assert(node:status().cluster.version_held)
node:close()
