-- The simulation's readers of HTTP responses and of Redis commands, on damaged input.
local redis = require("holt.test.sim.outside.redis")
local scenarios = require("spec.helper.scenarios")

describe("the simulation", function()
  it("reads a command of Redis or refuses it, whichever byte is damaged", function()
    local command = "*2\r\n$3\r\nGET\r\n$4\r\na\r\nb\r\n"
    assert.same({ { "GET", "a\r\nb" }, #command + 1 }, { redis.read_command(command, 1) })
    math.randomseed(1)
    for _ = 1, 5000 do
      local at = math.random(#command)
      local text = command:sub(1, at - 1) .. ({ "", "9", "99999999999999999999", "*", "$", "\r\n", "\0", "-" })[math.random(8)]
        .. command:sub(at + math.random(0, 3))
      local words, after = redis.read_command(text, 1)
      assert.is_true(after == nil or after <= #text + 1 and #words > 0, text)
    end
  end)

  it("gives a response or a known error, whichever byte of an HTTP response is damaged", function()
    scenarios.passes([[
      local holt = require "holt"
      local node = holt.node {}
      local GOOD = {
        "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n",
      }
      local DAMAGE = { "", "9", "ffffffffffffffffff", "-", ".5", ":", "\r\n", "\0" }
      local answer
      assert(holt.net.listen(":8080", function(connection)
        repeat until (connection:read_line() or "") == ""
        connection:write(answer)
      end))
      for i = 1, 300 do
        answer = GOOD[i % 2 + 1]
        if i > 2 then
          local at = math.random(#answer)
          answer = answer:sub(1, at - 1) .. DAMAGE[math.random(#DAMAGE)] .. answer:sub(at + math.random(0, 3))
        end
        local response, err = holt.http.request(("http://%s:8080/"):format(node.name))
        assert(i > 2 or response.body == "hi")
        assert(response or err.code == "protocol" or err.code == "connection_reset", ("%q: %s"):format(answer, err))
      end
      print("done")]], { nodes = 1 }, function(s) s:wait_output("n1", "done") end)
  end)
end)
