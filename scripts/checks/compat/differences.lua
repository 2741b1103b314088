--- The specs of the last release that fail today, and why that breaks no program. expect.lua describes the fields.
local NEWEST = "an addition: the newest version of the shared objects is 7"
local HELD = "an addition: a new cluster under a hold has the version of the previous release, which is 6"
local WORDS = "a reworded message for people; today's copy of the spec asserts the same behaviour"

return {
  { spec = "a hold of one founder outlasts its flag", failure = "hold_spec.lua:22:", reason = HELD },
  { spec = "a hold passes to members that join", failure = "hold_spec.lua:22:", reason = HELD },
  { spec = "a hold is lifted at any member", failure = "hold_spec.lua:22:", reason = HELD },
  { spec = "a hold is not lifted while a member is down", failure = "hold_spec.lua:22:", reason = HELD },
  { spec = "a hold does not exist without the flag", failure = "hold_spec.lua:22:", reason = NEWEST },
  { spec = "a hold refuses an operation of the new version", failure = "got (boolean) false", reason = HELD },
  { spec = "a hold shows in the shell", failure = "the cluster is held at version 6", reason = HELD },
  { spec = "a hold cannot be lifted by a client", failure = "hold_spec.lua:128:", reason = HELD },
  { spec = "a hold comes from", failure = "the cluster is held at version 6", reason = HELD },
  { spec = "is refused during a hold and at a client", failure = "scrub_spec.lua:185:", reason = HELD },
  { spec = "is compared once for each start of a held member", failure = "restored_cluster_spec.lua:163:", reason = HELD },
  { spec = "lift a hold, for an operator only #slow", failure = "remote_verbs_spec.lua:96:", reason = NEWEST },
  { spec = "leaves nothing behind: outages", failure = "pop at a client without a leader: canceled at wait 1, wrapped: 1 tasks stay",
    reason = "a corrected loss: a private task awaits the outcome of a canceled pop, to return its item" },
  { spec = "the fleet puts a client with a full disk first", failure = "bad argument #2 to 'matches'",
    reason = "a corrected wrong result: on a full disk an offline copy takes a change of 50 kB from its reserve, and has no problem" },
  { spec = "takes 7 round trips from one step to the next", failure = "workflow_round_trips_spec.lua:22:",
    reason = "a gain in speed: the run's records come with its lease, so `w:job` takes 6 round trips" },
  { spec = "says when two have one name, and asks the first", failure = "choose one with --control PATH", reason = WORDS },
  { spec = "does without one where none can be made", failure = "other commands cannot reach it", reason = WORDS },
  { spec = "an unknown flag, verb or value is told with exit code 2", failure = "there is no command 'rum'", reason = WORDS },
  { spec = "names what was mistyped, and the nearest that there is", failure = "there is no command '", reason = WORDS },
  { spec = "says which verbs there are", failure = "there is no command 'lst'", reason = WORDS },
  { spec = "a script that only waits for its own events", failure = "neither listens nor connects", reason = WORDS },
  { spec = "a script in the place of a verb", failure = "there is no command 'chat.lua'", reason = WORDS },
  { spec = "when a word is neither a file nor a verb", failure = "no file and no command 'get'", reason = WORDS },
  { spec = "with inner verbs names them when a flag comes first", failure = "options belong to a subcommand", reason = WORDS },
  { spec = "says what the server refused, and goes on", failure = "redis:call: argument 3 must be", reason = WORDS },
  { spec = "checks after every step, and tells what was planned", failure = "this check never finished", reason = WORDS },
  { spec = "counts marks over seeds", failure = "has reached the mark 'never'", reason = WORDS },
  { spec = "says what to do when something is missing, there", failure = "there is no certificate authority in", reason = WORDS },
}
