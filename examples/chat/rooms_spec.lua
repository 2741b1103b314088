local test = require "holt.test"

test.pedantic()

describe("the chat with rooms", function()
  it("brings a line to the people in its room, and to nobody else", function()
    local ada = test.run("examples/chat/rooms.lua", { name = "ada", input = true, options = { data = false } })
    local bob = test.run("examples/chat/rooms.lua", { name = "bob", input = true, client = true, connect = ada })
    local eve = test.run("examples/chat/rooms.lua", { name = "eve", input = true, client = true, connect = ada })
    for _, person in ipairs { ada, bob } do
      person:write("/join garden\n")
      person:wait_output("you are in garden")
    end
    eve:wait_output("you are in lobby")
    eve:wait_output("Type a line")

    bob:write("/who\nthe roses are out\n")
    bob:wait_output("here: ada, bob\n")
    ada:wait_output("%[garden%] bob: the roses are out")

    bob:write("/join lobby\nhello, Eve\n")
    eve:wait_output("%[lobby%] bob: hello, Eve")
    assert.not_matches("roses", eve:output())
    for _, person in ipairs { eve, bob, ada } do
      person:close_input()
      assert.equal(0, (person:wait()))
    end
    assert.not_matches("hello", ada:output())
  end)
end)
