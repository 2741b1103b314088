-- A deploy of node.lua that changes the text of the script, and none of its workflows.
assert(loadfile("spec/workflow/generated/ledger/node.lua"))(1, ...)
_G.CODE = 4
