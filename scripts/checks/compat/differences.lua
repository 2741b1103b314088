--- The specs of the last release that fail today, and why that breaks no program. expect.lua describes the fields.
local MQTT_MOCK = "a private name: the mock of the connection to a broker must return an error from its method error"

return {
  { spec = "and leaves the node as it was", failure = "shell_verbs_spec.lua:158:",
    reason = "a private name: the spec looks for a wrapper of emit that holt watch does not need" },
  { spec = "gives a call that has never waited its own age", failure = "nil value (field 'call')",
    reason = "a private name: holt.script.records.call" },
  { spec = "counts a handler that raises as one that handled it", failure = "collections_spec.lua:557:",
    reason = "an addition: the fourth result of publish names the handlers that raised" },
  { spec = "frees a lock without a next user", failure = "the advisory lock would end with this call",
    reason = "a corrected wrong result: the call reported a lock that the reset released at once" },
  { spec = "of a single call whose effect ends with it", failure = "the advisory lock would end with this call",
    reason = "a corrected wrong result: the call reported a lock that the reset released at once" },
  { spec = "the kinds of handlers are all tried here", failure = "needs a record, if it has handlers",
    reason = "a private name: holt.script.scope.KINDS has more kinds" },
  { spec = "every kind of resource has a row", failure = "lifecycle_spec.lua:16:",
    reason = "a private name: holt.script.scope.KINDS has more kinds" },
  { spec = "writes a table of a shape it has seen", failure = "other bytes than by hand",
    reason = "a corrected wrong result: a table without fields of its own is sent as its __pairs shows it, and not as empty" },
  { spec = "mqtt, idle: sigterm", failure = "nil value (local 'err')", reason = MQTT_MOCK },
  { spec = "mqtt, busy: sigterm", failure = "nil value (local 'err')", reason = MQTT_MOCK },
  { spec = "has a model for each row, or a reason", failure = "[object_lift_hold]",
    reason = "a private name: the table of operations has a row for lifting a hold" },
  { spec = "a data directory whose identity is of a newer version", failure = "(layout 7, this program knows up to 3)",
    reason = "a reworded message: it names the newest layout" },
  { spec = "says why a run is stuck, retries it, and cancels it", failure = "Z  stuck  %- +a",
    reason = "a corrected wrong result: a first attempt that fails fixes the run's version, so the list shows it" },
}
