-- The specs of remote maps, through clients whose members have the store.
-- Tags: server
local again = require("spec.helper.again")

local OF_THE_STORE = "it is about the store, which only the leader uses"

again(_ENV, "map/remote_map", {
  ["in a table of functions"] = OF_THE_STORE,
  ["with a store of functions that has lost its index"] = OF_THE_STORE,
  ["runs an operation once if its Redis user"] = OF_THE_STORE,
  ["is taken over with its entries"] = OF_THE_STORE,
  ["when the store is full"] = OF_THE_STORE,
  ["says what a store lacks"] = OF_THE_STORE,
  ["takes no more than it can keep"] = OF_THE_STORE,
})
