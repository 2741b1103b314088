--- The events that report a loss, for `holt explain`. They are not error codes.

---@class holt.cli.Loss
---@field name string The name of the event.
---@field meaning string
---@field advice string
---@field page string Where the manual describes it.

---@type holt.cli.Loss[]
return {
  {
    name = "gap",
    meaning = "events of another node never reached this node's handlers",
    advice = "Listen with node.events:on(\"gap\", f), and fetch again any state that you derive from events. To survive longer outages, "
      .. "raise buffer_bytes or buffer_timeout at the sender and at the nodes in between. A journal's gap means that entries "
      .. "were deleted before a reader got them: raise its keep.",
    page = "docs/use/reconnects.md",
  },
  {
    name = "dropped",
    meaning = "this node has given up events that it could not deliver",
    advice = "The error of node.events:on(\"dropped\", f) names the cause. If a peer was away too long, raise buffer_bytes or "
      .. "buffer_timeout. If there was no peer, call node:ready { peers = 1 } first. An emitter's dropped means that an event of notify "
      .. "may not have reached a node: use publish to learn who handled it.",
    page = "docs/use/reconnects.md",
  },
  {
    name = "resync",
    meaning = "the listeners of a shared object have missed changes",
    advice = "Listen with object:on(\"resync\", f), and read the object again. With a count, the listeners were too slow: make them "
      .. "faster, or raise events_max. Without one, the node has caught up after a start, an outage or a restore. "
      .. "At an emitter it means that this node may have missed events.",
    page = "docs/use/objects.md",
  },
}
