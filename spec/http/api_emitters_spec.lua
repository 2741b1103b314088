-- Emitters over the HTTP API, at a member and at a client.
-- Tags: http sample=3
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local lists = require("holt.util.lists")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout
local TOKENS = { admin = "", reader = "allow read alerts", writer = "allow write alerts", stranger = "allow write mail; allow emit >" }

local function secret_of(name)
  return name .. "-0123456789abcdef"
end

local function nothing() end

for _, place in ipairs { "member", "client" } do
  describe("an emitter in the API of a " .. place, function()
    local node, other, url, alerts
    cluster.guard(before_each, after_each)
    before_each(function()
      local lines = {}
      for name, rules in pairs(TOKENS) do
        table.insert(lines, ("%s %s %s"):format(name, secret_of(name), rules))
      end
      local member = cluster.start(1)[1]
      node = place == "client" and cluster.client("c", nil, { request_timeout = PATIENCE }) or member
      other = cluster.client("other", nil, { request_timeout = PATIENCE })
      url = node:http { listen = "127.0.0.1:0", api_tokens = test.write("emitters/tokens", table.concat(lines, "\n")) }.url
      alerts = node:emitter("alerts", { api = true, request_timeout = PATIENCE })
    end)

    -- The status, and the answer.
    local function send(method, path, body, token, key)
      local headers = { Authorization = "Bearer " .. secret_of(token or "admin"), ["Idempotency-Key"] = key }
      local response = assert(holt.http.request(url .. "/v1/emitters/" .. path,
        { method = method, body = body, headers = headers, timeout = PATIENCE }))
      return response.status, response:json()
    end

    local function refusal(...)
      local status, answer = send(...)
      return { status, answer.code }
    end

    it("gives the subscribers their values, and names the nodes that have handled them", function()
      local got = {}
      assert(other:emitter("alerts"):subscribe("fire", function(...) got.other = table.pack(...) end))
      assert(alerts:subscribe("fire", function(...) got.own = table.pack(...) end))
      local status, answer = send("POST", "alerts/publish", '{"event": "fire", "values": ["attic", null, {"floor": 2}]}')
      assert.same({ 200, { handled = lists.keys({ [node.name] = true, other = true }), silent = {}, failed = {} } }, { status, answer })
      local values = { "attic", nil, { floor = 2 }, n = 3 }
      assert.same({ own = values, other = values }, got)
    end)

    it("says that no node subscribes", function()
      assert.same({ 200, { handled = {}, silent = {}, failed = {} } }, { send("POST", "alerts/publish", '{"event": "frost"}') })
      assert.same({ 200, { subscribers = {}, count = 0 } }, { send("GET", "alerts/subscribers") })
    end)

    it("names the subscribers that fail, and those that do not respond in time", function()
      assert(alerts:subscribe("flood", function() return holt.errors.fail("not_found", "no pump") end))
      local _, answer = send("POST", "alerts/publish", '{"event": "flood"}')
      assert.same({ { node = node.name, code = "not_found", error = "no pump", may_have_run = true } }, answer.failed)

      node:emitter("hasty", { api = true, request_timeout = 0.2 })
      local release = holt.channel(1)
      assert(other:emitter("hasty"):subscribe("flood", function() release:receive() end))
      assert(node:emitter("hasty", { request_timeout = PATIENCE }):subscribe("flood", function() release:receive() end))
      test.wait_until(function() -- On a busy machine the time may be over before the event is sent.
        _, answer = send("POST", "hasty/publish", '{"event": "flood"}')
        return answer.silent and not lists.find_by(answer.silent, "may_have_run", false)
      end)
      release:close()
      assert.same({ {}, { node.name, "other" } }, { answer.handled, lists.pluck(answer.silent, "node") })
    end)

    it("publishes once for a repeated request", function()
      local count = 0
      assert(other:emitter("alerts"):subscribe("fire", function() count = count + 1 end))
      for _ = 1, 2 do
        assert.same({ "other" }, select(2, send("POST", "alerts/publish", '{"event": "fire"}', "admin", "once")).handled)
      end
      assert.equal(1, count)
    end)

    it("lists the subscribers in order, with their metadata, also of one event", function()
      assert(other:emitter("alerts"):subscribe("flood", nothing, { meta = false }))
      assert(other:emitter("alerts"):subscribe("fire", nothing, { meta = { floor = 1 } }))
      assert(alerts:subscribe("fire", nothing))
      local own, fire = { event = "fire", node = node.name }, { event = "fire", node = "other", meta = { floor = 1 } }
      local flood = { event = "flood", node = "other", meta = false }
      assert.same({ 200, { subscribers = { own, fire, flood }, count = 3 } }, { send("GET", "alerts/subscribers") })
      assert.same({ flood }, select(2, send("GET", "alerts/subscribers?event=flood")).subscribers)
    end)

    it("lists many subscriptions", function()
      local subscribing, wanted = {}, {}
      for i = 1, 600 do
        wanted[i] = { event = ("room-%03d"):format(i), node = node.name }
        subscribing[i] = function() return alerts:subscribe(wanted[i].event, nothing) end
      end
      assert(holt.all(subscribing))
      assert.same({ 200, { subscribers = wanted, count = 600 } }, { send("GET", "alerts/subscribers") })
    end)

    it("is closed unless this node's script has opened it with api = true", function()
      local count = 0
      assert(node:emitter("private"):subscribe("fire", function() count = count + 1 end))
      assert(other:emitter("remote", { api = true }):subscribe("fire", function() count = count + 1 end))
      alerts:close()
      for _, name in ipairs { "private", "remote", "alerts", "absent" } do
        assert.same({ 404, "not_found" }, refusal("POST", name .. "/publish", '{"event": "fire"}'))
        assert.same({ 404, "not_found" }, refusal("GET", name .. "/subscribers"))
      end
      assert.equal(0, count)
    end)

    it("needs the permission write to publish, and read to list", function()
      local statuses = {}
      for token in pairs(TOKENS) do
        statuses[token] = { send("POST", "alerts/publish", '{"event": "fire"}', token), (send("GET", "alerts/subscribers", nil, token)) }
      end
      assert.same({ admin = { 200, 200 }, reader = { 403, 200 }, writer = { 200, 200 }, stranger = { 403, 403 } }, statuses)
    end)

    it("refuses an event without a name, and values that its codec cannot encode", function()
      for _, body in ipairs { "{}", '{"event": ""}', '{"event": "a\\u0000"}', '{"event": "fire", "values": 1}' } do
        assert.same({ 400, "invalid" }, refusal("POST", "alerts/publish", body))
      end
      node:emitter("photos", { api = true, codecs = { taken = "raw" } })
      assert.same({ 400, "codec" }, refusal("POST", "photos/publish", '{"event": "taken", "values": [{}]}'))
    end)
  end)
end

describe("an emitter in the API", function()
  it("closes when a reload takes its option api away, although the script still holds the former handle", function()
    local script = [[
      local holt = require("holt")
      node = holt.node { cluster = { members = 1 } }
      assert(node:ready(600))
      local is_first = not holt.stash.former
      local alerts = node:emitter("alerts", { api = is_first or nil })
      holt.stash.former = holt.stash.former or alerts
      is_started = true]]
    local address = "127.0.0.1:" .. test.free_port()
    local node = test.start { name = "m", script = script, flags = { "--http", address, "--api" } }
    local function status()
      return assert(holt.http.request(("http://%s/v1/emitters/alerts/subscribers"):format(address), { timeout = PATIENCE })).status
    end
    node:wait_for("is_started")
    assert.equal(200, status())
    assert.equal(0, (node:holt("reload"):wait()))
    assert.equal(404, status())
  end)
end)
