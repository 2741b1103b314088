-- Tags: http
local test = require "holt.test"

test.sim("a client that repeats each request at the next member puts every job once", {
  script = "examples/languages/member.lua", args = { "3" }, options = { http = "127.0.0.1:8080", api = true },
  faults = { "all", every = 1 }, seeds = 3,
}, function(s)
  for n = 1, 40 do
    local member = n
    repeat
      member = member % 3 + 1
      local response = s:request(member, "/v1/queues/words/jobs",
        { body = { jobs = { { body = n } } }, headers = { ["Idempotency-Key"] = "put " .. n, Host = "localhost" }, timeout = 1 })
      assert(not response or response.status == 200 or response.status >= 503, response and response.body)
      s:run(0.3)
    until response and response.status == 200
  end
  s:calm()
  s:ready()
  assert.equal(40, s:eval(1, "node:queue('words'):size { linearizable = true, timeout = 60 }"))
end)
