--- The specs of the last release that fail today, and why that breaks no program. expect.lua describes the fields.
return {
  { spec = "a node that a tree does not lead to gets a gap if it was", failure = "heard 5, missed 0",
    reason = "a corrected loss: the restarted hub keeps the events for the leaf" },
  { spec = "counts after the body of the spec has returned", failure = "bad argument #2 to 'matches'",
    reason = "a corrected result: the spec itself fails, where it passed beside an error of after_each" },
}
