-- The specs of maps, records and transactions, through clients.
-- Tags: sample=8
local again = require("spec.helper.again")

again(_ENV, "objects/collections", { ["a node without a cluster"] = "it has no members" })
again(_ENV, "map/map_calls", { ["has its initial entries in once it is ready"] = "`existed` needs the state when the handle is made" })
again(_ENV, "queue/queue_calls")
again(_ENV, "objects/record_calls")
again(_ENV, "emitter/emitter_calls")
again(_ENV, "txn/txn_calls", { ["runs again when what it read was changed"] = "it counts the runs of a body whose reads do not wait" })
again(_ENV, "map/ranges", {
  ["holt keys"] = "it starts a member of its own",
  ["`after` behind a first page without a range"] = "it simulates a member",
})
again(_ENV, "objects/initial", { ["over restarts, snapshots and clear"] = "it restarts a member" })
