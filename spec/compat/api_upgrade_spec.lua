-- A client of this release serves the API through a member of an older one.
-- Tags: release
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

describe("a repeated put at the API of a client", function()
  releases.one("HOLT_OLD", "gets the first answer from an older member", function(old, new)
    test.executable = old
    local member = test.start { name = "m", script = 'node = require("holt").node { cluster = { members = 1 } }' }
    test.executable = new
    local client = test.start { name = "c", connect = { member }, listen = false, script = [[
      node = require("holt").node { request_timeout = 60, cluster = { client = true } }
      assert(node:ready(600) and node:queue("q"):put(1, { id = "a" }))
      web = node:http { listen = "127.0.0.1:0", api = true }
    ]] }
    local url = client:wait_for("web and web.url") .. "/v1/queues/q/jobs"
    local body = '{"jobs":[{"body":1,"id":"a"},{"body":2,"id":"b"}]}'
    for _ = 1, 2 do
      local answer = assert(holt.http.request(url, { method = "POST", body = body, headers = { ["Idempotency-Key"] = "p" } })):json()
      assert.same({ ids = { "a", "b" }, duplicates = { true, false } }, answer)
    end
  end)
end)

describe("a worker at a client", function()
  releases.one("HOLT_OLD", "hears of a cancel from an older member, and after its upgrade leaves an operator's rate", function(old, new)
    test.executable = old
    local settings = { name = "m", flags = { "--data=" .. test.folder() .. "/m" }, listen = "127.0.0.1:" .. test.free_port(),
      script = 'node = require("holt").node { cluster = { members = 1 } }' }
    local member = test.start(settings)
    test.executable = new
    local client = test.start { name = "c", connect = { member }, listen = false, script = [[
      holt = require "holt"
      node = holt.node { request_timeout = 60, cluster = { client = true } }
      queue = node:queue("q", { rate = 50, visibility = 6 })
      queue:work(function(_, job) assert(queue:cancel(job.id)) holt.sleep(600) end)
    ]] }
    client:eval("assert(queue:put(1, { id = 'a' }))")
    client:wait_output("job a was canceled")
    member:stop()
    member = test.start(settings)
    member:wait_for("node:ready(1) and node.backend.has_declaration(node:queue('q'), '', ('x'):rep(80), '') ~= nil") -- It has version 5.
    member:eval("assert(node:queue('q'):configure({ rate = 1 }))")
    client:restart()
    assert.same({ rate = 1, visibility = 6 }, client:eval("queue:options()"))
  end)
end)

describe("a worker at an older client", function()
  releases.one("HOLT_OLD", "keeps the result of a run's job until the state has room", function(old, new)
    test.executable = new
    local member = test.start { name = "m", script = [[
      node = require("holt").node { request_timeout = 60, cluster = { members = 1 } }
      renders = node:queue("renders")
      flow = node:workflow("flow", function(w) return #w:job("render", renders, 1) end)
      assert(node:ready(600) and flow:start("a"))
    ]] }
    member:wait_for("renders and renders:size() == 1")
    member:eval("for i = 1, 9 do assert(node:map('ballast'):set(i, ('x'):rep(500000))) end assert(node:set_quota(256 << 10))")
    test.executable = old
    local client = test.start { name = "c", connect = { member }, listen = false, script = [[
      node, calls = require("holt").node { request_timeout = 60, cluster = { client = true } }, 0
      local jobs = require("holt.collections.job") -- That release logs no refused acknowledgement.
      local ack = jobs.ack
      refusals = 0
      function jobs.ack(...)
        local ok, err = ack(...)
        if err and err.code == "full" then refusals = refusals + 1 end
        return ok, err
      end
      node:queue("renders"):work(function()
        calls = calls + 1
        return ("x"):rep(60000)
      end)
    ]] }
    test.executable = new
    client:wait_for("calls == 1 and refusals >= 2")
    assert.equal(1, member:eval("renders:counts().leased"))
    member:eval("assert(node:map('ballast'):clear())")
    assert.equal(60000, member:wait_for("flow:get('a').result"))
    assert.equal(1, client:eval("calls"))
  end)
end)
