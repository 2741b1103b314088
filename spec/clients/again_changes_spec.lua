-- The specs of listeners, watches, counters and destroy, through clients.
-- Tags: sample=3
local again = require("spec.helper.again")

again(_ENV, "objects/changes", { ["within a snapshot"] = "only members load snapshots" })
again(_ENV, "objects/destroy", {
  ["stays gone under the next leader"] = "it closes the leader",
  ["holt destroy"] = "it starts a member of its own",
})
again(_ENV, "map/map_watch")
again(_ENV, "objects/counters")
