-- The next version of node.lua.
assert(loadfile("spec/workflow/trips/node.lua"))(2)
