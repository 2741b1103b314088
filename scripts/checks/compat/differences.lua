--- The specs of the last release that fail today, and why that breaks no program. expect.lua describes the fields.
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
}
