local test = require "holt.test"

local NOTES = [[
  local count = 0
  for entry in node:journal("notes"):read { filter = "Note" } do
    count = count + (entry.payload.number <= 10 and 1 or 0)
  end
  return count]]

test.sim("both journals end up with the notes of both, through crashes and cuts", {
  script = "examples/notes/notes.lua", nodes = { "ada", "bob" }, faults = "all", seeds = 5,
}, function(s)
  s:run(20)
  s:calm()
  s:run(60)
  assert.same({ ada = 20, bob = 20 }, s:each(NOTES))
end)
