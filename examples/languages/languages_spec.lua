-- Tags: http
local test = require "holt.test"

test.pedantic()

describe("the example of workers in other languages", function()
  for program, file in pairs { python3 = "worker.py", node = "worker.mjs" } do
    local tag = program == "node" and " #slow" or ""
    it(file .. " does every job, also when its member is killed" .. tag, function()
      local members, urls, port = {}, {}, test.free_ports(3)
      for i = 1, 3 do
        urls[i] = "http://127.0.0.1:" .. port + i - 1
        local options = { data = test.folder() .. "/m" .. i, http = urls[i]:match("//(.*)"), api = true }
        members[i] = test.run("examples/languages/member.lua",
          { connect = { members[1], members[2] }, args = { "3" }, options = options })
      end
      members[3]:eval([[
        assert(node:ready { timeout = 600 })
        local words = node:queue("words")
        for n = 1, 60 do assert(words:put(("word "):rep(n), { id = "job/" .. n })) end
        assert(words:put({ "no text" }))]])
      test.program { program, "examples/languages/" .. file, table.unpack(urls) }
      members[3]:wait_output("has 10 words")
      members[1]:kill()
      members[3]:wait_for("local counts = node:queue('words'):counts() return counts.ready + counts.leased + counts.delayed == 0")
      for n = 1, 60 do
        assert.equal(n, members[3]:eval(("node:map('counts'):get('job/%d')"):format(n)))
      end
      assert.equal("the body is not a text", members[3]:eval("node:queue('words.dead'):reserve().error"))
    end)
  end
end)
