--- The specs of the last release that fail today, and why that breaks no program. expect.lua describes the fields.
return {
  { spec = "the option defaults says what to write for a wrong value", failure = "Expected strings to match",
    reason = "the words of an error about misuse: they name the defaults of 0.9" },
  { spec = "the table of operations has a model for each row, or a reason", failure = "[owner_list]",
    reason = "an addition: holt owners" },
  { spec = "the owner of a key has its call canceled after drain_timeout", failure = "(global 'seen')",
    reason = "a corrected result: a reload lets a call in flight finish, as the manual says of all work" },
  { spec = "has a rule for each alert, and a metric for each rule", failure = "attempt to index a nil value",
    reason = "internals: the spec reads the rules from a private table, and they are a file now" },
  { spec = "has each metric of a member and of a client, with its labels", failure = "alert_rules_spec.lua:129: ",
    reason = "internals: the spec reads the rules from a private table, and they are a file now" },
  { spec = "holt top fits narrow terminals", failure = "--interval has no effect",
    reason = "a log line: a warning of a flag that has no effect" },
  { spec = "says when two have one name, and asks the first", failure = "using the one at",
    reason = "a log line: the warning says which of the two nodes is used" },
  { spec = "waits at the member, in its order, and costs nothing meanwhile", failure = "until five more checks",
    reason = "internals: the spec fakes a slow client in a private Lua function, which a plain get no longer calls" },
}
