-- Tags: http
local test = require "holt.test"

-- The site goes down after a minute.
local function site()
  local holt = require "holt"
  function holt.http.request()
    return holt.now() < 60 and { ok = true } or { status = 500 }
  end
end

test.sim("the next leader notices that the site is down", {
  script = "examples/uptime/uptime.lua", args = { "http://shop.example" }, setup = site, seeds = 10,
}, function(s)
  s:ready()
  local leader = s:eval("n1", "node:leader()")
  s:wait_output(leader, "is up")
  s:crash(leader)
  s:run(75)
  assert.equal(2, s:count("node:map('sites'):get('http://shop.example') == 'down: 500'"))
end)
