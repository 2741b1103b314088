-- The second version of node.lua.
assert(loadfile("spec/workflow/generated/node.lua"))(2)
