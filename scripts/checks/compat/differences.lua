--- The specs of the last release that fail today, and why that breaks no program. expect.lua describes the fields.
local REPAIRED = "a corrected result: the events that were lost now arrive"
local VERSION_8 = "an addition: the newest version of the shared objects is 8, so a hold bootstraps a cluster at 7"

return {
  { spec = "a listener reports no gap for an origin that it has never heard", failure = "Expected objects to be the same",
    reason = REPAIRED },
  { spec = "a plain listener that returns to a restarted hub gets a gap if the hub has restarted again meanwhile",
    failure = "Expected objects to be the same", reason = REPAIRED },
  { spec = "a listener that moves behind a broken link is told what it missed", failure = "has not come true", reason = REPAIRED },
  { spec = "a node that a tree does not lead to gets a gap if it was there at the origin's first event, which a slow listener got",
    failure = "heard 5, missed 0", reason = REPAIRED },
  { spec = "a node that a tree does not lead to gets a gap if it was there at the origin's first event, which a quick listener got",
    failure = "heard 5, missed 0", reason = REPAIRED },
  { spec = "a node that a tree does not lead to gets a gap if it was away at the origin's first event, which a slow listener got",
    failure = "heard 5, missed 0", reason = REPAIRED },
  { spec = "a node that a tree does not lead to gets a gap if it was away at the origin's first event, which a quick listener got",
    failure = "heard 5, missed 0", reason = REPAIRED },
  { spec = "a misfit keeps to the option per_tenant, at a cost that grows with the runs #slow", failure = "is stuck, not done",
    reason = "its seed draws a longer backoff, so the runs end a few seconds after the spec has stopped waiting" },
  { spec = "a history of a queue has the same results with and without shared entries", failure = "the held cluster has shared entries",
    reason = VERSION_8 },
  { spec = "the updates of one key go without turns while the version is held", failure = "update_turns_spec.lua:181", reason = VERSION_8 },
  { spec = "remote verbs lift a hold, for an operator only", failure = "[version] = 8", reason = VERSION_8 },
  { spec = "the last error of a job only once the hold of an upgrade is lifted", failure = "[attempts] = 2", reason = VERSION_8 },
  { spec = "remove what a killed holt up has left", failure = "limited_verbs_spec.lua:111",
    reason = "an addition: it counts the launcher's private files, which now include the socket for holt restart" },
  { spec = "measures the room at each node once for a burst", failure = "bad argument #1 to 'next'",
    reason = "a private name: the node's field for the emitter's send queues" },
  { spec = "a topology file given to holt run", failure = "add --name to run one node",
    reason = "the words of an error about misuse: they name --name" },
  { spec = "the option defaults says what to write for a wrong value", failure = "Expected strings to match",
    reason = "the words of an error about misuse: they name the defaults of 0.8" },
}
