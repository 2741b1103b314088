std = "lua54"
max_line_length = 140
unused_args = false
self = false
files["spec"] = { std = "+busted" }
files["examples"] = { std = "+busted", globals = { "latest" } }
files["**/*_spec.lua"] = { std = "+busted" }
files["templates/*/spec/*.lua"] = { read_globals = { "node" } } -- The functions of `eval` run in a node.
exclude_files = { "build" }
