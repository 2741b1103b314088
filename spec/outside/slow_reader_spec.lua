local core = require("holt.core")
local holt = require("holt")

describe("a socket that is closed with unsent bytes #slow", function()
  it("sends them while the reader makes progress, and resets one that takes nothing", function()
    local size = 24 << 20
    local listener = assert(core.listen("127.0.0.1:0"))
    finally(function() listener:close() end)
    local function open()
      local reader = assert(core.connect(listener:address()))
      reader:pace()
      local writer = assert(listener:accept())
      assert(writer:write(("x"):rep(size)))
      writer:close()
      return reader
    end
    local function read_rest(reader, count)
      while true do
        local bytes, err = reader:read()
        if not bytes then
          reader:close()
          return count, err.code
        end
        count = count + #bytes
      end
    end
    local stalled, slow, count = open(), open(), 0
    for _ = 1, 70 do
      count = count + #assert(slow:read(64 << 10))
      holt.sleep(0.1)
    end
    assert.same({ size, "end_of_stream" }, { read_rest(slow, count) })
    assert.equal("connection_reset", select(2, read_rest(stalled, 0)))
  end)
end)
