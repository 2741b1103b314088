-- Tags: http
local test = require "holt.test"

test.sim("the live page gets readings again after the network has healed", {
  nodes = {
    { name = "north", script = "examples/sensors/sensors.lua" },
    { name = "page", script = "examples/live/live.lua", connect = { "north" } },
  },
  allow = { "files" }, -- those of the page
}, function(s)
  s:ready()
  s:cut()
  s:go("page", function()
    local browser = assert(require("holt.net").connect("127.0.0.1:8080"))
    browser:write("GET /readings HTTP/1.1\r\nHost: 127.0.0.1:8080\r\n\r\n")
    for text in function() return browser:read() end do
      print(text)
    end
  end)
  s:run(90)
  assert.not_matches("data: ", s:output("page"))
  s:heal()
  s:wait_output("page", "data: .*sensor%.north")
end)
