--- The private modules that specs of the last release name, and their names today. rename.lua puts these into the specs.
-- A module that a released command, example or page of the manual names is public and keeps its name: see spec/compat/modules_spec.lua.
return {
  ["holt.objects.emitter.outbox"] = "holt.emitter.send_queue",
  ["holt.objects.emitter.reports"] = "holt.emitter.reports",
  ["holt.objects.emitter.stale"] = "holt.emitter.stale",
}
