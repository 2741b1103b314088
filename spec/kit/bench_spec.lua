-- holt bench, when one of its processes stalls.
local holt = require "holt"
local test = require "holt.test"

describe("holt bench bus", function()
  it("reports a receiver that takes nothing as a result", function()
    local sink = test.holt("bench", "bus", "--role=sink")
    local address = holt.json.decode(sink:wait_output("%b{}")).listening
    local source = test.holt("bench", "bus", "--role=source", "--connect=" .. address, "--only=bus_raw_64B", "--seconds=1000")
    test.wait_until("events flow", function()
      local file <close> = assert(io.open(("/proc/%d/stat"):format(sink.process:pid())))
      return tonumber(file:read("a"):match("%) " .. ("%S+ "):rep(11) .. "(%d+)")) > 20 -- hundredths of a second of work
    end)
    sink:pause()
    assert.equal(0, (source:wait()))
    local result = holt.json.decode(source:output("stdout"))
    assert.same({ "bus_raw_64B", "stalled", "ms" }, { result.workload, result.metric, result.unit })
    assert.not_matches("traceback", source:output())
  end)
end)
