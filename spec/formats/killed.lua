-- How spec/formats/killed.tar.xz was made, by a program of format 2, whose journals are those of format 1: holt run killed.lua
local node = require("holt").node { name = "keeper", data = "d" }
local log = assert(node:journal("orders", { codec = "json" }))
for i = 1, 400 do -- the last ones are behind the checkpoint
  assert(log:emit("Ordered", ("entry number %05d"):format(i)))
end
os.execute("kill -9 $PPID")
