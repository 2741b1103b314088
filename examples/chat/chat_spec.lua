local test = require "holt.test"

describe("the chat example", function()
  it("brings each line to everybody else, over a node in between", function()
    local bob = test.run("examples/chat/chat.lua", { name = "bob", input = true })
    local ada = test.run("examples/chat/chat.lua", { name = "ada", input = true, connect = bob })
    local eve = test.run("examples/chat/chat.lua", { name = "eve", input = true, connect = bob, args = { "--json" } })
    ada:wait_output("Type a line")
    ada:write("hello\n")
    bob:wait_output("ada: hello")
    eve:wait_output('"hello"')
    eve:write('{"text":"hi, Ada"}\n')
    ada:wait_output("eve: hi, Ada")
    bob:wait_output("eve: hi, Ada")
    assert.not_matches("ada: hello", ada:output())
    assert.not_matches("Type a line", ada:output("stdout") .. eve:output())
    for _, person in ipairs { ada, eve, bob } do
      person:close_input()
      assert.equal(0, (person:wait()))
    end
  end)
end)
