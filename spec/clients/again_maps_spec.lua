-- The specs of maps, names and transactions, some on real processes, through clients.
-- Tags: sample=8
local again = require("spec.helper.again")

again(_ENV, "maps", { ["whose cluster is away in the middle"] = "it pauses members" })
again(_ENV, "names")
again(_ENV, "revisions")
again(_ENV, "transactions")
again(_ENV, "txn_ranges")
again(_ENV, "txn_bodies")
again(_ENV, "update", { ["history of a simulation"] = "it simulates members", ["beside a leader"] = "it simulates members" })
again(_ENV, "arguments", { ["of Node tells"] = "the helper of clients replaces node:remote_map" })
