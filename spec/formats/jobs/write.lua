-- Queues with a job in each state, and the texts of detached leases.
local writer = require "writer"

if not writer.since("0.3") then
  return
end

local node = writer.member("keeper", {})
local notes = node:map("notes")
for _, name in ipairs({ "finished", "purged", "canceled" }) do
  local queue = node:queue(name, { attempts = 1, keep = 1e9, visibility = 1e9 })
  local replies = node:queue(name .. ".replies")
  assert(node:txn(function(t)
    t:put(queue, "leased", { id = "leased", key = "k", tenant = "t", reply = replies })
    t:put(queue, "dead", { id = "dead", tenant = "t", reply = replies })
    t:put(queue, "nameless", { tenant = "t", reply = replies })
  end))
  local jobs = assert(queue:reserve_many(3))
  assert(jobs[2]:nack({ error = "no" }))
  assert(jobs[3]:fail("never"))
  assert(queue:put("waiting", { id = "waiting", key = "k", tenant = "t", reply = replies }))
  assert(queue:put("delayed", { id = "delayed", delay = 1e9, reply = replies }))
  assert(notes:set(name, (jobs[1]:detach())))
end

if writer.since("0.4") then
  assert(notes:set("door", (assert(node:lock("door", { ttl = 1e6 })):detach())))
  local codes = node:queue("codes")
  assert(codes:put("plain"))
  local job = assert(codes:reserve())
  assert(notes:set("job", { id = job.id, unique_key = job.unique_key }))
  assert(job:nack({ delay = 0 }))
end
node:close()
