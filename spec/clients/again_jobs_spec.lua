-- The specs of queues, jobs, locks and emitters, through clients. Those that start members of their own have counterparts for clients:
-- held in client_histories_spec.lua, schedules and the rest of waiting in client_waits_spec.lua and client_sim_waits_spec.lua.
-- Tags: sample=10
local again = require("spec.helper.again")

again(_ENV, "queue/queues")
again(_ENV, "queue/jobs")
again(_ENV, "lock/locks", { ["ends by itself where the cluster is lost"] = "it closes a majority of the members" })
again(_ENV, "map/map_ttl")
again(_ENV, "queue/job_steering", { ["in a simulated cluster"] = "it starts members of its own" })
again(_ENV, "queue/job_slips", { ["the shell"] = "it starts a member of its own" })
again(_ENV, "queue/workers")
again(_ENV, "queue/job_cancel")
again(_ENV, "queue/job_outcomes", {
  ["is kept beyond the reserve"] = "only a member can set the quota",
  ["a result may have been dropped"] = "only a member can set the quota",
})
again(_ENV, "queue/job_pages")
again(_ENV, "queue/job_replies", { ["has become a map"] = "it reads the leader's log" })
again(_ENV, "queue/job_life")
again(_ENV, "queue/queue_options")
again(_ENV, "lock/fences")
again(_ENV, "queue/job_limits")
again(_ENV, "queue/tenants")
again(_ENV, "emitter/subscribers", {
  ["cost a sender no task"] = "beside its queue, a client keeps each batch that its member holds, and a task for it",
})
again(_ENV, "emitter/emitters", {
  ["a member that is gone"] = "only a member can leave",
  ["lose no event of a burst"] = "it takes too long: each of its 2,000 calls of publish is a call of the member",
})
