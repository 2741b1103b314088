--- The private modules that specs of the last release name, and their names today. rename.lua puts these into the specs.
-- A module that a released command, example or page of the manual names is public and keeps its name: see spec/compat/modules_spec.lua.
return {}
