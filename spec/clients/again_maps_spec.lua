-- The specs of maps, names and transactions, some on real processes, through clients.
-- Tags: sample=8
local again = require("spec.helper.again")

again(_ENV, "map/maps", { ["whose cluster is away in the middle"] = "it pauses members" })
again(_ENV, "objects/names")
again(_ENV, "map/revisions")
again(_ENV, "txn/transactions")
again(_ENV, "txn/txn_ranges")
again(_ENV, "txn/txn_bodies")
again(_ENV, "map/update", { ["history of a simulation"] = "it simulates members", ["beside a leader"] = "it simulates members" })
again(_ENV, "objects/arguments", { ["of Node tells"] = "the helper of clients replaces node:remote_map" })
