--- The private modules that specs of the last release name, and their names today. rename.lua puts these into the specs.
-- A module that a released command, example or page of the manual names is public and keeps its name: see spec/compat/modules_spec.lua.
return {
  ["holt.cli.lib.children"] = "holt.cli.lib.launch.children",
  ["holt.cli.lib.code_lines"] = "holt.cli.lib.project.code_lines",
  ["holt.cli.lib.entries.read"] = "holt.cli.lib.transfer.entries.read",
  ["holt.cli.lib.restarts"] = "holt.cli.lib.launch.restarts",
  ["holt.objects.transfer"] = "holt.api.transfer",
  ["holt.workflow.orphans"] = "holt.workflow.store.orphans",
  ["holt.workflow.selection"] = "holt.workflow.admin.selection",
}
