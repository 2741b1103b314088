-- Tags: server http
local holt = require("holt")
local test = require("holt.test")

require("spec.outside.conformance.rows").run("http")

-- This limit is no row, because libcurl opens further connections and no request is refused.
describe("the HTTP client", function()
  after_each(test.stop_all)
  teardown(require("spec.helper.certificates").remove)

  it("sends more requests at once than a connection of HTTP/2 allows", function()
    local client, tasks = require("spec.outside.conformance.http").tls_client("http2_max_concurrent_streams 2;"), {}
    assert.equal("2", assert(client:request("/echo")).version)
    for i = 1, 20 do
      tasks[i] = holt.go(client.request, client, "/echo?" .. i, { body = "x" })
    end
    for i, task in ipairs(tasks) do
      assert.matches("^POST .* " .. i .. "$", assert(select(2, task:join())).body)
    end
    client:close()
  end)
end)
