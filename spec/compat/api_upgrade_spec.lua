-- A client of this release serves the API through a member of an older one.
local holt = require("holt")
local releases = require("spec.helper.releases")
local test = require("holt.test")

describe("the API of a client", function()
  releases.each("tells the revision of a write at a member of the other release", function(old, new)
    test.executable = old
    local member = test.start { name = "m", script = 'node = require("holt").node { cluster = { members = 1 } }' }
    test.executable = new
    local client = test.start { name = "c", connect = { member }, listen = false, script = [[
      node = require("holt").node { request_timeout = 60, cluster = { client = true } }
      assert(node:ready(600))
      web = node:http { listen = "127.0.0.1:0", api = true }
    ]] }
    local url = client:wait_for("web and web.url") .. "/v1/maps/m/entries/k"
    for i, headers in ipairs { { ["If-None-Match"] = "*" }, {}, { ["Idempotency-Key"] = "1" } } do
      local body = ('{"value": {"n": %d, "list": [[], null, 1.5]}}'):format(i)
      local written = assert(holt.http.request(url, { method = "PUT", body = body, headers = headers }))
      local revision = assert(holt.http.request(url)):json().revision
      assert.same({ revision, ('"%d"'):format(revision) }, { written:json().revision, written.headers.etag })
    end
  end)
end)
