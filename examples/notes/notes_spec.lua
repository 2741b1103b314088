local test = require "holt.test"

test.pedantic()

describe("the example of two journals", function()
  local function start(name, given)
    given.name, given.args, given.options = name, { "0.05" }, { data = test.folder() .. "/" .. name }
    return test.run("examples/notes/notes.lua", given)
  end

  it("keeps both up to date, and brings home what was missed without being told where", function()
    local ada = start("ada", {})
    local bob = start("bob", { connect = ada })
    ada:wait_output("bob: note 1 of bob")
    bob:wait_output("ada: note %d+ of ada")
    bob:stop()
    local last = 0
    for number in ada:output():gmatch("note (%d+) of ada") do
      last = math.max(last, tonumber(number))
    end
    ada:wait_output(("note %d of ada"):format(last + 3)) -- written while bob is away
    bob = start("bob", {}) -- it dials the address that its journal remembers
    bob:wait_output(("ada: note %d of ada"):format(last + 2))
  end)
end)
