local test = require "holt.test"

test.sim("the reader gets every reading, in order, on a bad network", {
  nodes = {
    { name = "station", script = "examples/away/station.lua" },
    { name = "reader", script = "examples/away/reader.lua", connect = { "station" } },
  },
  faults = "network",
}, function(s)
  local expected = tonumber(s:wait_output("reader", "reading (%d+):"))
  s:run(100)
  s:calm()
  s:wait_output("reader", "reading 150:")
  for number in s:output("reader"):gmatch("reading (%d+):") do
    assert.equal(expected, tonumber(number))
    expected = expected + 1
  end
end)
